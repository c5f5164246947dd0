/** Makes the destination of a mirror equal to its source at one revision, with the shared planner and writer. */

import { ClientStore, type KeyValue } from "../../client/index.ts";
import { countText } from "../../lib/text/format.ts";
import { findDiscontinuity } from "../../lib/timeline.ts";
import { type Journal, Plan } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { addCandidate, type HeldSignals, readBase, type SpillFile, writePlan } from "../plans/index.ts";
import { ClusterComparison, wantedOf } from "./clusters.ts";
import { discontinuityError } from "./continuity.ts";
import type { ClusterMirror } from "./live.ts";

/** How long the writer retries a transaction, for example during an election at the destination. */
const RETRY_MS = 10_000;

export interface CopyOptions {
  /** If true, the mirror ends after its first complete copy instead of following later changes. */
  readonly once: boolean;
  /** If true, an empty source is accepted, and so is a destination that was copied from another timeline. */
  readonly isForced?: boolean;
  /** Called before a plan is written. The result stops the writer if the user interrupts the command. */
  readonly holdSignals?: () => HeldSignals;
  readonly onProgress: (done: number, total: number) => void;
}

/**
 * Compares the clusters, and returns the plan for the destination with the destination's newest key that has no lease.
 * @throws CommandError (exit code 3) if the source is empty, and the plan deletes keys or `once` is set.
 */
export async function planCopy(
  { clusters, continuity, guard }: ClusterMirror,
  spillFile: SpillFile,
  options: CopyOptions,
) {
  const plan = new Plan(spillFile, await readBase(clusters.destination, clusters.range));
  const comparison = new ClusterComparison(clusters, options.onProgress, continuity);
  guard.leased.clear();
  let copyableCount = 0;
  let newest: KeyValue | undefined;
  for await (const { key, original, found } of comparison.pairs()) {
    const wanted = wantedOf(clusters, original);
    const isCopyable = wanted?.hasLease === false;
    if (isCopyable) copyableCount++;
    if (found) guard.assertOwn(found);
    if (found?.lease) guard.leased.set(key, isCopyable);
    else if (found && found.revision > (newest?.revision ?? 0)) newest = found;
    addCandidate(plan, { key, wanted, current: found });
  }
  continuity.noteRevision("source", comparison.revision);
  const deleted = plan.counts.delete;
  const isRejected = deleted > 0 ? copyableCount === 0 : options.once && comparison.keys === 0;
  if (!isRejected || options.isForced) return { plan, comparison, newest };
  const effect =
    deleted > 0 ? `, so the mirror would delete ${countText(deleted, "key")} at the destination` : "";
  throw new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    `the source has no keys to copy under the prefix${effect}`,
    "check --from and --prefix; if the source is empty on purpose, add --force",
  );
}

/** Returns the note of a mirror's writes. It records the source's timeline for the next start, since the mirror stores no state. */
export function noteFor(note: string, timelineId: string | undefined): string {
  return timelineId === undefined ? note : `${note} (timeline ${timelineId})`;
}

/**
 * Protects the destination from a mirror that is restarted with `--yes` after its source has begun a new timeline.
 * @throws CommandError (exit code 6) if the destination's newest key was copied from another timeline.
 */
export async function assertSameSource(
  mirror: ClusterMirror,
  newest: KeyValue,
  { counts }: Plan,
): Promise<void> {
  const { key, revision } = newest;
  const [stamp] = await mirror.clusters.destination.stamps([{ key, revision }]);
  const copied = /\(timeline (\w{16})\)$/.exec(stamp?.note ?? "")?.[1];
  const current = mirror.continuity.sourceTimelineId;
  const pointIn = (timelineId: string | undefined) => ({ clusterId: 0, timelineId, revision: 0 });
  if (findDiscontinuity(pointIn(copied), pointIn(current)) === undefined) return;
  throw discontinuityError(
    `the source cluster was restored, recovered or created again (the destination is a copy of timeline ${copied}, not ${current}), and --yes without --force does not overwrite or delete ${countText(counts.overwrite + counts.delete, "key")} in that case`,
  );
}

/**
 * Writes a plan to the destination. Aborting `attempt` cancels the request in flight.
 * @returns The reason of a signal that arrived during the last transaction, if one did.
 */
export async function writeCopy(
  { clusters, guard, note, operation }: ClusterMirror & { readonly operation?: string | undefined },
  journal: Journal,
  attempt: AbortSignal,
  { holdSignals, onProgress }: CopyOptions,
): Promise<unknown> {
  const signals = holdSignals?.();
  let done = 0;
  const { destination } = clusters;
  const signal = signals ? AbortSignal.any([attempt, signals.cancel]) : attempt;
  const store = new ClientStore(destination, destination.leases, { signal });
  store.onSend = (steps, result) => guard.track(steps, result);
  try {
    await writePlan(store, journal, {
      note,
      operation,
      retryMs: RETRY_MS,
      stop: signals ? AbortSignal.any([attempt, signals.stop]) : attempt,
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
