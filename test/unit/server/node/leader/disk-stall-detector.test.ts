import assert from "node:assert/strict";
import { DiskStallDetector } from "../../../../../src/server/node/leader/disk-stall-detector.ts";

const ELECTION_TICKS = 10;

/** Returns a detector whose member has led for five election timeouts. */
function stallOf(raw: ConstructorParameters<typeof DiskStallDetector>[0]): DiskStallDetector {
  const stall = new DiskStallDetector(raw, ELECTION_TICKS);
  for (let tick = 0; tick < 5 * ELECTION_TICKS; tick++) stall.tick(0);
  return stall;
}

/**
 * Returns the ticks at which a stall is reported, for a leader whose disk completes no write after entry 5.
 * The followers commit each entry after `latencyTicks`.
 */
function stallTicks(
  ticks: number,
  latencyTicks: number,
  changed: { readonly isLeader?: boolean } = {},
): number[] {
  const raw = { isLeader: true, committed: 5, stableIndex: 5, lastIndex: 5, ...changed };
  const stall = stallOf(raw);
  const due: number[] = [];
  for (let tick = 1; tick <= ticks; tick++) {
    raw.lastIndex++;
    raw.committed = Math.max(5, raw.lastIndex - latencyTicks);
    if (stall.tick(tick)) due.push(tick);
  }
  return due;
}

describe("DiskStallDetector", () => {
  it("reports a stall once per election timeout if the leader's disk hangs while the followers commit quickly", () => {
    assert.deepEqual(stallTicks(25, 0), [10, 20]);
    assert.equal(stallTicks(25, 2).length, 2);
  });

  it("delays reporting the leader's hung disk if the followers are slow too, and never reports it if they commit nothing", () => {
    assert.deepEqual(stallTicks(49, 6), []);
    assert.deepEqual(stallTicks(99, 100), []);
  });

  it("reports a stall after five election timeouts even if the followers are slow", () => {
    assert.deepEqual(stallTicks(65, 6), [50, 60]);
  });

  it("reports no stall on a follower", () => {
    assert.deepEqual(stallTicks(50, 0, { isLeader: false }), []);
  });

  it("reports no stall until the member has led for five election timeouts", () => {
    const stall = new DiskStallDetector(
      { isLeader: true, committed: 7, stableIndex: 5, lastIndex: 7 },
      ELECTION_TICKS,
    );
    const due = Array.from({ length: 70 }, (_, i) => i + 1).filter((ticks) => stall.tick(ticks));
    assert.deepEqual(due, [50, 60, 70]);
  });

  it("restarts its stall timer whenever a disk write completes", () => {
    const raw = { isLeader: true, committed: 7, stableIndex: 5, lastIndex: 7 };
    const stall = stallOf(raw);
    const due = [1, 2, 3, 4, 5, 6, 7, 8, 9, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map((ticks) => stall.tick(ticks));
    assert.deepEqual([due.indexOf(true), due.lastIndexOf(true)], [18, 18]);
  });
});
