/** Stage 6 of an undo writes a plan that the user has confirmed, and says whether the result is complete. */

import { gapError, type UndoStore } from "../history/index.ts";
import type { Caveat, Effect } from "./caveats.ts";
import { controllerGuard, type GuardOptions } from "./kube-policy/controller-guard.ts";
import { Replanner } from "./kube-policy/replanner.ts";
import { isRestored, type Journal, type Outcome } from "./plan/journal.ts";
import type { Step } from "./plan/plan.ts";
import { type WriterOptions, writeSteps } from "./plan/writer.ts";

export interface ApplyOptions extends WriterOptions, GuardOptions {
  /** The caveats of the plan that the user has not accepted. */
  readonly unaccepted: readonly Caveat[];
}

/**
 * Writes the open steps of a plan. The caller supplies the journal, because it is exact and needed even if this rejects.
 * @throws Like {@link assertNeedsNoConsent} and {@link writeSteps}.
 */
export async function apply(store: UndoStore, journal: Journal, options: ApplyOptions): Promise<Journal> {
  assertNeedsNoConsent(options.unaccepted);
  const policy = journal.plan.restoresObjects ? new Replanner(store, journal) : undefined;
  await writeSteps(store, journal, options, controllerGuard(store, journal, options), policy);
  return journal;
}

/** @throws UndoError if the plan leaves out chosen changes that cannot be read. */
export function assertNeedsNoConsent(caveats: readonly Caveat[]): void {
  const gaps = caveats.filter((caveat) => caveat.effect === "needsConsent").map(({ gap }) => gap);
  // An error gives one reason, and missing revisions are the larger loss.
  const lost = gaps.filter(({ thinned }) => thinned === undefined);
  if (gaps.length > 0) throw gapError(lost.length > 0 ? lost : gaps);
}

/** Returns whether steps with these outcomes take back every chosen change. The exit code of the CLI follows from this. */
export function isComplete(
  results: Iterable<readonly [Step, Outcome]>,
  caveats: readonly { readonly effect: Effect }[],
): boolean {
  for (const [step, outcome] of results) if (!isRestored(step, outcome)) return false;
  return caveats.every(({ effect }) => effect !== "incomplete");
}
