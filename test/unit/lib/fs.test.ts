import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { DirectoryLocked, errorCode, NodeFs } from "../../../src/lib/fs.ts";
import { encodeLockOwner } from "../../../src/lib/lock-owner.ts";
import { skipIf } from "../../harness/skip.ts";
import { inPidNamespace, pidNamespaceSkipReason } from "../../suites/pid-namespace.ts";

/** The owner's socket, where there is one, is named after an id that is drawn. */
const withoutId = (name: string): string => name.replace(/[0-9a-f]{16}$/, "ID");
const withSocket = (names: string[]): string[] =>
  process.platform === "linux" ? [...names, "lock.ID"] : names;

describe("A lock of the real file system", () => {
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

  /** A process that takes the lock, under `command` if there is one; it says "locked", or whose the lock is. */
  async function startHolder(...command: string[]) {
    const source = pathToFileURL(join(import.meta.dirname, "../../../src/lib/fs.ts")).href;
    const program = `
      const { NodeFs } = await import(${JSON.stringify(source)});
      const taken = new NodeFs().lock(${JSON.stringify(path)}).then(() => "locked", (error) => error.name);
      console.log(await taken);
      setInterval(() => undefined, 1000);`;
    const node = [process.execPath, "--import", "tsx", "--input-type=module", "-e", program];
    const [first = "", ...rest] = [...command, ...node];
    const holder = spawn(first, rest, { stdio: ["ignore", "pipe", "inherit"] });
    holders.push(holder);
    const [said] = await once(holder.stdout, "data");
    const kill = async (): Promise<void> => {
      // Its output is closed when the processes below it have ended too.
      const closed = once(holder, "close");
      holder.kill("SIGKILL");
      await closed;
    };
    return { pid: holder.pid, said: String(said).trim(), kill };
  }

  it("is refused while another process holds it, and free at once after kill -9", async function () {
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

  it("is refused to a process with pids of its own, as in another container, until its holder was killed", async function () {
    skipIf(this, pidNamespaceSkipReason);
    this.timeout(60_000);
    // Too long for the address of a socket.
    const deep = join(directory, "d".repeat(120));
    mkdirSync(deep);
    path = join(deep, "lock");
    const first = await startHolder(...inPidNamespace);
    assert.equal(first.said, "locked");
    const second = await startHolder(...inPidNamespace);
    assert.equal(second.said, "DirectoryLocked");
    await assert.rejects(fs.lock(path), DirectoryLocked, "nor to one outside");
    await Promise.all([first.kill(), second.kill()]);
    const lock = await fs.lock(path);
    const third = await startHolder(...inPidNamespace);
    assert.equal(third.said, "DirectoryLocked", "nor to one inside, while one outside holds it");
    await third.kill();
    await lock.release();
    assert.deepEqual(readdirSync(deep), []);
  });

  it("is taken over from a process of another start, another boot, or none, and from an unreadable record", async () => {
    const records = [
      encodeLockOwner({ pid: process.pid, bootId: "", startTicks: 1, id: "" }),
      encodeLockOwner({ pid: process.pid, bootId: "another boot", startTicks: 0, id: "" }),
      encodeLockOwner({ pid: 2 ** 30, bootId: "", startTicks: 0, id: "" }),
      "half a rec",
    ];
    for (const record of process.platform === "linux" ? records : records.slice(2)) {
      writeFileSync(path, record);
      const lock = await fs.lock(path);
      assert.equal(JSON.parse(readFileSync(path, "utf8")).pid, process.pid);
      await lock.release();
    }
  });

  it("goes to one of many that start at once", async () => {
    writeFileSync(path, encodeLockOwner({ pid: 2 ** 30, bootId: "", startTicks: 0, id: "" }));
    const attempts = await Promise.allSettled(Array.from({ length: 10 }, () => fs.lock(path)));
    assert.equal(attempts.filter(({ status }) => status === "fulfilled").length, 1);
    assert.deepEqual(readdirSync(directory).map(withoutId), withSocket(["lock"]));
  });

  it("is taken over at once although a starter crashed in the middle of taking it over", async function () {
    // Far less than what once had to pass before a guard counted as left behind.
    this.timeout(2_000);
    const gone = encodeLockOwner({ pid: 2 ** 30, bootId: "", startTicks: 0, id: "" });
    for (const left of [undefined, gone, "half a rec"]) {
      writeFileSync(path, gone);
      mkdirSync(`${path}.takeover`);
      if (left !== undefined) writeFileSync(join(`${path}.takeover`, "1073741824.0.0"), left);
      const lock = await fs.lock(path);
      assert.deepEqual(readdirSync(directory).map(withoutId), withSocket(["lock"]));
      await lock.release();
    }
  });

  it("is not taken over beside a live process that has stopped in the middle of it", async function () {
    this.timeout(20_000);
    const holder = spawn(process.execPath, ["-e", "setInterval(() => {}, 1000)"], { stdio: "ignore" });
    try {
      writeFileSync(path, encodeLockOwner({ pid: 2 ** 30, bootId: "", startTicks: 0, id: "" }));
      mkdirSync(`${path}.takeover`);
      const record = encodeLockOwner({ pid: holder.pid ?? 0, bootId: "", startTicks: 0, id: "" });
      writeFileSync(join(`${path}.takeover`, "its.own.name"), record);
      const isItsOwn = (error: unknown): boolean =>
        error instanceof DirectoryLocked && error.pid === holder.pid;
      await assert.rejects(fs.lock(path), isItsOwn);
      assert.deepEqual(readdirSync(directory), ["lock", "lock.takeover"]);
      assert.deepEqual(readdirSync(`${path}.takeover`), ["its.own.name"]);
    } finally {
      holder.kill("SIGKILL");
    }
  });

  it("goes to one of many that start at once where a starter crashed, each time", async () => {
    const gone = encodeLockOwner({ pid: 2 ** 30, bootId: "", startTicks: 0, id: "" });
    for (let round = 0; round < 20; round++) {
      writeFileSync(path, gone);
      mkdirSync(`${path}.takeover`);
      writeFileSync(join(`${path}.takeover`, "1073741824.0.0"), gone);
      const attempts = await Promise.allSettled(Array.from({ length: 8 }, () => fs.lock(path)));
      const taken = attempts.filter((attempt) => attempt.status === "fulfilled");
      assert.equal(taken.length, 1);
      assert.deepEqual(readdirSync(directory).map(withoutId), withSocket(["lock"]));
      await taken[0]?.value.release();
    }
  });

  it("leaves a lock alone that another has taken meanwhile", async () => {
    const lock = await fs.lock(path);
    assert.equal(await lock.isHeld(), true);
    writeFileSync(path, "another's");
    assert.equal(await lock.isHeld(), false);
    await lock.release();
    assert.equal(readFileSync(path, "utf8"), "another's");
    assert.deepEqual(readdirSync(directory), ["lock"]);
  });

  it("cannot be taken where there is no directory", async () => {
    await assert.rejects(fs.lock(join(directory, "none", "lock")), (error) => errorCode(error) === "ENOENT");
    assert.equal(errorCode("text"), undefined);
    assert.equal(errorCode(new Error("plain")), undefined);
  });
});

describe("The real file system without file descriptors", () => {
  it("still opens, lists and syncs what the log and a snapshot need at a time, again and again", async function () {
    skipIf(this, process.platform === "win32" && "does not apply to Windows");
    this.timeout(60_000);
    const directory = mkdtempSync(join(tmpdir(), "metastore-descriptors-"));
    const source = pathToFileURL(join(import.meta.dirname, "../../../src/lib/fs.ts")).href;
    const program = `
      const { openSync, closeSync } = await import("node:fs");
      const { NodeFs } = await import(${JSON.stringify(source)});
      const fs = new NodeFs();
      const directory = ${JSON.stringify(directory)};
      await fs.readDirectory(directory);
      for (let round = 0; round < 3; round++) {
        const taken = [];
        const takeAll = () => { try { for (;;) taken.push(openSync("/dev/null", "r")); } catch {} };
        // Whatever is free at any moment, a connection takes.
        const greedy = setInterval(takeAll, 1);
        takeAll();
        const files = [];
        for (let i = 0; i < 4; i++) {
          files.push(await fs.open(directory + "/" + round + i, { access: "create", durable: true }));
          await fs.syncDirectory(directory);
          await fs.readDirectory(directory);
        }
        clearInterval(greedy);
        for (const file of files) await file.close();
        for (const each of taken) closeSync(each);
        await new Promise((resolve) => setTimeout(resolve, 1_200));
      }
      console.log((await fs.readDirectory(directory)).length, "files");`;
    try {
      const node = [process.execPath, "--import", "tsx", "--input-type=module", "-e", program];
      const script = 'ulimit -n 64; exec "$@"';
      const { stdout, stderr } = spawnSync("bash", ["-c", script, "bash", ...node], { encoding: "utf8" });
      assert.equal(stdout.trim(), "12 files", stderr);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

describe("A directory of the real file system", () => {
  const fs = new NodeFs();
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-directory-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("is made with those above it, for its owner alone, also by several at once", async () => {
    const path = join(root, "a", "b", "c");
    await Promise.all(
      [path, `${path}/`, join(root, "a", "d", "..", "b"), path].map((each) => fs.createDirectory(each)),
    );
    for (const each of [path, join(root, "a")]) {
      const stat = await fs.stat(each);
      assert.deepEqual([stat?.kind, stat?.mode], ["directory", 0o700]);
    }
  });

  it("is refused where there can be none, and not tried for ever", async () => {
    writeFileSync(join(root, "file"), "");
    const codeAt = (path: string): Promise<string | undefined> =>
      fs.createDirectory(path).then(() => "", errorCode);
    assert.deepEqual(
      await Promise.all([codeAt(join(root, "file")), codeAt(join(root, "file", "a")), codeAt("")]),
      ["EEXIST", "ENOTDIR", "ENOENT"],
    );
    if (process.platform === "linux") assert.equal(await codeAt("/proc/none/a"), "ENOENT");
  });
});
