/** Runs a rollback inside the test process, and captures what it prints. */

import { Rollback, type RollbackOptions } from "../../../src/cli/history/rollback.ts";
import { runRollback } from "../../../src/cli/history/rollback-report.ts";
import { Output } from "../../../src/cli/output/output.ts";
import { allKeys, type MetaStoreClient } from "../../../src/client/index.ts";

export interface RollbackRun {
  readonly stdout: string;
  readonly stderr: string;
  readonly error: unknown;
}

/** Rolls back the client's namespace unless `target` is given. `whileAsking` runs in place of the question. */
export async function rollBack(
  client: MetaStoreClient,
  options: Omit<RollbackOptions, "target"> & Partial<RollbackOptions>,
  whileAsking: (stderr: string) => unknown = () => undefined,
): Promise<RollbackRun> {
  const printed = { stdout: "", stderr: "" };
  const stream = (name: keyof typeof printed) => ({
    write: (chunk: string | Uint8Array): boolean => {
      printed[name] += chunk;
      return true;
    },
  });
  const out = new Output(
    { format: "simple", isColored: false, isQuiet: false },
    stream("stdout"),
    stream("stderr"),
  );
  const rollback = await Rollback.open(client, { target: allKeys, ...options });
  const ask = async (): Promise<void> => void (await whileAsking(printed.stderr));
  const error = await runRollback(rollback, out, ask).catch((caught: unknown) => caught);
  return { ...printed, error };
}
