/** Tests everything that reads an archive, on chains whose points the test chooses. */

import assert from "node:assert/strict";
import { periodsOf } from "../../../../src/cli/archive/catalog.ts";
import {
  encodeEntries,
  newChainFolder,
  type ObjectName,
  type Point,
  parseChainFolder,
  sealObject,
} from "../../../../src/cli/archive/format.ts";
import {
  ChainReader,
  chooseChain,
  chooseNewest,
  highestRevision,
  newerDataWarnings,
  newestPoint,
  printStatus,
  readCatalog,
  type Target,
} from "../../../../src/cli/archive/index.ts";
import { expiredChains, removeChain } from "../../../../src/cli/archive/retention.ts";
import { collect, type Encryption, generateKeyPair } from "../../../../src/cli/archive/store/index.ts";
import { Output, type OutputFormat } from "../../../../src/cli/framework/output/output.ts";
import { type TimelineRecord, timelineReason } from "../../../../src/lib/timeline.ts";
import { MemoryStore } from "../../../support/archive/memory-store.ts";
import { timelineOf } from "../../../support/archive/timeline.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.parse("2026-01-01T00:00:00Z");
const latest: Target = { kind: "latest" };
const timeAt = (hours: number) => START_MS + hours * HOUR_MS;
const atHour = (hours: number): Target => ({ kind: "time", timeMs: timeAt(hours) });
const atRevision = (revision: number): Target => ({ kind: "revision", revision });

const original = timelineOf(1, timeAt(-100));
const wipedAt = (hours: number) => timelineOf(9, timeAt(hours));
/** Returns a timeline whose revisions exceed its indexes by 1,000 times `digit`. */
const restoredAt = (hours: number, digit: number, { id: parentId } = original, forkRevision = 20) =>
  timelineOf(digit, timeAt(hours), {
    reason: timelineReason.restore,
    firstRevision: 1_000 * digit + 1,
    parentId,
    forkRevision,
  });

/** A point. In a timeline that starts at revision 1, its revision equals its index. */
type Step = readonly [hours: number, index: number, term?: number];

