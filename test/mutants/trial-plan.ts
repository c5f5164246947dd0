import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Area, Mutant } from "./mutant.ts";
import { mutantsOf } from "./mutants.ts";

/**
 * The tests of one trial (a run against one mutant), cheapest first. Paths are relative to the repository
 * root.
 */
export interface TrialPlan {
  /** Imported first, because a mutant that fails to load proves nothing about the tests. */
  readonly mutatedFile: string | undefined;
  /** Folders of data-driven traces. */
  readonly traceFolders: readonly string[];
  /** Test files for mocha. */
  readonly testFiles: readonly string[];
  /** Number of simulator seeds for the Raft core alone. The next field is the number for whole clusters. */
  readonly coreSeeds: number;
  readonly clusterSeeds: number;
}

const OWN_TRACES = "test/raft-traces/testdata";
/** Excluded from the test files, because the trial runs the traces directly. */
const TRACES_TEST = "traces.test.ts";
/** Crashes a member at each of its disk operations, one per run. */
const CRASH_TEST = "test/simulation/scenarios/member-crash.test.ts";
const CORE_SEEDS = 60;
const CLUSTER_SEEDS = 25;

/** Returns the plan for one mutant of `area`. Without a mutant, returns the area's baseline plan. */
export function planTrial(
  root: string,
  area: Area,
  mutant: Mutant | undefined,
  publicTraces: string | undefined,
): TrialPlan {
  const tests = `test/unit/server/${area}`;
  const folder = readdirSync(join(root, tests), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".test.ts") && name !== TRACES_TEST)
    .sort()
    .map((name) => `${tests}/${name}`);
  // The baseline includes every mutant's own tests, because a test that always fails would kill that mutant.
  const first =
    mutant === undefined
      ? mutantsOf[area].flatMap(({ tests = [] }) => tests)
      : [...(mutant.tests ?? []), mirrored(area, mutant)];
  const last = area === "node" || area === "storage" ? [CRASH_TEST] : [];
  const testFiles = [...new Set([...first, ...folder, ...last])].filter((file) =>
    existsSync(join(root, file)),
  );
  const publicFolders = publicTraces === undefined ? [] : [publicTraces];
  return {
    mutatedFile: mutant === undefined ? undefined : sourceOf(area, mutant),
    traceFolders: area === "raft" ? [OWN_TRACES, ...publicFolders] : [],
    testFiles,
    coreSeeds: area === "raft" ? CORE_SEEDS : 0,
    clusterSeeds: CLUSTER_SEEDS,
  };
}

/** Returns the plan without the simulations, whose baseline is measured once for all areas. */
export function withoutSeeds(plan: TrialPlan): TrialPlan {
  return { ...plan, coreSeeds: 0, clusterSeeds: 0 };
}

export const seedsPlan: TrialPlan = {
  mutatedFile: undefined,
  traceFolders: [],
  testFiles: [],
  coreSeeds: CORE_SEEDS,
  clusterSeeds: CLUSTER_SEEDS,
};

export function sourceOf(area: Area, { file }: Mutant): string {
  return `src/server/${area}/${file}`;
}

function mirrored(area: Area, { file }: Mutant): string {
  return `test/unit/server/${area}/${file.replace(/\.ts$/, ".test.ts")}`;
}
