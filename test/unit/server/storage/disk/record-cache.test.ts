import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RecordCache } from "../../../../../src/server/storage/disk/record-cache.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/engine.ts";
import { put } from "../../../../contract/engine-fixture.ts";

/** Size of 100 test records, each with a 1-byte key, a 43-byte value and 256 bytes of overhead. */
const SIZE_BYTES = 30_000;
const record = (name: string, modRevision: number, valueBytes = 43): VersionedRecord => ({
  ...put(name, modRevision, 0, "x".repeat(valueBytes)),
  stamp: undefined,
});

const start = { modRevision: 1, sub: 0 };

/** Returns the revisions of the cached history from `modRevision` on, or undefined if it does not reach back that far. */
function historyFrom(cache: RecordCache, modRevision: number): number[] | undefined {
  return cache
    .recordsAfter({ modRevision, sub: -1 }, 1_000, 1_000, SIZE_BYTES * 2)
    ?.map((each) => each.modRevision);
}

describe("RecordCache", () => {
  it("counts a superseded record once, and evicts the oldest history beyond a quarter of its size", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    for (let revision = 2; revision <= 26; revision++)
      cache.append(record("a", revision), record("a", revision - 1));
    assert.equal(historyFrom(cache, 2)?.length, 25);
    cache.append(record("a", 27), record("a", 26));
    assert.equal(historyFrom(cache, 9), undefined);
    assert.equal(historyFrom(cache, 10)?.length, 18);
  });

  it("keeps a newest record in the history exactly as long as under its key", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    const records = Array.from({ length: 250 }, (_, i) => record(String.fromCharCode(i), 2 + i));
    for (const each of records) cache.append(each, undefined);
    const held = records.map(({ key }) => cache.peek(key) !== undefined);
    assert.deepEqual(
      records.map(({ modRevision }) => historyFrom(cache, modRevision) !== undefined),
      held,
    );
    assert.deepEqual([held[0], held[200]], [false, true]);
  });

  it("returns the most recently stored record of a key, and nothing once the key is deleted", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    const [first, second] = [record("a", 2), record("a", 3)];
    cache.set(first);
    assert.equal(cache.get(first.key), first);
    cache.set(second);
    assert.equal(cache.get(first.key), second);
    cache.append({ ...record("a", 4), tombstone: true }, second);
    assert.equal(cache.get(first.key), undefined);
  });

  it("evicts old records to stay within its capacity, and keeps the recently used ones", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    const hot = record("\x00", 2);
    cache.set(hot);
    const records = Array.from({ length: 250 }, (_, i) => record(String.fromCharCode(i + 1), 3 + i));
    for (const each of records) {
      cache.set(each);
      assert.equal(cache.get(hot.key), hot, "a record in constant use must stay cached");
    }
    const held = records.map(({ key }) => cache.get(key) !== undefined);
    assert.ok(
      held.slice(-48).every((isHeld) => isHeld),
      "the most recent records must be cached",
    );
    assert.ok(held.filter((isHeld) => isHeld).length <= 99);
  });

  it("forgets a key if the key's new record is too large to cache", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    cache.set(record("a", 2));
    cache.set(record("a", 3, SIZE_BYTES / 8));
    assert.equal(cache.get(record("a", 2).key), undefined);
  });

  it("does not cache a record read from disk if a newer version of its key may have been evicted", () => {
    const cache = new RecordCache(SIZE_BYTES, start);
    const outdated = record("a", 2);
    cache.set(record("a", 3));
    for (let i = 0; i < 150; i++) cache.set(record(`k${i}`, 4));
    cache.fill(outdated, 2);
    assert.equal(cache.get(outdated.key), undefined);
  });

  it("never returns an outdated record, whatever the order of sets, gets and deletes", async () => {
    const step = fc.record({
      kind: fc.constantFrom("set", "set", "get", "delete"),
      name: fc.integer({ min: 0, max: 30 }),
      valueBytes: fc.constantFrom(0, 10, 40, 200),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const cache = new RecordCache(4_000, start);
        const last = new Map<string, VersionedRecord>();
        for (const [i, { kind, name, valueBytes }] of steps.entries()) {
          const made = record(String.fromCharCode(name), 2 + i, valueBytes);
          if (kind === "set") {
            cache.set(made);
            last.set(made.key, made);
          } else if (kind === "delete") {
            cache.append({ ...made, tombstone: true }, last.get(made.key));
            last.delete(made.key);
          } else {
            const found = cache.get(made.key);
            if (found !== undefined) assert.equal(found, last.get(made.key));
          }
        }
      }),
    );
  });
});
