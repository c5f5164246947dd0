/**
 * Measures disk usage and write latency during maintenance. Loads `versions` versions of every key. Then,
 * under a constant write load, it compacts to the latest revision, defragments repeatedly and takes a backup.
 * Finally it restores the backup and checks that corrupted copies are rejected.
 *
 * Usage: `npm run bench -- space [--keys 1000000] [--versions 5] [--storage rocksdb|memory] [--writes 500]
 * [--seconds 30] [--folder DIR]`
 */
import { execFile } from "node:child_process";
import { closeSync, existsSync, mkdtempSync, openSync, readSync, rmSync, statSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs, promisify } from "node:util";
import { connect } from "../src/client/index.ts";
import type { Histogram } from "../src/monitor/model/cluster-sample.ts";
import { observedSince, quantileOf } from "../src/monitor/model/histogram.ts";
import { RawClient, repositoryRoot, ServerProcess } from "../test/support/harness/index.ts";
import {
  loadKeys,
  mebibytes,
  printResult,
  prng,
  QUOTA_FLAGS,
  writeAtFixedRate,
} from "./harness/disk-load.ts";
import { quantile } from "./harness/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    versions: { type: "string", default: "5" },
    storage: { type: "string", default: "rocksdb" },
    writes: { type: "string", default: "500" },
    seconds: { type: "string", default: "30" },
    folder: { type: "string" },
  },
});

const BIT_FLIPS = 20;
const SETTLE_MS = 120_000;
const SETTLED_MS = 10_000;
const keys = Number(flags.keys);
const run = promisify(execFile);

async function main(): Promise<void> {
  const folder = flags.folder ?? mkdtempSync(join(tmpdir(), "metastore-space-"));
  const server = await ServerProcess.start({
    kind: "metastore",
    folder: join(folder, "live"),
    flags: ["--storage", flags.storage, ...QUOTA_FLAGS],
  });
  const client = connect({ endpoints: [server.endpoint] });
  const raw = new RawClient(server.endpoint);
  const sizeBytes = async (): Promise<number> => {
    const metrics = await (await fetch(`http://${server.endpoint}/metrics`)).text();
    return Number(/^metastore_mvcc_stored_bytes (\S+)/m.exec(metrics)?.[1]);
  };
  try {
    console.log(`metastore, ${flags.storage}: ${keys} 24-byte keys with 256-byte values`);
    await load(raw, 1);
    const freshBytes = await stableSize(sizeBytes);
    printResult("size after the initial load", mebibytes(freshBytes));
    const versions = Number(flags.versions);
    for (let version = 2; version <= versions; version++) await load(raw, version);
    printResult(`size with ${versions} versions`, mebibytes(await stableSize(sizeBytes)));
    const baseline = await measureWritesDuring(server, raw, () => sleep(Number(flags.seconds) * 1_000));
    printResult("baseline writes", describe(baseline));
    let revision = 0;
    const compacting = await measureWritesDuring(server, raw, async () => {
      const beganMs = performance.now();
      ({ revision } = await raw.rangeAll("none"));
      await client.kv.compact(revision, { physical: true, timeoutMs: 600_000 });
      printResult(
        "compaction, until records are deleted",
        `${((performance.now() - beganMs) / 1_000).toFixed(0)} s`,
      );
      await stableSize(sizeBytes);
      printResult(
        "compaction, until the size is stable",
        `${((performance.now() - beganMs) / 1_000).toFixed(0)} s`,
      );
    });
    printResult("writes during compaction", `${describe(compacting)}, ${compareP99(compacting, baseline)}`);
    const compactedBytes = await sizeBytes();
    const share = ((100 * compactedBytes) / freshBytes).toFixed(0);
    printResult("size after compaction", `${mebibytes(compactedBytes)}, ${share} % of the initial size`);

    let rounds = 0;
    const untilMs = performance.now() + Number(flags.seconds) * 1_000;
    const defragmenting = await measureWritesDuring(server, raw, async () => {
      for (; performance.now() < untilMs; rounds++)
        await client.maintenance.defragment({ timeoutMs: 60_000 });
    });
    printResult(
      `writes during ${rounds} Defragment calls`,
      `${describe(defragmenting)}, ${compareP99(defragmenting, baseline)}`,
    );
    await backUp(folder, server, raw, baseline);
  } finally {
    raw.close();
    client.destroy();
    await server.kill();
    if (flags.folder === undefined) rmSync(folder, { recursive: true, force: true });
  }
}

async function backUp(
  folder: string,
  server: ServerProcess,
  raw: RawClient,
  baseline: WriteLatencies,
): Promise<void> {
  const file = join(folder, "backup.snap");
  const beganMs = performance.now();
  // Spawning blocks this process, so the child is started before the measured writes begin.
  const save = metastore(["snapshot", "save", file, "--endpoints", server.endpoint]);
  const saving = await measureWritesDuring(server, raw, async () => {
    await save;
    const seconds = ((performance.now() - beganMs) / 1_000).toFixed(1);
    printResult("backup", `${mebibytes(statSync(file).size)} in ${seconds} s`);
  });
  printResult("writes during backup", `${describe(saving)}, ${compareP99(saving, baseline)}`);
  const { revision } = JSON.parse(await metastore(["snapshot", "status", file, "-o", "json"])) as {
    revision: number;
  };
  const restoredFolder = join(folder, "restored");
  const dataDir = join(restoredFolder, "data");
  const restore = ["snapshot", "restore", file, "--data-dir", dataDir, "--bump-revision", "0"];
  await metastore([...restore, "--storage", flags.storage]);
  const restored = await ServerProcess.start({
    kind: "metastore",
    folder: restoredFolder,
    flags: ["--storage", flags.storage],
  });
  const hashes = await Promise.all(
    [server, restored].map(async ({ endpoint }) => {
      const client = connect({ endpoints: [endpoint] });
      try {
        return (await client.maintenance.hashKv(revision, { timeoutMs: 60_000 })).hash;
      } finally {
        client.destroy();
      }
    }),
  );
  await restored.stop();
  printResult(`HashKV at revision ${revision}`, `live ${hashes[0]}, restored ${hashes[1]}`);
  if (hashes[0] !== hashes[1]) process.exitCode = 1;
  await checkCorruptBackups(file, join(folder, "corrupt"));
}

