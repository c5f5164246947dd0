/** Checks the rule for a prefix that is given in place of a key, for every command that takes a key. */

import assert from "node:assert/strict";
import { commands } from "../../../src/program.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { run } from "./in-process.ts";

/** The arguments, the exit code and output for a missing key, and the suggestion for the keys below it. */
type Row = readonly [args: string, exitCode: number, stdout: RegExp, suggestion: string];

const rows: Record<string, Row> = {
  get: ["KEY --rev 2", 3, /^$/, "get ENDPOINTS config/ --prefix --rev 2"],
  del: ["KEY --yes --dry-run", 0, /^0\n$/, "del ENDPOINTS config/ --prefix --dry-run"],
  watch: ["KEY --until-rev 1", 0, /^$/, "watch ENDPOINTS config/ --prefix --until-rev 1"],
  wait: ["KEY --absent", 0, /^$/, "ls ENDPOINTS config/"],
  edit: ["KEY", 0, /^$/, "ls ENDPOINTS config/"],
  history: ["KEY", 3, /^$/, "log ENDPOINTS config/"],
  rollback: ["KEY --rev 1 --yes", 3, /^$/, "rollback ENDPOINTS config/ --prefix --rev 1"],
  "role grant": [
    "other read KEY",
    0,
    /^role other may read \S+\n$/,
    "role grant ENDPOINTS other read config/ --prefix",
  ],
};

/** The commands with a KEY argument that do not look for the key. */
const exempt = ["put", "role revoke"];

describe("A prefix in place of a key", function () {
  this.timeout(120_000);
  const editor = process.env["VISUAL"];
  let cluster: TestCluster;

  before(async () => {
    process.env["VISUAL"] = "true";
    cluster = await startCluster({ members: 1 });
    const client = cluster.connect();
    // The commands read the first revisions, so the grant has to precede them.
    for (const name of ["root", "narrow"]) {
      await client.auth.roleAdd(name);
      await client.auth.userAdd(name, "password");
      await client.auth.userGrantRole(name, name);
    }
    await client.auth.roleGrantPermission("narrow", "readWrite", Buffer.from("config"));
    for (const key of ["config/color", "config/size", "jobs/10", "both", "both/a"]) await client.put(key, "");
    await client.auth.roleAdd("other");
  });

  after(async () => {
    if (editor === undefined) delete process.env["VISUAL"];
    else process.env["VISUAL"] = editor;
    await cluster.close();
  });

  const attempt = (name: string, args: string) =>
    run(`${name} ${args} --endpoints ${cluster.endpoints[0]}`.split(" "), { isAlone: true });

  /** Runs a command, checks its exit code and output, and returns its messages without the connection flags. */
  async function messagesOf(name: string, key: string, flags = ""): Promise<string> {
    const [args, exitCode, stdout] = rows[name]!;
    const ran = await attempt(name, args.replace("KEY", key) + flags);
    assert.equal(ran.exitCode, exitCode, ran.stderr);
    assert.match(ran.stdout, stdout);
    return `${ran.stderr}${ran.hint ?? ""}\n`.replace(/--endpoints \S+/g, "ENDPOINTS");
  }

  it("is covered for every command with a KEY argument", async () => {
    const names = [];
    for (const [name, load] of Object.entries(commands)) {
      const { args = {} } = (await load()).default as { args?: object };
      if ("key" in args || "keys" in args) names.push(name);
    }
    assert.deepEqual(names.sort(), [...Object.keys(rows), ...exempt].sort());
  });

  for (const [name, [, , , suggestion]] of Object.entries(rows)) {
    it(`makes ${name} suggest the command for the keys below it`, async () => {
      for (const key of ["config/", "config"]) {
        const messages = await messagesOf(name, key);
        assert.match(messages, /is not a key, but .*the prefix of 2 keys/);
        assert.ok(messages.includes(` ${suggestion}\n`), messages);
      }
      assert.doesNotMatch(await messagesOf(name, "jobs/1"), /is not a key/);
    });
  }

  it("is not reported if the key exists too", async () => {
    assert.doesNotMatch(await messagesOf("watch", "both"), /is not a key/);
  });

  it("makes role revoke suggest --prefix", async () => {
    await attempt("role grant", "other read jobs/ --prefix");
    assert.match((await attempt("role revoke", "other jobs/")).hint ?? "", /with --prefix for a prefix/);
  });

  it("is what export takes, with or without --prefix", async () => {
    for (const args of ["config/", "config/ --prefix", "--prefix config/"]) {
      const { stdout } = await attempt("export", `${args} --format json`);
      const { "": _token, ...keys } = JSON.parse(stdout);
      assert.deepEqual(keys, { "config/color": "", "config/size": "" });
    }
  });

  it("is to be passed as the argument if it is the value of --prefix", async () => {
    assert.match(
      (await attempt("export", "--prefix=config/")).hint ?? "",
      /as the argument: config\/ --prefix/,
    );
  });

  it("is reported by get --count", async () => {
    const { stdout, stderr } = await attempt("get", "config/ --count");
    assert.equal(stdout, "0\n");
    assert.match(stderr, /the prefix of 2 keys\n.* config\/ --prefix --count\n/);
  });

  it("is not involved in get with --range, which del needs", async () => {
    assert.equal((await attempt("get", "config/ config0 --range --count")).stdout, "2\n");
  });

  it("causes no further error for a user who may access only that key", async () => {
    await cluster.connect().auth.enable();
    for (const name of ["get", "del", "watch", "wait", "edit", "history", "rollback"])
      assert.doesNotMatch(
        await messagesOf(name, "config", " --user narrow:password"),
        /is not a key|permission/,
      );
  });
});
