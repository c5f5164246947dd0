/**
 * The model checker's command line (see test/simulation/model-check/README.md).
 *
 * Usage: `npm run test:model-check -- [--states N] [--scene TEXT] [--injected-bugs]`
 *
 * `--injected-bugs` checks that selected mutants from test/mutants are detected. Exits with 1 if an invariant
 * is violated or an injected bug is missed, and with 64 on a usage error.
 */
import { parseArgs } from "node:util";
import { explore } from "./explorer.ts";
import { findPlanted, plantedNumbers } from "./injected-bugs.ts";
import { type Scene, scenes } from "./settings.ts";
import { describeEvent } from "./small-world.ts";

interface Options {
  readonly statesMax: number;
  readonly scenes: readonly Scene[];
  readonly isPlanted: boolean;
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
  return { statesMax, scenes: chosen, isPlanted: values["injected-bugs"] };
}

/** Explores one scene and prints the result. Returns true if no invariant was violated. */
async function lookAt({ name, settings }: Scene, statesMax: number): Promise<boolean> {
  const startMs = performance.now();
  const { states, depth, isWhole, broken } = await explore(settings, statesMax);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  const extent = isWhole ? "all" : broken === undefined ? "the first" : "found among";
  console.log(`${name}: ${extent} ${states} states, up to ${depth} events deep, in ${seconds} s`);
  if (broken === undefined) return true;
  console.log(`  BROKEN: ${broken.reason}`);
  for (const event of broken.events) console.log(`    ${describeEvent(event)}`);
  return false;
}

/** Returns true if every injected bug was detected. */
async function lookForPlanted(statesMax: number): Promise<boolean> {
  let missed = 0;
  for (const number of plantedNumbers) {
    const reason = await findPlanted(number, statesMax);
    if (reason === undefined) missed++;
    console.log(
      `${reason === undefined ? "MISSED" : "found "}  mutant ${number}: ${reason ?? "no violation"}`,
    );
  }
  console.log(`${plantedNumbers.length - missed} of ${plantedNumbers.length} injected bugs found`);
  return missed === 0;
}

async function main({ statesMax, scenes: chosen, isPlanted }: Options): Promise<boolean> {
  if (isPlanted) return await lookForPlanted(statesMax);
  let isWell = true;
  for (const scene of chosen) isWell = (await lookAt(scene, statesMax)) && isWell;
  return isWell;
}

let options: Options | undefined;
try {
  options = parseOptions();
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 64;
}
if (options !== undefined) process.exitCode = (await main(options)) ? 0 : 1;
