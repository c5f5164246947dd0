/**
 * Entry point of the mutation tests. Applies one mutant at a time to a copy of the repository and reports
 * which test kills it.
 *
 * Usage: `npm test -- mutants [--only 7,101] [--area raft,node] [--public DIR] [--write]`. See README.md
 * in this folder.
 *
 * Exits with 1 if a mutant survives unexpectedly or is invalid, with 2 if the tests fail without a mutant,
 * and with 64 on a usage error.
 */
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { describeRun } from "./document.ts";
import { type Area, areas } from "./mutant.ts";
import { mutantsOf } from "./mutants.ts";
import { Sandbox } from "./sandbox.ts";
import { planTrial, seedsPlan, type TrialPlan, withoutSeeds } from "./trial-plan.ts";
import { abandonTrial, runTrial } from "./trial-process.ts";
import { describeScore, describeVerdict, judge, type Verdict } from "./verdict.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
/**
 * Timeout of a run without a mutant. A mutant's timeout is the measured baseline times LIMIT_FACTOR, plus
 * LIMIT_EXTRA_MS.
 */
const BASELINE_LIMIT_MS = 1_800_000;
const LIMIT_FACTOR = 3;
const LIMIT_EXTRA_MS = 30_000;

interface Options {
  readonly chosen: ReadonlyMap<Area, ReadonlySet<number>>;
  readonly publicTraces: string | undefined;
  readonly isWritten: boolean;
}

/** Parses the command line. Throws Error on a usage error. */
function parseOptions(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: "string" },
      area: { type: "string" },
      public: { type: "string" },
      write: { type: "boolean", default: false },
    },
  });
  const isPartial = values.only !== undefined || values.area !== undefined;
  if (values.write && isPartial)
    throw new Error("--write runs all mutants and cannot be combined with --only or --area");
  const named = values.area?.split(",") ?? [...areas];
  for (const name of named) {
    if (!areas.includes(name as Area))
      throw new Error(`unknown area ${name}: expected one of ${areas.join(", ")}`);
  }
  const requested = values.only?.split(",").map(Number);
  const all = new Set(areas.flatMap((area) => mutantsOf[area].map(({ number }) => number)));
  for (const number of requested ?? []) if (!all.has(number)) throw new Error(`unknown mutant ${number}`);
  const chosen = new Map<Area, ReadonlySet<number>>();
  for (const area of areas) {
    if (!named.includes(area)) continue;
    const numbers = mutantsOf[area].map(({ number }) => number);
    const left = numbers.filter((number) => requested?.includes(number) ?? true);
    if (left.length > 0) chosen.set(area, new Set(left));
  }
  const publicTraces = values.public === undefined ? undefined : resolve(values.public);
  return { chosen, publicTraces, isWritten: values.write };
}

/** Runs the plan without a mutant and returns its duration, or undefined if it fails. */
async function measureBaseline(sandbox: Sandbox, what: string, plan: TrialPlan): Promise<number | undefined> {
  const outcome = await runTrial(sandbox.root, plan, BASELINE_LIMIT_MS);
  const seconds = (outcome.tookMs / 1000).toFixed(1);
  if (outcome.kind === "survived") {
    console.log(`${what}: passes without a mutant (${seconds} s)`);
    return outcome.tookMs;
  }
  const by = outcome.kind === "killed" ? `${outcome.by}\n    ` : "";
  console.log(`${what}: FAILS without a mutant (${seconds} s)\n    ${by}${outcome.why}`);
  return undefined;
}

/**
 * Runs the selected mutants of one area. Returns undefined if the area's tests fail without a mutant.
 * `seedsMs` is the baseline duration of the simulations.
 */
async function runArea(
  sandbox: Sandbox,
  area: Area,
  { chosen, publicTraces }: Options,
  seedsMs: number,
): Promise<Verdict[] | undefined> {
  const plan = planTrial(sandbox.root, area, undefined, publicTraces);
  const baselineMs = await measureBaseline(sandbox, area, withoutSeeds(plan));
  if (baselineMs === undefined) return undefined;
  const limitMs = (baselineMs + seedsMs) * LIMIT_FACTOR + LIMIT_EXTRA_MS;
  const verdicts: Verdict[] = [];
  for (const mutant of mutantsOf[area].filter(({ number }) => chosen.get(area)?.has(number))) {
    const trial = planTrial(sandbox.root, area, mutant, publicTraces);
    const outcome = await sandbox.with(area, mutant, () => runTrial(sandbox.root, trial, limitMs));
    const verdict: Verdict = { area, mutant, outcome };
    console.log(describeVerdict(verdict));
    verdicts.push(verdict);
  }
  return verdicts;
}

async function main(options: Options): Promise<number> {
  const startMs = performance.now();
  const sandbox = new Sandbox(root);
  process.once("exit", () => {
    abandonTrial();
    sandbox.remove();
  });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(130));
  for (const area of options.chosen.keys()) {
    for (const mutant of mutantsOf[area]) sandbox.check(area, mutant);
  }
  const seedsMs = await measureBaseline(sandbox, "simulations", seedsPlan);
  if (seedsMs === undefined) return 2;
  const verdicts: Verdict[] = [];
  for (const area of options.chosen.keys()) {
    const found = await runArea(sandbox, area, options, seedsMs);
    if (found === undefined) return 2;
    verdicts.push(...found);
  }
  console.log(describeScore(verdicts));
  const tookMs = performance.now() - startMs;
  if (options.isWritten)
    writeFileSync(join(root, "docs/reports/mutation-testing.md"), describeRun(verdicts, tookMs));
  return verdicts.every((verdict) => ["killed", "equivalent"].includes(judge(verdict))) ? 0 : 1;
}

let options: Options | undefined;
try {
  options = parseOptions(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 64;
}
if (options !== undefined) process.exitCode = await main(options);
