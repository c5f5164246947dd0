import assert from "node:assert/strict";
import {
  type Compare,
  type CompareUnion,
  compareResult,
  compareTarget,
} from "../../../../../src/codec/index.ts";
import { holds } from "../../../../../src/server/mvcc/txn/compare.ts";
import { bytes, compareOf, createStore, putOf } from "../store-fixture.ts";

/**
 * Returns a function that evaluates a compare against two keys. a: create 2, mod 4, version 3, value "v",
 * lease 7. b: create 5, mod 5, version 1, value "w", no lease.
 */
function createKeys(): (condition: Compare) => boolean {
  const { store, engine, leases } = createStore();
  leases.grant(7n);
  store.put(putOf("a", "u"));
  store.put(putOf("a", "u"));
  store.put(putOf("a", "v", { lease: 7n }));
  store.put(putOf("b", "w"));
  return (condition) => {
    const interval = { start: condition.key, end: condition.rangeEnd };
    return holds(condition, engine.range(interval, store.currentRevision, 0).records);
  };
}

type Field = "version" | "create" | "mod" | "value" | "lease";
const unions: Record<Field, (value: never) => CompareUnion> = {
  version: (value: number) => ({ case: "version", value }),
  create: (value: number) => ({ case: "createRevision", value }),
  mod: (value: number) => ({ case: "modRevision", value }),
  value: (value: string) => ({ case: "value", value: bytes(value) }),
  lease: (value: bigint) => ({ case: "lease", value }),
};

/** For each field, its values in a, in b and in a missing key, and operands below, at and above those. */
const cases: Record<Field, { a: unknown; b: unknown; zero: unknown; comparands: unknown[] }> = {
  version: { a: 3, b: 1, zero: 0, comparands: [-1, 0, 1, 2, 3, 4, Number.MAX_SAFE_INTEGER] },
  create: { a: 2, b: 5, zero: 0, comparands: [-1, 0, 1, 2, 3, 5, 6] },
  mod: { a: 4, b: 5, zero: 0, comparands: [-1, 0, 3, 4, 5, 6] },
  value: { a: "v", b: "w", zero: "", comparands: ["", "u", "v", "v\0", "w", "x", "\xff"] },
  lease: { a: 7n, b: 0n, zero: 0n, comparands: [-1n, 0n, 6n, 7n, 8n, 2n ** 62n] },
};

function expectedOf(result: string, left: unknown, right: unknown): boolean {
  const [a, b] = [left, right] as [number, number];
  if (result === "equal") return a === b;
  if (result === "notEqual") return a !== b;
  return result === "greater" ? a > b : a < b;
}

describe("holds (evaluation of a transaction's compare)", () => {
  const check = createKeys();

  for (const field of Object.keys(cases) as Field[]) {
    const { a, b, zero, comparands } = cases[field];
    it(`evaluates every operator on ${field} for a key, a range, a missing key and an empty range`, () => {
      for (const [name, result] of Object.entries(compareResult)) {
        for (const comparand of comparands) {
          const union = unions[field](comparand as never);
          const evaluate = (key: string, rangeEnd: string): boolean =>
            check(compareOf(key, { result, target: compareTarget[field], rangeEnd: bytes(rangeEnd), union }));
          const label = `${field} ${name} ${String(comparand)}`;
          const forA = expectedOf(name, a, comparand);
          const forB = expectedOf(name, b, comparand);
          const forMissing = field !== "value" && expectedOf(name, zero, comparand);
          assert.equal(evaluate("a", ""), forA, `${label} of a`);
          assert.equal(evaluate("b", ""), forB, `${label} of b`);
          assert.equal(evaluate("a", "z"), forA && forB, `${label} of a and b`);
          assert.equal(evaluate("\0", "\0"), forA && forB, `${label} of all`);
          assert.equal(evaluate("b", "\0"), forB, `${label} from b`);
          assert.equal(evaluate("x", ""), forMissing, `${label} of a missing key`);
          assert.equal(evaluate("x", "z"), forMissing, `${label} of an empty range`);
          assert.equal(evaluate("b", "a"), forMissing, `${label} of a reversed range`);
        }
      }
    });
  }

  it("treats an operand whose type does not match the target as zero or empty", () => {
    for (const [field, target] of Object.entries(compareTarget)) {
      for (const other of [{ case: undefined }, unions[field === "lease" ? "mod" : "lease"](3n as never)]) {
        const evaluate = (result: number): boolean =>
          check(compareOf("a", { target, result, union: other as CompareUnion }));
        assert.equal(evaluate(compareResult.greater), true, field);
        assert.equal(evaluate(compareResult.equal), false, field);
      }
    }
  });

  it("follows etcd for invalid enum values: for an existing key, an unknown operator yields true and an unknown field compares as equal", () => {
    assert.equal(check(compareOf("a", { result: 9 })), true);
    assert.equal(check(compareOf("x", { result: 9, target: compareTarget.value })), false);
    assert.equal(check(compareOf("a", { target: 9, result: compareResult.equal })), true);
    assert.equal(check(compareOf("a", { target: 9, result: compareResult.notEqual })), false);
  });
});
