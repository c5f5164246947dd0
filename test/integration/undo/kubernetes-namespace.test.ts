/** Lists and undoes deleted namespaces with the built CLI, after a compaction. The test writes the keys as Kubernetes would. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

const CTRL_C = "\u0003";
const objectText = (data: string, metadata = {}) =>
  JSON.stringify({ apiVersion: "v1", kind: "Object", metadata: { uid: "first", ...metadata }, data });
const ACTIVE = objectText("old");
const terminating = (step: number) => objectText(`${step}`, { deletionTimestamp: "2027" });
const namespaceKey = (name: string) => `/registry/namespaces/${name}`;
const objectsOf = (name: string) =>
  ["configmaps", "services/specs", "example.com/widgets"].map(
    (resource) => `/registry/${resource}/${name}/web`,
  );
const transientsOf = (name: string) =>
  ["pods", "events", "leases"].map((resource) => `/registry/${resource}/${name}/web`);

describe("metastore undo for a Kubernetes namespace", function () {
  this.timeout(120_000);
  let server: TestServer;
  let client: MetaStoreClient;
  let stateFolder: string;

  const environment = () => ({
    METASTORE_ENDPOINTS: server.endpoint,
    METASTORE_TIMEOUT: "1m",
    XDG_STATE_HOME: stateFolder,
  });
  async function run(line: string, code = 0) {
    const { exitCode, stdout, stderr } = await metastore(
      line.replace(/^undo /, "undo --controllers-stopped ").split(" "),
      { env: environment() },
    );
    assert.equal(exitCode, code, stderr);
    return { stdout: stdout.toString(), stderr };
  }
  const revision = async () => (await client.kv.range("a")).header.revision;
  const compact = async () => client.kv.compact(await revision(), { physical: true });
  const contents = async () =>
    Object.fromEntries(
      (await client.kv.range(prefix("/registry/"))).kvs.map((kv) => [kv.keyString(), kv.string()]),
    );
  /** Returns the revisions in the ID, and the description, of each listed set. */
  const sets = async (args: string) =>
    (await run(`log ${args}`)).stdout
      .trimEnd()
      .split("\n")
      .map((line) => line.replace(/\.\S+\t.*\t/, " "));

  const firstId = async (args: string) => (await run(`log ${args} --limit 1`)).stdout.split("\t")[0];

  async function create(name: string, value = ACTIVE): Promise<void> {
    await client.put(namespaceKey(name), value);
    for (const key of objectsOf(name)) await client.put(key, ACTIVE);
  }

  /** Deletes the objects of a namespace, and returns the first revision of that. */
  async function terminate(name: string, valueAt = terminating): Promise<number> {
    for (const key of transientsOf(name))
      await client.put(key, objectText("old", { ownerReferences: [{ uid: "controller" }] }));
    await client.put(namespaceKey(name), valueAt(1));
    const first = await revision();
    for (const key of [...objectsOf(name), ...transientsOf(name)]) await client.delete(key);
    await client.put(namespaceKey(name), valueAt(2));
    return first;
  }

  before(async () => {
    stateFolder = temporaryFolder();
    server = await startTestServer({
      flags: [
        "--listen-peer-urls=http://127.0.0.1:0",
        "--change-log-exclude=/registry/leases/,/registry/events/",
      ],
    });
    client = connect({ endpoints: server.endpoint });
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });
  beforeEach(() => client.delete(prefix("/registry/")));

  it("restores exactly the objects of the namespace, although the change log excludes leases and events", async () => {
    for (const name of ["specs", "shop"]) await create(name);
    const others = ["/registry/services/specs/shop/web", "/registry/example.com/regions/specs"];
    await client.put("/registry/configmaps/specs/web", objectText("the last good value"));
    const expected = await contents();
    await terminate("specs");
    for (const key of others) await client.put(key, "during");
    await client.delete(namespaceKey("specs"));
    await compact();

    await run("undo --kubernetes-namespace specs --dry-run");
    assert.equal(await client.get(namespaceKey("specs")), undefined);
    assert.doesNotMatch((await run("undo --kubernetes-namespace specs --yes")).stderr, /To undo this/);
    assert.deepEqual(await contents(), {
      ...expected,
      ...Object.fromEntries(others.map((key) => [key, "during"])),
    });
  });

  it("lists a deletion as one set, whose ID restores the whole namespace with the arguments of any list", async () => {
    await create("listed");
    const expected = await contents();
    const first = await terminate("listed");
    await client.put("/registry/configmaps/busy/a", "during");
    await client.put("/registry/leases/busy/a", "during");
    await client.delete(namespaceKey("listed"));
    const deletion = `${first}+${(await revision()) - first} deleted the Kubernetes namespace listed`;

    assert.deepEqual(await sets(`--rev ${first}..`), [
      `${first + 8} created /registry/configmaps/busy/a`,
      deletion,
    ]);
    assert.deepEqual(await sets(`--rev ${first + 8}.. /registry/leases/`), [
      `${first + 9} created /registry/leases/busy/a`,
    ]);
    await compact();
    assert.deepEqual(await sets("/registry/namespaces/ --deleted --limit 1"), [deletion]);
    const id = await firstId("/registry/namespaces/ --deleted");
    await run(`undo ${id} /registry/namespaces/ --deleted --yes`);
    assert.deepEqual(await contents(), {
      ...expected,
      "/registry/configmaps/busy/a": "during",
      "/registry/leases/busy/a": "during",
    });
  });

  it("restores a namespace that is still terminating, and keeps its later changes if the command is repeated", async () => {
    await create("stuck");
    const expected = await contents();
    const first = await terminate("stuck");
    assert.deepEqual(await sets(`--rev ${first}..`), [`${first}+7 deleted the Kubernetes namespace stuck`]);
    await run("undo --kubernetes-namespace stuck --yes");
    assert.deepEqual(await contents(), expected);

    await client.put("/registry/secrets/stuck/later", "new");
    await run("undo --kubernetes-namespace stuck --yes");
    assert.deepEqual(await contents(), { ...expected, "/registry/secrets/stuck/later": "new" });
  });

  it("undoes the latest deletion, and keeps a new object with the same name even with --overwrite", async () => {
    const key = "/registry/configmaps/twice/web";
    for (const value of ["first", "second"]) {
      await create("twice");
      await client.put(key, objectText(value));
      await terminate("twice");
      await client.delete(namespaceKey("twice"));
    }
    const redeployed = objectText("new", { uid: "second" });
    await client.put(key, redeployed);
    const { stderr } = await run("undo --kubernetes-namespace twice --yes --overwrite", 6);
    assert.match(stderr, /Not undone: a new object has its name.*ConfigMap twice\/web/s);
    assert.equal((await contents())[key], redeployed);
    await client.delete(key);
    await run("undo --kubernetes-namespace twice --yes");
    assert.equal((await contents())[key], objectText("second"));
  });

  it("keeps a created claim in a rollback and in the client's undo", async () => {
    const [edited, claim] = ["/registry/configmaps/kept/a", "/registry/persistentvolumeclaims/kept/data"];
    await client.put(edited, ACTIVE);
    const before = await revision();
    for (const key of [claim, edited]) await client.put(key, objectText("new"));
    const { steps, isComplete } = await (await client.previewUndo(`${before + 1}`)).apply();
    assert.deepEqual([steps[0]?.outcome, isComplete], ["kept", false]);
    assert.match(steps[0]?.remark ?? "", /never deletes/);
    const { stdout } = await run(`rollback /registry/ --prefix --rev ${before} --yes -o json`, 6);
    assert.equal(JSON.parse(stdout).kept, 1);
    assert.deepEqual(await contents(), { [edited]: ACTIVE, [claim]: objectText("new") });
  });

  it("prints a command that restores only the objects that were deleted just before their namespace", async () => {
    await create("uninstalled");
    const [rotated = "", ...deleted] = objectsOf("uninstalled");
    const expected = { ...(await contents()), [rotated]: objectText("rotated") };
    for (const key of deleted) {
      // Kubernetes marks an object that has a finalizer before it removes the object.
      await client.put(key, terminating(1));
      await client.delete(key);
      await client.put(rotated, objectText("rotated"));
    }
    await terminate("uninstalled");
    await client.delete(namespaceKey("uninstalled"));
    await compact();
    const { stdout, stderr } = await run("undo --kubernetes-namespace uninstalled --yes", 6);
    const command = /leaves out 2 objects.*then run: metastore (undo [^\n]*)/s.exec(stdout + stderr)?.[1];
    assert.ok(command, stdout + stderr);
    await run(`${command} --yes`);
    assert.deepEqual(await contents(), expected);
    await run("undo --kubernetes-namespace uninstalled --yes");
  });

  it("writes nothing if two namespaces of one name were deleted, and prints a command for each", async () => {
    const states = [];
    for (const uid of ["original", "replacement"]) {
      await create("namesake", objectText("old", { uid }));
      await client.put("/registry/configmaps/namesake/web", objectText(uid, { uid: `${uid}-web` }));
      states.push(await contents());
      await terminate("namesake", (step) => objectText(`${step}`, { uid, deletionTimestamp: "2027" }));
      await client.delete(namespaceKey("namesake"));
    }
    const { stderr } = await run("undo --kubernetes-namespace namesake --yes", 6);
    assert.deepEqual(await contents(), {});
    const commands = Array.from(stderr.matchAll(/"metastore (undo [^"]+)"/g), ([, command]) => command);
    assert.equal(commands.length, 2, stderr);
    for (const [index, command] of commands.entries()) {
      await run(`${command} --yes`);
      assert.deepEqual(await contents(), states[index]);
      await client.delete(prefix("/registry/"));
    }
  });

  it("gives the CLI and the client the command for each of two deleted objects of one name", async () => {
    const key = "/registry/configmaps/rivals/web";
    const from = (await revision()) + 2;
    const removals = [];
    for (const uid of ["original", "replacement"]) {
      await client.put(key, objectText(uid, { uid }));
      await client.delete(key);
      removals.push(await revision());
    }
    const { caveats } = await client.previewUndo(removals.join());
    assert.match(
      caveats.join(),
      new RegExp(`"metastore undo ${from} --deleted".*"metastore undo ${from + 2} --deleted"`),
    );
    const line = `undo /registry/ --all --deleted --rev ${from}.. --yes`;
    const { otherCaveats } = JSON.parse((await run(`${line} -o json`, 6)).stdout);
    const { stderr } = await run(line, 6);
    assert.deepEqual(await contents(), {});
    for (const [index, uid] of ["original", "replacement"].entries()) {
      const command = otherCaveats[0].commands[index];
      assert.ok(stderr.includes(`: ${command}\n`), stderr);
      await run(`${command.replace("metastore ", "")} --yes`);
      assert.deepEqual(await contents(), { [key]: objectText(uid, { uid }) });
      await client.delete(key);
    }
  });

  it("prints a command for each version of an object in an unknown encoding that was updated before its removal", async () => {
    const key = "/registry/secrets/opaque/password";
    const values = ["\u0001first", "\u0001second"];
    for (const value of values) await client.put(key, value);
    await client.delete(key);
    const original = `undo ${await revision()} --yes`;
    await compact();
    const { stderr } = await run(original, 6);
    assert.deepEqual(await contents(), {});
    const commands = Array.from(stderr.matchAll(/: metastore (rollback .+)/g), ([, command]) => command);
    assert.equal(commands.length, 2, stderr);
    for (const [index, command] of commands.entries()) {
      await run(`${command} --yes`);
      await run(original);
      assert.deepEqual(await contents(), { [key]: values[index] });
      await client.delete(key);
    }
  });

  it("counts the objects that it leaves to Kubernetes", async () => {
    const keys = ["a", "b"].map((name) => `/registry/replicasets/counted/${name}`);
    for (const key of keys) await client.put(key, objectText("old", { ownerReferences: [{ uid: "gone" }] }));
    const from = (await revision()) + 1;
    for (const key of keys) await client.delete(key);
    const { stderr } = await run(`undo ${from}.. --deleted --yes`);
    assert.match(stderr, /Left to Kubernetes: 2 objects/);
    assert.doesNotMatch(stderr, /counted/);
  });

  it("undoes an overwritten object by its ID, and fails for an excluded prefix only if the user names it", async () => {
    const key = "/registry/configmaps/single/app-config";
    for (const value of ["good", "bad"]) await client.put(key, objectText(value));
    const id = await revision();
    await client.put("/registry/leases/single/a", "later");
    await compact();

    assert.deepEqual(await sets("--match */single/app-config --limit 1"), [
      `${id} changed ${key} (ConfigMap single/app-config)`,
    ]);
    await run(`undo ${id}.. /registry/leases/ --yes`, 8);
    for (const line of [`undo ${id}.. --dry-run`, `log --rev ${id}..`, `log --rev ${id}.. --patch`])
      assert.doesNotMatch((await run(line)).stderr, /change-log-exclude/);
    assert.match((await run(`log /registry/leases/ --rev ${id}..`)).stderr, /change-log-exclude/);
    await run(`undo ${await firstId("--match */single/app-config")} --yes`);
    assert.equal((await contents())[key], objectText("good"));
  });

  it("restores a removed object as it was before Kubernetes marked it for deletion", async () => {
    const key = "/registry/persistentvolumeclaims/single/data";
    for (const command of ["undo", "undo --deleted --rev"]) {
      for (const value of [ACTIVE, terminating(1), terminating(2)]) await client.put(key, value);
      await client.delete(key);
      await compact();
      await run(`${command} ${await revision()} --yes`);
      assert.deepEqual(await contents(), { [key]: ACTIVE });
    }
  });

  it("offers every change of the objects that a pattern selects, although they have one author", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    for (let count = 0; count < 8; count++)
      await client.put("/registry/deployments/rollout/web", objectText(`${count}`));
    for (const name of ["log", "undo"]) {
      const command = [process.execPath, join(await buildCli(), "bin/run.js"), name, "--match=*/rollout/web"];
      const terminal = PseudoTerminal.run(command, { env: environment(), columns: 160 });
      await terminal.shows(/created Deployment|Left out/);
      if (name === "undo") terminal.type(CTRL_C);
      assert.doesNotMatch((await terminal.end()).output, /Left out \d+ more/);
    }
  });

  it("asks for the revisions if Namespace objects are encrypted, and then restores the namespace", async () => {
    const encrypted = (step: number) => `k8s:enc:aescbc:v1:key:${step}`;
    await create("secret", encrypted(0));
    const expected = await contents();
    const first = await terminate("secret", encrypted);
    await client.delete(namespaceKey("secret"));
    const last = await revision();

    assert.deepEqual(await sets("--limit 1"), [`${last} deleted the Kubernetes namespace secret`]);
    const { stderr } = await run("undo --kubernetes-namespace secret --yes", 1);
    assert.match(stderr, /is encrypted.*undo FIRST\.\.LAST --kubernetes-namespace secret/s);
    await run(`undo ${first}..${last} --kubernetes-namespace secret --yes`);
    assert.deepEqual(await contents(), expected);
  });

  it("says how far back the history reaches, and writes nothing, if it lacks a deletion or its start", async () => {
    assert.match(
      (await run("undo --kubernetes-namespace none --yes", 3)).stderr,
      /no deletion of the namespace none/,
    );
    await create("lost");
    await terminate("lost");
    await run("compact now --forget --yes");
    await client.put("a", "after the compaction");
    await client.delete(namespaceKey("lost"));

    assert.match(
      (await run("undo --kubernetes-namespace none --yes", 8)).stderr,
      /no deletion.*before revision \d+/s,
    );
    assert.match(
      (await run("undo --kubernetes-namespace lost --yes", 8)).stderr,
      /began in changes that can no longer be read/,
    );
    assert.deepEqual(await contents(), {});
  });

  it("does not restore a removed object if the history has only versions that are marked for deletion", async () => {
    const key = "/registry/persistentvolumeclaims/lost/data";
    for (const value of [ACTIVE, terminating(1)]) await client.put(key, value);
    await run("compact now --forget --yes");
    await client.delete(key);
    assert.match((await run(`undo ${await revision()} --yes`, 8)).stderr, /before revision \d+/);
    assert.deepEqual(await contents(), {});
  });
});
