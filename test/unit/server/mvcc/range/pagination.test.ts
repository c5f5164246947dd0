import assert from "node:assert/strict";
import {
  PageReader,
  pagesKept,
  pagesOf,
  type RecordPage,
} from "../../../../../src/server/mvcc/range/pagination.ts";
import type { KeptCursor, RecordCursor } from "../../../../../src/server/storage/index.ts";
import { put } from "../../../../contract/engine-fixture.ts";

const pages: RecordPage[] = [[put("a", 2, 0)], [put("b", 3, 0)], []];

/** Returns a cursor that gets its pages from `next` and counts how often it is closed. */
function cursorOver(
  next: (index: number) => ReturnType<RecordCursor["next"]>,
): RecordCursor & { closes: number } {
  let index = 0;
  return {
    closes: 0,
    next: () => next(index++),
    close() {
      this.closes++;
    },
  };
}

describe("Closing a reader that fetches key-value records from a storage cursor", () => {
  it("closes an idle cursor immediately, and does not close it again on a second call", async () => {
    const cursor = cursorOver(async (index) => pages[index] ?? []);
    const reader = new PageReader(cursor);
    await reader.next(1);
    reader.close();
    reader.close();
    assert.equal(cursor.closes, 1);
    assert.throws(() => reader.next(1), { name: "AssertionError" });
  });

  it("keeps the cursor open until a read in progress has succeeded or failed", async () => {
    for (const isFailing of [false, true]) {
      const page = Promise.withResolvers<RecordPage>();
      const cursor = cursorOver(() => page.promise);
      const reader = new PageReader(cursor);
      const next = reader.next(1);
      reader.close();
      assert.equal(cursor.closes, 0);
      if (isFailing) page.reject(new Error("no"));
      else page.resolve([]);
      await Promise.allSettled([next]);
      assert.equal(cursor.closes, 1);
    }
  });
});

describe("Iterating over the pages of records that survive a compaction", () => {
  it("skips empty pages and yields to the event loop after each of them", async () => {
    const batches: RecordPage[] = [[], [put("a", 2, 0)], [], [], [put("b", 3, 0)]];
    let [index, yields, checks] = [0, 0, 0];
    const cursor: KeptCursor = {
      next: () => ({ records: batches[index++]!, isLast: index === batches.length }),
    };
    const seen: RecordPage[] = [];
    const check = (): void => {
      if (++checks > batches.length) throw new Error("over");
    };
    const yieldControl = async (): Promise<void> => {
      yields++;
    };
    for await (const page of pagesKept(cursor, check, yieldControl)) seen.push(page);
    assert.deepEqual(seen, [batches[1], batches[4]]);
    assert.deepEqual([yields, checks], [3, 5]);
    index = 0;
    await assert.rejects(pagesKept(cursor, check, yieldControl).next(), /over/);
  });
});

describe("Iterating over the pages of a storage cursor", () => {
  it("returns every page and then closes the cursor, whether the cursor is synchronous or asynchronous", async () => {
    const cursor = cursorOver((index) => pages[index] ?? []);
    const now = pagesOf(new PageReader(cursor), true, () => {});
    assert.deepEqual([...(now as Iterable<RecordPage>)], pages.slice(0, 2));
    assert.equal(cursor.closes, 1);
    const late = cursorOver(async (index) => pages[index] ?? []);
    const seen: RecordPage[] = [];
    for await (const page of pagesOf(new PageReader(late), false, () => {})) seen.push(page);
    assert.deepEqual(seen, pages.slice(0, 2));
    assert.equal(late.closes, 1);
  });

  it("closes the cursor if the caller stops early or the caller's per-page callback throws", async () => {
    for (const isInMemory of [true, false]) {
      const cursor = cursorOver((index) => pages[index] ?? []);
      for await (const _ of pagesOf(new PageReader(cursor), isInMemory, () => {})) break;
      assert.equal(cursor.closes, 1);
      const checked = cursorOver((index) => pages[index] ?? []);
      const failingCheck = (): void => {
        throw new Error("over");
      };
      await assert.rejects(async () => {
        for await (const _ of pagesOf(new PageReader(checked), isInMemory, failingCheck));
      }, /over/);
      assert.equal(checked.closes, 1);
    }
  });
});
