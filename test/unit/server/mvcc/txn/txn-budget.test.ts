import assert from "node:assert/strict";
import type { RequestOp, TxnRequest } from "../../../../../src/codec/index.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { isAffordable, keysVisited } from "../../../../../src/server/mvcc/txn/txn-budget.ts";
import { bytes, compareOf, op, rangeOf, txnOf } from "../store-fixture.ts";

/** In these tests, every interval holds a fifth of the key limit, and twice that at a past revision. */
const fifth = limits.txnKeysMax / 5;
const fits = (request: Partial<TxnRequest>): boolean =>
  isAffordable(txnOf(request), limits.txnKeysMax, (_interval, isHistorical) =>
    isHistorical ? 2 * fifth : fifth,
  );
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);

const range = op.range("a", { rangeEnd: "b" });
const compare = compareOf("a", { rangeEnd: bytes("b") });

describe("The limit on the keys that a transaction examines", () => {
  it("applies to the total of all operations, including both branches and nested transactions (txnKeysMax, etcd PR 22139)", () => {
    assert.equal(fits({ compare: [compare], success: [range], failure: [op.del("a", "b"), range] }), true);
    assert.equal(fits({ compare: times(5, compare) }), false);
    assert.equal(fits({ success: times(5, range) }), false);
    assert.equal(fits({ failure: times(5, op.del("a", "b")) }), false);
    assert.equal(fits({ compare: [compare], success: times(2, range), failure: times(2, range) }), false);
    const nested = op.txn({ compare: [compare], success: [op.txn({ failure: [range] })] });
    assert.equal(fits({ success: times(2, nested) }), true);
    assert.equal(fits({ success: [...times(2, nested), range] }), false);
  });

  it("allows a transaction with 200,000 single-key operations", () => {
    const single = [op.put("a"), op.range("a"), op.del("a")];
    assert.equal(
      fits({ compare: times(50_000, compareOf("a")), success: times(50_000, single).flat() }),
      true,
    );
  });

  it("assumes that every put in a transaction adds one key to each range that the transaction reads afterwards", () => {
    const intervals: RequestOp[] = times(1_000, range);
    const countNone = (): number => 0;
    assert.equal(
      isAffordable(
        txnOf({ success: [...times(100, op.put("a")), ...intervals] }),
        limits.txnKeysMax,
        countNone,
      ),
      true,
    );
    assert.equal(
      isAffordable(
        txnOf({ success: [...times(1_000, op.put("a")), ...intervals] }),
        limits.txnKeysMax,
        countNone,
      ),
      false,
    );
  });

  it('counts all keys in a range, unless the request\'s "limit" or "count_only" field avoids a full scan', () => {
    const visited = (rest: Parameters<typeof rangeOf>[1]): number =>
      keysVisited(rangeOf("a", { rangeEnd: "b", ...rest }), 1_000);
    assert.equal(visited({}), 1_000);
    assert.equal(visited({ limit: 10 }), 11);
    assert.equal(visited({ limit: 5_000 }), 1_000);
    assert.equal(visited({ limit: 10, sortOrder: 2 }), 1_000, "sorting examines all keys");
    assert.equal(visited({ limit: 10, minModRevision: 5 }), 1_000, "filtering examines all keys");
    assert.equal(visited({ countOnly: true }), 1, "the current count needs no scan");
    assert.equal(visited({ countOnly: true, revision: 7 }), 1_000, "a count at a past revision needs a scan");
    assert.equal(fits({ success: times(3, op.range("a", { rangeEnd: "b", revision: 7, limit: 1 })) }), false);
  });
});
