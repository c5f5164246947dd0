import assert from "node:assert/strict";
import { SystemClock, yieldToEventLoop } from "../../../../src/lib/clock.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { type Entry, entryType } from "../../../../src/server/raft/index.ts";
import { type Command, encodeCommand } from "../../../../src/server/state/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { putRequest } from "./node-fixture.ts";

function entryOf(command: Command, i: number): Entry {
  const data = encodeCommand({ proposer: 1n, incarnationId: 1, sequence: i + 1 }, command);
  return { term: 1, index: i + 1, type: entryType.normal, data };
}

const entries = Array.from({ length: 2_500 }, (_, i) =>
  entryOf({ kind: "put", request: putRequest(`k${i}`, "v") }, i),
);

describe("replayLog", () => {
  it("applies each entry after the applied index exactly once", async () => {
    const state = createState();
    const options = { state, clock: new SimClock(), log: silentLogger };
    await replayLog({ ...options, entries: entries.slice(0, 10) });
    assert.deepEqual([state.appliedIndex, state.store.currentRevision], [10, 11]);
    await replayLog({ ...options, entries });
    assert.deepEqual([state.appliedIndex, state.store.currentRevision], [2_500, 2_501]);
  });

  it("lets the compactions in the log free memory before it has applied the whole log", async () => {
    const put: Command = { kind: "put", request: putRequest("k", "v".repeat(50_000)) };
    const commands = Array.from({ length: 100 }, (_, i): Command[] => [
      put,
      { kind: "compaction", request: { revision: i + 2, physical: false } },
    ]).flat();
    const state = createState({ yieldControl: () => yieldToEventLoop(new SystemClock()) });
    let recordsMax = 0;
    state.store.onCommit(() => {
      recordsMax = Math.max(recordsMax, state.store.stats().records);
    });
    await replayLog({ state, entries: commands.map(entryOf), clock: new SimClock(), log: silentLogger });
    assert.equal(state.store.currentRevision, 101);
    assert.ok(recordsMax < 20, `${recordsMax} versions were in memory together`);
  });
});
