/** Tests `bench` with real processes, and its load generator with requests that the test controls. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { allKeys, type MetaStoreClient } from "../../../src/client/index.ts";
import { reportRecord, runLoad } from "../../../src/commands/bench.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { cleanUp, metastore, startCli } from "../support/cli-process.ts";

describe("The load generator 'metastore bench'", function () {
  this.timeout(180_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;

  before(async () => {
    cluster = await startCluster();
    client = cluster.connect({ timeoutMs: 60_000 });
    await client.put("/metastore-bench/0", "not the benchmark's");
  });
  after(async () => {
    await cluster.close();
    cleanUp();
  });

  const command = (...args: string[]) => [
    "bench",
    ...args,
    `--endpoints=${cluster.endpoints}`,
    "--timeout=1m",
  ];
  const keys = async () => (await client.kv.range(allKeys)).kvs;

  async function assertNothingLeft(): Promise<void> {
    assert.deepEqual(
      (await keys()).map((kv) => kv.keyString()),
      ["/metastore-bench/0"],
    );
    assert.deepEqual(await client.leases.list(), []);
  }

  /** Starts a long benchmark, and waits until it has sent measured requests. */
  async function startLong() {
    const cli = await startCli(command("put", "--duration=5m", "--clients=2", "--rate=50"));
    await until(async () => (await keys()).some(({ version }) => version > 2));
    return cli;
  }

  it("counts every request of put, get and watch in the histogram, and removes its keys", async () => {
    const runs = ["put", "get", "watch"].map((workload) =>
      metastore(command(workload, "--total=50", "--json")),
    );
    for (const { stdout, stderr, exitCode } of await Promise.all(runs)) {
      assert.equal(exitCode, 0, stderr);
      const report: ReturnType<typeof reportRecord> = JSON.parse(stdout.toString());
      const counted = report.histogram.reduce((sum, { count }) => sum + count, 0);
      assert.deepEqual([report.succeeded, report.failed, counted], [50, 0, 50]);
    }
    await assertNothingLeft();
  });

  it("prints the results so far and removes its keys on Ctrl-C", async () => {
    const cli = await startLong();
    assert.equal(await cli.kill("SIGINT"), 130);
    assert.match(cli.output, /requests succeeded and 0 failed/);
    await assertNothingLeft();
  });

  it("leaves no keys once its lease has expired after kill -9", async () => {
    await (await startLong()).kill("SIGKILL");
    await cluster.advanceLeaseTime(31_000);
    await assertNothingLeft();
  });

  it("fails and revokes its lease if the value is too large for the server", async () => {
    const { exitCode, stderr } = await metastore(command("put", "--clients=1", "--value-size=1600000"));
    assert.notEqual(exitCode, 0);
    assert.match(stderr, /large/);
    await assertNothingLeft();
  });

  const signal = new AbortController().signal;

  it("counts failed requests by error, and leaves them out of the latencies", async () => {
    const load = { clients: 3, total: 10, durationMs: Infinity, rate: undefined };
    const request = async (_: number, index: number) => assert.ok(index >= 4, "rejected");
    const { succeeded, failed, errors } = reportRecord(await runLoad(load, request, signal, () => undefined));
    assert.deepEqual([succeeded, failed, errors], [6, 4, [{ message: "rejected", count: 4 }]]);
  });

  it("includes the time that requests wait behind a stalled request in their latency if a fixed rate is set", async () => {
    const load = { clients: 1, total: 20, durationMs: Infinity, rate: 1_000 };
    const request = async (_: number, index: number) => index === 0 && sleep(100);
    const { latencyMs } = reportRecord(await runLoad(load, request, signal, () => undefined));
    assert.ok(latencyMs!.min > 70, JSON.stringify(latencyMs));
  });

  it("reports the scheduled requests that it could not send within the duration", async () => {
    const load = { clients: 1, total: Infinity, durationMs: 50, rate: 1_000 };
    const { succeeded, unsent } = reportRecord(
      await runLoad(
        load,
        () => sleep(60),
        signal,
        () => undefined,
      ),
    );
    assert.ok(succeeded <= 1);
    assert.equal(succeeded + unsent, 50);
  });
});
