import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

/** Returns the modification time of each cache file that bin/code-cache.js wrote. */
function cacheFiles(folder: string): Map<string, number> {
  return new Map(readdirSync(folder).map((name) => [name, statSync(join(folder, name)).mtimeMs]));
}

describe("V8 code cache", () => {
  const userCacheHome = process.env.XDG_CACHE_HOME;
  let folder: string;
  beforeEach(async () => {
    // The developer's own cache directory may already hold a cache of this build, which would then be used.
    process.env.XDG_CACHE_HOME = temporaryFolder();
    folder = join(await buildCli(), "dist", "cache");
    rmSync(folder, { recursive: true, force: true });
  });
  afterEach(() => {
    rmSync(folder, { recursive: true, force: true });
    if (userCacheHome === undefined) delete process.env.XDG_CACHE_HOME;
    else process.env.XDG_CACHE_HOME = userCacheHome;
  });

  const runs = async (env: Record<string, string> = {}): Promise<void> => {
    const { exitCode, stderr } = await metastore(["help", "exit-codes"], { env });
    assert.equal(exitCode, 0, stderr);
  };

  it("is reused when a CLI command or the server is run a second time", async () => {
    const run = async (): Promise<void> => {
      await runs();
      await (await startTestServer()).stop();
    };
    await run();
    const first = cacheFiles(folder);
    assert.equal(first.size, 2);
    await run();
    assert.deepEqual(cacheFiles(folder), first, "a cache that V8 rejected would have been rewritten");
  });

  const sizeOfCache = (): number => statSync(join(folder, readdirSync(folder)[0]!)).size;

  it("is extended once by each new command, and once more when that first succeeds with a server", async () => {
    const server = await startTestServer();
    const run = (...args: string[]) => metastore([...args, "--endpoints", server.endpoint, "--timeout=30s"]);
    try {
      await runs();
      let files = cacheFiles(folder);
      for (const [words, isWritten] of [
        ["get k", true],
        ["get k", false],
        ["put k v", true],
        ["get k", true],
        ["get k", false],
        ["put k v", false],
      ] as const) {
        await run(...words.split(" "));
        assert.equal(!isDeepStrictEqual(cacheFiles(folder), files), isWritten, words);
        files = cacheFiles(folder);
      }
    } finally {
      await server.stop();
    }
  });

  it("is extended by the first member that has served, if the first run only printed the version", async () => {
    await metastore(["serve", "--version"]);
    const firstBytes = sizeOfCache();
    await (await startTestServer()).stop();
    assert.ok(sizeOfCache() > 2 * firstBytes, `${sizeOfCache()} bytes after ${firstBytes}`);
  });

  it("is extended in the user's cache directory if the installation has a cache that the user cannot replace", async function () {
    skipIf(this, process.geteuid?.() !== 0 && "requires root");
    await metastore(["--version"]);
    const root = await buildCli();
    const own = temporaryFolder();
    for (const path of [root, folder]) chmodSync(path, 0o755);
    chownSync(own, 12345, 12345);
    const options = { uid: 12345, gid: 12345, cwd: own, env: { XDG_CACHE_HOME: own } };
    const run = () =>
      execFileSync(process.execPath, [join(root, "bin/run.js"), "help", "exit-codes"], options);
    run();
    const first = cacheFiles(join(own, "metastore-kv"));
    run();
    assert.equal(first.size, 1);
    assert.deepEqual(cacheFiles(join(own, "metastore-kv")), first);
  });

  it("is rewritten if it is corrupt", async () => {
    await runs();
    const [name = ""] = readdirSync(folder);
    const whole = readFileSync(join(folder, name));
    writeFileSync(join(folder, name), whole.subarray(0, 1000));
    await runs();
    assert.ok(statSync(join(folder, name)).size > 1000);
  });

  it("is rewritten if a power failure has left a block of zeros in it", async () => {
    await runs();
    const path = join(folder, readdirSync(folder)[0]!);
    const damaged = readFileSync(path).fill(0, 65_536, 131_072);
    writeFileSync(path, damaged);
    await runs();
    assert.ok(!readFileSync(path).equals(damaged));
  });

  it("leaves no temporary file behind if saving the cache fails", async () => {
    await runs();
    const [name = ""] = readdirSync(folder);
    rmSync(join(folder, name));
    mkdirSync(join(folder, name, "in the way"), { recursive: true });
    await runs({ XDG_CACHE_HOME: temporaryFolder() });
    assert.deepEqual(readdirSync(folder), [name]);
  });

  it("is stored in the user's cache directory if it cannot be written to the installation directory", async () => {
    writeFileSync(folder, "");
    const own = temporaryFolder();
    await runs({ XDG_CACHE_HOME: own });
    assert.equal(cacheFiles(join(own, "metastore-kv")).size, 1);
  });

  it("does not prevent a CLI command from running if no cache directory can be created", async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    writeFileSync(folder, "");
    await runs({ XDG_CACHE_HOME: "/proc/none" });
    await runs({ XDG_CACHE_HOME: "", HOME: "/proc/none" });
  });

  it("is ignored if the cache file belongs to another user", async function () {
    skipIf(this, process.geteuid?.() !== 0 && "requires root");
    await runs();
    const [name = ""] = readdirSync(folder);
    chownSync(join(folder, name), 12345, 12345);
    const first = cacheFiles(folder);
    await runs();
    assert.notDeepEqual(cacheFiles(folder), first);
  });
});
