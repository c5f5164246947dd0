/** Imports a directory after each commit, as a CI job does, while other clients write too. */

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

type Files = Record<string, string>;

let endpoint: string;
let client: MetaStoreClient;
let under: string;
let prefixCount = 0;

function connectTo(address: string): void {
  client?.destroy();
  endpoint = address;
  client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
}

async function run(words: string[], expectedCode = 0, env: Files = {}) {
  const { exitCode, stdout, stderr } = await metastore(
    [...words, `--endpoints=${endpoint}`, "--timeout=1m"],
    { env },
  );
  assert.equal(exitCode, expectedCode, stderr);
  return { stdout: stdout.toString(), stderr };
}

function checkout(files: Files, folder = temporaryFolder()): string {
  for (const [name, value] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), value);
  }
  return folder;
}

/** Imports a folder, or a fresh checkout of some files. */
function sync(files: Files | string, flags: string[] = [], expectedCode = 0, env: Files = {}) {
  const folder = typeof files === "string" ? files : checkout(files);
  return run(
    ["import", `--dir=${folder}`, `--prefix=${under}`, "--prune", "--yes", ...flags],
    expectedCode,
    env,
  );
}

async function exported(...flags: string[]): Promise<string> {
  const folder = temporaryFolder();
  await run(["export", under, `--dir=${folder}`, ...flags]);
  return folder;
}

async function put(values: Files): Promise<void> {
  for (const [name, value] of Object.entries(values)) await client.put(under + name, value);
}

async function stored(): Promise<Files> {
  const { kvs } = await client.kv.range(prefix(under));
  return Object.fromEntries(kvs.map((kv) => [kv.keyString().slice(under.length), kv.string()]));
}

const revision = async () => (await client.kv.range(under)).header.revision;

function setUp(suite: Mocha.Suite): void {
  suite.timeout(120_000);
  beforeEach(() => {
    under = `app${++prefixCount}/`;
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });
}

