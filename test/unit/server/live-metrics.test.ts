import assert from "node:assert/strict";
import { op } from "../../../src/client/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { ServerFixture } from "./server-fixture.ts";

/**
 * Metrics that stay at zero on a healthy single member. The code that updates them is tested in its own
 * module.
 */
const idleFamilies = new Set([
  "etcd_server_is_learner",
  "etcd_server_health_failures",
  "etcd_server_proposals_failed_total",
  "etcd_server_proposals_pending",
  "etcd_server_read_indexes_failed_total",
  "etcd_server_slow_read_indexes_total",
  "etcd_server_slow_apply_total",
  "etcd_debugging_server_alarms",
  "etcd_debugging_server_lease_expired_total",
  "etcd_debugging_mvcc_slow_watcher_total",
  "etcd_debugging_mvcc_pending_events_total",
  "etcd_debugging_snap_save_total_duration_seconds",
  "etcd_disk_defrag_inflight",
  "metastore_grpc_unknown_methods_total",
  "metastore_client_memory_drops_total",
  "metastore_disk_stall_seconds",
  "metastore_connection_exceptions_total",
  // Automatic compaction is off by default.
  "metastore_auto_compaction_enabled",
  // The memory engine does not read or write a database.
  "metastore_apply_load_duration_seconds",
  "metastore_database_write_duration_seconds",
  // A single member has no peers.
  "etcd_server_heartbeat_send_failures_total",
  "etcd_server_learner_promote_successes",
  "etcd_server_snapshot_apply_in_progress_total",
  "etcd_network_peer_sent_bytes_total",
  "etcd_network_peer_received_bytes_total",
  "etcd_network_peer_sent_failures_total",
  "etcd_network_peer_received_failures_total",
  "etcd_network_disconnected_peers_total",
  "etcd_network_peer_round_trip_time_seconds",
  "etcd_network_snapshot_send_success",
  "etcd_network_snapshot_send_failures",
  "etcd_network_snapshot_send_total_duration_seconds",
  "etcd_network_snapshot_receive_success",
  "etcd_network_snapshot_receive_failures",
  "etcd_network_snapshot_receive_total_duration_seconds",
  "etcd_network_active_peers",
  "etcd_network_snapshot_send_inflights_total",
  "etcd_network_snapshot_receive_inflights_total",
]);

/** Returns the sum of each metric family's samples in a /metrics response, excluding histogram buckets. */
function sumsOf(text: string): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [, family = ""] of text.matchAll(/^# TYPE (\S+)/gm)) sums.set(family, 0);
  for (const [, sample = "", value] of text.matchAll(/^([a-z_\d]+)(?:\{.*\})? (\S+)$/gm)) {
    const family = sample.replace(/_(?:sum|count)$/, "");
    const name = sums.has(sample) ? sample : family;
    if (sums.has(name)) sums.set(name, (sums.get(name) ?? 0) + Math.abs(Number(value)));
  }
  return sums;
}

describe("Metrics of a running server", () => {
  let fixture: ServerFixture;
  beforeEach(() => {
    fixture = new ServerFixture();
  });
  afterEach(() => fixture.end());

  it("are non-zero after a typical workload, except for Node.js metrics and a list of known exceptions", async () => {
    const server = await fixture.start({ metrics: "extensive" });
    const client = fixture.connect(server);
    const address = server.addresses.client[0];
    const page = async (path: string): Promise<string> =>
      await (await fetch(`http://${address}${path}`)).text();
    const watcher = client.watch("a");
    const seen = (async () => {
      for await (const _ of watcher) return;
    })();
    await watcher.created;
    await client.kv.put("a", "1");
    await seen;
    await client.kv.put("a", "2");
    await client.kv.txn().do(op.put("b", "1"), op.delete("a")).commit();
    const { header } = await client.kv.delete("b");
    const lease = await client.leases.grant(60);
    await client.leases.keepAliveOnce(lease.id);
    await client.leases.revoke(lease.id);
    await client.leases.grant(60);
    await client.kv.put("c", "1");
    await client.maintenance.hashKv(0);
    await client.kv.compact(header.revision, { physical: true });
    await client.maintenance.defragment();
    const held = client.watch("c");
    await held.created;
    for (const path of ["/health", "/livez", "/readyz", "/metrics"]) await page(path);
    const text = await page("/metrics");
    const stillZero = [...sumsOf(text)]
      .filter(([family, sum]) => sum === 0 && /^(?:etcd|metastore|grpc|os|promhttp)_/.test(family))
      .map(([family]) => family)
      .filter((family) => !idleFamilies.has(family));
    assert.deepEqual(stillZero, []);
    for (const line of [
      'etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"} 3',
      'etcd_server_apply_duration_seconds_count{op="Compaction",success="true",version="v3"} 1',
      "etcd_mvcc_txn_total 1",
      "etcd_mvcc_put_total 4",
      "etcd_mvcc_delete_total 2",
      "etcd_debugging_mvcc_total_put_size_in_bytes 8",
      "etcd_debugging_mvcc_db_compaction_keys_total 4",
      "etcd_debugging_lease_ttl_total_sum 120",
      "etcd_mvcc_hash_rev_duration_seconds_count 1",
      "etcd_disk_backend_defrag_duration_seconds_count 1",
    ]) {
      assert.ok(text.includes(`${line}\n`), line);
    }
    watcher.cancel();
    held.cancel();
  });

  it("show that compaction follows --compaction-batch-limit and --compaction-sleep-interval", async () => {
    const server = await fixture.start({
      "compaction-batch-limit": "2",
      "compaction-sleep-interval": "50ms",
    });
    const { kv } = fixture.connect(server);
    for (let i = 0; i < 6; i++) await kv.put("a", `${i}`);
    const { header } = await kv.put("a", "last");
    await kv.compact(header.revision, { physical: true });
    const text = await (await fetch(`http://${server.addresses.client[0]}/metrics`)).text();
    assert.match(text, /^etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_count 4$/m);
    const totalMs = /^etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_sum (.+)$/m.exec(
      text,
    )?.[1];
    assert.ok(Number(totalMs) > 140, `three pauses took only ${totalMs} ms`);
  });

  it("include the time that the RocksDB engine spends loading keys from disk before a write is applied", async function () {
    skipIf(this, rocksSkipReason);
    const server = await fixture.start({ storage: "rocksdb", metrics: "extensive" });
    await fixture.connect(server).kv.put("a", "1");
    const text = await (await fetch(`http://${server.addresses.client[0]}/metrics`)).text();
    assert.match(text, /^metastore_apply_load_duration_seconds_count [1-9]/m);
  });
});
