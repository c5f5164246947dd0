/**
 * Entry point of `npm run bench`. Runs the same workloads against MetaStore and the reference etcd,
 * alternating between them, and prints the results as Markdown tables. With `--compare REV` it compares the
 * working tree with a Git revision instead.
 *
 * With `--write`, each table also replaces its section of docs/reports/benchmarks.md. README.md in this
 * folder describes all options.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build, checkBuild } from "../support/harness/build.ts";
import { repositoryRoot } from "../support/harness/index.ts";
import { buildRevision, type Revision } from "../support/harness/revision.ts";
import { type ComparisonSettings, runComparison } from "./harness/comparison.ts";
import { type BenchFlags, readFlags } from "./harness/flags.ts";
import { LoadGenerator } from "./harness/generator.ts";
import { groupsOf, type Point, planOf } from "./harness/plan.ts";
import {
  bareBuiltIn,
  bareGrpcJs,
  etcd,
  findEtcd,
  metaStore,
  type ServerUnderTest,
} from "./harness/server-under-test.ts";
import { measureStores } from "./micro/store-bench.ts";
import { writeSection } from "./report/document.ts";
import { conditionLines } from "./report/environment.ts";
import { type Pairing, pairingLines } from "./report/report.ts";
import { engineTargetOf, etcdTargetOf, growthTarget, transportTarget } from "./report/targets.ts";

const BARE_POINT: Point = { workload: "put", clients: 100, members: 1 };
const GROWTH_KEYS = [1_000, 100_000, 1_000_000];
const HUGE_KEYS = 10_000_000;
const GROWTH_CLIENTS = 100;

const flags = readFlags(process.argv.slice(2));

/**
 * Measures one section of the report and prints it. With `--write`, also saves the section to the report
 * file.
 */
async function runSection(
  name: string,
  title: string,
  measure: () => Promise<string[]>,
  conditions: readonly string[],
): Promise<void> {
  const lines = await measure();
  console.log(`\n${lines.join("\n")}`);
  if (flags.isWritten) writeSection(name, title, [...conditions, ...lines]);
}

/**
 * Returns the servers to measure and the pairs to compare. etcd comes last, because the last server's maximum
 * throughput determines the rate of the fixed-rate workload.
 */
function againstEtcd(etcdProgram: string | undefined): {
  serversUnderTest: ServerUnderTest[];
  pairings: Pairing[];
} {
  const metaStores = flags.engines.map((engine) => metaStore({ engine }));
  const referenceEtcd = etcdProgram === undefined ? undefined : etcd(etcdProgram);
  const pairings: Pairing[] = metaStores.map((subject) => ({
    subject,
    base: referenceEtcd,
    targetOf: etcdTargetOf,
  }));
  const [memory, rocksdb] = metaStores;
  if (memory !== undefined && rocksdb !== undefined) {
    pairings.push({ subject: rocksdb, base: memory, targetOf: engineTargetOf });
  }
  return {
    serversUnderTest: [...metaStores, ...(referenceEtcd === undefined ? [] : [referenceEtcd])],
    pairings,
  };
}

function againstRevision(revision: Revision): { serversUnderTest: ServerUnderTest[]; pairings: Pairing[] } {
  const engine = flags.engines[0] ?? "memory";
  const subject = metaStore({ title: "working tree", engine });
  const base = metaStore({ title: revision.name, program: revision.program, engine });
  return { serversUnderTest: [subject, base], pairings: [{ subject, base, targetOf: "no target" }] };
}

async function measureTable(
  { serversUnderTest, pairings }: ReturnType<typeof againstEtcd>,
  settings: ComparisonSettings,
): Promise<string[]> {
  const members = flags.members ?? (flags.isTls ? 1 : undefined);
  const results = await runComparison(serversUnderTest, groupsOf(planOf({ ...flags, members })), settings);
  return pairings.flatMap((pairing) => pairingLines(pairing, results));
}

