import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageFailure, UsageError } from "../../../../src/lib/errors.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import {
  createWal,
  DataDir,
  dataDirFormats,
  type MemberPaths,
  openWal,
} from "../../../../src/server/storage/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { identity, logFixture, salt } from "./wal/wal-fixture.ts";

const path = "/var/store";

async function initialized(fs = new SimFs({ seed: 1 })): Promise<SimFs> {
  const directory = await DataDir.open(fs, path);
  await directory.initialize(identity, "memory", populate(fs));
  await directory.close();
  return fs;
}

function populate(fs: SimFs): (paths: MemberPaths) => Promise<void> {
  return ({ wal }) => createWal({ ...logFixture(fs).options, directory: wal }, salt);
}

/** Initializes the directory if an interrupted attempt has not, and checks that the member is complete and durable. */
async function assertRecoverable(fs: SimFs, fault: string): Promise<void> {
  const found = await DataDir.open(fs, path);
  if (found.identity === undefined) await found.initialize(identity, "memory", populate(fs));
  assert.deepEqual(found.identity, identity, fault);
  const { wal } = await openWal({ ...logFixture(fs).options, directory: found.paths.wal });
  await wal.close();
  assert.deepEqual(await fs.readDirectory(path), ["member"], fault);
  const afterPowerLoss = await DataDir.open(fs.reboot("dropped", { seed: 1 }), path);
  assert.deepEqual(afterPowerLoss.identity, identity, fault);
}

