import assert from "node:assert/strict";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { registerTimings } from "../../../../src/server/metrics/timings.ts";

describe("registerTimings", () => {
  it("exports the durations of operations such as snapshots under etcd's metric names and units", async () => {
    const registry = new MetricsRegistry();
    const timings = registerTimings(registry);
    timings.applied("put", true, 2);
    timings.applied("txn", false, 4);
    timings.loaded(5);
    timings.snapshotSaved(30);
    timings.defragmented(100);
    timings.leaseGranted(60);
    const text = await registry.render();
    for (const line of [
      'etcd_server_apply_duration_seconds_sum{op="Put",success="true",version="v3"} 0.002',
      'etcd_server_apply_duration_seconds_count{op="Txn",success="false",version="v3"} 1',
      "metastore_apply_load_duration_seconds_sum 0.005",
      "etcd_debugging_snap_save_total_duration_seconds_sum 0.03",
      "etcd_disk_backend_defrag_duration_seconds_sum 0.1",
      "etcd_debugging_lease_ttl_total_sum 60",
    ]) {
      assert.ok(text.includes(`${line}\n`), line);
    }
  });
});
