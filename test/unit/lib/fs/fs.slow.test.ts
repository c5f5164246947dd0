import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import nodeFs, { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mock } from "node:test";
import { pathToFileURL } from "node:url";
import { writeFully } from "../../../../src/lib/fs/file-operations.ts";
import { errorCode, NodeFs } from "../../../../src/lib/fs/fs.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("File access when the process has run out of file descriptors", () => {
  it("can still open, list and sync files by using descriptors that were reserved in advance", async function () {
    skipIf(this, process.platform === "win32" && "does not apply to Windows");
    this.timeout(60_000);
    const directory = mkdtempSync(join(tmpdir(), "metastore-descriptors-"));
    const source = pathToFileURL(join(import.meta.dirname, "../../../../src/lib/fs/fs.ts")).href;
    const program = `
      const { openSync, closeSync } = await import("node:fs");
      const { NodeFs } = await import(${JSON.stringify(source)});
      const fs = new NodeFs();
      const directory = ${JSON.stringify(directory)};
      await fs.readDirectory(directory);
      for (let round = 0; round < 3; round++) {
        const taken = [];
        const takeAll = () => { try { for (;;) taken.push(openSync("/dev/null", "r")); } catch {} };
        // Simulate connections that take every descriptor as soon as it is free.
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
      const node = [process.execPath, "--input-type=module", "-e", program];
      const script = 'ulimit -n 64; exec "$@"';
      const { stdout, stderr } = spawnSync("bash", ["-c", script, "bash", ...node], { encoding: "utf8" });
      assert.equal(stdout.trim(), "12 files", stderr);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

describe("NodeFs.createDirectory", () => {
  const fs = new NodeFs();
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-directory-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("creates missing parents with mode 0700, even if it is called concurrently", async () => {
    const path = join(root, "a", "b", "c");
    await Promise.all(
      [path, `${path}/`, join(root, "a", "d", "..", "b"), path].map((each) => fs.createDirectory(each)),
    );
    for (const each of [path, join(root, "a")]) {
      const stat = await fs.stat(each);
      assert.deepEqual([stat?.kind, stat?.mode], ["directory", 0o700]);
    }
  });

  it("fails instead of looping if the directory cannot be created", async () => {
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

describe("A write to a file that was opened for durable writes", () => {
  /** Returns the number of fdatasync calls that had completed when the write was reported as done. */
  async function syncsOn(platform: NodeJS.Platform): Promise<number> {
    const directory = mkdtempSync(join(tmpdir(), "metastore-sync-"));
    const { fdatasync } = nodeFs;
    let syncs = 0;
    const counting = (fd: number, done: nodeFs.NoParamCallback): void =>
      fdatasync(fd, (error) => {
        syncs++;
        done(error);
      });
    Object.assign(nodeFs, { fdatasync: counting });
    syncBuiltinESMExports();
    const file = await new NodeFs(platform).open(join(directory, "a"), { access: "create", durable: true });
    try {
      await writeFully(file, [Buffer.from("a")], 0);
      return syncs;
    } finally {
      Object.assign(nodeFs, { fdatasync });
      syncBuiltinESMExports();
      await file.close();
      rmSync(directory, { recursive: true });
    }
  }

  it("waits for fdatasync on macOS, where O_DSYNC does not flush the drive's cache", async () => {
    assert.equal(await syncsOn("darwin"), 1);
  });

  it("needs no separate fdatasync call on Linux", async () => {
    assert.equal(await syncsOn("linux"), 0);
  });
});

describe("NodeFs.stat on Windows", () => {
  it("reports no access for other users, so that a restart does not warn about the data directory", async () => {
    assert.notEqual((await new NodeFs("linux").stat("/"))!.mode & 0o077, 0);
    assert.equal((await new NodeFs("win32").stat("/"))!.mode & 0o077, 0);
  });
});

describe("The space of a file system", () => {
  afterEach(() => mock.restoreAll());

  it("is counted in fragments if the preferred block is larger, as on virtiofs", async () => {
    mock.method(nodeFs.promises, "statfs", async () => ({
      bsize: 1 << 20,
      frsize: 4_096,
      blocks: 10,
      bavail: 3,
    }));
    const fs = new NodeFs();
    assert.deepEqual([await fs.freeBytes("."), await fs.totalBytes(".")], [12_288, 40_960]);
  });

  it("is counted in blocks on Node 26.0, which does not report the size of a fragment", async () => {
    mock.method(nodeFs.promises, "statfs", async () => ({ bsize: 4_096, blocks: 10, bavail: 3 }));
    const fs = new NodeFs();
    assert.deepEqual([await fs.freeBytes("."), await fs.totalBytes(".")], [12_288, 40_960]);
  });
});
