/** Stage 6 of an undo writes a plan that the user has confirmed, and says whether the result is complete. */

import type { UndoStore } from "../history/index.ts";
import {
  isRestored,
  type Journal,
  type Outcome,
  type Step,
  type WriterOptions,
  writeSteps,
} from "../plan/index.ts";
import type { Caveat, Effect } from "./caveats.ts";
import { assertAccepted } from "./consent.ts";
import { controllerGuard, type GuardOptions } from "./kube-policy/controller-guard.ts";
import { Replanner } from "./kube-policy/replanner.ts";

export interface ApplyOptions extends WriterOptions, GuardOptions {
  /** The caveats that the user has accepted. By default, none is. */
  readonly accepted?: readonly Caveat[] | undefined;
}

/**
 * Writes the open steps of a plan. The caller supplies the journal, because it is exact and needed even if this rejects.
 * @throws Like {@link assertAccepted} and {@link writeSteps}.
 */
export async function apply(store: UndoStore, journal: Journal, options: ApplyOptions): Promise<Journal> {
  assertAccepted(journal.plan, options.accepted);
  const policy = journal.plan.restoresObjects ? new Replanner(store, journal) : undefined;
  await writeSteps(store, journal, options, controllerGuard(store, journal, options), policy);
  return journal;
}

/** Returns whether steps with these outcomes take back every chosen change. The exit code of the CLI follows from this. */
export function isComplete(
  results: Iterable<readonly [Step, Outcome]>,
  caveats: readonly { readonly effect: Effect }[],
): boolean {
  for (const [step, outcome] of results) if (!isRestored(step, outcome)) return false;
  return caveats.every(({ effect }) => effect !== "incomplete");
}
