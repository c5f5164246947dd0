/**
 * Scenarios that fill members to their storage quota and check that they recover. `run.ts` runs them under a
 * memory limit.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import {
  Message,
  putMessage,
  RawClient,
  repositoryRoot,
  type ServerProcess,
} from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import type { Cluster } from "../cluster/harness/index.ts";

const TIMEOUT_MS = 1_800_000;
const TXN_BYTES = 1_000_000;
const TXN_PUTS_MAX = 128;
const WRITERS = 4;
/**
 * Maximum number of nested transactions per request. Nesting lets few requests fill the store with small
 * values.
 */
const NESTED_MAX = 60;

export interface Outcome {
  readonly keys: number;
  readonly quotaBytes: number;
  /** The highest resident memory of any member. */
  readonly peakBytes: number;
}

/** Fills a member until NOSPACE, kills and restarts it, takes a backup, deletes everything, compacts and writes again. */
export async function fillAndRecover(server: ServerProcess, valueBytes: number): Promise<Outcome> {
  server.spawn();
  await server.ready(TIMEOUT_MS);
  const keys = await fill([server], valueBytes);
  const peakBeforeRestart = peakBytesOf(server);
  await server.kill();
  server.spawn();
  await server.ready(TIMEOUT_MS);
  return await withClient(server, async (client) => {
    assert.equal(await countKeys(client), keys, "keys after the restart");
    await assert.rejects(client.kv.put("more", "x"), /database space exceeded/);
    assert.equal(await keysInBackup(server), keys, "keys in the backup");
    await deleteAllAndDisarm(client, keys);
    await client.kv.put("more", "x");
    const { dbSizeQuota: quotaBytes } = await client.maintenance.status();
    return { keys, quotaBytes, peakBytes: Math.max(peakBeforeRestart, peakBytesOf(server)) };
  });
}

/** Makes a follower whose store is full install the snapshot of another full store. */
export async function installOverFullStore(cluster: Cluster, valueBytes: number): Promise<Outcome> {
  const processes = () => cluster.upMembers.map((member) => member.process);
  const firstKeys = await fill(processes(), valueBytes);
  const leader = await cluster.waitForLeader(TIMEOUT_MS);
  const follower = cluster.members.find((member) => member !== leader) ?? assert.fail("no follower");
  await withClient(follower.process, countKeys);
  await follower.kill();
  await withClient(leader.process, (client) => deleteAllAndDisarm(client, firstKeys));
  const keys = await fill([leader.process], valueBytes);
  follower.spawn();
  await follower.ready(TIMEOUT_MS);
  return await withClient(follower.process, async (client) => {
    assert.equal(await countKeys(client), keys, "keys on the follower");
    assert.match(readFileSync(join(follower.folder, "server.log"), "utf8"), /applied snapshot/);
    const { dbSizeQuota: quotaBytes } = await client.maintenance.status();
    return { keys, quotaBytes, peakBytes: Math.max(...processes().map(peakBytesOf)) };
  });
}

/** Writes new keys through all `servers` until every writer gets NOSPACE. Returns the number of acknowledged keys. */
export async function fill(servers: readonly ServerProcess[], valueBytes: number): Promise<number> {
  const value = randomBytes(valueBytes);
  const puts = Math.max(1, Math.min(TXN_PUTS_MAX / 2, Math.floor(TXN_BYTES / valueBytes)));
  const nested = Math.max(1, Math.min(NESTED_MAX, Math.floor(TXN_BYTES / (puts * (valueBytes + 256)))));
  let nextKey = 0;
  let acknowledged = 0;
  const nextTxn = (): Message => {
    const outer = new Message();
    for (let i = 0; i < nested; i++) {
      const inner = new Message();
      for (let j = 0; j < puts; j++) {
        const key = `key/${String(nextKey++).padStart(10, "0")}`;
        inner.nested(2, new Message().nested(2, putMessage(key, value, 0)));
      }
      outer.nested(2, new Message().nested(4, inner));
    }
    return outer;
  };
  const write = async (_: unknown, writer: number): Promise<void> => {
    const client = new RawClient(servers[writer % servers.length]!.endpoint);
    try {
      for (;;) {
        await client.call("/etcdserverpb.KV/Txn", nextTxn(), TIMEOUT_MS);
        acknowledged += puts * nested;
      }
    } catch (error) {
      if (!String(error).includes("database space exceeded")) throw error;
    } finally {
      client.close();
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
  return acknowledged;
}

/** Deletes all keys in one request, compacts, and disarms the alarms. */
async function deleteAllAndDisarm(client: MetaStoreClient, keys: number): Promise<void> {
  // A very large delete can take longer than the server waits for a proposal. It is applied nevertheless.
  await client.kv.delete(prefix("key/")).then(
    ({ deleted }) => assert.equal(deleted, keys, "keys deleted"),
    (error: unknown) => assert.match(String(error), /timed out/),
  );
  await until(
    async () => (await countKeys(client).catch(() => -1)) === 0,
    "all keys are deleted",
    TIMEOUT_MS,
  );
  const compactAndDisarm = async (): Promise<void> => {
    await client.kv.compact((await client.kv.range("none")).header.revision, { physical: true });
    for (const { memberId } of await client.maintenance.alarms()) {
      await client.maintenance.disarm({ memberId, type: "noSpace" });
    }
  };
  await compactAndDisarm();
  // A compaction keeps the tombstones of its own revision, so freeing them takes one more write.
  await client.kv.put("more", "x");
  await compactAndDisarm();
}

async function countKeys(client: MetaStoreClient): Promise<number> {
  return (await client.kv.range(prefix("key/"), { countOnly: true })).count;
}

async function keysInBackup(server: ServerProcess): Promise<number> {
  const path = join(server.folder, "backup.db");
  const run = (...args: string[]) =>
    promisify(execFile)(process.execPath, [join(repositoryRoot, "bin", "run.js"), "snapshot", ...args]);
  const { stdout } = await run("save", path, `--endpoints=${server.endpoint}`, "--timeout=30m", "-o", "json");
  rmSync(path);
  return JSON.parse(stdout).totalKey;
}

async function withClient<T>(
  server: ServerProcess,
  use: (client: MetaStoreClient) => Promise<T>,
): Promise<T> {
  const client = connect({ endpoints: server.endpoint, timeoutMs: TIMEOUT_MS });
  try {
    return await Promise.race([use(client), server.exited.then(() => assert.fail("the member exited"))]);
  } finally {
    client.destroy();
  }
}

function peakBytesOf(server: ServerProcess): number {
  if (process.platform !== "linux") return Number.NaN;
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${server.pid}/status`, "utf8"))?.[1]) * 1024;
}
