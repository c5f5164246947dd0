/** Makes the destination of a mirror equal to its source at one revision, with the shared planner and writer. */

import { countText } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import type { HeldSignals } from "../plan/held-signals.ts";
import type { Journal } from "../plan/journal.ts";
import { Plan } from "../plan/plan.ts";
import { readBase } from "../plan/reads.ts";
import type { Spool } from "../plan/spool.ts";
import { writePlan } from "../plan/writer.ts";
import { Comparison, wantedOf } from "./clusters.ts";
import type { Mirror } from "./live.ts";

/** How long the writer retries a transaction, for example during an election at the destination. */
const RETRY_MS = 10_000;

export interface CopyOptions {
  /** If true, the mirror ends after its first complete copy instead of following later changes. */
  readonly once: boolean;
  /** If true, an empty source is accepted. */
  readonly acceptsEmpty?: boolean;
  /** Called before a plan is written. The result stops the writer if the user interrupts the command. */
  readonly holdSignals?: () => HeldSignals;
  readonly onProgress: (done: number, total: number) => void;
}

/**
 * Compares the clusters, and returns the plan for the destination.
 * @throws CommandError (exit code 3) if the source is empty, and the plan deletes keys or `once` is set.
 */
export async function planCopy({ clusters, continuity, guard }: Mirror, spool: Spool, options: CopyOptions) {
  const plan = new Plan(spool, await readBase(clusters.destination, clusters.range));
  const comparison = new Comparison(clusters, options.onProgress, continuity);
  guard.leased.clear();
  let copyableCount = 0;
  for await (const { key, original, found } of comparison.pairs()) {
    const wanted = wantedOf(clusters, original);
    const isCopyable = wanted?.hasLease === false;
    if (isCopyable) copyableCount++;
    if (found) guard.assertOwn(found);
    if (found?.lease) guard.leased.set(key, isCopyable);
    plan.add({ key, wanted, current: found });
  }
  const deleted = plan.counts.delete;
  const isRejected = deleted > 0 ? copyableCount === 0 : options.once && comparison.keys === 0;
  if (!isRejected || options.acceptsEmpty) return { plan, comparison };
  const effect =
    deleted > 0 ? `, so the mirror would delete ${countText(deleted, "key")} at the destination` : "";
  throw new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    `the source has no keys to copy under the prefix${effect}`,
    "check --from and --prefix; if the source is empty on purpose, add --force",
  );
}

/**
 * Writes a plan to the destination. Aborting `attempt` cancels the request in flight.
 * @returns The reason of a signal that arrived during the last transaction, if one did.
 */
export async function writeCopy(
  { clusters, guard, note }: Mirror,
  journal: Journal,
  attempt: AbortSignal,
  { holdSignals, onProgress }: CopyOptions,
): Promise<unknown> {
  const signals = holdSignals?.();
  let done = 0;
  try {
    await writePlan(clusters.destination, journal, {
      note,
      retryMs: RETRY_MS,
      stop: signals ? AbortSignal.any([attempt, signals.stop]) : attempt,
      cancel: signals ? AbortSignal.any([attempt, signals.cancel]) : attempt,
      onSend: (steps, result) => guard.track(steps, result),
      onProgress: (count) => {
        done += count;
        onProgress(done, journal.plan.writeCount);
      },
    });
    return signals?.stop.reason;
  } catch (error) {
    throw signals?.stop.reason ?? error;
  } finally {
    signals?.close();
  }
}
