/**
 * Runs the same workloads against several servers and collects the measurements. The runs are interleaved, so
 * that a change in the machine's speed affects all servers alike.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { type Deployment, startDeployment } from "./deployment.ts";
import type { LoadGenerator, Measurement } from "./generator.ts";
import { type Point, titleOf, type WorkloadName } from "./plan.ts";
import type { ServerUnderTest } from "./server-under-test.ts";
import { medianOf, ratioOf } from "./statistics.ts";

export interface ComparisonSettings {
  readonly seconds: number;
  readonly repeat: number;
  /** Number of keys to preload, unless the server under test specifies its own. */
  readonly keys: number;
  readonly to: "all" | "leader";
  readonly isTls: boolean;
  /**
   * Requests per second of the fixed-rate workload. Defaults to half of the last server's maximum throughput.
   */
  readonly rate: number | undefined;
  readonly generator: LoadGenerator;
  /** Parent directory of all servers' data. */
  readonly folder: string;
}

/**
 * The measurements of every server at one point of the plan. Runs with the same index belong to the same
 * repetition.
 */
export interface Result {
  readonly point: Point;
  readonly runs: ReadonlyMap<ServerUnderTest, readonly Measurement[]>;
  /** Average number of log entries per WAL fsync, for the servers that export this metric. */
  readonly entriesPerSync: ReadonlyMap<ServerUnderTest, number>;
}

interface Server {
  readonly serverUnderTest: ServerUnderTest;
  readonly deployment: Deployment;
}

/** Client counts that are tried to find a server's maximum throughput. */
const MAX_THROUGHPUT_CLIENTS = [100, 1_000];
const WARM_UP_CLIENTS = 100;
const WARM_UP_SECONDS_MAX = 1.5;

/**
 * Measures all points and prints a progress line after each. Every group of points gets freshly started
 * servers.
 */
export async function runComparison(
  serversUnderTest: readonly ServerUnderTest[],
  groups: readonly (readonly Point[])[],
  settings: ComparisonSettings,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const [index, points] of groups.entries()) {
    const folder = join(settings.folder, String(index));
    results.push(...(await measureGroup(serversUnderTest, points, { ...settings, folder })));
    // Each group can leave gigabytes of WAL behind.
    rmSync(folder, { recursive: true, force: true });
  }
  return results;
}

async function measureGroup(
  serversUnderTest: readonly ServerUnderTest[],
  points: readonly Point[],
  settings: ComparisonSettings,
): Promise<Result[]> {
  const servers: Server[] = [];
  const { generator, to, isTls } = settings;
  try {
    for (const [index, serverUnderTest] of serversUnderTest.entries()) {
      const folder = join(settings.folder, String(index));
      const members = points[0]?.members ?? 1;
      const deployment = await startDeployment(serverUnderTest, { folder, members, to, isTls });
      servers.push({ serverUnderTest, deployment });
      // A bare transport sends canned responses and stores nothing.
      if (serverUnderTest.kind !== "transport")
        await generator.preload(deployment, serverUnderTest.keys ?? settings.keys);
    }
    for (const server of servers) await warmUp(server, points[0], settings);
    const results: Result[] = [];
    for (const point of points) results.push(await measurePoint(servers, point, settings));
    return results;
  } finally {
    await Promise.all(servers.map(({ deployment }) => deployment.kill()));
  }
}

/** Performs one unmeasured run, so that the JIT compiles the hot code. */
async function warmUp(
  { serverUnderTest, deployment }: Server,
  point: Point | undefined,
  { generator, seconds, keys }: ComparisonSettings,
): Promise<void> {
  const workload = point?.workload === "put-paced" ? "put" : point?.workload;
  if (workload === undefined) return;
  await generator.measure(deployment, {
    ...{ workload, clients: WARM_UP_CLIENTS, keys: serverUnderTest.keys ?? keys },
    seconds: Math.min(WARM_UP_SECONDS_MAX, seconds),
  });
}

