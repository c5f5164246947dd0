/**
 * Measures how many days the default limit of the change log holds if Kubernetes makes 50 writes per second.
 *
 * Usage: `npm run bench -- change-log-reach [--mix objects|random] [--limit-mib 32] [--compare REV]`
 *
 * A member with a smaller limit receives the writes under a stepped wall clock, and is compacted every five minutes. The run ends when
 * the member has deleted a third of its history. The period that remains is then scaled to the default limit, so the result is an
 * extrapolation. The writes of one second share a transaction. Requires Linux and `npm run build`.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DEFAULT_BYTES_MAX } from "../src/history/change-files/index.ts";
import {
  buildRevision,
  checkBuild,
  Message,
  RawClient,
  ServerProcess,
} from "../test/support/harness/index.ts";
import { until } from "../test/support/harness/polling.ts";
import { sampleIn } from "../test/support/metrics.ts";
import { installClock, setClock, WAIT_MS } from "./harness/aged-member.ts";
import { printResult } from "./harness/disk-load.ts";
import { objectWrites, randomWrites, type Writes } from "./harness/kubernetes-writes.ts";

const { values: flags } = parseArgs({
  options: {
    mix: { type: "string", default: "objects" },
    "limit-mib": { type: "string", default: "32" },
    compare: { type: "string" },
  },
});

const DAY_SECONDS = 86_400;
const RETENTION_DAYS = 30;
const COMPACTION_SECONDS = 300;
const CLOCK_STEP_SECONDS = 20;
/** kube-apiserver attaches the events of one minute to the same lease. */
const LEASE_REUSE_SECONDS = 60;

/** `share` is the part of the cluster's keys and writes that a mix generates. */
const mixes = new Map([
  ["objects", { share: 1, generate: objectWrites }],
  ["random", { share: 0.01, generate: randomWrites }],
]);
const mix = mixes.get(flags.mix) ?? assert.fail("--mix must be objects or random");
const limitBytes = Number(flags["limit-mib"]) * 1024 ** 2;
const scale = (mix.share * DEFAULT_BYTES_MAX) / limitBytes;
const start = Math.floor(Date.now() / 1_000);

function txnOf(writes: Writes, lease: number): Message {
  const txn = new Message();
  for (const [key, value] of writes) {
    const request = new Message().bytes(1, key);
    if (value) request.bytes(2, value).integer(3, key.startsWith("/registry/events/") ? lease : 0);
    txn.nested(2, new Message().nested(value ? 2 : 3, request));
  }
  return txn;
}

async function measure(server: ServerProcess, client: RawClient): Promise<string> {
  const metric = async (name: string) => sampleIn(await server.metrics(), `metastore_${name}`);
  const generator = mix.generate(start);
  const pending: Promise<unknown>[] = [];
  let [lease, writeCount, valueBytes] = [0, 0, 0];
  for (let seconds = 1; ; seconds++) {
    if (seconds % LEASE_REUSE_SECONDS === 1) await client.grant(++lease, 365 * DAY_SECONDS);
    const writes = generator.next().value;
    writeCount += writes.size;
    for (const value of writes.values()) valueBytes += value?.length ?? 0;
    if (writes.size > 0) pending.push(client.call("/etcdserverpb.KV/Txn", txnOf(writes, lease), WAIT_MS));
    if (seconds % CLOCK_STEP_SECONDS > 0) continue;
    await Promise.all(pending.splice(0));
    setClock(server, 1_000 * (start + seconds));
    if (seconds % COMPACTION_SECONDS > 0) continue;

    const { revision } = await client.range("any");
    await client.call("/etcdserverpb.KV/Compact", new Message().integer(1, revision).integer(2, 1), WAIT_MS);
    const lostSeconds = async () => (await metric("undo_oldest_timestamp_seconds")) - start;
    const daysHeld = async () => ((seconds - (await lostSeconds())) * scale) / DAY_SECONDS;
    if ((await lostSeconds()) < seconds / 3 && (await daysHeld()) < RETENTION_DAYS) continue;
    await until(async () => (await metric("change_log_bytes")) <= limitBytes, "the log fits", WAIT_MS);
    const days = await daysHeld();
    const rate = `${(writeCount / seconds / mix.share).toFixed(1)} writes/s of ${Math.round(valueBytes / writeCount)} bytes`;
    const result = days < RETENTION_DAYS ? days.toFixed(2) : `all ${RETENTION_DAYS}`;
    return `${result} days (${((24 * days) / scale).toFixed(1)} hours measured, ${rate})`;
  }
}

async function run(label: string, parent: string, options: { program?: string } = {}): Promise<void> {
  const folder = mkdtempSync(join(parent, "member-"));
  const server = await ServerProcess.start({
    ...options,
    kind: "metastore",
    folder,
    flags: [`--change-log-max-size=${limitBytes}`],
    nodeFlags: installClock(folder, 1_000 * start),
  });
  const client = new RawClient(server.endpoint);
  try {
    printResult(label, await measure(server, client));
  } finally {
    client.close();
    await server.kill();
  }
}

checkBuild();
console.log(
  `${flags.mix} with a limit of ${flags["limit-mib"]} MiB; the measured period is multiplied by ${scale}`,
);
const folder = mkdtempSync(join(tmpdir(), "metastore-reach-"));
const built = flags.compare === undefined ? undefined : buildRevision(flags.compare, folder);
try {
  if (built !== undefined) await run(built.name, folder, { program: built.program });
  await run("working tree", folder);
} finally {
  built?.remove();
  rmSync(folder, { recursive: true, force: true });
}
