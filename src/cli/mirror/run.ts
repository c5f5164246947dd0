/**
 * Runs a mirror, which stores no state. It compares both clusters, writes what differs, and then applies the
 * source's changes from a watch. After any interruption it compares again instead of resuming the watch, because
 * the source may have been compacted in the meantime. It stops if it detects a replaced or restored cluster.
 *
 * The client's `follow()` is not used, because it neither marks the end of a transaction nor reports progress.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { MetaStoreError } from "../../client/index.ts";
import { limits } from "../../lib/limits.ts";
import { countText } from "../../lib/text/format.ts";
import { BATCH_BYTES } from "../transfer/batches.ts";
import { type Clusters, Comparison, type Difference } from "./clusters.ts";
import { Continuity, discontinuityError } from "./continuity.ts";
import { applyChanges, Interruption, type LiveEvent, type Mirror } from "./live.ts";
import { sizeBytesOf, type Write, Writer } from "./writer.ts";

const RETRY_DELAY_MS = 1_000;
/**
 * Maximum number of keys that `mirror` lists as examples when it asks before overwriting or deleting keys.
 */
const EXAMPLES_MAX = 20;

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
      readonly updated: number;
      readonly deleted: number;
      /** Number of keys that have a lease at the source. */
      readonly leased: number;
    }
  | { readonly type: "retrying"; readonly reason: string };

/** The keys of the destination that a mirror would overwrite ("changed") or delete ("extra"). */
export interface Overwrites {
  changed: number;
  extra: number;
  readonly examples: Pick<Difference, "type" | "key">[];
}

export interface MirrorOptions {
  /** If true, the mirror ends after its first complete copy instead of following later changes. */
  readonly once: boolean;
  /** Aborting this signal stops the mirror without an error. */
  readonly signal: AbortSignal;
  /**
   * Asks the user for confirmation before `mirror` first writes, if it would overwrite or delete keys at the
   * destination. If the promise rejects, nothing is copied. Undefined to skip the question.
   */
  readonly confirm: ((overwrites: Overwrites) => Promise<void>) | undefined;
  readonly onProgress: (done: number, total: number) => void;
  readonly onEvent: (event: MirrorEvent) => void;
}

/**
 * Mirrors until the signal is aborted or, with `once`, until the first copy is complete. Temporary failures are
 * reported as events and retried, except with `once` and during the initial reads and the confirmation.
 * @throws CommandError if another client writes to the destination, or if a replaced or restored cluster is detected.
 * @throws MetaStoreError for a failed request that is not retried.
 */
export async function runMirror(clusters: Clusters, options: MirrorOptions): Promise<void> {
  const { destination, range } = clusters;
  const stopped = new AbortController();
  const signal = AbortSignal.any([options.signal, stopped.signal]);
  const continuity = new Continuity(clusters);
  await continuity.readRevision("source");
  const revision = await continuity.readRevision("destination");
  const writer = new Writer(clusters, continuity, revision);
  const mirror = { clusters, continuity, writer };
  let attempt = new AbortController();
  signal.addEventListener("abort", () => attempt.abort(signal.reason));
  const onLateWrite = () =>
    attempt.abort(
      new Interruption(
        "a write that had timed out or lost its connection was applied late at the destination",
      ),
    );
  const watcher = destination.watch(range, { startRevision: revision + 1, signal });
  watcher.on("disconnected", ({ message }) =>
    attempt.abort(new Interruption(`the watch on the destination was disconnected: ${message}`)),
  );
  writer.guard(watcher, onLateWrite).catch((error) => stopped.abort(error));
  try {
    if (options.confirm) await confirmOverwrites(mirror, options);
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
    // The watch also fails if the destination was replaced, but its error does not say which cluster that is.
    if (stopped.signal.reason instanceof MetaStoreError) await continuity.readRevision("destination");
    throw stopped.signal.reason;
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

async function confirmOverwrites(
  { clusters, continuity }: Mirror,
  { confirm, onProgress }: MirrorOptions,
): Promise<void> {
  if ((await clusters.destination.kv.range(clusters.range, { countOnly: true })).count === 0) return;
  const overwrites: Overwrites = { changed: 0, extra: 0, examples: [] };
  for await (const { type, key } of new Comparison(clusters, onProgress, continuity).differences()) {
    if (type === "missing") continue;
    overwrites[type]++;
    if (overwrites.examples.length < EXAMPLES_MAX) overwrites.examples.push({ type, key });
  }
  if (overwrites.examples.length > 0) await confirm?.(overwrites);
}

async function rejectOverwrites({ changed, extra }: Overwrites): Promise<void> {
  throw discontinuityError(
    `continuing would overwrite or delete ${countText(changed + extra, "key")} at the destination. The source may have been replaced or restored; this cannot be checked, because its history has been compacted`,
  );
}

/**
 * Copies the keys that differ from the mirror's source to its destination. Then, unless `once` is set, keeps
 * copying new changes until it fails or `attempt` is aborted, and throws the reason.
 */
async function mirrorUntilInterrupted(
  mirror: Mirror,
  attempt: AbortController,
  options: MirrorOptions,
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
    if (!(await continuity.check()))
      await confirmOverwrites(mirror, { ...options, confirm: rejectOverwrites });
    const listedAtMs = performance.now();
    const revision = await copyDifferences(mirror, signal, options);
    if (options.once) return;
    await applyChanges({ ...mirror, watcher, attempt, listedAtMs, onEvent: options.onEvent }, revision);
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    attempt.abort();
  }
}

/** Makes the destination equal to the source at one revision, and returns that revision. */
async function copyDifferences(
  { clusters, continuity, writer }: Mirror,
  signal: AbortSignal,
  { onProgress, onEvent }: MirrorOptions,
): Promise<number> {
  const comparison = new Comparison(clusters, onProgress, continuity);
  const counts = { missing: 0, changed: 0, extra: 0 };
  const writes: Write[] = [];
  let bytes = 0;
  for await (const { type, key, wanted, found } of comparison.differences()) {
    if (found) writer.assertOwn(found);
    counts[type]++;
    bytes += sizeBytesOf({ key, wanted });
    if (writes.push({ key, wanted }) < limits.txnOpsMax && bytes < BATCH_BYTES) continue;
    await writer.write(writes.splice(0), signal);
    bytes = 0;
  }
  await writer.write(writes, signal);
  signal.throwIfAborted();
  const { revision, leased } = comparison;
  const { missing: created, changed: updated, extra: deleted } = counts;
  onEvent({ type: "synced", revision, created, updated, deleted, leased });
  return revision;
}
