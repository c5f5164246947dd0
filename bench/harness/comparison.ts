/**
 * Runs the same workloads against several servers and collects the measurements. The servers take turns in short
 * slices, so that a change in the machine's speed affects all of them alike.
 */

import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Deployment, startDeployment } from "./deployment.ts";
import type { EtcdBenchmark } from "./etcd-benchmark.ts";
import type { Load, LoadGenerator, Measurement, SlicedLoad } from "./generator.ts";
import { hasOwnConnections, isProduction, type Point, titleOf, workloads } from "./plan.ts";
import type { ServerUnderTest } from "./server-under-test.ts";

export interface ComparisonSettings {
  /** Duration of one server's load in a run or in a group of slices. */
  readonly seconds: number;
  /** Number of uninterrupted runs per server and point. */
  readonly repeat: number;
  /** Number of groups of slices per point. */
  readonly groups: number;
  /** Duration of the unmeasured load on each new server. */
  readonly warmUpSeconds: number;
  /** Number of keys to preload, unless the workload or the server under test specifies its own. */
  readonly keys: number;
  readonly to: "all" | "leader";
  readonly isTls: boolean;
  readonly generator: LoadGenerator;
  readonly etcdBenchmark: EtcdBenchmark;
  /** Parent directory of all servers' data. */
  readonly folder: string;
}

/** The settings that starting a server and describing its load need. */
export type LoadSettings = Pick<
  ComparisonSettings,
  "seconds" | "keys" | "to" | "isTls" | "generator" | "folder"
> & {
  readonly isProfiled?: boolean;
};

/**
 * The measurements at one point of the plan, by the title of the server. Runs with the same index belong to
 * the same repetition, which is a group of slices or one run of each server.
 */
export interface Result {
  readonly point: Point;
  readonly runs: Readonly<Record<string, readonly Measurement[]>>;
}

interface Server {
  readonly serverUnderTest: ServerUnderTest;
  readonly deployment: Deployment;
}

const WARM_UP_CLIENTS_MAX = 100;
const WARM_UP_TURN_SECONDS = 2.5;
const SLICE_SECONDS = 0.1;
/** A slice is extended to this many requests per client, so that it does not consist only of its start and its end. */
const SLICE_REQUESTS_PER_CLIENT_MIN = 5;

