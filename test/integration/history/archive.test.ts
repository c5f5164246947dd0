/** Runs the commands that read the past against a member that has compacted it, with an encrypted archive of several chains. */

import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { newestPoint, readCatalog } from "../../../src/tools/archive/index.ts";
import { createKeyFile, openStore } from "../../../src/tools/archive/store/index.ts";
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

describe("The commands that read the past, with an archive", function () {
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
  const compact = async () => client.kv.compact(await currentRevision(), { physical: true });

  async function run(lines: readonly string[], expectedCode = 0, env: Record<string, string> = {}) {
    const { exitCode, stdout, stderr } = await metastore(["batch"], {
      stdin: lines.join("\n"),
      env: { ...environment(), ...env },
    });
    assert.equal(exitCode, expectedCode, stderr);
    return {
      lines: stdout
        .toString()
        .replace(/\t\S+Z\t/g, "\t")
        .replaceAll("127.0.0.1\t", "")
        .trimEnd()
        .split("\n"),
      stderr,
    };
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
    await compact();
    await restartArchiver();
    await client.put("c/a", "bad", { note: "deploy" }); // Revision 4.
    await client.delete("c/b", { note: "deploy" });
    await compact();
    await restartArchiver();
    await client.put("c/c", "hotfix"); // Revision 6.
    await compact();
    await client.put("other", "");
    await awaitArchived();
  });

  after(() => {
    client?.destroy();
    cleanUp();
  });

  const all = [
    "6\t-\tcreated c/c",
    "5\tdeploy\tdeleted c/b",
    "4\tdeploy\tchanged c/a",
    "3\t-\tcreated c/b",
    "2\t-\tcreated c/a",
  ];

  it("read the changes and the states that the cluster has compacted", async () => {
    const { lines } = await run([
      "log c/ --since 1d",
      "history c/b",
      "get c/ --prefix --rev 3 --sort key:desc --limit 1",
      "diff c/ --rev 3 --keys",
      "blame c/ --rev 4",
    ]);
    assert.deepEqual(lines, [
      ...all,
      ...["5\tDELETE\t\tdeploy", "3\tPUT\told\t-"],
      "c/b\told",
      ...["CHANGED\tc/a", "REMOVED\tc/b", "ADDED\tc/c"],
      ...["c/a\t4\tdeploy", "c/b\t3\t-"],
    ]);
  });

  it("say how to name an archive if there is none", async () => {
    for (const command of ["revert c/ --since 1d --yes", "get c/a --rev 2"])
      assert.match(
        (await run([command], 8, { METASTORE_ARCHIVE: "" })).stderr,
        /add --archive URL --identity FILE/,
      );
  });

  it("read only the chains that cover the selection, and report a missing chain as a gap", async () => {
    // The running archiver renames and deletes files during the copy.
    const copy = () =>
      cp(path("archive"), path("damaged"), { recursive: true }).then(
        () => true,
        (error) => (error.code === "ENOENT" ? false : Promise.reject(error)),
      );
    await until(copy, "the archive is copied", 60_000);
    rmSync(join(path("damaged"), readdirSync(path("damaged")).sort()[1]!), { recursive: true });
    const env = { METASTORE_ARCHIVE: path("damaged") };
    assert.deepEqual((await run(["log c/ --rev 6.."], 0, env)).lines, all.slice(0, 1));
    const { lines, stderr } = await run(["log c/ --since 1d"], 8, env);
    assert.deepEqual(lines, [all[0], ...all.slice(3)]);
    assert.match(stderr, /changes of the revisions 4 to 5 .* the archive lacks them/);
    await run(["revert c/ --since 1d --yes"], 8, env);
    assert.equal(await currentRevision(), 7);
  });

  it("reject the archive of another cluster", async () => {
    const other = await startTestServer();
    const { stderr } = await run(
      ["put a 1", "put a 2", "compact now", "rollback c/ --prefix --rev 2 --yes"],
      2,
      {
        METASTORE_ENDPOINTS: other.endpoint,
      },
    );
    assert.match(stderr, /is the archive of another cluster/);
    await other.stop();
  });

  it("let doctor compare an older, plain backup with the configured archive, which has the only key", async () => {
    const args = ["doctor", "--snapshot", path("old.snap"), "--identity", path("key.txt"), "--timeout=2s"];
    await server.stop();
    const { exitCode, stdout, stderr } = await metastore(args, { env: environment() });
    assert.equal(exitCode, 4, stderr);
    assert.ok(
      stdout.includes(`archive restore ${path("archive")} --identity ${path("key.txt")}`),
      `${stdout}`,
    );
  });

  it("read without a cluster, and after a restore undo a mistake from before it", async () => {
    await server.stop();
    const offline = await run([
      "log c/ --since 1d",
      `archive restore ${path("archive")} --identity ${path("key.txt")} --rev 5 --data-dir ${path("data")}`,
    ]);
    assert.deepEqual(offline.lines.slice(0, all.length), all);
    assert.match(offline.stderr, /Reading only the archive/);
    server = await startTestServer({ port: server.port, dataDir: folder });
    const { lines, stderr } = await run([
      "log c/ --since 1d",
      "revert c/ --note deploy --yes",
      "get c/ --prefix",
    ]);
    assert.deepEqual(lines.slice(0, 4), all.slice(1));
    assert.deepEqual(lines.slice(-2), ["c/a\told", "c/b\told"]);
    assert.match(stderr, /A recovery has discarded the revisions 6 to 7/);
    assert.match((await run(["log c/ --rev 6..7"])).stderr, /A recovery has discarded/);
  });

  it("do not take a revision from the cluster that a new one has replaced", async () => {
    await archiver?.kill();
    await server.stop();
    server = await startTestServer();
    await run(["put c/a new", "put c/a newer", "compact now"]);
    await restartArchiver();
    assert.match((await run(["get c/a --rev 2"], 8)).stderr, /cannot read revision 2/);
  });
});
