import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import {
  emptyConfState,
  emptyHardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  MemoryLog,
  type RaftConfig,
  RawNode,
} from "../../../../src/server/raft/index.ts";

function start(config: Partial<RaftConfig>): RawNode {
  return new RawNode({
    id: 1n,
    electionTicks: 10,
    stableLog: new MemoryLog(),
    hardState: emptyHardState,
    confState: emptyConfState,
    applyBytesMax: 1_000,
    uncommittedBytesMax: 1_000,
    prng: createPrng(1),
    log: silentLogger,
    ...config,
  });
}

describe("The setup of a Raft node", () => {
  it("rejects invalid settings", () => {
    for (const [config, text] of [
      [{ id: 0n }, /must not be 0/],
      [{ id: LOCAL_APPEND }, /which Raft reserves/],
      [{ id: LOCAL_APPLY }, /which Raft reserves/],
      [{ heartbeatTicks: 0 }, /at least one tick/],
      [{ heartbeatTicks: 10 }, /election timeout must be longer/],
      [{ inflightMessagesMax: 0 }, /in-flight append messages/],
      [{ inflightBytesMax: 10, maxSizePerMessage: 11 }, /inflightBytesMax must be at least/],
      [{ readOnly: "leaseBased" }, /CheckQuorum/],
    ] as const) {
      assert.throws(() => start(config), text);
    }
    start({ readOnly: "leaseBased", checkQuorum: true, inflightBytesMax: 10, maxSizePerMessage: 10 });
  });
});
