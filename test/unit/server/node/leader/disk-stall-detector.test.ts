import assert from "node:assert/strict";
import { DiskStallDetector } from "../../../../../src/server/node/leader/disk-stall-detector.ts";

const ELECTION_TICKS = 10;

/** It has led for long. */
function stallOf(raw: ConstructorParameters<typeof DiskStallDetector>[0]): DiskStallDetector {
  const stall = new DiskStallDetector(raw, ELECTION_TICKS);
  for (let tick = 0; tick < 5 * ELECTION_TICKS; tick++) stall.tick(0);
  return stall;
}

/** A leader whose disk finishes nothing from entry 5 on; `latencyTicks`: after so many the others have committed an entry. */
function looks(ticks: number, latencyTicks: number, changed: { readonly isLeader?: boolean } = {}): number[] {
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

describe("A leader whose disk finishes nothing", () => {
  it("is to leave to the others once in each election timeout, where they commit quickly without it", () => {
    assert.deepEqual(looks(25, 0), [10, 20]);
    assert.equal(looks(25, 2).length, 2);
  });

  it("is not to leave to others who are slow themselves, or commit nothing without it", () => {
    assert.deepEqual(looks(49, 6), []);
    assert.deepEqual(looks(99, 100), []);
  });

  it("is to leave to slow ones too after five election timeouts: no disk is that slow", () => {
    assert.deepEqual(looks(65, 6), [50, 60]);
  });

  it("is not to leave what it does not lead", () => {
    assert.deepEqual(looks(50, 0, { isLeader: false }), []);
  });

  it("is not to leave what it has led for less than five election timeouts", () => {
    const stall = new DiskStallDetector(
      { isLeader: true, committed: 7, stableIndex: 5, lastIndex: 7 },
      ELECTION_TICKS,
    );
    const due = Array.from({ length: 70 }, (_, i) => i + 1).filter((ticks) => stall.tick(ticks));
    assert.deepEqual(due, [50, 60, 70]);
  });

  it("counts from its last finished write on", () => {
    const raw = { isLeader: true, committed: 7, stableIndex: 5, lastIndex: 7 };
    const stall = stallOf(raw);
    const due = [1, 2, 3, 4, 5, 6, 7, 8, 9, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map((ticks) => stall.tick(ticks));
    assert.deepEqual([due.indexOf(true), due.lastIndexOf(true)], [18, 18]);
  });
});
