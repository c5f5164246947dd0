/** Validates the model checker by running it against mutants from `faults/mutants.ts`. */

import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundleProgram } from "../bundle-program.ts";

/** Mutants of Raft and its loop that can make members diverge, lose acknowledged writes or crash. */
export const injectedBugMutants: readonly number[] = [7, 21, 22, 101, 102, 175];

/** Runs the model checker with one mutant applied. Returns the violation that it reports, or undefined. */
export async function findInjectedBug(number: number, statesMax: number): Promise<string | undefined> {
  const program = await bundleProgram(fileURLToPath(new URL("run.ts", import.meta.url)), [number]);
  try {
    const { stdout } = spawnSync(process.execPath, [program, "--states", String(statesMax)], {
      encoding: "utf8",
    });
    return /^ *BROKEN: (.*)/m.exec(stdout)?.[1];
  } finally {
    rmSync(program);
  }
}
