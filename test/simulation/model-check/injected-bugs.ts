/** Validates the model checker by running it against mutants from `faults/mutants.ts`. */

import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundleProgram } from "../bundle-program.ts";

/** The mutants of the read path, each with the scene that has its conditions. */
const readScenes: Readonly<Record<number, string>> = {
  621: "reads by a learner",
  622: "reads with five voters",
  623: "reads and a leader transfer",
  624: "reads after a write and a leader transfer",
};

/** Mutants of Raft and its loop that can make members diverge, lose acknowledged writes, read stale data or crash. */
export const injectedBugMutants: readonly number[] = [7, 21, 22, 101, 102, 175, 621, 622, 623, 624];

/** Runs the model checker with one mutant applied. Returns the violation that it reports, or undefined. */
export async function findInjectedBug(number: number, statesMax: number): Promise<string | undefined> {
  const program = await bundleProgram(fileURLToPath(new URL("run.ts", import.meta.url)), [number]);
  try {
    const args = ["--states", String(statesMax), "--scene", readScenes[number] ?? ""];
    const { stdout } = spawnSync(process.execPath, [program, ...args], {
      encoding: "utf8",
    });
    return /^ *BROKEN: (.*)/m.exec(stdout)?.[1];
  } finally {
    rmSync(program);
  }
}
