/**
 * Benchmarks a store that is larger than memory. Loads 24-byte keys with 256-byte values, restarts the
 * server, and then reads under a concurrent write load. Prints memory use, startup time, latencies and
 * event-loop lag. Requires Go.
 *
 * Usage: `npm run bench -- large [--keys 10000000] [--storage rocksdb] [--server etcd] [--seconds 60]
 * [--writes 2000] [--folder DIR]`
 *
 * `--folder` keeps the data after the run. If the folder already contains data, the load phase is skipped.
 */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { ServerProcess } from "../test/support/harness/index.ts";
import { mebibytes, printResult, QUOTA_FLAGS } from "./harness/disk-load.ts";
import { type Load, LoadGenerator, type Measurement, withoutProbe } from "./harness/generator.ts";

const { values: flags } = parseArgs({
  options: {
    keys: { type: "string", default: "10000000" },
    storage: { type: "string", default: "rocksdb" },
    server: { type: "string", default: "metastore" },
    seconds: { type: "string", default: "60" },
    writes: { type: "string", default: "2000" },
    folder: { type: "string" },
  },
});

/** Together with the prefix "bench/", this makes 24-byte keys. */
const KEY_DIGITS = 18;
const LAG_WINDOW_MS = 31_000;
/** Unmeasured period in which the JIT compiles the hot code. */
const WARM_UP_SECONDS = 5;
/** Maximum number of writes in flight. */
const WRITERS = 100;
/** Pause between a response and the same reader's next request. */
const PAUSE_MS = 5;

async function main(): Promise<void> {
  const kind = flags.server === "etcd" ? "etcd" : "metastore";
  const keys = Number(flags.keys);
  const folder = flags.folder ?? mkdtempSync(join(tmpdir(), "metastore-large-"));
  const isLoaded = existsSync(join(folder, "data"));
  const storage = kind === "metastore" ? ["--storage", flags.storage] : [];
  const server = await ServerProcess.prepare({
    kind,
    folder,
    flags: [...storage, ...QUOTA_FLAGS],
  });
  const generator = new LoadGenerator(folder);
  const title = kind === "etcd" ? "etcd" : `metastore, ${flags.storage}`;
  console.log(
    `${title}: ${keys} 24-byte keys with 256-byte values, ${isLoaded ? "existing store" : "new store"}; load generator: ${generator.title}`,
  );
  try {
    server.spawn();
    printResult("first startup time", `${(await server.ready(600_000)).toFixed(0)} ms`);
    if (!isLoaded) await load(server, generator, keys);
    printResult("RSS after loading", mebibytes(server.usage().residentBytes));
    await server.stop();
    server.spawn();
    printResult("restart time", `${(await server.ready(600_000)).toFixed(0)} ms`);
    printResult("RSS after restart", mebibytes(server.usage().residentBytes));
    await readUnderWrites(server, generator, keys, WARM_UP_SECONDS);
    if (kind === "metastore") {
      // The lag metric covers the last 30 seconds or more. Wait until it no longer includes startup and
      // warm-up.
      await sleep(LAG_WINDOW_MS);
      await server.metrics();
    }
    const lag = watchLag(kind === "metastore" ? server : undefined);
    const measured = await readUnderWrites(server, generator, keys, Number(flags.seconds)).finally(lag);
    for (const [label, { perSecond, p50Us, p99Us, maxUs, count, errors }] of measured) {
      const ms = (us: number): string => `${(us / 1_000).toFixed(1)} ms`;
      const totals = `${count} requests, ${perSecond.toFixed(0)}/s, ${errors} failed`;
      printResult(label, `p50 ${ms(p50Us)}, p99 ${ms(p99Us)}, max ${ms(maxUs)}; ${totals}`);
    }
    if (kind === "metastore") printResult("maximum event-loop lag", `${(await lag()).toFixed(0)} ms`);
    printResult("RSS at the end", mebibytes(server.usage().residentBytes));
    await server.stop();
  } finally {
    await server.kill();
    if (flags.folder === undefined) rmSync(folder, { recursive: true, force: true });
  }
}

async function load(server: ServerProcess, generator: LoadGenerator, keys: number): Promise<void> {
  let residentMax = 0;
  const watching = setInterval(() => {
    residentMax = Math.max(residentMax, server.usage().residentBytes);
  }, 1_000);
  const beganMs = performance.now();
  try {
    await generator.preload(withoutProbe(server), { keys, keyDigits: KEY_DIGITS });
  } finally {
    clearInterval(watching);
  }
  const seconds = (performance.now() - beganMs) / 1_000;
  printResult("loaded", `${keys} keys in ${seconds.toFixed(0)} s, ${(keys / seconds).toFixed(0)} keys/s`);
  printResult("peak RSS while loading", mebibytes(residentMax));
}

/** Runs the writers and one reader of each kind concurrently. Each has its own load generator process. */
async function readUnderWrites(
  server: ServerProcess,
  generator: LoadGenerator,
  keys: number,
  seconds: number,
): Promise<readonly (readonly [string, Measurement])[]> {
  const reader = { clients: 1, pauseMs: PAUSE_MS };
  const loads: readonly (readonly [string, Pick<Load, "workload" | "clients" | "rate" | "pauseMs">])[] = [
    ["put", { workload: "put", clients: WRITERS, rate: Number(flags.writes) }],
    ["get", { workload: "range", ...reader }],
    ["page of 1,000 keys", { workload: "page", ...reader }],
    ["count of 10,000 keys", { workload: "count", ...reader }],
  ];
  const measure = async ([label, load]: (typeof loads)[number]) => {
    const common = { seconds, keys, keyDigits: KEY_DIGITS };
    return [label, await generator.measure(withoutProbe(server), { ...load, ...common })] as const;
  };
  return Promise.all(loads.map(measure));
}

/**
 * Polls the event-loop lag metric every second. The returned function stops polling and returns the maximum.
 */
function watchLag(server: ServerProcess | undefined): () => Promise<number> {
  let lagMaxMs = 0;
  let isOver = false;
  const watching = (async () => {
    while (!isOver && server !== undefined) {
      const found = /^metastore_event_loop_lag_seconds\{[^}]*quantile="1"[^}]*\} (\S+)$/m.exec(
        await server.metrics(),
      );
      lagMaxMs = Math.max(lagMaxMs, Number(found?.[1] ?? 0) * 1_000);
      await sleep(1_000);
    }
  })().catch(() => undefined);
  return async () => {
    isOver = true;
    await watching;
    return lagMaxMs;
  };
}

await main();
