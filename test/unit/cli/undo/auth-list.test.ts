import assert from "node:assert/strict";
import type { PastStore } from "../../../../src/cli/past/index.ts";
import { findAuthSets } from "../../../../src/cli/undo/auth-list.ts";
import { EMPTY, OPEN_END } from "../../../../src/lib/bytes.ts";
import type { Selection } from "../../../../src/undo/index.ts";

/** Lists with a member whose changes to users and roles cannot be read. */
function find({ key = OPEN_END, timelineId = "t" }) {
  const records = () => Promise.reject(Object.assign(new Error("no leader"), { code: "UNAVAILABLE" }));
  const store = { client: { auth: { records } }, readableRanges: async () => [{ key, rangeEnd: OPEN_END }] };
  return findAuthSets(store as unknown as PastStore, { filter: {}, point: { timelineId } } as Selection);
}

describe("findAuthSets", () => {
  it("returns a message instead of failing if the changes cannot be read", async () => {
    assert.match((await find({})).failure ?? "", /lacks the changes to users and roles.*no leader/);
  });

  it("sends no request to etcd, or for a user that may read only some keys", async () => {
    assert.deepEqual(await find({ timelineId: EMPTY }), { sets: [] });
    assert.deepEqual(await find({ key: "m" as typeof OPEN_END }), { sets: [] });
  });
});
