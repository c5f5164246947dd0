import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { RequestOp, TxnRequest } from "../../../../../src/codec/index.ts";
import { assertNoDuplicates } from "../../../../../src/server/mvcc/txn/write-set.ts";
import { assertCpuMsBelow, cpuMsOf } from "../../../../support/harness/test-clock.ts";
import { inRange } from "../../../../support/in-range.ts";
import { bytes, codeOf, op, txnOf } from "../store-fixture.ts";

const isDuplicate = (success: RequestOp[], failure: RequestOp[] = []): boolean =>
  codeOf(() => assertNoDuplicates(txnOf({ success, failure }))) === "duplicateKey";

describe("assertNoDuplicates (conflicting writes in a transaction)", () => {
  const cases: [name: string, operations: RequestOp[], expected: boolean][] = [
    ["two puts of one key", [op.put("a"), op.put("a")], true],
    ["puts of different keys", [op.put("a"), op.put("b")], false],
    ["a put followed by a delete of the same key", [op.put("a"), op.del("a")], true],
    ["a delete followed by a put of the same key", [op.del("a"), op.put("a")], true],
    ["a put within a deleted range", [op.del("a", "c"), op.put("b")], true],
    ["a put of the exclusive end of a deleted range", [op.del("a", "c"), op.put("c")], false],
    ["a put together with a delete of an empty range", [op.del("c", "a"), op.put("b")], false],
    ["deletes that overlap", [op.del("a", "c"), op.del("b", "d"), op.del("b"), op.del("b")], false],
    [
      "a put within only the second of two overlapping deleted ranges",
      [op.del("a", "c"), op.del("b", "e"), op.put("d")],
      true,
    ],
    [
      "a put at the boundary of two adjacent deleted ranges",
      [op.del("a", "b"), op.del("b", "c"), op.put("b")],
      true,
    ],
    ["a put in the gap between two deleted ranges", [op.del("a", "b"), op.del("c", "d"), op.put("b")], false],
    [
      "a put within only the longer of two deleted ranges with the same start",
      [op.del("a", "d"), op.del("a", "b"), op.put("c")],
      true,
    ],
    ["reads of a key that is also put", [op.range("a"), op.put("a"), op.range("a")], false],
    ["a nested put of a key that the parent puts", [op.put("a"), op.txn({ success: [op.put("a")] })], true],
    [
      "a nested put of a key that the parent deletes",
      [op.txn({ success: [op.put("a")] }), op.del("a")],
      true,
    ],
    [
      "a put of a key that a nested transaction deletes",
      [op.put("a"), op.txn({ failure: [op.del("a")] })],
      true,
    ],
    [
      "puts of the same key in both branches of a nested transaction",
      [op.txn({ success: [op.put("a")], failure: [op.put("a")] })],
      false,
    ],
    [
      "puts of the same key in two sibling transactions",
      [op.txn({ success: [op.put("a")] }), op.txn({ failure: [op.put("a")] })],
      true,
    ],
    [
      "a delete in one nested transaction and a put of the key in a later one",
      [op.txn({ success: [op.del("a", "c")] }), op.txn({ success: [op.put("b")] })],
      true,
    ],
    [
      "a put in one nested transaction and a delete of the key in a later one",
      [op.txn({ success: [op.put("b")] }), op.txn({ success: [op.del("a", "c")] })],
      false,
    ],
    [
      "a put in one branch and a delete of the key in the other",
      [op.txn({ success: [op.put("a")], failure: [op.del("a")] })],
      false,
    ],
    [
      "a put of a key that both branches of a nested transaction also put",
      [op.txn({ success: [op.put("a")], failure: [op.put("a")] }), op.put("a")],
      true,
    ],
    [
      "a duplicate put nested two levels deep",
      [op.put("a"), op.txn({ failure: [op.txn({ failure: [op.put("a")] })] })],
      true,
    ],
    ["a plain put within an open-ended delete, as etcd does", [op.put("a"), op.del("a", "\0")], false],
    [
      "a put with ignore_value within an open-ended delete",
      [op.del("a", "\0"), op.put("b", "", { ignoreValue: true })],
      true,
    ],
    [
      "a nested put with ignore_lease within an open-ended delete",
      [op.txn({ success: [op.put("b", "", { ignoreLease: true })] }), op.del("c", "\0"), op.del("a", "\0")],
      true,
    ],
    [
      "a put with ignore_value below the start of an open-ended delete",
      [op.txn({ success: [op.del("c", "\0")] }), op.put("b", "", { ignoreValue: true })],
      false,
    ],
  ];
  for (const [name, operations, expected] of cases) {
    it(`${expected ? "rejects" : "accepts"} ${name}`, () => {
      assert.equal(isDuplicate(operations), expected);
      assert.equal(isDuplicate([], operations), expected);
    });
  }

  it("checks the success and failure branches separately", () => {
    assert.equal(isDuplicate([op.put("a")], [op.put("a"), op.del("b")]), false);
  });

  it("agrees with a naive implementation of etcd's rule on random transactions", async () => {
    const key = fc.constantFrom("a", "b", "c", "d");
    const { list } = fc.letrec<{ list: RequestOp[]; operation: RequestOp }>((tie) => ({
      list: fc.array(tie("operation"), { maxLength: 3 }),
      operation: fc.oneof(
        { depthSize: "medium" },
        { weight: 2, arbitrary: key.map((k) => op.put(k)) },
        {
          weight: 1,
          arbitrary: fc
            .tuple(key, fc.constantFrom("", "b", "c", "e", "\0"))
            .map(([k, end]) => op.del(k, end)),
        },
        {
          weight: 2,
          arbitrary: fc
            .tuple(tie("list"), tie("list"))
            .map(([success, failure]) => op.txn({ success, failure })),
        },
      ),
    }));
    let rejected = 0;
    await fc.assert(
      fc.property(list, (operations) => {
        const expected = naiveCollect(operations) === undefined;
        if (expected) rejected++;
        assert.equal(isDuplicate(operations), expected);
      }),
      { numRuns: 2_000 },
    );
    assert.ok(rejected > 200 && rejected < 1_800, `${rejected} of 2000 were rejected`);
  });

  it("checks 76,000 deeply nested operations within three seconds", () => {
    const few = (prefix: string, count: number): RequestOp[] =>
      Array.from({ length: count }, (_, i) => {
        const key = `${prefix}${String.fromCharCode(97 + i)}`;
        return i % 2 === 0 ? op.put(key) : op.del(key, `${key}x`);
      });
    const wide = Array.from({ length: 50 }, (_, i) =>
      op.txn({ success: Array.from({ length: 40 }, (_, j) => op.txn({ success: few(`${i}/${j}/`, 38) })) }),
    );
    let request: TxnRequest = txnOf({ success: wide });
    for (let level = 0; level < 60; level++)
      request = txnOf({ success: [{ case: "txn", request }, op.del(`~${level}`, `~${level}x`)] });
    assertCpuMsBelow(3_000, () => {
      assertNoDuplicates(request);
    });
  });

  it("takes about as much CPU time for many deletes if further nested transactions follow them", () => {
    const deletes = op.txn({ success: Array.from({ length: 20_000 }, (_, i) => op.del(`${i}`, `${i}!`)) });
    const checkWith = (count: number): (() => void) => {
      const more = Array.from({ length: count }, (_, i) =>
        op.txn({ success: [op.put(`a${i}`)], failure: [op.del(`b${i}`, `b${i}!`)] }),
      );
      return () => assertNoDuplicates(txnOf({ success: [deletes, ...more] }));
    };
    assertCpuMsBelow(20 * cpuMsOf(checkWith(2)) + 500, checkWith(2_000));
  });
});

/**
 * Returns the puts and deletes of a list, or undefined if it has a duplicate, by comparing all pairs.
 * Open-ended deletes conflict with nothing.
 */
function naiveCollect(operations: RequestOp[]): { puts: string[]; deletes: [string, string][] } | undefined {
  const puts: string[] = [];
  const deletes: [string, string][] = [];
  const isDeleted = (key: string): boolean =>
    deletes.some(([start, end]) => end !== "\0" && inRange(bytes(key), bytes(start), bytes(end)));
  for (const operation of operations) {
    if (operation.case === "deleteRange") deletes.push([operation.request.key, operation.request.rangeEnd]);
  }
  for (const operation of operations) {
    if (operation.case !== "txn") continue;
    const success = naiveCollect(operation.request.success);
    const failure = naiveCollect(operation.request.failure);
    if (success === undefined || failure === undefined) return undefined;
    const nested = [...success.puts, ...failure.puts];
    if (nested.some((key) => puts.includes(key) || isDeleted(key))) return undefined;
    puts.push(...nested);
    deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const operation of operations) {
    if (operation.case !== "put") continue;
    if (puts.includes(operation.request.key) || isDeleted(operation.request.key)) return undefined;
    puts.push(operation.request.key);
  }
  return { puts, deletes };
}
