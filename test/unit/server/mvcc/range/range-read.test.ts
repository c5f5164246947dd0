import assert from "node:assert/strict";
import type { RangeRequest, RangeResponse } from "../../../../../src/codec/index.ts";
import { sortOrder, sortTarget } from "../../../../../src/codec/index.ts";
import { asSeen } from "../as-seen.ts";
import { createStore, deleteOf, putOf, rangeOf } from "../store-fixture.ts";

/**
 * Returns a function that reads four keys, written at these revisions: c 2, a 3 and 6, b 4 (lease 7), d 5.
 * Their values descend in key order: a 4, b 3, c 2, d 1.
 */
function createKeys(): (rest?: Partial<RangeRequest>) => RangeResponse {
  const { store, leases } = createStore();
  leases.grant(7n);
  store.put(putOf("c", "2"));
  store.put(putOf("a", "old"));
  store.put(putOf("b", "3", { lease: 7n }));
  store.put(putOf("d", "1"));
  store.put(putOf("a", "4"));
  return (rest = {}) => store.range(rangeOf("\0", { ...rest, rangeEnd: "\0" }));
}

const keysOf = (response: RangeResponse): string => response.kvs.map((kv) => kv.key).join("");

describe("Executing a Range request (readRange)", () => {
  const range = createKeys();

  it("returns keys in byte order with all their fields, the count and the current revision", () => {
    const response = range();
    assert.equal(keysOf(response), "abcd");
    assert.equal(response.count, 4);
    assert.equal(response.more, false);
    assert.deepEqual(response.header, { clusterId: 0n, memberId: 0n, revision: 6, raftTerm: 0 });
    assert.deepEqual(asSeen(response.kvs[1]), {
      key: "b",
      createRevision: 4,
      modRevision: 4,
      version: 1,
      value: "3",
      lease: 7n,
    });
  });

  it("returns the store's own records without copying them", () => {
    const [first, second] = [range(), range()];
    assert.equal(first.kvs[1], second.kvs[1]);
  });

  it("sorts by key, version, create revision, mod revision or value, in ascending or descending order", () => {
    const sorted = (target: number, order: number): string =>
      keysOf(range({ sortTarget: target, sortOrder: order }));
    const { ascend, descend } = sortOrder;
    assert.equal(sorted(sortTarget.key, ascend), "abcd");
    assert.equal(sorted(sortTarget.key, descend), "dcba");
    assert.equal(sorted(sortTarget.version, ascend).at(-1), "a");
    assert.equal(sorted(sortTarget.version, descend)[0], "a");
    assert.equal(sorted(sortTarget.create, ascend), "cabd");
    assert.equal(sorted(sortTarget.create, descend), "dbac");
    assert.equal(sorted(sortTarget.mod, ascend), "cbda");
    assert.equal(sorted(sortTarget.mod, descend), "adbc");
    assert.equal(sorted(sortTarget.value, ascend), "dcba");
    assert.equal(sorted(sortTarget.value, descend), "abcd");
  });

  it("reads only the first limit + 1 keys and sorts those in ascending order if sort_target is set without sort_order", () => {
    const cut = range({ sortTarget: sortTarget.mod, limit: 2 });
    assert.equal(keysOf(cut), "cb", "of a, b and c, the two with the lowest revisions");
    assert.equal(cut.more, true);
    assert.equal(keysOf(range({ sortTarget: sortTarget.mod, sortOrder: sortOrder.ascend, limit: 3 })), "cbd");
    assert.equal(keysOf(range({ sortTarget: sortTarget.mod })), "cbda");
  });

  it("sets more if the limit truncates the result, and always returns the total count", () => {
    for (const [limit, keys, more] of [
      [0, "abcd", false],
      [-1, "abcd", false],
      [1, "a", true],
      [3, "abc", true],
      [4, "abcd", false],
      [9, "abcd", false],
    ] as const) {
      const response = range({ limit });
      assert.deepEqual([keysOf(response), response.more, response.count], [keys, more, 4]);
    }
    assert.equal(keysOf(range({ limit: 2, sortOrder: sortOrder.descend })), "dc");
  });

  it("applies revision filters before sorting and the limit, without changing the count", () => {
    assert.equal(keysOf(range({ minModRevision: 4 })), "abd");
    assert.equal(keysOf(range({ maxModRevision: 4 })), "bc");
    assert.equal(keysOf(range({ minCreateRevision: 4 })), "bd");
    assert.equal(keysOf(range({ maxCreateRevision: 3 })), "ac");
    assert.equal(keysOf(range({ maxModRevision: -1 })), "", "a negative bound is applied as it is");
    assert.equal(keysOf(range({ minModRevision: -1 })), "abcd");
    const both = range({ minModRevision: 4, maxCreateRevision: 4, limit: 1 });
    assert.deepEqual([keysOf(both), both.more, both.count], ["a", true, 4]);
  });

  it("returns the total for count_only, regardless of the limit and filters", () => {
    const response = range({ countOnly: true, limit: 1, minModRevision: 6 });
    assert.deepEqual([response.kvs, response.more, response.count], [[], false, 4]);
    assert.equal(range({ countOnly: true, revision: 3 }).count, 2);
  });

  it("drops the value but keeps the lease for keys_only, whatever the sort order", () => {
    const [, b] = range({ keysOnly: true }).kvs;
    assert.deepEqual([b?.value, b?.lease, b?.version, b?.modRevision], ["", 7n, 1, 4]);
    const byValue = range({ keysOnly: true, sortTarget: sortTarget.value, sortOrder: sortOrder.ascend });
    assert.equal(keysOf(byValue), "dcba");
    assert.deepEqual([byValue.kvs[2]?.value, byValue.kvs[2]?.lease], ["", 7n]);
  });

  it("returns the keys at a past revision, with the current revision in the header", () => {
    const then = range({ revision: 4 });
    assert.deepEqual([keysOf(then), then.count, then.header?.revision], ["abc", 3, 6]);
    assert.equal(then.kvs[0]?.value, "old");
    assert.equal(keysOf(range({ revision: -5 })), "abcd", "a negative revision means the current revision");
  });

  it("returns a deleted key at a revision before its deletion", () => {
    const { store } = createStore();
    store.put(putOf("gone", "v"));
    store.deleteRange(deleteOf("gone"));
    assert.equal(store.range(rangeOf("gone")).count, 0);
    assert.equal(store.range(rangeOf("gone", { revision: 2 })).kvs[0]?.value, "v");
  });
});
