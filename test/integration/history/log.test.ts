/** Runs `log` and `blame`, and the commands that show or record notes, as a user who may access only one prefix. */

import assert from "node:assert/strict";
import { allKeys, op } from "../../../src/client/index.ts";
import { forEachServer, user } from "../../contract/client/servers.ts";
import { cleanUp, shell, startCli } from "../support/cli-process.ts";

forEachServer("log and blame", (server) => {
  const hasStamps = server.kind === "metastore";
  const environment = () => ({
    METASTORE_ENDPOINTS: server.process.endpoint,
    METASTORE_USER: `${user.name}:${user.password}`,
    METASTORE_TIMEOUT: "1m",
    P: server.namespace,
  });
  after(cleanUp);

  /** Runs commands in one process. In them and in the output, `P/` stands for the test's prefix. */
  async function run(lines: readonly string[], flags = "", expectedCode = 0) {
    const input = lines.join("\n").replaceAll("P/", server.namespace);
    const script = `printf '%s\\n' "$LINES" | metastore batch ${flags}`;
    const { exitCode, stdout, stderr } = await shell(script, { ...environment(), LINES: input });
    assert.equal(exitCode, expectedCode, stderr);
    const shorten = (text: string): string =>
      text
        .replaceAll(server.namespace, "P/")
        .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, "TIME")
        .replace(/^(\d+)\.\w{5}@/gm, "$1.CHECK@");
    return { lines: shorten(stdout.toString()).split("\n").slice(0, -1), stderr: shorten(stderr) };
  }
  const stamp = (author: string, note: string): string =>
    hasStamps ? `TIME\t${author}\t${note}` : "-\t-\t-";

  it("list the change sets and keys with escaped notes, summarize a large set, and leave out leased keys", async () => {
    const store = server.connect();
    const puts = Array.from({ length: 100 }, (_, index) => op.put(`db/${100 + index}`, "v"));
    const first = (await store.txn({ then: puts })).header.revision;
    await server.connectAsRoot().namespace(server.namespace).kv.delete(allKeys, { note: "a\tb\u001b[2J" });
    await store.put("fix", "1", { note: "hotfix" });
    await store.put("lock", "", { ttl: 600 });
    const { lines, stderr } = await run([
      "log P/",
      "blame --prefix P/f",
      "log P/ --exclude *lock --limit 1 --patch",
    ]);
    const some = "under P/db/: P/db/100, P/db/101, P/db/102, P/db/103, P/db/104 and 95 more";
    const fix = `${first + 2}\t${stamp("app", "hotfix")}`;
    assert.deepEqual(lines, [
      `${first + 2}.CHECK@P/\t${stamp("app", "hotfix")}\tcreated P/fix`,
      `${first + 1}.CHECK@P/\t${stamp("root", "a\\tb\\x1b[2J")}\tdeleted 100 keys ${some}`,
      `${first}.CHECK@P/\t${stamp("app", "-")}\tcreated 100 keys ${some}`,
      `P/fix\t${fix}`,
      `${fix}\tcreated P/fix`,
      `--- /dev/null\trevision ${first + 1}`,
      `+++ P/fix\trevision ${first + 2}`,
      "@@ -0,0 +1 @@",
      "+1",
    ]);
    assert.match(stderr, /Left out 1 change to keys with leases/);
    assert.equal((await run([`log P/ --rev ${first + 1} --keys`])).lines.length, 100);
  });

  /** Creates and deletes a key, compacts the store, and returns the revision of the deletion. */
  async function deleteAndCompact(): Promise<number> {
    const store = server.connect();
    await store.put("k", "1");
    const { revision } = await store.delete("k");
    await server.connectAsRoot().kv.compact(revision, { physical: true });
    return revision;
  }

  it("log --follow prints the last revisions oldest first, and then new ones", async () => {
    const store = server.connect();
    for (const key of ["a", "b", "c"]) await store.put(key, "");
    const log = await startCli(
      ["log", server.namespace, "--follow", "-n", "2", "-o", "jsonl"],
      environment(),
    );
    await log.prints(`${server.namespace}c`);
    await store.put("d", "");
    await log.prints('/d"}],"omitted":0}\n');
    const records = log.stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.deepEqual(
      records.map(({ changes, author }) => [changes[0].key.at(-1), author]),
      ["b", "c", "d"].map((key) => [key, hasStamps ? "app" : undefined]),
    );
    await log.kill();
  });

  if (!hasStamps) {
    it("log ends with the compaction revision, and says that the rest is gone", async () => {
      const revision = await deleteAndCompact();
      const { lines, stderr } = await run(["log P/ --patch"]);
      assert.deepEqual(lines, [
        `${revision}\t-\t-\t-\tdeleted P/k`,
        "deleted P/k, whose previous value has been compacted",
      ]);
      assert.match(stderr, new RegExp(`^The history before revision ${revision} is no longer kept`));
      assert.match((await run([`log P/ --rev ${revision - 1}`], "", 8)).stderr, /have been compacted/);
    });

    it("log rejects --since and --by, and names the flags that work", async () => {
      const { stderr } = await run(["log P/ --since 1h", "log P/ --by app"], "--keep-going", 1);
      assert.match(stderr, /cannot use --since.*--rev A\.\.B.*cannot use --by.*--rev A\.\.B/s);
    });
    return;
  }

  it("let the user find and undo a deletion that has been compacted", async () => {
    const revision = await deleteAndCompact();
    const { lines } = await run([
      "log P/ --since 2d --deleted",
      `blame P/ --rev ${revision - 1}`,
      "undo --all P/ --since 2000-01-01 --deleted --yes",
      "get P/ --prefix",
    ]);
    assert.deepEqual(lines, [
      `${revision}.CHECK@P/@only=deleted\t${stamp("app", "-")}\tdeleted P/k`,
      `P/k\t${revision - 1}\t${stamp("app", "-")}`,
      "CREATE\tP/k",
      "1 created, 0 overwritten, 0 deleted, 0 unchanged",
      "P/k\t1",
    ]);
  });

  it("show the note that -m gave to a batch or to one of its commands", async () => {
    const { id } = await server.connect().leases.grant(600);
    const writes = ["put P/a 1", "del P/a -m own", `put P/b 1 --lease ${id.toString(16)}`];
    await run(
      [...writes, `lease revoke ${id.toString(16)} -m revoked`, "lock P/l -m held -- true"],
      "-m all",
    );
    const { lines } = await run(["log P/ --keys"]);
    assert.deepEqual(
      lines.map((line) => line.split("\t")[3]),
      ["held", "held", "revoked", "all", "own", "all"],
    );
    assert.match((await run([`put P/a 1 -m ${"x".repeat(201)}`], "", 2)).stderr, /201 bytes/);
  });

  it("agree with history, diff and watch on who deleted a key", async () => {
    const store = server.connect();
    const { revision } = await store.put("dir/k", "1");
    await store.put("dir/other", "1");
    await server.connectAsRoot().delete(`${server.namespace}dir/k`, { note: "oops" });
    const watch = `watch P/dir/k --rev ${revision + 1} --once`;
    const { lines, stderr } = await run(
      [
        "history P/dir/k --limit 1",
        `diff P/dir/k --rev ${revision}`,
        watch,
        `${watch} -o table`,
        `${watch} -o jsonl`,
        "history P/dir/",
      ],
      "",
      3,
    );
    const deleted = revision + 2;
    assert.deepEqual(
      lines.filter((line) => !/^[-+@]/.test(line)),
      [
        `${deleted}\tTIME\tDELETE\t\troot\toops`,
        `Last change: revision ${deleted} at TIME by root: oops`,
        "DELETE\tP/dir/k",
        "DELETE\tP/dir/k\tby root: oops",
        `{"type":"delete","key":"P/dir/k","modRevision":${deleted},"author":"root","authorKind":"user","time":"TIME","note":"oops"}`,
      ],
    );
    assert.match(stderr, /is not a key, but the prefix of 1 key.*metastore log .*P\/dir\//s);
  });
});
