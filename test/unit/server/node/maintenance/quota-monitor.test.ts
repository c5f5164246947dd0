import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { alarmAction, alarmType } from "../../../../../src/codec/index.ts";
import { type Logger, silentLogger } from "../../../../../src/lib/logger.ts";
import { QuotaMonitor } from "../../../../../src/server/node/maintenance/quota-monitor.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

function setUp(isClearing = true, wasSet = false) {
  const remembered: boolean[] = [];
  const clock = new SimClock();
  const warnings: string[] = [];
  const log = {
    ...silentLogger,
    warn: (message: string) => warnings.push(message),
    info: () => {},
  } as unknown as Logger;
  const fixture = {
    memberId: 1n,
    leaderId: 2n,
    removed: [] as bigint[],
    quotaBytes: 1_000,
    usedBytes: 0,
    quotaRejections: 0,
    raised: [] as bigint[],
    error: undefined as Error | undefined,
    proposals: 0,
    get quotaUsedRatio(): number {
      return this.usedBytes / this.quotaBytes;
    },
  };
  const node = Object.assign(fixture, {
    clock,
    writeThrottle: { isOvershootTolerated: false, onGrown() {} },
    settings: { isQuotaAlarmClearing: isClearing },
    state: {
      alarms: { list: () => fixture.raised.map((memberId) => ({ memberId, alarm: alarmType.noSpace })) },
      membership: { isRemoved: (id: bigint) => fixture.removed.includes(id) },
    },
    proposer: {
      propose: async ({ request }: { request: { action: number; memberId: bigint } }) => {
        fixture.proposals++;
        if (fixture.error !== undefined) throw fixture.error;
        fixture.raised = fixture.raised.filter((id) => id !== request.memberId);
        if (request.action === alarmAction.activate) fixture.raised.push(request.memberId);
      },
    },
  });
  const monitor = new QuotaMonitor(partialNode(node as never), log, {
    wasSet,
    set: (isFull) => remembered.push(isFull),
  });
  monitor.start();
  const check = async (sizeBytes: number): Promise<void> => {
    fixture.usedBytes = sizeBytes;
    clock.advance(1_000);
    await nextIteration();
  };
  /** Runs as many checks as it takes for an alarm to be cleared. */
  const checkFiveTimes = async (sizeBytes: number): Promise<void> => {
    for (let checks = 0; checks < 5; checks++) await check(sizeBytes);
  };
  return { fixture, warnings, check, checkFiveTimes, monitor, remembered };
}

