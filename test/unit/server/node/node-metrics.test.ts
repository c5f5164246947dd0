import assert from "node:assert/strict";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { assertExposed, sampleOf } from "../../../support/metrics.ts";
import { NodeFixture } from "./node-fixture.ts";

const applySample = (part: string, op: string, success: boolean): string =>
  `etcd_server_apply_duration_seconds_${part}{op="${op}",success="${success}",version="v3"}`;

describe("A member's metrics reporting", () => {
  let fixture: NodeFixture;
  let metrics: MetricsRegistry;
  beforeEach(async () => {
    fixture = new NodeFixture();
    metrics = new MetricsRegistry();
    await fixture.start({ metrics });
  });
  afterEach(() => fixture.settle(fixture.member.close()));

  it("reports each applied or rejected command, and the TTL of each granted lease", async () => {
    await fixture.settle(fixture.put("a"));
    await assert.rejects(fixture.settle(fixture.put("a", "v", 99n)), { code: "leaseNotFound" });
    await fixture.settle(fixture.node.leases.grant(7n, 60));
    await assertExposed(metrics, [
      `${applySample("count", "Put", true)} 1`,
      `${applySample("count", "Put", false)} 1`,
      `${applySample("count", "LeaseGrant", true)} 1`,
      `${applySample("count", "ClusterMemberAttrSet", true)} 1`,
      "etcd_debugging_lease_ttl_total_sum 60",
      "etcd_server_leader_changes_seen_total 1",
    ]);
  });

  it("reports a separate duration for each command if several commands are applied together", async () => {
    fixture.clock.stepMs = 1;
    await fixture.settle(Promise.all([fixture.put("a"), fixture.put("b"), fixture.put("c")]));
    fixture.clock.stepMs = 0;
    assert.equal(await sampleOf(metrics, applySample("sum", "Put", true)), 0.003);
  });

  it("shows whether a defragmentation is running, and how long it took", async () => {
    const held = Promise.withResolvers<void>();
    fixture.member.state.store.compactionFinished = () => held.promise;
    const running = fixture.node.defragmenter.defragment();
    await assertExposed(metrics, ["etcd_disk_defrag_inflight 1"]);
    await fixture.pass(100);
    held.resolve();
    await running;
    await assertExposed(metrics, [
      "etcd_disk_defrag_inflight 0",
      "etcd_disk_backend_defrag_duration_seconds_sum 0.1",
    ]);
  });

  it("reports each completed snapshot once", async () => {
    for (let i = 0; i < 60; i++) await fixture.settle(fixture.put("a", "v".repeat(200)));
    await fixture.pass(1_000);
    await assertExposed(metrics, ["etcd_debugging_snap_save_total_duration_seconds_count 1"]);
  });
});
