import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { UsageError } from "../../../../src/lib/errors.ts";
import { type Fs, NodeFs } from "../../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { type MemberStorage, openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { emptyConfState, entryType } from "../../../../src/server/raft/index.ts";
import { pathsIn } from "../../../../src/server/storage/member-paths.ts";
import { WalDir } from "../../../../src/server/storage/wal-dir.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { createState, inMemory } from "../../../simulation/members/state-member.ts";
import { usageError } from "../config/config-fixture.ts";

function open(fs: Fs, walDir: string | undefined, path = "/data"): Promise<MemberStorage> {
  return openMemberStorage({
    fs,
    path,
    walDir,
    clock: new SimClock(),
    log: silentLogger,
    segmentBytes: 4_096,
    engine: "memory",
    identify: async () => ({ clusterId: 1n, memberId: 2n }),
    openState: async () => inMemory(createState()),
    onFailure: () => {},
  });
}

function append({ opened }: MemberStorage): Promise<void> {
  const index = opened.entries.length + 1;
  const entries = [{ term: 1, index, type: entryType.normal, data: Buffer.alloc(3_000, 1) }];
  return new Promise((resolve) =>
    opened.wal.append({ hardState: { term: 1, vote: 2n, commit: 0 }, entries }, resolve),
  );
}

/** Opens the member, appends one entry and closes it. Returns the number of entries that it found. */
async function run(fs: Fs, walDir: string | undefined, path?: string): Promise<number> {
  const storage = await open(fs, walDir, path);
  await append(storage);
  await storage.close();
  return storage.opened.entries.length;
}

async function copy(fs: SimFs, from: string, to: string): Promise<void> {
  await fs.createDirectory(to);
  for (const name of await fs.readDirectory(from)) {
    if ((await fs.stat(`${from}/${name}`))?.kind === "directory")
      await copy(fs, `${from}/${name}`, `${to}/${name}`);
    else if (!name.startsWith("lock")) fs.place(`${to}/${name}`, fs.contentOf(`${from}/${name}`));
  }
}

