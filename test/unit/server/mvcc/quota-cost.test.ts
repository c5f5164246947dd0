import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { putCost, txnCost } from "../../../../src/server/mvcc/quota/quota-cost.ts";
import { op, putOf, txnOf } from "./store-fixture.ts";

describe("The storage quota cost of a request", () => {
  it("is the size of the key and value plus 256 bytes for a put", () => {
    assert.equal(putCost(putOf("key", "value")), 256 + 3 + 5);
  });

  it("is the total cost of the puts in a transaction's success or failure branch, whichever total is larger", () => {
    assert.equal(txnCost(txnOf({ success: [op.range("a"), op.del("b", "\0")] })), 0);
    assert.equal(
      txnCost(txnOf({ success: [op.put("a"), op.put("b")], failure: [op.put("a", "x".repeat(100))] })),
      514,
    );
    assert.equal(txnCost(txnOf({ success: [op.put("a")], failure: [op.put("a", "x".repeat(300))] })), 557);
    const inner = op.txn({ success: [op.put("c")], failure: [op.put("c", "xx")] });
    assert.equal(txnCost(txnOf({ success: [op.put("a"), inner, inner] })), 257 + 2 * 259);
  });

  it("ignores transactions nested deeper than txnDepthMax", () => {
    let request = txnOf({ success: [op.put("a")] });
    for (let level = 0; level < 100_000; level++) request = txnOf({ success: [{ case: "txn", request }] });
    assert.equal(txnCost(request), 0);
    let allowed = txnOf({ success: [op.put("a")] });
    for (let level = 1; level < limits.txnDepthMax; level++)
      allowed = txnOf({ success: [{ case: "txn", request: allowed }] });
    assert.equal(txnCost(allowed), 257);
  });
});
