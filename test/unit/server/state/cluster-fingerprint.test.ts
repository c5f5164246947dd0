import assert from "node:assert/strict";
import { ClusterMark, clusterMarkOf } from "../../../../src/server/state/cluster-fingerprint.ts";

const id = { proposer: 7n, runId: 1_000, sequence: 1 };
const later = { proposer: 8n, runId: 2_000, sequence: 1 };

describe("The mark of a cluster", () => {
  it("is that of its first command, and stays", () => {
    const mark = new ClusterMark();
    assert.deepEqual([mark.text, mark.isDue], ["", true]);
    mark.admit(id);
    mark.admit(later);
    assert.deepEqual([mark.text, mark.isDue], [clusterMarkOf(id), false]);
    assert.notEqual(clusterMarkOf(id), clusterMarkOf({ ...id, runId: 1_001 }));
  });

  it("is drawn anew where nobody has served yet, as after a restore", () => {
    const mark = new ClusterMark();
    mark.admit(id);
    mark.restore("");
    assert.equal(mark.isDue, true);
    mark.admit(later);
    assert.equal(mark.text, clusterMarkOf(later));
  });
});
