/** Tests what the commands, the client and the REST API make of the values that `compact --forget --match` has erased. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/index.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const SECRET = "hunter2";

describe("compact --forget --match", function () {
  this.timeout(180_000);
  let endpoint: string;
  let client: MetaStoreClient;
  /** The revision at which the secret was current, and the one that replaced it. */
  let [leaked, rotated] = [0, 0];

  async function run(args: string, expectedCode = 0, env = {}): Promise<string> {
    const { exitCode, stdout, stderr } = await metastore(args.split(" "), {
      env: { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m", ...env },
    });
    const output = `${stdout}${stderr}`;
    assert.equal(exitCode, expectedCode, output);
    assert.ok(!output.includes(SECRET), output);
    return output;
  }
  const contents = async () =>
    (await client.list(prefix("app/")).toArray()).map((kv) => `${kv.keyString()}=${kv.string()}`).join(" ");
  const erase = async (...match: string[]) =>
    client.kv.compact((await client.kv.range("now")).header.revision, { forget: true, match });

  before(async () => {
    ({ endpoint } = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] }));
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
  });
  beforeEach(async () => {
    await client.delete(prefix("app/"));
    await client.txn({ then: [op.put("app/color", "blue"), op.put("app/token", SECRET)] });
    leaked = (await client.put("app/password", SECRET)).revision;
    const writes = [op.put("app/color", "red"), op.put("app/password", "new"), op.delete("app/token")];
    await client.txn({ then: writes }, { note: "rotate" });
    rotated = leaked + 1;
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  it("keeps the list and its IDs, and undoes the other keys of a set incompletely", async () => {
    const list = await run("log app/ -o json");
    const output = await run("compact now --forget --match app/pass* --match app/token");
    assert.ok(output.startsWith(`compacted and forgot the old values of 2 keys up to revision ${rotated}\n`));
    assert.match(output, /Current values stay/);
    assert.equal(await run("log app/ -o json"), list);
    const undone = await run(`undo ${JSON.parse(list).sets[0].id} --overwrite --yes`, 6);
    assert.match(
      undone.replace(/\s+/g, " "),
      /has been erased .* so the key keeps its current value\. app\/password Not undone: .* stays deleted\. app\/token/,
    );
    assert.equal(await contents(), "app/color=blue app/password=new");
  });

  it("says that a value has been erased in every read that needs it", async () => {
    await erase("app/password", "app/token");
    for (const command of [`get app/password --rev ${leaked}`, `get app/ --prefix --rev ${leaked}`])
      assert.match(await run(command, 8), /has erased the value that "app\/password" got in revision/);
    assert.equal(await contents(), "app/color=red app/password=new");
    assert.match(await run(`get app/color --rev ${leaked}`), /^blue/);
    assert.match(await run("history app/password --limit 2"), /\tPUT\tnew\t.*\n.*\tERASED\t\t/);
    assert.match(await run("log app/ --patch"), /app\/password, whose previous value has been erased/);
    const read = async (path: string) => await (await fetch(`http://${endpoint}/v1/${path}`)).text();
    assert.match(await read(`keys/app/password?revision=${leaked}`), /has erased the value/);
    assert.equal(JSON.parse(await read("history/app/password")).changes[1].isErased, true);
  });

  it("compares the other keys of the prefix in a diff, and names the erased ones", async () => {
    await erase("app/password", "app/token");
    const names = /leaves out 2 keys .* has erased: "app\/password", "app\/token"/;
    const output = await run(`diff app/ --rev ${leaked}`, 6);
    assert.match(output, /-blue\n(.*\n)?\+red\n/);
    assert.match(output, names);
    assert.match(
      await run(`diff app/ --rev ${rotated}..${leaked} --keys`, 6),
      /^CHANGED\tapp\/color\n[^\t]*$/,
    );
    const { stdout } = await metastore(["diff", "app/", "--rev", `${leaked}`, "-o", "json"], {
      env: { METASTORE_ENDPOINTS: endpoint },
    });
    assert.deepEqual(JSON.parse(stdout).erased, [{ key: "app/password" }, { key: "app/token" }]);
    // The token has one version in both of these states, so its value is not needed.
    assert.match(await run(`diff app/token --rev ${leaked - 1}..${leaked} --keys`), /^$/);
  });

  it("says how to import an export that lacks an erased value, or that it has written no file", async () => {
    await erase("app/password", "app/token");
    const folder = temporaryFolder();
    const file = join(folder, "export.jsonl");
    assert.match(await run(`export app/pass --rev ${leaked} --file ${file}`, 6), /no file was written/);
    assert.deepEqual(readdirSync(folder), []);
    assert.match(await run(`export app/ --rev ${leaked} --file ${file}`, 6), /--partial/);
    assert.match(await run(`import ${file} --dry-run`, 2), /has left out an erased value/);
  });

  it("rolls the other keys back, and neither writes nor deletes an erased one", async () => {
    await client.put("app/password", "");
    await erase("app/password", "app/token");
    const output = await run(`rollback app/ --prefix --rev ${leaked} --yes`, 6);
    assert.deepEqual(output.match(/^ {2}app.*/gm)?.sort(), ["  app/password", "  app/token"]);
    assert.equal(await contents(), "app/color=blue app/password=");
    await run(`rollback app/token --rev ${leaked} --yes`, 6);
    assert.equal(await contents(), "app/color=blue app/password=");
  });

  it("undoes a later change of an erased key", async () => {
    await erase("app/*");
    const { revision } = await client.put("app/password", "mistake");
    await client.kv.compact(revision);
    await run(`undo ${revision} --yes`);
    assert.equal(await contents(), "app/color=red app/password=new");
  });

  it("marks the step of an erased key as incomplete in the client, and takes patterns within a namespace", async () => {
    const deploy = await client.operation({ note: "deploy" });
    await deploy.txn({ then: [op.put("app/color", "green"), op.put("app/password", "newer")] });
    await client.namespace("app/").kv.compact(rotated + 1, { forget: true, match: ["password"] });
    const plan = await client.previewUndo(deploy.id);
    assert.equal(plan.isComplete, false);
    assert.deepEqual(
      plan.steps.map(({ key, action, remark = "" }) => [key, action, remark.includes("erased")]).sort(),
      [
        ["app/color", "overwrite", false],
        ["app/password", "kept", true],
      ],
    );
    await assert.rejects(client.undo(deploy.id), { name: "UndoIncompleteError" });
    assert.equal(await contents(), "app/color=red app/password=newer");
  });

  it("does not give a Kubernetes object an empty value", async () => {
    const key = "/registry/configmaps/default/app";
    const objectWith = (password: string) =>
      JSON.stringify({
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name: "app", uid: "1" },
        data: { password },
      });
    await client.put(key, objectWith(SECRET));
    const { revision } = await client.put(key, objectWith("new"));
    await erase("/registry/*");
    assert.match(await run(`undo ${revision} --overwrite --yes`, 6), /has been erased/);
    assert.equal((await client.get(key))?.string(), objectWith("new"));
  });

  it("names the copies that it cannot erase, with the path of each saved plan", async () => {
    const env = { XDG_STATE_HOME: temporaryFolder(), TMPDIR: temporaryFolder() };
    await client.quotas.set("app/", { maxKeys: 1 });
    const stopped = await metastore(["undo", String(rotated), "--yes"], {
      env: { METASTORE_ENDPOINTS: endpoint, ...env },
    });
    assert.match(stopped.stderr, /quota/);
    await client.quotas.remove("app/");
    const [name = ""] = readdirSync(join(env.XDG_STATE_HOME, "metastore", "plans"));
    const path = join(env.XDG_STATE_HOME, "metastore", "plans", name);
    const output = await run("compact now --forget --match app/password", 0, env);
    assert.match(output, /Not erased: .*backups.*archive.*saved plans/);
    assert.ok(output.includes(`  ${path}\n`), output);
    const json = await run("compact now --forget --match app/password -o json", 0, env);
    const { notErased, savedPlans } = JSON.parse(json);
    assert.deepEqual([notErased, savedPlans], [["backups", "archive", "savedPlans"], [path]]);
  });

  it("erases nothing without a pattern that matches, or without --forget", async () => {
    assert.match(
      await run("compact now --forget --match app/token --match app/", 3),
      /no key matches "app\/"/,
    );
    assert.match(await run("compact now --match app/token", 2), /--match needs --forget/);
    assert.match(await run("compact now --forget --match ", 2), /is empty/);
    await assert.rejects(erase(), TypeError);
    await assert.rejects(erase(""), TypeError);
    await assert.rejects(client.kv.compact(rotated, { match: ["app/token"] }), TypeError);
    assert.equal((await client.get("app/token", { revision: leaked }))?.string(), SECRET);
  });

  it("erases a key that precedes the history, because the Raft log can still have it", async () => {
    const server = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] });
    const env = { METASTORE_ENDPOINTS: server.endpoint };
    for (const line of ["put other 1", "compact now --forget", "put other 2"]) await run(line, 0, env);
    assert.match(await run("compact now --forget --match gone", 0, env), /No known key matches "gone"/);
  });

  it("is rejected by a member without a change log, whose compaction would erase every key", async () => {
    const other = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--change-log-retention=0"],
    });
    const env = { METASTORE_ENDPOINTS: other.endpoint };
    await run("put key value", 0, env);
    assert.match(
      await run("compact now --forget --match *", 1, env),
      /nothing was erased, because this member has no change log/,
    );
  });
});
