import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { replayLog } from "../../../../src/server/node/index.ts";
import { type Entry, entryType } from "../../../../src/server/raft/index.ts";
import { encodeCommand } from "../../../../src/server/state/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { putRequest } from "./node-fixture.ts";

const entries = Array.from({ length: 2_500 }, (_, i): Entry => {
  const command = { kind: "put", request: putRequest(`k${i}`, "v") } as const;
  const data = encodeCommand({ proposer: 1n, incarnationId: 1, sequence: i + 1 }, command);
  return { term: 1, index: i + 1, type: entryType.normal, data };
});

describe("replayLog", () => {
  it("applies each entry after the applied index exactly once", async () => {
    const state = createState();
    const options = { state, clock: new SimClock(), log: silentLogger };
    await replayLog({ ...options, entries: entries.slice(0, 10) });
    assert.deepEqual([state.appliedIndex, state.store.currentRevision], [10, 11]);
    await replayLog({ ...options, entries });
    assert.deepEqual([state.appliedIndex, state.store.currentRevision], [2_500, 2_501]);
  });
});