/**
 * Flips one bit at a time, at offsets spread over the backup, and checks that each restore fails without
 * creating a data directory.
 */
async function checkCorruptBackups(file: string, dataDir: string): Promise<void> {
  const size = statSync(file).size;
  const descriptor = openSync(file, "r+");
  const byte = Buffer.alloc(1);
  let rejected = 0;
  let last = "";
  for (let i = 0; i < BIT_FLIPS; i++) {
    const at = Math.floor(((i + prng.below(1_000) / 1_000) / BIT_FLIPS) * size);
    const flip = (): void => {
      readSync(descriptor, byte, 0, 1, at);
      byte[0] = (byte[0] ?? 0) ^ (1 << (i % 8));
      writeSync(descriptor, byte, 0, 1, at);
    };
    flip();
    try {
      await metastore(["snapshot", "restore", file, "--data-dir", dataDir, "--storage", flags.storage]);
    } catch (error) {
      last =
        String((error as { stderr?: string }).stderr)
          .trim()
          .split("\n")[0] ?? "";
      if (!existsSync(dataDir)) rejected++;
    }
    flip();
  }
  closeSync(descriptor);
  printResult(
    "corrupt backups rejected",
    `${rejected} of ${BIT_FLIPS} without creating a data directory; last error: ${last}`,
  );
  if (rejected < BIT_FLIPS) process.exitCode = 1;
}

interface WriteLatencies {
  readonly ms: number[];
  failed: number;
  /** Summary of the server's own latency histograms for the same period. */
  waits: string;
}

/** Writes at a fixed rate while `work` runs, and returns the write latencies. */
async function measureWritesDuring(
  server: ServerProcess,
  raw: RawClient,
  work: () => Promise<unknown>,
): Promise<WriteLatencies> {
  const times: WriteLatencies = { ms: [], failed: 0, waits: "" };
  const before = await server.metrics();
  let isOver = false;
  const options = { keys, perSecond: Number(flags.writes), isOver: () => isOver };
  const writer = writeAtFixedRate(raw, options, (tookMs, error) => {
    if (error === undefined) times.ms.push(tookMs);
    else times.failed++;
  });
  try {
    await work();
  } finally {
    isOver = true;
    await writer;
  }
  times.ms.sort((left, right) => left - right);
  times.waits = waits(before, await server.metrics());
  return times;
}

/**
 * Formats the p50 and p99 of WAL fsyncs and record prefetches between two scrapes, as estimated from
 * histogram buckets.
 */
function waits(before: string, after: string): string {
  const kinds = {
    "WAL fsync": "etcd_disk_wal_fsync_duration_seconds",
    "record prefetch": "metastore_apply_load_duration_seconds",
  };
  return Object.entries(kinds)
    .map(([label, name]) => {
      const waited = observedSince(histogramIn(after, name), histogramIn(before, name));
      const within = (share: number): string =>
        ((quantileOf(waited, share) ?? Number.NaN) * 1_000).toFixed(2);
      return `${label} p50 ${within(0.5)} ms, p99 ${within(0.99)} ms`;
    })
    .join(", ");
}

/** Parses a histogram without labels from the text of /metrics. */
function histogramIn(metrics: string, name: string): Histogram {
  const lines = [...metrics.matchAll(new RegExp(`^${name}_bucket\\{le="([^"]+)"\\} (\\S+)$`, "gm"))];
  return {
    bounds: lines.map(([, bound]) => (bound === "+Inf" ? Number.POSITIVE_INFINITY : Number(bound))),
    counts: lines.map(([, , count]) => Number(count)),
  };
}

async function load(raw: RawClient, version: number): Promise<void> {
  printResult(`version ${version} loaded`, `${(await loadKeys(raw, keys)).toFixed(0)} s`);
}

/**
 * Returns the database size once it has stopped shrinking for ten seconds, since RocksDB rewrites files in
 * the background. The result includes concurrent writes.
 */
async function stableSize(sizeBytes: () => Promise<number>): Promise<number> {
  const untilMs = performance.now() + SETTLE_MS;
  let least = await sizeBytes();
  let last = least;
  let sinceMs = performance.now();
  while (performance.now() < untilMs && performance.now() - sinceMs < SETTLED_MS) {
    await sleep(500);
    last = await sizeBytes();
    if (last >= least * 0.99) continue;
    least = last;
    sinceMs = performance.now();
  }
  return last;
}

async function metastore(args: readonly string[]): Promise<string> {
  const program = join(repositoryRoot, "bin", "run.js");
  return (await run(process.execPath, [program, ...args], { maxBuffer: 1 << 24 })).stdout;
}

function describe({ ms, failed, waits }: WriteLatencies): string {
  const [p50, p99, max] = [0.5, 0.99, 1].map((share) => quantile(ms, share).toFixed(1));
  return `p50 ${p50} ms, p99 ${p99} ms, max ${max} ms; ${ms.length} succeeded, ${failed} failed; ${waits}`;
}

function compareP99(times: WriteLatencies, baseline: WriteLatencies): string {
  return `p99 ${(quantile(times.ms, 0.99) / quantile(baseline.ms, 0.99)).toFixed(2)} × baseline`;
}

await main();
