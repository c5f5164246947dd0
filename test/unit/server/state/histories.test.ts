import assert from "node:assert/strict";
import { type HistoryRecord, historyReason, revisionFloorAt } from "../../../../src/lib/history.ts";
import { limits } from "../../../../src/lib/limits.ts";
import type { StateMachine } from "../../../../src/server/state/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";

const NOW_MS = Date.UTC(2027, 0, 1);
const idOf = (number: number): string => number.toString(16).padStart(16, "0");
const begin = (state: StateMachine, record: HistoryRecord) => state.apply({ kind: "beginHistory", record });

function bootstrapped(): StateMachine {
  const state = createState();
  begin(state, state.histories.pendingRecord(idOf(1), NOW_MS, 1));
  return state;
}

function force(state: StateMachine, number: number, timeMs: number): void {
  const { currentRevision } = state.store;
  begin(state, state.histories.forcedRecord(idOf(number), timeMs, currentRevision, currentRevision));
}

describe("The replicated record of histories", () => {
  it("starts a bootstrapped cluster at revision 1", () => {
    const { histories, store } = bootstrapped();
    assert.deepEqual([histories.id, histories.isPending, store.currentRevision], [idOf(1), false, 1]);
  });

  it("ignores the record of a second leader that found the history pending", () => {
    const state = createState();
    const records = [1, 2].map((number) => state.histories.pendingRecord(idOf(number), NOW_MS, 1));
    for (const record of records) begin(state, record);
    assert.deepEqual(state.histories.records, records.slice(0, 1));
  });

  it("jumps to the clock's revision and compacts when a restored cluster begins its history", () => {
    const state = createState();
    const pending = { reason: historyReason.restore, forkRevision: 1, revisionKnown: 1 };
    state.histories.restore({ ...bootstrapped().histories.stored, pending, fingerprint: "" });
    begin(state, state.histories.pendingRecord(idOf(2), NOW_MS + 1_000, 1));
    const floor = revisionFloorAt(NOW_MS + 1_000);
    assert.deepEqual([state.store.currentRevision, state.store.compactRevision], [floor, floor]);
    assert.deepEqual([state.histories.records[0]!.parentId, state.histories.fingerprint], [idOf(1), idOf(2)]);
  });

  it("keeps the fingerprint and a bounded number of ancestors through forced recoveries", () => {
    const state = bootstrapped();
    for (let number = 2; number < 50; number++) force(state, number, NOW_MS + number * 1_000);
    const { id, fingerprint, records } = state.histories;
    assert.deepEqual([id, fingerprint, records.length], [idOf(49), idOf(1), limits.historyRecordsMax]);
  });

  it("dates a history after its parent even if the clock has gone back", () => {
    const state = bootstrapped();
    force(state, 2, NOW_MS - 60_000);
    assert.ok(state.histories.records[0]!.timeMs > NOW_MS);
  });
});
