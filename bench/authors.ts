/**
 * Measures what it costs to record authors: the server's CPU time per put, and its memory for a million small keys,
 * while 100 authenticated users write in turn. The working tree is compared with another build.
 *
 * Usage: `npm run bench -- authors (--compare REV | --program PATH) [--keys 1000000] [--repeat 1] [--storage memory]`
 *
 * Each repetition starts both builds, and writes the same keys to them in short alternating rounds, so that a change in
 * the machine's speed affects both. PATH is a bin/run.js. Requires Linux and `npm run build`.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect, type MetaStoreClient, prefix } from "../src/client/index.ts";
import { decodeAuthenticateResponse, encodeAuthenticateRequest } from "../src/codec/index.ts";
import { Cluster } from "../test/e2e/cluster/harness/index.ts";
import { buildRevision, checkBuild, RawClient, repositoryRoot } from "../test/support/harness/index.ts";
import { storageOf } from "../test/support/harness/storages.ts";
import { Probe, probeFlags } from "./harness/probe-client.ts";
import { PutConnection } from "./harness/put-connection.ts";

const { values: flags } = parseArgs({
  options: {
    compare: { type: "string" },
    program: { type: "string" },
    keys: { type: "string", default: "1000000" },
    repeat: { type: "string", default: "1" },
    storage: { type: "string", default: "memory" },
  },
});

const USERS = 100;
const PUTS_PER_ROUND = 5_000;
const VALUE = "0123456789abcdef";
const PASSWORD = "secret";
/** Delay before memory is read, in which a snapshot can finish and V8 can return freed pages. */
const SETTLE_MS = 1_500;
const MIB = 1_048_576;

const measures = { cpu: "CPU per put, µs", heap: "heap after GC, MiB", rss: "RSS after GC, MiB" } as const;
type Result = Record<keyof typeof measures, number>;

/** One build's server, with a connection for each user. */
interface Subject {
  readonly cluster: Cluster;
  readonly root: MetaStoreClient;
  readonly connections: readonly PutConnection[];
}

const keyOf = (index: number): string => `keys/${String(index).padStart(11, "0")}`;
const userOf = (index: number): string => `user-${index % USERS}`;
const serverOf = ({ cluster }: Pick<Subject, "cluster">) => cluster.members[0]!.process;

async function setUp(cluster: Cluster): Promise<Subject> {
  const { endpoint, clientPort } = serverOf({ cluster });
  const root = connect({
    endpoints: endpoint,
    user: { name: "root", password: PASSWORD },
    timeoutMs: 60_000,
  });
  const names = Array.from({ length: USERS }, (_, i) => userOf(i));
  for (const role of ["root", "writer"]) await root.auth.roleAdd(role);
  await root.auth.roleGrantPermission("writer", "write", prefix("keys/"));
  for (const name of ["root", ...names]) {
    await root.auth.userAdd(name, PASSWORD);
    await root.auth.userGrantRole(name, name === "root" ? "root" : "writer");
  }
  await root.auth.enable();
  const raw = new RawClient(endpoint);
  const connections: PutConnection[] = [];
  for (const name of names) {
    const request = encodeAuthenticateRequest({ name, password: PASSWORD });
    const { token } = decodeAuthenticateResponse(await raw.call("/etcdserverpb.Auth/Authenticate", request));
    connections.push(await PutConnection.open(clientPort, token));
  }
  raw.close();
  return { cluster, root, connections };
}

async function writeRound({ connections }: Subject, from: number, to: number): Promise<void> {
  await Promise.all(
    connections.map(async (connection, user) => {
      for (let index = from + user; index < to; index += USERS) await connection.put(keyOf(index), VALUE);
    }),
  );
}

/** Runs one repetition, and returns the result of each program. */
async function measure(programs: readonly string[], keys: number, parent: string): Promise<Result[]> {
  const folder = mkdtempSync(join(parent, "run-"));
  const clusters: Cluster[] = [];
  const subjects: Subject[] = [];
  try {
    for (const [i, program] of programs.entries()) {
      const cluster = await Cluster.start({
        kind: "metastore",
        size: 1,
        folder: join(folder, String(i)),
        program,
        storage: storageOf(flags.storage),
        flags: ["--bcrypt-cost", "4", "--auth-token-ttl", "3600"],
        nodeFlags: probeFlags(folder),
        isProxied: false,
      });
      clusters.push(cluster);
      subjects.push(await setUp(cluster));
    }
    const startCpuMs = subjects.map((subject) => serverOf(subject).usage().cpuMs);
    for (let from = 0, order = subjects; from < keys; from += PUTS_PER_ROUND, order = order.toReversed())
      for (const subject of order) await writeRound(subject, from, Math.min(keys, from + PUTS_PER_ROUND));
    await sleep(SETTLE_MS);
    const cpuMs = subjects.map((subject, i) => serverOf(subject).usage().cpuMs - startCpuMs[i]!);
    const results: Result[] = [];
    for (const [i, subject] of subjects.entries()) {
      const { heapUsed, rss } = await memoryOf(subject, folder);
      results.push({ cpu: (1_000 * cpuMs[i]!) / keys, heap: heapUsed / MIB, rss: rss / MIB });
      assert.equal((await subject.root.kv.range(prefix("keys/"), { countOnly: true })).count, keys);
    }
    const { root } = subjects.at(-1)!;
    const key = keyOf(keys - 1);
    const [stamp] = await root.stamps([{ key, revision: (await root.get(key))!.revision }]);
    assert.equal(stamp?.author, userOf(keys - 1));
    return results;
  } finally {
    for (const { root, connections } of subjects) {
      root.destroy();
      for (const connection of connections) connection.close();
    }
    for (const cluster of clusters) await cluster.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function memoryOf(subject: Subject, folder: string): Promise<NodeJS.MemoryUsage> {
  const probe = await Probe.connect(folder, serverOf(subject).pid);
  await probe.collect();
  await sleep(SETTLE_MS);
  const usage = await probe.collect();
  probe.close();
  return usage;
}

function print(title: string, runs: readonly Result[][]): void {
  console.log(title);
  for (const [name, label] of Object.entries(measures) as [keyof Result, string][]) {
    const mean = (side: number): number => runs.reduce((sum, run) => sum + run[side]![name], 0) / runs.length;
    const percent = 100 * (mean(1) / mean(0) - 1);
    const change = `${percent < 0 ? "" : "+"}${percent.toFixed(1)} %`;
    console.log(`  ${label.padEnd(20)} ${mean(0).toFixed(1)} -> ${mean(1).toFixed(1)} (${change})`);
  }
}

async function main(): Promise<void> {
  if ((flags.compare === undefined) === (flags.program === undefined))
    throw new Error("name the build to compare with: give either --compare REV or --program PATH");
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-authors-"));
  const built = flags.compare === undefined ? undefined : buildRevision(flags.compare, folder);
  try {
    const programs = [built?.program ?? flags.program!, join(repositoryRoot, "bin", "run.js")];
    console.log(
      `${built?.name ?? flags.program} -> working tree: ${flags.keys} keys, ${flags.storage} engine`,
    );
    const runs: Result[][] = [];
    while (runs.length < Number(flags.repeat)) {
      runs.push(await measure(programs, Number(flags.keys), folder));
      print(`repetition ${runs.length}`, runs.slice(-1));
    }
    print("mean", runs);
  } finally {
    built?.remove();
    rmSync(folder, { recursive: true, force: true });
  }
}

await main();