async function measurePoint(
  servers: readonly Server[],
  point: Point,
  settings: ComparisonSettings,
): Promise<Result> {
  const isFixedRate = point.workload === "put-paced";
  const rate = isFixedRate
    ? (settings.rate ?? (await measureMaxThroughput(servers.at(-1), settings)) / 2)
    : undefined;
  const runs = new Map<ServerUnderTest, Measurement[]>(
    servers.map(({ serverUnderTest }) => [serverUnderTest, []]),
  );
  const run = async ({ serverUnderTest, deployment }: Server): Promise<Measurement> => {
    await deployment.settle();
    return settings.generator.measure(deployment, {
      ...{ workload: point.workload, clients: point.clients, seconds: settings.seconds },
      keys: serverUnderTest.keys ?? settings.keys,
      ...(rate === undefined ? {} : { rate }),
    });
  };
  const before = await Promise.all(servers.map(({ deployment }) => readSyncCounts(deployment)));
  for (let round = 0; round < settings.repeat; round++) {
    // Odd rounds run in reverse order. Otherwise the second server would always run in the aftermath of the
    // first.
    for (const server of round % 2 === 0 ? servers : servers.toReversed()) {
      runs.get(server.serverUnderTest)?.push(await run(server));
    }
  }
  const after = await Promise.all(servers.map(({ deployment }) => readSyncCounts(deployment)));
  const entriesPerSync = new Map<ServerUnderTest, number>();
  for (const [index, { serverUnderTest }] of servers.entries()) {
    const [from, to] = [before[index], after[index]];
    if (from === undefined || to === undefined || to.count === from.count) continue;
    entriesPerSync.set(serverUnderTest, (to.entries - from.entries) / (to.count - from.count));
  }
  printProgress(point, runs, rate);
  return { point, runs, entriesPerSync };
}

/** Measures a server's maximum throughput, in puts per second. */
async function measureMaxThroughput(
  server: Server | undefined,
  settings: ComparisonSettings,
): Promise<number> {
  if (server === undefined) throw new Error("cannot measure the maximum throughput: no server was started");
  const { deployment, serverUnderTest } = server;
  const workload: WorkloadName = "put";
  const rates: number[] = [];
  for (const clients of MAX_THROUGHPUT_CLIENTS) {
    const load = {
      workload,
      clients,
      seconds: settings.seconds,
      keys: serverUnderTest.keys ?? settings.keys,
    };
    rates.push((await settings.generator.measure(deployment, load)).perSecond);
  }
  return Math.max(...rates);
}

/**
 * Returns the total numbers of synced log entries and of WAL fsyncs, or undefined if the server lacks the
 * metric.
 */
async function readSyncCounts(
  deployment: Deployment,
): Promise<{ entries: number; count: number } | undefined> {
  const text = await deployment.metrics().catch(() => "");
  const read = (part: string): number | undefined => {
    const found = new RegExp(`^metastore_wal_entries_per_sync_${part} (\\S+)$`, "m").exec(text);
    return found === null ? undefined : Number(found[1]);
  };
  const [entries, count] = [read("sum"), read("count")];
  return entries === undefined || count === undefined ? undefined : { entries, count };
}

function printProgress(
  point: Point,
  all: ReadonlyMap<ServerUnderTest, readonly Measurement[]>,
  rate: number | undefined,
): void {
  const [first, ...others] = [...all];
  if (first === undefined) return;
  const [{ title }, runs] = first;
  const perSecond = medianOf(runs.map((run) => run.perSecond)).toFixed(0);
  const cpuUs = medianOf(runs.map((run) => run.cpuUs)).toFixed(0);
  const ratios = others.map(([other, otherRuns]) => {
    const throughput = ratioOf(runs, otherRuns, (run) => run.perSecond).median.toFixed(2);
    const cpu = ratioOf(runs, otherRuns, (run) => run.cpuUs).median.toFixed(2);
    return `, ${throughput} × ${other.title} (CPU ${cpu})`;
  });
  const rateText = rate === undefined ? "" : ` at ${rate.toFixed(0)}/s`;
  console.log(
    `${titleOf(point)}${rateText}, ${point.clients} clients: ${title} ${perSecond}/s, ${cpuUs} µs CPU${ratios.join("")}`,
  );
}