describe("QuotaMonitor (NOSPACE alarm)", () => {
  it("raises the alarm once if this member's quota is filled by writes that clients sent to other members", async () => {
    const { fixture, monitor, checkFiveTimes } = setUp();
    for (const usedBytes of [999, 1_000, 1_100]) {
      fixture.usedBytes = usedBytes;
      monitor.onGrown();
      await nextIteration();
      assert.deepEqual(fixture.raised, usedBytes < 1_000 ? [] : [1n]);
    }
    assert.equal(fixture.proposals, 1);
    await checkFiveTimes(0);
    assert.deepEqual(fixture.raised, []);
  });

  it("clears this member's alarm, but not another member's, once storage usage falls below 90 % of the quota", async () => {
    const { fixture, check, checkFiveTimes } = setUp();
    fixture.raised = [1n, 2n];
    await check(1_000);
    await checkFiveTimes(900);
    assert.deepEqual(fixture.raised, [1n, 2n]);
    await checkFiveTimes(899);
    assert.deepEqual(fixture.raised, [2n]);
    await checkFiveTimes(100);
    assert.equal(fixture.proposals, 1);
  });

  it("clears the alarm only after storage usage has stayed below 90 % of the quota for five seconds", async () => {
    const { fixture, check } = setUp();
    fixture.raised = [1n];
    await check(1_000);
    for (let seconds = 1; seconds < 5; seconds++) await check(100);
    await check(950);
    for (let seconds = 1; seconds < 5; seconds++) await check(100);
    assert.deepEqual(fixture.raised, [1n]);
    // A client whose oversized writes keep being rejected must not keep the alarm active for everyone else.
    fixture.quotaRejections++;
    await check(100);
    assert.deepEqual(fixture.raised, []);
  });

  it("clears the alarm automatically even if the quota was exceeded too briefly for the periodic usage check to notice", async () => {
    const { fixture, check, checkFiveTimes } = setUp();
    await check(500);
    fixture.raised = [1n];
    fixture.quotaRejections = 3;
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, []);
    fixture.raised = [1n];
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, [1n], "an alarm raised by an operator must stay");
  });

  it("clears the alarm automatically even if Raft applied the alarm up to a minute after the quota was exceeded", async () => {
    for (const [seconds, left] of [
      [1, []],
      [30, []],
      [70, [1n]],
    ] as const) {
      const { fixture, monitor, check, checkFiveTimes } = setUp();
      await check(850);
      fixture.quotaRejections++;
      monitor.onQuotaRejected();
      for (let second = 0; second < seconds; second++) await check(850);
      fixture.raised = [1n];
      await checkFiveTimes(850);
      assert.deepEqual(fixture.raised, left, `applied after ${seconds} s`);
    }
  });

  it("clears the alarms of removed members, on the leader only", async () => {
    const { fixture, check } = setUp();
    fixture.raised = [2n, 3n, 4n];
    fixture.removed = [3n, 4n];
    await check(100);
    assert.deepEqual(fixture.raised, [2n, 3n, 4n]);
    fixture.leaderId = 1n;
    await check(100);
    await check(100);
    assert.deepEqual(fixture.raised, [2n]);
  });

  it("clears the alarm after a restart with a larger quota", async () => {
    const before = setUp();
    before.fixture.raised = [1n];
    await before.check(950);
    await before.check(960);
    assert.deepEqual(before.remembered, [true]);
    const { fixture, checkFiveTimes, remembered } = setUp(true, before.remembered.at(-1));
    fixture.quotaBytes = 2_000;
    fixture.raised = [1n];
    await checkFiveTimes(960);
    assert.deepEqual(fixture.raised, []);
    assert.deepEqual(remembered, [false]);
  });

  it("records on disk that the quota is full as soon as a write is rejected for lack of space", async () => {
    const { fixture, monitor, check, remembered } = setUp();
    await check(700);
    fixture.quotaRejections++;
    monitor.onQuotaRejected();
    assert.deepEqual(remembered, [true]);
    fixture.raised = [1n];
    for (let seconds = 1; seconds < 5; seconds++) await check(700);
    const cleared = check(700);
    fixture.quotaRejections++;
    monitor.onQuotaRejected();
    await cleared;
    assert.deepEqual(remembered, [true], "the flag must stay set because the alarm is raised again");
  });

  it("does not clear an alarm that was raised, for example by an operator, while the quota was not full", async () => {
    const { fixture, checkFiveTimes } = setUp();
    fixture.raised = [1n];
    await checkFiveTimes(500);
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, [1n]);
  });

  it("never clears an alarm if automatic clearing is disabled", async () => {
    const { fixture, check, checkFiveTimes } = setUp(false);
    fixture.raised = [1n];
    await check(1_000);
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, [1n]);
  });

  it("retries if clearing the alarm fails", async () => {
    const { fixture, check, checkFiveTimes } = setUp();
    fixture.raised = [1n];
    fixture.error = new Error("no leader");
    await check(1_000);
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, [1n]);
    fixture.error = undefined;
    await check(100);
    assert.deepEqual(fixture.raised, []);
  });

  it("warns once each time usage rises to 80 %", async () => {
    const { warnings, check } = setUp();
    const count = (): number => warnings.filter((text) => text.includes("most of the storage quota")).length;
    await check(799);
    assert.equal(count(), 0);
    await check(800);
    await check(850);
    assert.equal(count(), 1);
    await check(700);
    await check(801);
    assert.equal(count(), 2);
  });

  it("does not clear the alarm after stop()", async () => {
    const { fixture, check, checkFiveTimes, monitor } = setUp();
    fixture.raised = [1n];
    await check(1_000);
    monitor.stop();
    await checkFiveTimes(100);
    assert.deepEqual(fixture.raised, [1n]);
  });
});
