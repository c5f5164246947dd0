import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, isAbsolute, join, relative, resolve } from "node:path";
import {
  createDirectoryDurably,
  freeInSteps,
  renameDurably,
  retire,
  syncAncestors,
  writeFully,
} from "../../../../src/lib/fs/file-operations.ts";
import { type Fs, NodeFs } from "../../../../src/lib/fs/fs.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs, SimFsError, type SimFsOptions } from "../../../simulation/environment/disk.ts";
import { skipIf } from "../../../support/harness/skip.ts";

const MIB = 1024 * 1024;

/** Creates the file /a with the given size, and records the later operations in `done`. */
async function setUp(sizeBytes: number): Promise<{ fs: Fs; done: string[] }> {
  const fs = new SimFs({ seed: 1 });
  const created = await fs.open("/a", { access: "create" });
  await writeFully(created, [Buffer.alloc(sizeBytes, 1)], 0);
  await created.close();
  const done: string[] = [];
  const record = (target: object, name: string): void => {
    const methods = target as Record<string, (...args: unknown[]) => unknown>;
    const method = methods[name]!;
    methods[name] = (...args) => {
      done.push([name, ...args].join(" "));
      return method.apply(target, args);
    };
  };
  for (const name of ["rename", "syncDirectory", "unlink"]) record(fs, name);
  const open = fs.open.bind(fs);
  fs.open = async (...args) => {
    const file = await open(...args);
    for (const name of ["truncate", "sync"]) record(file, name);
    return file;
  };
  return { fs, done };
}

describe("Gradual deletion of a large file", () => {
  it("renames the file and syncs its directory before freeing any disk space", async () => {
    const { fs, done } = await setUp(10);
    assert.equal(await retire(fs, "/a"), "/a.tmp");
    assert.deepEqual(done, ["rename /a /a.tmp", "syncDirectory /"]);
    await freeInSteps(fs, "/a.tmp");
    assert.deepEqual(await fs.readDirectory("/"), []);
  });

  it("truncates the file by 4 MiB at a time, with an fsync after each step", async () => {
    const { fs, done } = await setUp(9 * MIB);
    await freeInSteps(fs, "/a");
    assert.deepEqual(done, [`truncate ${5 * MIB}`, "sync", `truncate ${MIB}`, "sync", "unlink /a"]);
    assert.deepEqual(await fs.readDirectory("/"), []);
  });

  it("pauses after each truncation for four times as long as the truncation took, unless the caller marks the deletion as urgent", async () => {
    const { fs, done } = await setUp(13 * MIB);
    const clock = new SimClock();
    const open = fs.open.bind(fs);
    fs.open = async (...args) => {
      const file = await open(...args);
      const sync = file.sync.bind(file);
      file.sync = () => {
        clock.advance(5);
        return sync();
      };
      return file;
    };
    let isUrgent = false;
    const freed = freeInSteps(fs, "/a", { clock, isUrgent: () => isUrgent });
    const stepsAfter = async (ms: number): Promise<number> => {
      clock.advance(ms);
      for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
      return done.filter((operation) => operation === "sync").length;
    };
    assert.equal(await stepsAfter(0), 1);
    assert.equal(await stepsAfter(19), 1);
    isUrgent = true;
    assert.equal(await stepsAfter(1), 3);
    await freed;
    assert.deepEqual(await fs.readDirectory("/"), []);
  });
});

describe("Renaming a file durably", () => {
  it("survives a power failure although the sync of a concurrent rename in the same directory fails", async () => {
    // The seed decides how much of the directory the failed sync writes.
    for (let seed = 1; seed <= 20; seed++) {
      const fs = new SimFs({ seed });
      for (const path of ["/a", "/b"]) fs.place(path, Buffer.of(1));
      const syncDirectory = fs.syncDirectory.bind(fs);
      fs.syncDirectory = (path) => {
        fs.syncDirectory = (later) => failed.catch(() => syncDirectory(later));
        fs.failNext("EIO");
        const failed = syncDirectory(path);
        return failed;
      };
      await Promise.all([
        assert.rejects(renameDurably(fs, "/a", "/failed"), { code: "EIO" }),
        renameDurably(fs, "/b", "/renamed"),
      ]);
      const names = await fs.reboot("dropped", { seed }).readDirectory("/");
      assert.ok(names.includes("renamed"), `seed ${seed}: found ${names}`);
    }
  });
});

