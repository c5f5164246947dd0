import assert from "node:assert/strict";
import { SimProcess } from "../../simulation/environment/process.ts";
import { VirtualTime } from "../../simulation/environment/virtual-time.ts";
import { Random, TraceHash } from "../../simulation/random.ts";

/**
 * Returns the order in which a resumed process handles input from two peers, a client request and a timer.
 */
function orderAfterResume(seed: number): string {
  const time = new VirtualTime(new TraceHash());
  const faults = { random: new Random(seed, "unrest"), stallRate: 0 };
  const process = new SimProcess(time, "m1", { offsetMs: 0, rate: 1 }, faults);
  const done: string[] = [];
  const arrive = (socket: string | undefined, what: string): void =>
    process.arrive(socket, () => {
      done.push(what);
      process.clock.defer(() => done.push("later"));
    });
  process.pause();
  arrive("peer 2", "a1");
  arrive("peer 3", "b1");
  process.run(() => done.push("timer"));
  arrive("peer 2", "a2");
  arrive(undefined, "request");
  process.resume();
  while (time.step(1_000));
  return done.join(" ");
}

describe("A simulated server process that the test simulator can pause", () => {
  const orders = new Set(Array.from({ length: 400 }, (_, seed) => orderAfterResume(seed)));

  it("reads its sockets in random order after a pause, but each socket's messages in order", () => {
    assert.equal(orders.size, 24, "expected all orders of the four sources");
    for (const order of orders) assert.match(order, /a1 a2/);
  });

  it("handles all input that arrived during a pause before it runs callbacks scheduled for the next event-loop iteration", () => {
    for (const order of orders) assert.match(order, /^[^l]*( later){4}$/);
  });

  it("stalls at random event-loop iterations and resumes by itself", () => {
    const time = new VirtualTime(new TraceHash());
    const faults = { random: new Random(1, "unrest"), stallRate: 0.1 };
    const process = new SimProcess(time, "m1", { offsetMs: 0, rate: 1 }, faults);
    let iterations = 0;
    const next = (): void => {
      if (++iterations < 200) process.clock.defer(next);
    };
    next();
    while (time.step(1_000_000));
    assert.equal(iterations, 200);
    assert.ok(process.pauses > 0);
  });
});
