/** The replicated record of the cluster's timeline and its ancestors. `lib/timeline.ts` explains timelines. */

import type { PendingTimeline, TimelineState } from "../../codec/index.ts";
import { limits } from "../../lib/limits.ts";
import { firstRevisionAt, type TimelineRecord, timelineReason } from "../../lib/timeline.ts";

const bootstrap: PendingTimeline = { reason: timelineReason.bootstrap, forkRevision: 0, revisionKnown: 0 };

/**
 * Members that are bootstrapped or restored separately cannot agree on a random ID. Their timeline is therefore pending until they
 * apply the record that their first leader proposes.
 */
export class Timelines {
  #state: TimelineState = { records: [], pending: bootstrap, fingerprint: "" };

  /** The current timeline and its ancestors, newest first. While a timeline is pending, these are its ancestors. */
  get records(): readonly TimelineRecord[] {
    return this.#state.records;
  }

  get isPending(): boolean {
    return this.#state.pending !== undefined;
  }

  /** The ID of the current timeline. It is empty while the timeline is pending, and never changes while a member serves clients. */
  get id(): string {
    return this.isPending ? "" : this.records[0]!.id;
  }

  /**
   * The ID of the timeline that began this Raft log, or empty while it is pending. Peers compare this ID, because a member that joins
   * after a forced recovery passes through the parent timeline while it replays the log.
   */
  get fingerprint(): string {
    return this.#state.fingerprint;
  }

  /** A random value with which an archiver proves that it has read this cluster's log. A forced recovery keeps it. */
  get secret(): string {
    return this.#state.secret ?? "";
  }

  /** Returns the record that ends the pending state. `revision` is the store's current revision. */
  pendingRecord(id: string, timeMs: number, revision: number): TimelineRecord {
    const { reason, forkRevision, revisionKnown } = this.#state.pending!;
    // The store's revision is the higher one only after a large --bump-revision.
    const firstRevision = Math.max(revision, revisionKnown > 0 ? firstRevisionAt(timeMs, revisionKnown) : 0);
    return this.#childRecord({ id, reason, timeMs, firstRevision, forkRevision });
  }

  /**
   * Returns the record of a forced recovery.
   * @param committedRevision - The last revision that is known to be committed. The lost members may have replaced later ones.
   * @param revisionKnown - A bound on the revision after all entries of this member's log.
   */
  forcedRecord(id: string, timeMs: number, committedRevision: number, revisionKnown: number): TimelineRecord {
    const { pending } = this.#state;
    return this.#childRecord({
      id,
      reason: timelineReason.forced,
      timeMs,
      firstRevision: firstRevisionAt(timeMs, Math.max(revisionKnown, pending?.revisionKnown ?? 0)),
      forkRevision: pending?.forkRevision ?? committedRevision,
    });
  }

  #childRecord(fields: Omit<TimelineRecord, "parentId">): TimelineRecord {
    const parent = this.records[0];
    const timeMs = Math.max(Math.floor(fields.timeMs), (parent?.timeMs ?? 0) + 1);
    return { ...fields, timeMs, parentId: parent?.id ?? "" };
  }

  /** Makes `record` the current timeline. Returns false for the record of a later leader that found the timeline still pending. */
  begin({
    secret = this.#state.secret,
    ...record
  }: TimelineRecord & { readonly secret?: string | undefined }): boolean {
    if (!this.isPending && record.reason !== timelineReason.forced) return false;
    const records = [record, ...this.records].slice(0, limits.timelineRecordsMax);
    this.#state = {
      records,
      pending: undefined,
      fingerprint: this.fingerprint || record.id,
      ...(secret && { secret }),
    };
    return true;
  }

  get stored(): TimelineState {
    return this.#state;
  }

  restore(stored: TimelineState | undefined): void {
    this.#state = stored ?? { records: [], pending: bootstrap, fingerprint: "" };
  }
}
