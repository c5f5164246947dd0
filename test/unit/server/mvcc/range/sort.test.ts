import assert from "node:assert/strict";
import { sortOrder, sortTarget } from "../../../../../src/codec/index.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { sortRecords } from "../../../../../src/server/mvcc/range/sort.ts";
import { putRecord } from "../../../../../src/server/mvcc/record.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/index.ts";
import { bytes, rangeOf } from "../store-fixture.ts";

/** Returns random records in key order, many of them with equal versions or values. */
function recordsOf(count: number): VersionedRecord[] {
  const prng = createPrng(count + 1);
  return Array.from({ length: count }, (_, i) =>
    putRecord({
      key: bytes(`k${i}`.padStart(8)),
      modRevision: prng.below(1_000_000),
      sub: 0,
      createRevision: prng.below(1_000_000),
      version: prng.below(100),
      value: bytes(`${prng.below(1_000)}`),
      lease: 0n,
    }),
  );
}

const fields = {
  [sortTarget.key]: "key",
  [sortTarget.version]: "version",
  [sortTarget.create]: "createRevision",
  [sortTarget.mod]: "modRevision",
  [sortTarget.value]: "value",
} as const;

describe("Sorting the results of a Range request", () => {
  it("gives the same order as a stable sort for every sort field and direction, with or without a limit", () => {
    for (const count of [0, 1, 4_096, 9_000]) {
      for (const [target, field] of Object.entries(fields)) {
        for (const order of [sortOrder.ascend, sortOrder.descend]) {
          for (const limit of [0, 1, 4_500]) {
            const records = recordsOf(count);
            const sign = order === sortOrder.descend ? -1 : 1;
            const expected = records.toSorted((left, right) => {
              return left[field] < right[field] ? -sign : left[field] > right[field] ? sign : 0;
            });
            const steps = sortRecords(
              records,
              rangeOf("a", { sortTarget: Number(target), sortOrder: order, limit }),
              8_192,
            );
            let step = steps.next();
            while (!step.done) step = steps.next();
            const first = (list: readonly VersionedRecord[]) => (limit > 0 ? list.slice(0, limit) : list);
            assert.ok(
              first(step.value).every((record, i) => record === expected[i]) &&
                first(step.value).length === first(expected).length,
              `${count} by ${field}, order ${order}, limit ${limit}`,
            );
          }
        }
      }
    }
  });

  it("yields to other work at least nine times while sorting 40,000 keys", () => {
    const steps = sortRecords(recordsOf(40_000), rangeOf("a", { sortTarget: sortTarget.value }), 8_192);
    let yields = 0;
    while (!steps.next().done) yields++;
    assert.ok(yields >= 9, `${yields}`);
  });
});
