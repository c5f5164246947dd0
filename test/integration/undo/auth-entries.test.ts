/** Lists and undoes changes to users and roles among those to keys, with the built CLI and a real member. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { allKeys, connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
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

const ARROW_UP = "\u001b[A";
const ARROW_DOWN = "\u001b[B";

describe("entries for users and roles in log and undo", function () {
  this.timeout(120_000);
  let server: TestServer;
  let root: MetaStoreClient;
  let stateFolder: string;
  let count = 0;
  /** Each test has its own user, who has its own role. */
  let user: string;
  let role: string;

  const environment = (name = "root") => ({
    METASTORE_ENDPOINTS: server.endpoint,
    METASTORE_USER: `${name}:pw`,
    METASTORE_TIMEOUT: "1m",
    XDG_STATE_HOME: stateFolder,
    NO_COLOR: "1",
  });
  async function run(line: string, code = 0, name = "root") {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), { env: environment(name) });
    assert.equal(exitCode, code, stderr);
    return { stdout: stdout.toString(), stderr };
  }
  const json = async (line: string) => JSON.parse((await run(`${line} --json`)).stdout);
  const printedId = ({ stderr }: { stderr: string }) =>
    /To undo this: metastore undo (auth:\S+)/.exec(stderr)![1]!;
  async function onTerminal(context: Mocha.Context, line: string, name = "root"): Promise<PseudoTerminal> {
    skipIf(context, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), ...line.split(" ")];
    return PseudoTerminal.run(command, { env: environment(name), columns: 160 });
  }
  /** Returns the first line of each entry that a terminal shows, without the ID. */
  async function headlines(context: Mocha.Context, line: string): Promise<string[]> {
    const output = stripVTControlCharacters((await (await onTerminal(context, line)).end()).output);
    return Array.from(output.matchAll(/^(?:auth:|op)?\d\S* {2}([^\r\n]*)/gm), ([, headline]) => headline!);
  }

  before(async () => {
    stateFolder = temporaryFolder();
    server = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"] });
    await run("auth enable --create-root");
    root = connect({ endpoints: server.endpoint, user: { name: "root", password: "pw" } });
  });
  after(() => {
    root?.destroy();
    cleanUp();
  });
  beforeEach(async () => {
    [user, role] = [`user${++count}`, `role${count}`];
    await root.auth.roleAdd(role);
    await root.auth.roleGrantPermission(role, "readWrite", prefix("app/"));
    await root.auth.userAdd(user, "pw");
    await root.auth.userGrantRole(user, role);
  });

  it("restores a revoked role with one command on a terminal", async function () {
    await root.auth.userRevokeRole(user, role);
    await root.put("app/later", "kept");
    await root.auth.userAdd("newcomer", "pw");
    const terminal = await onTerminal(this, "undo");
    await terminal.shows(`root revoked the role ${role} from ${user}`);
    terminal.type(`${ARROW_DOWN}${ARROW_DOWN}\r`);
    await terminal.shows("Continue?");
    assert.ok(terminal.output.includes(`changed user/${user} (+role/${role})`), terminal.output);
    assert.deepEqual(await root.auth.userGet(user), []);
    terminal.type("y");
    assert.match((await terminal.end()).output, /To undo this: metastore undo auth:/);
    assert.equal((await run("get app/later", 0, user)).stdout.trim(), "kept");
    assert.ok((await root.auth.userList()).includes("newcomer"));
  });

  it("lists the entries in order among the keys on a terminal, and applies limits and filters", async function () {
    await root.put("app/a", "1", { note: "first" });
    await run(`role remove ${role} -m OPS-7`);
    await root.put("app/b", "1", { note: "second" });
    await root.auth.userChangePassword(user, "new");
    const removal = `root removed the role ${role}`;
    assert.deepEqual(await headlines(this, "log -n 4"), [
      `root changed the password of ${user}`,
      "root created app/b",
      removal,
      "root created app/a",
    ]);
    assert.deepEqual(await headlines(this, "log -n 2 app/"), ["root created app/b", "root created app/a"]);
    assert.deepEqual(await headlines(this, "log --deleted --by root --since 1h"), [removal]);
    assert.deepEqual(await headlines(this, "log --by nobody"), []);
  });

  it("lets the user mark either changes to keys or changes to users and roles, and never the setup of root", async function () {
    for (const note of ["one", "two"]) await root.put(`app/${note}`, "marked", { note });
    await root.auth.userRevokeRole(user, role);
    await root.auth.userAdd("marked", "pw");
    const terminal = await onTerminal(this, "undo");
    await terminal.shows("Choose several changes to users and roles");
    // The list wraps around, so the third step up shows its oldest entries.
    terminal.type(ARROW_UP.repeat(3));
    await terminal.shows("role1");
    terminal.type(`${ARROW_DOWN}${ARROW_DOWN}\r`);
    await terminal.shows("Mark them");
    terminal.type(` ${ARROW_DOWN} \r`);
    await terminal.shows("Continue?");
    terminal.type("y");
    const { code, output } = await terminal.end();
    assert.equal(code, 0, output);
    assert.doesNotMatch(output, /added the user root/);
    assert.doesNotMatch(output.slice(output.indexOf("Mark them")), /app\/(one|two)/);
    assert.deepEqual(await root.auth.userGet(user), [role]);
    assert.ok(!(await root.auth.userList()).includes("marked"));
  });

  it("keeps the entries apart from the sets that a script reads, and out of undo --all", async () => {
    await root.put("app/script", "1", { note: "OPS-8" });
    const id = printedId(await run(`user remove ${user} -m OPS-8`));
    const { stdout, stderr } = await run("log -n 1");
    assert.match(stdout, /^\d[^\n]*\tcreated app\/script\n$/);
    assert.match(stderr, /Left out 1 change to users and roles; --auth lists them/);
    const { sets, authSets } = await json("log --note OPS-8");
    assert.deepEqual([sets.length, authSets.length, authSets[0].id, authSets[0].note], [1, 1, id, "OPS-8"]);
    assert.doesNotMatch(JSON.stringify(authSets), /\$2[aby]\$/);
    assert.doesNotMatch((await run("log -o jsonl")).stdout, /auth:/);
    assert.equal((await json("log --auth -n 1")).changes[0].id, id);
    await run("undo --all --note OPS-8 --yes");
    assert.ok(!(await root.auth.userList()).includes(user));
  });

  it("shows nothing of the entries to a user without the root role, even one that may read every key", async () => {
    await root.auth.roleGrantPermission(role, "read", allKeys);
    const { id } = (await json("log --auth -n 1")).changes[0];
    const { stdout, stderr } = await run("log --json", 0, user);
    assert.doesNotMatch(stdout + stderr, /auth:|authSets|role/);
    await run(`undo ${id} --yes`, 5, user);
  });

  it("restores a removed role with its permissions and users by the printed ID, and undoes that undo", async () => {
    const permissions = await root.auth.roleGet(role);
    const id = printedId(await run(`role remove ${role}`));
    await run(`undo ${id}`, 2);
    assert.match((await run(`undo ${id} --dry-run`)).stdout, /^created role/);
    assert.ok(!(await root.auth.roleList()).includes(role));
    const undoId = printedId(await run(`undo ${id} --yes`));
    assert.deepEqual([await root.auth.roleGet(role), await root.auth.userGet(user)], [permissions, [role]]);
    assert.match((await run(`log ${id}`)).stdout, /^auth:\S+\t\S+\troot\t-\tdeleted role.* \(undone\)\n$/);
    assert.match((await run(`undo ${id} --yes`)).stderr, /Nothing to undo/);
    await run(`undo ${undoId} --yes`);
    assert.ok(!(await root.auth.roleList()).includes(role));
    await run(`undo ${id} --yes`);
    assert.deepEqual(await root.auth.userGet(user), [role]);
  });

  it("undoes all that one command has added, by the ID in its JSON", async () => {
    const { undoId } = await json("user add webapp --no-password --prefix webapp/");
    await run(`undo ${undoId} --yes`);
    assert.ok(![...(await root.auth.userList()), ...(await root.auth.roleList())].includes("webapp"));
  });

  it("does not call the undo of an operation complete while a grant of that operation stays", async () => {
    const operation = (await run("operation")).stdout.trim();
    const env = { ...environment(), METASTORE_OPERATION: operation };
    for (const line of ["put deployed 1", `user grant ${user} root`])
      assert.equal((await metastore(line.split(" "), { env })).exitCode, 0);
    const { stdout, stderr } = await run(`undo ${operation} --yes`, 6);
    await run(`undo ${/undo (auth:\S+)/.exec(stdout + stderr)![1]} --yes`);
    assert.deepEqual(await root.auth.userGet(user), [role]);
    await run(`undo ${operation} --yes`);
  });

  it("keeps a later change as a conflict until that change is undone too", async () => {
    const revocation = printedId(await run(`user revoke ${user} ${role}`));
    const grant = printedId(await run(`user grant ${user} root`));
    await run(`undo ${revocation} --yes`, 6);
    assert.deepEqual(await root.auth.userGet(user), ["root"]);
    for (const id of [grant, revocation]) await run(`undo ${id} --yes`);
    assert.deepEqual(await root.auth.userGet(user), [role]);
  });

  it("writes nothing for a mistyped ID, for IDs of both kinds, or with a flag for keys", async () => {
    const id = printedId(await run(`user revoke ${user} ${role}`));
    await run(`undo ${id.slice(0, -1)} --yes`, 3);
    assert.match((await run(`undo 2,${id} --yes`, 2)).stderr, /need separate commands/);
    await run(`undo ${id} --overwrite --yes`, 2);
    assert.deepEqual(await root.auth.userGet(user), []);
  });
});
