import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  type BoltBucket,
  BoltReader,
  bytesEntry,
  encodeBolt,
} from "../../../../../src/server/backup-format/bolt/index.ts";
import { PAGE_BYTES } from "../../../../../src/server/backup-format/bolt/layout.ts";
import { joined } from "../../backup/backup-fixture.ts";
import { pairsIn, sourceOf } from "./bolt-fixture.ts";

type Pairs = readonly (readonly [key: string, value: string])[];

/** Returns a bucket that declares its exact size plus `spare` bytes. */
function bucketOf(name: string, pairs: Pairs, spare = 0, pageLength = 7): BoltBucket {
  const bytes = pairs.reduce((sum, [key, value]) => sum + key.length + value.length, spare);
  const pages = Array.from({ length: Math.ceil(pairs.length / pageLength) }, (_, i) =>
    pairs
      .slice(i * pageLength, (i + 1) * pageLength)
      .map(([key, value]) => bytesEntry(Buffer.from(key), Buffer.from(value))),
  );
  const keyBytes = Math.max(0, ...pairs.map(([key]) => key.length));
  return { name, sizeMax: { entries: pairs.length, bytes, keyBytes }, pages };
}

const numbered = (count: number, valueBytes: number): Pairs =>
  Array.from({ length: count }, (_, i) => [`key ${String(i).padStart(6, "0")}`, "v".repeat(valueBytes)]);

describe("The writer of bbolt database files (encodeBolt)", () => {
  it("produces exactly the file size that it predicted, even if a bucket holds less data than the caller estimated", async () => {
    for (const [count, valueBytes, spare] of [
      [0, 0, 0],
      [1, 0, 0],
      [1, 3 * PAGE_BYTES, 0],
      [5_000, 10, 100_000],
      [300, 5_000, 0],
    ] as const) {
      const { sizeBytes, pieces } = encodeBolt([bucketOf("b", numbered(count, valueBytes), spare)]);
      const bytes = await joined(pieces);
      assert.equal(bytes.length, sizeBytes);
      assert.equal(sizeBytes % PAGE_BYTES, 0);
    }
  });

  it("round-trips every bucket's entries in order, for any entry size and tree depth", async () => {
    const text = fc.string({ unit: fc.constantFrom("a", "b", "\0", "~"), minLength: 1, maxLength: 40 });
    const entries = fc.uniqueArray(fc.tuple(text, fc.string({ maxLength: 3_000 })), {
      selector: ([key]) => key,
      maxLength: 300,
    });
    const buckets = fc.dictionary(fc.constantFrom("key", "auth", "authUsers", "meta", "lease"), entries);
    await fc.assert(
      fc.property(buckets, fc.constantFrom(200, 4_096, 1 << 18), async (wanted, runBytes) => {
        const sorted = Object.entries(wanted).map(
          ([name, pairs]) =>
            [
              name,
              pairs
                .map(([key, value]) => [key, value.replaceAll(/[^ -~]/g, ".")] as const)
                .sort(([left], [right]) => (left < right ? -1 : 1)),
            ] as const,
        );
        const bytes = await joined(
          encodeBolt(
            sorted.map(([name, pairs]) => bucketOf(name, pairs)),
            runBytes,
          ).pieces,
        );
        const reader = await BoltReader.open(sourceOf(bytes), bytes.length, 1 << 20);
        for (const [name, pairs] of sorted) {
          assert.deepEqual(await pairsIn(reader, name), pairs);
          assert.deepEqual((await reader.last(name))?.key.toString(), pairs.at(-1)?.[0]);
        }
      }),
      { numRuns: 60 },
    );
  });

  it("streams the database file, reading less than 300 kB of entries ahead of its output", async () => {
    let consumed = 0;
    function* pages(): Generator<ReturnType<typeof bytesEntry>[]> {
      for (const [key, value] of numbered(2_000, 1_000)) {
        consumed++;
        yield [bytesEntry(Buffer.from(key), Buffer.from(value))];
      }
    }
    const sizeMax = { entries: 2_000, bytes: 2_100_000, keyBytes: 10 };
    const { pieces } = encodeBolt([{ name: "key", sizeMax, pages: pages() }]);
    let written = 0;
    for await (const piece of pieces) {
      written += piece.length;
      assert.ok(
        consumed * 1_000 < written + 300_000,
        `${consumed} entries were consumed, but only ${written} bytes written`,
      );
    }
    assert.equal(consumed, 2_000);
  });

  it("fails if a bucket holds more data than the maximum that the caller declared for it", async () => {
    const bucket = bucketOf("key", numbered(100, 1_000));
    const { pieces } = encodeBolt([{ ...bucket, sizeMax: { entries: 1, bytes: 10, keyBytes: 10 } }]);
    await assert.rejects(joined(pieces), /needs more pages than were reserved/);
  });
});
