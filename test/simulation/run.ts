import { fork } from "node:child_process";
import { rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { type Storage, storageOf } from "../support/harness/storages.ts";
import { printSummary, printVerdict } from "../support/harness/summary.ts";
import { bundleProgram } from "./bundle-program.ts";
import { FaultCounts } from "./fault-counts.ts";
import { injectedBugs } from "./faults/injected-bugs.ts";
import { regressions } from "./faults/regressions.ts";
import { type FaultKind, faultKinds } from "./settings.ts";
import { runSimulation } from "./simulation.ts";

/**
 * The simulator's command line, `npm test -- simulation`. See README.md in this directory.
 *
 * - `--seed N`: the first seed (default 1).
 * - `--seeds N`: number of consecutive seeds (default 1).
 * - `--time T`: virtual duration of the fault phase, such as 90s, 5m or 1h (default 60s).
 * - `--members N`: initial number of members (default: drawn from the seed).
 * - `--faults F,F`: the faults to inject (default: drawn from the seed).
 * - `--storage S`: the engine, one of memory (default), rocksdb (on a simulated database) and mixed.
 * - `--leaseholders N`: number of lease clients (default: drawn from the seed).
 * - `--jobs N`: number of worker processes (default: one per core, at most one per 10 seeds). Fewer than 10 seeds
 *   with one job run in this process.
 * - `--harsh`: enables latency spikes for every seed instead of only some.
 * - `--trace`: prints every event and every log line of the members.
 * - `--mutant N,N`: applies mutants from `faults/mutants.ts`, and stops at the first seed that detects them.
 * - `--injected-bugs`: runs each injected bug until it is detected, for at most 200 seeds.
 * - `--regressions`: reintroduces each fixed bug and runs until it is detected, for at most 1,000 harsh
 *   seeds.
 * - `--sample`: with `--regressions`, leaves out the bugs that take long to find, and names them.
 *
 * Each seed or bug counts as one test. Exits with 1 if a seed fails or does not run, or if a bug is not detected.
 */
const USAGE =
  "npm test -- simulation [--seed N] [--seeds N] [--time T] [--members N] [--faults F,F] [--storage memory|rocksdb|mixed] [--leaseholders N] [--jobs N] [--harsh] [--trace] [--mutant N,N] [--injected-bugs] [--regressions [--sample]]";
const INJECTED_BUG_SEEDS_MAX = 200;
const REGRESSION_SEEDS_MAX = 1_000;
const SEEDS_PER_JOB_MIN = 10;

interface Options {
  readonly seed: number;
  readonly seeds: number;
  readonly safetyMs: number;
  readonly members: number | undefined;
  readonly faults: readonly FaultKind[] | undefined;
  readonly storage: Storage;
  readonly leaseholders: number | undefined;
  readonly jobs: number;
  readonly isHarsh: true | undefined;
  readonly isTraced: boolean;
  readonly mutants: readonly number[];
  readonly hasInjectedBugs: boolean;
  readonly hasRegressions: boolean;
  readonly isSample: boolean;
}

/** The result of one seed, as a worker process reports it. */
type Report =
  | { readonly seed: number; readonly failure: string }
  | {
      readonly seed: number;
      readonly failure: undefined;
      readonly traceHash: string;
      readonly virtualMs: number;
      readonly events: number;
      readonly counts: readonly [string, number][];
    };

function parseOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: "string", default: "1" },
      seeds: { type: "string", default: "1" },
      time: { type: "string", default: "60s" },
      members: { type: "string" },
      faults: { type: "string" },
      storage: { type: "string", default: "memory" },
      leaseholders: { type: "string" },
      jobs: { type: "string" },
      harsh: { type: "boolean", default: false },
      trace: { type: "boolean", default: false },
      mutant: { type: "string" },
      "injected-bugs": { type: "boolean", default: false },
      regressions: { type: "boolean", default: false },
      sample: { type: "boolean", default: false },
    },
  });
  const seeds = integer(values.seeds, 1);
  const jobsMax = Math.max(1, Math.floor(seeds / SEEDS_PER_JOB_MIN));
  return {
    seed: integer(values.seed),
    seeds,
    safetyMs: duration(values.time),
    members: values.members === undefined ? undefined : integer(values.members),
    faults: values.faults?.split(",").map(faultKind),
    storage: storageOf(values.storage),
    leaseholders: values.leaseholders === undefined ? undefined : integer(values.leaseholders),
    jobs:
      values.jobs === undefined
        ? Math.min(jobsMax, availableParallelism())
        : Math.min(seeds, integer(values.jobs, 1)),
    isHarsh: values.harsh || undefined,
    isTraced: values.trace,
    mutants: values.mutant?.split(",").map((text) => integer(text)) ?? [],
    hasInjectedBugs: values["injected-bugs"],
    hasRegressions: values.regressions,
    isSample: values.sample,
  };
}

function integer(text: string, min = 0): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < min)
    throw new Error(`${text} is not an integer of at least ${min}\n${USAGE}`);
  return value;
}

