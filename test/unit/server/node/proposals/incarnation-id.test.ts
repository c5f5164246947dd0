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

describe("Choosing the id that distinguishes a member's process from its earlier processes", () => {
  it("uses the process's start time if the member has not used that value as an id before", () => {
    const entries = [entryOf(1n, 499), entryOf(2n, 500)];
    assert.equal(incarnationIdAt(500, { memberId: 1n, applied: 600, entries }), 500);
  });

  it("skips ids that the member has already used in its log or in applied commands", () => {
    const entries = [entryOf(1n, 501), entryOf(1n, 502)];
    assert.equal(incarnationIdAt(500, { memberId: 1n, applied: 500, entries }), 503);
    assert.equal(incarnationIdAt(501, { memberId: 1n, applied: 0, entries }), 503);
  });
});
