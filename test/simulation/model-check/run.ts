/**
 * The model checker's command line (see ../README.md).
 *
 * Usage: `npm test -- model-check [--states N] [--scene TEXT] [--injected-bugs]`
 *
 * `--injected-bugs` checks that selected mutants from `faults/mutants.ts` are detected. Exits with 1 if an invariant
 * is violated or an injected bug is missed, and with 64 on a usage error.
 */
import { parseArgs } from "node:util";
import { printSummary } from "../../support/harness/summary.ts";
import { describeEvent } from "./cluster-model.ts";
import { explore } from "./explorer.ts";
import { findInjectedBug, injectedBugMutants } from "./injected-bugs.ts";
import { type Scene, scenes } from "./settings.ts";

interface Options {
  readonly statesMax: number;
  readonly scenes: readonly Scene[];
  readonly hasInjectedBugs: boolean;
}

/** Parses the command line. Throws on a usage error. */
function parseOptions(): Options {
  const { values } = parseArgs({
    options: {
      states: { type: "string", default: "1000000" },
      scene: { type: "string", default: "" },
      "injected-bugs": { type: "boolean", default: false },
    },
  });
  const statesMax = Number(values.states);
  if (!Number.isInteger(statesMax) || statesMax < 1) throw new Error("--states must be a positive integer");
  const chosen = scenes.filter(({ name }) => name.includes(values.scene));
  if (chosen.length === 0)
    throw new Error(`--scene must match one of: ${scenes.map(({ name }) => name).join("; ")}`);
  return { statesMax, scenes: chosen, hasInjectedBugs: values["injected-bugs"] };
}

/** Explores one scene and prints the result. Returns true if no invariant was violated. */
async function checkScene({ name, settings }: Scene, statesMax: number): Promise<boolean> {
  const startMs = performance.now();
  const { states, depth, isComplete, counterexample } = await explore(settings, statesMax);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  const extent = isComplete ? "all" : counterexample === undefined ? "the first" : "found among";
  console.log(`${name}: ${extent} ${states} states, up to ${depth} events deep, in ${seconds} s`);
  if (counterexample === undefined) return true;
  console.log(`  BROKEN: ${counterexample.reason}`);
  for (const event of counterexample.events) console.log(`    ${describeEvent(event)}`);
  return false;
}

/** Checks that every injected bug is detected, and returns the exit code. */
async function findInjectedBugs(statesMax: number): Promise<number> {
  let missed = 0;
  for (const number of injectedBugMutants) {
    const reason = await findInjectedBug(number, statesMax);
    if (reason === undefined) missed++;
    console.log(
      `${reason === undefined ? "MISSED" : "found "}  mutant ${number}: ${reason ?? "no violation"}`,
    );
  }
  return printSummary({ passed: injectedBugMutants.length - missed, failed: missed });
}

async function main({ statesMax, scenes: chosen, hasInjectedBugs }: Options): Promise<number> {
  if (hasInjectedBugs) return await findInjectedBugs(statesMax);
  const counts = { passed: 0, failed: 0 };
  for (const scene of chosen) counts[(await checkScene(scene, statesMax)) ? "passed" : "failed"]++;
  return printSummary(counts);
}

let options: Options | undefined;
try {
  options = parseOptions();
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 64;
}
if (options !== undefined) process.exitCode = await main(options);
