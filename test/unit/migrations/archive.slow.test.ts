import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Writable } from "node:stream";
import { gapsOf } from "../../../src/cli/archive/catalog.ts";
import { encodeEntries, type ObjectName, sealObject } from "../../../src/cli/archive/format.ts";
import {
  chainSource,
  chooseChain,
  isRestorable,
  printStatus,
  readCatalog,
  type Target,
} from "../../../src/cli/archive/index.ts";
import { expiredChains } from "../../../src/cli/archive/retention.ts";
import { Output } from "../../../src/cli/framework/output/output.ts";
import { createDirectoryDurably, readWhole, writeAtomically } from "../../../src/lib/fs/file-operations.ts";
import { digestOf, earlierTimeline } from "../../../src/migrations/fingerprint.ts";
import { upgradeSpool } from "../../../src/migrations/tools/spool.ts";
import type { ReplayOptions } from "../../../src/server/backup/replay/replay-archive.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { MemoryStore } from "../../support/archive/memory-store.ts";
import { replay } from "../../support/archive/recording.ts";
import { settleIo, until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Fixture, filesIn } from "../cli/archive/archiver-fixture.ts";

const latest: Target = { kind: "latest" };
const shortHash = (content: string | Buffer): string =>
  createHash("sha256").update(content).digest("hex").slice(0, 12);

/** The release 23672d8c wrote both archives of one cluster. Its survivor had revision 5, and the lost member had reached 25. */
describe("An archive from before timelines, with a forced recovery", () => {
  function storeOf(name: "spanning" | "forked"): MemoryStore {
    const path = join(import.meta.dirname, "inputs/forced-recovery.json");
    const store = new MemoryStore();
    for (const [key, text] of Object.entries<string>(JSON.parse(readFileSync(path, "utf8"))[name]))
      store.objects.set(key, Buffer.from(text, "base64"));
    return store;
  }

  async function restored(store: MemoryStore, wanted: Target, options: Partial<ReplayOptions> = {}) {
    const { chain, target } = chooseChain(await readCatalog(store), wanted);
    const source = chainSource({ store, chain, identities: [] });
    return await replay(source, target, ({ point, state }) => [point.revision, state.timelines.id], options);
  }
  const id = "437e198507c30000";

  it("restores the points on both sides of the bump in one chain, in the timeline of its folder", async () => {
    const store = storeOf("spanning");
    for (const revision of [2, 5, 1_000_000_005, 1_000_000_007])
      assert.deepEqual(await restored(store, { kind: "revision", revision }), [revision, id]);
    const timeMs = Date.parse("2027-01-08T11:24:10Z");
    assert.deepEqual(await restored(store, { kind: "time", timeMs }), [5, id]);
    assert.deepEqual(await restored(store, latest), [1_000_000_009, id]);
    await assert.rejects(restored(store, { kind: "revision", revision: 6 }), /from 5 to 1000000005/);
  });

  it("applies the bump on RocksDB", async function () {
    skipIf(this, rocksSkipReason);
    const scratchParent = mkdtempSync(join(tmpdir(), "metastore-replay-"));
    const restoring = restored(storeOf("spanning"), latest, { scratchParent, memoryBytes: 1 });
    const result = await restoring.finally(() => rmSync(scratchParent, { recursive: true }));
    assert.deepEqual(result, [1_000_000_009, id]);
  });

  it("puts a chain with lost writes into a parent timeline", async () => {
    const store = storeOf("forked");
    const [parent, child] = (await readCatalog(store)).timelines.map(([chain]) => chain!.timeline);
    assert.deepEqual([child?.id, child?.parentId], [id, parent?.id]);
    assert.equal((await restored(store, latest))[0], 1_000_000_009);
    assert.equal((await restored(store, { kind: "revision", revision: 25 }))[0], 25);
  });
});

