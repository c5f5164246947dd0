import { setImmediate as nextIteration } from "node:timers/promises";

/** Runs `work`, and returns the code and the message of each process warning that it has caused. */
export async function warningsOf(work: () => unknown): Promise<string[]> {
  const warnings: string[] = [];
  const record = (warning: NodeJS.ErrnoException) => warnings.push(`${warning.code} ${warning.message}`);
  process.on("warning", record);
  try {
    await work();
    // Node emits a warning on the next tick.
    await nextIteration();
  } finally {
    process.off("warning", record);
  }
  return warnings;
}
