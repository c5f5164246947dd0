/**
 * Runs a mirror, which stores no state. It compares both clusters, writes what differs, and then applies the
 * source's changes from a watch. After any interruption it compares again instead of resuming the watch, because
 * the source may have been compacted in the meantime. It stops if either cluster begins a new timeline.
 *
 * The client's `follow()` is not used, because it neither marks the end of a transaction nor reports progress.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { MetaStoreError } from "../../client/index.ts";
import { newOperationId } from "../../history/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { Journal, type Plan, writesOf } from "../../plan/index.ts";
import { ExitWith } from "../framework/errors/exit-codes.ts";
import { ifRecorded } from "../framework/operation.ts";
import { undoIdOf } from "../framework/output/undo-hint.ts";
import { keysWith, SpillFile, stoppedError } from "../plans/index.ts";
import type { Clusters } from "./clusters.ts";
import { Continuity, discontinuityError } from "./continuity.ts";
import { assertSameSource, type CopyOptions, noteFor, planCopy, writeCopy } from "./copy.ts";
import { DestinationGuard, foreignWriteError } from "./guard.ts";
import { applyChanges, type ClusterMirror, type LiveEvent } from "./live.ts";
import { Interruption } from "./revisions.ts";

const RETRY_DELAY_MS = 1_000;

export type MirrorEvent =
  | LiveEvent
  | {
      /**
       * The mirror's destination now equals its source at `revision`, except that leases are not copied and
       * leased keys may have been skipped.
       */
      readonly type: "synced";
      readonly revision: number;
      readonly created: number;
      readonly overwritten: number;
      readonly deleted: number;
      /** Number of keys that have a lease at the source. */
      readonly leased: number;
      /** The change set at the destination. It is present if the copy has replaced several keys. */
      readonly undoId?: string;
    }
  | { readonly type: "retrying"; readonly reason: string };

export interface ClusterMirrorOptions extends CopyOptions {
  /** The note of the mirror's writes. */
  readonly note: string;
  /** The operation of all writes. Without it, each copy is an operation, and the changes that follow belong to none. */
  readonly operation?: string | undefined;
  /** Aborting this signal stops the mirror without an error. */
  readonly signal: AbortSignal;
  /**
   * Asks the user for confirmation before `mirror` first writes, if it would overwrite or delete keys at the
   * destination. If the promise rejects, nothing is copied. Undefined to skip the question.
   */
  readonly confirm: ((plan: Plan) => Promise<void>) | undefined;
  readonly onEvent: (event: MirrorEvent) => void;
}

interface Running extends ClusterMirror {
  /** True once the first plan has been accepted. */
  isConfirmed: boolean;
  /** True from a check that could not rule out a restore of the source, until a plan has been accepted. */
  isUncertain: boolean;
  /** The journal of the latest copy, if that has not been completed. */
  unfinished: Journal | undefined;
  /** The operation of the current copy. A further attempt at an unfinished copy continues it. */
  operation?: string | undefined;
}

/**
 * Mirrors until the signal is aborted or, with `once`, until the first copy is complete. Temporary failures are
 * reported as events and retried, except with `once` and during the first read of each cluster.
 * @throws CommandError if another client writes to the destination, or if either cluster begins a new timeline.
 * @throws MetaStoreError for a failed request that is not retried.
 */