describe("Durable creation of a directory", () => {
  /** Makes a first attempt fail at each operation in turn, repeats it, and checks the result after a power failure. */
  async function assertRepeatable(fault: (operation: number) => Partial<SimFsOptions>): Promise<void> {
    // The seed decides how much of a directory a failed sync writes.
    for (let seed = 1; seed <= 10; seed++) {
      for (let operation = 1, isCreated = false; !isCreated; operation++) {
        const first = new SimFs({ seed, ...fault(operation) });
        const creation = createDirectoryDurably(first, "/a/b/c").then(() => true);
        isCreated = await Promise.race([creation.catch(() => false), first.crashed.then(() => false)]);
        const second = first.reboot("clean", { seed });
        await createDirectoryDurably(second, "/a/b/c");
        const found = await second.reboot("dropped", { seed }).stat("/a/b/c");
        assert.ok(found, `seed ${seed}, fault at operation ${operation}`);
      }
    }
  }

  it("survives a power failure if an earlier attempt was killed", () =>
    assertRepeatable((crashAt) => ({ crashAt })));

  it("survives a power failure if an earlier attempt had an I/O error", () =>
    assertRepeatable((operation) => ({ failAt: { operation, code: "EIO" } })));

  it("removes only the directories that it created and that are still empty if a sync fails", async () => {
    const folder = mkdtempSync(join(tmpdir(), "metastore-create-"));
    try {
      const fs = new NodeFs();
      fs.syncDirectory = (path) => Promise.reject(new SimFsError("EIO", "fsync", path));
      await assert.rejects(createDirectoryDurably(fs, join(folder, "a/b")), { code: "EIO" });
      assert.deepEqual(readdirSync(folder), []);
      fs.syncDirectory = async (path) => {
        await fs.createDirectory(join(folder, "a/other"));
        throw new SimFsError("EIO", "fsync", path);
      };
      await assert.rejects(createDirectoryDurably(fs, join(folder, "a/b")), { code: "EIO" });
      assert.deepEqual(readdirSync(join(folder, "a")), ["other"]);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it("syncs the parents of a relative path if the ancestors of the working directory may not be searched", async function () {
    skipIf(
      this,
      isAbsolute(relative(".", tmpdir())) && "requires a temporary folder on the drive of the clone",
    );
    const folder = relative(".", mkdtempSync(join(tmpdir(), "metastore-create-")));
    try {
      const fs = new NodeFs();
      const stat = fs.stat.bind(fs);
      const synced: string[] = [];
      const deny = (path: string) => Promise.reject(new SimFsError("EACCES", "stat", path));
      fs.stat = (path) => (isAbsolute(path) ? deny(path) : stat(path));
      fs.syncDirectory = async (path) => void (isAbsolute(path) ? await deny(path) : synced.push(path));
      await createDirectoryDurably(fs, join(folder, "a/b"));
      assert.deepEqual(readdirSync(join(folder, "a")), ["b"]);
      assert.deepEqual(synced.slice(0, 2), [join(folder, "a"), folder]);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it("syncs the working directory and its ancestors for a relative path", async () => {
    const fs = new NodeFs();
    const synced: string[] = [];
    fs.syncDirectory = async (path) => void synced.push(resolve(path));
    await syncAncestors(fs, "data");
    const ancestors = [process.cwd()];
    for (let at = process.cwd(); at !== dirname(at); at = dirname(at)) ancestors.push(dirname(at));
    assert.deepEqual(synced, ancestors);
  });

  it("succeeds below a read-only root file system that cannot sync a directory", async () => {
    for (const code of ["EINVAL", "EROFS"]) {
      const fs = new SimFs({ seed: 1 });
      const syncDirectory = fs.syncDirectory.bind(fs);
      fs.syncDirectory = (path) =>
        path === "/" ? Promise.reject(new SimFsError(code, "fsync", path)) : syncDirectory(path);
      await createDirectoryDurably(fs, "/var/data");
      assert.ok(await fs.stat("/var/data"));
    }
  });
});