describe("DataDir", () => {
  it("keeps the cluster id and member id from its initialization across a power loss", async () => {
    const fs = new SimFs({ seed: 1 });
    const fresh = await DataDir.open(fs, path);
    assert.equal(fresh.identity, undefined);
    await fresh.initialize(identity, "memory", populate(fs));
    assert.deepEqual(fresh.identity, identity);
    await assert.rejects(fresh.initialize(identity, "memory", populate(fs)), /is already initialized/);
    await fresh.close();
    const again = await DataDir.open(fs.reboot("dropped", { seed: 2 }), path);
    assert.deepEqual(again.identity, identity);
    assert.deepEqual(again.paths, {
      wal: join(path, "member/wal"),
      walLocation: join(path, "member/wal-location"),
      snapshots: join(path, "member/snap"),
      database: join(path, "member/db"),
      quotaMarker: join(path, "member/quota-full"),
      dataLossMarker: join(path, "member/past-forgotten"),
      changeLog: join(path, "member/changes"),
      changeLogStart: join(path, "member/changes-start"),
      changeLogLimits: join(path, "member/changes-limits"),
      erasure: join(path, "member/erased"),
      erasureCount: join(path, "member/erasures"),
      restoredChanges: join(path, "member/changes-restored"),
      recoveryMarker: join(path, "member/recovered"),
      forcedMarker: join(path, "member/forced"),
      instance: join(path, "member/instance"),
      member: join(path, "member"),
    });
  });

  it("removes temporary snapshot files to free space for the lock file on a full disk, unless a server holds the lock", async () => {
    const fs = await initialized();
    const temporary = `${path}/member/snap/0000000000000009-f000000000000000.snap.tmp`;
    const whole = `${path}/member/snap/0000000000000007-0000000000000001.snap`;
    for (const each of [temporary, whole]) fs.place(each, Buffer.alloc(1_000));
    const holder = await DataDir.open(fs, path);
    fs.capacityBytes = 0;
    fs.capacityBytes = -(await fs.freeBytes());
    await assert.rejects(DataDir.open(fs, path), /in use by process/);
    assert.ok((await fs.stat(temporary)) !== undefined, "the running server may still be writing this file");
    await holder.close();
    await (await DataDir.open(fs, path)).close();
    assert.equal(await fs.stat(temporary), undefined);
    assert.ok((await fs.stat(whole)) !== undefined);
    fs.capacityBytes -= 1_000;
    await assert.rejects(
      DataDir.open(fs, path),
      (error) => error instanceof StorageFailure && /^The disk is full.*Free space/.test(error.hint),
    );
  });

  it("holdsMember() creates and locks nothing, and is true only after initialization", async () => {
    const fs = new SimFs({ seed: 1 });
    assert.equal(await DataDir.holdsMember(fs, path), false);
    assert.equal(await fs.stat(path), undefined);
    const directory = await DataDir.open(fs, path);
    assert.equal(await DataDir.holdsMember(fs, path), false);
    await directory.initialize(identity, "memory", populate(fs));
    assert.equal(await DataDir.holdsMember(fs, path), true);
    await directory.close();
  });

  it("counts as empty only if it holds nothing but lock files", async () => {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory(path);
    fs.place(`${path}/lock`, Buffer.from("1"));
    assert.equal(await DataDir.isEmpty(fs, path), true);
    await fs.createDirectory(`${path}/lost+found`);
    assert.equal(await DataDir.isEmpty(fs, path), false);
  });

  it("reports an unfinished restore after a power failure in the middle of it", async () => {
    const fs = new SimFs({ seed: 1 });
    const directory = await DataDir.open(fs, path, "restore");
    const interrupt = (): Promise<void> => Promise.reject(new Error("interrupted"));
    await assert.rejects(directory.initialize(identity, "memory", interrupt), /interrupted/);
    await assert.rejects(DataDir.open(fs.reboot("dropped", { seed: 2 }), path), /did not finish/);
  });

  it("allows a new backup restore, but not a server start, after a restore was interrupted", async () => {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory(`${path}/member.restore/wal`);
    await assert.rejects(
      DataDir.open(fs, path),
      (error) =>
        error instanceof UsageError && /did not finish/.test(error.message) && /again/.test(error.hint),
    );
    const directory = await DataDir.open(fs, path, "restore");
    const failing = directory.initialize(identity, "memory", () => Promise.reject(new Error("no more")));
    await assert.rejects(failing, /no more/);
    assert.deepEqual(await fs.readDirectory(path), ["member.restore"]);
    await directory.discard();
    assert.deepEqual(await fs.readDirectory(path), []);
    await directory.initialize(identity, "memory", populate(fs));
    await assert.rejects(directory.discard(), /it is already initialized/);
    await directory.close();
    assert.deepEqual((await DataDir.open(fs, path)).identity, identity);
  });

  it("can be initialized for a different member after it has been emptied", async () => {
    const fs = new SimFs({ seed: 1 });
    const directory = await DataDir.open(fs, path);
    await directory.initialize(identity, "memory", populate(fs));
    await directory.empty();
    assert.deepEqual(await fs.readDirectory(path), []);
    await directory.close();
    const again = await DataDir.open(fs, path);
    await again.initialize({ ...identity, memberId: 77n }, "memory", populate(fs));
    assert.equal(again.identity?.memberId, 77n);
  });

  it("empty() durably renames the member directory before deleting it, so a power loss cannot leave half a member", async () => {
    const emptied = async (fs: SimFs): Promise<void> => (await DataDir.open(fs, path)).empty();
    const counted = (await initialized()).reboot("clean", { seed: 1 });
    await emptied(counted);
    const fs = (await initialized()).reboot("clean", { seed: 1, crashAt: counted.operations });
    await Promise.race([emptied(fs), fs.crashed]);
    assert.equal(await DataDir.holdsMember(fs.reboot("dropped", { seed: 1 }), path), false);
  });

  it("empty() fails and deletes nothing if another process has taken the lock", async () => {
    const fs = await initialized();
    const directory = await DataDir.open(fs, path);
    fs.takeLock(`${path}/lock`);
    await assert.rejects(directory.empty(), /another process has taken/);
    assert.ok(await DataDir.holdsMember(fs, path));
  });

  it("empty() does not delete files in the member directory that MetaStore did not create", async () => {
    for (const name of ["notes.txt", "snap/backup.snap", "wal/mine"]) {
      const fs = await initialized();
      fs.place(`${path}/member/${name}`, Buffer.from("x"));
      const directory = await DataDir.open(fs, path);
      await directory.empty();
      assert.deepEqual(fs.contentOf(`${path}/member/${name}`), Buffer.from("x"));
    }
  });

  it("is either uninitialized or complete after a crash at any point of initialize()", async () => {
    const { operations } = await initialized();
    assert.ok(operations > 15);
    for (let crashAt = 1; crashAt <= operations; crashAt++) {
      for (const mode of ["clean", "dropped", "torn"] as const) {
        const fs = new SimFs({ seed: crashAt, crashAt });
        await Promise.race([initialized(fs), fs.crashed]);
        await assertRecoverable(fs.reboot(mode, { seed: crashAt }), `crash at ${crashAt}, ${mode}`);
      }
    }
  });

  it("reports a storage failure if a file operation fails during initialization, and is then uninitialized or complete", async () => {
    const { operations } = await initialized();
    // The seed decides how much of a directory a failed sync writes. The last sync may make the member durable.
    for (let seed = 1; seed <= 5; seed++) {
      for (let operation = 1; operation <= operations; operation++) {
        const fault = `seed ${seed}, operation ${operation}`;
        const fs = new SimFs({ seed, failAt: { operation, code: "EIO" } });
        await assert.rejects(initialized(fs), StorageFailure, fault);
        await assertRecoverable(fs.reboot("dropped", { seed }), fault);
      }
    }
  });

  it("rejects a second open() until the first is closed", async () => {
    const fs = new SimFs({ seed: 1 });
    const first = await DataDir.open(fs, path);
    await assert.rejects(DataDir.open(fs, path), (error) => {
      assert.ok(error instanceof UsageError);
      assert.match(error.message, /in use by process \d+/);
      return error.hint !== "";
    });
    await first.close();
    await (await DataDir.open(fs, path)).close();
  });

  it("rejects an etcd data directory", async () => {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory(`${path}/member/snap`);
    fs.place(`${path}/member/snap/db`, Buffer.alloc(10));
    await assert.rejects(DataDir.open(fs, path), (error) => {
      assert.ok(error instanceof UsageError);
      return /is an etcd data directory/.test(error.message);
    });
    fs.place(`${path}/other`, Buffer.alloc(1));
    await assert.rejects(DataDir.open(fs, path), UsageError, "the failed open() must release the lock");
  });

  it("rejects a directory with a newer format without changing it, and names the release that reads it", async () => {
    const fs = await initialized();
    fs.place(`${path}/member/metadata`, Buffer.from('{"format":99,"release":"7.1.0","shape":"unknown"}'));
    fs.lock = () => assert.fail("taking the lock would modify the directory");
    await assert.rejects(DataDir.open(fs, path), {
      message: /format 99, but this version of MetaStore reads only formats up to \d/,
      hint: /Start MetaStore 7\.1\.0 or a later release/,
    });
  });

  it("upgrades its format version atomically even if the process crashes, and never downgrades it", async () => {
    const raised = async (fs: SimFs): Promise<SimFs> => {
      const directory = await DataDir.open(fs, path);
      await directory.raiseFormat(dataDirFormats.last + 1);
      await directory.raiseFormat(dataDirFormats.first);
      await directory.close();
      return fs;
    };
    const formatOf = (fs: SimFs): number =>
      JSON.parse(String(fs.contentOf(`${path}/member/metadata`))).format;
    const { operations } = await raised((await initialized()).reboot("clean", { seed: 1 }));
    assert.ok(operations > 3);
    for (let crashAt = 1; crashAt <= operations + 1; crashAt++) {
      const fs = (await initialized()).reboot("clean", { seed: crashAt, crashAt });
      await Promise.race([raised(fs), fs.crashed]);
      const survivor = fs.reboot("dropped", { seed: crashAt });
      if (crashAt > operations) assert.equal(formatOf(survivor), dataDirFormats.last + 1);
      const opening = DataDir.open(survivor, path);
      if (formatOf(survivor) > dataDirFormats.last)
        await assert.rejects(opening, /MetaStore reads only formats up to/);
      else assert.deepEqual((await opening).identity, identity, `at ${crashAt}`);
    }
  });

  it("rejects metadata that has a flipped bit, is truncated, is malformed or is missing", async () => {
    const fs = await initialized();
    const metadata = fs.contentOf(`${path}/member/metadata`);
    for (let bit = 0; bit < metadata.length * 8; bit++) {
      const copy = Buffer.from(metadata);
      copy[bit >> 3]! ^= 1 << (bit & 7);
      fs.place(`${path}/member/metadata`, copy);
      await assert.rejects(DataDir.open(fs, path), StorageFailure, `bit ${bit}: ${copy}`);
    }
    for (let length = 0; length < metadata.length - 1; length++) {
      fs.place(`${path}/member/metadata`, metadata.subarray(0, length));
      await assert.rejects(DataDir.open(fs, path), StorageFailure, `${length} bytes`);
    }
    for (const text of ["null", "7", '{"format":7}', '{"format":7,"clusterId":"c1","memberId":"xyz"}']) {
      fs.place(`${path}/member/metadata`, Buffer.from(text));
      await assert.rejects(DataDir.open(fs, path), /is corrupt/);
    }
    await fs.unlink(`${path}/member/metadata`);
    await assert.rejects(DataDir.open(fs, path), /metadata is missing/);
  });

  it("throws StorageFailure if the path is below a regular file", async () => {
    const fs = new SimFs({ seed: 1 });
    fs.place("/file", Buffer.alloc(1));
    await assert.rejects(DataDir.open(fs, "/file/store"), StorageFailure);
  });

  it("restricts permissions to the owner on a real file system, also for an existing directory (CVE-2020-15113, etcd PR 11798)", async function () {
    skipIf(this, process.platform === "win32" && "does not apply to Windows");
    const parent = mkdtempSync(join(tmpdir(), "metastore-dir-"));
    try {
      const store = join(parent, "a", "b");
      const fs = new NodeFs();
      const directory = await DataDir.open(fs, store);
      const options = { ...logFixture(fs).options, ...identity };
      await directory.initialize(identity, "memory", ({ wal }) =>
        createWal({ ...options, directory: wal }, salt),
      );
      await directory.close();
      const member = join(store, "member");
      assert.equal(statSync(member).mode & 0o777, 0o700);
      assert.equal(statSync(join(member, "metadata")).mode & 0o777, 0o600);
      chmodSync(member, 0o755);
      writeFileSync(join(member, "metadata.tmp"), "left behind");
      const warnings: string[] = [];
      const again = await DataDir.open(fs, store);
      await again.tidy({ ...silentLogger, warn: (text) => warnings.push(text) });
      assert.equal(statSync(member).mode & 0o777, 0o700);
      assert.equal(warnings.length, 1);
      assert.equal(await fs.stat(join(member, "metadata.tmp")), undefined);
      const found = await openWal({ ...options, directory: again.paths.wal });
      await found.wal.close();
      await again.close();
    } finally {
      rmSync(parent, { recursive: true });
    }
  });
});
