import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { type Encryption, openStore, StoredBackups } from "../../../../src/cli/archive/store/index.ts";
import { Output } from "../../../../src/cli/framework/output/output.ts";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import { type Fs, NodeFs } from "../../../../src/lib/fs/fs.ts";
import {
  newestBackup,
  type RotationOptions,
  saveAndRotate,
  uploadAndRotate,
} from "../../../../src/server/backup/rotation.ts";
import { SimFs, SimFsError, type SimFsOptions } from "../../../simulation/environment/disk.ts";
import { MemoryStore } from "../../../support/archive/memory-store.ts";
import { backupOf, blocksOf, busyState, header, timelineOf, withTimelines } from "./backup-fixture.ts";

const directory = "/var/backups";
const now = new Date("2026-03-01T14:00:00.250Z");
const nameOf = (sequence: number): string =>
  `metastore-${String(sequence).padStart(6, "0")}-20260301T140000Z.snap`;
const pathOf = (sequence: number): string => join(directory, nameOf(sequence));
const quiet = new Output(
  { format: "simple", isColored: false, isQuiet: true },
  process.stdout,
  process.stderr,
);

describe("Saving a backup and removing old ones (saveAndRotate)", () => {
  let bytes: Buffer;
  before(async () => {
    bytes = await backupOf(busyState(1, 30));
  });
  const save = (
    fs: Fs,
    options: Partial<RotationOptions & { directory: string }> = {},
    blocks = blocksOf(bytes),
  ) => saveAndRotate(fs, blocks, { directory, now, keep: 1, ...options });

  /** Returns a disk that holds backups 1 and 2. */
  async function withTwoBackups(options: Partial<SimFsOptions> = {}): Promise<SimFs> {
    const fs = new SimFs({ seed: 1 });
    for (let i = 0; i < 2; i++) await save(fs, { keep: undefined });
    return fs.reboot("clean", { seed: 1, ...options });
  }

  it("creates the directory and its parents durably", async () => {
    const fs = new SimFs({ seed: 1 });
    await save(fs);
    assert.deepEqual(fs.reboot("dropped", { seed: 1 }).contentOf(pathOf(1)), bytes);
  });

  it("rotates in a bucket, where a corrupt backup or a failed upload stores and removes nothing", async () => {
    const bucket = new MemoryStore();
    const store = new StoredBackups(bucket, { kind: "plaintext" }, quiet);
    const upload = (content: Buffer) =>
      uploadAndRotate(new NodeFs(), blocksOf(content), { store, now, keep: 1 });
    const { file } = await upload(bytes);
    const stored = [...bucket.objects];
    await assert.rejects(upload(bytes.subarray(0, -1)), StorageFailure);
    bucket.faultOf = ({ kind }) => (kind === "put" ? "unavailable" : undefined);
    await assert.rejects(upload(bytes), /injected fault/);
    assert.deepEqual([...bucket.objects], stored);
    bucket.faultOf = () => undefined;
    assert.deepEqual((await upload(bytes)).removed, [file]);
    assert.deepEqual([...bucket.objects.values()], [bytes]);
  });

  it("ignores the backups in a subfolder of a bucket, which may belong to another cluster", async () => {
    const bucket = new MemoryStore();
    for (const key of [nameOf(1), `metastore-staging/${nameOf(2)}`]) bucket.objects.set(key, bytes);
    assert.deepEqual(
      [...(await new StoredBackups(bucket, { kind: "plaintext" }, quiet).sizes("metastore-")).keys()],
      [nameOf(1)],
    );
  });

  it("removes the oldest backups, so that the given number remain", async () => {
    const fs = await withTwoBackups();
    assert.deepEqual((await save(fs, { keep: 4 })).removed, []);
    assert.deepEqual((await save(fs, { keep: 2 })).removed, [pathOf(1), pathOf(2)]);
    assert.deepEqual(await fs.readDirectory(directory), [nameOf(3), nameOf(4)]);
  });

  it("keeps the backups that were saved last if the clock jumps back", async () => {
    const fs = await withTwoBackups();
    const files: string[] = [];
    for (const year of ["2020", "2010", "1970"])
      files.push((await save(fs, { keep: 2, now: new Date(year) })).file);
    assert.deepEqual(
      await fs.readDirectory(directory),
      files.slice(1).map((file) => basename(file)),
    );
  });

  it("never removes a lost cluster's backups, even after a new cluster with the same id has reached a higher log index", async () => {
    const fs = await withTwoBackups();
    for (const commands of [0, 100, 200, 300, 400]) {
      const { protectedFiles } = await save(
        fs,
        { keep: 2 },
        blocksOf(await backupOf(busyState(2, commands))),
      );
      assert.deepEqual(protectedFiles, [pathOf(1), pathOf(2)]);
    }
    assert.deepEqual(await fs.readDirectory(directory), [1, 2, 3, 6, 7].map(nameOf));
    for (const sequence of [1, 2]) await fs.unlink(pathOf(sequence));
    const { removed } = await save(fs, { keep: 3 }, blocksOf(await backupOf(busyState(2, 400))));
    assert.deepEqual(removed, [pathOf(3)]);
  });

  it("removes no old backup that has another cluster id", async () => {
    const blocks = blocksOf(await backupOf(busyState(1, 100), { ...header, clusterId: 0xc2n }));
    assert.deepEqual((await save(await withTwoBackups(), {}, blocks)).removed, []);
  });

  it("removes a backup of an earlier timeline only if the new timeline has all of its writes", async () => {
    const parent = timelineOf(1);
    const old = withTimelines(busyState(1, 30), parent);
    const { currentRevision } = old.store;
    for (const [timelines, isRemoved] of [
      [[timelineOf(2, parent, currentRevision), parent], true],
      [[timelineOf(2, parent, currentRevision - 1), parent], false],
      [[timelineOf(2)], false],
    ] as const) {
      const recovered = await backupOf(withTimelines(busyState(1, 100), ...timelines));
      // A store has the position of a backup in its name, and a directory has it in the file.
      const [fs, store] = [
        new SimFs({ seed: 1 }),
        new StoredBackups(new MemoryStore(), { kind: "plaintext" }, quiet),
      ];
      const upload = (content: Buffer) =>
        uploadAndRotate(new NodeFs(), blocksOf(content), { store, now, keep: 1 });
      for (const rotate of [upload, (content: Buffer) => save(fs, {}, blocksOf(content))]) {
        const { file } = await rotate(await backupOf(old));
        const { removed, protectedFiles } = await rotate(recovered);
        assert.deepEqual([removed, protectedFiles], isRemoved ? [[file], []] : [[], [file]]);
      }
    }
  });

  it("saves the backup but removes none if the previous one is unreadable", async () => {
    const fs = await withTwoBackups();
    fs.place(pathOf(3), Buffer.from("damaged"));
    await save(fs);
    assert.deepEqual(await fs.readDirectory(directory), [1, 2, 3, 4].map(nameOf));
  });

  const truncate = (content: Buffer): Buffer => content.subarray(0, -100);
  const flipBit = (content: Buffer): Buffer =>
    Buffer.from(content).fill(content.at(-40)! ^ 1, content.length - 40, content.length - 39);
  for (const [place, kind, damage] of [
    ["directory", "plaintext", flipBit],
    ["directory", "age", flipBit],
    ["directory", "age", truncate],
    ["bucket", "plaintext", truncate],
    ["bucket", "age", truncate],
  ] as const)
    it(`keeps an intact backup until enough newer ones are intact (${place}, ${kind}, ${damage.name})`, async () => {
      const recipients = [await identityToRecipient(await generateIdentity())];
      const encryption: Encryption = kind === "age" ? { kind, recipients } : { kind };
      const [folder, bucket] = [mkdtempSync(join(tmpdir(), "rotation-")), new MemoryStore()];
      const objects =
        place === "bucket"
          ? bucket
          : await openStore({ bucket: undefined, path: folder }, { access: "read" });
      const options = { store: new StoredBackups(objects, encryption, quiet), now, keep: 3 };
      const next = () =>
        place === "bucket"
          ? uploadAndRotate(new NodeFs(), blocksOf(bytes), options)
          : saveAndRotate(new NodeFs(), blocksOf(bytes), {
              ...options,
              directory: folder,
              ...(kind !== "age" && { store: undefined }),
            });
      try {
        const [intact, ...damaged] = [await next(), await next(), await next()].map(({ file }) => file);
        for (const file of damaged) {
          if (place === "directory") writeFileSync(file, damage(readFileSync(file)));
          else bucket.objects.set(basename(file), damage(bucket.objects.get(basename(file))!));
        }
        for (let i = 0; i < 2; i++) {
          const { removed, corruptFiles } = await next();
          assert.deepEqual([removed, corruptFiles], [[], damaged]);
        }
        assert.deepEqual((await next()).removed, [intact, ...damaged]);
      } finally {
        rmSync(folder, { recursive: true });
      }
    });

  it("orders sequence numbers numerically when they gain a digit", async () => {
    const fs = await withTwoBackups();
    fs.place(pathOf(999_999), bytes);
    await save(fs, { keep: 2 });
    assert.deepEqual((await save(fs, { keep: 2 })).removed, [pathOf(999_999)]);
  });

  it("removes its own temporary files, but no file with another name and no directory", async () => {
    const fs = await withTwoBackups();
    const others = [
      "a.snap",
      "a.snap.0123abcd.part",
      `${nameOf(1)}.gz`,
      `keep-${nameOf(1)}`,
      "metastore-1.snap",
    ];
    for (const name of [...others, `${nameOf(3)}.0123abcd.part`]) fs.place(join(directory, name), bytes);
    await fs.createDirectory(pathOf(0));
    await save(fs);
    assert.deepEqual(await fs.readDirectory(directory), [...others, nameOf(0), nameOf(3)].sort());
  });

  it("removes nothing if the stream is truncated, the disk is full, or the file reads back differently", async () => {
    const [truncated, full, faulty] = [
      await withTwoBackups(),
      await withTwoBackups(),
      await withTwoBackups(),
    ];
    await assert.rejects(save(truncated, {}, blocksOf(bytes.subarray(0, -1))), StorageFailure);
    full.capacityBytes = full.usedBytes + bytes.length / 2;
    await assert.rejects(save(full), /ENOSPC/);
    const { open } = faulty;
    faulty.open = async (path, options) => {
      const file = await open.call(faulty, path, options);
      const { write } = file;
      file.write = (buffers, position, done) =>
        write.call(
          file,
          buffers.map((buffer) => Buffer.from(buffer).fill(1, 100, 101)),
          position,
          done,
        );
      return file;
    };
    await assert.rejects(save(faulty), StorageFailure);
    for (const fs of [truncated, full, faulty])
      assert.deepEqual(await fs.readDirectory(directory), [nameOf(1), nameOf(2)]);
  });

  it("leaves either the new backup or all old backups intact after a disk error or a power failure at any point", async () => {
    const whole = await withTwoBackups();
    await save(whole);
    for (let operation = 1; operation <= whole.operations; operation++) {
      for (const mode of ["clean", "dropped", "torn"] as const) {
        const failing = await withTwoBackups({ failAt: { operation, code: "EIO" } });
        await assert.rejects(save(failing), /EIO/);
        const crashing = await withTwoBackups({ crashAt: operation });
        await Promise.race([save(crashing), crashing.crashed]);
        for (const fs of [failing, crashing].map((disk) => disk.reboot(mode, { seed: operation }))) {
          const survivors = (await fs.stat(pathOf(3))) ? [3] : [1, 2];
          for (const sequence of survivors)
            assert.ok(fs.contentOf(pathOf(sequence)).equals(bytes), `operation ${operation}, ${mode}`);
          const { file } = await save(fs);
          assert.deepEqual(await fs.readDirectory(directory), [basename(file)]);
        }
      }
    }
  });

  it("removes nothing if the new file's directory entry cannot be synced", async () => {
    const fs = await withTwoBackups();
    fs.syncDirectory = (path) => Promise.reject(new SimFsError("EIO", "fsync", path));
    await assert.rejects(save(fs), /EIO/);
    assert.deepEqual((await fs.readDirectory(directory)).slice(0, 2), [nameOf(1), nameOf(2)]);
  });

  it("reports that the backup was saved if an old one cannot be removed", async () => {
    const fs = await withTwoBackups();
    fs.unlink = (path) => Promise.reject(new SimFsError("EPERM", "unlink", path));
    await assert.rejects(
      save(fs),
      /saved and verified \S+000003\S+, but cannot remove the old backup \S+000001/,
    );
  });

  it("rejects a second save while one is in progress on a real file system", async () => {
    const options = { directory: mkdtempSync(join(tmpdir(), "rotation-")) };
    const [started, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    async function* paused(): AsyncGenerator<Uint8Array> {
      started.resolve();
      await resumed.promise;
      yield bytes;
    }
    try {
      const first = save(new NodeFs(), options, paused());
      await started.promise;
      await assert
        .rejects(save(new NodeFs(), options), /is already saving a snapshot/)
        .finally(() => resumed.resolve());
      await first;
      assert.deepEqual(readdirSync(options.directory), [nameOf(1)]);
    } finally {
      rmSync(options.directory, { recursive: true });
    }
  });

  it("keeps both new backups if two hosts save concurrently and file locking does not work between them", async () => {
    const fs = await withTwoBackups();
    fs.lock = async () => ({ isHeld: async () => true, release: async () => {} });
    const results = await Promise.all([save(fs), save(fs, { now: new Date(0) })]);
    for (const { file } of results) assert.deepEqual(fs.contentOf(file), bytes);
  });
});

describe("Choosing the backup to restore from a directory (newestBackup)", () => {
  const fs = new SimFs({ seed: 1 });
  const urlOf = (sequence: number, revision: number, timeline = 1): string =>
    `s3://bucket/${nameOf(sequence).replace(".snap", `-c1-r${revision}-tl${timelineOf(timeline).id}-${timeline}.snap.gz.age`)}`;

  it("chooses the highest sequence number, and ignores incomplete and unrelated files", async () => {
    const others = [`${pathOf(1_000_001)}.0123abcd.part`, join(directory, "other.snap")];
    const paths = [urlOf(1_000_000, 7), urlOf(999_999, 7), ...others];
    assert.equal(await newestBackup(fs, directory, paths), paths[0]);
    await assert.rejects(newestBackup(fs, directory, others), /\/var\/backups contains no snapshot/);
  });

  it("rejects the choice if an earlier backup has a higher revision than the newest", async () => {
    await assert.rejects(
      newestBackup(fs, directory, [urlOf(1, 900), urlOf(2, 1, 2), urlOf(3, 5, 2)]),
      /000003\S+ has revision 5, but the earlier \S+000001\S+ has revision 900/,
    );
  });

  it("rejects the choice if the cluster went back to an earlier timeline after a recovery", async () => {
    const paths = [urlOf(1, 900), urlOf(2, 1e12, 2), urlOf(3, 1e12, 2), urlOf(4, 950)];
    await assert.rejects(newestBackup(fs, directory, paths), /000004\S+ has revision 950, but .*000003/);
  });

  it("rejects the choice only if an earlier timeline was saved after the newest had begun", async () => {
    const copyFrom = (startMs: number) => urlOf(2, 1e12, 2).replace("-2.snap", `-${startMs}.snap`);
    const [before, after] = [copyFrom(now.getTime() - 60_000), copyFrom(now.getTime() + 60_000)];
    await assert.rejects(newestBackup(fs, directory, [urlOf(1, 900), before]), /began before \S+000001/);
    assert.equal(await newestBackup(fs, directory, [urlOf(1, 900), after]), after);
  });

  it("does not fall back to an earlier backup if the newest is unreadable", async () => {
    assert.equal(await newestBackup(fs, directory, [urlOf(1, 900), pathOf(2)]), pathOf(2));
  });
});
