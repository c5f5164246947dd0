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
  /** As long as an alarm stands before it goes. */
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

  it("takes back the alarm of this member once less than nine tenths are used, and no other's", async () => {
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

  it("leaves it for five seconds with room, so that it is seen", async () => {
    const { world, look } = setUp();
    world.raised = [1n];
    await look(1_000);
    for (let seconds = 1; seconds < 5; seconds++) await look(100);
    await look(950);
    for (let seconds = 1; seconds < 5; seconds++) await look(100);
    assert.deepEqual(world.raised, [1n]);
    // Whoever asks for too much all the time does not keep it up for the others.
    world.quotaRejections++;
    await look(100);
    assert.deepEqual(world.raised, []);
  });

  it("takes it back too when the quota was full between two looks only", async () => {
    const { world, look, lookOn } = setUp();
    await look(500);
    world.raised = [1n];
    world.quotaRejections = 3;
    await lookOn(100);
    assert.deepEqual(world.raised, []);
    world.raised = [1n];
    await lookOn(100);
    assert.deepEqual(world.raised, [1n], "raised by hand, with room left");
  });

  it("waits a minute for an alarm that is on its way: a write was refused, and then there was an election", async () => {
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

  it("takes back the alarms of members that were removed, on the leader", async () => {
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

  it("takes back the alarm after a start with a larger quota, for it remembers that the last one was full", async () => {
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

  it("remembers a refusal at once, for the process may be killed before the next look", async () => {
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
    assert.deepEqual(remembered, [true], "the alarm is raised again");
  });

  it("leaves an alarm that was raised while there was room", async () => {
    const { world, lookOn } = setUp();
    world.raised = [1n];
    await lookOn(500);
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });

  it("leaves every alarm to the operator when told to", async () => {
    const { world, look, lookOn } = setUp(false);
    world.raised = [1n];
    await look(1_000);
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });

  it("tries again when the alarm could not be taken back", async () => {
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

  it("warns once each time four fifths are passed", async () => {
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

  it("looks no more when it is stopped", async () => {
    const { world, look, lookOn, keeper } = setUp();
    world.raised = [1n];
    await look(1_000);
    keeper.stop();
    await lookOn(100);
    assert.deepEqual(world.raised, [1n]);
  });
});
