/** Checks that a saved plan belongs to the history of the connected cluster. */

import type { Namespace } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { describeDiscontinuity } from "./discontinuity.ts";
import type { Journal } from "./journal.ts";
import { readBase } from "./reads.ts";

/** @throws CommandError (exit code 6) if the cluster is not the one of the plan, or has another history. */
export async function assertSameCluster(store: Namespace, { plan, reached }: Journal): Promise<void> {
  const [first] = plan;
  const change = describeDiscontinuity(reached, await readBase(store, toBytes(first!.key)));
  if (change !== undefined) throw otherClusterError(`the cluster ${change}`);
}

export function otherClusterError(reason: string): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `cannot resume the plan: ${reason}`,
    "select the original cluster with --context or --endpoints; if it was restored, recovered or created again, delete the plan's file and run the original command again",
  );
}
