import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type ByteString, EMPTY } from "../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { KeyHistory } from "../../../../src/server/storage/key-history.ts";
import { KeyOrder } from "../../../../src/server/storage/key-order.ts";
import { costOf } from "../../../../src/server/storage/record-cost.ts";
import type { SortedMap } from "../../../../src/server/util/sorted-map.ts";
import { put, tombstone } from "../../../contract/engine-fixture.ts";

const RUN = 8_192;
const noYield = (): Promise<void> => Promise.resolve();

function keysOf(map: SortedMap<KeyHistory>): ByteString[] {
  const keys: ByteString[] = [];
  for (const cursor = map.seek(EMPTY); !cursor.isDone; cursor.advance()) {
    assert.equal(cursor.value.latest.key, cursor.key);
    keys.push(cursor.key);
  }
  return keys;
}

const ignore = (): void => {};

/**
 * Sorts a put of each key, followed by a tombstone for each key that `isDead` selects. Returns the live and
 * the deleted keys.
 */
async function ordered(
  keys: readonly string[],
  isDead = (_key: string): boolean => false,
  yieldControl = noYield,
) {
  const order = new KeyOrder(ignore);
  for (const [i, key] of keys.entries()) order.add(new KeyHistory(put(key, i + 2, 0)));
  for (const [i, key] of keys.entries()) {
    if (isDead(key)) order.add(new KeyHistory(tombstone(key, keys.length + i + 2, 0)));
  }
  const { live, dead } = await order.order(yieldControl);
  return { live: keysOf(live), dead: keysOf(dead) };
}

describe("Sorting the store's keys in batches", () => {
  it("returns no live keys and no deleted keys if the input is empty", async () => {
    assert.deepEqual(await ordered([]), { live: [], dead: [] });
  });

  for (const [name, place] of [
    ["ascending", (i: number) => i],
    ["descending", (i: number) => 1_000_000 - i],
    ["scattered", (i: number) => (i * 7_919) % 1_000_003],
  ] as const) {
    it(`returns live and deleted keys separately and in order, given several batches of ${name} keys`, async () => {
      const keys = Array.from({ length: 5 * RUN + 17 }, (_, i) => String(place(i)).padStart(7, "0"));
      const isDead = (key: string): boolean => key.endsWith("3");
      const sorted = [...keys].sort();
      assert.deepEqual(await ordered(keys, isDead), {
        live: sorted.filter((key) => !isDead(key)),
        dead: sorted.filter(isDead),
      });
    });
  }

  it("merges the versions of a key into one history, oldest first, if they are in different batches", async () => {
    const joined: [revision: number, history: KeyHistory][] = [];
    const order = new KeyOrder((record, history) => joined.push([record.modRevision, history]));
    const revisions: number[] = [];
    for (let i = 0; i < 3 * RUN; i++) {
      const isOurs = i % 1_000 === 0;
      if (isOurs) revisions.push(i + 2);
      order.add(new KeyHistory(put(isOurs ? "a" : `b${i}`, i + 2, 0)));
    }
    const { live, latestBytes } = await order.order(noYield);
    const history = live.get("a" as ByteString) as KeyHistory;
    assert.deepEqual(
      joined,
      revisions.slice(1).map((revision) => [revision, history]),
    );
    for (const revision of revisions) assert.equal(history.newest(revision)?.modRevision, revision);
    let bytes = 0;
    for (const cursor = live.seek(EMPTY); !cursor.isDone; cursor.advance())
      bytes += costOf(cursor.value.latest);
    assert.equal(latestBytes, bytes);
  });

  it("yields to the event loop after every 8,192 keys", async () => {
    for (const [count, yields] of [
      [RUN - 1, 0],
      [RUN, 1],
      [4 * RUN + 5, 4],
    ] as const) {
      let ended = 0;
      const keys = Array.from({ length: count }, (_, i) => String(i));
      await ordered(keys, undefined, async () => {
        ended++;
      });
      assert.equal(ended, yields, `${count} keys`);
    }
  });

  it("gives the same result as a plain sort for random keys", async () => {
    const key = fc.string({ unit: "binary-ascii", maxLength: 3 });
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 40_000 }), fc.nat(), fc.array(key), async (count, seed, few) => {
        const prng = createPrng(seed);
        const keys = new Set(few);
        for (let i = 0; i < count; i++) keys.add(`k${prng.below(1_000_000)}`);
        const isDead = (text: string): boolean => text.length % 3 === 0;
        const sorted = [...keys].sort();
        const found = await ordered([...keys], isDead);
        assert.deepEqual(
          found.live,
          sorted.filter((text) => !isDead(text)),
        );
        assert.deepEqual(found.dead, sorted.filter(isDead));
      }),
      { numRuns: 20 },
    );
  });
});
