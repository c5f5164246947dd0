/** Interrupts the migration of a data directory at every step. `METASTORE_FULL=1` does that for every release and engine. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SystemClock } from "../../../src/lib/clock.ts";
import { type Fs, NodeFs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { openEarlierMember } from "../../../src/migrations/member/index.ts";
import { createMemberState, createStartContext, openMember } from "../../../src/server/bootstrap/index.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { replayLog } from "../../../src/server/node/index.ts";
import type { StateMachine } from "../../../src/server/state/index.ts";
import { DataDir, inspectWal, pathsIn, WalDir } from "../../../src/server/storage/index.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { expectedOf, filesIn, type Release, unpackRelease } from "../../support/fixtures/release/fixtures.ts";

const beforeTimelines = ["a3c0083", "c14bfddb", "517ddc7b", "23672d8c"] as const;
const isFull = process.env["METASTORE_FULL"] === "1";
const clock = new SystemClock();
const log = Object.assign(Object.create(silentLogger), { forModule: () => silentLogger });

interface Place {
  readonly dataDir: string;
  readonly engine: "memory" | "rocksdb";
  readonly walDir?: string;
}

/** Opens a member's storage as a start does. Returns its Raft state, and what it has after its whole log. */
async function start(fs: Fs, place: Place, queryMembers = () => Promise.reject(new Error("no peer"))) {
  const context = await createStartContext(defaultConfig({ ...place }), clock, fs, log, {} as never);
  const steps = { assertCanServe: async () => {}, assertRestoredMembers() {} };
  const { storage } = await openMember({ ...context, queryMembers }, steps as never, () => {});
  try {
    const { state, opened } = storage;
    await replayLog({ state, entries: opened.entries, clock, log: silentLogger });
    const { term, vote } = opened.hardState;
    return { term, vote, ...(await describeState(state)) };
  } finally {
    await storage.close(false);
  }
}

async function describeState(state: StateMachine) {
  await state.store.compactionFinished();
  const { currentRevision, members, auth, timeline } = state.meta();
  const { hash } = await state.store.hashKv(0);
  return { revision: currentRevision, hash, members, auth, timeline, leases: state.lessor.size };
}

/** Returns a file system whose process dies at its operation with this number, so that no cleanup can follow. */
function dyingAt(step: number): { fs: Fs; hasDied: () => boolean } {
  let count = 0;
  const reads = ["stat", "readDirectory", "isSameFile", "freeBytes", "totalBytes", "assertUnlocked", "lock"];
  const fs = new Proxy(new NodeFs(), {
    get:
      (target, name: string) =>
      async (...args: [string, { access?: string }?]) => {
        if (!reads.includes(name) && args[1]?.access !== "read") count++;
        if (count >= step) throw new Error("the process has died");
        return await Reflect.get(target, name).apply(target, args);
      },
  });
  return { fs, hasDied: () => count >= step };
}

