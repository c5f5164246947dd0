/** Runs everyday shell pipelines with real processes, against MetaStore and etcd. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, shell, startTestServer, temporaryFolder } from "../support/cli-process.ts";

function requireProgram(context: Mocha.Context, name: string): void {
  skipIf(context, findProgram(name) === undefined && `${name} is not on the PATH`);
}

for (const kind of ["metastore", "etcd"] as const) {
  describe(`Shell pipelines against ${kind}`, function () {
    this.timeout(120_000);
    let etcd: ServerProcess | undefined;
    let endpoint: string;
    let client: MetaStoreClient | undefined;

    before(async function () {
      if (kind === "etcd") {
        requireProgram(this, "etcd");
        etcd = await ServerProcess.start({ kind, folder: temporaryFolder() });
      }
      ({ endpoint } = etcd ?? (await startTestServer()));
      client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    });

    after(async () => {
      client?.destroy();
      await etcd?.kill();
      cleanUp();
    });

    async function run(script: string, expectedCode = 0, folder = temporaryFolder()): Promise<string> {
      const env = { ETCDCTL_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m" };
      // `metastore` is a shell function, so xargs can run it only through another shell, which inherits it.
      const { exitCode, stdout, stderr } = await shell(`export -f metastore; cd ${folder}; ${script}`, env);
      assert.equal(exitCode, expectedCode, stderr);
      return expectedCode === 0 ? stdout.toString() : stderr;
    }

    async function contents(under: string): Promise<string[]> {
      return (await client!.kv.range(prefix(under))).kvs.map((kv) => `${kv.keyString()}=${kv.string()}`);
    }

    it("export | sed | import changes only the matching keys, and skips those with a lease", async () => {
      const { id } = await client!.leases.grant(600);
      await client!.put("/cfg/a", "old", { lease: id });
      await client!.put("/cfg/b", "same");
      await client!.put("/cfg/c", "old");
      const output = await run(
        "metastore export --prefix /cfg/ | sed 's/old/new/' | metastore import -; test $? = 6",
      );
      assert.equal(
        output,
        "LEASED\t/cfg/a\n0 created, 1 overwritten, 0 deleted, 1 unchanged, 1 skipped (lease)\n",
      );
      assert.deepEqual(await contents("/cfg/"), ["/cfg/a=old", "/cfg/b=same", "/cfg/c=new"]);
      assert.equal((await client!.get("/cfg/a"))?.lease, id);
    });

    it("get -o jsonl | jq | xargs del deletes the selected keys", async function () {
      requireProgram(this, "jq");
      for (const name of "aaaabcccc") await client!.put(`/svc/${name}`, "1");
      await run(
        `metastore get --prefix /svc/ -o jsonl | jq -r 'select(.version>3).key' | xargs -r bash -c 'metastore del --yes "$@"' -`,
      );
      assert.deepEqual(await contents("/svc/"), ["/svc/b=1"]);
    });

    it("put - and get --raw | cmp preserve a binary file", async () => {
      const folder = temporaryFolder();
      writeFileSync(join(folder, "logo.png"), randomBytes(100_000));
      await run(
        "cat logo.png | metastore put /img/logo - && metastore get /img/logo --raw | cmp - logo.png",
        0,
        folder,
      );
    });

    it("put -o json | jq gives the revision for get --rev", async function () {
      requireProgram(this, "jq");
      const revision = await run("metastore put a 1 -o json | jq .revision");
      await client!.put("a", "2");
      assert.equal(await run(`metastore get a --rev ${revision}`), "1");
    });

    it("cluster status --json | jq reports that all members are healthy", async function () {
      requireProgram(this, "jq");
      await run("metastore cluster status --json | jq -e '.members | length == 1 and all(.healthy)'");
    });

    it("snapshot save - | gzip writes a backup that snapshot status - reads", async () => {
      const { revision } = await client!.put("saved", "1");
      const output = await run(
        "metastore snapshot save - | gzip > s.gz && gunzip < s.gz | metastore snapshot status -",
      );
      assert.match(output, new RegExp(`revision ${revision},`));
    });

    it("etcdctl get -w json | import restores binary keys, empty values and leases", async function () {
      requireProgram(this, "etcdctl");
      const { id } = await client!.leases.grant(600);
      await client!.put(Buffer.from("/ctl/\xff", "latin1"), Buffer.of(0, 0xfe), { lease: id });
      await client!.put("/ctl/empty", "");
      const read = async () =>
        (await client!.kv.range(prefix("/ctl/"))).kvs.map((kv) => [kv.key, kv.value, kv.lease]);
      const before = await read();
      const output = await run(
        'etcdctl get "" --prefix -w json > all && etcdctl del /ctl/ --prefix && cat all | metastore import - --leases keep --force',
      );
      assert.match(output, /^2 created, 0 overwritten/m);
      assert.deepEqual(await read(), before);
    });

    if (kind === "etcd") return;

    it("export | import --replace-prefix copies a prefix, although the new keys were not exported", async () => {
      await client!.put("/old/a", "1");
      await run("metastore export /old/ --prefix | metastore import - --replace-prefix /old/ --prefix /new/");
      assert.deepEqual([await contents("/old/"), await contents("/new/")], [["/old/a=1"], ["/new/a=1"]]);
    });

    it("export writes JSON Lines if the environment selects JSON, and a mapping if a flag does", async () => {
      await client!.put("/env/a", "1");
      const output = await run(
        "ETCDCTL_WRITE_OUT=json metastore export /env/ --prefix 2>&1; metastore export /env/ --prefix -o json 2>&1",
      );
      assert.match(output, /^\{.*"source":.*\n\{\n {2}"": "\w+",\n {2}"\/env\/a": "1"\n\}\n$/);
    });

    for (const [name, filter] of [
      ["as it is", "cat"],
      [
        "with the token at its end",
        `node -p 'const { "": token, ...keys } = JSON.parse(fs.readFileSync(0)); JSON.stringify({ ...keys, "": token })'`,
      ],
    ])
      it(`importing an edited JSON export ${name} keeps the later changes`, async () => {
        const folder = temporaryFolder();
        await client!.kv.delete(prefix("/json/"));
        for (const key of ["deleted", "fixed", "host"])
          await client!.put(`/json/${key}`, key === "host" ? "db1" : "old");
        await run(
          `metastore export /json/ --format json | sed s/db1/db2/ | ${filter} >edited.json`,
          0,
          folder,
        );
        await client!.put("/json/fixed", "hotfix");
        await client!.put("/json/added", "later");
        await client!.delete("/json/deleted");
        const error = await run("metastore import edited.json --prefix /json/ --prune --yes", 6, folder);
        assert.match(error, /skipped 3 keys that changed after the export/);
        assert.deepEqual(await contents("/json/"), [
          "/json/added=later",
          "/json/fixed=hotfix",
          "/json/host=db2",
        ]);
      });

    it("import exits with 6 if a lease keeps it from changing a value, except with --ignore-existing", async () => {
      const { id } = await client!.leases.grant(600);
      await client!.put("/held/a", "old", { lease: id });
      const importing = (value: string) => `echo '{"/held/a": "${value}"}' | metastore import -`;
      assert.match(await run(importing("new"), 6), /skipped 1 key with a lease .*"\/held\/a"/);
      await run(`${importing("new")} --ignore-existing`);
      await run(importing("old"));
      assert.deepEqual(await contents("/held/"), ["/held/a=old"]);
    });

    it("export --dir and import --prune keep later changes, and do not bring back a released lock", async () => {
      const folder = temporaryFolder();
      const [released, held] = [await client!.leases.grant(600), await client!.leases.grant(600)];
      for (const key of ["/dir/changed", "/dir/removed"]) await client!.put(key, "1");
      await client!.put("/dir/released", "1", { lease: released.id });
      await client!.put("/dir/held", "1", { lease: held.id });
      const notice = await run("metastore export /dir/ --prefix --dir d 2>&1 && rm d/removed", 0, folder);
      assert.match(notice, /Left out 2 keys with a lease/);
      await client!.leases.revoke(released.id);
      for (const key of ["/dir/changed", "/dir/created"]) await client!.put(key, "2");
      await run("metastore import --dir d --prefix /dir/ --prune --yes", 6, folder);
      assert.deepEqual(await contents("/dir/"), ["/dir/changed=2", "/dir/created=2", "/dir/held=1"]);
    });

    it("export exits with code 3 and changes no file if there is no key to export", async () => {
      const folder = temporaryFolder();
      writeFileSync(join(folder, "last"), "before");
      await Promise.all(
        ["--file last", "--dir d"].map((to) => run(`metastore export /typo/ --prefix ${to}`, 3, folder)),
      );
      assert.deepEqual(
        [readdirSync(folder), readFileSync(join(folder, "last"), "utf8")],
        [["last"], "before"],
      );
    });

    it("export | import copies keys between two namespaces of a cluster", async () => {
      await client!.put("/from/a", "new");
      await client!.put("/to/a", "old");
      const folder = temporaryFolder();
      const contextOf = (name: string) => ({ endpoints: [endpoint], namespace: `/${name}/` });
      writeFileSync(
        join(folder, "c"),
        JSON.stringify({ contexts: { from: contextOf("from"), to: contextOf("to") } }),
        { mode: 0o600 },
      );
      const copyTo = (name: string) => `metastore import e --config c -C ${name}`;
      await run(`metastore export --config c -C from >e && ${copyTo("to")}`, 0, folder);
      assert.deepEqual(await contents("/to/"), ["/to/a=new"]);
      await client!.put("/from/a", "later");
      assert.match(await run(copyTo("from"), 6, folder), /changed after the export/);
    });

    it("import --check reports a key of the input that has a lease in the store", async () => {
      await client!.put("/check/a", "1", { lease: (await client!.leases.grant(600)).id });
      assert.match(
        await run("echo '/check/a: 1' | metastore import - --check", 6),
        /skip 1 key with a lease/,
      );
    });

    it("import --prune shows a diff with --dry-run, and requires --yes and a prefix", async () => {
      for (const key of ["/p/a", "/p/b", "/p0"]) await client!.put(key, "1");
      const command = "echo '/p/a: 2' | metastore import - --prune";
      const [diff, withoutYes, withoutPrefix] = await Promise.all([
        run(`${command} --prefix /p/ --dry-run`),
        run(`${command} --prefix /p/`, 2),
        run(`${command} --prefix '' --yes`, 2),
      ]);
      assert.equal(
        diff,
        "--- /p/b\n+++ /dev/null\n@@ -1 +0,0 @@\n-1\n--- /p/a\n+++ /p/a\n@@ -1 +1 @@\n-1\n+2\n",
      );
      assert.match(withoutYes, /would delete 1 key.*\n.*--yes/);
      assert.match(withoutPrefix, /requires a --prefix/);
      assert.deepEqual(await contents("/p"), ["/p/a=1", "/p/b=1", "/p0=1"]);
    });

    it("del --if-rev and --if-value delete only if the condition holds", async () => {
      const { revision } = await client!.put("/if/a", "x");
      await client!.put("/if/b", "x");
      const lines = ["del /if/a --if-rev 1", "del /if/b --if-value y", "del /if/b --if-value x --dry-run"];
      const batch = (each: string[]) => `printf '%s\\n' '${each.join("' '")}' | metastore batch --keep-going`;
      assert.match(await run(batch(lines), 6), /last modified at revision[\s\S]*has a different value/);
      assert.equal((await contents("/if/")).length, 2);
      assert.equal(await run(batch([`del /if/a --if-rev ${revision}`, "del /if/b --if-value x"])), "1\n1\n");
      assert.deepEqual(await contents("/if/"), []);
    });

    it("ls prints the same document with -o json and -o yaml", async () => {
      await client!.put("/ls/no/a", "1");
      const { revision } = await client!.put("/ls/z", "1");
      const [json, yaml] = await Promise.all([
        run("metastore ls /ls/ -o json"),
        run("metastore ls /ls/ -o yaml"),
      ]);
      const entries = [
        { type: "prefix", prefix: "/ls/no/" },
        { type: "key", key: "/ls/z" },
      ];
      assert.deepEqual(
        [JSON.parse(json), parse(yaml)],
        [
          { entries, revision },
          { entries, revision },
        ],
      );
    });
  });
}
