import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { assertUnlocked, lockFile } from "../../../../src/lib/fs/file-lock.ts";
import { DirectoryLocked, errorCode, NodeFs } from "../../../../src/lib/fs/fs.ts";
import { inPidNamespace, pidNamespaceSkipReason } from "../../../contract/pid-namespace.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("The lock that gives one process exclusive use of a directory", () => {
  const fs = new NodeFs();
  let directory: string;
  let path: string;
  const holders: ChildProcess[] = [];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "metastore-lock-"));
    path = join(directory, "lock");
  });
  afterEach(() => {
    for (const holder of holders.splice(0)) holder.kill("SIGKILL");
    rmSync(directory, { recursive: true });
  });

  /**
   * Starts a process that tries to take the lock, wrapped in `command` if it is given. The process prints
   * "locked" or the error's name.
   */
  async function startHolder(...command: string[]) {
    const source = pathToFileURL(join(import.meta.dirname, "../../../../src/lib/fs/fs.ts")).href;
    const program = `
      const { NodeFs } = await import(${JSON.stringify(source)});
      const taken = new NodeFs().lock(${JSON.stringify(path)}).then(() => "locked", (error) => error.name);
      console.log(await taken);
      setInterval(() => undefined, 1000);`;
    const node = [process.execPath, "--input-type=module", "-e", program];
    const [first = "", ...rest] = [...command, ...node];
    const holder = spawn(first, rest, { stdio: ["ignore", "pipe", "inherit"] });
    holders.push(holder);
    const [output] = await once(holder.stdout, "data");
    const kill = async (): Promise<void> => {
      // The "close" event also waits for child processes, because they share the output pipe.
      const closed = once(holder, "close");
      holder.kill("SIGKILL");
      await closed;
    };
    return { pid: holder.pid, output: String(output).trim(), kill };
  }

  it("is released even if its file cannot be removed", async () => {
    const lock = await lockFile(path);
    const entry = join(directory, readdirSync(directory)[0]!);
    // The removal of a file fails if a directory has taken its name.
    rmSync(entry);
    mkdirSync(entry);
    await lock.release();
    await assertUnlocked(path);
  });

  it("cannot be taken while another process holds it, and is free immediately after kill -9", async function () {
    this.timeout(30_000);
    const holder = await startHolder();
    await assert.rejects(
      fs.lock(path),
      (error) => error instanceof DirectoryLocked && error.pid === holder.pid,
    );
    await assert.rejects(fs.assertUnlocked(path), DirectoryLocked);
    await holder.kill();
    await fs.assertUnlocked(path);
    const lock = await fs.lock(path);
    await lock.release();
    await fs.assertUnlocked(path);
    assert.deepEqual(readdirSync(directory), []);
  });

  it("excludes processes in other PID namespaces (containers) until its holder is killed", async function () {
    skipIf(this, pidNamespaceSkipReason);
    this.timeout(60_000);
    // This path is too long for a socket address.
    const deep = join(directory, "d".repeat(120));
    mkdirSync(deep);
    path = join(deep, "lock");
    const first = await startHolder(...inPidNamespace);
    assert.equal(first.output, "locked");
    const second = await startHolder(...inPidNamespace);
    assert.equal(second.output, "DirectoryLocked");
    await assert.rejects(
      fs.lock(path),
      DirectoryLocked,
      "a holder inside a namespace must exclude a process outside",
    );
    await Promise.all([first.kill(), second.kill()]);
    const lock = await fs.lock(path);
    const third = await startHolder(...inPidNamespace);
    assert.equal(
      third.output,
      "DirectoryLocked",
      "a holder outside must exclude a process inside a namespace",
    );
    await third.kill();
    await lock.release();
    assert.deepEqual(readdirSync(deep), []);
  });

  /** Returns the path of the only lock entry. */
  function onlyEntry(): string {
    const names = readdirSync(directory);
    assert.equal(names.length, 1, names.join());
    return join(directory, names[0]!);
  }

  /** Leaves a stale lock entry that is a regular file, as on a file system without sockets. */
  async function leaveFileEntry(pid: number, start?: string): Promise<void> {
    const lock = await fs.lock(path);
    const entry = onlyEntry();
    await lock.release();
    const withOwner = entry.replace(/-\d+-(\w+)(-\w+)$/, `-${pid}-${start ?? "$1"}$2`);
    writeFileSync(withOwner, "");
  }

  it("can be taken after its owner has died, even if another process now has the owner's process id", async function () {
    this.timeout(30_000);
    await (await startHolder()).kill();
    const entry = onlyEntry();
    renameSync(entry, entry.replace(/-\d+-\w+(-\w+)$/, `-${process.ppid}-0$1`));
    await (await fs.lock(path)).release();
    assert.deepEqual(readdirSync(directory), []);
  });

  it("does not block locking a copy of the directory that was made with hard links", async () => {
    const lock = await fs.lock(path);
    const names = readdirSync(directory);
    mkdirSync(join(directory, "copy"));
    for (const name of names) linkSync(join(directory, name), join(directory, "copy", name));
    await fs.assertUnlocked(join(directory, "copy", "lock"));
    await (await fs.lock(join(directory, "copy", "lock"))).release();
    assert.equal(await lock.isHeld(), true);
    await assert.rejects(fs.lock(path), DirectoryLocked);
    await lock.release();
  });

  it("can be taken over if its lock file names a process that is no longer running", async () => {
    const stale: [number, string?][] = [[2 ** 30], [process.pid], [process.pid, "0"]];
    if (process.platform === "linux") stale.push([process.ppid, "1"]);
    for (const [pid, start] of stale) {
      await leaveFileEntry(pid, start);
      await (await fs.lock(path)).release();
      assert.deepEqual(readdirSync(directory), []);
    }
    await leaveFileEntry(process.ppid, "0");
    await assert.rejects(fs.lock(path), { name: "DirectoryLocked", pid: process.ppid });
  });

  for (const platform of ["linux", "darwin", "win32"] as const) {
    it(`is granted to exactly one of several concurrent callers with the implementation for ${platform}`, async function () {
      skipIf(this, platform === "linux" && process.platform !== "linux" && "needs /proc");
      this.timeout(30_000);
      directory = join(directory, "d".repeat(120));
      mkdirSync(directory);
      path = join(directory, "lock");
      for (let round = 0; round < 5; round++) {
        await leaveFileEntry(2 ** 30);
        const attempts = await Promise.allSettled(Array.from({ length: 8 }, () => lockFile(path, platform)));
        const taken = attempts.filter((attempt) => attempt.status === "fulfilled");
        assert.equal(taken.length, 1);
        assert.equal(statSync(onlyEntry()).isSocket(), platform !== "win32");
        await assert.rejects(assertUnlocked(path, platform), DirectoryLocked);
        await taken[0]!.value.release();
      }
      directory = join(directory, "..");
    });
  }

  it("is no longer held by its first holder if the lock file is deleted and someone else takes the lock", async () => {
    const lock = await fs.lock(path);
    rmSync(onlyEntry());
    const successor = await fs.lock(path);
    assert.equal(await lock.isHeld(), false);
    await lock.release();
    assert.equal(await successor.isHeld(), true);
    await successor.release();
  });

  it("fails with ENOENT if the directory does not exist", async () => {
    await assert.rejects(fs.lock(join(directory, "none", "lock")), (error) => errorCode(error) === "ENOENT");
    assert.equal(errorCode("text"), undefined);
    assert.equal(errorCode(new Error("plain")), undefined);
  });
});