describe("the migration of a data directory from before timelines", function () {
  this.timeout(600_000);
  let folder: string;
  let hold: { cancel(): void };
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-migration-"));
    hold = clock.holdProcess();
  });
  afterEach(() => {
    hold.cancel();
    rmSync(folder, { recursive: true });
  });

  function unpack(release: Release, name: string): string {
    rmSync(join(folder, name), { recursive: true, force: true });
    unpackRelease(release, folder, [name]);
    return join(folder, name);
  }

  async function simulated(release: Release): Promise<SimFs> {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory("/data");
    const directories = ["/", "/data"];
    for (const [name, bytes] of Object.entries(filesIn(unpack(release, "memory"), (read) => read))) {
      const path = join("/data", name);
      if (bytes === null) await fs.createDirectory(path).then(() => directories.push(path));
      else fs.place(path, bytes);
    }
    for (const path of directories) await fs.syncDirectory(path);
    return fs;
  }

  /** The release's own report is the reference for the keys. An uninterrupted migration is that for the rest. */
  async function expectedAfter(release: Release, fs: Fs, place: Place) {
    const expected = await start(fs, place);
    const { revision, hash } = expectedOf(release).members[place.engine]!.contents;
    assert.equal(expected.revision, revision);
    if (hash !== undefined) assert.equal(expected.hash, hash.hash);
    return expected;
  }

  for (const release of isFull ? beforeTimelines : (["23672d8c"] as const)) {
    for (const walDir of [undefined, "/wal"]) {
      it(`keeps all data of ${release} after a power failure at any step, ${walDir ? "with" : "without"} --wal-dir`, async () => {
        const place: Place = { dataDir: "/data", engine: "memory", ...(walDir && { walDir }) };
        const original = await simulated(release);
        const moved = await WalDir.open(original, pathsIn("/data/member"), walDir, silentLogger);
        await moved?.beginWriting().then(() => moved.close());
        const expected = await expectedAfter(release, original.copy({ seed: 1 }), place);
        for (let crashAt = 1; ; crashAt++) {
          const fs = original.copy({ seed: crashAt, crashAt });
          await Promise.race([start(fs, place), fs.crashed]);
          if (!fs.isCrashed) return assert.ok(crashAt > 20, "the migration has too few steps");
          for (const mode of ["clean", "dropped", "torn"] as const) {
            const found = await start(fs.reboot(mode, { seed: crashAt }), place);
            assert.deepEqual(found, expected, `step and seed ${crashAt}, ${mode}`);
          }
        }
      });
    }
  }

  for (const release of isFull ? beforeTimelines : (["a3c0083"] as const)) {
    it(`keeps all data of ${release} on RocksDB if the process is killed at any step`, async () => {
      const place: Place = { dataDir: unpack(release, "rocksdb"), engine: "rocksdb" };
      const expected = await expectedAfter(release, new NodeFs(), place);
      for (let step = 1; ; step++) {
        unpack(release, "rocksdb");
        const { fs, hasDied } = dyingAt(step);
        await start(fs, place).catch((error) => assert.ok(hasDied(), error));
        if (!hasDied()) return assert.ok(step > 20, "the migration has too few steps");
        assert.deepEqual(await start(new NodeFs(), place), expected, `step ${step}`);
      }
    });
  }

  for (const release of beforeTimelines) {
    it(`gives members of ${release} the same state, however much of the log each knew to be committed`, async () => {
      const fs = await simulated(release);
      const member = (await DataDir.describe(fs, "/data"))!;
      const options = { fs, clock, log: silentLogger, onFailure() {} };
      const found = await inspectWal({ ...options, ...member.identity, directory: member.paths.wal });
      const states = [];
      for (const { index: commit } of [found.entries[0]!, found.entries.at(-1)!]) {
        const { state, entries } = (await openEarlierMember({
          ...options,
          member,
          log: found,
          commit,
          scratchParent: folder,
          openState: (path) => createMemberState({ ...options, kind: "memory", path, cacheSizeBytes: 0 }),
        }))!;
        await replayLog({ ...options, state, entries });
        states.push(await describeState(state));
      }
      assert.equal(states[0]!.revision, expectedOf(release).members["memory"]!.contents.revision);
      assert.deepEqual(states[0], states[1]);
    });
  }

  it("changes nothing, and says that all members must stop, while a member of the old release runs", async () => {
    const dataDir = unpack("23672d8c", "memory");
    const { identity } = (await DataDir.describe(new NodeFs(), dataDir))!;
    const before = filesIn(dataDir, (bytes) => bytes);
    const answer = async () => ({
      ...identity,
      members: [],
      clusterFingerprint: "8e9e05c52164694d-myb0a1c2",
    });
    await assert.rejects(start(new NodeFs(), { dataDir, engine: "memory" }, answer as never), {
      hint: /Stop all members/,
    });
    assert.deepEqual(
      filesIn(dataDir, (bytes) => bytes),
      before,
    );
  });

  it("leaves the old files to the old release if the disk is too full", async () => {
    const fs = await simulated("23672d8c");
    const names = await fs.readDirectory("/data/member");
    const metadata = fs.contentOf("/data/member/metadata");
    fs.capacityBytes = fs.bytesIn("/") + 100;
    await assert.rejects(start(fs, { dataDir: "/data", engine: "memory" }), /ENOSPC|space/);
    assert.deepEqual(await fs.readDirectory("/data/member"), names);
    assert.deepEqual(fs.contentOf("/data/member/metadata"), metadata);
  });
});
