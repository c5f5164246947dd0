import assert from "node:assert/strict";
import type { NodeObserver } from "../../../../src/server/node/index.ts";
import { NodeFixture } from "./node-fixture.ts";

/** Records the events that it receives, and separately their durations. */
class RecordingObserver implements NodeObserver {
  readonly recorded: string[] = [];
  readonly durationsMs: number[] = [];

  applied(kind: string, succeeded: boolean, durationMs: number): void {
    this.recorded.push(`${kind} ${succeeded ? "applied" : "rejected"}`);
    this.durationsMs.push(durationMs);
  }

  leaseGranted(ttlSeconds: number): void {
    this.recorded.push(`lease of ${ttlSeconds} s`);
  }

  loaded(): void {
    this.recorded.push("loaded");
  }

  snapshotSaved(): void {
    this.recorded.push("snapshot");
  }

  defragmented(durationMs: number): void {
    this.recorded.push("defragmented");
    this.durationsMs.push(durationMs);
  }
}

describe("A member's metrics reporting", () => {
  let fixture: NodeFixture;
  let observer: RecordingObserver;
  beforeEach(async () => {
    fixture = new NodeFixture();
    observer = new RecordingObserver();
    await fixture.start({ observer });
    observer.recorded.length = 0;
    observer.durationsMs.length = 0;
  });
  afterEach(() => fixture.settle(fixture.member.close()));

  it("reports each applied or rejected command, and the TTL of each granted lease", async () => {
    await fixture.settle(fixture.put("a"));
    await assert.rejects(fixture.settle(fixture.put("a", "v", 99n)), { code: "leaseNotFound" });
    await fixture.settle(fixture.node.leases.grant(7n, 60));
    assert.deepEqual(observer.recorded, [
      "put applied",
      "put rejected",
      "lease of 60 s",
      "leaseGrant applied",
    ]);
  });

  it("reports a separate duration for each command if several commands are applied together", async () => {
    fixture.clock.stepMs = 1;
    await fixture.settle(Promise.all([fixture.put("a"), fixture.put("b"), fixture.put("c")]));
    fixture.clock.stepMs = 0;
    assert.deepEqual(observer.durationsMs, [1, 1, 1]);
  });

  it("shows whether a defragmentation is running", async () => {
    const running = fixture.node.defragment();
    assert.equal(fixture.node.stats().isDefragmenting, true);
    await fixture.settle(running);
    assert.equal(fixture.node.stats().isDefragmenting, false);
  });

  it("reports that a defragmentation has finished", async () => {
    for (let i = 0; i < 3; i++) await fixture.settle(fixture.put("a", `${i}`));
    await fixture.settle(
      fixture.node.proposer.propose<"compaction">({
        kind: "compaction",
        request: { revision: 3, physical: false },
      }),
    );
    await fixture.settle(fixture.node.defragment());
    assert.equal(observer.recorded.at(-1), "defragmented");
  });

  it("reports each completed snapshot once", async () => {
    for (let i = 0; i < 60; i++) await fixture.settle(fixture.put("a", "v".repeat(200)));
    await fixture.pass(1_000);
    assert.equal(observer.recorded.filter((recorded) => recorded === "snapshot").length, 1);
  });
});
