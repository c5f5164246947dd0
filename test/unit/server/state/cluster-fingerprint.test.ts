import assert from "node:assert/strict";
import {
  ClusterFingerprint,
  clusterFingerprintOf,
} from "../../../../src/server/state/cluster-fingerprint.ts";

const id = { proposer: 7n, incarnationId: 1_000, sequence: 1 };
const later = { proposer: 8n, incarnationId: 2_000, sequence: 1 };

describe("ClusterFingerprint", () => {
  it("is derived from the first command and does not change afterwards", () => {
    const mark = new ClusterFingerprint();
    assert.deepEqual([mark.text, mark.isUnset], ["", true]);
    mark.setIfUnset(id);
    mark.setIfUnset(later);
    assert.deepEqual([mark.text, mark.isUnset], [clusterFingerprintOf(id), false]);
    assert.notEqual(clusterFingerprintOf(id), clusterFingerprintOf({ ...id, incarnationId: 1_001 }));
  });

  it("is derived again after restoring an empty fingerprint, as from a backup", () => {
    const mark = new ClusterFingerprint();
    mark.setIfUnset(id);
    mark.restore("");
    assert.equal(mark.isUnset, true);
    mark.setIfUnset(later);
    assert.equal(mark.text, clusterFingerprintOf(later));
  });
});
