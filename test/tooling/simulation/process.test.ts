import assert from "node:assert/strict";
import { SimProcess } from "../../simulation/environment/process.ts";
import { VirtualTime } from "../../simulation/environment/virtual-time.ts";
import { Random, TraceHash } from "../../simulation/random.ts";

/**
 * Returns the order in which a resumed process handles input from two peers, a client request and a timer.
 */
function woken(seed: number): string {
  const time = new VirtualTime(new TraceHash());
  const unrest = { random: new Random(seed, "unrest"), turnRate: 0 };
  const process = new SimProcess(time, "m1", { offsetMs: 0, rate: 1 }, unrest);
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

describe("SimProcess with scheduling faults", () => {
  const courses = new Set(Array.from({ length: 400 }, (_, seed) => woken(seed)));

  it("drains its sockets in any order on resume, and keeps the order within each socket", () => {
    assert.equal(courses.size, 24, "expected all orders of the four sources");
    for (const course of courses) assert.match(course, /a1 a2/);
  });

  it("handles all queued input before any deferred callback", () => {
    for (const course of courses) assert.match(course, /^[^l]*( later){4}$/);
  });

  it("stalls at random event-loop iterations and resumes by itself", () => {
    const time = new VirtualTime(new TraceHash());
    const unrest = { random: new Random(1, "unrest"), turnRate: 0.1 };
    const process = new SimProcess(time, "m1", { offsetMs: 0, rate: 1 }, unrest);
    let turns = 0;
    const next = (): void => {
      if (++turns < 200) process.clock.defer(next);
    };
    next();
    while (time.step(1_000_000));
    assert.equal(turns, 200);
    assert.ok(process.pauses > 0);
  });
});
