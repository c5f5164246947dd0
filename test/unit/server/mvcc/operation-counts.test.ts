import assert from "node:assert/strict";
import { compareResult, compareTarget } from "../../../../src/codec/index.ts";
import {
  bytes,
  codeOf,
  compareOf,
  createStore,
  deleteOf,
  op,
  putOf,
  rangeOf,
  txnOf,
} from "./store-fixture.ts";

describe("The store's operation counting for metrics", () => {
  const holds = compareOf("none", { target: compareTarget.version, result: compareResult.equal });
  const fails = { ...holds, result: compareResult.greater };

  /** Returns how much `action` increases the counters, as [ranges, puts, deletes, txns]. */
  function added(store: ReturnType<typeof createStore>["store"], action: () => unknown): number[] {
    const read = (): number[] => {
      const { ranges, puts, deletes, txns } = store.operations;
      return [ranges, puts, deletes, txns].map(({ value }) => value);
    };
    const before = read();
    action();
    return read().map((count, i) => count - (before[i] ?? 0));
  }

  it("counts a single put, range or delete request once, even if it finds no key", () => {
    const { store } = createStore();
    assert.deepEqual(
      added(store, () => store.put(putOf("a", "1"))),
      [0, 1, 0, 0],
    );
    assert.deepEqual(
      added(store, () => store.range(rangeOf("none"))),
      [1, 0, 0, 0],
    );
    assert.deepEqual(
      added(store, () => store.deleteRange(deleteOf("none"))),
      [0, 0, 1, 0],
    );
  });

  it("counts a write that needs the key's previous value as a write, a range read and a transaction", () => {
    const { store } = createStore();
    store.put(putOf("a", "1"));
    for (const rest of [{ prevKv: true }, { ignoreValue: true }, { ignoreLease: true }]) {
      assert.deepEqual(
        added(store, () => store.put(putOf("a", "", rest))),
        [1, 1, 0, 1],
      );
    }
    assert.deepEqual(
      added(store, () => store.deleteRange(deleteOf("a", "", true))),
      [1, 0, 1, 1],
    );
  });

  it("counts a transaction's comparisons and the operations of the branch that ran, including nested transactions", () => {
    const { store } = createStore();
    const request = txnOf({
      compare: [holds],
      success: [op.put("a", "1"), op.txn({ success: [op.range("a"), op.del("b")], failure: [op.put("x")] })],
      failure: [op.put("x"), op.put("y"), op.put("z")],
    });
    assert.deepEqual(
      added(store, () => store.txn(request)),
      [2, 1, 1, 1],
    );
    assert.deepEqual(
      added(store, () => store.txn({ ...request, compare: [fails] })),
      [1, 3, 0, 1],
    );
    assert.deepEqual(
      added(store, () => store.txn(txnOf({ success: [op.put("a")] }))),
      [0, 1, 0, 0],
    );
    assert.deepEqual(
      added(store, () => store.txn(txnOf({}))),
      [0, 0, 0, 0],
    );
  });

  it("does not count a transaction's comparisons that follow the first failed one", () => {
    const { store } = createStore();
    assert.deepEqual(
      added(store, () => store.readTxn(txnOf({ compare: [holds, fails, holds, holds] }))),
      [2, 0, 0, 1],
    );
    assert.deepEqual(
      added(store, () => store.readTxn(txnOf({ compare: [holds], success: [op.range("a")] }))),
      [2, 0, 0, 1],
    );
  });

  it("does not count rejected requests", () => {
    const { store } = createStore();
    const rejectedRequests = [
      () => store.range(rangeOf("a", { revision: 99 })),
      () => store.put(putOf("a", "", { lease: 5n })),
      () => store.txn(txnOf({ success: [op.put("a"), op.put("b", "", { lease: 5n })] })),
      () => store.readTxn(txnOf({ success: [op.range("a", { revision: 99 })] })),
    ];
    assert.deepEqual(
      added(store, () => rejectedRequests.map((request) => assert.notEqual(codeOf(request), "none"))),
      [0, 0, 0, 0],
    );
  });

  it("counts a lease revocation as one delete per key, and also as a transaction if it deletes several keys", () => {
    const { store } = createStore();
    for (const key of ["a", "b"]) store.put(putOf(key));
    assert.deepEqual(
      added(store, () => store.deleteKeys(["a", "b"].map(bytes))),
      [0, 0, 2, 1],
    );
    assert.deepEqual(
      added(store, () => store.deleteKeys([bytes("a")])),
      [0, 0, 1, 0],
    );
  });

  it("sums the key and value bytes of all puts, including those in transactions", () => {
    const { store } = createStore();
    store.put(putOf("ab", "cde"));
    store.txn(txnOf({ success: [op.put("f", "gh"), op.txn({ success: [op.put("i", "")] })] }));
    assert.equal(store.operations.putBytes.value, 9);
  });
});
