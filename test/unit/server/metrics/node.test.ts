import assert from "node:assert/strict";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { raiseAlarm, startTestNode, stub } from "../../../support/test-node.ts";
import { FakeApi } from "../api/fake-call.ts";

describe("The gauges of a member", () => {
  it("report the node's state at the time of the scrape", async () => {
    const registry = new MetricsRegistry();
    const node = await startTestNode({ metrics: registry });
    new FakeApi(node, { metrics: registry });
    node.kv.put({
      key: fromUtf8("k"),
      value: fromUtf8("v"),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
    await raiseAlarm(node, 0xabn, alarmType.noSpace);
    stub(node, { quotaBytes: 12_345 });
    const text = await registry.render();
    for (const line of [
      "etcd_server_has_leader 1",
      "etcd_server_is_leader 1",
      "etcd_server_is_learner 0",
      `etcd_server_proposals_committed_total ${node.raftIndex}`,
      `etcd_server_proposals_applied_total ${node.appliedIndex}`,
      "etcd_server_quota_backend_bytes 12345",
      'etcd_server_id{server_id="fedcba9876543210"} 1',
      'etcd_cluster_version{cluster_version="3.7"} 1',
      'etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="ab"} 1',
      "etcd_debugging_mvcc_keys_total 1",
      "etcd_debugging_mvcc_current_revision 2",
      "etcd_debugging_mvcc_compact_revision -1",
      `etcd_mvcc_db_total_size_in_bytes ${4_096 + node.usedBytes}`,
      `etcd_mvcc_db_total_size_in_use_in_bytes ${4_096 + node.usedBytes}`,
      `metastore_mvcc_stored_bytes ${node.kv.storedBytes()}`,
      `metastore_mvcc_live_bytes ${node.kv.stats().sizeInUseBytes}`,
      "metastore_leases 0",
    ]) {
      assert.ok(text.includes(`${line}\n`), line);
    }
    stub(node, { leaderId: 0n });
    await node.proposer.propose({
      kind: "alarm",
      request: { action: alarmAction.deactivate, memberId: 0xabn, alarm: alarmType.noSpace },
    });
    const later = await registry.render();
    assert.match(later, /\netcd_server_has_leader 0\n/);
    assert.match(later, /\netcd_server_is_leader 0\n/);
    assert.ok(!later.includes("etcd_debugging_server_alarms{"));
  });
});