/** Compares MetaStore's put throughput with that of each gRPC transport serving canned responses. */
async function measureTransports(settings: ComparisonSettings): Promise<string[]> {
  const subject = metaStore({ engine: "memory" });
  const folder = join(settings.folder, "bare");
  const results = await runComparison([subject, bareGrpcJs, bareBuiltIn], [[BARE_POINT]], {
    ...settings,
    folder,
  });
  return [
    ...pairingLines({ subject, base: bareGrpcJs, targetOf: () => transportTarget }, results),
    ...pairingLines({ subject, base: bareBuiltIn, targetOf: () => undefined }, results),
  ];
}

async function measureGrowth(settings: ComparisonSettings): Promise<string[]> {
  const { engines, isHuge } = flags;
  const lines: string[] = [];
  for (const engine of engines) {
    const serversUnderTest = [...GROWTH_KEYS, ...(isHuge ? [HUGE_KEYS] : [])].map((keys) =>
      metaStore({ title: `${keys.toLocaleString("en-US")} keys`, engine, keys }),
    );
    // Reads run first, because puts add history to the store.
    const points = (["range", "put"] as const).map(
      (workload): Point => ({ workload, clients: GROWTH_CLIENTS, members: 1 }),
    );
    const folder = join(settings.folder, engine);
    const results = await runComparison(serversUnderTest, [points], { ...settings, folder });
    const [base, ...larger] = serversUnderTest;
    if (engines.length > 1) lines.push(`With \`--storage ${engine}\`:`, "");
    for (const subject of larger) {
      lines.push(...pairingLines({ subject, base, targetOf: () => growthTarget }, results));
    }
  }
  return lines;
}

async function main(folder: string): Promise<void> {
  const etcdProgram = flags.revision === undefined ? findEtcd(flags.against) : undefined;
  if (etcdProgram === undefined && flags.revision === undefined)
    console.log("no reference etcd: measuring MetaStore only");
  const generator = LoadGenerator.prepare(folder);
  const { seconds, repeat, keys, to, isTls, rate } = flags;
  const settings: ComparisonSettings = { seconds, repeat, keys, to, isTls, rate, generator, folder };
  const method = `load generator: ${generator.title}; ${keys} keys, values of 256 B, ${seconds} s per run, ${repeat} interleaved repetitions`;
  console.log(method);
  const conditions = conditionLines(method, etcdProgram);
  if (flags.revision !== undefined) {
    build(repositoryRoot);
    const revision = buildRevision(flags.revision, folder);
    try {
      await runSection("", "", () => measureTable(againstRevision(revision), settings), conditions);
    } finally {
      revision.remove();
    }
    return;
  }
  checkBuild();
  if (flags.hasTable) {
    const { name, title } = workloadSection(flags);
    await runSection(name, title, () => measureTable(againstEtcd(etcdProgram), settings), conditions);
  }
  if (flags.hasBare)
    await runSection("bare", "Transport overhead", () => measureTransports(settings), conditions);
  if (flags.hasStore) {
    const subjects = flags.engines.map((engine) => metaStore({ engine }));
    const base = etcdProgram === undefined ? undefined : etcd(etcdProgram);
    const measure = (): Promise<string[]> =>
      measureStores(subjects, base, { keys: flags.storeKeys, repeat, generator, folder });
    await runSection("store", "Large store: memory and startup time", measure, conditions);
  }
  if (flags.hasGrowth)
    await runSection("growth", "Throughput by store size", () => measureGrowth(settings), conditions);
}

/**
 * Returns the id and title of the workload section. Each combination of options has its own section in the
 * report.
 */
function workloadSection({ members, engines, isTls }: BenchFlags): { name: string; title: string } {
  const kinds: [isSo: boolean, name: string, title: string][] = [
    [members !== undefined && members > 1, "members", `${members} members`],
    [engines.length > 1, "both", "both engines"],
    [engines.length === 1 && engines[0] === "rocksdb", "rocksdb", "RocksDB engine"],
    [isTls, "tls", "TLS"],
  ];
  const chosen = kinds.filter(([applies]) => applies);
  if (chosen.length === 0) return { name: "table", title: "Workloads" };
  return {
    name: chosen.map(([, name]) => name).join("-"),
    title: `Workloads, ${chosen.map(([, , title]) => title).join(", ")}`,
  };
}

const folder = mkdtempSync(join(tmpdir(), "metastore-bench-"));
try {
  await main(folder);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
