import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundleProgram } from "../../mutants/program.ts";

/** Rules of raft and its loop without which members can differ, lose what was acknowledged, or end. */
export const plantedNumbers: readonly number[] = [7, 20, 21, 22, 101, 102, 175, 176];

/** Breaks the rule with that number, and explores until an invariant does: which one, or undefined. */
export async function findPlanted(number: number, statesMax: number): Promise<string | undefined> {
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
