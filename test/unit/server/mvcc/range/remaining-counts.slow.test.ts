import assert from "node:assert/strict";
import type { RangeRequest, RangeResponse } from "../../../../../src/codec/index.ts";
import { keyAfter } from "../../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { asSeen } from "../as-seen.ts";
import { keyOf, openMetered, putsOf, randomWrite } from "../history-fixture.ts";
import { NaiveStore } from "../naive-store.ts";
import { deleteOf, putOf, rangeOf } from "../store-fixture.ts";

/** Returns the request for the page after `response`, or undefined after the last page. */
function nextPage(request: RangeRequest, { kvs, more, header }: RangeResponse): RangeRequest | undefined {
  if (!more) return undefined;
  return { ...request, key: keyAfter(kvs.at(-1)!.key), revision: request.revision || header!.revision };
}

for (const kind of ["memory", "disk"] as const) {
  describe(`Paginated and count-only Range requests at a past revision (${kind} engine)`, function () {
    this.timeout(120_000);

    it("match a simple reference store during random writes, flushes and compactions", async () => {
      for (let seed = 1; seed <= Number(process.env["PAGED_LIST_RUNS"] ?? 4); seed++) {
        const prng = createPrng(seed);
        // The larger size fills several buckets of the disk engine's key counts.
        const keyCount = seed % 3 === 0 ? 1_500 : 40;
        const { driver, flush } = await openMetered(kind, seed, 5_000);
        const naive = new NaiveStore();
        const check = async (request: RangeRequest): Promise<RangeResponse> => {
          const expected = naive.range(request);
          const actual = asSeen(await driver.store.range(request));
          assert.deepEqual(actual, expected, `seed ${seed}: ${JSON.stringify(request)}`);
          return expected;
        };
        const pastRevision = (): number => {
          const oldest = Math.max(1, naive.compactRevision, naive.currentRevision - 12);
          return oldest + prng.below(naive.currentRevision - oldest + 1);
        };
        const randomList = (): RangeRequest =>
          rangeOf(keyOf(prng.below(keyCount / 2)), {
            rangeEnd: prng.below(3) === 0 ? "\0" : keyOf(prng.below(2 * keyCount)),
            limit: 1 + prng.below(keyCount / 4),
            revision: prng.below(2) === 0 ? 0 : pastRevision(),
          });
        let page: RangeRequest | undefined;
        for (let step = 0; step < 50; step++) {
          const write = step === 0 ? putsOf(0, keyCount) : randomWrite(prng, keyCount);
          const writing = driver.txn(write);
          const during = { ...randomList(), revision: naive.currentRevision, countOnly: true };
          await yieldOften(prng.below(20));
          assert.equal((await driver.store.range(during)).count, naive.range(during).count, `seed ${seed}`);
          await writing;
          naive.txn(write);
          if (prng.below(3) === 0) await flush();
          const compactRevision = pastRevision();
          if (prng.below(10) === 0 && compactRevision > naive.compactRevision)
            for (const store of [naive, driver.store]) store.compact(compactRevision);
          if (page === undefined || page.revision < naive.compactRevision) page = randomList();
          // Requests that differ from the page in one field must neither use nor spoil its count.
          const variants = [
            { revision: pastRevision() },
            { rangeEnd: randomList().rangeEnd },
            { sortOrder: 2 },
            { minModRevision: pastRevision() },
            { keysOnly: true },
            { countOnly: true },
          ];
          const response = await check(page);
          await driver.store.range(page, false);
          await check({ ...page, ...variants[prng.below(variants.length)] });
          await check({ ...randomList(), countOnly: true });
          page = nextPage(page, response);
        }
      }
    });

    it("report the counts of the new contents after a snapshot is restored", async () => {
      const [{ driver }, { driver: source }] = [await openMetered(kind), await openMetered(kind)];
      await driver.txn(putsOf(0, 10));
      await source.txn(putsOf(0, 20));
      await source.deleteRange(deleteOf(keyOf(15), "l"));
      const first = rangeOf("k", { rangeEnd: "l", limit: 2 });
      const second = nextPage(first, await driver.store.range(first))!;
      await driver.restore(source.store.openSnapshot());
      assert.equal((await driver.store.range(second)).count, 18);
    });

    it("read a bounded number of records for one page or count, however large the range is", async () => {
      const { driver, flush, visitsOf } = await openMetered(kind);
      await driver.txn(putsOf(0, 5_000));
      await driver.deleteRange(deleteOf(keyOf(4_000), keyOf(4_010)));
      await driver.put(putOf("elsewhere"));
      await flush();
      for (const fields of [{ limit: 100 }, { countOnly: true }]) {
        const request = rangeOf(keyOf(7), { rangeEnd: "l", revision: 2, ...fields });
        const visits = await visitsOf(async () =>
          assert.equal((await driver.store.range(request)).count, 4_993),
        );
        assert.ok(visits <= (kind === "disk" ? 1_200 : 110), `${visits} visits`);
      }
    });

    it("read each key about once across all pages, even if other keys are created between pages", async () => {
      const { driver, flush, visitsOf } = await openMetered(kind);
      await driver.txn(putsOf(0, 3_000));
      const first = rangeOf("k", { rangeEnd: "l", limit: 100 });
      let page = nextPage(first, await driver.store.range(first));
      // These keys overflow the history of creations and deletions.
      for (let i = 0; i < 5; i++) await driver.put(putOf(`${i}`.repeat(1_000_000)));
      const { count } = await driver.store.range({ ...first, revision: 2, countOnly: true });
      assert.equal(count, 3_000);
      let visits = 0;
      for (let count = 2_900; page !== undefined; count -= 100) {
        await driver.put(putOf(`elsewhere ${count}`));
        await flush();
        visits += await visitsOf(async () => {
          const response = await driver.store.range(page!);
          assert.equal(response.count, count);
          page = nextPage(page!, response);
        });
      }
      assert.ok(visits >= 2_900 && visits <= 3_300, `${visits} visits`);
    });
  });
}

/** Lets up to `count` steps of a concurrent write run. */
async function yieldOften(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await (i % 5 === 4 ? new Promise(setImmediate) : undefined);
}
