import assert from "node:assert/strict";
import { ignoringGaps, keySetOf, readChanges } from "../../../src/history/index.ts";
import { MemoryStore } from "../undo/fixture.ts";

describe("readChanges with a thinned version", () => {
  async function countAt(revision: number, options = {}): Promise<number> {
    const store = new MemoryStore().write("0 job k", "1 job k other", "2 job k");
    Object.assign(store.changes[1]!.after!, { value: "", isThinned: true });
    const query = { keys: keySetOf({}), from: revision, to: revision, hasPrevious: true, ...options };
    const onMissing = ignoringGaps("a thinned value must fail whatever the handlers are");
    let count = 0;
    for await (const { changes } of readChanges(store, query, onMissing)) count += changes.length;
    return count;
  }

  it("fails for the changes that wrote and replaced it, even if the caller handles gaps", async () => {
    for (const revision of [2, 3]) await assert.rejects(countAt(revision), /"k" .* thinned/);
  });

  it("succeeds if the query accepts thinned versions, or needs no values", async () => {
    for (const options of [{ acceptsThinned: true }, { keysOnly: true }])
      assert.equal(await countAt(2, options), 2);
  });
});
