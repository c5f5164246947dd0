import assert from "node:assert/strict";
import { op } from "../../../src/client/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { ServerFixture } from "./server-fixture.ts";

/** Metrics that a typical workload on a single member raises above zero. Many appear in etcd's dashboards. */
const activeFamilies = `
  etcd_server_apply_duration_seconds etcd_server_client_requests_total etcd_server_has_leader
  etcd_server_health_success etcd_server_healthcheck etcd_server_healthchecks_total etcd_server_id
  etcd_server_is_leader etcd_server_leader_changes_seen_total etcd_server_proposals_applied_total
  etcd_server_proposals_committed_total etcd_server_quota_backend_bytes etcd_server_version
  etcd_cluster_version etcd_disk_backend_commit_duration_seconds etcd_disk_backend_defrag_duration_seconds
  etcd_disk_wal_fsync_duration_seconds etcd_disk_wal_write_bytes_total etcd_disk_wal_write_duration_seconds
  etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes etcd_mvcc_delete_total
  etcd_mvcc_hash_rev_duration_seconds etcd_mvcc_put_total etcd_mvcc_range_total etcd_mvcc_txn_total
  etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
  etcd_network_known_peers etcd_debugging_auth_revision etcd_debugging_lease_granted_total
  etcd_debugging_lease_renewed_total etcd_debugging_lease_revoked_total etcd_debugging_lease_ttl_total
  etcd_debugging_mvcc_compact_revision etcd_debugging_mvcc_current_revision
  etcd_debugging_mvcc_db_compaction_keys_total etcd_debugging_mvcc_db_compaction_last
  etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds
  etcd_debugging_mvcc_db_compaction_total_duration_milliseconds etcd_debugging_mvcc_events_total
  etcd_debugging_mvcc_keys_total etcd_debugging_mvcc_total_put_size_in_bytes
  etcd_debugging_mvcc_watch_stream_total etcd_debugging_mvcc_watcher_total grpc_server_handled_total
  grpc_server_handling_seconds grpc_server_msg_received_total grpc_server_msg_sent_total
  grpc_server_started_total metastore_build_info metastore_client_memory_bytes
  metastore_client_memory_limit_bytes metastore_event_loop_lag_seconds metastore_heap_limit_bytes
  metastore_heap_used_bytes metastore_heap_used_ratio metastore_leases metastore_memory_used_ratio
  metastore_mvcc_live_bytes metastore_mvcc_records metastore_mvcc_stored_bytes metastore_quota_used_ratio
  metastore_wal_entries_per_sync promhttp_metric_handler_requests_in_flight
  promhttp_metric_handler_requests_total process_resident_memory_bytes process_cpu_seconds_total
  process_start_time_seconds nodejs_version_info`
  .trim()
  .split(/\s+/);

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

  it("are non-zero after a typical workload", async () => {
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
    await client.txn({ then: [op.put("b", "1"), op.delete("a")] });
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
    const sums = sumsOf(text);
    const stillZero = activeFamilies.filter((family) => !sums.get(family));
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

  it("are in valid Prometheus text format, without duplicate families and without go_* metrics", async () => {
    const server = await fixture.start();
    const response = await fetch(`http://${server.addresses.client[0]}/metrics`);
    assert.equal(response.headers.get("content-type"), "text/plain; version=0.0.4; charset=utf-8");
    const text = await response.text();
    assert.doesNotMatch(text, /^go_/m);
    assert.ok(text.endsWith("\n"));
    const sample =
      /^[a-zA-Z_:][\w:]*(?:\{(?:[a-zA-Z_]\w*="(?:[^"\\\n]|\\.)*",?)*\})? (?:[+-]?(?:\d|\.)[\d.e+-]*|\+Inf|-Inf|NaN)$/;
    for (const line of text.split("\n")) {
      assert.ok(line === "" || /^# (?:HELP|TYPE) \S+ /.test(line) || sample.test(line), line);
    }
    const types = text.match(/^# TYPE \S+/gm) ?? [];
    assert.equal(new Set(types).size, types.length);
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