describe("An archive", () => {
  let store: MemoryStore;
  let encryption: Encryption;
  beforeEach(() => {
    store = new MemoryStore();
    encryption = { kind: "plaintext" };
  });

  async function put(
    folder: string,
    name: ObjectName,
    previous: string,
    body: Uint8Array[] = [],
  ): Promise<string> {
    const { key, bytes, digest } = await sealObject({ folder, name, previous }, body, encryption);
    store.objects.set(key, bytes);
    return digest;
  }

  /** Stores a chain with a base at the first step and a segment up to each later index, and returns its id. */
  async function addChain(steps: readonly Step[], timeline = original): Promise<string> {
    const points = steps.map(
      ([hours, index, term = 2]): Point => ({
        index,
        term,
        revision: timeline.firstRevision - 1 + index,
        timeMs: timeAt(hours),
      }),
    );
    const folder = newChainFolder(timeline, points[0]!.timeMs);
    const secret = `the secret of ${folder.slice(-16)}`;
    let previous = secret;
    for (const number of [1, 2])
      previous = await put(folder, { kind: "part", number }, previous, [Buffer.from("base")]);
    await put(folder, { kind: "manifest", parts: 2, point: points[0]! }, previous);
    previous = secret;
    for (const [at, point] of points.entries()) {
      const firstIndex = (points[at - 1] ?? point).index + 1;
      if (firstIndex > point.index) continue;
      const entries = Array(point.index - firstIndex + 1).fill({
        ...point,
        type: 0,
        data: Buffer.from("entry"),
      });
      previous = await put(
        folder,
        { kind: "segment", firstIndex, lastIndex: point.index, point },
        previous,
        encodeEntries(entries),
      );
    }
    await put(folder, { kind: "head", lastIndex: points.at(-1)!.index, point: points.at(-1)! }, previous);
    return folder.slice(-16);
  }

  const addUsualChain = (timeline?: TimelineRecord) =>
    addChain(
      [
        [0, 10],
        [1, 20],
        [2, 30],
        [3, 40],
      ],
      timeline,
    );
  const keysOf = (id: string, kind: string) =>
    [...store.objects.keys()].filter((key) => key.includes(`${id}/${kind}`));
  const choose = async (target: Target, chainId?: string) =>
    chooseChain(await readCatalog(store), target, chainId);
  /** Returns the warnings for a restore that has reached the end of the chosen chain, or `revision`. */
  async function warningsFor(target: Target, chainId?: string): Promise<string[]> {
    const { chain } = await choose(target, chainId);
    const point = { ...chain.restorable.end, ...(target.kind === "revision" && target) };
    return newerDataWarnings(await readCatalog(store), chain, point);
  }
  const chosenId = async (target: Target, chainId?: string) => (await choose(target, chainId)).chain.id;

  /** Stores a chain of one hour and ten entries. */
  const addHour = (hours: number, index: number, timeline: TimelineRecord) =>
    addChain(
      [
        [hours, index],
        [hours + 1, index + 10],
      ],
      timeline,
    );

  /** Reads a whole chain, and returns the number of its entries. */
  async function read(target = latest, identities: string[] = []): Promise<number> {
    const reader = new ChainReader({ store, chain: (await choose(target)).chain, identities });
    assert.equal((await collect(reader.base())).toString(), "basebase");
    let count = 0;
    for await (const event of reader.log()) if (event.kind === "entries") count += event.entries.length;
    return count;
  }

  it("ignores names with an impossible time or number", async () => {
    const id = await addUsualChain();
    const before = await readCatalog(store);
    const head = keysOf(id, "head")[0]!;
    for (const key of [
      head.replace(/^v2-\d{8}/, "v2-99999999"),
      head.replace(/\d{8}(T[\d.]+Z-r40)/, "99999999$1"),
      head.replace("-r40-", `-r${"9".repeat(20)}-`),
    ])
      store.objects.set(key, store.objects.get(head)!);
    assert.deepEqual(await readCatalog(store), before);
  });

  it("has the record of a chain's timeline in the name of its folder", () => {
    for (const reason of Object.values(timelineReason))
      for (const timeline of [
        { ...original, reason },
        { ...restoredAt(4, 2), reason },
      ])
        assert.deepEqual(parseChainFolder(newChainFolder(timeline, START_MS))?.timeline, timeline);
  });

  it("has a highest revision only among the names that the key confirms", async () => {
    const [key, other] = [await generateKeyPair(), await generateKeyPair()];
    encryption = { kind: "age", recipients: [key.recipient] };
    const head = keysOf(await addUsualChain(), "head")[0]!;
    store.objects.set(head.replace("-r40-", "-r77777-"), store.objects.get(head)!);
    encryption = { kind: "age", recipients: [other.recipient] };
    await addHour(4, 20, restoredAt(4, 2));
    await addHour(6, 20, { ...wipedAt(6), firstRevision: 2 ** 52 });
    for (const [identities, expected] of [
      [[key.identity], 40],
      [[key.identity, other.identity], 2_030],
    ] as const) {
      const ignored: number[] = [];
      const onIgnored = (revision: number) => ignored.push(revision);
      assert.equal(
        await highestRevision(await readCatalog(store), { store, identities }, onIgnored),
        expected,
      );
      assert.deepEqual(ignored, [77_777]);
    }
  });

  describe("that is damaged", () => {
    const objects = [
      ["part", 0],
      ["part", 1],
      ["manifest", 0],
      ["segment", 0],
      ["segment", 1],
      ["segment", 2],
    ] as const;
    const damages: Record<string, (key: string) => unknown> = {
      missing: (key) => store.objects.delete(key),
      truncated: (key) => store.objects.set(key, store.objects.get(key)!.subarray(0, -1)),
      corrupt: (key) => (store.objects.get(key)![30]! ^= 1),
    };
    for (const [damage, cause] of Object.entries(damages)) {
      it(`fails to restore the latest point if any object is ${damage}`, async () => {
        for (const [kind, at] of objects) {
          store = new MemoryStore();
          const id = await addUsualChain();
          assert.equal(await read(), 30);
          cause(keysOf(id, kind)[at]!);
          await assert.rejects(
            read(),
            { name: "StorageFailure", message: new RegExp(damage) },
            `${kind} ${at}`,
          );
        }
      });
    }

    it("detects objects that are swapped or come from another chain, even if their names get the right sizes", async () => {
      for (const isForeign of [false, true]) {
        for (const [at, [kind, number]] of objects.entries()) {
          store = new MemoryStore();
          const other = await addUsualChain();
          const id = isForeign ? await addUsualChain() : other;
          const [otherKind, otherNumber] = objects[isForeign ? at : (at + 1) % objects.length]!;
          const bytes = store.objects.get(keysOf(other, otherKind)[otherNumber]!)!;
          if (isForeign) for (const key of keysOf(other, "")) store.objects.delete(key);
          const key = keysOf(id, kind)[number]!;
          store.objects.delete(key);
          store.objects.set(key.replace(/\d+b\.gz$/, `${bytes.length}b.gz`), bytes);
          await assert.rejects(read(), /is a foreign object: it was written as/);
        }
      }
    });

    it("detects a segment with the right name that does not link to its predecessor", async () => {
      await addUsualChain();
      const { folder, restorable } = (await choose(latest)).chain;
      const segment = restorable.segments[1]!;
      store.objects.delete(segment.key);
      await put(
        folder,
        segment,
        "0".repeat(64),
        encodeEntries(Array(10).fill({ ...segment.point, type: 0, data: Buffer.alloc(1) })),
      );
      await assert.rejects(read(), /does not follow the object before it/);
    });

    it("rejects a log that was written without the secret of its base", async () => {
      const id = await addUsualChain();
      const { folder, restorable } = (await choose(latest)).chain;
      const segment = restorable.segments[0]!;
      const entries = encodeEntries(Array(10).fill({ ...segment.point, type: 0, data: Buffer.alloc(1) }));
      for (const guess of ["", "another secret"]) {
        for (const key of [...keysOf(id, "segment"), ...keysOf(id, "head")]) store.objects.delete(key);
        await put(folder, segment, guess, entries);
        await assert.rejects(read(), {
          name: "StorageFailure",
          message: /does not follow the object before it/,
        });
      }
    });

    it("rejects a base that was written without the secret of its log", async () => {
      const id = await addUsualChain();
      const { folder, restorable } = (await choose(latest)).chain;
      for (const key of [...keysOf(id, "part"), ...keysOf(id, "manifest")]) store.objects.delete(key);
      let previous = "another secret";
      for (const part of restorable.parts)
        previous = await put(folder, part, previous, [Buffer.from("base")]);
      await put(folder, restorable.manifest, previous);
      await assert.rejects(read(), /segment-.* does not follow the object before it/);
    });

    it("names the last intact point if the last segment is missing, and restores that point on request", async () => {
      store.objects.delete(keysOf(await addUsualChain(), "segment")[2]!);
      await assert.rejects(
        read(),
        /entries 31 to 40 are missing; the nearest earlier point is revision 30 at 2026-01-01T02/,
      );
      assert.equal(await read(atRevision(30)), 20);
    });

    it("does not fall back to an older chain that ends earlier, but to one that has the same entries", async () => {
      await addChain([
        [0, 10],
        [1, 20],
      ]);
      const newer = await addChain([
        [1, 20],
        [2, 30],
      ]);
      for (const kind of ["manifest", "head"]) {
        store.objects.delete(keysOf(newer, kind)[0]!);
        await assert.rejects(
          choose(latest),
          /its manifest is missing; the nearest earlier point is revision 20/,
        );
      }
      const complete = await addChain([
        [0.5, 15],
        [2, 30],
      ]);
      assert.equal(await chosenId(latest), complete);
    });

    it("tolerates a head that is replaced after the listing, but no other object that disappears", async () => {
      const id = await addUsualChain();
      for (const kind of ["head", "segment"]) {
        store.faultOf = ({ key }) => void (key.includes(`${id}/${kind}`) && store.objects.delete(key));
        if (kind === "head") assert.equal(await read(), 30);
        else await assert.rejects(read(), /segment-.* is missing/);
      }
    });

    it("rejects a wrong key", async () => {
      const [key, other] = [await generateKeyPair(), await generateKeyPair()];
      encryption = { kind: "age", recipients: [key.recipient] };
      await addUsualChain();
      assert.equal(await read(latest, [key.identity]), 30);
      await assert.rejects(read(latest, [other.identity]), /the key is wrong/);
    });

    it("rejects a later format version, unless another chain is chosen", async () => {
      const id = await addUsualChain();
      store.objects.set(`${newChainFolder(original, timeAt(4)).replace("v2", "v3")}/new`, Buffer.alloc(1));
      await assert.rejects(choose(latest), /archive format 3/);
      assert.equal(await chosenId(latest, id), id);
    });
  });

  describe("with several chains", () => {
    it("chooses the newest base before the target, and rejects a target in a gap", async () => {
      const first = await addUsualChain();
      const second = await addChain([
        [2.5, 35],
        [4, 50],
      ]);
      const third = await addChain([
        [6, 70],
        [7, 80],
      ]);
      const targets = [atHour(2), atRevision(34), atHour(2.5), atRevision(50), atRevision(70), latest];
      assert.deepEqual(await Promise.all(targets.map((target) => chosenId(target))), [
        first,
        first,
        second,
        second,
        third,
        third,
      ]);
      for (const target of [atHour(5), atRevision(60)])
        await assert.rejects(
          choose(target),
          /in a gap .* earlier point is revision 50 .* later point is revision 70/,
        );
      await assert.rejects(choose(atHour(-1)), /before the start/);
      await assert.rejects(choose(atRevision(81)), /after the end/);
      await assert.rejects(choose(latest, "abc"), /has no chain abc/);
    });

    it("has no gap between two chains if the log did not grow", async () => {
      await addUsualChain();
      const id = await addChain([
        [5, 40],
        [6, 50],
      ]);
      assert.equal(periodsOf((await readCatalog(store)).timelines[0]!).length, 1);
      const { chain, target } = await choose(atHour(4));
      assert.deepEqual([chain.id, target], [id, atRevision(40)]);
    });

    it("warns of a newer base that is incomplete", async () => {
      await addUsualChain();
      await put(newChainFolder(original, timeAt(4)), { kind: "part", number: 1 }, "");
      assert.match((await warningsFor(latest)).join(), /04:00:00Z is newer, but incomplete/);
    });

    it("finds a time before a short period in which the clock was behind, and rejects one that the period hides", async () => {
      const first = await addChain([
        [10, 10],
        [11, 20],
        [12, 30],
        [4, 40],
      ]);
      await addChain([
        [4, 40],
        [4.01, 50],
        [12.2, 60],
      ]);
      const last = await addChain([
        [12.2, 60],
        [13, 70],
      ]);
      assert.deepEqual([await chosenId(atHour(11.5)), await chosenId(atHour(12.5))], [first, last]);
      await assert.rejects(choose(atHour(12.1)), /ambiguous: after revision 30 .* went back/);
    });

    it("passes the points of later chains to the replay if the clock was ahead and then corrected", async () => {
      await addChain([
        [10, 10],
        [11, 20],
        [19, 30],
      ]);
      await addChain([
        [19, 30],
        [11.1, 40],
      ]);
      const last = await addChain([
        [11.1, 40],
        [13, 50],
      ]);
      const { target } = await choose(atHour(12));
      assert.equal(target.kind === "time" && target.returns?.[0]?.index, 40);
      assert.deepEqual((await choose(atHour(12), last)).target, atHour(12));
    });

    it("needs --chain if a clone of a member has written the same timeline", async () => {
      const id = await addUsualChain();
      await addChain([
        [1, 21, 3],
        [2, 90, 3],
      ]);
      await assert.rejects(choose(latest), /two clusters with one timeline/);
      assert.equal(await chosenId(latest, id), id);
    });

    for (const [which, steps] of Object.entries<Step[]>({
      "has a longer log": [
        [1, 21],
        [2, 90],
      ],
      "has a shorter log": [
        [1, 21],
        [3, 22],
      ],
      "has overtaken an original that was lost": [
        [1, 21],
        [2.5, 25],
        [9, 90],
      ],
    }))
      it(`needs --chain if a clone in the same term ${which}`, async () => {
        const id = await addUsualChain();
        await addChain(steps);
        for (const target of [latest, atHour(1.5), atRevision(22)])
          await assert.rejects(choose(target), /two clusters with one timeline/);
        assert.equal(await chosenId(latest, id), id);
      });

    it("needs --chain if a clone has written while its original was idle", async () => {
      await addChain([
        [0, 10],
        [3, 10],
      ]);
      await addChain([
        [1, 12],
        [2, 20],
      ]);
      await assert.rejects(choose(latest), /two clusters with one timeline/);
    });

    it("remains one timeline if the clock jumps back", async () => {
      await addChain([
        [100, 10],
        [101, 20],
      ]);
      await addChain([
        [101, 20],
        [102, 30],
        [1, 40],
      ]);
      const id = await addChain([
        [0.99, 39],
        [2, 50],
      ]);
      assert.equal(await chosenId(latest), id);
    });
  });

  describe("with several timelines", () => {
    it("restores the latest point from the newest timeline, although its log is shorter", async () => {
      await addUsualChain();
      await addHour(4, 20, restoredAt(4, 2));
      const timeline = restoredAt(6, 3, original, 10);
      const chainId = await addHour(6, 10, timeline);
      assert.equal(await chosenId(latest), chainId);
      assert.deepEqual(await warningsFor(latest), []);
      const point = { index: 20, term: 2, revision: 3_020, timeMs: timeAt(7) };
      assert.deepEqual(newestPoint(await readCatalog(store)), { ...point, timeline, chainId });
    });

    it("does not fall back to an earlier timeline if the newest is damaged", async () => {
      await addUsualChain();
      store.objects.delete(keysOf(await addHour(4, 20, restoredAt(4, 2)), "manifest")[0]!);
      await assert.rejects(choose(latest), /its manifest is missing/);
    });

    it("restores a time or a revision from the timeline that has it, and none between two timelines", async () => {
      const old = await addUsualChain();
      const next = await addHour(4, 20, restoredAt(4, 2));
      const targets = [atHour(2.5), atRevision(35), atHour(4.5), atRevision(2_025)];
      assert.deepEqual(await Promise.all(targets.map((target) => chosenId(target))), [old, old, next, next]);
      for (const target of [atHour(3.5), atRevision(50)])
        await assert.rejects(choose(target), /in a gap .* revision 40 .* revision 2020/);
    });

    it("needs --chain for a revision only if two timelines have used it after their fork", async () => {
      const old = await addUsualChain();
      const next = await addHour(4, 20, { ...restoredAt(4, 2), firstRevision: 1 });
      await assert.rejects(choose(atRevision(21)), {
        message: /revision 21 in 2 timelines/,
        hint: new RegExp(`--chain ${old}.*--chain ${next}`),
      });
      assert.deepEqual([await chosenId(atRevision(20)), await chosenId(atRevision(21), next)], [old, next]);
    });

    it("needs --chain for the latest point while the newest timeline descends from a later bootstrap", async () => {
      const old = await addUsualChain();
      const empty = await addHour(4, 1, wipedAt(4));
      await assert.rejects(choose(latest), {
        message: /the newest descends from an empty cluster/,
        hint: new RegExp(`--chain ${old} .* revision 40 .*--chain ${empty} `),
      });
      assert.equal(await chosenId(latest, old), old);
      assert.equal(chooseNewest(await readCatalog(store)).chain.id, empty);
      await addHour(5, 1, { ...restoredAt(5, 7), parentId: wipedAt(4).id });
      await assert.rejects(choose(latest), /the newest descends from an empty cluster/);
      const restored = await addHour(6, 40, restoredAt(6, 2));
      assert.equal(await chosenId(latest), restored);
    });

    it("needs --chain for the latest point if an earlier timeline went on after the newest had ended", async () => {
      await addUsualChain();
      const abandoned = await addHour(4, 20, restoredAt(4, 2));
      const resumed = await addChain([
        [6, 50],
        [7, 60],
      ]);
      await assert.rejects(choose(latest), {
        message: /an earlier one was still in use after the newest had begun/,
        hint: new RegExp(`--chain ${resumed} .*--chain ${abandoned} `),
      });
      const restored = await addHour(8, 60, restoredAt(8, 6));
      assert.equal(await chosenId(latest), restored);
    });

    it("needs --chain for the latest point and for a later time if a copy has outlasted its original", async () => {
      const old = await addUsualChain();
      const copy = await addHour(2.5, 20, restoredAt(2.5, 2));
      for (const target of [latest, atHour(2.75), atHour(3.25)])
        await assert.rejects(choose(target), { hint: new RegExp(`--chain ${old} .*--chain ${copy} `) });
      assert.deepEqual([await chosenId(atHour(2)), await chosenId(latest, old)], [old, old]);
    });

    it("calls another timeline newer only if it contains the restored point", async () => {
      const old = await addUsualChain();
      await addHour(4, 20, restoredAt(4, 2));
      assert.match((await warningsFor(atRevision(20))).at(-1)!, /has newer data, .* timeline 2{16} /);
      assert.match(
        (await warningsFor(latest, old)).join(),
        /has diverged data, .* revision 20 of timeline 1{16}, and each has writes that the other lacks/,
      );
    });

    it("warns of a later point, of a newer timeline, and of an older one that was written later", async () => {
      const old = await addUsualChain();
      assert.match((await warningsFor(atRevision(30))).join(), /up to revision 40 .* the same timeline$/);
      const next = await addHour(4, 20, restoredAt(4, 2));
      assert.match((await warningsFor(latest, old)).join(), /^[^,]*, up to revision 2030 .* timeline 2{16} /);
      await addHour(8, 40, original);
      assert.match((await warningsFor(latest, next)).join(), /up to revision 50 .* timeline 1{16} /);
    });
  });

  describe("under retention", () => {
    /** Stores one chain that starts at each of the hours and lasts until the next, and returns their ids. */
    async function addChains(hours: readonly number[], timeline = original): Promise<string[]> {
      const ids = [];
      for (const [at, start] of hours.entries())
        ids.push(
          await addChain(
            [
              [start, 100 + 10 * at],
              [hours[at + 1] ?? start + 1, 110 + 10 * at],
            ],
            timeline,
          ),
        );
      return ids;
    }

    async function expiredIds(ownId: string, nowHours: number, keepHours = 12): Promise<string[]> {
      const catalog = await readCatalog(store);
      const { folder } = catalog.chains.find(({ id }) => id === ownId)!;
      const policy = {
        folder,
        keepMs: keepHours * HOUR_MS,
        baseEveryMs: 6 * HOUR_MS,
        nowMs: timeAt(nowHours),
      };
      return expiredChains(catalog, policy).map(({ id }) => id);
    }

    it("loses only the chains that ended before --keep", async () => {
      const ids = await addChains([0, 6, 12, 18, 24]);
      assert.deepEqual(await expiredIds(ids[4]!, 25), ids.slice(0, 2));
      assert.deepEqual(await expiredIds(ids[4]!, 25, 0), ids.slice(0, 4));
      assert.deepEqual(await expiredIds(ids[1]!, 25, 0), ids.slice(0, 1));
    });

    it("loses nothing more if the archiver's clock or all clocks jump forward", async () => {
      const ids = await addChains([0, 6, 12, 9_000]);
      assert.deepEqual(await expiredIds(ids[2]!, 9_001), []);
      assert.deepEqual(await expiredIds(ids[3]!, 9_001), []);
      assert.deepEqual(await expiredIds(ids[1]!, 9_001), []);
    });

    it("loses nothing while the archiver's own chain is damaged", async () => {
      const ids = await addChains([0, 6, 12, 18, 24]);
      store.objects.delete(keysOf(ids[4]!, "segment")[0]!);
      assert.deepEqual(await expiredIds(ids[4]!, 25), []);
    });

    it("loses the chains of an earlier timeline, but its end only once --keep has passed since it ended", async () => {
      const old = [await addHour(-40, 200, original), await addHour(-34, 210, original)];
      const ids = await addChains([0, 6, 12], restoredAt(0, 2));
      assert.deepEqual(await expiredIds(ids[1]!, 11), []);
      assert.deepEqual(await expiredIds(ids[1]!, 12, 12), old);
    });

    it("keeps the end of a timeline that a bootstrap follows, until that timeline is lost too", async () => {
      const old = await addChains([-12, -6]);
      const empty = await addChains([0, 6, 12, 18], wipedAt(0));
      assert.deepEqual(await expiredIds(empty[3]!, 19), [old[0], empty[0]]);
      const ids = await addChains([24, 30, 36], restoredAt(24, 2));
      assert.deepEqual(await expiredIds(ids[2]!, 37), [old[0], ...empty]);
      for (const id of empty) for (const key of keysOf(id, "")) store.objects.delete(key);
      assert.deepEqual(await expiredIds(ids[2]!, 37), old);
    });

    it("loses no chain of a newer timeline to the archiver of an older one", async () => {
      await addHour(-40, 20, restoredAt(-40, 2));
      const ids = await addChains([0, 6, 12, 18]);
      assert.deepEqual(await expiredIds(ids[3]!, 19), [ids[0]]);
    });

    it("loses no chain of an original to the archiver of its copy", async () => {
      await addChains([-12, -6, 0]);
      const ids = await addChains([0, 6, 12, 18, 24], restoredAt(0, 2));
      assert.deepEqual(await expiredIds(ids[4]!, 25), ids.slice(0, 2));
    });

    it("loses an unfinished base after a day", async () => {
      const folders = [-30, -1].map((hours) => newChainFolder(original, timeAt(hours)));
      for (const folder of folders) await put(folder, { kind: "part", number: 1 }, "");
      assert.deepEqual(await expiredIds((await addChains([0]))[0]!, 1), [folders[0]!.slice(-16)]);
    });

    it("is never damaged by an interrupted removal, which is completed later and touches no other object", async () => {
      const ids = await addChains([0, 6, 12, 18]);
      const unrelated = ["notes.txt", keysOf(ids[0]!, "part")[0]!.replace("part", "copy-of-part")];
      for (const key of unrelated) store.objects.set(key, Buffer.alloc(1));
      while (keysOf(ids[0]!, "").length > 1) {
        assert.deepEqual(await expiredIds(ids[3]!, 19), [ids[0]]);
        let deletions = 0;
        store.faultOf = ({ kind }) => (kind === "delete" && ++deletions > 1 ? "unavailable" : undefined);
        const { chains } = await readCatalog(store);
        assert.ok(chains.every(({ damage }) => damage === undefined));
        await removeChain(store, chains[0]!.objects, new AbortController().signal).catch(() => undefined);
      }
      assert.ok(unrelated.every((key) => store.objects.has(key)));
    });
  });

  describe("in archive status", () => {
    async function status(nowHours: number, format: OutputFormat = "simple") {
      const chunks: unknown[] = [];
      const stdout = { write: (chunk: string | Uint8Array) => chunks.push(chunk) > 0 };
      const out = new Output({ format, isColored: false, isQuiet: false }, stdout, stdout);
      const options = { nowMs: timeAt(nowHours), ageMsMax: 60_000 };
      const exitCode = await printStatus(out, await readCatalog(store), options).then(
        () => 0,
        (error) => error.exitCode,
      );
      return { text: chunks.join(""), exitCode };
    }

    it("shows a bar with the periods and gaps", async () => {
      await addUsualChain();
      await addChain([
        [6, 70],
        [9, 80],
      ]);
      const { text, exitCode } = await status(9);
      assert.deepEqual(text.split("\n").slice(0, 5), [
        "Timeline 1111111111111111 (bootstrap at 2025-12-27T20:00:00Z)",
        `2026-01-01T00:00:00Z ${"█".repeat(12)}▒${"·".repeat(11)}▒${"█".repeat(11)} now`,
        "  2026-01-01T00:00:00Z to 2026-01-01T03:00:00Z  revisions 10 to 40",
        "  gap of 3h",
        "  2026-01-01T06:00:00Z to 2026-01-01T09:00:00Z  revisions 70 to 80",
      ]);
      assert.equal(exitCode, 0);
    });

    it("shows milliseconds if a period contains no whole second", async () => {
      // The period is from 0.5 to 0.75 seconds after the start.
      await addChain([
        [0.5 / 3_600, 10],
        [0.75 / 3_600, 20],
      ]);
      const { text } = await status(0);
      assert.match(text, /^ {2}2026-01-01T00:00:00.500Z to 2026-01-01T00:00:00.750Z {2}revisions 10 to 20$/m);
    });

    it("shows where each timeline forked, and judges its age by the newest", async () => {
      await addUsualChain();
      await addHour(4, 20, restoredAt(4, 2));
      const { text, exitCode } = await status(5);
      assert.match(text, /^Timeline 2{16} \(restore at 2026-01-01T04:00:00Z, from 1{16} at revision 20\)$/m);
      assert.equal(exitCode, 0);
      const { newest, timelines } = JSON.parse((await status(5, "json")).text);
      assert.deepEqual([newest.revision, newest.index, newest.term], [2_030, 30, 2]);
      assert.deepEqual([timelines[1].parentId, timelines[1].forkRevision], [original.id, 20]);
    });

    it("judges its age by the original once a copy has ended", async () => {
      await addUsualChain();
      await addHour(1, 20, restoredAt(1, 2));
      assert.equal((await status(3)).exitCode, 0);
    });

    it("rounds a start up to a time that can be restored, as does the error for an earlier time", async () => {
      await addChain([
        [260 / HOUR_MS, 10],
        [1, 20],
      ]);
      assert.doesNotMatch((await status(1)).text, /T00:00:00Z/);
      await assert.rejects(choose(atHour(0)), /later point is revision 10 at 2026-01-01T00:00:01Z/);
    });

    it("is reported as empty, current, stale, ahead of the clock or damaged, without reading an object", async () => {
      const outcome = async (nowHours: number) => {
        const { text, exitCode } = await status(nowHours, "json");
        return `${JSON.parse(text).status} ${exitCode}`;
      };
      assert.equal(await outcome(3), "empty 3");
      const id = await addUsualChain();
      assert.deepEqual(
        [await outcome(3), await outcome(3.1), await outcome(2)],
        ["ok 0", "stale 6", "stale 6"],
      );
      store.objects.delete(keysOf(id, "segment")[2]!);
      assert.equal(await outcome(3), "damaged 74");
      assert.ok(store.operations.every(({ kind }) => kind === "list"));
    });
  });
});
