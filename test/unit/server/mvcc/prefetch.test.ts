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

/** Formats a prefetch request, for example as "a", "a@5", "[a, b)", "[a, b)@5 limit 3" or "count [a, b)". */
function nameOf(prefetch: PrefetchRequest): string {
  const at = prefetch.revision === undefined ? "" : `@${prefetch.revision}`;
  if (prefetch.kind === "key") return `${prefetch.key}${at}`;
  const interval = `[${prefetch.interval.start}, ${prefetch.interval.end})${at}`;
  if (prefetch.kind === "count") return `count ${interval}`;
  if (prefetch.kind === "page") return `page ${interval} of ${prefetch.limit}`;
  return prefetch.limit === 0 ? interval : `${interval} limit ${prefetch.limit}`;
}

const namesOf = (readSet: readonly PrefetchRequest[]): string[] => readSet.map(nameOf);

describe("The list of keys to load from disk before a request runs", () => {
  it("contains the target key of a put or delete, and only the first batch of keys of a range delete", () => {
    assert.deepEqual(namesOf(readSetOfPut(putOf("a"))), ["a"]);
    assert.deepEqual(namesOf(readSetOfDeleteRange(deleteOf("a"), 7)), ["a"]);
    assert.deepEqual(namesOf(readSetOfDeleteRange(deleteOf("a", "c"), 7)), ["page [a, c) of 7"]);
    assert.deepEqual(namesOf(readSetOfKeys(["a", "b"].map(bytes))), ["a", "b"]);
  });

  it("contains the key range of a Range request, along with the requested revision and a limit on the number of keys", () => {
    const names = (...args: Parameters<typeof rangeOf>): string[] =>
      namesOf(readSetOfRange(rangeOf(...args)));
    assert.deepEqual(names("a"), ["a"]);
    assert.deepEqual(names("a", { revision: 5 }), ["a@5"]);
    assert.deepEqual(names("a", { revision: -5 }), ["a"]);
    assert.deepEqual(names("a", { countOnly: true }), ["a"]);
    assert.deepEqual(names("a", { rangeEnd: "c" }), ["[a, c)"]);
    assert.deepEqual(names("a", { rangeEnd: "c", revision: 5, limit: 3 }), ["[a, c)@5 limit 4"]);
    assert.deepEqual(names("a", { rangeEnd: "c", countOnly: true, limit: 3 }), ["count [a, c)"]);
    assert.deepEqual(names("a", { rangeEnd: "c", limit: 3, sortOrder: sortOrder.descend }), [
      "[a, c) limit 3",
    ]);
    assert.deepEqual(names("a", { rangeEnd: "c", limit: 3, minModRevision: 2 }), ["[a, c) limit 3"]);
  });

  it("covers a transaction's compares and both of its branches, including nested transactions", () => {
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

  it("omits keys that a transaction asks to read at a compacted revision", () => {
    const historical = { revision: 4 };
    const success = [op.put("a"), op.range("b", historical), op.range("c", { rangeEnd: "d", ...historical })];
    const namesAt = (compactRevision: number, isCounted: boolean): string[] =>
      namesOf(readSetOfTxn(txnOf({ success }), { compactRevision, isCounted }));
    assert.deepEqual(namesAt(4, false), ["a", "b@4", "[c, d)@4"]);
    assert.deepEqual(namesAt(5, false), ["a"]);
    assert.deepEqual(
      namesAt(5, true),
      ["a", "count [c, d)"],
      "the count is still needed for the key limit check",
    );
  });

  it('counts as "current keys only" unless it contains a key range or a read at a past revision', () => {
    assert.equal(hasOnlyCurrentKeys([]), true);
    assert.equal(hasOnlyCurrentKeys(readSetOfKeys(["a", "b"].map(bytes))), true);
    for (const prefetch of [rangeOf("a", { revision: 5 }), rangeOf("a", { rangeEnd: "c" })])
      assert.equal(hasOnlyCurrentKeys([...readSetOfPut(putOf("a")), ...readSetOfRange(prefetch)]), false);
  });
});