export async function runMirror(clusters: Clusters, options: ClusterMirrorOptions): Promise<void> {
  const { destination, range } = clusters;
  const stopped = new AbortController();
  const signal = AbortSignal.any([options.signal, stopped.signal]);
  const continuity = new Continuity(clusters);
  await continuity.readRevision("source");
  const revision = await continuity.readRevision("destination");
  const guard = new DestinationGuard(destination, continuity, revision);
  const mirror: Running = {
    clusters,
    continuity,
    guard,
    note: noteFor(options.note, continuity.sourceTimelineId),
    isConfirmed: false,
    isUncertain: false,
    unfinished: undefined,
  };
  let attempt = new AbortController();
  signal.addEventListener("abort", () => attempt.abort(signal.reason));
  const onStale = (reason: string): void => {
    if (!options.once) attempt.abort(new Interruption(reason));
  };
  const watcher = destination.watch(range, { startRevision: revision + 1, signal });
  watcher.on("disconnected", ({ message }) =>
    attempt.abort(new Interruption(`the watch on the destination was disconnected: ${message}`)),
  );
  guard.watch(watcher, onStale).catch((error) => stopped.abort(error));
  try {
    while (!signal.aborted) {
      attempt = new AbortController();
      try {
        return await mirrorUntilInterrupted(mirror, attempt, options);
      } catch (error) {
        if (signal.aborted) break;
        if (options.once || !isTemporary(error)) throw error;
        options.onEvent({ type: "retrying", reason: (error as Error).message });
        await sleep(RETRY_DELAY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
    if (options.signal.aborted) return;
    const { reason } = stopped.signal;
    if (!(reason instanceof MetaStoreError)) throw reason;
    // The watch also fails if the destination was replaced, but its error does not say which cluster that is.
    await continuity.readRevision("destination");
    if (reason.etcdCode !== "compacted") throw reason;
    throw discontinuityError(
      "the history of the destination has been compacted, so a restore or another client's writes cannot be ruled out",
    );
  } catch (error) {
    if (mirror.unfinished === undefined) throw error;
    const signalled = error instanceof ExitWith ? error : undefined;
    throw stoppedError(
      error as Error,
      mirror.unfinished,
      signalled && "run the mirror again to complete the copy",
      signalled,
    );
  } finally {
    stopped.abort();
  }
}

function isTemporary(error: unknown): boolean {
  if (!(error instanceof MetaStoreError)) return error instanceof Interruption;
  const isHistoryLost = error.etcdCode === "compacted" || error.etcdCode === "futureRevision";
  const codes = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "DATA_LOSS"];
  return error.retryable || isHistoryLost || codes.includes(error.code);
}

/**
 * Copies the keys that differ from the mirror's source to its destination. Then, unless `once` is set, keeps
 * copying new changes until it fails or `attempt` is aborted, and throws the reason.
 */
async function mirrorUntilInterrupted(
  mirror: Running,
  attempt: AbortController,
  options: ClusterMirrorOptions,
): Promise<void> {
  const { clusters, continuity } = mirror;
  const { signal } = attempt;
  // The watch starts before the listing, so that a restore between two pages is noticed as a lost connection.
  const watcher = clusters.source.watch(clusters.range, { signal });
  watcher.on("error", (error) => attempt.abort(error));
  watcher.on("disconnected", ({ message }) =>
    attempt.abort(new Interruption(`the watch on the source was disconnected: ${message}`)),
  );
  try {
    await watcher.created;
    // An attempt that fails midway has noted the source's new puts, so the check of the next one would pass.
    if (!(await continuity.check())) mirror.isUncertain = true;
    const listedAtMs = performance.now();
    const revision = await copy(mirror, signal, options);
    if (options.once) return;
    await applyChanges({ ...mirror, watcher, attempt, listedAtMs, onEvent: options.onEvent }, revision);
  } catch (error) {
    throw signal.aborted && !(error instanceof ExitWith) ? signal.reason : error;
  } finally {
    attempt.abort();
  }
}

/** Makes the destination equal to the source at one revision, and returns that revision. */
async function copy(mirror: Running, signal: AbortSignal, options: ClusterMirrorOptions): Promise<number> {
  const spillFile = new SpillFile();
  try {
    const { plan, comparison, newest } = await planCopy(mirror, spillFile, options);
    await mirror.continuity.check();
    const replaced = plan.counts.overwrite + plan.counts.delete;
    if (replaced > 0 && !mirror.isConfirmed) {
      if (options.confirm !== undefined) await options.confirm(plan);
      else if (newest !== undefined && !options.isForced) await assertSameSource(mirror, newest, plan);
    } else if (replaced > 0 && mirror.isUncertain) {
      throw discontinuityError(
        `continuing would overwrite or delete ${countText(replaced, "key")} at the destination. The source may have been replaced or restored; this cannot be checked, because its history has been compacted`,
      );
    }
    mirror.isConfirmed = true;
    mirror.isUncertain = false;
    const journal = new Journal(plan);
    if (mirror.unfinished === undefined)
      mirror.operation = await ifRecorded(
        mirror.clusters.destination,
        options.operation ?? newOperationId(plan.base),
      );
    mirror.unfinished = journal;
    const signalled = await writeCopy(mirror, journal, signal, options);
    const { create: created, overwrite: overwritten, delete: deleted, ...others } = journal.counts();
    if (others.conflict + others.unknown + others.leased > plan.counts.leased) {
      // The guard of a running mirror distinguishes another client's write from a late one of its own.
      if (!options.once || others.conflict === 0)
        throw new Interruption("a key was changed at the destination");
      throw foreignWriteError(keysWith(journal, "conflict"));
    }
    signal.throwIfAborted();
    mirror.unfinished = undefined;
    for (const key of mirror.guard.leased.keys())
      options.onEvent({ type: "leased", side: "destination", key: toBytes(key) });
    const { revision, leased } = comparison;
    const undoId = overwritten + deleted > 1 ? undoIdOf(writesOf(journal, mirror.operation)) : undefined;
    options.onEvent({
      type: "synced",
      revision,
      created,
      overwritten,
      deleted,
      leased,
      ...(undoId && { undoId }),
    });
    if (signalled && !options.once) throw signalled;
    return revision;
  } finally {
    spillFile.close();
  }
}
