import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import type { CommandLines } from "../../../src/cli/doctor/command-lines.ts";
import { newestData, type Source } from "../../../src/cli/doctor/recovery.ts";
import { writeAtomically } from "../../../src/lib/fs/file-operations.ts";
import {
  BackupFile,
  inspectBackup,
  newerBackupWarning,
  newestBackup,
  saveAndRotate,
} from "../../../src/server/backup/index.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import {
  backupOf,
  blocksOf,
  busyState,
  fileOf,
  timelineOf,
  withTimelines,
} from "../server/backup/backup-fixture.ts";

const timeline = timelineOf(1);
const today = (): Promise<Buffer> => backupOf(withTimelines(busyState(1, 30), timeline));

/** Returns a backup with other metadata of the same size, and with the SHA-256 that belongs to it. */
async function withOrigin(change: (fields: Record<string, unknown>) => object): Promise<Buffer> {
  const bytes = await today();
  const { 0: text, index } = /\{"format".*?"revision":\d+\}/.exec(bytes.toString("latin1"))!;
  bytes.write(JSON.stringify(change(JSON.parse(text))).padEnd(text.length), index);
  return Buffer.concat([
    bytes.subarray(0, -32),
    createHash("sha256").update(bytes.subarray(0, -32)).digest(),
  ]);
}

const laterBackup = (): Promise<Buffer> =>
  withOrigin(({ timelines: _, ...rest }) => ({ ...rest, format: 4, productVersion: "9.1.0" }));

describe("The metadata of a backup", () => {
  it("is read without a number, whatever it calls the timelines and also if it has none", async () => {
    for (const name of ["timelines", "histories", undefined]) {
      const bytes = await withOrigin(({ format: _, timelines, ...rest }) => ({
        ...rest,
        ...(name && { [name]: timelines }),
      }));
      const { clusterId, timelines } = await inspectBackup(fileOf(bytes));
      assert.deepEqual([clusterId, timelines], [0xc1n, name ? [timeline] : []]);
    }
  });

  it("is rejected with its format and its release if it has a later number", async () => {
    await assert.rejects(inspectBackup(fileOf(await laterBackup())), {
      message: /^the snapshot has backup format 4,/,
      hint: /MetaStore 9\.1\.0/,
    });
  });
});

describe("A backup in the format of snapshot files", () => {
  const bytes = gunzipSync(readFileSync(join(import.meta.dirname, "inputs/snapshot-backup.gz")));

  it("is read with its keys, its lease and its note, also from a pipe", async () => {
    const piped = await BackupFile.ofPipe(new SimFs({ seed: 1 }), "/", {
      name: "stdin",
      blocks: blocksOf(bytes, 7_000),
    });
    for (const file of [fileOf(bytes), piped]) {
      const { revision, keys, records, leases, note, orphans } = await inspectBackup(file);
      assert.deepEqual([revision, keys, records, leases, orphans], [35, 15, 30, 1, []]);
      assert.equal(note?.memberName, "default");
    }
  });

  it("is corrupt if it is cut off or changed, even without the check of its SHA-256", async () => {
    const changed = (at: number): Buffer => Buffer.from(bytes).fill(bytes[at]! ^ 1, at, at + 1);
    for (const damaged of [bytes.subarray(0, 100_000), ...[13, 20, 100, 100_000].map(changed)])
      for (const skipsHashCheck of [false, true])
        await assert.rejects(inspectBackup(fileOf(damaged), undefined, skipsHashCheck), /is corrupt/);
  });

  it("is not mistaken for a member's snapshot file", async () => {
    await assert.rejects(
      inspectBackup(fileOf(Buffer.from(bytes).fill(2, 8, 9))),
      /snapshot file of format 2/,
    );
  });
});

describe("A backup without a timeline", () => {
  const earlier = { clusterId: 0xc1n, timelines: [], revision: 5, timeMs: 10, term: 2, index: 9 };
  const later = { ...earlier, timelines: [timeline], revision: 8, timeMs: 20, index: 12 };

  it("is older than a later backup of its cluster, and has not diverged from it", () => {
    assert.match(newerBackupWarning([{ path: "b.snap", at: later }], earlier)!, /b\.snap is newer/);
    assert.equal(newerBackupWarning([{ path: "a.snap", at: earlier }], later), undefined);
  });

  it("is not what doctor recovers from, if its cluster has later data", () => {
    const sources: Source[] = [
      { ...earlier, kind: "snapshot", location: "a.snap", members: [] },
      { ...later, kind: "snapshot", location: "b.snap", members: [] },
    ];
    const commands = { local: (words: readonly string[]) => words.join(" ") } as CommandLines;
    assert.match(JSON.stringify(newestData(sources, commands)), /The newest data is in [^.]*b\.snap/);
  });
});

describe("The rotation of backups", () => {
  const nameOf = (sequence: number, end: string): string =>
    `/metastore-00000${sequence}-20260301T140000Z${end}`;
  const withIndex = (sequence: number, revision: number): string =>
    nameOf(sequence, `-cc1-r${revision}-t2-i9.snap.gz.age`);

  async function rotate(paths: readonly string[], newest: Buffer, contents: Buffer = Buffer.alloc(1)) {
    const fs = new SimFs({ seed: 1 });
    for (const path of paths) await writeAtomically(fs, path, contents);
    return await saveAndRotate(fs, blocksOf(newest), { directory: "/", keep: 1, now: new Date(0) });
  }

  it("continues, removes and finds the backups with earlier names", async () => {
    const paths = [withIndex(1, 1), nameOf(2, `-cc1-r1-h${timeline.id}-1.snap.gz.age`)];
    const { file, removed } = await rotate(paths, await today());
    assert.match(file, /metastore-000003-/);
    assert.deepEqual(removed, paths);
    assert.equal(await newestBackup(new SimFs({ seed: 1 }), "/", paths), paths[1]);
  });

  it("counts and removes the encrypted backups whose names have no checksum", async () => {
    const paths = [1, 2].map((sequence) => nameOf(sequence, `-cc1-r1-tl${timeline.id}-1.snap.gz.age`));
    const fs = new SimFs({ seed: 1 });
    for (const path of paths) await writeAtomically(fs, path, Buffer.alloc(1));
    const result = await saveAndRotate(fs, blocksOf(await today()), {
      directory: "/",
      keep: 2,
      now: new Date(0),
    });
    assert.deepEqual([result.removed, result.corruptFiles], [[paths[0]], []]);
  });

  it("keeps a backup without a timeline if the cluster was created again after it", async () => {
    const later = { ...timeline, timeMs: Date.parse("2026-03-02") };
    const newest = await backupOf(withTimelines(busyState(1, 30), later));
    assert.deepEqual((await rotate([withIndex(1, 1)], newest)).protectedFiles, [withIndex(1, 1)]);
  });

  it("keeps a backup without a timeline if a forced recovery followed it", async () => {
    const state = withTimelines(busyState(1, 30), timeline);
    state.store.bumpRevision(1_000_000_000);
    const paths = [withIndex(1, 50), withIndex(2, 1_000_000_001)];
    assert.deepEqual((await rotate(paths, await backupOf(state))).protectedFiles, [paths[0]]);
  });

  it("keeps a backup of a later format", async () => {
    const paths = [nameOf(1, ".snap")];
    const { removed, protectedFiles } = await rotate(paths, await today(), await laterBackup());
    assert.deepEqual([removed, protectedFiles], [[], paths]);
  });
});