/** Starts new servers, and yields the result of each point of a group as soon as it is complete. */
export async function* measureGroup(
  serversOf: (point: Point) => readonly ServerUnderTest[],
  points: readonly Point[],
  settings: ComparisonSettings,
): AsyncGenerator<Result> {
  const folder = mkdtempSync(join(settings.folder, "group-"));
  const servers = new Map<string, Server>();
  const serversAt = (point: Point): Server[] => serversOf(point).map(({ title }) => servers.get(title)!);
  const warmPoints = points.filter(({ workload }) => workloads[workload].firstRequests === undefined);
  try {
    for (const point of points) {
      for (const serverUnderTest of serversOf(point).filter(({ title }) => !servers.has(title))) {
        const own = { ...settings, folder: join(folder, String(servers.size)) };
        const deployment = await deployFor(serverUnderTest, point, own);
        servers.set(serverUnderTest.title, { serverUnderTest, deployment });
      }
    }
    for (const point of points) {
      if (point === warmPoints[0]) await warmUp(warmPoints, serversAt, settings);
      yield await measurePoint(serversAt(point), point, settings);
    }
  } finally {
    await Promise.all([...servers.values()].map(({ deployment }) => deployment.kill()));
    // Each group can leave gigabytes of WAL behind.
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Joins the repetitions of the results that have the same point. */
export function pooled(results: readonly Result[]): Result[] {
  const groups = Map.groupBy(results, ({ point }) => titleOf(point));
  return Array.from(groups.values(), (group) => {
    const { point, runs } = group[0]!;
    const joined = Object.keys(runs).map((title) => [title, group.flatMap((each) => each.runs[title]!)]);
    return { point, runs: Object.fromEntries(joined) };
  });
}

/** Starts a server or cluster with the configuration and the data that a point needs. */
export async function deployFor(
  serverUnderTest: ServerUnderTest,
  point: Point,
  settings: LoadSettings,
): Promise<Deployment> {
  const { folder, generator, isTls, isProfiled = false } = settings;
  const {
    section,
    peerDelayMs,
    isMemoryUnlimited,
    to = settings.to,
    isRoot = false,
    isInitiallyEmpty,
  } = workloads[point.workload];
  const deployment = await startDeployment(serverUnderTest, {
    folder,
    to,
    security: isProduction(section) ? "mutual TLS" : isTls ? "TLS" : "plaintext",
    isProfiled,
    members: point.members,
    isMemoryUnlimited,
    startRelay: peerDelayMs === undefined ? undefined : (port) => generator.startRelay(port, peerDelayMs),
  });
  try {
    // A bare transport sends canned responses and stores nothing.
    if (serverUnderTest.kind !== "transport" && !isInitiallyEmpty)
      await generator.preload(deployment, loadOf(serverUnderTest, point, settings));
    if (isProduction(section)) await generator.enableAuthentication(deployment, isRoot);
    return deployment;
  } catch (error) {
    await deployment.kill();
    throw error;
  }
}

/** Returns the load generator's parameters for a point, without a fixed rate. */
export function loadOf(serverUnderTest: ServerUnderTest, point: Point, settings: LoadSettings): Load {
  const { generatorName, keys, valueBytes } = workloads[point.workload];
  return {
    workload: generatorName ?? point.workload,
    clients: point.clients,
    ...(hasOwnConnections(point) ? { connections: point.clients } : {}),
    seconds: settings.seconds,
    keys: keys ?? serverUnderTest.keys ?? settings.keys,
    ...(valueBytes === undefined ? {} : { valueBytes }),
  };
}

/**
 * Divides the warm-up between the workloads of the points, so that the JIT compiles the hot code of each. The servers take
 * turns here too: of two equal servers, the one that was idle during the other's whole warm-up measured 10 % slower.
 */
async function warmUp(
  points: readonly Point[],
  serversAt: (point: Point) => readonly Server[],
  settings: ComparisonSettings,
): Promise<void> {
  const loads = new Map<Server, Map<string, Load>>();
  for (const point of points) {
    // Few clients would send too few requests to warm a server up.
    const { section, clients: counts } = workloads[point.workload];
    const clients = Math.min(WARM_UP_CLIENTS_MAX, section === "zones" ? Infinity : Math.max(...counts));
    for (const server of serversAt(point)) {
      const load = loadOf(server.serverUnderTest, { ...point, clients }, settings);
      loads.set(server, (loads.get(server) ?? new Map<string, Load>()).set(load.workload, load));
    }
  }
  const turns = Math.ceil(settings.warmUpSeconds / WARM_UP_TURN_SECONDS);
  for (let turn = 0; turn < turns; turn++) {
    for (const [{ deployment }, own] of loads) {
      const seconds = settings.warmUpSeconds / turns / own.size;
      for (const load of own.values()) await settings.generator.measure(deployment, { ...load, seconds });
    }
  }
}

async function measurePoint(
  servers: readonly Server[],
  point: Point,
  settings: ComparisonSettings,
): Promise<Result> {
  for (const { deployment } of servers) await deployment.settle();
  const measure = workloads[point.workload].hasWholeRuns ? measureWholeRuns : measureSlices;
  const repetitions = await measure(servers, point, settings);
  const runs = servers.map(({ serverUnderTest: { title } }, index) => {
    const own = repetitions.map((repetition) => repetition[index]!);
    if (own.some(({ count }) => count === 0))
      throw new Error(`${title} completed no request in "${titleOf(point)}"`);
    return [title, own] as const;
  });
  return { point, runs: Object.fromEntries(runs) };
}

/** Returns a measurement of each server for each repetition. */
async function measureWholeRuns(
  servers: readonly Server[],
  point: Point,
  settings: ComparisonSettings,
): Promise<Measurement[][]> {
  const { section, lengthFactor = 1 } = workloads[point.workload];
  const generator = section === "etcd-tool" ? settings.etcdBenchmark : settings.generator;
  const run = { ...settings, seconds: lengthFactor * settings.seconds };
  const repetitions: Measurement[][] = [];
  for (let round = 0; round < settings.repeat; round++) {
    const runs: Measurement[] = [];
    for (const [index, { serverUnderTest, deployment }] of inOrderOf(round, [...servers.entries()]))
      runs[index] = await generator.measure(deployment, loadOf(serverUnderTest, point, run));
    repetitions.push(runs);
  }
  return repetitions;
}

/** Returns a measurement of each server for each group of slices. */
async function measureSlices(
  servers: readonly Server[],
  point: Point,
  settings: ComparisonSettings,
): Promise<Measurement[][]> {
  const loads: SlicedLoad[] = [];
  try {
    for (const { serverUnderTest, deployment } of servers)
      loads.push(await settings.generator.connect(deployment, loadOf(serverUnderTest, point, settings)));
    const { firstRequests } = workloads[point.workload];
    if (firstRequests !== undefined) {
      const { total, perSlice } = firstRequests;
      return [await interleave(loads, 0, perSlice, (rounds) => rounds * perSlice >= total)];
    }
    const groups: Measurement[][] = [];
    while (groups.length <= settings.groups) {
      const endMs = performance.now() + 1_000 * settings.seconds * loads.length;
      const requests = SLICE_REQUESTS_PER_CLIENT_MIN * point.clients;
      groups.push(await interleave(loads, SLICE_SECONDS, requests, () => performance.now() >= endMs));
    }
    // The first group warms up the new connections, and the code that only this load reaches.
    return groups.slice(1);
  } finally {
    await Promise.all(loads.map((load) => load.close()));
  }
}

/** Measures one group of slices. In each round, every load gets one slice, in random order. */
export async function interleave(
  loads: readonly SlicedLoad[],
  seconds: number,
  requests: number,
  isDone: (rounds: number) => boolean,
): Promise<Measurement[]> {
  for (const load of loads) await load.begin();
  for (let rounds = 0; rounds === 0 || !isDone(rounds); rounds++) {
    const waiting = [...loads];
    while (waiting.length > 0)
      await waiting.splice(randomInt(waiting.length), 1)[0]!.slice(seconds, requests);
  }
  return Promise.all(loads.map((load) => load.end()));
}

/** Reverses the servers in odd rounds, so that no server always runs in the aftermath of the same other one. */
export function inOrderOf<T>(round: number, servers: readonly T[]): readonly T[] {
  return round % 2 === 0 ? servers : servers.toReversed();
}
