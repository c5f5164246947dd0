import assert from "node:assert/strict";
import { chownSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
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

  it("is extended once, by the first command that succeeds with a server", async () => {
    const server = await startTestServer();
    const run = (...args: string[]) => metastore([...args, "--endpoints", server.endpoint, "--timeout=30s"]);
    try {
      await runs();
      const first = cacheFiles(folder);
      await run("get", "missing");
      assert.deepEqual(cacheFiles(folder), first);
      await run("put", "k", "v");
      const extended = cacheFiles(folder);
      const [firstBytes, addedBytes] = [first, new Set(extended.keys()).difference(first)].map(
        (names) => statSync(join(folder, [...names.keys()][0]!)).size,
      );
      assert.ok(addedBytes! > firstBytes!, `${addedBytes} bytes after ${firstBytes}`);
      await run("get", "k");
      await runs();
      assert.deepEqual(cacheFiles(folder), extended);
    } finally {
      await server.stop();
    }
  });

  it("is extended by the first member that has served, if the first run only printed the version", async () => {
    await metastore(["serve", "--version"]);
    const first = cacheFiles(folder);
    await (await startTestServer()).stop();
    const [firstBytes, addedBytes] = [first, new Set(cacheFiles(folder).keys()).difference(first)].map(
      (names) => statSync(join(folder, [...names.keys()][0]!)).size,
    );
    assert.ok(addedBytes! > firstBytes!, `${addedBytes} bytes after ${firstBytes}`);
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
