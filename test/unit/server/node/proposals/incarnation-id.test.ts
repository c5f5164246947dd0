import assert from "node:assert/strict";
import { incarnationIdAt } from "../../../../../src/server/node/proposals/incarnation-id.ts";
import { entryType } from "../../../../../src/server/raft/index.ts";
import { encodeCommand } from "../../../../../src/server/state/index.ts";

const entryOf = (proposer: bigint, incarnationId: number) => ({
  term: 1,
  index: 1,
  type: entryType.normal,
  data: encodeCommand({ proposer, incarnationId, sequence: 7 }, { kind: "leaseRevoke", request: { id: 1n } }),
});

describe("incarnationIdAt (id of one process lifetime of a member)", () => {
  it("returns the process's start time as the id if this member has not used that id before", () => {
    const entries = [entryOf(1n, 499), entryOf(2n, 500)];
    assert.equal(incarnationIdAt(500, { memberId: 1n, applied: 600, entries }), 500);
  });

  it("skips ids that this member's earlier processes have used, according to the applied state or the log", () => {
    const entries = [entryOf(1n, 501), entryOf(1n, 502)];
    assert.equal(incarnationIdAt(500, { memberId: 1n, applied: 500, entries }), 503);
    assert.equal(incarnationIdAt(501, { memberId: 1n, applied: 0, entries }), 503);
  });
});
