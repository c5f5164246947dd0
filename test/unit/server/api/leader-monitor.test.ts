import assert from "node:assert/strict";
import { type Clock, SystemClock } from "../../../../src/lib/clock.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { Operations } from "../../../../src/server/api/index.ts";
import { LeaderMonitor } from "../../../../src/server/api/request-guard.ts";
import { startTestNode, stub } from "../../../support/test-node.ts";
import { FakeStream, tableOptions } from "./fake-call.ts";

describe("The monitor that cancels gRPC streams that require a leader", () => {
  const node = { leaderId: 1n };
  let timers: { periodMs: number; fn: () => void }[];
  let clock: Clock;

  beforeEach(() => {
    node.leaderId = 1n;
    timers = [];
    clock = new SystemClock();
    clock.every = (periodMs, fn) => {
      const timer = { periodMs, fn };
      timers.push(timer);
      return { cancel: () => timers.splice(timers.indexOf(timer), 1) };
    };
  });

  const check = () => timers[0]?.fn();

  it("cancels the streams if three checks in a row, one election timeout apart, find no leader", () => {
    const cancelled: string[] = [];
    const monitor = new LeaderMonitor(node, clock, 1_000);
    monitor.watch(() => cancelled.push("a"));
    monitor.watch(() => cancelled.push("b"));
    assert.deepEqual(
      timers.map(({ periodMs }) => periodMs),
      [1_000],
    );
    node.leaderId = 0n;
    check();
    check();
    node.leaderId = 1n;
    check();
    node.leaderId = 0n;
    check();
    check();
    assert.deepEqual(cancelled, []);
    check();
    assert.deepEqual(cancelled, ["a", "b"]);
    assert.equal(timers.length, 0, "the timer must stop when no stream is left");
  });

  it("stops its periodic check when no stream is left to monitor", () => {
    const monitor = new LeaderMonitor(node, clock, 1_000);
    const first = monitor.watch(() => assert.fail("an unregistered stream was cancelled"));
    const second = monitor.watch(() => assert.fail("an unregistered stream was cancelled"));
    first();
    assert.equal(timers.length, 1);
    second();
    second();
    assert.equal(timers.length, 0);
  });

  it('runs a stream\'s cleanup callback before ending the stream with the "no leader" error', async () => {
    const member = await startTestNode();
    const guard = new Operations(member, { ...tableOptions, clock }).guard;
    const stream = new FakeStream({ hasleader: "true" });
    const steps: string[] = [];
    guard.monitorLeader(stream, () => steps.push(`ended: ${stream.ended !== undefined}`));
    guard.monitorLeader(new FakeStream(), () => assert.fail("a stream without hasleader was cancelled"));
    stub(member, { leaderId: 0n });
    for (let i = 0; i < 3; i++) check();
    assert.deepEqual(steps, ["ended: false"]);
    assert.ok(stream.ended instanceof RequestError && stream.ended.code === "noLeader");
  });
});
