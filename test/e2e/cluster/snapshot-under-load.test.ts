import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { RawClient } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { converge } from "./checks/convergence.ts";
import { Cluster, type Member } from "./harness/index.ts";

const MIB = 1_048_576;
const TIMEOUT_MS = 300_000;
const value = randomBytes(MIB / 8);
/** Size of the data set, scaled down from 2 GiB by a factor of 16. The write rate is not scaled down. */
const DATA_MIB = 128;
const LOAD_MIB_PER_SECOND = 10;
const WRITERS = 8;
/** The leader keeps up to twice this many entries (2 MiB) unless it retains its log for a snapshot's receiver. */
const CATCH_UP_ENTRIES = 8;
/** The load compacts after this many writes, so that its history does not fill the quota on a slow machine. */
const WRITES_PER_COMPACTION = 400;

describe("Snapshot catch-up under a steady write load", function () {
  this.timeout(2 * TIMEOUT_MS);

  for (const storage of ["memory", "rocksdb"] as const) {
    it(`sends a follower only one snapshot, even if more entries are written during the transfer than the log normally retains (${storage})`, async function () {
      if (storage === "rocksdb") skipIf(this, rocksSkipReason);
      const folder = mkdtempSync(join(tmpdir(), "metastore-catch-up-"));
      const flags = [`--snapshot-catchup-entries=${CATCH_UP_ENTRIES}`];
      const cluster = await Cluster.start({
        kind: "metastore",
        size: 3,
        folder,
        storage,
        flags,
        electionTimeoutMs: 5_000,
        isProxied: false,
      });
      try {
        const leader = await cluster.waitForLeader(TIMEOUT_MS);
        const follower = cluster.members.find((member) => member !== leader) ?? assert.fail("no follower");
        await follower.kill();
        await fill(leader);
        const { writes, seconds } = await catchUpUnderLoad(leader, follower);
        const writtenMib = (writes * value.length) / MIB;
        console.log(
          `      caught up with ${DATA_MIB} MiB in ${seconds.toFixed(1)} s while ${writtenMib.toFixed(0)} MiB were written`,
        );
        assert.ok(writes > 2 * CATCH_UP_ENTRIES, `only ${writes} writes, which the log keeps in any case`);
        const log = readFileSync(join(follower.folder, "server.log"), "utf8");
        assert.equal(log.match(/applied snapshot/g)?.length, 1, "snapshots that the follower applied");
        await converge(cluster, TIMEOUT_MS);
      } finally {
        await cluster.close();
        rmSync(folder, { recursive: true });
      }
    });
  }
});

async function fill(leader: Member): Promise<void> {
  let keysLeft = (DATA_MIB * MIB) / value.length;
  await runWriters(leader, async (client) => {
    while (keysLeft > 0) await client.put(`data/${keysLeft--}`, value);
  });
}

/** Starts the follower and writes at a steady rate until it has applied all that the leader had a moment earlier. */
async function catchUpUnderLoad(
  leader: Member,
  follower: Member,
): Promise<{ writes: number; seconds: number }> {
  const startMs = performance.now();
  const intervalMs = (1_000 * value.length) / (LOAD_MIB_PER_SECOND * MIB);
  let writes = 0;
  let isDone = false;
  follower.spawn();
  const load = runWriters(leader, async (client, writer) => {
    for (let slot = writer; !isDone; slot += WRITERS) {
      await sleep(Math.max(0, startMs + slot * intervalMs - performance.now()));
      const revision = await client.put(`load/${writer}`, value);
      if (++writes % WRITES_PER_COMPACTION === 0) await client.compact(revision);
    }
  });
  const caughtUp = until(
    async () => {
      const { raftAppliedIndex } = await leader.admin.status(TIMEOUT_MS);
      await sleep(200);
      const status = await follower.admin.status().catch(() => undefined);
      return status !== undefined && status.raftAppliedIndex >= raftAppliedIndex;
    },
    "the follower has caught up",
    TIMEOUT_MS,
  ).then(() => ({ writes, seconds: (performance.now() - startMs) / 1_000 }));
  const [result] = await Promise.all([
    caughtUp.finally(() => {
      isDone = true;
    }),
    load,
  ]);
  return result;
}

async function runWriters(
  leader: Member,
  write: (client: RawClient, writer: number) => Promise<void>,
): Promise<void> {
  const client = new RawClient(leader.endpoint);
  try {
    await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(client, writer)));
  } finally {
    client.close();
  }
}
