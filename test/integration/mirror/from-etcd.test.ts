/** Migrates from a busy etcd with real `mirror` processes. METASTORE_FULL=1 uses 100,000 keys. */

import assert from "node:assert/strict";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { runLoad } from "../../../src/commands/bench.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, metastore, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";
import { contents } from "./support.ts";

const KEYS = process.env["METASTORE_FULL"] === "1" ? 100_000 : 3_000;
const WRITES_PER_SECOND = 200;

const keyOf = (index: number): string => `/app/${String(index % KEYS).padStart(6, "0")}`;

/** Overwrites, deletes and creates keys all over the prefix, and rewrites one key very often. */
function write(source: MetaStoreClient, index: number): Promise<unknown> {
  const key = keyOf(index * 7_919);
  if (index % 4 === 0) return source.delete(key);
  return source.put([`${key}/new`, key, "/app/hot"][(index % 4) - 1]!, `write ${index}`);
}

describe("metastore mirror (copies keys to another cluster), from etcd to MetaStore", function () {
  this.timeout(600_000);
  const cleanUps: (() => unknown)[] = [];
  after(async () => {
    for (const each of cleanUps.reverse()) await each();
    cleanUp();
  });

  it(`leaves both clusters equal with ${KEYS} keys and ${WRITES_PER_SECOND} writes a second, despite kills and compactions`, async function () {
    skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
    const etcd = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    cleanUps.push(() => etcd.kill());
    const ours = await startTestServer();
    const source = connect({ endpoints: etcd.endpoint, timeoutMs: 60_000 });
    const destination = connect({ endpoints: ours.endpoint, timeoutMs: 60_000 });
    cleanUps.push(
      () => source.destroy(),
      () => destination.destroy(),
    );
    for (let first = 0; first < KEYS; first += 100) {
      const puts = Array.from({ length: 100 }, (_, i) =>
        op.put(keyOf(first + i), `${first + i}`.padEnd(100, ".")),
      );
      await source.txn({ then: puts });
    }
    const writing = new AbortController();
    cleanUps.push(() => writing.abort());
    const load = { clients: 32, total: Infinity, durationMs: Infinity, rate: WRITES_PER_SECOND };
    const written = runLoad(
      load,
      (_, index) => write(source, index),
      writing.signal,
      () => undefined,
    );
    const command = [
      "mirror",
      "--from",
      etcd.endpoint,
      "--to",
      ours.endpoint,
      "--prefix=/app/",
      "--timeout=1m",
    ];
    const start = async () => {
      await source.kv.compact((await source.put("/other", "")).revision);
      const mirror = await startCli([...command, "--yes", "--output=jsonl"]);
      cleanUps.push(() => mirror.kill("SIGKILL"));
      return mirror;
    };

    const copying = await start();
    await until(
      async () => (await destination.kv.range(prefix("/app/"), { countOnly: true })).count > KEYS / 5,
    );
    await copying.kill("SIGKILL");
    const following = await start();
    await until(() => following.output.includes('"type":"lag"'));
    await following.kill("SIGKILL");
    const last = await start();
    await until(() => last.output.includes('"type":"synced"'));
    assert.ok(JSON.parse(last.output.split("\n")[0]!).created < KEYS / 2, last.output);

    const busy = await metastore([...command, "--verify", "--wait=2m"]);
    assert.equal(busy.exitCode, 0, `${busy.stdout}${busy.stderr}${last.output}`);
    writing.abort();
    const { failed, latencies, elapsedMs } = await written;
    assert.equal(failed, 0);
    const idle = await metastore([...command, "--verify", "--wait=2m"]);
    assert.match(idle.stdout.toString(), /^Equal: \d+ keys/, idle.stderr);
    assert.deepEqual(await contents(destination, "/app/"), await contents(source, "/app/"));
    console.log(
      `      ${latencies.count} writes in ${Math.round(elapsedMs)} ms; ${last.output.trim().split("\n").at(-1)}`,
    );

    const back = await metastore([
      "mirror",
      "--from",
      ours.endpoint,
      "--to",
      etcd.endpoint,
      "--prefix=/",
      "--once",
      "--yes",
      "--timeout=1m",
    ]);
    assert.match(back.stdout.toString(), /0 created, 0 overwritten, 1 deleted/, back.stderr);
  });
});
