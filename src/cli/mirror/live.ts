/**
 * Keeps a mirror current: applies the events of a watch on the source cluster to the destination cluster, and
 * measures how far the destination lags behind.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { Watcher } from "../../client/index.ts";
import { limits } from "../../lib/limits.ts";
import { BATCH_BYTES, sizeBytesOf } from "../../plan/index.ts";
import { type Clusters, wantedOf } from "./clusters.ts";
import type { Continuity } from "./continuity.ts";
import type { DestinationGuard, Write } from "./guard.ts";
import { Interruption, type Revision, writeRevisions } from "./revisions.ts";

const REPORT_INTERVAL_MS = 1_000;
const POLL_INTERVAL_MS = 10;

export type LiveEvent =
  | {
      /**
       * The mirror's destination has all changes of the source up to `revision`, and every change that was
       * made more than `lagMs` milliseconds ago.
       */
      readonly type: "lag";
      readonly revision: number;
      readonly lagRevisions: number;
      readonly lagMs: number;
    }
  | {
      /**
       * Reports that the changes of one source revision did not fit in one transaction, so the mirror writes
       * them in several.
       */
      readonly type: "split";
      readonly revision: number;
      readonly keys: number;
    }
  | {
      /** Reports a key that is skipped because it has a lease. Of the source's keys, only the first is reported. */
      readonly type: "leased";
      readonly side: "source" | "destination";
      readonly key: Buffer;
    };

/** The objects that a running `mirror` command keeps when it starts over after a temporary failure. */
export interface ClusterMirror {
  readonly clusters: Clusters;
  readonly continuity: Continuity;
  readonly guard: DestinationGuard;
  /** The note of the mirror's writes. */
  readonly note: string;
}

interface Context extends ClusterMirror {
  /** The mirror's watch on the source cluster. It ends when the mirror stops or starts over after a failure. */
  readonly watcher: Watcher;
  readonly attempt: AbortController;
  /**
   * The `performance.now()` time at which the mirror began its latest full copy of the source. The
   * destination has every change made before then.
   */
  readonly listedAtMs: number;
  readonly onEvent: (event: LiveEvent) => void;
}

/**
 * Copies the source cluster's changes after revision `after` to the mirror's destination, until an error
 * occurs or `context.attempt` is aborted. Then waits for the write in flight to settle, and rejects with the
 * error or the abort reason.
 */
export async function applyChanges(context: Context, after: number): Promise<never> {
  const { clusters, continuity, guard, watcher, attempt, onEvent } = context;
  let hasReportedSource = false;
  const queue = new RevisionQueue(context, after);
  // The loop below receives the events that precede a progress notification a few microtasks after it is emitted.
  watcher.on("progress", (revision) => setImmediate(() => queue.add({ revision, writes: [] })));
  reportLag(context, queue).catch((error) => attempt.abort(error));
  try {
    for await (const events of watcher.revisions()) {
      if (attempt.signal.aborted) break;
      const { revision } = events[0]!;
      if (revision <= after) continue;
      for (const { kv } of events) continuity.noteChange(kv);
      const writes: Write[] = [];
      for (const { type, kv } of events) {
        const { key, value } = kv.message;
        if (type === "put" && wantedOf(clusters, kv)!.hasLease) {
          if (!hasReportedSource) onEvent({ type: "leased", side: "source", key: kv.key });
          hasReportedSource = true;
        } else if (guard.leased.has(key)) {
          guard.leased.set(key, type === "put");
          onEvent({ type: "leased", side: "destination", key: kv.key });
        } else writes.push({ key, after: type === "put" ? value : undefined });
      }
      queue.add({ revision, writes });
      if (queue.isFull) await queue.writing;
    }
  } catch (error) {
    attempt.abort(error);
  }
  attempt.abort(new Interruption("the watch on the source has ended"));
  await queue.writing;
  throw attempt.signal.reason;
}

/**
 * Queues the source revisions that a mirror receives while a write to its destination is in flight, and then
 * writes them together.
 */
class RevisionQueue {
  /** The revision of the source up to which the destination has all changes. */
  applied: number;
  /**
   * Resolves when the mirror has written all queued revisions to its destination, or a write has failed.
   * Undefined while nothing is being written.
   */
  writing: Promise<void> | undefined;
  readonly #context: Context;
  readonly #revisions: Revision[] = [];
  #count = 0;
  #bytes = 0;

  constructor(context: Context, applied: number) {
    this.#context = context;
    this.applied = applied;
  }

  get isFull(): boolean {
    return this.#count >= limits.txnOpsMax || this.#bytes >= BATCH_BYTES;
  }

  add(revision: Revision): void {
    this.#revisions.push(revision);
    this.#count += revision.writes.length;
    for (const write of revision.writes) this.#bytes += sizeBytesOf(write);
    this.writing ??= this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    const { attempt, onEvent } = this.#context;
    const onSplit = ({ revision, writes }: Revision) =>
      onEvent({ type: "split", revision, keys: writes.length });
    try {
      while (this.#revisions.length > 0) {
        const revisions = this.#revisions.splice(0);
        this.#count = 0;
        this.#bytes = 0;
        await writeRevisions(this.#context, revisions, attempt.signal, onSplit);
        for (const { revision } of revisions) this.applied = Math.max(this.applied, revision);
      }
    } catch (error) {
      attempt.abort(error);
    }
    this.writing = undefined;
  }
}

/**
 * Periodically reports how far the mirror's destination lags behind its source. A linearizable read of the
 * source returns a revision that includes every earlier write. Once the mirror has copied that revision, the
 * destination is at least as recent as the start of that read.
 */
async function reportLag(context: Context, queue: RevisionQueue): Promise<void> {
  const { continuity, watcher, attempt, listedAtMs, onEvent } = context;
  const { signal } = attempt;
  // The read whose revision the destination has to reach next, and the time up to which the destination has all changes.
  let pending: { readonly revision: number; readonly sentAtMs: number } | undefined;
  let currentAtMs = listedAtMs;
  for (;;) {
    const sentAtMs = performance.now();
    const remainingMs = () => sentAtMs + REPORT_INTERVAL_MS - performance.now();
    const revision = await continuity.readRevision("source");
    // If only keys outside the prefix have changed, the watch has no event that shows its progress.
    if (queue.applied < revision) watcher.requestProgress();
    while (queue.applied < revision && remainingMs() > 0)
      await sleep(POLL_INTERVAL_MS, undefined, { signal });
    signal.throwIfAborted();
    if (pending === undefined || queue.applied >= revision) pending = { revision, sentAtMs };
    if (queue.applied >= pending.revision) {
      currentAtMs = pending.sentAtMs;
      pending = { revision, sentAtMs };
    }
    const lagMs = Math.round(performance.now() - currentAtMs);
    onEvent({
      type: "lag",
      revision: queue.applied,
      lagRevisions: Math.max(0, revision - queue.applied),
      lagMs,
    });
    await sleep(Math.max(0, remainingMs()), undefined, { signal });
  }
}
