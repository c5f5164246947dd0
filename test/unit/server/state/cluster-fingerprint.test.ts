import assert from "node:assert/strict";
import {
  ClusterFingerprint,
  clusterFingerprintOf,
} from "../../../../src/server/state/cluster-fingerprint.ts";

const id = { proposer: 7n, incarnationId: 1_000, sequence: 1 };
const later = { proposer: 8n, incarnationId: 2_000, sequence: 1 };

describe("The value that distinguishes two clusters with the same cluster id (ClusterFingerprint)", () => {
  it("is derived from the first command that the cluster applies, and is not changed by later commands", () => {
    const fingerprint = new ClusterFingerprint();
    assert.deepEqual([fingerprint.text, fingerprint.isUnset], ["", true]);
    fingerprint.setIfUnset(id);
    fingerprint.setIfUnset(later);
    assert.deepEqual([fingerprint.text, fingerprint.isUnset], [clusterFingerprintOf(id), false]);
    assert.notEqual(clusterFingerprintOf(id), clusterFingerprintOf({ ...id, incarnationId: 1_001 }));
  });

  it("is derived again from the next applied command after a backup is restored", () => {
    const fingerprint = new ClusterFingerprint();
    fingerprint.setIfUnset(id);
    fingerprint.restore("");
    assert.equal(fingerprint.isUnset, true);
    fingerprint.setIfUnset(later);
    assert.equal(fingerprint.text, clusterFingerprintOf(later));
  });
});
