/**
 * The default benchmark of `npm run bench`. Runs the same workloads against MetaStore and the reference etcd,
 * alternating between them, and prints the results as Markdown tables. With `--compare REV` it compares the
 * working tree with a Git revision instead, and with `--compare-flag=FLAG` with a server that has that flag.
 *
 * With `--write`, it also saves the results and regenerates docs/reports/benchmarks.md and the README's
 * chart. README.md in this folder describes all options.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build, checkBuild } from "../test/support/harness/build.ts";
import { repositoryRoot } from "../test/support/harness/index.ts";
import { buildRevision } from "../test/support/harness/revision.ts";
import { type ComparisonSettings, measureGroup, pooled, type Result } from "./harness/comparison.ts";
import { EtcdBenchmark } from "./harness/etcd-benchmark.ts";
import { readFlags } from "./harness/flags.ts";
import { LoadGenerator } from "./harness/generator.ts";
import { groupsOf, type Point, planOf, titleOf, workloads } from "./harness/plan.ts";
import {
  bareBuiltIn,
  bareGrpcJs,
  type Engine,
  etcd,
  findEtcd,
  type MetaStoreOptions,
  metaStore,
  type ServerUnderTest,
} from "./harness/server-under-test.ts";
import { measureStore } from "./harness/store.ts";
import { chartOf } from "./report/chart.ts";
import { reportOf, sectionLines } from "./report/document.ts";
import { featureSectionOf, withFeatureSection } from "./report/features.ts";
import { progressLine, revisionTable, runtimeTable, workloadTable } from "./report/report.ts";
import { conditionsOf, type Outcome, ResultsFile, titleOfOutcome, titleOfStore } from "./report/results.ts";
import { etcdRowsOf, type Pairing, rowsOf } from "./report/rows.ts";

const GROWTH_KEYS = [1_000, 100_000, 1_000_000];
const HUGE_KEYS = 10_000_000;
const BOTH_ENGINES: readonly Engine[] = ["memory", "rocksdb"];

const flags = readFlags(process.argv.slice(2));
const resultsFile = new ResultsFile(join(repositoryRoot, "docs/reports/benchmarks.jsonl"));
const print = (lines: readonly string[]): void => console.log(`\n${lines.join("\n")}`);

/** Regenerates the report and the chart from the saved results. */
function render(): void {
  const run = resultsFile.read();
  const path = join(repositoryRoot, "docs/reports/benchmarks.md");
  writeFileSync(path, withFeatureSection(reportOf(run), featureSectionOf(readFileSync(path, "utf8"))));
  writeFileSync(join(repositoryRoot, "docs/images/benchmark.svg"), chartOf(run));
  console.log("wrote docs/reports/benchmarks.md and docs/images/benchmark.svg");
}

/** Runs one part of the benchmark. A failure sets the exit code, but does not prevent the remaining parts. */
async function attempt(measure: () => Promise<void>): Promise<void> {
  try {
    await measure();
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
  }
}

async function measurePoints(
  points: readonly Point[],
  serversOf: (point: Point) => readonly ServerUnderTest[],
  settings: ComparisonSettings,
  onResult?: (result: Result) => void,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const group of groupsOf(points)) {
    await attempt(async () => {
      for await (const result of measureGroup(serversOf, group, settings)) {
        results.push(result);
        onResult?.(result);
        console.log(progressLine(result));
      }
    });
  }
  return results;
}

async function compareWithEtcd(settings: ComparisonSettings): Promise<void> {
  const etcdProgram = findEtcd(flags.against);
  if (etcdProgram === undefined && flags.isWritten) throw new Error("--write needs etcd: add it to the PATH");
  if (etcdProgram === undefined) console.log("no reference etcd: measuring MetaStore only");
  const serversWith = (engines: readonly Engine[]): ServerUnderTest[] => [
    ...(flags.engines ?? engines).map((engine) => metaStore({ engine })),
    ...(etcdProgram === undefined ? [] : [etcd(etcdProgram)]),
  ];
  const plan = planOf(flags);
  const planned = [...plan.map(titleOf), ...flags.storeKeys.map(titleOfStore)];
  const conditions = conditionsOf(settings, etcdProgram, planned);
  const outcomes: Outcome[] = flags.isResumed ? resultsFile.resume(conditions) : [];
  if (flags.isWritten && !flags.isResumed) resultsFile.start(conditions);
  const isMissing = (title: string): boolean => !outcomes.map(titleOfOutcome).includes(title);
  const save = (outcome: Outcome): void => {
    outcomes.push(outcome);
    if (flags.isWritten) resultsFile.append(outcome);
  };
  const missing = plan.filter((point) => isMissing(titleOf(point)));
  await measurePoints(
    missing,
    ({ workload }) => serversWith(workloads[workload].engines ?? ["memory"]),
    settings,
    save,
  );
  for (const keys of flags.storeKeys.filter((count) => isMissing(titleOfStore(count)))) {
    console.log(`measuring: ${titleOfStore(keys)}`);
    await attempt(async () => save(await measureStore(serversWith(BOTH_ENGINES), keys, settings)));
  }
  const rows = etcdRowsOf({ conditions, outcomes });
  print([...sectionLines(rows), ...runtimeTable(rows)]);
  if (flags.isWritten) render();
}

