import assert from "node:assert/strict";
import { quantileOf } from "../../../../../../src/monitor/model/histogram.ts";
import { createStatusReport } from "../../../../../../src/server/api/services/maintenance/status-report.ts";
import { startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";

async function reportOf(node: TestNode, renderMetrics: () => Promise<string>) {
  return JSON.parse(Buffer.from(await createStatusReport(node, renderMetrics)).toString());
}

describe("A member's status report", () => {
  it("contains no infinite number, which JSON would turn into null", async () => {
    const node = await startTestNode();
    stub(node, { quotaBytes: Number.POSITIVE_INFINITY });
    const lines = [
      "etcd_server_quota_backend_bytes +Inf",
      'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.5"} 1',
      'etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 4',
    ];
    const { status, metrics } = await reportOf(node, async () => lines.join("\n"));
    assert.equal(status.quotaBytes, 0);
    assert.deepEqual(metrics, { fsync: { bounds: [0.5], counts: [1, 4] } });
    assert.equal(quantileOf(metrics.fsync, 0.99), 0.5);
  });

  it("has only the status if the metrics cannot be collected", async () => {
    const node = await startTestNode();
    stub(node, { term: 3, raftIndex: 7, appliedIndex: 6 });
    const { status, metrics } = await reportOf(node, () => Promise.reject(new Error("broken")));
    assert.deepEqual([status.term, status.index, status.applied, metrics], [3, 7, 6, undefined]);
  });
});
