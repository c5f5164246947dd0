/** Undoes typical mistakes with the built CLI, as a user who may access only `config/`, after a compaction. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  startCli,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

const QUOTA_BYTES = 4 * 1024 * 1024;
const ARROW_DOWN = "\u001b[B";

describe("metastore undo", function () {
  this.timeout(120_000);
  let server: TestServer;
  let root: MetaStoreClient;
  let stateFolder: string;

  const environment = (user = "deploy") => ({
    METASTORE_ENDPOINTS: server.endpoint,
    METASTORE_USER: `${user}:pw`,
    METASTORE_TIMEOUT: "1m",
    XDG_STATE_HOME: stateFolder,
    NO_COLOR: "1",
  });
  async function run(line: string, { code = 0, stdin = "", user = "deploy", env = {} } = {}) {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), {
      stdin,
      env: { ...environment(user), ...env },
    });
    assert.equal(exitCode, code, stderr);
    return { stdout: stdout.toString(), stderr };
  }
  /** Returns the arguments of the command that a message suggests after `label`. */
  const suggested = (text: string, label: string) => new RegExp(`${label}: metastore (.*)`).exec(text)![1]!;
  const contents = async () =>
    Object.fromEntries(
      (await root.kv.range(prefix("config/"))).kvs.map((kv) => [kv.keyString().slice(7), kv.string()]),
    );
  const compact = async () => root.kv.compact((await root.kv.range("a")).header.revision, { physical: true });

  before(async () => {
    stateFolder = temporaryFolder();
    server = await startTestServer({
      flags: [
        "--listen-peer-urls=http://127.0.0.1:0",
        "--bcrypt-cost=4",
        `--quota-backend-bytes=${QUOTA_BYTES}`,
        "--auto-compaction-retention=0",
      ],
    });
    await run("auth enable --create-root", { user: "root" });
    await run("user add deploy:pw --prefix config/", { user: "root" });
    root = connect({ endpoints: server.endpoint, user: { name: "root", password: "pw" } });
  });
  after(() => {
    root?.destroy();
    cleanUp();
  });
  beforeEach(async () => {
    await root.delete(prefix("config/"));
    for (const key of ["a", "b", "c"]) await root.put(`config/${key}`, "good");
  });

  /** Makes three deploys, of which the second is bad, among the writes of others. */
  async function deployThrice(name: string): Promise<void> {
    await run(`batch -m ${name}-1`, { stdin: "put config/a one\nput config/b one" });
    await run(`batch -m ${name}-2`, {
      stdin: "put config/a BAD\nput config/b BAD\ndel config/c\nput config/d BAD",
    });
    await root.put("config/b", "fixed");
    await root.put("secret/k", "hidden");
    const { id: lease } = await root.leases.grant(600);
    await root.put("config/lock", "", { lease });
    await root.leases.revoke(lease);
    await run(`put config/e three -m ${name}-3`);
    await compact();
  }

  it("undoes the deploy that the user chooses from the list, and names who changed the kept key", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    await deployThrice("list");
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), "undo", "--by", "deploy"];
    const terminal = PseudoTerminal.run(command, { env: environment(), columns: 160 });
    await terminal.shows(/deploy created 1 key, changed 2 and deleted 1 under config\/ · "list-2"/);
    terminal.type(`${ARROW_DOWN}\r`);
    await terminal.shows("Continue?");
    assert.match(terminal.output, /config\/a: "BAD" -> "one".*config\/b: keeps a later change by root/s);
    terminal.type("y");
    const { output } = await terminal.end();
    assert.match(
      output,
      /Restored the earlier state of 3 keys.*Kept later changes to 1 key by root:\s+conflict +config\/b/s,
    );
    assert.doesNotMatch(output, /Error|secret|lock/);
    assert.deepEqual(await contents(), { a: "one", b: "fixed", c: "good", e: "three" });
  });

  it("undoes a set by the ID from log, overwrites the kept key on request, and undoes that in turn", async () => {
    await deployThrice("script");
    const { stdout } = await run("log");
    assert.doesNotMatch(stdout, /secret|lock/);
    const [, id] = /^(\S+)\t.*\tscript-2\t/m.exec(stdout)!;
    assert.equal((await run(`log ${id} --keys`)).stdout.trim().split("\n").length, 4);

    const first = await run(`undo ${id} --yes`, { code: 6 });
    assert.match(first.stderr, /^Restored the earlier state of 3 keys/);
    assert.doesNotMatch(first.stderr, /Error/);
    const second = await run(`${suggested(first.stderr, "To discard those changes too")} --yes`);
    assert.deepEqual(await contents(), { a: "one", b: "one", c: "good", e: "three" });
    await run(`${suggested(second.stderr, "To undo this")} --yes`);
    assert.deepEqual(await contents(), { a: "one", b: "fixed", c: "good", e: "three" });
  });

  it("undoes nothing before --since, and counts the beginning of the set that it cuts off", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    await root.put("config/a", "BAD", { note: "long" });
    const firstMs = Date.now();
    // Commit times advance about once a second, and --since must fall between the two writes.
    await until(() => Date.now() - firstMs > 2_000, "two seconds have passed");
    const { revision } = await root.put("config/b", "BAD", { note: "long" });
    const since = (await root.commitTimes([revision]))[0]!.toISOString();
    const command = [
      process.execPath,
      join(await buildCli(), "bin/run.js"),
      "undo",
      "--note",
      "long",
      "--since",
      since,
    ];
    const terminal = PseudoTerminal.run(command, { env: environment(), columns: 160 });
    await terminal.shows("or earlier");
    terminal.type("\r");
    await terminal.shows("Continue?");
    assert.match(terminal.output, /Not included: 1 other change set/);
    terminal.type("y");
    await terminal.end();
    assert.equal(terminal.output.match(/Not included/g)?.length, 1);
    assert.deepEqual(await contents(), { a: "BAD", b: "good", c: "good" });
  });

  for (const [index, period] of ["--since 10m", "--since yesterday", "--until 0s"].entries())
    it(`writes nothing for ${period} with --yes, and prints the plan and the same command with revisions`, async () => {
      const note = `unattended-${index}`;
      const { revision } = await root.put("config/a", "BAD", { note });
      await root.put("config/a", "other");
      const { stdout, stderr } = await run(
        `undo --all config/ ${period} --note ${note} --overwrite -y -m OPS-1`,
        { code: 2 },
      );
      assert.match(stdout, /config\/a.*other.*good/s);
      assert.equal((await contents())["a"], "other");
      const command = suggested(stderr, "to write this plan, run");
      assert.equal(
        command,
        `undo --rev ${revision}..${revision} --note ${note} config/ --overwrite --yes --message OPS-1`,
      );
      await root.put("config/c", "intended", { note });
      await run(command);
      assert.deepEqual(await contents(), { a: "good", b: "good", c: "intended" });
    });

  it("exits with 2 for a relative time with --yes even if the plan is empty, and with 0 for a dry run", async () => {
    await root.put("config/a", "BAD", { note: "repaired" });
    await root.put("config/a", "good");
    await run("undo --all config/ --since 10m --note repaired --yes", { code: 2 });
    await run("undo --all config/ --since 10m --note repaired --yes --dry-run");
  });

  it("does not roll back to an age without a terminal, and prints the command with the revision", async () => {
    const { revision } = await root.put("config/a", "wanted");
    const { stderr } = await run("rollback config/a --at 0s", { code: 2 });
    const command = suggested(stderr, "to write this plan, run");
    assert.equal(command, `rollback config/a --rev ${revision} --yes`);
    await root.put("config/a", "BAD");
    await run(command);
    assert.equal((await contents())["a"], "wanted");
  });

  it("asks on a terminal for a relative time, and suggests an --overwrite that selects the same changes later", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    await run("batch -m relative", { stdin: "put config/a BAD\nput config/b BAD" });
    await root.put("config/b", "other");
    const words = "undo --all config/ --since 10m --by deploy --note relative --skip-gaps".split(" ");
    const terminal = PseudoTerminal.run([process.execPath, join(await buildCli(), "bin/run.js"), ...words], {
      env: environment(),
      columns: 200,
    });
    await terminal.shows("Continue?");
    terminal.type("y");
    const { output } = await terminal.end();
    assert.deepEqual(await contents(), { a: "good", b: "other", c: "good" });
    await run("put config/c intended -m relative");
    const command = suggested(output, "To discard those changes too");
    assert.doesNotMatch(command, /10m/);
    assert.match(command, / --skip-gaps /);
    await run(`${command} --yes`);
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "intended" });
  });

  describe("with a later change to another field", () => {
    const valueWith = (timeout: number, size: number) => `{"timeout": ${timeout}, "size": ${size}}`;
    let revision: number;
    beforeEach(async () => {
      await root.put("config/a", valueWith(30, 1));
      const then = [op.put("config/a", valueWith(0, 1)), op.put("config/b", "BAD")];
      ({ revision } = (await root.txn({ then })).header);
      await root.put("config/a", valueWith(0, 8));
    });

    it("suggests a command that merges, whose repetition has nothing to do", async () => {
      await compact();
      const { stderr } = await run(`undo ${revision} --yes`, { code: 6 });
      assert.match(stderr, /1 key can be merged.*\n {2}config\/a\n/);
      const { stdout: json } = await run(`undo ${revision} --dry-run --json`);
      assert.deepEqual(JSON.parse(json).mergeableKeys, [{ key: "config/a" }]);
      const command = suggested(stderr, "To merge, and keep those changes");
      const { stdout: plan } = await run(`${command} --dry-run`);
      assert.match(plan, /merged with the changes by root.*^- +"timeout": 0,\n\+ +"timeout": 30,/ms);
      assert.match((await run(`${command} --yes`)).stderr, /1 key merged with the changes by root/);
      assert.deepEqual(await contents(), { a: valueWith(30, 8), b: "good", c: "good" });
      assert.match((await run(`${command} --yes`)).stderr, /Restored no keys/);
    });

    it("keeps the merge in the command that overwrites the remaining conflicts", async () => {
      await root.put("config/b", "other");
      const { stderr } = await run(`undo ${revision} --merge --yes`, { code: 6 });
      await run(`${suggested(stderr, "To discard those changes too")} --yes`);
      assert.deepEqual(await contents(), { a: valueWith(30, 8), b: "good", c: "good" });
    });

    it("resumes an interrupted merge, and keeps a key that has changed again meanwhile", async () => {
      // The keys need two transactions, and the quota rejects the second, which creates config/z.
      const keys = Array.from({ length: 140 }, (_, index) => `config/m${100 + index}`);
      const putAll = async (value: string) => {
        for (const part of [keys.slice(0, 70), keys.slice(70)])
          await root.txn({ then: part.map((key) => op.put(key, value)) });
      };
      await putAll(valueWith(30, 1));
      const before = await root.put("config/z", "good");
      await putAll(valueWith(0, 1));
      await root.delete("config/z");
      await putAll(valueWith(0, 8));
      const valuesOf = async () =>
        Object.entries(await contents()).flatMap(([key, value]) => (key.startsWith("m") ? value : []));
      await run(`quota set config/ --max-keys ${Object.keys(await contents()).length}`, { user: "root" });
      const stopped = await run(`undo ${before.revision + 1}..${before.revision + 3} --merge --yes`, {
        code: 7,
      }).finally(() => run("quota remove config/", { user: "root" }));
      assert.deepEqual(new Set(await valuesOf()), new Set([valueWith(30, 8), valueWith(0, 8)]));

      await root.put("config/m239", valueWith(0, 9));
      const { stderr } = await run(suggested(stopped.stderr, "remaining keys with"), { code: 6 });
      assert.match(stderr, /139 keys merged with the changes by root/);
      assert.deepEqual(await valuesOf(), [...Array(139).fill(valueWith(30, 8)), valueWith(0, 9)]);
      assert.equal((await contents())["z"], "good");
    });

    it("offers the merge on a terminal, and shows its diff before the question", async function () {
      skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
      const command = [process.execPath, join(await buildCli(), "bin/run.js"), "undo", String(revision)];
      const terminal = PseudoTerminal.run(command, { env: environment(), columns: 200 });
      await terminal.shows("Show a plan that merges");
      terminal.type("y");
      await terminal.shows(/\+ +"timeout": 30,.*Continue\?/s);
      terminal.type("y");
      await terminal.end();
      assert.deepEqual(await contents(), { a: valueWith(30, 8), b: "good", c: "good" });
    });
  });

  it("does not bring a mistake back unasked if a relative period selects only its undo", async () => {
    const { revision } = await root.put("config/a", "BAD");
    await run(`undo ${revision} --yes -m repair`);
    const { stderr } = await run("undo --all config/ --since 10m --note repair --yes", { code: 2 });
    assert.match(stderr, /--since 10m could bring back changes/);
    assert.equal((await contents())["a"], "good");
    assert.match(
      (await run(`rollback config/a --rev ${revision} --dry-run`)).stderr,
      /can bring back changes/,
    );
    assert.match((await run("undo --all config/ --note repair --yes")).stderr, /can bring back changes/);
    assert.equal((await contents())["a"], "BAD");
  });

  it("does not list a set with a kept key as undone, although another chosen set needed no writes", async () => {
    await run("batch -m equal", { stdin: "put config/c good\nput config/c good" });
    await run("batch -m half", { stdin: "put config/a BAD\nput config/b BAD" });
    const { revision } = await root.put("config/b", "other");
    await run(`undo ${revision - 4}..${revision - 1} --yes`, { code: 6 });
    assert.match((await run("log --note half")).stdout, /partly undone/);
  });

  describe("with a time inside the second of a change", () => {
    /** Changes `config/a`, and returns a time that is after that change's commit time, but in the same second. */
    async function mistake(note: string): Promise<string> {
      for (;;) {
        const { revision } = await root.put("config/a", "BAD", { note });
        const [time] = await root.commitTimes([revision]);
        if (time!.getMilliseconds() < 998) return new Date(time!.getTime() + 1).toISOString();
        await root.put("config/a", "good");
      }
    }

    it("names what --since may have missed, exits with 6, and prints a command that undoes only that", async () => {
      const since = await mistake("edge");
      await root.put("config/c", "intended");
      await until(() => Date.now() > Date.parse(since) + 1_000, "the next second has begun");
      await root.put("config/b", "BAD", { note: "edge" });
      const { stderr } = await run(`undo --all --note edge --since ${since} --yes`, { code: 6 });
      assert.match(stderr, /Not included: .* after --since.*changed config\/a/s);
      assert.deepEqual(await contents(), { a: "BAD", b: "good", c: "intended" });
      await run(`${suggested(stderr, "To undo those too")} --yes`);
      assert.deepEqual(await contents(), { a: "good", b: "good", c: "intended" });
    });

    it("names it in a list and if nothing else is selected, but not for other keys", async () => {
      const flags = `--note alone --since ${await mistake("alone")}`;
      assert.match((await run(`undo --all ${flags} --yes`, { code: 3 })).stderr, /changed config\/a/);
      const { stderr } = await run(`log ${flags}`);
      assert.match((await run(suggested(stderr, "To list those"))).stdout, /config\/a/);
      assert.doesNotMatch((await run(`log config/b ${flags}`)).stderr, /Not included/);
    });

    it("names what a plan includes although it may be after --until", async () => {
      const { stderr } = await run(`undo --all --note end --until ${await mistake("end")} --yes`);
      assert.match(stderr, /Included: .* after --until.*changed config\/a/s);
    });
  });

  it("warns if an ID covers only the end of the changes with its note", async () => {
    await root.put("config/a", "BAD", { note: "halves" });
    const { revision } = await root.put("config/b", "BAD", { note: "halves" });
    assert.match(
      (await run(`undo ${revision} --yes`)).stderr,
      /Not included: 1 other change set with the same author and note/,
    );
  });

  it("names a restored value that the set itself wrote before the history starts", async () => {
    await root.put("config/a", "BAD", { note: "cut" });
    await root.kv.compact((await root.kv.range("a")).header.revision, { forget: true });
    const { revision } = await root.put("config/a", "WORSE", { note: "cut" });
    assert.match((await run(`undo ${revision} --yes`, { code: 8 })).stderr, /Check 1 key: config\/a/);
  });

  const mistakes: [command: string, stdin: string][] = [
    ["del config/ --prefix", ""],
    ["del config/a config/b", ""],
    ["txn --format yaml", 'then: ["put config/a x", "del config/b"]'],
    ["batch", "put config/a x\ndel config/ --prefix\nput config/b x"],
    [
      "import - --format jsonl",
      Array.from({ length: 300 }, (_, index) => `{"key":"config/${"abc"[index] ?? index}","value":"x"}`).join(
        "\n",
      ),
    ],
  ];
  for (const [command, stdin] of mistakes) {
    it(`prints the command that undoes "${command}"`, async () => {
      const { stderr } = await run(command, { stdin });
      await root.put("config/later", "kept");
      await compact();
      await run(`${suggested(stderr, "To undo this")} --yes`);
      assert.deepEqual(await contents(), { a: "good", b: "good", c: "good", later: "kept" });
    });
  }

  it("keeps what another process of the same author writes during a batch", async () => {
    const batch = await startCli(["batch"], environment());
    batch.process.stdin!.write("put config/a x\n");
    await batch.prints("OK");
    await run("put config/c important");
    batch.process.stdin!.end("put config/b x --ttl 600\n");
    assert.equal(await batch.exited, 0);
    await run(`${suggested(batch.stderr, "To undo this")} --yes`);
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "important" });
  });

  it("lists the deletion of a prefix apart from the author's writes just before", async () => {
    const { revision } = JSON.parse((await run("put config/f 1 --json")).stdout);
    await run("del config/ --prefix");
    assert.match((await run(`log --rev ${revision}..`)).stdout, /^\S+\t.*\t-\tdeleted config\/a, /);
  });

  it("deletes what a job has created at a full quota, and finishes the same operation after the printed steps", async () => {
    const blobs = Array.from({ length: 60 }, (_, index) => `put config/blob${index} ${"x".repeat(100_000)}`);
    const job = await run("batch -m job --keep-going", {
      stdin: ["put config/a BAD", ...blobs].join("\n"),
      code: 7,
    });
    const { stderr } = await run(`${suggested(job.stderr, "To undo this")} --yes`, { code: 7 });
    assert.match(stderr, /Restored the earlier state of \d+ of \d+ keys so far.*metastore compact now/s);
    assert.deepEqual(await contents(), { a: "BAD", b: "good", c: "good" });

    await compact();
    await until(() => root.put("probe", "").catch(() => undefined), "the alarm has cleared", 60_000);
    const resumed = await run(suggested(stderr, "remaining keys with"));
    const { sets } = JSON.parse(
      (await run(`${suggested(resumed.stderr, "To undo this").replace("undo", "log")} --json`)).stdout,
    );
    assert.deepEqual([sets.length, sets[0].keyCount], [1, Number(/(\d+) keys so far/.exec(stderr)![1])]);
    assert.match((await run("log --note job")).stdout, /^.* \(undone\)\n$/);
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "good" });
  });

  it("needs no writable directory for a small plan", async () => {
    const { stderr } = await run("del config/ --prefix");
    const env = { TMPDIR: "/proc/none", XDG_STATE_HOME: "/proc/none" };
    await run(`${suggested(stderr, "To undo this")} --yes`, { env });
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "good" });
  });

  it("says how to find the ID if there is no terminal, and rejects an ID among keys that the user may not read", async () => {
    assert.match((await run("undo config/", { code: 2 })).stderr, /"metastore log config\/" prints the IDs/);
    const { revision } = await root.put("secret/k", "1");
    await root.put("config/a", "2");
    const [id] = (await run(`log ${revision}..`, { user: "root" })).stdout.split("\t");
    assert.match((await run(`undo ${id} --yes`, { code: 3 })).stderr, /listed with other permissions/);
    assert.deepEqual(await contents(), { a: "2", b: "good", c: "good" });
  });

  it("undoes the user's own operation, and only names what another user has written with its ID", async () => {
    const env = { METASTORE_OPERATION: (await run("operation")).stdout.trim() };
    await run("batch", { stdin: "put config/a BAD\ndel config/b", env });
    await root.put("secret/k", "unrelated");
    await run("put config/c theirs", { user: "root", env });
    await compact();
    const { stderr } = await run(`undo ${env.METASTORE_OPERATION} --yes`, { code: 6 });
    assert.match(stderr, /Not included: 1 other change set with the ID of this operation.*config\/c/s);
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "theirs" });
  });

  it("needs a prefix for another user's operation that has also changed keys that the user may not read", async () => {
    const { stderr } = await run("batch", { stdin: "put secret/k BAD\nput config/a BAD", user: "root" });
    const undo = suggested(stderr, "To undo this");
    const rejected = await run(`${undo} --yes`, { code: 5 });
    assert.match(rejected.stderr, /keys that you may not read.*add a prefix/s);
    assert.doesNotMatch(rejected.stdout + rejected.stderr, /secret/);
    await compact();
    await run(`${undo} --yes`, { code: 5 });
    assert.deepEqual(await contents(), { a: "BAD", b: "good", c: "good" });
    await run(`${undo} config/ --yes`);
    assert.deepEqual(await contents(), { a: "good", b: "good", c: "good" });
    assert.equal((await root.get("secret/k"))?.string(), "BAD");
  });
});
