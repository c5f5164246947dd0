import assert from "node:assert/strict";
import type { RequestOp, TxnRequest } from "../../../../../src/codec/index.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { isAffordable, keysVisited } from "../../../../../src/server/mvcc/txn/txn-budget.ts";
import { bytes, compareOf, op, rangeOf, txnOf } from "../store-fixture.ts";

/** Every interval has a fifth of the budget; one of the past twice as much. */
const fifth = limits.txnKeysMax / 5;
const fits = (request: Partial<TxnRequest>): boolean =>
  isAffordable(txnOf(request), limits.txnKeysMax, (_interval, isPast) => (isPast ? 2 * fifth : fifth));
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);

const range = op.range("a", { rangeEnd: "b" });
const compare = compareOf("a", { rangeEnd: bytes("b") });

describe("The budget of a transaction", () => {
  it("has txnKeysMax for compares, ranges and deletes together, of both branches and of nested transactions (etcd PR 22139)", () => {
    assert.equal(fits({ compare: [compare], success: [range], failure: [op.del("a", "b"), range] }), true);
    assert.equal(fits({ compare: times(5, compare) }), false);
    assert.equal(fits({ success: times(5, range) }), false);
    assert.equal(fits({ failure: times(5, op.del("a", "b")) }), false);
    assert.equal(fits({ compare: [compare], success: times(2, range), failure: times(2, range) }), false);
    const nested = op.txn({ compare: [compare], success: [op.txn({ failure: [range] })] });
    assert.equal(fits({ success: times(2, nested) }), true);
    assert.equal(fits({ success: [...times(2, nested), range] }), false);
  });

  it("is not for single keys: the size of a request bounds those", () => {
    const single = [op.put("a"), op.range("a"), op.del("a")];
    assert.equal(
      fits({ compare: times(50_000, compareOf("a")), success: times(50_000, single).flat() }),
      true,
    );
  });

  it("counts what the transaction itself has put", () => {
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

  it("takes a range for the keys that it looks at", () => {
    const visited = (rest: Parameters<typeof rangeOf>[1]): number =>
      keysVisited(rangeOf("a", { rangeEnd: "b", ...rest }), 1_000);
    assert.equal(visited({}), 1_000);
    assert.equal(visited({ limit: 10 }), 11);
    assert.equal(visited({ limit: 5_000 }), 1_000);
    assert.equal(visited({ limit: 10, sortOrder: 2 }), 1_000, "all are sorted");
    assert.equal(visited({ limit: 10, minModRevision: 5 }), 1_000, "all are filtered");
    assert.equal(visited({ countOnly: true }), 1, "counts are kept");
    assert.equal(visited({ countOnly: true, revision: 7 }), 1_000, "but not those of the past");
    assert.equal(fits({ success: times(3, op.range("a", { rangeEnd: "b", revision: 7, limit: 1 })) }), false);
  });
});
