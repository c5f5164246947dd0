import assert from "node:assert/strict";
import { sortOrder } from "../../../../src/codec/index.ts";
import {
  hasOnlyCurrentKeys,
  readSetOfDeleteRange,
  readSetOfKeys,
  readSetOfPut,
  readSetOfRange,
  readSetOfTxn,
} from "../../../../src/server/mvcc/prefetch.ts";
import type { PrefetchRequest } from "../../../../src/server/storage/index.ts";
import { bytes, compareOf, deleteOf, op, putOf, rangeOf, txnOf } from "./store-fixture.ts";

/** "a", "a@5", "[a, b)", "[a, b)@5 limit 3", "count [a, b)". */
function nameOf(want: PrefetchRequest): string {
  const at = want.revision === undefined ? "" : `@${want.revision}`;
  if (want.kind === "key") return `${want.key}${at}`;
  const interval = `[${want.interval.start}, ${want.interval.end})${at}`;
  if (want.kind === "count") return `count ${interval}`;
  if (want.kind === "page") return `page ${interval} of ${want.limit}`;
  return want.limit === 0 ? interval : `${interval} limit ${want.limit}`;
}

const namesOf = (wants: readonly PrefetchRequest[]): string[] => wants.map(nameOf);

describe("What requests touch", () => {
  it("a put its key, a delete its key or the first page of its range", () => {
    assert.deepEqual(namesOf(readSetOfPut(putOf("a"))), ["a"]);
    assert.deepEqual(namesOf(readSetOfDeleteRange(deleteOf("a"), 7)), ["a"]);
    assert.deepEqual(namesOf(readSetOfDeleteRange(deleteOf("a", "c"), 7)), ["page [a, c) of 7"]);
    assert.deepEqual(namesOf(readSetOfKeys(["a", "b"].map(bytes))), ["a", "b"]);
  });

  it("a range as much as it fetches, at its revision", () => {
    const names = (...args: Parameters<typeof rangeOf>): string[] =>
      namesOf(readSetOfRange(rangeOf(...args)));
    assert.deepEqual(names("a"), ["a"]);
    assert.deepEqual(names("a", { revision: 5 }), ["a@5"]);
    assert.deepEqual(names("a", { revision: -5 }), ["a"]);
    assert.deepEqual(names("a", { countOnly: true }), ["a"]);
    assert.deepEqual(names("a", { rangeEnd: "c" }), ["[a, c)"]);
    assert.deepEqual(names("a", { rangeEnd: "c", revision: 5, limit: 3 }), ["[a, c)@5 limit 4"]);
    assert.deepEqual(names("a", { rangeEnd: "c", countOnly: true, limit: 3 }), ["count [a, c)"]);
    assert.deepEqual(names("a", { rangeEnd: "c", limit: 3, sortOrder: sortOrder.descend }), ["[a, c)"]);
    assert.deepEqual(names("a", { rangeEnd: "c", limit: 3, minModRevision: 2 }), ["[a, c)"]);
  });

  it("a transaction its compares and the operations of both branches, at every depth", () => {
    const txn = txnOf({
      compare: [compareOf("a"), compareOf("b", { rangeEnd: bytes("c") })],
      success: [
        op.put("d"),
        op.txn({
          compare: [compareOf("e")],
          success: [op.del("f", "g")],
          failure: [op.range("h", { revision: 3 })],
        }),
      ],
      failure: [op.range("i", { rangeEnd: "j", limit: 1 }), op.del("k")],
    });
    const names = ["a", "[b, c)", "d", "e", "[f, g)", "h@3", "[i, j) limit 2", "k"];
    assert.deepEqual(namesOf(readSetOfTxn(txn, { compactRevision: 3 })), names);
  });

  it("a transaction nothing at a compacted revision, of which it reads nothing either", () => {
    const past = { revision: 4 };
    const success = [op.put("a"), op.range("b", past), op.range("c", { rangeEnd: "d", ...past })];
    const namesAt = (compactRevision: number, isCounted: boolean): string[] =>
      namesOf(readSetOfTxn(txnOf({ success }), { compactRevision, isCounted }));
    assert.deepEqual(namesAt(4, false), ["a", "b@4", "[c, d)@4"]);
    assert.deepEqual(namesAt(5, false), ["a"]);
    assert.deepEqual(namesAt(5, true), ["a", "count [c, d)"], "whether it is affordable is asked first");
  });

  it("keys as they are now are told from everything else", () => {
    assert.equal(hasOnlyCurrentKeys([]), true);
    assert.equal(hasOnlyCurrentKeys(readSetOfKeys(["a", "b"].map(bytes))), true);
    for (const want of [rangeOf("a", { revision: 5 }), rangeOf("a", { rangeEnd: "c" })])
      assert.equal(hasOnlyCurrentKeys([...readSetOfPut(putOf("a")), ...readSetOfRange(want)]), false);
  });
});
