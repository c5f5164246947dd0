import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { ByteString } from "../../../../../src/lib/bytes.ts";
import { KeyCounts } from "../../../../../src/server/storage/disk/key-counts.ts";

const keyOf = (i: number): ByteString => `k${String(i).padStart(6, "0")}` as ByteString;

/** Performs all pending splits, given the set of live keys. */
function splitAll(counts: KeyCounts, alive: ReadonlySet<ByteString>): void {
  for (;;) {
    const bucket = counts.beginSplit();
    if (bucket === undefined) return;
    const keys = [...alive].filter((key) => key >= bucket.start && (bucket.end === "" || key < bucket.end));
    counts.endSplit(bucket, keys.sort());
  }
}

/** Models the counts in the database by applying each result of takeChanges(). */
class StoredCounts {
  readonly #counts = new Map<ByteString, number>();

  get size(): number {
    return this.#counts.size;
  }

  write(changes: ReturnType<KeyCounts["takeChanges"]>): void {
    assert.equal(
      new Set(changes.map(({ start }) => start)).size,
      changes.length,
      "a bucket must appear only once in a set of changes",
    );
    for (const { start, count } of changes) {
      if (count === undefined) this.#counts.delete(start);
      else this.#counts.set(start, count);
    }
  }

  read(): KeyCounts {
    const counts = new KeyCounts();
    const buckets = [...this.#counts].map(([start, count]) => ({ start, count }));
    counts.load(buckets.sort((left, right) => (left.start < right.start ? -1 : 1)));
    return counts;
  }
}

describe('The disk engine\'s key counts per key range ("bucket")', () => {
  it("count the keys of any range so that at most two buckets have to be scanned", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 9_999 }), { minLength: 1, maxLength: 40 }),
        fc.integer({ min: 0, max: 10_000 }),
        fc.integer({ min: 0, max: 10_000 }),
        (starts, from, to) => {
          const counts = new KeyCounts();
          const stored = new StoredCounts();
          const alive = new Set<ByteString>();
          for (const start of starts) {
            stored.write(counts.takeChanges());
            for (let i = start; i < start + 700; i++) {
              const key = keyOf(i);
              const isThere = alive.has(key);
              counts.change(key, isThere ? -1 : 1);
              if (isThere) alive.delete(key);
              else alive.add(key);
            }
            splitAll(counts, alive);
          }
          for (const end of [keyOf(to), "\0" as ByteString]) {
            const { count, rest } = counts.count(keyOf(from), end);
            const inside = (start: ByteString, until: string): number =>
              [...alive].filter((key) => key >= start && (until === "\0" || until === "" || key < until))
                .length;
            const total = rest.reduce((sum, part) => sum + inside(part.start, part.end), count);
            assert.equal(total, end === "\0" || end > keyOf(from) ? inside(keyOf(from), end) : 0);
            assert.ok(rest.length <= 2);
            for (const part of rest) assert.ok(inside(part.start, part.end) <= 2_048);
          }
          assert.equal(counts.total, alive.size);
          stored.write(counts.takeChanges());
          const again = stored.read();
          assert.equal(again.total, alive.size);
          assert.deepEqual(again.count(keyOf(from), keyOf(to)), counts.count(keyOf(from), keyOf(to)));
        },
      ),
      { numRuns: 30 },
    );
  });

  it("keep the correct total if keys are created or deleted while a bucket is being split", () => {
    const counts = new KeyCounts();
    const keys = Array.from({ length: 3_000 }, (_, i) => keyOf(2 * i));
    for (const key of keys) counts.change(key, 1);
    const bucket = counts.beginSplit();
    assert.ok(bucket);
    counts.change(keyOf(1), 1);
    counts.change(keyOf(4_001), 1);
    counts.change(keyOf(0), -1);
    counts.endSplit(bucket, keys);
    assert.equal(counts.total, 3_001);
    assert.equal(counts.count("\0" as ByteString, "\0" as ByteString).count, 3_001);
  });

  it("use a number of buckets that depends on the existing keys, not on all keys ever created", () => {
    const counts = new KeyCounts();
    const stored = new StoredCounts();
    const alive = new Set<ByteString>();
    const flush = (): void => {
      stored.write(counts.takeChanges());
      splitAll(counts, alive);
    };
    for (let i = 0; i < 40_000; i++) {
      counts.change(keyOf(i), 1);
      alive.add(keyOf(i));
      if (i >= 1_000) {
        counts.change(keyOf(i - 1_000), -1);
        alive.delete(keyOf(i - 1_000));
      }
      if (i % 500 === 499) flush();
    }
    flush();
    assert.ok(stored.size <= 8, `${stored.size} buckets for 1,000 keys`);
    assert.equal(stored.read().total, 1_000);
  });

  it("merge empty buckets a few at a time after many keys have been deleted", () => {
    const counts = new KeyCounts();
    const stored = new StoredCounts();
    const alive = new Set(Array.from({ length: 100_000 }, (_, i) => keyOf(i)));
    for (const key of alive) counts.change(key, 1);
    splitAll(counts, alive);
    stored.write(counts.takeChanges());
    assert.ok(stored.size > 300);
    for (const key of alive) counts.change(key, -1);
    const before = stored.size;
    stored.write(counts.takeChanges());
    assert.ok(stored.size > before / 2, "one call must not merge all buckets");
    const again = stored.read();
    for (let i = 0; i < 10; i++) stored.write(again.takeChanges());
    assert.equal(stored.size, 1);
  });

  it("are the same after the changed buckets have been saved and loaded again", () => {
    const counts = new KeyCounts();
    const alive = new Set(Array.from({ length: 5_000 }, (_, i) => keyOf(i)));
    for (const key of alive) counts.change(key, 1);
    splitAll(counts, alive);
    const stored = new StoredCounts();
    stored.write(counts.takeChanges());
    assert.deepEqual(counts.takeChanges(), []);
    const again = stored.read();
    const [start, end] = [keyOf(1_234), keyOf(4_321)];
    assert.deepEqual(again.count(start, end), counts.count(start, end));
    assert.equal(again.total, 5_000);
  });
});
