import assert from "node:assert/strict";
import type { TxnRequest } from "../../../../src/codec/index.ts";
import { limits } from "../../../../src/lib/limits.ts";
import {
  assertValidDeleteRange,
  assertValidPut,
  assertValidRange,
  assertValidRangeStream,
  assertValidTxn,
  isReadOnlyTxn,
  isSerializableTxn,
} from "../../../../src/server/mvcc/request-validation.ts";
import { codeOf, compareOf, deleteOf, op, putOf, rangeOf, txnOf } from "./store-fixture.ts";

const txnCode = (request: Partial<TxnRequest>, operationsMax = 128): string =>
  codeOf(() => assertValidTxn(txnOf(request), operationsMax));

/** Returns a transaction nested `levels` deep, with a range at the innermost level. */
function nested(levels: number): TxnRequest {
  let request = txnOf({ success: [op.range("a")] });
  for (let level = 1; level < levels; level++) request = txnOf({ success: [{ case: "txn", request }] });
  return request;
}

describe("Request validation", () => {
  it("checks a range for an empty key first, then for an unknown sort order or target", () => {
    assert.equal(
      codeOf(() => assertValidRange(rangeOf("a"))),
      "none",
    );
    assert.equal(
      codeOf(() => assertValidRange(rangeOf("", { sortOrder: 9 }))),
      "emptyKey",
    );
    for (const sortOrder of [-1, 3])
      assert.equal(
        codeOf(() => assertValidRange(rangeOf("a", { sortOrder }))),
        "invalidSortOption",
      );
    for (const sortTarget of [-1, 5])
      assert.equal(
        codeOf(() => assertValidRange(rangeOf("a", { sortTarget }))),
        "invalidSortOption",
      );
    for (const sortOrder of [0, 1, 2]) {
      for (const sortTarget of [0, 1, 2, 3, 4]) {
        assert.equal(
          codeOf(() => assertValidRange(rangeOf("a", { sortOrder, sortTarget }))),
          "none",
        );
      }
    }
  });

  it("rejects a range stream that has revision filters, or an explicit sort order other than ascending by key", () => {
    const code = (...args: Parameters<typeof rangeOf>): string =>
      codeOf(() => assertValidRangeStream(rangeOf(...args)));
    assert.equal(code("a"), "none");
    assert.equal(code("a", { sortOrder: 1 }), "none");
    assert.equal(
      code("a", { sortTarget: 3 }),
      "none",
      "as in etcd, a sort target without a sort order is accepted",
    );
    assert.equal(code("", { sortOrder: 2 }), "emptyKey");
    assert.equal(code("a", { sortOrder: 2 }), "rangeStreamSort");
    assert.equal(code("a", { sortOrder: 1, sortTarget: 3 }), "rangeStreamSort");
    for (const filter of [
      "minModRevision",
      "maxModRevision",
      "minCreateRevision",
      "maxCreateRevision",
    ] as const) {
      assert.equal(code("a", { [filter]: 1 }), "rangeStreamFilter");
      assert.equal(code("a", { [filter]: 1, sortOrder: 2 }), "rangeStreamSort");
    }
  });

  it("rejects a put with an empty key, a value with ignore_value, or a lease with ignore_lease", () => {
    const code = (...args: Parameters<typeof putOf>): string => codeOf(() => assertValidPut(putOf(...args)));
    assert.equal(code("a"), "none");
    assert.equal(code("a", "", { ignoreValue: true, ignoreLease: true }), "none");
    assert.equal(code("", "v", { ignoreValue: true }), "emptyKey");
    assert.equal(code("a", "v", { ignoreValue: true, ignoreLease: true, lease: 1n }), "valueProvided");
    assert.equal(code("a", "", { ignoreLease: true, lease: 1n }), "leaseProvided");
  });

  it("rejects a delete with an empty key", () => {
    assert.equal(
      codeOf(() => assertValidDeleteRange(deleteOf("a"))),
      "none",
    );
    assert.equal(
      codeOf(() => assertValidDeleteRange(deleteOf("", "\0"))),
      "emptyKey",
    );
  });

  it("accepts an empty transaction, and one with txnOpsMax entries in each list", () => {
    assert.equal(txnCode({}), "none");
    const success = Array.from({ length: limits.txnOpsMax }, (_, i) => op.put(`k${i}`));
    const compare = success.map(() => compareOf("a"));
    assert.equal(txnCode({ compare, success, failure: success }, limits.txnOpsMax), "none");
  });

  it("rejects a transaction with any list longer than txnOpsMax, before validating the list's entries", () => {
    const tooMany = Array.from({ length: limits.txnOpsMax + 1 }, () => op.put(""));
    assert.equal(txnCode({ success: tooMany }, limits.txnOpsMax), "tooManyOps");
    assert.equal(txnCode({ failure: tooMany }, limits.txnOpsMax), "tooManyOps");
    assert.equal(txnCode({ compare: tooMany.map(() => compareOf("")) }, limits.txnOpsMax), "tooManyOps");
  });

  it("reduces the operation limit of a nested transaction by the number of operations in the branches that enclose it", () => {
    const inner = op.txn({ success: [op.range("a"), op.range("b")] });
    assert.equal(txnCode({ success: [inner] }, 3), "none");
    assert.equal(txnCode({ success: [inner, op.range("c")] }, 3), "tooManyOps");
    assert.equal(txnCode({ success: [inner, inner] }, 4), "none");
    assert.equal(txnCode({ success: [op.txn({ success: [inner] })] }, 4), "none");
    assert.equal(txnCode({ success: [op.txn({ success: [inner] })] }, 3), "tooManyOps");
  });

  it("limits the total number of operations in nested transactions to txnOpsNestedMax or --max-txn-ops, whichever is higher", () => {
    const side = Math.ceil(Math.sqrt(limits.txnOpsNestedMax));
    const success = Array.from({ length: side }, () => op.range("a"));
    const siblings = Array.from({ length: side }, () => op.txn({ success }));
    assert.equal(txnCode({ success: siblings.slice(2) }, 2 * side), "none");
    assert.equal(txnCode({ success: siblings }, 2 * side), "tooManyOps");
    assert.equal(txnCode({ success: siblings }, 2 * limits.txnOpsNestedMax), "none");
  });

  it("rejects nesting deeper than limits.txnDepthMax with tooManyOps, even 100,000 levels", () => {
    assert.equal(
      codeOf(() => assertValidTxn(nested(limits.txnDepthMax), 100_000)),
      "none",
    );
    assert.equal(
      codeOf(() => assertValidTxn(nested(limits.txnDepthMax + 1), 100_000)),
      "tooManyOps",
    );
    assert.equal(
      codeOf(() => assertValidTxn(nested(100_000), 1_000_000)),
      "tooManyOps",
    );
  });

  it("checks compares first, then the success branch, then the failure branch", () => {
    const badRange = op.range("a", { sortOrder: 7 });
    assert.equal(txnCode({ compare: [compareOf("")], success: [badRange] }), "emptyKey");
    assert.equal(txnCode({ success: [badRange], failure: [op.put("")] }), "invalidSortOption");
    assert.equal(txnCode({ success: [op.range("a")], failure: [op.put("")] }), "emptyKey");
  });

  it("validates each operation of a transaction like a standalone request, at every depth", () => {
    assert.equal(txnCode({ success: [op.put("a", "v", { ignoreValue: true })] }), "valueProvided");
    assert.equal(txnCode({ success: [op.del("")] }), "emptyKey");
    assert.equal(txnCode({ success: [{ case: undefined }] }), "keyNotFound");
    assert.equal(txnCode({ failure: [op.txn({ failure: [{ case: undefined }] })] }), "keyNotFound");
    assert.equal(txnCode({ success: [op.txn({ compare: [compareOf("")] })] }), "emptyKey");
  });

  it("reports an invalid operation before a duplicate key", () => {
    assert.equal(txnCode({ success: [op.put("a"), op.put("a")], failure: [op.put("")] }), "emptyKey");
    assert.equal(txnCode({ success: [op.put("a"), op.put("a")] }), "duplicateKey");
  });

  it("treats a transaction as read-only only if it has nothing but ranges and no nested transaction", () => {
    assert.equal(isReadOnlyTxn(txnOf({})), true);
    assert.equal(isReadOnlyTxn(txnOf({ success: [op.range("a")], failure: [op.range("b")] })), true);
    assert.equal(isReadOnlyTxn(txnOf({ success: [op.range("a")], failure: [op.put("b")] })), false);
    assert.equal(isReadOnlyTxn(txnOf({ success: [op.txn({ success: [op.range("a")] })] })), false);
    assert.equal(isReadOnlyTxn(nested(100_000)), false);
  });

  it("treats a non-empty transaction as serializable only if all its operations are serializable ranges", () => {
    const serializable = op.range("a", { serializable: true });
    assert.equal(isSerializableTxn(txnOf({})), false);
    assert.equal(isSerializableTxn(txnOf({ success: [serializable], failure: [serializable] })), true);
    assert.equal(isSerializableTxn(txnOf({ success: [serializable], failure: [op.range("a")] })), false);
    assert.equal(isSerializableTxn(txnOf({ success: [op.put("a")] })), false);
  });
});
