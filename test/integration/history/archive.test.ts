/** Runs `export` against a member that has forgotten its past, with an encrypted archive of several chains. */

import assert from "node:assert/strict";
import { cpSync, renameSync } from "node:fs";
import { join } from "node:path";
import { newestPoint, periodsOf, readCatalog } from "../../../src/cli/archive/index.ts";
import { createKeyFile, openStore } from "../../../src/cli/archive/store/index.ts";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import type { Program } from "../../support/harness/program.ts";
import {
  cleanUp,
  metastore,
  startCli,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("export with an archive", function () {
  this.timeout(120_000);
  let folder: string;
  let recipient: string;
  let server: TestServer;
  let client: MetaStoreClient;
  let archiver: Program | undefined;
  const path = (name: string): string => join(folder, name);
  const environment = () => ({
    METASTORE_ENDPOINTS: server.endpoint,
    METASTORE_TIMEOUT: "1m",
    METASTORE_ARCHIVE: path("archive"),
    METASTORE_IDENTITY: path("key.txt"),
    XDG_STATE_HOME: folder,
  });
  const catalog = async () => readCatalog(await openStore(path("archive"), { access: "write" }));
  const currentRevision = async () => (await client.kv.range("a")).header.revision;
  /** An archiver cannot fetch writes that have been erased, so this waits for it first. */
  const forget = async () => {
    await awaitArchived();
    await client.kv.compact(await currentRevision(), { forget: true });
  };

  async function run(lines: readonly string[], expectedCode = 0, env: Record<string, string> = {}) {
    const { exitCode, stdout, stderr } = await metastore(["batch"], {
      stdin: lines.join("\n"),
      env: { ...environment(), ...env },
    });
    assert.equal(exitCode, expectedCode, stderr);
    return { stdout: stdout.toString(), stderr };
  }

  async function awaitArchived(): Promise<void> {
    const revision = await currentRevision();
    await until(
      async () => newestPoint(await catalog())?.revision === revision,
      "the archiver catches up",
      60_000,
    );
  }

  /** Starts a new chain. */
  async function restartArchiver(): Promise<void> {
    await archiver?.kill("SIGTERM");
    const { length } = (await catalog()).chains;
    const flags = ["--encrypt-to", recipient, "--interval", "200ms", "--spool", temporaryFolder()];
    archiver = await startCli(["archive", "run", path("archive"), ...flags], environment());
    await until(
      async () => (await catalog()).chains[length]?.restorable !== undefined,
      "a base is stored",
      60_000,
    );
  }

  before(async () => {
    folder = temporaryFolder();
    recipient = await createKeyFile(path("key.txt"));
    server = await startTestServer();
    client = connect({ endpoints: server.endpoint, timeoutMs: 60_000 });
    await client.put("c/a", "old"); // Revision 2, which only the first base has.
    await run([`snapshot save ${path("old.snap")}`]);
    await restartArchiver();
    await client.put("c/b", "old");
    await forget();
    await restartArchiver();
    await client.put("c/a", "bad", { note: "deploy" }); // Revision 4.
    await client.delete("c/b", { note: "deploy" });
    await forget();
    await restartArchiver();
    await client.put("c/c", "hotfix"); // Revision 6.
    await forget();
    await client.put("other", "");
    await awaitArchived();
  });

  after(() => {
    client?.destroy();
    cleanUp();
  });

  const keysIn = (json: string): unknown =>
    JSON.parse(json, (name, value) => (name === "" && typeof value === "string" ? undefined : value));
  const exported = async (flags: string, env: Record<string, string> = {}) =>
    keysIn((await run([`export c/ --format json ${flags}`], 0, env)).stdout);

  it("reads a forgotten state from the configured archive", async () => {
    assert.deepEqual(await exported("--rev 3"), { "c/a": "old", "c/b": "old" });
    assert.deepEqual(await exported("--rev 5"), { "c/a": "bad" });
  });

  it("reads a state from between two archivers", async () => {
    await archiver?.kill();
    const { revision } = await client.put("d/a", "between");
    await client.put("d/a", "after");
    await restartArchiver();
    await until(
      async () => periodsOf((await catalog()).timelines[0]!).length === 1,
      "the gap is closed",
      60_000,
    );
    await forget();
    const { stdout } = await run([`export d/ --format json --rev ${revision}`]);
    assert.deepEqual(keysIn(stdout), { "d/a": "between" });
  });

  it("is named by the other commands, which do not read the archive", async () => {
    for (const command of ["undo --all c/ --since 2000-01-01 --yes", "get c/a --rev 2"])
      assert.match((await run([command], 8)).stderr, /"metastore export" with --archive/);
  });

  it("rejects the configured archive of another cluster", async () => {
    const other = await startTestServer();
    const lines = ["put a 1", "put a 2", "compact now --forget", "export c/ --rev 2"];
    const { stderr } = await run(lines, 2, { METASTORE_ENDPOINTS: other.endpoint });
    assert.match(stderr, /contains no archive of this cluster/);
    await other.stop();
  });

  it("lets doctor compare an older, plain backup with the configured archive, which has the only key", async () => {
    const args = ["doctor", "--snapshot", path("old.snap"), "--identity", path("key.txt"), "--timeout=2s"];
    await server.stop();
    const { exitCode, stdout, stderr } = await metastore(args, { env: environment() });
    assert.equal(exitCode, 4, stderr);
    assert.ok(
      stdout.includes(`archive restore ${path("archive")} --identity ${path("key.txt")}`),
      `${stdout}`,
    );
  });

  it("runs the rest of a batch after a command that needs a larger heap", async () => {
    const { stdout } = await run([
      `archive restore ${path("archive")} --identity ${path("key.txt")} --data-dir ${path("in-batch")}`,
      `export c/ --format json --rev 3 --archive ${path("archive")}`,
    ]);
    assert.match(stdout, /Restored revision.*"c\/b"/s);
  });

  it("gives the user of a batch to a command that needs a larger heap", async () => {
    const secured = await startTestServer();
    const env = { ...environment(), METASTORE_ENDPOINTS: secured.endpoint };
    await run(["user add root:pw", "user grant root root", "auth enable"], 0, env);
    const stdin = `archive verify ${path("archive")} --identity ${path("key.txt")}`;
    const { stderr } = await metastore(["batch", "--user", "root:pw"], { stdin, env });
    // Only a user with the root role gets as far as this comparison.
    assert.match(stderr, /does not match the cluster/);
  });

  it("reads without a cluster, and with import undoes a mistake from before a restore", async () => {
    await server.stop();
    await run([
      `export c/ --rev 3 --archive ${path("archive")} --file ${path("before.jsonl")}`,
      `archive restore ${path("archive")} --identity ${path("key.txt")} --rev 5 --data-dir ${path("data")}`,
    ]);
    server = await startTestServer({ port: server.port, dataDir: folder });
    await run([`import ${path("before.jsonl")} --force --yes`]);
    assert.deepEqual(await exported(""), { "c/a": "old", "c/b": "old" });
    // The restore has discarded this state.
    assert.deepEqual(await exported("--rev 6"), { "c/a": "bad", "c/c": "hotfix" });
  });

  it("does not take a revision from the cluster that a new one has replaced", async () => {
    await archiver?.kill();
    await server.stop();
    server = await startTestServer();
    await run(["put c/a new", "put c/a newer", "compact now --forget"]);
    // The archiver of a new cluster rejects an archive with data.
    renameSync(path("archive"), path("replaced"));
    await restartArchiver();
    cpSync(path("replaced"), path("archive"), { recursive: true });
    assert.match((await run(["export c/ --rev 2"], 8)).stderr, /cannot read revision 2/);
  });
});
