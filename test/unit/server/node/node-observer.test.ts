import assert from "node:assert/strict";
import type { NodeObserver } from "../../../../src/server/node/index.ts";
import { NodeFixture } from "./node-fixture.ts";

/** Records the events that it receives, and separately their durations. */
class RecordingObserver implements NodeObserver {
  readonly told: string[] = [];
  readonly durationsMs: number[] = [];

  applied(kind: string, succeeded: boolean, durationMs: number): void {
    this.told.push(`${kind} ${succeeded ? "applied" : "refused"}`);
    this.durationsMs.push(durationMs);
  }

  leaseGranted(ttlSeconds: number): void {
    this.told.push(`lease of ${ttlSeconds} s`);
  }

  loaded(): void {
    this.told.push("loaded");
  }

  snapshotSaved(): void {
    this.told.push("snapshot");
  }

  defragmented(durationMs: number): void {
    this.told.push("defragmented");
    this.durationsMs.push(durationMs);
  }
}

describe("NodeObserver", () => {
  let world: NodeFixture;
  let observer: RecordingObserver;
  beforeEach(async () => {
    world = new NodeFixture();
    observer = new RecordingObserver();
    await world.start({ observer });
    observer.told.length = 0;
    observer.durationsMs.length = 0;
  });
  afterEach(() => world.settle(world.member.close()));

  it("receives each applied or rejected command and the TTL of each granted lease", async () => {
    await world.settle(world.put("a"));
    await assert.rejects(world.settle(world.put("a", "v", 99n)), { code: "leaseNotFound" });
    await world.settle(world.node.leaseGrant(7n, 60));
    assert.deepEqual(observer.told, ["put applied", "put refused", "lease of 60 s", "leaseGrant applied"]);
  });

  it("receives the duration of each command separately, even within one batch", async () => {
    world.clock.stepMs = 1;
    await world.settle(Promise.all([world.put("a"), world.put("b"), world.put("c")]));
    world.clock.stepMs = 0;
    assert.deepEqual(observer.durationsMs, [1, 1, 1]);
  });

  it("can see in stats() whether a defragmentation is running", async () => {
    const running = world.node.defragment();
    assert.equal(world.node.stats().isDefragmenting, true);
    await world.settle(running);
    assert.equal(world.node.stats().isDefragmenting, false);
  });

  it("is notified when a defragmentation has finished", async () => {
    for (let i = 0; i < 3; i++) await world.settle(world.put("a", `${i}`));
    await world.settle(
      world.node.propose<"compaction">({ kind: "compaction", request: { revision: 3, physical: false } }),
    );
    await world.settle(world.node.defragment());
    assert.equal(observer.told.at(-1), "defragmented");
  });

  it("is notified once per completed snapshot", async () => {
    for (let i = 0; i < 60; i++) await world.settle(world.put("a", "v".repeat(200)));
    await world.pass(1_000);
    assert.equal(observer.told.filter((told) => told === "snapshot").length, 1);
  });
});
