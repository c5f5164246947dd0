/** Runs `log --auth` and `undo --auth` against a real member. The tests build on each other. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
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

describe("log --auth and undo --auth", function () {
  this.timeout(120_000);
  const clients: MetaStoreClient[] = [];
  let server: TestServer;
  let env: Record<string, string>;
  let root: MetaStoreClient["auth"];
  let bob: MetaStoreClient["auth"];

  function clientOf(name: string, password = "pw", note = ""): MetaStoreClient {
    clients.push(connect({ endpoints: server.endpoint, user: { name, password }, timeoutMs: 60_000, note }));
    return clients.at(-1)!;
  }

  async function run(line: string, expectedCode = 0) {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), { env });
    assert.equal(exitCode, expectedCode, stderr);
    return { lines: stdout.toString().split("\n").slice(0, -1), stderr };
  }

  /** Returns the lines of the log without their times and IDs. */
  async function log(flags: string, expectedCode = 0): Promise<string[]> {
    const { lines } = await run(`log --auth --since 1h ${flags}`, expectedCode);
    return lines.map((line) => line.split("\t").slice(1, 4).join(" "));
  }

  const startServer = (options: { port?: number; dataDir?: string } = {}) =>
    startTestServer({ ...options, flags: ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"] });

  before(async () => {
    server = await startServer();
    const config = join(temporaryFolder(), "config.yaml");
    const context = {
      endpoints: [server.endpoint],
      namespace: "team/",
      timeout: "1m",
    };
    writeFileSync(config, JSON.stringify({ current: "prod", contexts: { prod: context } }), { mode: 0o600 });
    env = { METASTORE_CONFIG: config, METASTORE_USER: "root:pw" };
    root = clientOf("root").auth;
    for (const name of ["root", "bob", "alice"]) await root.userAdd(name, "pw");
    await root.userAdd("robot", undefined);
    await root.roleAdd("app");
    await root.roleGrantPermission("app", "readWrite", prefix("app/"));
    await root.roleGrantPermission("app", "read", "flag");
    for (const name of ["root", "bob"]) await root.userGrantRole(name, "root");
    for (const name of ["alice", "robot"]) await root.userGrantRole(name, "app");
    await root.enable();
    bob = clientOf("bob").auth;
  });

  after(() => {
    for (const client of clients) client.destroy();
    cleanUp();
  });

  it("lists each change once with its author, also from before authentication", async () => {
    await run("role remove app --user bob:pw -m OPS-1");
    await root.userChangePassword("alice", "new");
    assert.deepEqual(await log("role/ user/alice"), [
      "root - changed user/alice (password set)",
      "bob OPS-1 deleted role/app (-readWrite app/ and all keys with this prefix, -read flag, taken from user/alice, taken from user/robot)",
      "127.0.0.1 - changed user/alice (+role/app)",
      "127.0.0.1 - changed role/app (+read flag)",
      "127.0.0.1 - changed role/app (+readWrite app/ and all keys with this prefix)",
      "127.0.0.1 - created role/app",
      "127.0.0.1 - created user/alice (password set)",
    ]);
  });

  it("finishes a partly restored role, and returns it to a user that has changed since", async () => {
    const interrupted = clientOf("root", "pw", "undo").auth;
    await interrupted.roleAdd("app");
    await interrupted.roleGrantPermission("app", "read", "flag");
    const { lines, stderr } = await run("undo --auth --since 2000-01-01 --by bob role/app --yes");
    assert.deepEqual(lines, [
      "changed role/app (+readWrite app/ and all keys with this prefix)",
      "changed user/alice (+role/app)",
      "changed user/robot (+role/app)",
    ]);
    assert.match(stderr, /Undoes the changes of bob\./);
    await clientOf("alice", "new").put("app/a", "1");
  });

  it("restores removed users with their passwords but not their tokens, and keeps a user that was added again", async () => {
    const post = (path: string, body: object, authorization = "") =>
      fetch(`http://${server.endpoint}/v3/${path}`, {
        method: "POST",
        body: JSON.stringify(body),
        headers: { authorization },
      });
    const { token } = (await (
      await post("auth/authenticate", { name: "alice", password: "new" })
    ).json()) as { token: string };
    const statusWithToken = async () => (await post("kv/range", { key: btoa("flag") }, token)).status;
    assert.equal(await statusWithToken(), 200);
    await root.userAdd("carol", "old");
    for (const name of ["alice", "robot", "carol"]) await bob.userDelete(name);
    await bob.roleDelete("app");
    await root.userAdd("carol", "new");
    const { lines } = await run("undo --auth --by bob --yes -o json", 6);
    assert.deepEqual(JSON.parse(lines[0]!).conflicts, [
      { name: "user/carol", reason: "it was changed again later" },
    ]);
    assert.doesNotMatch(lines[0]!, /\$2[aby]\$/);
    await clientOf("alice", "new").put("app/a", "2");
    assert.deepEqual(await clientOf("carol", "new").auth.userGet("carol"), []);
    assert.deepEqual(await root.userGet("robot"), ["app"]);
    assert.equal(await statusWithToken(), 401);
  });

  it("undoes a wider permission, a grant and a new password, but not the setup of root", async () => {
    await root.userAdd("dave", "pw");
    await root.userGrantRole("dave", "root");
    const permissions = await root.roleGet("app");
    const dave = clientOf("dave").auth;
    await dave.roleGrantPermission("app", "readWrite", "flag");
    await dave.userGrantRole("alice", "root");
    await dave.userChangePassword("alice", "stolen");
    await run("undo --auth --by dave --yes");
    assert.deepEqual(await root.roleGet("app"), permissions);
    assert.deepEqual(await clientOf("alice", "new").auth.userGet("alice"), ["app"]);
    assert.match((await run("undo --auth --since 2000-01-01 --yes", 2)).stderr, /setup of the user root/);
  });

  it("keeps a revocation and a removal that followed an undo, and selects no longer names", async () => {
    for (const name of ["eve", "evelyn"]) await root.userAdd(name, "pw");
    await root.userGrantRole("eve", "app");
    for (const name of ["eve", "evelyn"]) await bob.userDelete(name);
    const undo = "undo --auth --by bob user/eve --yes";
    assert.deepEqual((await run(undo)).lines, ["created user/eve (password set, +role/app)"]);
    await root.userRevokeRole("eve", "app");
    await run(undo, 6);
    assert.deepEqual(await root.userGet("eve"), []);
    await root.userDelete("eve");
    await run(undo, 6);
  });

  it("does not remove a restored user again if a relative period selects only the undo", async () => {
    await bob.userAdd("frank", "pw");
    await bob.userDelete("frank");
    await run("undo --auth --since 2000-01-01 --deleted user/frank --yes");
    assert.match(
      (await run("undo --auth --since 1h --by root user/frank --yes -m retry", 2)).stderr,
      /could bring back/,
    );
    assert.deepEqual(await root.userGet("frank"), []);
  });

  it("writes nothing for a relative time with --yes, and prints a command that leaves out later changes", async () => {
    await bob.roleAdd("early");
    const { lines, stderr } = await run(
      "undo --auth --since 1h --by bob --match role/ear* --yes -m OPS-2",
      2,
    );
    const plannedMs = Date.now();
    assert.deepEqual(lines, ["deleted role/early"]);
    assert.ok((await root.roleList()).includes("early"));
    // Commit times advance about once a second.
    await until(() => Date.now() - plannedMs > 2_000, "two seconds have passed");
    await bob.roleAdd("earnest");
    const command = /to write this plan, run: metastore (.*)/.exec(stderr)![1]!.replaceAll("'", "");
    assert.deepEqual((await run(command)).lines, ["deleted role/early"]);
    assert.deepEqual(await log("--by root role/early"), ["root OPS-2 deleted role/early"]);
    await root.roleDelete("earnest");
  });

  it("suggests --deleted when there is nothing to undo, unless it was given", async () => {
    await bob.roleAdd("brief");
    await bob.roleDelete("brief");
    assert.match(
      (await run("undo --auth --since 2000-01-01 role/brief --yes")).stderr,
      /Nothing to undo.*add --deleted/,
    );
    await run("undo --auth --since 2000-01-01 role/brief --deleted --yes");
    const { stderr } = await run("undo --auth --since 2000-01-01 role/brief --deleted --yes");
    assert.match(stderr, /Nothing to undo/);
    assert.doesNotMatch(stderr, /--deleted/);
    await bob.roleDelete("brief");
  });

  it("recognises an earlier undo whatever its note, and does not take a mistake with the same note for one", async () => {
    await bob.userAdd("grace", "pw");
    await clientOf("bob", "pw", "job-1").auth.userDelete("grace");
    await run("undo --auth --since 2000-01-01 --deleted user/grace --yes -m job-1");
    const { stderr } = await run("undo --auth --since 1h --by root user/grace --yes -m job-2", 2);
    assert.match(stderr, /could bring back/);
    assert.deepEqual(await root.userGet("grace"), []);
  });

  it("does not revoke a restored permission again if a relative period has only the end of the mistake", async () => {
    await bob.roleAdd("ops");
    for (const key of ["a", "b"]) await bob.roleGrantPermission("ops", "read", key);
    const permissions = await root.roleGet("ops");
    await clientOf("bob", "pw", "cleanup").auth.roleRevokePermission("ops", "a");
    await clientOf("root", "pw", "cleanup").auth.roleRevokePermission("ops", "b");
    await run("undo --auth --since 2000-01-01 --note cleanup role/ops --yes");
    // The author stands for a period that has moved past the first revocation.
    assert.match(
      (await run("undo --auth --since 1h --by root role/ops --yes", 2)).stderr,
      /could bring back/,
    );
    assert.deepEqual(await root.roleGet("ops"), permissions);
    await root.roleDelete("ops");
  });

  it("shows the permissions and users of a role before removing it on a terminal", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), "role", "remove", "app"];
    const terminal = PseudoTerminal.run(command, { env, columns: 200 });
    await terminal.shows("This will remove the role app");
    terminal.type("n");
    assert.match((await terminal.end()).output, /Permission: read flag\s+Users: alice, robot/);
    assert.deepEqual(await root.roleList(), ["app"]);
  });

  it("lists the changes up to a restored backup, and rejects the ID of a later one", async () => {
    const [dataDir, backup] = [temporaryFolder(), join(temporaryFolder(), "backup.db")];
    const before = await log("");
    await run(`snapshot save ${backup}`);
    await bob.userDelete("dave");
    assert.deepEqual(await log("--deleted user/dave"), ["bob - deleted user/dave (-role/root)"]);
    const lostId = (await run("log --auth -n 1")).lines[0]!.split("\t")[4];
    await server.stop();
    await run(`snapshot restore ${backup} --data-dir ${join(dataDir, "data")}`);
    server = await startServer({ port: server.port, dataDir });
    assert.deepEqual(await log(""), before);
    await clientOf("root").auth.userDelete("carol");
    assert.deepEqual(await log("--deleted user/dave user/carol"), [
      "root - deleted user/carol",
      "bob - deleted user/carol",
    ]);
    assert.match((await run(`undo ${lostId} --yes`, 3)).stderr, /matches no change/);
  });

  it("leaves the changes out of the list of a namespace", async () => {
    assert.equal(JSON.parse((await run("log --json")).lines.join("")).authSets, undefined);
  });

  it("needs the root role", async () => {
    await run("log --auth --user alice:new", 5);
  });
});