describe("metastore import --dir", function () {
  setUp(this);
  before(async () => connectTo((await startTestServer()).endpoint));

  it("applies each commit to an exported directory, and keeps a hotfix", async () => {
    await put({ timeout: "5s", old: "1", other: "1" });
    const folder = await exported();
    rmSync(join(folder, "old"));
    await sync(checkout({ timeout: "8s" }, folder));
    await put({ other: "hotfix" });
    await sync(checkout({ timeout: "9s", old: "2" }, folder), [], 6);
    assert.deepEqual(await stored(), { timeout: "9s", old: "2", other: "hotfix" });
  });

  it("trusts an export only for the prefix that it has covered", async () => {
    const source = under;
    await put({ "stg/a": "1", "prd/a": "hotfix", "prd/only": "1" });
    const parent = temporaryFolder();
    const folder = join(parent, "stg");
    await run(["export", `${source}stg/`, `--dir=${folder}`]);
    under = `${source}prd/`;
    await sync(folder, [], 6);
    under = source;
    await sync(checkout({ "stg/a": "2" }, parent), [], 6);
    assert.deepEqual(await stored(), { "stg/a": "2", "prd/a": "hotfix", "prd/only": "1" });
  });

  it("trusts an export only for the keys that its patterns have selected", async () => {
    await put({ a: "1", password: "real" });
    const folder = await exported("--exclude=*/password");
    await sync(checkout({ a: "2", password: "changeme" }, folder), [], 6);
    assert.deepEqual(await stored(), { a: "2", password: "real" });
  });

  it("trusts an export of an earlier release, whose token has no prefix", async () => {
    await put({ a: "1", old: "1" });
    const token = /source: (\w+)/.exec((await run(["export", under, "--format=yaml"])).stdout)![1]!;
    await sync({ "%source": token, a: "2" });
    assert.deepEqual(await stored(), { a: "2" });
  });

  it("changes, prunes and adds again what it has written, whatever the note is", async () => {
    await sync({ a: "1", b: "1" }, ["-m", "commit 1"]);
    await sync({ a: "2" }, ["-m", "commit 2"]);
    await sync({ a: "3", b: "3" });
    assert.deepEqual(await stored(), { a: "3", b: "3" });
  });

  it("keeps a hotfix until the directory has its value, and then takes the key over once", async () => {
    await sync({ a: "1", b: "1" }, ["-m", "sync"]);
    await client.put(`${under}a`, "hotfix", { note: "sync" });
    const { stderr } = await sync({ a: "1", b: "2" }, [], 6);
    assert.match(stderr, /skipped 1 key .*\/a".*to keep such a change.*--force/s);
    assert.deepEqual(await stored(), { a: "hotfix", b: "2" });

    const before = await revision();
    await sync({ a: "hotfix", b: "2" }, ["--check"]);
    assert.match((await sync({ a: "hotfix", b: "2" }, ["--dry-run"])).stderr, /would take over 1 key/);
    assert.equal(await revision(), before);
    assert.match((await sync({ a: "hotfix", b: "2" })).stderr, /Took over 1 key/);
    await sync({ a: "hotfix", b: "2" });
    assert.equal(await revision(), before + 1);
    await sync({ a: "3", b: "2" });
    assert.deepEqual(await stored(), { a: "3", b: "2" });
  });

  it("neither prunes nor brings back what another client has created or deleted, unless it is forced", async () => {
    await sync({ a: "1", b: "1" });
    await put({ created: "1" });
    await client.delete(`${under}b`);
    await sync({ a: "1", b: "1" }, [], 6);
    assert.deepEqual(await stored(), { a: "1", created: "1" });
    await sync({ a: "1", b: "1" }, ["--force"]);
    // The last deletion of b is now that of an import.
    await sync({ a: "1" });
    await sync({ a: "1", b: "2" });
    assert.deepEqual(await stored(), { a: "1", b: "2" });
  });

  it("leaves an undo in place until the commit is reverted", async () => {
    await put({ kept: "1" });
    await sync({ a: "1", kept: "1" });
    const bad = { a: "bad", added: "bad", kept: "1" };
    await run(["undo", JSON.parse((await sync(bad, ["--json"])).stdout).undoId, "--yes"]);
    await sync(bad, [], 6);
    assert.deepEqual(await stored(), { a: "1", kept: "1" });
    await sync({ a: "1", kept: "1" });
    await sync({ a: "2", kept: "2" });
    assert.deepEqual(await stored(), { a: "2", kept: "2" });
  });

  it("distinguishes its writes from the others of a script's operation, which can be undone as a whole", async () => {
    await put({ equal: "1" });
    const env = { METASTORE_OPERATION: (await run(["operation"])).stdout.trim() };
    await sync({ a: "1", b: "1", equal: "1" }, [], 0, env);
    await run(["put", `${under}b`, "script"], 0, env);
    await sync({ a: "2", b: "2", equal: "1" }, [], 6, env);
    assert.deepEqual(await stored(), { a: "2", b: "script", equal: "1" });
    await run(["undo", env.METASTORE_OPERATION, "--yes"]);
    assert.deepEqual(await stored(), { equal: "1" });
  });

  it("counts the writes of resume as its own", async () => {
    const env = { XDG_STATE_HOME: temporaryFolder() };
    await client.quotas.set(under, { maxKeys: 1 });
    await sync({ a: "1", b: "1" }, [], 7, env);
    await client.quotas.remove(under);
    const plans = join(env.XDG_STATE_HOME, "metastore/plans");
    await run(["resume", join(plans, readdirSync(plans)[0]!)], 0, env);
    await sync({ a: "2", b: "2" });
    assert.deepEqual(await stored(), { a: "2", b: "2" });
  });

  it("stores a last line ending, and points it out if the stored value or a new single line could do without", async () => {
    await sync({ added: "5s", always: "1\n" });
    const files = { added: "8s\r\n", always: "2\n", line: "on\n", text: "a\nb\n" };
    const { changes } = JSON.parse((await sync(files, ["--dry-run", "--json"])).stdout);
    assert.deepEqual(
      changes.filter(({ remark }) => /line ending/.test(remark)).map(({ key }) => key),
      [`${under}added`, `${under}line`],
    );
    assert.match(
      (await sync(files)).stderr,
      /Warning: the files of .*added", .*line" end with a line ending/,
    );
    assert.deepEqual(await stored(), files);
  });

  it("neither writes, prunes nor counts the keys that --match and --exclude leave out", async () => {
    await put({ password: "1", "db/host": "1" });
    const folder = checkout({ "README.md": "text", a: "1", "db/host": "2" });
    symlinkSync("README.md", join(folder, "link"));
    const flags = ["*/password", "*.md", `${under}db/*`, `${under}link`].map((each) => `--exclude=${each}`);
    await sync(folder, flags);
    const { unchanged, equal } = JSON.parse((await sync(folder, [...flags, "--check", "--json"])).stdout);
    assert.deepEqual({ unchanged, equal }, { unchanged: 1, equal: true });
    await sync(folder, [`--match=${under}db/*`, "--force"]);
    assert.deepEqual(await stored(), { a: "1", "db/host": "2", password: "1" });
    assert.match((await sync(folder, ["--match=db/*"], 3)).stderr, /matches no key under/);
  });

  it("does not prune what a filtered export has left out, in any format and under any prefix", async () => {
    const source = under;
    await put({ a: "1", password: "1", "db/a": "1", "db/password": "1" });
    const excluded = [`--exclude=${source}password`, `--exclude=${source}db/password`];
    const folder = await exported(...excluded);
    await sync(folder);
    assert.equal(Object.keys(await stored()).length, 4);

    const inputs = [[`--dir=${folder}`], [`--dir=${join(folder, "db")}`]];
    for (const format of ["jsonl", "json", "yaml", "properties"]) {
      const file = join(temporaryFolder(), `export.${format}`);
      await run(["export", source, `--file=${file}`, ...excluded]);
      inputs.push(format === "properties" ? [file] : [file, `--replace-prefix=${source}`]);
    }
    for (const [index, input] of inputs.entries()) {
      under = `promoted${index}/`;
      await put({ password: "kept", stale: "1" });
      await run(["import", ...input, `--prefix=${under}`, "--prune", "--yes", "--force"]);
      const { a, password, stale } = await stored();
      assert.deepEqual([a, password, stale], ["1", "kept", undefined], input.join(" "));
    }
  });

  it("shows no value with --keys, nor do undo and rollback", async () => {
    await sync({ changed: "secret", removed: "secret", hotfix: "secret" });
    const start = await revision();
    await put({ hotfix: "secret2" });
    const files = { changed: "secret3", added: "secret", hotfix: "secret" };
    assert.equal(
      (await sync(files, ["--dry-run", "--keys"])).stdout.replaceAll(under, ""),
      "REMOVED\tremoved\nADDED\tadded\nCHANGED\tchanged\nCONFLICT\thotfix\n",
    );
    const outputs = [await sync(files, ["--check", "--keys", "-o", "yaml"], 6)];
    const { undoId } = JSON.parse((await sync(files, ["--json"], 6)).stdout);
    await put({ changed: "secret4" });
    for (const command of [
      ["undo", undoId],
      ["rollback", `--prefix=${under}`, `--rev=${start}`],
    ])
      for (const format of ["table", "json"])
        outputs.push(await run([...command, "--dry-run", "--keys", "-o", format]));
    for (const { stdout, stderr } of outputs) {
      assert.match(stdout, /\/changed/);
      assert.doesNotMatch(stdout + stderr, /secret/);
    }
  });
});

describe("metastore import --dir without history", function () {
  setUp(this);

  it("recognizes its keys after a compaction and a restore, for a user with only that prefix", async () => {
    const flags = ["--listen-peer-urls=http://127.0.0.1:0", "--change-log-retention=0"];
    connectTo((await startTestServer({ flags })).endpoint);
    await sync({ a: "1", b: "1", deleted: "1" });
    await client.delete(`${under}deleted`);
    await put({ b: "hotfix" });
    await client.kv.compact(await revision(), { physical: true });
    const [backup, dataDir] = [join(temporaryFolder(), "backup.snap"), temporaryFolder()];
    await run(["snapshot", "save", backup]);
    const restore = await metastore(["snapshot", "restore", backup, `--data-dir=${join(dataDir, "data")}`]);
    assert.equal(restore.exitCode, 0, restore.stderr);
    connectTo((await startTestServer({ flags, dataDir })).endpoint);
    for (const name of ["root", "ci"]) {
      await client.auth.userAdd(name, "long password");
      await client.auth.roleAdd(name);
      await client.auth.userGrantRole(name, name);
    }
    await client.auth.roleGrantPermission("ci", "readWrite", prefix(under));
    await client.auth.enable();

    const { stdout } = await sync({ a: "2", b: "2", deleted: "2" }, ["--user=ci:long password", "--json"], 6);
    assert.deepEqual(
      JSON.parse(stdout).changes.map(({ action }) => action),
      ["overwrite", "conflict", "create"],
    );
  });
});

describe("metastore import --dir against etcd", function () {
  setUp(this);

  it("rejects a second change to a key, and says what to do", async function () {
    skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
    const etcd = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    try {
      connectTo(etcd.endpoint);
      await sync({ a: "1" });
      const before = await revision();
      await sync({ a: "1" });
      assert.match((await sync({ a: "2" }, [], 6)).stderr, /etcd.*add --force/s);
      assert.equal(await revision(), before);
      await sync({ a: "2" }, ["--force"]);
      assert.deepEqual(await stored(), { a: "2" });
    } finally {
      await etcd.kill();
    }
  });
});