function faultKind(text: string): FaultKind {
  const kind = faultKinds.find((each) => each === text);
  if (kind === undefined)
    throw new Error(`unknown fault ${text}; expected one of ${faultKinds.join(",")}\n${USAGE}`);
  return kind;
}

function duration(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h)?$/.exec(text);
  const unitsMs: Record<string, number> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };
  if (match === null) throw new Error(`${text} is not a duration\n${USAGE}`);
  return Number(match[1]) * unitsMs[match[2] ?? "s"]!;
}

/** Returns the arguments that, together with a seed, determine a simulation. */
function simulationArgs({ safetyMs, members, faults, storage, leaseholders, isHarsh }: Options): string[] {
  return [
    "--time",
    `${safetyMs / 1000}s`,
    ...(members === undefined ? [] : ["--members", String(members)]),
    ...(faults === undefined ? [] : ["--faults", faults.join(",")]),
    ...(storage === "memory" ? [] : ["--storage", storage]),
    ...(leaseholders === undefined ? [] : ["--leaseholders", String(leaseholders)]),
    ...(isHarsh === undefined ? [] : ["--harsh"]),
  ];
}

/** Returns the command that reproduces the run of one seed. */
function replayCommand(seed: number, options: Options): string {
  const rest = simulationArgs(options).map((arg) => (arg.includes(" ") ? JSON.stringify(arg) : arg));
  return `npm test -- simulation --seed ${seed} ${rest.join(" ")}`;
}

let currentSeed = 0;

async function runSeed(seed: number, options: Options): Promise<Report> {
  currentSeed = seed;
  const { safetyMs, members, faults, storage, leaseholders, isHarsh, isTraced } = options;
  try {
    const onTrace = isTraced ? (line: string): void => console.log(line) : undefined;
    const { traceHash, virtualMs, events, counts } = await runSimulation({
      seed,
      safetyMs,
      members,
      faults,
      storage,
      leaseholders,
      isHarsh,
      onTrace,
    });
    return { seed, failure: undefined, traceHash, virtualMs, events, counts: counts.entries() };
  } catch (error) {
    return { seed, failure: error instanceof Error ? (error.stack ?? error.message) : String(error) };
  }
}

