import assert from "node:assert/strict";
import { TimeSlices } from "../../../../src/lib/async/time-slices.ts";

interface Work {
  readonly taskCount?: number;
  readonly stepMs: number;
  /** Time that requests take in each event-loop iteration. */
  readonly requestsMs?: number;
  readonly endStep?: (slices: TimeSlices) => Promise<void>;
}

/** Runs endless tasks for 20 event-loop iterations. Returns the task of each step in each iteration. */
async function run({ taskCount = 1, stepMs, requestsMs = 0, endStep = (slices) => slices.next() }: Work) {
  let nowMs = 1;
  const deferred: (() => void)[] = [];
  const iterations: number[][] = [];
  const slices = new TimeSlices({ nowMs: () => nowMs, defer: (fn) => deferred.push(fn) });
  const work = async (task: number): Promise<void> => {
    for (let step = 0; step < 100_000; step++) {
      await endStep(slices);
      iterations.at(-1)!.push(task);
      nowMs += stepMs;
    }
  };
  for (let task = 0; task < taskCount; task++) void work(task);
  await new Promise(setImmediate);
  while (iterations.length < 20) {
    iterations.push([]);
    nowMs += requestsMs;
    for (const fn of deferred.splice(0)) fn();
    await new Promise(setImmediate);
  }
  return iterations;
}

async function longestSliceMs(work: Work): Promise<number> {
  return work.stepMs * Math.max(...(await run(work)).map(({ length }) => length));
}

describe("TimeSlices", () => {
  it("yields within a millisecond, whatever the size of the steps and the number of tasks", async () => {
    for (const work of [{ stepMs: 0.01 }, { stepMs: 0.4 }, { stepMs: 0.05, taskCount: 8 }]) {
      const sliceMs = await longestSliceMs(work);
      assert.ok(sliceMs > 0.4 && sliceMs <= 1, `${sliceMs} ms for ${JSON.stringify(work)}`);
    }
  });

  it("gives every task a step in each iteration, even if one step uses up the slice", async () => {
    for (const tasks of await run({ stepMs: 3, taskCount: 3 })) assert.deepEqual(tasks, [0, 1, 2]);
  });

  it("keeps the slice short if many tasks take turns, and reaches all of them", async () => {
    const work: Work = { stepMs: 0.3, taskCount: 20, endStep: (slices) => slices.nextInTurn() };
    assert.ok((await longestSliceMs(work)) <= 1);
    assert.equal(new Set((await run(work)).flat()).size, 20);
  });

  it("leaves long work a third of a busy event loop, but no long slice after a stall", async () => {
    assert.equal(await longestSliceMs({ stepMs: 0.25, requestsMs: 6 }), 3);
    assert.ok((await longestSliceMs({ stepMs: 0.25, requestsMs: 1_000 })) <= 5);
  });

  it("gives more time to a larger backlog, but less than a heartbeat interval", async () => {
    const sliceMsFor = (backlog: number) =>
      longestSliceMs({ stepMs: 0.25, endStep: (slices) => slices.next(backlog) });
    assert.ok((await sliceMsFor(0.05)) <= 1);
    assert.ok((await sliceMsFor(0.5)) > 5);
    assert.ok((await sliceMsFor(1)) > (await sliceMsFor(0.5)));
    assert.ok((await sliceMsFor(1_000)) < 100);
  });

  it("yields after every step if the clock does not advance, as in the simulator", async () => {
    for (const tasks of await run({ stepMs: 0 })) assert.deepEqual(tasks, [0]);
  });
});
