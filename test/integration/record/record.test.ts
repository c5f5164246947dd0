import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RecordedPast } from "../../../src/cli/past/recorded-past.ts";
import { PlanFile, readBase, SpillFile } from "../../../src/cli/plans/index.ts";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { overwriteCountOf } from "../../../src/history/index.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { Journal, Plan, type Step } from "../../../src/plan/index.ts";
import { RequestProxy } from "../../e2e/undo/proxy.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import { usageOf } from "../../support/harness/server-process.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { readChangeFile } from "../../unit/history/change-files/change-files.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, shell, startCli, temporaryFolder } from "../support/cli-process.ts";

const MIB = 1024 * 1024;

describe("metastore record against etcd", function () {
  this.timeout(180_000);
  let etcd: ServerProcess;
  let client: MetaStoreClient;
  let recorder: RecorderProcess;
  let path: string;

  const startRecorder = async (...flags: string[]) => {
    recorder = await RecorderProcess.start(path, ["--endpoints", etcd.endpoint, ...flags], await buildCli());
    await recorder.caughtUp();
  };
  const compact = async () =>
    client.kv.compact((await client.kv.range("a")).header.revision, { physical: true });
  const recordAndCompact = () => recorder.caughtUp().then(compact);
  const put = async (key: string, value: string) => (await client.kv.put(key, value)).header.revision;
  /** Returns a time after every earlier change, and before every later one. */
  async function timeBetweenChanges(): Promise<string> {
    const timeMs = Date.now() + 1;
    await until(() => Date.now() > timeMs);
    return new Date(timeMs).toISOString();
  }
  const files = (suffix = ".changes") => {
    const folder = String(recorder.folders.at(-1));
    return readdirSync(folder).flatMap((name) => (name.endsWith(suffix) ? join(folder, name) : []));
  };
  /** Runs a command with the recorder's directory, and checks its exit code. */
  async function run(words: string, exitCode = 0, flags = ["--endpoints", etcd.endpoint, "--changes", path]) {
    const result = await metastore([...words.split(" "), ...flags]);
    assert.equal(result.exitCode, exitCode, `${words}: ${result.stderr}`);
    return { stdout: result.stdout.toString(), stderr: result.stderr };
  }
  /** Kills a command before it gets the response to its first write. Returns the environment that has its saved plan. */
  async function killAtFirstWrite(words: string, { isApplied }: { isApplied: boolean }) {
    let isKilled = false;
    const proxy = new RequestProxy(etcd.endpoint, async (request) => {
      const isWrite = request.writtenKeys.length > 0;
      if (!isWrite || isApplied) await request.forward();
      if (!isWrite) return request.respond();
      await command.kill("SIGKILL");
      isKilled = true;
    });
    const env = { XDG_STATE_HOME: temporaryFolder() };
    const flags = ["--endpoints", await proxy.listen(), "--changes", path];
    const command = await startCli([...words.split(" "), ...flags], env);
    await until(() => isKilled, "the first write").finally(() => proxy.close());
    return env;
  }
  const historyOf = async (
    key: string,
    exitCode = 0,
  ): Promise<{ value?: string; isTimeUpperBound?: true }[]> =>
    JSON.parse((await run(`history ${key} --json`, exitCode)).stdout).changes;
  const valuesOf = async (key: string, exitCode = 0) =>
    (await historyOf(key, exitCode)).map(({ value }) => value);

  before(function () {
    skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
  });

  beforeEach(async () => {
    const folder = temporaryFolder();
    path = join(folder, "changes");
    etcd = await ServerProcess.start({ kind: "etcd", folder, flags: ["--unsafe-no-fsync"] });
    client = connect({ endpoints: etcd.endpoint, timeoutMs: 60_000 });
  });

  afterEach(async () => {
    client.destroy();
    await recorder?.program.kill();
    await etcd.kill();
    cleanUp();
  });

  it("lets every command read and undo compacted changes, in the ordinary case", async () => {
    await put("app/old", "0");
    await startRecorder();
    await put("app/a", "1");
    const good = await put("app/a", "2");
    await recorder.caughtUp();
    const time = new Date().toISOString();
    const deleted = (await client.kv.delete(prefix("app/"))).header.revision;
    const created = await put("app/new", "3");
    await recordAndCompact();
    assert.equal((await client.kv.range("a")).header.revision, created, "the recorder writes nothing");

    assert.match(
      (await run(`log --since ${time} --keys`)).stdout,
      /^6\t.*app\/new\n5\t.*app\/a\n5\t.*app\/old\n$/,
    );
    assert.deepEqual((await valuesOf("app/a")).slice(1), ["2", "1"]);
    assert.equal((await run(`get app/ --prefix --at ${time}`)).stdout, "app/a\t2\napp/old\t0\n");
    assert.equal(
      (await run(`diff --rev ${good} --keys`)).stdout,
      "REMOVED\tapp/a\nADDED\tapp/new\nREMOVED\tapp/old\n",
    );
    assert.match((await run("log --by alice", 2)).stderr, /have no authors/);
    assert.match((await run("get app/a --at 1h", 8)).stderr, /before the recorded changes/);
    const undone = await run(`undo ${deleted} --yes`);
    assert.match(undone.stdout + undone.stderr, /metastore undo .*--changes /);
    await run(`undo ${created} --yes`);
    assert.equal((await run("get app/ --prefix")).stdout, "app/a\t2\napp/old\t0\n");
    await run(`rollback app/a --rev ${good - 1} --yes`);
    assert.equal((await client.get("app/a"))?.string(), "1");
    assert.deepEqual(
      [path, ...files().slice(0, 1)].map((each) => statSync(each).mode & 0o777),
      [0o700, 0o600],
    );
    assert.equal(await recorder.program.kill("SIGTERM"), 0);
  });

  it("lets export and blame read a compacted state, and needs no directory for the present", async () => {
    await startRecorder();
    const good = await put("app/a", "good");
    await put("app/a", "bad");
    await recordAndCompact();
    assert.match((await run(`export app/ --rev ${good} --format env`)).stdout, /^a=good$/m);

    const env = { XDG_CONFIG_HOME: temporaryFolder() };
    await metastore(["context", "add", "etcd", "--endpoints", etcd.endpoint, "--changes", path], { env });
    const { stdout, stderr } = await metastore(["blame", "--rev", `${good}`, "--context", "etcd"], { env });
    assert.match(stdout.toString(), new RegExp(`^app/a\\t${good}\\t`), stderr);

    assert.match((await run(`blame --rev ${good}`)).stdout, new RegExp(`^app/a\\t${good}\\t`));

    const elsewhere = ["--endpoints", etcd.endpoint, "--changes", join(path, "missing")];
    assert.match((await run("export app/ --format env", 0, elsewhere)).stdout, /^a=bad$/m);
  });

  it("does not bring a mistake back if a command is repeated after its relative period has moved", async () => {
    await startRecorder();
    const good = [await put("a", "good"), await put("b", "good")].at(-1);
    const bad = [await put("a", "BAD"), await put("b", "BAD")].at(-1);
    await recorder.caughtUp();
    await run(`undo --all a --rev ${good}.. --yes`);
    await run(`rollback b --rev ${good} --yes`);
    await recorder.caughtUp();
    // The revisions stand for the time that passes.
    const { stderr } = await run(`undo ${bad}.. a --since 10m --yes`, 2);
    assert.match(stderr, /--since 10m could bring back changes/);
    assert.match((await run(`rollback b --rev ${bad} --dry-run`)).stderr, /can bring back changes/);
    assert.match((await run(`rollback a --rev ${bad} --dry-run`)).stderr, /can bring back changes/);
    await run(`undo ${good}.. a --yes`);
    const next = await put("a", "BAD again");
    await recorder.caughtUp();
    const printed = await run(`undo ${next}.. a --since 10m --yes`, 2);
    assert.equal((await client.get("a"))?.string(), "BAD again");
    await run(/to write this plan, run: metastore (.*)/.exec(printed.stderr)![1]!, 0, []);
    assert.equal((await client.get("a"))?.string(), "good");
  });

  it("does not bring a mistake back if the command is repeated with another home directory, as in a new pod", async () => {
    await startRecorder();
    await put("a", "good");
    const bad = await put("a", "BAD");
    await recorder.caughtUp();
    const undoFrom = (revision: number, time = "") =>
      metastore(`undo ${revision}..${time} --yes --endpoints ${etcd.endpoint} --changes ${path}`.split(" "), {
        env: { XDG_STATE_HOME: temporaryFolder() },
      });
    assert.equal((await undoFrom(bad)).exitCode, 0);
    await recorder.caughtUp();
    assert.match((await undoFrom(bad + 1, " --since 10m")).stderr, /--since 10m could bring back changes/);
    assert.equal((await client.get("a"))?.string(), "good");
  });

  it("does not bring a mistake back if its undo was run without the recorder's directory", async () => {
    await startRecorder();
    await put("a", "good");
    const bad = await put("a", "BAD");
    const env = { XDG_STATE_HOME: temporaryFolder() };
    const undo = (words: string) =>
      metastore(`undo ${words} --yes --endpoints ${etcd.endpoint}`.split(" "), { env });
    assert.equal((await undo(`${bad}`)).exitCode, 0);
    await recorder.caughtUp();
    const { stderr } = await undo(`${bad + 1}.. --since 10m --changes ${path}`);
    assert.match(stderr, /--since 10m could bring back changes/);
    assert.equal((await client.get("a"))?.string(), "good");
  });

  it("does not bring a mistake back if its undo was run without the context's namespace", async () => {
    await startRecorder();
    await put("app/a", "good");
    const bad = await put("app/a", "BAD");
    await run(`undo ${bad} --yes`);
    await recorder.caughtUp();
    const config = ["--config", join(temporaryFolder(), "config.yaml")];
    await run(
      `context add app --use --endpoints ${etcd.endpoint} --changes ${path} --namespace app/`,
      0,
      config,
    );
    assert.match(
      (await run(`undo ${bad + 1}.. --since 10m --yes`, 2, config)).stderr,
      /could bring back changes/,
    );
  });

  for (const writer of ["the killed command", "resume", "resume after a gap"]) {
    it(`does not bring a mistake back if a killed undo is repeated, and ${writer} has written its keys`, async () => {
      await startRecorder();
      await put("a", "good");
      const deletion = (await client.kv.delete("a")).header.revision;
      await recorder.caughtUp();
      const isResumed = writer.startsWith("resume");
      const env = await killAtFirstWrite(`undo ${deletion}.. --yes`, { isApplied: !isResumed });
      if (writer.endsWith("gap")) {
        await recorder.program.kill();
        for (const value of "123") await put("b", value);
        await compact();
        await startRecorder();
      }
      const unrelated = await put("b", "1");
      if (isResumed) {
        const { plans } = JSON.parse((await metastore(["resume", "--json"], { env })).stdout.toString());
        await run(`resume ${plans[0].path} --force`, 0, ["--endpoints", etcd.endpoint]);
      }
      await recordAndCompact();
      const moved = isResumed ? unrelated : deletion + 1;
      assert.match((await run(`undo ${moved}.. a --since 10m --yes`, 2)).stderr, /could bring back changes/);
      assert.equal((await client.get("a"))?.string(), "good");
      await run(`undo ${await put("a", "another mistake")}.. a --yes`);
      assert.equal((await client.get("a"))?.string(), "good");
    });
  }

  it("remembers an undo although a later undo of its key has written nothing", async () => {
    await startRecorder();
    await put("a", "good");
    const bad = await put("a", "BAD");
    await run(`undo ${bad} --yes`);
    await put("a", "BAD again");
    await killAtFirstWrite(`undo ${bad}.. --yes`, { isApplied: false });
    await put("b", "1");
    assert.match((await run(`undo ${bad + 1}.. --since 10m --yes`, 2)).stderr, /could bring back changes/);
  });

  it("remembers each of several concurrent undos", async () => {
    await startRecorder();
    const keys = [..."abcdefgh"];
    for (const key of keys) await put(key, "BAD");
    const moved = await put("z", "1");
    await recorder.caughtUp();
    await Promise.all(keys.map((key) => run(`undo 2.. ${key} --yes`)));
    const repeated = await Promise.all(keys.map((key) => run(`undo ${moved}.. ${key} --since 10m --yes`, 2)));
    for (const { stderr } of repeated) assert.match(stderr, /could bring back changes/);
  });

  it("remembers its excluded prefixes until the flag is empty", async () => {
    await startRecorder("--change-log-exclude", "a/");
    await recorder.program.kill();
    await startRecorder();
    await put("a/1", "excluded");
    await recordAndCompact();
    await recorder.program.kill();
    await startRecorder("--change-log-exclude", "");
    await put("a/2", "kept");
    await put("b", "later");
    await recordAndCompact();
    await recorder.program.kill();
    const changes = await Promise.all(files().map((file) => readChangeFile(new NodeFs(), file)));
    assert.deepEqual(new Set(changes.flat().map(({ record }) => record.key)), new Set(["a/2", "b"]));
  });

  it("notices a repeated rollback of keys that the recorder excludes", async () => {
    await startRecorder("--change-log-exclude", "a/");
    const good = await put("a/1", "good");
    const bad = await put("a/1", "BAD");
    await run(`rollback a/1 --rev ${good} --yes`);
    const restored = await put("b", "1");
    await recorder.caughtUp();
    assert.match((await run(`rollback a/1 --rev ${bad} --dry-run`)).stderr, /can bring back changes/);
    await put("a/1", "another mistake");
    assert.doesNotMatch((await run(`rollback a/1 --rev ${restored} --yes`)).stderr, /bring back/);
  });

  it("does not warn about a rollback of one key to before the whole of an undone mistake", async () => {
    await startRecorder();
    const good = await put("b", "good");
    await run(`undo ${await put("a", "BAD")}..${await put("b", "BAD")} --yes`);
    await put("b", "BAD again");
    assert.doesNotMatch((await run(`rollback b --rev ${good} --yes`)).stderr, /bring back/);
  });

  it("lets the recorder's user read the undos of root, whatever the umask", async () => {
    await startRecorder();
    const umask = process.umask(0o077);
    try {
      await run(`undo ${await put("a", "BAD")} --yes`);
    } finally {
      process.umask(umask);
    }
    assert.deepEqual(
      files(".undo").map((file) => statSync(file).mode & 0o777),
      [0o644],
    );
  });

  it("warns if it cannot remember an undo", async () => {
    await startRecorder();
    const bad = await put("a", "BAD");
    // Permissions would not stop root.
    const undo = (words: string) =>
      shell(`ulimit -f 0; metastore undo ${words} --yes --endpoints ${etcd.endpoint} --changes ${path}`);
    assert.match((await undo(`${bad}`)).stderr, /Failed to remember this undo/);
    assert.equal(await client.get("a"), undefined);
  });

  it("remembers only the last 1,000 undos, and ignores a record that a crash has left empty", async () => {
    await startRecorder();
    await run(`undo ${await put("a", "BAD")} --yes`);
    for (const file of files(".undo"))
      for (let count = 0; count < 1_000; count++) writeFileSync(`${file}${count}.undo`, "");
    const bad = await put("b", "BAD");
    await run(`undo ${bad} --yes`);
    assert.equal(files(".undo").length, 1_000);
    assert.match((await run(`undo ${bad + 1}.. --since 10m --yes`, 2)).stderr, /could bring back changes/);
  });

  it("names a change that was made before --until and received after it", async () => {
    await startRecorder();
    await put("a", "1");
    await recorder.caughtUp();
    await put("b", "1");
    await recordAndCompact();
    const [{ time }] = JSON.parse((await run("history b --json")).stdout).changes;
    const { stderr } = await run(
      `undo --all --since 2000-01-01 --until ${new Date(Date.parse(time) - 1).toISOString()} --yes`,
    );
    assert.match(stderr, /Not included: .* before --until.*created b/s);
    await run(`${/To undo those too: metastore (.*)/.exec(stderr)![1]} --yes`, 0, []);
    assert.equal(await client.get("b"), undefined);
  });

  for (const state of ["is still stopped", "has caught up", "has caught up after a compaction"]) {
    it(`writes nothing for a time in an outage of the recorder, which ${state}`, async () => {
      await startRecorder("--change-log-exclude", "leases/");
      await put("a", "old");
      await recorder.caughtUp();
      await recorder.program.kill();
      for (const value of "12") await put("leases/x", value);
      if (state.endsWith("compaction")) await compact();
      await put("a", "good");
      const time = await timeBetweenChanges();
      const bad = await put("b", "BAD");
      if (state !== "is still stopped") await startRecorder("--change-log-exclude", "leases/");
      for (const words of [
        `undo --all a b --since ${time} --skip-gaps`,
        `undo --all a b --since 1h --until ${time} --skip-gaps`,
        `rollback a --at ${time}`,
      ])
        assert.match((await run(`${words} --yes`, 8)).stderr, /the recorder was stopped or behind.*--rev/s);
      await run(`undo --all a b --rev ${bad}.. --yes`);
      assert.deepEqual([(await client.get("a"))?.string(), await client.get("b")], ["good", undefined]);
    });
  }

  it("accepts a time before a restart of the recorder, during which only other keys were written", async () => {
    await startRecorder();
    await put("a", "good");
    await recorder.caughtUp();
    const time = await timeBetweenChanges();
    await recorder.program.kill();
    await put("other", "1");
    await startRecorder();
    await put("a", "BAD");
    await run(`rollback a --at ${time} --dry-run`);
    await run(`undo --all a --since ${time} --yes`);
    assert.equal((await client.get("a"))?.string(), "good");
  });

  it("undoes a period whose first change the recorder has not saved yet", async () => {
    await startRecorder();
    await put("a", "good");
    await recorder.caughtUp();
    const time = await timeBetweenChanges();
    await put("a", "BAD");
    await run(`undo --all --since ${time} --yes`);
    assert.equal((await client.get("a"))?.string(), "good");
  });

  it("makes log and undo say that the recorder is behind or stopped, and only then", async () => {
    await startRecorder();
    const recorded = await put("a", "1");
    await recorder.caughtUp();
    assert.doesNotMatch((await run("log")).stderr, /recorder/);

    recorder.program.process.kill("SIGSTOP");
    const latest = await put("a", "2");
    const extent = `: its files end at revision ${recorded} .* etcd is at ${latest}`;
    await until(
      async () => new RegExp(`recorder is behind${extent}`).test((await run("log")).stderr),
      () => "log says that the recorder is behind",
    );

    await recorder.program.kill();
    for (const command of ["log", `undo ${latest} --yes`])
      assert.match((await run(command)).stderr, new RegExp(`recorder is not running.*${extent}`));
  });

  for (const isApplied of [false, true]) {
    it(`resumes after a compaction if the transaction in flight was ${isApplied ? "" : "not "}applied`, async () => {
      await startRecorder();
      const spillFile = new SpillFile();
      const plan = new Plan(spillFile, await readBase(client, Buffer.from("a")));
      for (const key of ["b", "a", "c"])
        plan.addStep({ key, action: "create", after: "1", modRevision: 0 } as Step);
      const journal = new Journal(plan);
      const file = PlanFile.create(journal, { command: "undo", note: "undo", namespace: "" }, spillFile)!;
      try {
        journal.record({ sent: { indexes: [0, 1], since: plan.base.revision } });
        file.close();
        if (isApplied) {
          await client.txn({ then: [op.put("b", "1"), op.put("a", "1")] });
          await client.delete("a");
        }
        for (const value of ["1", "2"]) await put("other", value);
        await recordAndCompact();
        await run(`resume ${file.path}`);
        const { kvs } = await client.kv.range(prefix(""));
        assert.deepEqual(
          kvs.map((kv) => kv.keyString()),
          [...(isApplied ? [] : ["a"]), "b", "c", "other"],
        );
      } finally {
        file.remove();
        spillFile.close();
      }
    });
  }

  it("says how to erase recorded values if compact is asked to forget them", async () => {
    await put("a", "secret");
    const { stderr } = await run("compact now --forget", 1, ["--endpoints", etcd.endpoint]);
    assert.match(stderr, /nothing was erased.*delete its directory/s);
  });

  it("keeps the mode of an existing directory, which other users may need, and makes its own folder private", async () => {
    mkdirSync(path);
    chmodSync(path, 0o755);
    await startRecorder();
    assert.deepEqual(
      [path, ...recorder.folders].map((each) => statSync(each).mode & 0o777),
      [0o755, 0o700],
    );
  });

  it("marks the times of a catch-up, and reports a gap only for what etcd has compacted", async () => {
    await startRecorder();
    await put("a", "on time");
    await recorder.caughtUp();
    await recorder.program.kill();
    await put("a", "lost");
    await put("a", "lost too");
    await compact();
    await put("a", "late");
    await startRecorder();
    await recordAndCompact();
    const changes = (await historyOf("a", 8)).map(({ value, isTimeUpperBound }) => [value, isTimeUpperBound]);
    assert.deepEqual(changes, [
      ["late", true],
      ["lost too", undefined],
      ["on time", undefined],
    ]);
    assert.match((await run("log --rev 5")).stdout, /^5\.\w+\tno later than 2/);
    assert.match((await run("undo 2..5 --yes", 8)).stderr, /revisions 3 to 4/);
    await run("get a --rev 2", 8);
    assert.equal(await recorder.metric("gaps"), 1);
  });

  it("lets log and history succeed if they reach their limit with changes that are newer than a gap", async () => {
    await startRecorder();
    await recorder.program.kill();
    for (const key of ["lost", "lost too"]) await put(key, "1");
    await compact();
    await startRecorder();
    await put("a", "1");
    await recordAndCompact();
    for (const command of ["log a", "log a --keys", "history a"]) {
      await run(`${command} --limit 1`);
      await run(`${command} --limit 2`, 8);
    }
  });

  it("records a gap for a change whose previous value etcd has compacted", async () => {
    await startRecorder();
    await put("a", "1");
    await recorder.caughtUp();
    await recorder.program.kill();
    await put("a", "2");
    await compact();
    await startRecorder();
    assert.match(recorder.program.stderr, /has a gap.*"from":3,"to":3.*previous values/);
  });

  it("continues the run of a busy key in the unrecorded revisions, and after a restart", async () => {
    let to = 0;
    const beat = async (count: number) => {
      for (let i = 0; i < count; i++) to = await put("beat", String(i));
    };
    const overwriteCounts = async () => {
      const past = await RecordedPast.open(path, client);
      const counts: number[] = [];
      for await (const { changes } of past.changePages({
        ranges: [prefix("beat")],
        from: 1,
        to,
        skipsRoutine: true,
      }))
        counts.push(...changes.map(({ record }) => overwriteCountOf(record.streak)));
      return counts.slice(0, 3);
    };
    await startRecorder();
    await beat(15).then(recordAndCompact);
    await recorder.program.kill();
    await beat(5);
    assert.deepEqual(await overwriteCounts(), [19, 10, 9]);
    await startRecorder();
    await beat(5).then(recordAndCompact);
    assert.deepEqual(await overwriteCounts(), [24, 10, 9]);
  });

  it("reports lost and corrupt files as gaps, and leaves the directory as it is", async () => {
    await startRecorder();
    for (const value of ["1", "2", "3"]) await put("a", value).then(recordAndCompact);
    await recorder.program.kill();
    const [lost = "", corrupt = ""] = files();
    rmSync(lost);
    writeFileSync(corrupt, readFileSync(corrupt).fill(0xff, 0, 4));
    writeFileSync(`${lost}.tmp`, "");
    assert.match((await run("log --keys", 8)).stderr, /revisions 2 to 3/);
    const past = await RecordedPast.open(path, client);
    const query = { ranges: [prefix("a")], from: 1, to: 4, hasPrevious: true, isOldestFirst: true };
    const gapEnds: number[] = [];
    await put("b", "1").then(compact);
    for await (const { gap } of past.changePages(query)) if (gap) gapEnds.push(gap.to);
    assert.equal(gapEnds.at(-1), 3, "a gap ends where the next file starts");
    for (const kept of [corrupt, `${lost}.tmp`]) statSync(kept);
  });

  it("starts a new timeline if a cluster with the same ID has another past", async () => {
    await startRecorder();
    await put("a", "old");
    await recorder.caughtUp();
    await recorder.program.kill();
    await etcd.kill();
    rmSync(join(etcd.folder, "data"), { recursive: true });
    etcd.spawn();
    await etcd.ready(60_000);
    for (const value of ["other 1", "other 2"]) await put("a", value);
    assert.match((await run("log", 1)).stderr, /from another cluster, or from before a restore/);
    await startRecorder();
    await put("a", "new");
    await recordAndCompact();
    assert.equal(recorder.folders.length, 2);
    assert.deepEqual(await valuesOf("a"), ["new", "other 2"]);
  });

  it("finds another past behind later changes that prove nothing, after a compaction", async () => {
    await put("quiet", "old");
    await startRecorder();
    await put("quiet", "lost");
    await recorder.caughtUp();
    await put("busy", "1");
    await recorder.caughtUp();
    await recorder.program.kill();
    await etcd.kill();
    rmSync(join(etcd.folder, "data"), { recursive: true });
    etcd.spawn();
    await etcd.ready(60_000);
    for (const key of ["quiet", "other", "other", "busy", "busy"]) await put(key, "old");
    await compact();
    assert.match((await run("log", 1)).stderr, /does not have the recorded change of revision 3/);
  });

  it("does not undo a namespace's deletion unasked if a later one may be in a gap", async () => {
    const key = "/registry/namespaces/shop";
    const createAndDelete = async () => {
      await put(key, '{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"1"}}');
      await put(
        key,
        '{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"1","deletionTimestamp":"2027"}}',
      );
      await client.delete(key);
    };
    await startRecorder();
    await createAndDelete();
    await recorder.caughtUp();
    await recorder.program.kill();
    await createAndDelete();
    await put("later", "1").then(compact);
    assert.match((await run("undo --kubernetes-namespace shop --yes", 8)).stderr, /--skip-gaps/);
    assert.equal(await client.get(key), undefined);
    await run("undo --kubernetes-namespace shop --yes --skip-gaps --controllers-stopped");
  });

  it("costs etcd little CPU time for a deletion of 25,000 small keys, and stays within 150 MiB", async function () {
    skipIf(this, process.platform !== "linux" && "the CPU time is read from /proc");
    for (let first = 0; first < 25_000; first += 125)
      await client.txn({
        then: Array.from({ length: 125 }, (_, i) => op.put(`k/${first + i}`, "v".repeat(250))),
      });
    await startRecorder();
    const startCpuMs = usageOf(etcd.pid).cpuMs;
    await client.kv.delete(prefix("k/"));
    await recorder.caughtUp();
    // Dividing this response into fragments takes etcd over 10 s.
    assert.ok(usageOf(etcd.pid).cpuMs - startCpuMs < 4_000);
    const peakBytes = recorder.usage().residentBytesMax;
    assert.ok(peakBytes <= 150 * MIB, `the peak is ${peakBytes / MIB} MiB`);
  });

  it("rejects a second recorder in the same directory", async () => {
    await startRecorder();
    assert.match((await run(`record ${path}`, 2, ["--endpoints", etcd.endpoint])).stderr, /held by process/);
  });

  it("applies the directory and the namespace of a context, and the excluded prefixes", async () => {
    await startRecorder("--change-log-exclude", "team/noise/");
    for (const key of ["team/a", "team/noise/b", "a", "team/a"]) await put(key, key);
    await recordAndCompact();
    const config = ["--config", join(etcd.folder, "contexts.yaml")];
    await run(
      `context add c --use --namespace team/ --endpoints ${etcd.endpoint} --changes ${path}`,
      0,
      config,
    );
    const { stdout, stderr } = await run("log --keys", 0, config);
    assert.match(stdout, /^5\t.*changed a\n2\t.*created a\n$/);
    assert.match(stderr, /"noise\/" are left out/);
    assert.equal((await run("get a --rev 2", 0, config)).stdout, "team/a");
  });

  it("deletes expired files, which moves the start of the history and is no gap", async () => {
    await startRecorder("--change-log-retention", "3s");
    await put("a", "1");
    await put("a", "2").then(recordAndCompact);
    await until(() => files().length === 0);
    assert.match((await run("log")).stderr, /before revision 3 .*is no longer kept/);
    assert.equal(await recorder.metric("gaps"), 0);
    assert.equal((await run("get a --at 1s")).stdout, "2");
  });

  it("reports the files that it deletes at its size limit as a gap", async () => {
    await startRecorder("--change-log-max-size", "100");
    await put("a", "1").then(recordAndCompact);
    await put("a", "2").then(recordAndCompact);
    await put("a", "3").then(recordAndCompact);
    await until(() => files().length === 1);
    assert.equal(await recorder.metric("gaps"), 1);
    await run("log", 8);
    await run("undo 4 --yes");
  });

  it("records a deletion of 120 MiB in one revision with at most 150 MiB of memory", async function () {
    skipIf(this, process.platform !== "linux" && "the peak memory is read from /proc");
    const count = 30_000;
    for (let first = 0; first < count; first += 125)
      await client.txn({
        then: Array.from({ length: 125 }, (_, i) => op.put(`k/${first + i}`, `${i}`.padEnd(4_200))),
      });
    await startRecorder();
    const { revision } = (await client.kv.delete(prefix("k/"))).header;
    await recordAndCompact();
    const peakBytes = recorder.usage().residentBytesMax;
    assert.ok(peakBytes <= 150 * MIB, `the peak is ${peakBytes / MIB} MiB`);
    const [set] = (await run(`log --rev ${revision} -o jsonl`)).stdout.split("\n");
    assert.equal(JSON.parse(String(set)).counts.deleted, count);
  });
});