/** Runs one worker's share of the seeds: every `jobs`-th seed, starting at offset `first`. */
async function runShare(options: Options, first: number, onReport: (report: Report) => void): Promise<void> {
  for (let i = first; i < options.seeds; i += options.jobs) {
    onReport(await runSeed(options.seed + i, options));
    // A simulation never yields to the event loop, so yield here to let the report be sent.
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/**
 * Runs the seeds in worker processes until all are done or `onReport` calls `stop`. A worker that crashes does not
 * report its remaining seeds.
 */
async function runShares(
  options: Options,
  onReport: (report: Report, stop: () => void) => void,
): Promise<void> {
  const { jobs, mutants, seed, seeds } = options;
  const program = await bundleProgram(fileURLToPath(import.meta.url), mutants);
  const share = ["--seed", `${seed}`, "--seeds", `${seeds}`, "--jobs", `${jobs}`];
  const enough = new AbortController();
  const runOne = (first: number): Promise<void> =>
    new Promise((resolve, reject) => {
      const child = fork(program, [...share, ...simulationArgs(options)], {
        env: { ...process.env, METASTORE_SIM_SHARE: String(first) },
        execArgv: ["--enable-source-maps"],
      });
      enough.signal.addEventListener("abort", () => child.kill("SIGKILL"));
      child.on("message", (report) => onReport(report as Report, () => enough.abort()));
      child.on("error", reject);
      // Unlike "exit", this event follows the worker's last message.
      child.on("close", (code, signal) => {
        if (code !== 0 && !enough.signal.aborted)
          console.log(`a simulation worker exited with ${code ?? signal}`);
        resolve();
      });
    });
  try {
    await Promise.all(Array.from({ length: jobs }, (_, first) => runOne(first)));
  } finally {
    rmSync(program);
  }
}

async function runSeeds(options: Options): Promise<number> {
  const total = new FaultCounts();
  const startMs = performance.now();
  let seeds = 0;
  let failed = 0;
  let virtualMs = 0;
  let events = 0;
  let lastHash = "";
  const onReport = (report: Report): void => {
    seeds++;
    if (report.failure !== undefined) {
      failed++;
      console.log(
        `seed ${report.seed} FAILED\n${report.failure}\nreplay: ${replayCommand(report.seed, options)}\n`,
      );
      return;
    }
    virtualMs += report.virtualMs;
    events += report.events;
    lastHash = report.traceHash;
    for (const [kind, count] of report.counts) total.add(kind, count);
    if (seeds % 50 === 0) console.log(`${seeds} of ${options.seeds} seeds, ${failed} failed`);
  };
  const isInProcess = options.jobs === 1 && options.seeds < SEEDS_PER_JOB_MIN;
  if (isInProcess) await runShare(options, 0, onReport);
  else await runShares(options, onReport);
  const tookMs = performance.now() - startMs;
  const cpu = process.cpuUsage();
  const rows: [string, string][] = [
    ["seeds", `${seeds}, ${failed} failed`],
    ["virtual time", `${(virtualMs / 60_000).toFixed(1)} min`],
    ["events", String(events)],
    ...total.entries().map(([kind, count]): [string, string] => [kind, String(count)]),
    [
      "took",
      `${(tookMs / 1000).toFixed(1)} s on ${options.jobs} ${options.jobs === 1 ? "process" : "processes"}`,
    ],
  ];
  if (seeds === 1) rows.push(["trace hash", lastHash]);
  if (isInProcess) rows.push(["CPU time", `${((cpu.user + cpu.system) / 1e6).toFixed(1)} s`]);
  const width = Math.max(...rows.map(([name]) => name.length));
  for (const [name, value] of rows) console.log(`${name.padEnd(width)}  ${value}`);
  if (seeds !== options.seeds) console.log(`FAILED: ${seeds} seeds ran, but --seeds is ${options.seeds}`);
  return printSummary({ passed: seeds - failed, failed: failed + Math.abs(options.seeds - seeds) });
}

/**
 * Runs seeds with mutants applied until one fails with a message that matches `expectedFailure`. Returns true
 * only if that seed also passes without the mutants.
 */
async function runMutant(
  options: Options,
  what = `mutant ${options.mutants.join()}`,
  expectedFailure = /./,
): Promise<boolean> {
  const startMs = performance.now();
  let seeds = 0;
  let found: { readonly seed: number; readonly failure: string } | undefined;
  await runShares(options, ({ seed, failure }, stop) => {
    seeds++;
    if (failure === undefined || found !== undefined || !expectedFailure.test(failure)) return;
    found = { seed, failure: failure.split("\n")[0]! };
    stop();
  });
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  const baseline = found && (await runSeed(found.seed, options));
  const verdict = found === undefined ? "MISSED" : baseline?.failure === undefined ? "found " : "UNSURE";
  const finding = found === undefined ? "nothing" : `seed ${found.seed}: ${found.failure}`;
  console.log(`${verdict}  ${what}: ${seeds} seeds in ${seconds} s; ${finding}`);
  if (verdict === "UNSURE")
    console.log(`        that seed also fails without the mutant: ${baseline?.failure}`);
  return verdict === "found ";
}

async function runRegressions(options: Options): Promise<number> {
  let missed = 0;
  const faults = regressions.filter(({ isRare }) => !(options.isSample && isRare));
  for (const { name } of regressions.filter((each) => !faults.includes(each)))
    console.log(`not in the sample: ${name}`);
  for (const { name, expectedFailure, ...fault } of faults) {
    const settings = {
      leaseholders: undefined,
      ...fault,
      isHarsh: true as const,
      seeds: REGRESSION_SEEDS_MAX,
    };
    const isFound = await runMutant(
      { ...options, ...settings, jobs: availableParallelism() },
      name,
      expectedFailure,
    );
    if (!isFound) missed++;
  }
  return printSummary({ passed: faults.length - missed, failed: missed });
}

/**
 * Checks that every injected bug is detected. To check that the same seeds pass without the bugs, run
 * with `--seeds 200`.
 */
async function runInjectedBugs(options: Options): Promise<number> {
  let missed = 0;
  for (const { name, seams, faults: needed } of injectedBugs) {
    let found: string | undefined;
    let tried = 0;
    while (found === undefined && tried < INJECTED_BUG_SEEDS_MAX) {
      const seed = options.seed + tried++;
      const { safetyMs, members, faults, storage, isHarsh } = options;
      const settings = { seed, safetyMs, members, faults: faults ?? needed, storage, isHarsh, seams };
      await runSimulation(settings).catch((error: Error) => {
        found = error.message.trim().split("\n")[0];
      });
    }
    if (found === undefined) missed++;
    console.log(
      `${found === undefined ? "MISSED" : "found "}  ${name}: ${tried} seeds; ${found ?? "nothing"}`,
    );
  }
  return printSummary({ passed: injectedBugs.length - missed, failed: missed });
}

const options = parseOptions(process.argv.slice(2));
const share = process.env.METASTORE_SIM_SHARE;
if (share !== undefined) {
  // An unhandled error in a member fails the current seed and ends this worker.
  process.once("uncaughtException", (error) => {
    process.send!({ seed: currentSeed, failure: error.stack ?? error.message }, () => process.exit(1));
  });
  await runShare(options, Number(share), (report) => process.send!(report));
  process.disconnect!();
} else {
  const run = (): Promise<number> => {
    if (options.hasRegressions) return runRegressions(options);
    if (options.hasInjectedBugs) return runInjectedBugs(options);
    return options.mutants.length === 0
      ? runSeeds(options)
      : runMutant(options).then((isFound) => printVerdict(isFound));
  };
  process.exitCode = await run();
}