async function compareWithRevision(name: string, settings: ComparisonSettings): Promise<void> {
  build(repositoryRoot);
  const revision = buildRevision(name, settings.folder);
  try {
    await compareWithBase({ title: revision.name, program: revision.program }, settings);
  } finally {
    revision.remove();
  }
}

/** Compares the working tree with another MetaStore server on the same engine. */
async function compareWithBase(
  options: Omit<MetaStoreOptions, "engine">,
  settings: ComparisonSettings,
): Promise<void> {
  const engine = flags.engines?.[0] ?? "memory";
  const subject = metaStore({ title: "working tree", engine });
  const base = metaStore({ ...options, engine });
  // Of two equal servers, the one that starts first can measure several percent slower, so each starts first once.
  const results = pooled([
    ...(await measurePoints(planOf(flags), () => [subject, base], settings)),
    ...(await measurePoints(planOf(flags), () => [base, subject], settings)),
  ]);
  const rows = rowsOf(results, [{ label: engine, subject: subject.title, base: base.title }]);
  print([`${subject.title} / ${base.title}:`, "", ...workloadTable(rows), ...revisionTable(rows)]);
}

/** Measures points on several servers, and prints the pairings' results. */
async function compareServers(
  servers: readonly ServerUnderTest[],
  points: readonly Point[],
  pairings: readonly Pairing[],
  settings: ComparisonSettings,
): Promise<void> {
  const results: Result[] = [];
  for await (const result of measureGroup(() => servers, points, settings)) results.push(result);
  print(workloadTable(rowsOf(results, pairings)));
}

/** Compares MetaStore's put throughput with that of each gRPC transport serving canned responses. */
function measureTransports(settings: ComparisonSettings): Promise<void> {
  const server = metaStore({ engine: "memory" });
  const over = ({ title }: ServerUnderTest): Pairing => ({
    label: `memory / ${title}`,
    subject: server.title,
    base: title,
  });
  const pairings = [over(bareGrpcJs), over(bareBuiltIn)];
  const points: Point[] = [{ workload: "put", clients: 100, members: 1 }];
  return compareServers([server, bareGrpcJs, bareBuiltIn], points, pairings, settings);
}

/** Compares the throughput of larger stores with that of the smallest one. */
function measureGrowth(engine: Engine, settings: ComparisonSettings): Promise<void> {
  const servers = [...GROWTH_KEYS, ...(flags.isHuge ? [HUGE_KEYS] : [])].map((keys) =>
    metaStore({ title: `${keys.toLocaleString("en-US")} keys`, engine, keys }),
  );
  const [base = "", ...larger] = servers.map(({ title }) => title);
  const pairings = larger.map((subject) => ({
    label: `${engine}, ${subject} / ${base}`,
    subject,
    base,
  }));
  const points = (["range", "put"] as const).map((workload) => ({ workload, clients: 100, members: 1 }));
  return compareServers(servers, points, pairings, settings);
}

async function main(folder: string): Promise<void> {
  if (flags.isRendered) return render();
  const generator = new LoadGenerator(folder);
  const settings: ComparisonSettings = {
    ...flags,
    generator,
    etcdBenchmark: new EtcdBenchmark(folder),
    folder,
  };
  console.log(
    `Node ${process.version}, ${generator.title}, ${flags.warmUpSeconds} s of warm-up, ${flags.groups} groups of slices or ${flags.repeat} runs of ${flags.seconds} s`,
  );
  if (flags.revision !== undefined) return compareWithRevision(flags.revision, settings);
  checkBuild();
  if (flags.baseFlag !== undefined)
    return compareWithBase({ title: flags.baseFlag, flags: [flags.baseFlag] }, settings);
  await compareWithEtcd(settings);
  if (flags.hasBare) await measureTransports(settings);
  if (flags.hasGrowth)
    for (const engine of flags.engines ?? ["memory"]) await measureGrowth(engine, settings);
}

const folder = mkdtempSync(join(tmpdir(), "metastore-bench-"));
try {
  await main(folder);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
