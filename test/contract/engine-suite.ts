/**
 * Contract tests for the storage `Engine`, run against every implementation. E1 to E5 in the test names are
 * the guarantees listed in src/server/storage/engine.ts.
 */

import assert from "node:assert/strict";
import { setImmediate as yieldToEventLoop } from "node:timers/promises";
import * as fc from "fast-check";
import type { EngineView, PrefetchRequest } from "../../src/server/storage/engine.ts";
import {
  bytes,
  type CreateEngine,
  everything,
  keyPrefetch,
  NaiveEngine,
  put,
  readRest,
  revisionsOf,
  Subject,
  tombstone,
} from "./engine-fixture.ts";

/** Defines the contract tests for one engine implementation. */
export function engineSuite(name: string, createEngine: CreateEngine, numRuns = 300): void {
  describe(`Storage engine contract: ${name}`, () => {
    const subjects: Subject[] = [];
    const create = async (): Promise<Subject> => {
      const subject = new Subject(await createEngine());
      subjects.push(subject);
      return subject;
    };
    afterEach(async () => {
      for (const subject of subjects.splice(0)) await subject.close();
    });

    it("returns empty results from key, range and history reads if no data is stored", async () => {
      const subject = await create();
      assert.equal(await subject.latest(bytes("a")), undefined);
      assert.equal(await subject.at(bytes("a"), 5), undefined);
      assert.equal(await subject.newest(bytes("a"), 5), undefined);
      assert.deepEqual(await subject.range(everything, 5, 0), { records: [], count: 0 });
      assert.equal(await subject.count(everything, 5), 0);
      assert.deepEqual(await subject.records(0, 100), []);
      assert.equal(await subject.engine.compactStep(5, 10), true);
      assert.deepEqual(await subject.stats(), { liveKeys: 0, records: 0, sizeBytes: 0, sizeInUseBytes: 0 });
    });

    it("makes a record visible to key, range and history reads as soon as it is appended (guarantee E1)", async () => {
      const subject = await create();
      const record = put("a", 2, 0);
      await subject.append([record]);
      assert.deepEqual(await subject.latest(record.key), record);
      assert.deepEqual(await subject.at(record.key, 2), record);
      assert.equal(await subject.at(record.key, 1), undefined);
      assert.deepEqual(await subject.range(everything, 2, 0), { records: [record], count: 1 });
      assert.equal(await subject.count(everything, 1), 0);
      assert.deepEqual(await subject.records(2, 2), [record]);
      assert.equal((await subject.stats()).liveKeys, 1);
    });

    it("can read both the old and the new version of a key that is changed after being preloaded into memory (guarantee E1)", async () => {
      const subject = await create();
      const { engine } = subject;
      await subject.append(["a", "b", "d"].map((key, sub) => put(key, 2, sub)));
      const interval = { start: bytes("a"), end: bytes("d") };
      const now = { interval, revision: undefined };
      await engine.loader?.load([
        ...["a", "b", "c", "d"].map((key) => keyPrefetch(bytes(key))),
        { ...now, kind: "range", limit: 0 },
        { ...now, kind: "range", limit: 1 },
        { ...now, kind: "count" },
      ]);
      const valuesAt = (revision: number, limit: number): string[] =>
        engine.range(interval, revision, limit).records.map(({ value }) => value);
      assert.deepEqual(valuesAt(2, 0), ["a@2.0", "b@2.1"]);
      engine.append([tombstone("a", 3, 0)]);
      assert.deepEqual(
        [valuesAt(3, 0), valuesAt(3, 1), engine.count(interval, 3)],
        [["b@2.1"], ["b@2.1"], 1],
      );
      engine.append([tombstone("b", 3, 1)]);
      engine.append([put("b", 3, 2), put("c", 3, 3)]);
      assert.deepEqual(valuesAt(3, 0), ["b@3.2", "c@3.3"]);
      assert.deepEqual(engine.range(interval, 3, 1), { records: [put("b", 3, 2)], count: 2 });
      assert.equal(engine.count(interval, 3), 2);
      assert.equal(engine.latest(bytes("a")), undefined);
      assert.equal(engine.newest(bytes("a"), 3)?.tombstone, true);
      const before = ["a", "b", "c", "d"].map((key) => engine.at(bytes(key), 2)?.value);
      assert.deepEqual(before, ["a@2.0", "b@2.1", undefined, "d@2.2"]);
      engine.append([put("d", 4, 0)]);
      assert.equal(engine.at(bytes("d"), 3)?.value, "d@2.2");
      assert.equal(engine.latest(bytes("d"))?.value, "d@4.0");
    });

    it("keeps prefetched keys and ranges readable without another prefetch after further writes (guarantee E2)", async () => {
      const subject = await create();
      const { engine } = subject;
      await subject.append([put("a", 2, 0)]);
      const interval = { start: bytes("a"), end: bytes("d") };
      const now = { interval, revision: undefined };
      const keys = ["a", "b"].map((key) => keyPrefetch(bytes(key)));
      await engine.loader?.load([
        ...keys,
        { ...now, kind: "range", limit: 0 },
        { ...now, kind: "range", limit: 1 },
        { ...now, kind: "count" },
      ]);
      engine.append([put("b", 5, 0), put("a", 5, 1)]);
      engine.append([tombstone("a", 6, 0)]);
      const seen = [2, 3, 4, 5, 6].map((revision) => [
        engine.count(interval, revision),
        ...engine.range(interval, revision, 0).records.map(({ value }) => value),
        ...engine.range(interval, revision, 1).records.map(({ value }) => value),
      ]);
      const before = [1, "a@2.0", "a@2.0"];
      const after = [2, "a@5.1", "b@5.0", "a@5.1"];
      assert.deepEqual(seen, [before, before, before, after, [1, "b@5.0", "b@5.0"]]);
    });

    it("throws AssertionError if records are appended out of revision order (guarantee E1)", async () => {
      const subject = await create();
      await subject.append([put("a", 2, 1)]);
      await assert.rejects(subject.append([put("b", 2, 1)]), { name: "AssertionError" });
      await assert.rejects(subject.append([put("b", 1, 9)]), { name: "AssertionError" });
    });

    it("reads the newest record at or below the requested revision, and treats a tombstone as absent (guarantee E2)", async () => {
      const subject = await create();
      await subject.append([put("a", 2, 0)]);
      await subject.append([put("a", 3, 0), put("a", 3, 1)]);
      await subject.append([tombstone("a", 5, 0)]);
      await subject.append([put("a", 7, 0)]);
      const values: unknown[] = [];
      for (let revision = 1; revision <= 8; revision++)
        values.push((await subject.at(bytes("a"), revision))?.value);
      assert.deepEqual(values, [
        undefined,
        "a@2.0",
        "a@3.1",
        "a@3.1",
        undefined,
        undefined,
        "a@7.0",
        "a@7.0",
      ]);
      assert.equal((await subject.newest(bytes("a"), 6))?.tombstone, true);
      assert.equal((await subject.latest(bytes("a")))?.modRevision, 7);
    });

    it("reads a single key, a half-open range, an open-ended range and an empty range (guarantee E2)", async () => {
      const subject = await create();
      await subject.append(["a", "b", "b\0", "c", "\xff"].map((key, sub) => put(key, 2, sub)));
      const keys = async (start: string, end: string): Promise<string[]> =>
        (await subject.range({ start: bytes(start), end: bytes(end) }, 2, 0)).records.map(
          (record) => record.key,
        );
      assert.deepEqual(await keys("b", ""), ["b"]);
      assert.deepEqual(await keys("x", ""), []);
      assert.deepEqual(await keys("b", "c"), ["b", "b\0"]);
      assert.deepEqual(await keys("b", "\0"), ["b", "b\0", "c", "\xff"]);
      assert.deepEqual(await keys("\0", "\0"), ["a", "b", "b\0", "c", "\xff"]);
      assert.deepEqual(await keys("b", "b"), []);
      assert.deepEqual(await keys("c", "b"), []);
      assert.equal(await subject.count({ start: bytes("c"), end: bytes("b") }, 2), 0);
      assert.equal(await subject.count({ start: bytes("c"), end: bytes("b") }, 1), 0);
    });

    it("returns at most the limit of records from a range read, but counts all keys in the range (guarantee E2)", async () => {
      const subject = await create();
      await subject.fill(300, (i) => put(`k${String(i).padStart(3, "0")}`, 2 + i, 0));
      await subject.append([tombstone("k000", 302, 0)]);
      for (const revision of [302, 301, 150]) {
        const total = Math.min(revision - 1, revision === 302 ? 299 : 300);
        for (const limit of [0, 1, 64, 298, 299, 300, 301]) {
          const read = await subject.range(everything, revision, limit);
          assert.equal(read.count, total);
          assert.equal(read.records.length, limit === 0 ? total : Math.min(limit, total));
        }
        assert.equal(await subject.count(everything, revision), total);
      }
    });

    it("stops a range read exactly at the end key, with and without a limit (guarantee E2)", async () => {
      const subject = await create();
      const name = (i: number): string => `k${String(i).padStart(3, "0")}`;
      await subject.fill(300, (i) => put(name(i), 2 + i, 0));
      await subject.fill(100, (i) => tombstone(name(3 * i), 302 + i, 0));
      const live = Array.from({ length: 300 }, (_, i) => name(i)).filter((_, i) => i % 3 !== 0);
      for (const from of [0, 1, 150]) {
        for (const end of [0, 1, 63, 64, 65, 95, 96, 97, 98, 99, 200, 299, 300].map((keys) =>
          name(from + keys),
        )) {
          const within = live.filter((key) => key >= name(from) && key < end);
          for (const limit of [0, 1, 63, 64, 65, 66, within.length, within.length + 1]) {
            const read = await subject.range({ start: bytes(name(from)), end: bytes(end) }, 401, limit);
            const keys = read.records.map(({ key }) => key as string);
            assert.deepEqual(keys, limit === 0 ? within : within.slice(0, limit));
            assert.equal(read.count, within.length);
          }
        }
      }
    });

    it("removes overwritten versions and tombstones when compacting, but keeps a tombstone at exactly the compaction revision (guarantee E3)", async () => {
      const subject = await create();
      await subject.append([put("a", 2, 0)]);
      await subject.append([put("b", 3, 0)]);
      await subject.append([put("a", 4, 0)]);
      await subject.append([tombstone("b", 5, 0)]);
      await subject.append([put("c", 6, 0)]);
      await subject.append([tombstone("c", 7, 0)]);
      await subject.append([put("a", 8, 0)]);
      await subject.compactWhole(7, 1);
      const left = (await subject.records(0, 100)).map((record) => [
        record.key,
        record.modRevision,
        record.tombstone,
      ]);
      assert.deepEqual(left, [
        ["a", 4, false],
        ["c", 7, true],
        ["a", 8, false],
      ]);
      assert.equal(await subject.newest(bytes("b"), 100), undefined);
      await subject.compactWhole(8, 1);
      assert.deepEqual(
        (await subject.records(0, 100)).map((record) => record.modRevision),
        [8],
      );
    });

    it("keeps a deleted key that is created again while a compaction is running (guarantee E3)", async () => {
      const subject = await create();
      await subject.fill(3_000, (i) => put(`k${i}`, 2 + i, 0));
      await subject.append([...Array(3_000).keys()].map((i) => tombstone(`k${i}`, 4_000, i)));
      await subject.append([put("z", 4_001, 0)]);
      assert.equal(await subject.engine.compactStep(4_001, 1), false);
      await subject.append([put("k0", 4_002, 0), put("k2999", 4_002, 1)]);
      await subject.compactWhole(4_001, 100);
      assert.deepEqual(
        (await subject.records(0, 9_999)).map((record) => record.key),
        ["z", "k0", "k2999"],
      );
      assert.deepEqual(
        (await subject.range(everything, 4_002, 0)).records.map((record) => record.key),
        ["k0", "k2999", "z"],
      );
    });

    it("completes an incremental compaction even if the requested revision is raised and then lowered midway (guarantee E3)", async () => {
      const subject = await create();
      await subject.fill(5_000, (i) => put(`k${i % 10}`, 2 + i, 0));
      assert.equal(await subject.engine.compactStep(3_000, 1), false);
      assert.equal(await subject.engine.compactStep(5_001, 1), false);
      assert.equal(await subject.engine.compactStep(4_000, 1), false);
      await subject.compactWhole(5_001, 500);
      assert.equal(await subject.engine.compactStep(4_000, 500), true);
      assert.equal((await subject.stats()).records, 10);
    });

    it("iterates over the change history in revision order even if writes and a compaction happen meanwhile (guarantee E4)", async () => {
      const subject = await create();
      await subject.fill(2_000, (i) => put(`k${i % 50}`, 2 + i, 0));
      const open = subject.engine.records(0, 2_500);
      const seen: number[] = [];
      while (seen.length < 1_000) seen.push(...revisionsOf(await open.next(1_000 - seen.length)));
      await subject.compactWhole(1_500, 100);
      await subject.fill(1_000, (i) => put(`k${i % 50}`, 2_002 + i, 0));
      seen.push(...revisionsOf(await readRest(open)));
      for (let i = 1; i < seen.length; i++) assert.ok((seen[i - 1] as number) < (seen[i] as number));
      // Nothing above the compacted revision may be missing.
      assert.deepEqual(
        seen.filter((modRevision) => modRevision > 1_500),
        Array.from({ length: 1_000 }, (_, i) => 1_501 + i),
      );
    });

    it("returns new changes from a history iterator that had already read all earlier changes (guarantee E4)", async () => {
      const subject = await create();
      await subject.append([put("a", 2, 0)]);
      const open = subject.engine.records(0, 10);
      assert.deepEqual(revisionsOf(await open.next(1)), [2]);
      await subject.append([put("a", 3, 0)]);
      assert.deepEqual(revisionsOf(await open.next(1)), [3]);
      assert.deepEqual(await open.next(1), []);
      open.close();
    });

    it("keeps the data of a point-in-time read unchanged by later writes, if the engine supports such reads (guarantee E5)", async () => {
      const subject = await create();
      const { loader } = subject.engine;
      await subject.append(["a", "b"].map((key, sub) => put(key, 2, sub)));
      const prefetch: PrefetchRequest = {
        kind: "range",
        interval: everything,
        revision: undefined,
        limit: 0,
      };
      const pendingView = loader?.view([prefetch, keyPrefetch(bytes("a"))]);
      await subject.append([put("a", 3, 0), tombstone("b", 3, 1)]);
      await subject.compactWhole(3, 100);
      const view = await pendingView;
      if (view === undefined) return;
      view.range(everything, 2, 0).records.reverse().pop();
      assert.deepEqual(
        view.range(everything, 2, 0).records.map(({ value }) => value),
        ["a@2.0", "b@2.1"],
      );
      assert.equal(view.latest(bytes("a"))?.modRevision, 2);
    });

    it("throws MissedPrefetchError if a key is used without being loaded into memory first, on engines that require this (guarantee E5)", async () => {
      const subject = await create();
      const { engine } = subject;
      await subject.append(["a", "b"].map((key, sub) => put(key, 2, sub)));
      const { loader } = engine;
      if (loader === undefined) return;
      const reads = (view: EngineView): (() => unknown)[] => [
        () => view.latest(bytes("b")),
        () => view.at(bytes("b"), 2),
        () => view.newest(bytes("never"), 2),
        () => view.range(everything, 2, 0),
        () => view.count(everything, 2),
      ];
      const view = await loader.view([keyPrefetch(bytes("a"))]);
      await loader.load([keyPrefetch(bytes("a"))]);
      for (const read of [...reads(view), ...reads(engine)])
        assert.throws(read, { name: "MissedPrefetchError" }, String(read));
      assert.throws(() => engine.append([put("b", 3, 0)]), { name: "MissedPrefetchError" });
      engine.append([put("a", 4, 0)]);
    });

    it("keeps serving the old data during a snapshot restore, and replaces all of it when the restore is committed", async () => {
      const subject = await create();
      await subject.fill(100, (i) => put(`k${i}`, 2 + i, 0));
      await subject.append([tombstone("k1", 200, 0)]);
      await subject.engine.compactStep(150, 10);
      const open = subject.engine.records(0, 999);
      assert.equal((await open.next(1)).length, 1);
      const before = await subject.stats();
      const replacement = subject.engine.beginReplacement();
      await replacement.append([put("x", 2, 0)]);
      assert.deepEqual(await subject.stats(), before);
      assert.equal((await subject.latest(bytes("k2")))?.modRevision, 4);
      await replacement.prepare(yieldToEventLoop);
      assert.deepEqual(await subject.stats(), before);
      replacement.commit();
      assert.deepEqual(await open.next(1), []);
      open.close();
      assert.equal(await subject.latest(bytes("k2")), undefined);
      assert.deepEqual(
        (await subject.range(everything, 2, 0)).records.map((record) => record.key),
        ["x"],
      );
      await subject.append([put("x", 3, 0)]);
      await subject.compactWhole(3, 10);
      assert.equal((await subject.stats()).records, 1);
    });

    it("reports a total size that counts all records, and an in-use size that omits what a compaction would remove", async () => {
      const subject = await create();
      await subject.append([put("a", 2, 0, "x".repeat(1_000))]);
      const one = await subject.stats();
      assert.ok(one.sizeBytes > 1_001);
      assert.equal(one.sizeInUseBytes, one.sizeBytes);
      await subject.append([put("a", 3, 0, "x".repeat(1_000))]);
      assert.equal((await subject.stats()).sizeBytes, 2 * one.sizeBytes);
      assert.equal((await subject.stats()).sizeInUseBytes, one.sizeBytes);
      await subject.compactWhole(3, 10);
      assert.deepEqual(await subject.stats(), { ...one, records: 1 });
      await subject.append([tombstone("a", 4, 0)]);
      assert.equal((await subject.stats()).sizeInUseBytes, 0);
      assert.equal((await subject.stats()).liveKeys, 0);
      await subject.append([put("b", 5, 0)]);
      await subject.compactWhole(5, 10);
      assert.equal((await subject.stats()).sizeBytes, (await subject.stats()).sizeInUseBytes);
    });

    it("returns the same results as a simple reference implementation after random writes and compactions", async () => {
      const keys = ["a", "b", "ba", "b\0", "c", "\xff"];
      const step = fc.oneof(
        {
          weight: 6,
          arbitrary: fc.record({ kind: fc.constant("append" as const), changes: changesOf(keys) }),
        },
        {
          weight: 1,
          arbitrary: fc.record({
            kind: fc.constant("compact" as const),
            share: fc.double({ min: 0, max: 1, noNaN: true }),
          }),
        },
        {
          weight: 1,
          arbitrary: fc.record({
            kind: fc.constant("compactStep" as const),
            records: fc.integer({ min: 1, max: 3 }),
          }),
        },
      );
      const bound = fc.constantFrom("\0", "a", "b", "b\0", "bb", "c", "");
      await fc.assert(
        fc.property(
          fc.array(step, { maxLength: 60 }),
          bound,
          bound,
          fc.integer({ min: 0, max: 4 }),
          async (steps, from, to, limit) => {
            const subject = await create();
            const naive = new NaiveEngine();
            let modRevision = 1;
            let compacted = -1;
            for (const action of steps) {
              if (action.kind === "append") {
                modRevision++;
                const records = action.changes.map(([key, isPut], sub) =>
                  isPut ? put(key, modRevision, sub) : tombstone(key, modRevision, sub),
                );
                await subject.append(records);
                naive.log.push(...records);
              } else if (action.kind === "compact") {
                compacted = Math.max(compacted, Math.floor(action.share * modRevision));
                await subject.engine.compactStep(compacted, 1);
              } else if (compacted >= 0) {
                await subject.engine.compactStep(compacted, action.records);
              }
            }
            const interval = { start: bytes(from), end: bytes(to) };
            const compare = async (): Promise<void> => {
              for (let revision = Math.max(0, compacted); revision <= modRevision + 1; revision++) {
                const expected = naive.range(interval, revision);
                assert.deepEqual(await subject.range(interval, revision, limit), {
                  records: limit === 0 ? expected : expected.slice(0, limit),
                  count: expected.length,
                });
                assert.equal(await subject.count(interval, revision), expected.length);
                for (const key of keys.map(bytes)) {
                  const newest = naive.newest(key, revision);
                  assert.deepEqual(
                    await subject.at(key, revision),
                    newest?.tombstone === false ? newest : undefined,
                  );
                }
              }
            };
            await compare();
            if (compacted >= 0) {
              await subject.compactWhole(compacted, 2);
              naive.compact(compacted);
              await compare();
            }
            assert.deepEqual(await subject.records(0, modRevision), naive.log);
            assert.deepEqual(
              await subject.records(3, 5),
              naive.log.filter(({ modRevision: m }) => m >= 3 && m <= 5),
            );
            assert.equal((await subject.stats()).records, naive.log.length);
            assert.equal((await subject.stats()).liveKeys, naive.range(everything, modRevision).length);
            subjects.splice(subjects.indexOf(subject), 1);
            await subject.close();
          },
        ),
        { numRuns },
      );
    });
  });
}

/**
 * Generates the changes of one revision as pairs of a key and true for a put or false for a delete. Deleted
 * keys need not exist.
 */
function changesOf(keys: readonly string[]): fc.Arbitrary<[string, boolean][]> {
  return fc.array(fc.tuple(fc.constantFrom(...keys), fc.boolean()), { minLength: 1, maxLength: 4 });
}
