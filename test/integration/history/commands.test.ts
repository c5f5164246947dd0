/** Runs `history`, `get --at`, `diff` and `rollback` as real processes in a shell, against MetaStore and etcd. */

import assert from "node:assert/strict";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, shell, startTestServer, temporaryFolder } from "../support/cli-process.ts";

for (const kind of ["metastore", "etcd"] as const) {
  describe(`The CLI commands for past revisions, against ${kind}`, function () {
    this.timeout(120_000);
    const hasTimes = kind === "metastore";
    let etcd: ServerProcess | undefined;
    let endpoint: string;
    let client: MetaStoreClient;

    before(async function () {
      if (kind === "etcd") {
        skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
        etcd = await ServerProcess.start({ kind, folder: temporaryFolder() });
      }
      ({ endpoint } = etcd ?? (await startTestServer()));
      client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
      await client.put("/cfg/a", "1"); // Revision 2.
      await client.put("/cfg/a", "2");
      await client.put("/cfg/b", "x");
      await client.delete("/cfg/a"); // Revision 5.
    });

    after(async () => {
      client?.destroy();
      await etcd?.kill();
      cleanUp();
    });

    async function run(script: string, expectedCode = 0): Promise<{ stdout: string; stderr: string }> {
      const { exitCode, stdout, stderr } = await shell(script, {
        METASTORE_ENDPOINTS: endpoint,
        METASTORE_TIMEOUT: "1m",
      });
      assert.equal(exitCode, expectedCode, stderr);
      return { stdout: stdout.toString(), stderr };
    }

    it("diff and rollback --dry-run print opposite diffs and write nothing", async () => {
      const { stdout } = await run(
        "metastore diff --rev 2..4 /cfg/ ; metastore rollback --prefix /cfg/ --rev 2 --dry-run",
      );
      assert.deepEqual(stdout.replace(/^Last change: .*\n/gm, "").split("\n"), [
        "--- /cfg/a\trevision 2",
        "+++ /cfg/a\trevision 4",
        "@@ -1 +1 @@",
        "-1",
        "+2",
        "--- /dev/null\trevision 2",
        "+++ /cfg/b\trevision 4",
        "@@ -0,0 +1 @@",
        "+x",
        "--- /cfg/b",
        "+++ /dev/null",
        "@@ -1 +0,0 @@",
        "-x",
        "--- /dev/null",
        "+++ /cfg/a",
        "@@ -0,0 +1 @@",
        "+1",
        "",
      ]);
      assert.equal((await client.kv.range("any")).header.revision, 5);
    });

    it("history --limit prints the newest changes of a deleted key, with times if the server records them", async () => {
      const { stdout } = await run("metastore history /cfg/a --limit 2");
      const time = hasTimes ? "\\d{4}-\\S+Z" : "-";
      assert.match(stdout, new RegExp(`^5\t${time}\tDELETE\t\t.*\n3\t${time}\tPUT\t2\t.*\n$`));
    });

    // The flags are parsed before a command connects, so one kind of server is enough.
    if (hasTimes) {
      for (const command of [
        "get /cfg/b --at",
        "ls /cfg/ --at",
        "du /cfg/ --at",
        "blame /cfg/ --at",
        "export /cfg/ --at",
        "watch /cfg/b --at",
        "rollback /cfg/b --yes --at",
        "diff /cfg/ --since",
        "log /cfg/ --since",
        "undo --all /cfg/ --yes --since",
      ])
        it(`${command} rejects a time in the future`, async () => {
          const { stderr } = await run(`metastore ${command} '2999-01-01 09:00'`, 2);
          assert.match(stderr, /later than now.*for UTC, end it with Z/s);
        });

      it("txn rejects a get at a time in the future", async () => {
        const { stderr } = await run("printf '\\nget /cfg/b --at 2999-01-01\\n' | metastore txn", 2);
        assert.match(stderr, /later than now/);
      });

      it("log accepts an --until in the future", async () => {
        assert.match((await run("metastore log /cfg/ --until 2999-01-01")).stdout, /\/cfg\//);
      });
    }

    it(`get --at ${hasTimes ? "reads as of a time, and exits with 8 if it is too early" : "says that etcd has no commit times"}`, async () => {
      const { stdout, stderr } = await run(
        "metastore get /cfg/b --at now && metastore get /cfg/b --at '1d ago'",
        hasTimes ? 8 : 1,
      );
      assert.equal(stdout, hasTimes ? "x" : "");
      assert.match(
        stderr,
        hasTimes
          ? /revision is 1, and the earliest available time is \d{4}-/
          : /does not record commit times/,
      );
    });

    if (hasTimes) {
      it("diff --since compares with an empty store if the store did not exist yet at that time", async () => {
        assert.equal((await run("metastore diff --since 1d --keys")).stdout, "ADDED\t/cfg/b\n");
      });
    }

    it("rollback needs --yes in a script, and then restores the prefix in one new revision", async () => {
      const command = "metastore rollback --prefix /cfg/ --rev 2";
      const { stdout, stderr } = await run(`${command}; test $? = 2 && ${command} --yes -o json`);
      assert.match(stderr, /would delete 1 key and create 1\b/);
      const { changes, atomic, revision } = JSON.parse(stdout);
      const expected = [
        { action: "create", key: "/cfg/a" },
        { action: "delete", key: "/cfg/b" },
      ];
      assert.deepEqual([changes, atomic, revision], [expected, true, 6]);
    });

    it("undo keeps a later change and exits with 6, and rollback of a prefix without --prefix exits with 3", async () => {
      await client.put("/cfg/a", "hotfix");
      const { stdout, stderr } = await run(
        "metastore rollback /cfg/ --rev 2 --yes; test $? = 3 && metastore undo 6 /cfg/ --yes",
        6,
      );
      const totals = "1 created, 0 overwritten, 0 deleted, 0 unchanged, 1 skipped (conflict)";
      assert.equal(stdout, `CREATE\t/cfg/b\nCONFLICT\t/cfg/a\n${totals}\n`);
      assert.match(
        stderr,
        /rollback \/cfg\/ --prefix --rev 2\nRestored the earlier state of 1 key.*Kept later changes to 1 key by .*:\n {2}conflict +\/cfg\/a\n/s,
      );
    });

    if (hasTimes) {
      it("get, diff and export read a compacted revision from the change log", async () => {
        await client.kv.compact(4);
        const { stdout } = await run(
          "metastore get /cfg/ --prefix --rev 3; metastore diff --rev 2..3 --keys; metastore export --rev 2 --format json | sed 2d | tr -d ' \n'",
        );
        assert.equal(stdout, '/cfg/a\t2\nCHANGED\t/cfg/a\n{"/cfg/a":"1"}');
      });
    }

    it("reading a revision that is gone exits with 8 and names the oldest available one, and 'history' warns of missing changes", async () => {
      await client.kv.compact(4, { forget: hasTimes });
      const oldest = new RegExp(
        `oldest available revision is 4${hasTimes ? ", committed at \\d{4}-" : "\n"}`,
      );
      for (const command of [
        "get /cfg/a --rev 2",
        "diff --rev 2",
        "ls --rev 2",
        "export --rev 2",
        "rollback /cfg/a --rev 2 --yes",
      ])
        assert.match((await run(`metastore ${command}`, 8)).stderr, oldest);
      assert.match(
        (await run("metastore history /cfg/a")).stderr,
        new RegExp(`history before revision ${hasTimes ? 5 : 4} is no longer kept`),
      );
    });
  });
}
