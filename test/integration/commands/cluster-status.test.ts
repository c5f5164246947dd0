import assert from "node:assert/strict";
import { clusterVersionKnown } from "../../../src/server/storage/cluster-version.ts";
import { freePort } from "../../support/harness/ports.ts";
import type { Program } from "../../support/harness/program.ts";
import { metastoreCommand } from "../../support/harness/program.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, shell } from "../support/cli-process.ts";
import { play } from "../support/playground.ts";

describe("metastore cluster status with three members", function () {
  this.timeout(60_000);
  let playground: Program;
  let endpoints: string[];
  let pids: number[];
  const run = (args: string[], endpoint = endpoints.join(",")) =>
    metastore(["cluster", "status", ...args], { env: { METASTORE_ENDPOINTS: endpoint } });

  before(async () => {
    const started = await play(3);
    playground = started.playground;
    endpoints = started.ready.endpoints.split(",");
    pids = started.ready.members.map(({ pid }) => pid);
  });
  after(async () => {
    const code = await playground.kill("SIGTERM");
    cleanUp();
    assert.equal(code, 0);
    for (const pid of pids) assert.throws(() => process.kill(pid, 0), { code: "ESRCH" });
  });

  it("discovers all members through one endpoint and reports them healthy, with one leader", async () => {
    const { exitCode, stdout, stderr } = await run(["-o", "json"], endpoints[1]);
    assert.equal(exitCode, 0, stderr);
    const status = JSON.parse(stdout.toString("utf8"));
    assert.deepEqual([status.health, status.voters, status.votersReady], ["healthy", 3, 3]);
    assert.ok(status.members.every(({ healthy }: { healthy: boolean }) => healthy));
    const leaders = status.members.filter(({ role }: { role: string }) => role === "leader");
    assert.deepEqual(
      leaders.map(({ id }: { id: string }) => id),
      [status.leader],
    );
    assert.match(status.clusterId, /^[0-9a-f]+$/);
    assert.equal(status.timeline.reason, "bootstrap");
    for (const member of status.members)
      assert.deepEqual([member.undoOldestRevision, member.changeLogBytes], [1, 0]);
  });

  it("prints one row per member if its output is piped", async () => {
    const { exitCode, stdout } = await run([]);
    assert.equal(exitCode, 0);
    const [head, ...rows] = stdout.toString("utf8").trimEnd().split("\n");
    assert.match(
      head!,
      /^NAME +ID +ENDPOINT +ROLE +HEALTH +TERM +INDEX +APPLIED +LAG +DB SIZE +IN USE +UNDO +CHANGE LOG +FSYNC P99 +METASTORE +ETCD API +CLUSTER +LEVEL$/,
    );
    assert.deepEqual(
      rows.map((row) => row.split(/ +/)[0]),
      ["n1", "n2", "n3"],
    );
  });

  it("shows lag, size, disk latency, undo's reach and the level on a terminal with 80 columns", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires Python");
    const command = metastoreCommand(["cluster", "status", "--once"], await buildCli());
    const { output } = await PseudoTerminal.run(command, {
      env: { METASTORE_ENDPOINTS: endpoints[0]! },
    }).end();
    assert.match(output, /^NAME +ROLE +HEALTH +LAG +DB SIZE +FSYNC P99 +UNDO +LEVEL/);
    assert.doesNotMatch(output, /…/);
    const { members } = JSON.parse((await run(["--once", "-o", "json"])).stdout.toString());
    const leader = members.find(({ role }: { role: string }) => role === "leader");
    assert.equal(leader.clusterLevel, clusterVersionKnown);
  });

  it("prints a JSON document at every interval with --watch, until the program reading its output exits", async () => {
    const { exitCode, stdout } = await shell(
      "metastore cluster status --watch --interval 300ms -o jsonl | head -3",
      { METASTORE_ENDPOINTS: endpoints.join(",") },
    );
    assert.equal(exitCode, 0);
    const lines = stdout.toString("utf8").trim().split("\n");
    assert.equal(lines.length, 3);
    for (const line of lines) assert.equal(JSON.parse(line).members.length, 3);
  });

  it('exits with a usage error for "--tui" without a terminal, for "--interval 10ms", and for "--once --watch"', async () => {
    for (const args of [["--tui"], ["--interval", "10ms"], ["--once", "--watch"]]) {
      assert.equal((await run(args)).exitCode, 2, args.join(" "));
    }
  });

  it("exits with 4 and a reason if no member responds", async () => {
    const { exitCode, stderr } = await run(["--once", "--timeout", "1s"], `127.0.0.1:${await freePort()}`);
    assert.equal(exitCode, 4);
    assert.match(stderr, /refused/);
  });

  it("exits with 9 if a member is down, and reports the member and the reason", async () => {
    process.kill(pids[2]!, "SIGKILL");
    // The member's address refuses connections as soon as its process is gone.
    const { exitCode, stdout, stderr } = await run(["--once", "-o", "json"], endpoints.slice(0, 2).join(","));
    assert.equal(exitCode, 9);
    assert.match(stderr, /^n3 \(127\.0\.0\.1:\d+\): connection refused$/m);
    const status = JSON.parse(stdout.toString("utf8"));
    assert.equal(status.votersReady, 2);
    const [lost] = status.members.filter(({ healthy }: { healthy: boolean }) => !healthy);
    assert.deepEqual([lost.name, lost.health, lost.role], ["n3", "unreachable", "-"]);
  });
});
