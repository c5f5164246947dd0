import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { alarmAction, alarmType } from "../../../../../src/codec/index.ts";
import { type Logger, silentLogger } from "../../../../../src/lib/logger.ts";
import { QuotaMonitor } from "../../../../../src/server/node/maintenance/quota-monitor.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

function setUp(isClearing = true, wasSet = false) {
  const remembered: boolean[] = [];
  const clock = new SimClock();
  const warnings: string[] = [];
  const log = {
    ...silentLogger,
    warn: (message: string) => warnings.push(message),
    info: () => {},
  } as unknown as Logger;
  const world = {
    memberId: 1n,
    leaderId: 2n,
    removed: [] as bigint[],
    quotaBytes: 1_000,
    usedBytes: 0,
    quotaRejections: 0,
    raised: [] as bigint[],
    error: undefined as Error | undefined,
    proposals: 0,
    onQuotaRejected: () => {},
    onGrown: () => {},
    get quotaUsedRatio(): number {
      return this.usedBytes / this.quotaBytes;
    },
  };
  const node = Object.assign(world, {
    alarms: () => world.raised.map((memberId) => ({ memberId, alarm: alarmType.noSpace })),
    isRemoved: (id: bigint) => world.removed.includes(id),
    propose: async ({ request }: { request: { action: number; memberId: bigint } }) => {
      world.proposals++;
      if (world.error !== undefined) throw world.error;
      world.raised = world.raised.filter((id) => id !== request.memberId);
      if (request.action === alarmAction.activate) world.raised.push(request.memberId);
    },
  });
  const keeper = new QuotaMonitor(node as never, {
    clock,
    log,
    isClearing,
    memory: { wasSet, set: (isFull) => remembered.push(isFull) },
  });
  keeper.start();
  const look = async (sizeBytes: number): Promise<void> => {
    world.usedBytes = sizeBytes;
    clock.advance(1_000);
    await turn();
  };
  /** Runs as many checks as it takes for an alarm to be cleared. */
  const lookOn = async (sizeBytes: number): Promise<void> => {
    for (let looks = 0; looks < 5; looks++) await look(sizeBytes);
  };
  return { world, warnings, look, lookOn, keeper, remembered };
}

describe("QuotaMonitor", () => {
  it("raises the alarm once if writes through other members fill this member's quota", async () => {
    const { world, lookOn } = setUp();
    for (const usedBytes of [999, 1_000, 1_100]) {
      world.usedBytes = usedBytes;
      world.onGrown();
      await turn();
      assert.deepEqual(world.raised, usedBytes < 1_000 ? [] : [1n]);
    }
    assert.equal(world.proposals, 1);
    await lookOn(0);
    assert.deepEqual(world.raised, []);
  });

  it("clears only this member's alarm once usage falls below 90 %", async () => {
    const { world, look, lookOn } = setUp();
    world.raised = [1n, 2n];
    await look(1_000);
    await lookOn(900);
    assert.deepEqual(world.raised, [1n, 2n]);
    await lookOn(899);
    assert.deepEqual(world.raised, [2n]);
    await lookOn(100);
    assert.equal(world.proposals, 1);
  });

  it("clears the alarm only after five consecutive seconds below the threshold", async () => {
    const { world, look } = setUp();
    world.raised = [1n];
    await look(1_000);
    for (let seconds = 1; seconds < 5; seconds++) await look(100);
    await look(950);
    for (let seconds = 1; seconds < 5; seconds++) await look(100);
    assert.deepEqual(world.raised, [1n]);
    // A client whose oversized writes keep being rejected must not keep the alarm active for everyone else.
    world.quotaRejections++;
    await look(100);
    assert.deepEqual(world.raised, []);
  });

  it("clears the alarm if the quota was full only between two checks", async () => {
    const { world, look, lookOn } = setUp();
    await look(500);
    world.raised = [1n];
    world.quotaRejections = 3;
    await lookOn(100);
    assert.deepEqual(world.raised, []);
    world.raised = [1n];
    await lookOn(100);
    assert.deepEqual(world.raised, [1n], "an alarm raised by an operator must stay");
  });

  it("clears an alarm that is applied up to a minute after the write that was rejected", async () => {
    for (const [seconds, left] of [
      [1, []],
      [30, []],
      [70, [1n]],
    ] as const) {
      const { world, look, lookOn } = setUp();
      await look(850);
      world.quotaRejections++;
      world.onQuotaRejected();
      for (let second = 0; second < seconds; second++) await look(850);
      world.raised = [1n];
      await lookOn(850);
      assert.deepEqual(world.raised, left, `applied after ${seconds} s`);
    }
  });

  it("clears the alarms of removed members, on the leader only", async () => {
    const { world, look } = setUp();
    world.raised = [2n, 3n, 4n];
    world.removed = [3n, 4n];
    await look(100);
    assert.deepEqual(world.raised, [2n, 3n, 4n]);
    world.leaderId = 1n;
    await look(100);
    await look(100);
    assert.deepEqual(world.raised, [2n]);
  });

  it("clears the alarm after a restart with a larger quota", async () => {
    const before = setUp();
    before.world.raised = [1n];
    await before.look(950);
    await before.look(960);
    assert.deepEqual(before.remembered, [true]);
    const { world, lookOn, remembered } = setUp(true, before.remembered.at(-1));
    world.quotaBytes = 2_000;
    world.raised = [1n];
    await lookOn(960);
    assert.deepEqual(world.raised, []);
    assert.deepEqual(remembered, [false]);
  });

  it("persists the quota-full flag as soon as a write is rejected, without waiting for a check", async () => {
    const { world, look, remembered } = setUp();
    await look(700);
    world.quotaRejections++;
    world.onQuotaRejected();
    assert.deepEqual(remembered, [true]);
    world.raised = [1n];
    for (let seconds = 1; seconds < 5; seconds++) await look(700);
    const cleared = look(700);
    world.quotaRejections++;
    world.onQuotaRejected();
    await cleared;
    assert.deepEqual(remembered, [true], "the flag must stay set because the alarm is raised again");
  });

  it("does not clear an alarm that was raised while there was free space", async () => {
    const { world, lookOn } = setUp();
    world.raised = [1n];
    await lookOn(500);
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });

  it("never clears an alarm if automatic clearing is disabled", async () => {
    const { world, look, lookOn } = setUp(false);
    world.raised = [1n];
    await look(1_000);
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });

  it("retries if clearing the alarm fails", async () => {
    const { world, look, lookOn } = setUp();
    world.raised = [1n];
    world.error = new Error("no leader");
    await look(1_000);
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
    world.error = undefined;
    await look(100);
    assert.deepEqual(world.raised, []);
  });

  it("warns once each time usage rises to 80 %", async () => {
    const { warnings, look } = setUp();
    const count = (): number => warnings.filter((text) => text.includes("most of the storage quota")).length;
    await look(799);
    assert.equal(count(), 0);
    await look(800);
    await look(850);
    assert.equal(count(), 1);
    await look(700);
    await look(801);
    assert.equal(count(), 2);
  });

  it("does not clear the alarm after stop()", async () => {
    const { world, look, lookOn, keeper } = setUp();
    world.raised = [1n];
    await look(1_000);
    keeper.stop();
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });
});