describe("Archiver after an upgrade", () => {
  const fingerprint = "51-a";
  const { id } = earlierTimeline(digestOf(fingerprint), 0);
  const time = "19700101T000000.000Z";
  const layouts = [
    { name: "a fingerprint", part: digestOf(fingerprint), position: { fingerprint } },
    { name: "a history", part: `h${id}-bootstrap-${time}-r1-p-f0`, position: { historyId: id } },
    { name: "a timeline", part: `tl${id}-bootstrap-${time}-r1-p-f0`, position: { timelineId: id } },
  ];
  let fixture: Fixture;
  beforeEach(() => {
    fixture = new Fixture();
    fixture.cluster.timeline = earlierTimeline(digestOf(fingerprint), 0);
  });

  /** Stores a base of format 1, and returns a disk whose spool has the segment that follows it. */
  async function earlierChain({ part, position }: (typeof layouts)[number]): Promise<SimFs> {
    const { store, cluster, clock } = fixture;
    const start = new Date(clock.wallMs()).toISOString().replace(/[-:]/g, "");
    const folder = `v1-${start}-${part}-${"a".repeat(16)}`;
    const pointAt = (index: number) => ({ index, term: 2, revision: index, timeMs: clock.wallMs() });
    const seal = (name: ObjectName, previous: string, body: Uint8Array[]) =>
      sealObject({ folder, name, previous }, body, { kind: "plaintext" });
    const base = await seal({ kind: "part", number: 1 }, "", [cluster.baseAt(1)]);
    const manifest = await seal({ kind: "manifest", parts: 1, point: pointAt(1) }, base.digest, []);
    for (const { key, bytes } of [base, manifest]) store.objects.set(key, bytes);
    cluster.write(2);
    const name = { kind: "segment", firstIndex: 2, lastIndex: 3, point: pointAt(3) } as const;
    const { key, bytes, digest } = await seal(name, "", encodeEntries(cluster.log.slice(1)));
    const state = {
      position: { ...position, index: 3, term: 2, entryHash: "" },
      point: pointAt(3),
      previous: digest,
      replayBytes: 0,
      ...("timelineId" in position && { timelineSecret: "secret" }),
    };
    const fs = new SimFs({ seed: 1 });
    const path = `/spool/${shortHash(store.url)}.${shortHash("")}.${folder}`;
    await createDirectoryDurably(fs, path);
    await writeAtomically(fs, `${path}/${key.split("/")[1]}.${shortHash(bytes)}`, bytes);
    for (const [file, json] of Object.entries({ state: JSON.stringify(state), base: "5000" }))
      await writeAtomically(fs, `${path}/${file}`, Buffer.from(`${shortHash(json)}\n${json}\n`));
    cluster.write(5);
    return fs;
  }

  for (const layout of layouts) {
    it(`uploads a spool with ${layout.name}, leaves no gap before a new chain, and lets the old one expire`, async () => {
      const process = fixture.start({ fs: await earlierChain(layout) });
      await fixture.until(async () => {
        const files = await filesIn(process.fs).catch(() => []);
        return files.length > 0 && !files.some((path) => path.includes(".v1-"));
      });
      await process.stop();
      const catalog = await readCatalog(fixture.store);
      const [earlier, own] = catalog.chains.filter(isRestorable);
      assert.deepEqual([earlier?.version, own?.version, catalog.timelines.length], [1, 2, 1]);
      assert.deepEqual(gapsOf(catalog), []);
      await fixture.assertReachesEnd(earlier!);
      const policy = { folder: own!.folder, baseEveryMs: 1e12, nowMs: 1e15 };
      assert.deepEqual(expiredChains(catalog, { ...policy, keepMs: 1e12 }), []);
      const later = { ...own!.restorable, end: { ...own!.restorable.end, timeMs: own!.startMs + 1e12 } };
      const chains = [earlier!, { ...own!, restorable: later }];
      const expired = expiredChains({ ...catalog, chains, timelines: [chains] }, { ...policy, keepMs: 1e9 });
      assert.deepEqual(expired, [earlier]);
    });
  }

  it("reports no gap while a chain without a secret catches up with the new base", async () => {
    fixture.cluster.hasSecret = false;
    const process = fixture.start({ fs: await earlierChain(layouts[1]!) });
    // The clock stands still until then, so the old chain has stored nothing beyond its spool.
    await until(() => process.lines.some((line) => line.startsWith("stored the base")), "a new base");
    await settleIo();
    await fixture.untilArchived();
    await process.stop();
    assert.equal(await process.metric("gaps"), 0);
  });

  it("converts a spool to the same files after a crash at any step", async () => {
    const original = await earlierChain(layouts[0]!);
    async function converted(fs: SimFs): Promise<string[]> {
      await upgradeSpool(fs, "/spool");
      const paths = (await filesIn(fs)).sort();
      return await Promise.all(paths.map(async (path) => `${path} ${shortHash(await readWhole(fs, path))}`));
    }
    const intact = original.reboot("clean", { seed: 1 });
    await upgradeSpool(intact, "/spool");
    const steps = intact.operations;
    const expected = await converted(intact);
    assert.ok(steps > 3);
    for (let crashAt = 1; crashAt < steps; crashAt++) {
      const fs = original.reboot("clean", { seed: crashAt, crashAt });
      await Promise.race([upgradeSpool(fs, "/spool"), fs.crashed]);
      assert.deepEqual(await converted(fs.reboot("torn", { seed: crashAt })), expected);
    }
  });

  it("neither writes nor accepts a bridge in a timeline without a secret", async () => {
    const { cluster, store } = fixture;
    cluster.hasSecret = false;
    const first = fixture.start();
    await fixture.until(() => fixture.keys("head").length > 0);
    first.fs.crash();
    cluster.write(3);
    const second = fixture.start();
    await fixture.until(async () => (await second.metric("gaps")) === 1);
    await second.stop();
    assert.deepEqual(fixture.keys("bridge"), []);
    const [{ timeline, after }] = gapsOf(await readCatalog(store)) as [ReturnType<typeof gapsOf>[number]];
    const name = { kind: "bridge", firstIndex: 2, lastIndex: 4, point: after } as const;
    const place = { folder: timeline[0]!.folder, name, previous: "" };
    const forged = await sealObject(place, encodeEntries(cluster.log.slice(1)), { kind: "plaintext" });
    store.objects.set(forged.key, forged.bytes);
    const [chain] = (await readCatalog(store)).chains.filter(isRestorable);
    await assert.rejects(fixture.assertReachesEnd(chain!), /bridge-.* does not follow/);
  });

  it("exits, and keeps the files, if the spool has a later format", async () => {
    const fs = new SimFs({ seed: 1 });
    await createDirectoryDurably(fs, "/spool/s2.chain");
    await assert.rejects(fixture.start({ fs }).result, /s2\.chain has spool format 2/);
    assert.deepEqual(await fs.readDirectory("/spool"), ["s2.chain"]);
  });
});

describe("An archive with a chain that this release cannot read", () => {
  for (const [folder, message] of [
    ["v3-of-any-form", /has archive format 3/],
    ["v2-20260101T000000.000Z-renamed", /not valid in archive format 2/],
  ] as const) {
    it(`does not look empty if it has only ${folder}`, async () => {
      const store = new MemoryStore();
      store.objects.set(`${folder}/object`, Buffer.alloc(1));
      const catalog = await readCatalog(store);
      assert.throws(() => chooseChain(catalog, latest), message);
      const sink = new Writable({ write: (_chunk, _encoding, done) => done() });
      const out = new Output({ format: "simple", isColored: false, isQuiet: true }, sink, sink);
      await assert.rejects(printStatus(out, catalog, { nowMs: 0, ageMsMax: 1 }), message);
    });
  }
});