describe("A separate WAL directory (--wal-dir)", () => {
  let fs: SimFs;

  beforeEach(() => {
    fs = new SimFs({ seed: 1 });
  });

  it("takes over the log of an existing member, and may be renamed afterwards", async () => {
    await run(fs, undefined);
    assert.equal(await run(fs, "/data/member/wal"), 1);
    await fs.createDirectory("/wal/lost+found");
    fs.place("/wal/.DS_Store", Buffer.alloc(1));
    assert.equal(await run(fs, "/wal"), 2);
    assert.deepEqual(await fs.readDirectory("/data/member/wal"), []);
    await fs.rename("/wal", "/moved");
    assert.equal(await run(fs, "/moved"), 3);
  });

  it("is required once it has been used, and is not created again if it is missing", async () => {
    await run(fs, "/wal");
    await assert.rejects(open(fs, undefined), usageError(/is in the separate directory \/wal$/));
    await assert.rejects(open(fs, "/other"), usageError(/\/other is missing or does not contain the log/));
    assert.equal(await fs.stat("/other"), undefined);
    assert.equal(await run(fs, "/wal"), 1);
  });

  it("is rejected for any other data directory, even one with the same member id", async () => {
    await run(fs, "/wal");
    await run(fs, "/wal2", "/data2");
    await run(fs, undefined, "/data3");
    await assert.rejects(open(fs, "/wal", "/data2"), usageError(/belongs to a different data directory/));
    for (const path of ["/data3", "/new"])
      await assert.rejects(open(fs, "/wal", path), usageError(/is not empty/));
    assert.equal(await fs.stat("/new"), undefined);
    assert.equal(await run(fs, "/wal"), 1);
  });

  it("is rejected if it or the data directory is an outdated copy, made before the last shutdown", async () => {
    await run(fs, "/wal");
    await copy(fs, "/data", "/old-data");
    const storage = await open(fs, "/wal");
    await copy(fs, "/wal", "/old-wal");
    await append(storage);
    await storage.close();
    await assert.rejects(open(fs, "/old-wal"), usageError(/is an outdated copy of the log/));
    await assert.rejects(open(fs, "/wal", "/old-data"), usageError(/is newer than \/old-data/));
    assert.equal(await run(fs, "/wal"), 2);
  });

  it("is rejected, and no snapshot is removed, if its log needs a snapshot that no longer exists", async () => {
    await run(fs, "/wal");
    const storage = await open(fs, "/wal");
    await storage.opened.wal.appendSnapshotRecord({ index: 1, term: 1, confState: emptyConfState });
    await storage.close();
    const newer = "0000000000000009-0000000000000001.snap";
    fs.place(`/data/member/snap/${newer}`, Buffer.alloc(1));
    await assert.rejects(open(fs, "/wal"), /cannot read the snapshot .*, which the log refers to/);
    assert.deepEqual(await fs.readDirectory("/data/member/snap"), [newer]);
  });

  it("is rejected as not empty at first use, even if its only file is hidden or is named like a lock file", async () => {
    for (const [i, name] of [".notes.tmp", ".bashrc", "lock.txt"].entries()) {
      await fs.createDirectory(`/wal${i}`);
      fs.place(`/wal${i}/${name}`, Buffer.from("mine"));
      await assert.rejects(open(fs, `/wal${i}`), usageError(/is not empty/));
      assert.deepEqual(await fs.readDirectory(`/wal${i}`), [name]);
    }
  });

  it("keeps a hidden temporary file that the server did not create when the server deletes its own files", async () => {
    const storage = await open(fs, "/wal");
    fs.place("/wal/.notes.tmp", Buffer.from("mine"));
    storage.discardOnClose();
    await storage.close();
    assert.deepEqual(await fs.readDirectory("/wal"), [".notes.tmp"]);
  });

  it("is treated as the default WAL directory if its path leads there through a symbolic link", async function () {
    this.timeout(60_000);
    const root = mkdtempSync(join(tmpdir(), "wal-dir-"));
    try {
      symlinkSync(root, join(root, "link"));
      const alias = join(root, "link/data/member/wal");
      for (const [entries, walDir] of [alias, alias, undefined].entries())
        assert.equal(await run(new NodeFs(), walDir, join(root, "data")), entries);
    } finally {
      rmSync(root, { recursive: true });
    }
  });

  it("can be recovered by following the reference after the member was started with an outdated copy of it", async () => {
    const storage = await open(fs, "/wal");
    await copy(fs, "/wal", "/stale");
    await append(storage);
    fs = fs.reboot("clean", { seed: 1 });
    await (await open(fs, "/stale")).close();
    await assert.rejects(open(fs, "/wal"), ({ hint }: UsageError) =>
      /"Recover from a start with an outdated log" in \/.*\.md/.test(hint),
    );
    await copy(fs, "/data", "/data-copy");
    await copy(fs, "/wal", "/wal-copy");
    fs.place("/wal-copy/owner", fs.contentOf("/data-copy/member/wal-location"));
    assert.equal(await run(fs, "/wal-copy", "/data-copy"), 1);
  });

  it("cannot be opened from a copy of the data directory while the original member is using it", async () => {
    const storage = await open(fs, "/wal");
    await copy(fs, "/data", "/copy");
    await assert.rejects(open(fs, "/wal", "/copy"), usageError(/WAL directory \/wal is in use/));
    await storage.close();
  });

  it("is emptied if the member discards its data directory", async () => {
    const storage = await open(fs, "/wal");
    storage.discardOnClose();
    await storage.close();
    assert.equal(await run(fs, "/wal"), 0);
  });

  it("loses no entry if the power fails while an existing log is being moved into it, or during startup or shutdown", async function () {
    this.timeout(60_000);
    for (let i = 0; i < 3; i++) await run(fs, undefined);
    const move = async (disk: SimFs): Promise<void> => (await open(disk, "/wal")).close();
    const counted = fs.reboot("clean", { seed: 1 });
    await move(counted);
    assert.ok(counted.operations > 30);
    for (let crashAt = 1; crashAt <= counted.operations; crashAt++) {
      const disk = fs.reboot("clean", { seed: crashAt, crashAt });
      await Promise.race([move(disk), disk.crashed]);
      for (const mode of ["clean", "dropped", "torn"] as const)
        assert.equal(await run(disk.reboot(mode, { seed: crashAt }), "/wal"), 3, `${mode}, seed ${crashAt}`);
    }
  });

  it("loses no entry if the process is killed at any step, and the power fails during the next startup", async function () {
    this.timeout(120_000);
    await run(fs, undefined);
    const startAndStop = (disk: SimFs): Promise<void> =>
      Promise.race([open(disk, "/wal").then((storage) => storage.close()), disk.crashed]);
    for (let killAt = 1; ; killAt++) {
      const killed = fs.reboot("clean", { seed: 1, crashAt: killAt });
      await startAndStop(killed);
      if (!killed.isCrashed) return assert.ok(killAt > 30);
      for (let crashAt = 1; ; crashAt++) {
        const disk = killed.reboot("clean", { seed: 1, crashAt });
        await startAndStop(disk);
        if (!disk.isCrashed) break;
        const found = await run(disk.reboot("dropped", { seed: 1 }), "/wal").catch(String);
        assert.equal(
          found,
          1,
          `kill at operation ${killAt}, power failure at operation ${crashAt}: ${found}`,
        );
      }
    }
  });

  it("keeps an entry through a power failure if the first start was killed at any step", async function () {
    this.timeout(60_000);
    for (const walDir of ["/wal", undefined]) {
      for (let crashAt = 1; ; crashAt++) {
        const killed = new SimFs({ seed: 1, crashAt });
        await Promise.race([open(killed, walDir), killed.crashed]);
        if (!killed.isCrashed) break;
        const disk = killed.reboot("clean", { seed: 1 });
        await append(await open(disk, walDir));
        assert.equal(await run(disk.reboot("dropped", { seed: 1 }), walDir), 1, `operation ${crashAt}`);
      }
    }
  });

  it("keeps an entry through a power failure if the first start could not sync a parent directory", async () => {
    // The seed decides how much of a directory a failed sync writes.
    for (let seed = 1; seed <= 5; seed++) {
      for (const parent of ["/", "/a", "/b"]) {
        const disk = new SimFs({ seed });
        await disk.createDirectory("/a");
        await disk.createDirectory("/b");
        await disk.syncDirectory("/");
        const [walDir, dataDir] = parent === "/" ? ["/wal", "/data"] : ["/a/new/wal", "/b/new/data"];
        const syncDirectory = disk.syncDirectory.bind(disk);
        disk.syncDirectory = (path) => {
          if (path === parent) disk.failNext("EIO");
          return syncDirectory(path);
        };
        await assert.rejects(open(disk, walDir, dataDir), /EIO/);
        disk.syncDirectory = syncDirectory;
        await append(await open(disk, walDir, dataDir));
        const found = await run(disk.reboot("dropped", { seed }), walDir, dataDir).catch(String);
        assert.equal(found, 1, `seed ${seed}, failed sync of ${parent}: ${found}`);
      }
    }
  });

  it("starts on a full disk if the process was killed before it deleted the original log", async () => {
    await run(fs, undefined);
    for (let crashAt = 1; ; crashAt++) {
      const killed = fs.copy({ seed: 1, crashAt });
      await Promise.race([open(killed, "/wal"), killed.crashed]);
      assert.ok(killed.isCrashed, "no kill left a complete copy of the log");
      const disk = killed.reboot("clean", { seed: 1 });
      if (!(await WalDir.isInUse(disk, pathsIn("/data/member")))) continue;
      // The free space is enough only for the lock file.
      disk.capacityBytes = disk.usedBytes + 32;
      return assert.equal((await open(disk, "/wal")).opened.entries.length, 1);
    }
  });
});
