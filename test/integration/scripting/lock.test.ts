import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { findProgram } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import type { Program } from "../../support/harness/program.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";
import { cliCommand, killBackground, linesOf, startInBackground } from "./support.ts";

/**
 * Starts a critical section. The kernel holds the file lock until every process that has inherited descriptor 9
 * has exited, so "overlap" is logged if any process of an earlier holder is left.
 */
const enter = 'exec 9>>guard; flock -n 9 || echo overlap >>log; echo "$METASTORE_FENCE" >>log';
/** Logs SIGTERM, and leaves processes that only SIGKILL ends, one of them in another process group. */
const stubborn = `${enter}; trap '' TERM; sleep 60 >&- 2>&- & set -m; sleep 60 >&- 2>&- & set +m
trap 'echo TERM >>signals' TERM; echo running; exec >&- 2>&-; for _ in $(seq 60); do sleep 1 & wait $!; done`;

describe("metastore lock -- COMMAND (runs a command while holding a lock)", function () {
  this.timeout(90_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let cli: string[];
  let env: Record<string, string>;

  before(async function () {
    skipIf(this, findProgram("flock") === undefined && "flock is not on the PATH");
    cli = await cliCommand();
    cluster = await startCluster({ members: 3 });
    client = cluster.connect();
    env = { METASTORE_ENDPOINTS: cluster.endpoints.join(",") };
  });
  afterEach(killBackground);
  after(async () => {
    await cluster?.close();
    cleanUp();
  });

  const lock = (folder: string, flags: string[], script: string): Program =>
    startInBackground([...cli, "lock", ...flags, "--", "bash", "-c", script], env, folder);
  const contenders = async (name: string): Promise<number> =>
    (await client.kv.range(prefix(`${name}/`))).count;

  function assertTookTurns(folder: string, count: number): void {
    const log = linesOf(join(folder, "log"));
    assert.ok(!log.includes("overlap"), `two commands overlapped: ${log}`);
    assert.equal(log.length, count);
    for (const [index, fence] of log.entries())
      assert.ok(Number(fence) > Number(log[index - 1] ?? 0), `${log}`);
  }

  it("runs five competing commands one at a time, even if the first holder is partitioned and the others leave child processes", async () => {
    const folder = temporaryFolder();
    const leader = await cluster.leader();
    const follower = cluster.members.find((member) => member !== leader)!;
    const first = lock(folder, ["five", "--ttl=4", `--endpoints=${follower.endpoint}`], stubborn);
    await first.prints("running", "stdout");
    const others = [1, 2, 3, 4].map(() =>
      lock(folder, ["five", `--endpoints=${leader.endpoint}`], `${enter}; sleep 60 >&- 2>&- &`),
    );
    await until(async () => first.process.exitCode !== null || (await contenders("five")) === 5);
    await follower.isolate();
    try {
      assert.deepEqual(await Promise.all(others.map(({ exited }) => exited)), [0, 0, 0, 0]);
      assertTookTurns(folder, 5);
      assert.equal(await first.exited, 11);
    } finally {
      await follower.heal();
    }
    assert.match(first.stderr, /the lock is no longer held: .*; the command was terminated by SIGKILL/);
    assert.deepEqual(linesOf(join(folder, "signals")), ["TERM"]);
  });

  it("terminates the command before the lock passes on if the CLI's process group is killed or stopped", async () => {
    const scenario = async (signal: "SIGKILL" | "SIGSTOP"): Promise<Program> => {
      const folder = temporaryFolder();
      const first = lock(folder, [signal, "--ttl=4"], stubborn);
      await first.prints("running", "stdout");
      process.kill(-first.process.pid!, signal);
      assert.equal(await lock(folder, [signal], enter).exited, 0);
      assertTookTurns(folder, 2);
      assert.deepEqual(linesOf(join(folder, "signals")), ["TERM"]);
      return first;
    };
    const [stopped] = await Promise.all([scenario("SIGSTOP"), scenario("SIGKILL")]);
    stopped.process.kill("SIGCONT");
    assert.equal(await stopped.exited, 11);
  });

  it("sends no second SIGTERM if the CLI resumes after the watchdog has sent one", async () => {
    const folder = temporaryFolder();
    const holder = lock(folder, ["late", "--ttl=4"], stubborn);
    await holder.prints("running", "stdout");
    holder.process.kill("SIGSTOP");
    await until(() => existsSync(join(folder, "signals")));
    holder.process.kill("SIGCONT");
    assert.equal(await holder.exited, 11);
    assert.deepEqual(linesOf(join(folder, "signals")), ["TERM"]);
  });

  it("exits with code 11 and terminates the command if another client deletes the key", async () => {
    const holder = lock(temporaryFolder(), ["deleted"], 'echo "$ETCD_LOCK_KEY $ETCD_LOCK_REV"; sleep 60');
    await holder.prints("\n", "stdout");
    const { previous } = await client.kv.delete(prefix("deleted/"), { previous: true });
    assert.equal(await holder.exited, 11);
    assert.equal(holder.stdout, `${previous[0]!.keyString()} ${previous[0]!.createRevision}\n`);
  });

  it("passes on stdin, signals and the exit code, and holds the lock while the command cleans up", async () => {
    const script = `trap 'echo usr1' USR1; trap 'echo cleaning; read -r code; exit $code' TERM
echo running; while :; do sleep 60 & wait $!; done`;
    const holder = lock(temporaryFolder(), ["signals"], script);
    await holder.prints("running", "stdout");
    holder.process.kill("SIGUSR1");
    await holder.prints("usr1", "stdout");
    holder.process.kill("SIGTERM");
    await holder.prints("cleaning", "stdout");
    assert.equal(await contenders("signals"), 1);
    holder.process.stdin!.write("42\n");
    assert.equal(await holder.exited, 42);
    assert.equal(await contenders("signals"), 0);
  });

  it("does not run the command, and leaves the queue, if --wait passes or the wait is interrupted", async () => {
    const held = await client.lock("taken");
    const interrupted = lock(temporaryFolder(), ["taken"], "echo ran");
    await until(async () => (await contenders("taken")) === 2);
    const late = lock(temporaryFolder(), ["taken", "--wait=50ms"], "echo ran");
    interrupted.process.kill("SIGINT");
    assert.deepEqual([await late.exited, await interrupted.exited], [6, 130]);
    assert.equal(late.stdout + interrupted.stdout, "");
    assert.equal(await contenders("taken"), 1);
    await held.release();
  });

  it("names the holder of a lock that is taken, or the plain key that is in the way", async () => {
    await using held = await cluster.connect({ author: "nightly-job" }).lock("named");
    await client.put("plain/setting", "1");
    const [late, blocked] = ["named", "plain"].map((name) =>
      lock(temporaryFolder(), [name, "--wait=0"], ":"),
    );
    assert.deepEqual([await late!.exited, await blocked!.exited], [6, 6]);
    assert.match(late!.stderr, new RegExp(`is taken; it is held by nightly-job .* since .*key ${held.key}`));
    assert.match(blocked!.stderr, /the key plain\/setting, which has no lease/);
  });

  it("exits with code 127 and releases the lock if the command does not exist", async () => {
    const holder = startInBackground([...cli, "lock", "missing", "--", "./missing"], env, temporaryFolder());
    assert.equal(await holder.exited, 127);
    assert.match(holder.stderr, /cannot run "\.\/missing": not found/);
    assert.equal(await contenders("missing"), 0);
  });

  it("does not let the command read the following lines of a batch", async () => {
    const batch = startInBackground([...cli, "batch"], env, temporaryFolder());
    batch.process.stdin!.write("lock batch -- sh -c 'cat; echo finished'\n");
    await batch.prints("finished", "stdout");
    batch.process.stdin!.end("put after-lock 1\n");
    assert.deepEqual([await batch.exited, batch.stdout], [0, "finished\nOK\n"]);
  });

  it("lets the command use /dev/tty, passes on Ctrl-C, and terminates the background processes", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const folder = temporaryFolder();
    const script = `cd "${folder}"; ${enter}; (trap '' HUP INT; sleep 60 &)
echo name?; read -r name </dev/tty; echo "hello $name"; exec sleep 60`;
    const terminal = PseudoTerminal.run([...cli, "lock", "tty", "--", "bash", "-c", script], { env });
    try {
      await terminal.shows("name?");
      terminal.type("world\n");
      await terminal.shows("hello world");
      terminal.type("\x03");
      assert.equal((await terminal.end()).code, -2);
    } finally {
      terminal.kill();
    }
    assert.equal(await lock(folder, ["tty", "--wait=0"], enter).exited, 0);
    assertTookTurns(folder, 2);
  });
});
