import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { revisionFloorAt, type TimelineRecord, timelineReason } from "../../../../src/lib/timeline.ts";
import type { StateMachine } from "../../../../src/server/state/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";

const NOW_MS = Date.UTC(2027, 0, 1);
const idOf = (number: number): string => number.toString(16).padStart(16, "0");
const begin = (state: StateMachine, record: TimelineRecord) => state.apply({ kind: "beginTimeline", record });

function bootstrapped(): StateMachine {
  const state = createState();
  begin(state, state.timelines.pendingRecord(idOf(1), NOW_MS, 1));
  return state;
}

function force(state: StateMachine, number: number, timeMs: number): void {
  const { currentRevision } = state.store;
  begin(state, state.timelines.forcedRecord(idOf(number), timeMs, currentRevision, currentRevision));
}

describe("The replicated record of timelines", () => {
  it("starts a bootstrapped cluster at revision 1", () => {
    const { timelines, store } = bootstrapped();
    assert.deepEqual([timelines.id, timelines.isPending, store.currentRevision], [idOf(1), false, 1]);
  });

  it("ignores the record of a second leader that found the timeline pending", () => {
    const state = createState();
    const records = [1, 2].map((number) => state.timelines.pendingRecord(idOf(number), NOW_MS, 1));
    for (const record of records) begin(state, record);
    assert.deepEqual(state.timelines.records, records.slice(0, 1));
  });

  it("keeps the secret out of its records, and through a forced recovery", () => {
    const state = createState();
    const record = { ...state.timelines.pendingRecord(idOf(1), NOW_MS, 1), secret: "random" };
    begin(state, record);
    force(state, 2, NOW_MS);
    assert.equal(state.timelines.secret, "random");
    assert.doesNotMatch(JSON.stringify(state.timelines.records), /random/);
  });

  it("jumps to the clock's revision and compacts when a restored cluster begins its timeline", () => {
    const state = createState();
    const pending = { reason: timelineReason.restore, forkRevision: 1, revisionKnown: 1 };
    state.timelines.restore({ ...bootstrapped().timelines.stored, pending, fingerprint: "" });
    begin(state, state.timelines.pendingRecord(idOf(2), NOW_MS + 1_000, 1));
    const floor = revisionFloorAt(NOW_MS + 1_000);
    assert.deepEqual([state.store.currentRevision, state.store.compactRevision], [floor, floor]);
    assert.deepEqual([state.timelines.records[0]!.parentId, state.timelines.fingerprint], [idOf(1), idOf(2)]);
  });

  it("keeps the fingerprint and a bounded number of ancestors through forced recoveries", () => {
    const state = bootstrapped();
    for (let number = 2; number < 50; number++) force(state, number, NOW_MS + number * 1_000);
    const { id, fingerprint, records } = state.timelines;
    assert.deepEqual([id, fingerprint, records.length], [idOf(49), idOf(1), limits.timelineRecordsMax]);
  });

  it("dates a timeline after its parent even if the clock has gone back", () => {
    const state = bootstrapped();
    force(state, 2, NOW_MS - 60_000);
    assert.ok(state.timelines.records[0]!.timeMs > NOW_MS);
  });
});
