/**
 * Reads the revisions that changed a range of keys, for `log`. Servers replay history only forwards, so the reader
 * gets the newest revisions first by replaying windows that start ever earlier. The windows grow while they contain
 * few events, which keeps the first page fast and a search through a long history linear.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { CompactedError, KeyTarget, MetaStoreError, Namespace } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/rest/stamp.ts";
import { currentRevision } from "../history/points.ts";
import {
  bytesOf,
  type Change,
  changesBytesMax,
  type Detail,
  type RevisionSummary,
  summarize,
  toChange,
} from "./revision-summary.ts";
import { type KeyVersion, StampReader } from "./stamp-reader.ts";

export interface LogQuery {
  readonly target: KeyTarget;
  readonly detail: Detail;
  /** Selects the revisions of this author. */
  readonly by?: string | undefined;
  /** Selects the revisions that deleted a key. */
  readonly isDeletionRequired?: boolean | undefined;
  /** Also selects the revisions that changed only keys with a lease. */
  readonly hasLeased?: boolean | undefined;
}

export interface LogEntry {
  readonly summary: RevisionSummary;
  readonly stamp: JsonStamp;
}

/** What `follow` reports besides revisions. */
export interface FollowListener {
  /** Called once the past revisions have been yielded. */
  onLive(): void;
  /** Called when the cluster becomes unavailable. The reader continues where it left off. */
  onInterrupted(error: MetaStoreError): void;
}

/** Time between attempts to read the stamps of new revisions from an unavailable cluster. */
const retryDelayMs = 1_000;

export const logLimits = {
  /** Number of revisions in the first window. */
  firstWindowRevisions: 256,
  /** A window with fewer changed revisions than this is followed by a larger one. */
  sparseRevisionsMax: 5_000,
  /** Memory for the summaries of one window, in bytes. Older summaries are dropped, and read again later. */
  windowBytesMax: 32 * 1024 * 1024,
  /** Maximum number of revisions whose stamps are read before the first of them is printed. */
  batchRevisionsMax: 1_000,
};

export class LogReader {
  readonly stamps: StampReader;
  /** The number of revisions that were passed over because they changed only keys with a lease. */
  leasedCount = 0;
  /** The number of revisions that `by` could not be compared with, because they have no author. */
  anonymousCount = 0;
  /** The oldest revision that can be read, if the reader has reached it and the store is compacted. */
  compactRevision: number | undefined;
  readonly #store: Namespace;
  readonly #query: LogQuery;
  readonly #limits: typeof logLimits;
  /** The first revision whose previous values have not been found to be compacted. */
  #previousFrom = 1;
  /** Set once `follow` has yielded the past revisions. */
  #live: FollowListener | undefined;

  constructor(store: Namespace, query: LogQuery, limits = logLimits) {
    this.stamps = new StampReader(store);
    this.#store = store;
    this.#query = query;
    this.#limits = limits;
  }

  /**
   * Yields the selected revisions from `to` down to `from`, or down to the end of the history.
   * @param onSearched - Called with the number of revisions in each window.
   */
  async *newestFirst(
    from: number,
    to: number,
    onSearched: (revisions: number) => void = () => undefined,
  ): AsyncGenerator<LogEntry, void, undefined> {
    let size = this.#limits.firstWindowRevisions;
    let end = to;
    while (end >= Math.max(from, this.#previousFrom)) {
      const start = Math.max(from, this.#previousFrom, end - size + 1);
      const window = await this.#readWindow(start, end).catch((error) => this.#noteCompaction(error));
      if (window === undefined) continue;
      const { summaries, isWhole } = window;
      const reached = isWhole ? start : summaries[0]!.revision;
      onSearched(end - reached + 1);
      if (!isWhole) size = end - reached + 1;
      else if (summaries.length < this.#limits.sparseRevisionsMax) size *= summaries.length === 0 ? 8 : 4;
      end = reached - 1;
      yield* this.#select(summaries.reverse());
    }
    if (end >= from) yield* this.#compactionRevision(end);
  }

  /**
   * Yields the selected revisions from `from` on, oldest first, and then each new one. It starts later if `from`
   * is compacted.
   *
   * @throws CompactedError if the reader falls behind a later compaction.
   */
  async *follow(from: number, listener: FollowListener): AsyncGenerator<LogEntry, never, undefined> {
    const { target, detail } = this.#query;
    let next = from;
    const counted = async function* (summaries: AsyncIterable<RevisionSummary>) {
      for await (const summary of summaries) {
        next = summary.revision + 1;
        yield summary;
      }
    };
    for (;;) {
      const to = await currentRevision(this.#store, target);
      try {
        yield* this.#select(counted(this.#summaries(next, to, true)));
      } catch (error) {
        if (this.#live || next > Math.max(from, this.#previousFrom)) throw error;
        this.#noteCompaction(error);
        next = this.#previousFrom;
        this.compactRevision = next;
        continue;
      }
      if (!this.#live) listener.onLive();
      this.#live = listener;
      next = Math.max(next, to + 1);
      try {
        const watcher = this.#store.watch(target, { startRevision: next, previous: true });
        let isConnected = true;
        watcher.on("created", () => {
          isConnected = true;
        });
        watcher.on("disconnected", (error) => {
          if (isConnected) listener.onInterrupted(error);
          isConnected = false;
        });
        for await (const events of watcher.batches()) yield* this.#select(counted(summarize(events, detail)));
      } catch (error) {
        // The server cancels a watch at a revision that is too large for it, but changes() can read that revision.
        if ((error as MetaStoreError).code !== "CANCELLED") throw error;
        if ((await currentRevision(this.#store, target)) < next) throw error;
      }
    }
  }

  /** Yields every change of a revision in groups of bounded size. A large revision is read again for this. */
  async *allChanges({
    revision,
    changes,
    omitted,
  }: RevisionSummary): AsyncGenerator<Change[], void, undefined> {
    if (omitted === 0) return yield changes;
    const { target, detail } = this.#query;
    const previous = detail === "patch" && revision >= this.#previousFrom;
    let [group, bytes]: [Change[], number] = [[], 0];
    for await (const event of this.#store.changes(target, { from: revision, to: revision, previous })) {
      if (bytes >= changesBytesMax) {
        yield group;
        [group, bytes] = [[], 0];
      }
      group.push(toChange(event, detail));
      bytes += bytesOf(group.at(-1)!);
    }
    yield group;
  }

  #summaries(from: number, to: number, previous: boolean): AsyncIterable<RevisionSummary> {
    return summarize(this.#store.changes(this.#query.target, { from, to, previous }), this.#query.detail);
  }

  /** Returns the summaries of a window, oldest first. If they do not all fit in memory, returns the newest. */
  async #readWindow(from: number, to: number): Promise<{ summaries: RevisionSummary[]; isWhole: boolean }> {
    const summaries: RevisionSummary[] = [];
    let [bytes, isWhole] = [0, true];
    for await (const summary of this.#summaries(from, to, true)) {
      if (bytes > this.#limits.windowBytesMax) {
        for (const dropped of summaries.splice(0, Math.ceil(summaries.length / 2))) bytes -= dropped.bytes;
        isWhole = false;
      }
      summaries.push(summary);
      bytes += summary.bytes;
    }
    return { summaries, isWhole };
  }

  /** Records where the history ends if `error` reports a compaction, and rethrows any other error. */
  #noteCompaction(error: unknown): undefined {
    const { name, compactRevision } = error as CompactedError;
    if (name !== "CompactedError" || compactRevision === 0) throw error;
    this.#previousFrom = compactRevision;
  }

  /**
   * Yields the compaction revision itself, unless it is above `end`. Its previous values are gone, but it still
   * shows who changed which keys.
   */
  async *#compactionRevision(end: number): AsyncGenerator<LogEntry, void, undefined> {
    const revision = this.#previousFrom - 1;
    this.compactRevision = this.#previousFrom;
    if (revision > end) return;
    try {
      yield* this.#select(this.#summaries(revision, revision, false));
      this.compactRevision = revision;
    } catch (error) {
      this.#noteCompaction(error);
    }
  }

  /** Adds the stamps to the summaries, and yields those that the query selects. */
  async *#select(
    summaries: AsyncIterable<RevisionSummary> | Iterable<RevisionSummary>,
  ): AsyncGenerator<LogEntry, void, undefined> {
    let [batch, bytes]: [RevisionSummary[], number] = [[], 0];
    for await (const summary of summaries) {
      if (this.#query.isDeletionRequired && summary.counts.deleted === 0) continue;
      bytes += summary.bytes;
      if (batch.push(summary) < this.#limits.batchRevisionsMax && bytes < this.#limits.windowBytesMax)
        continue;
      yield* this.#selectBatch(batch);
      [batch, bytes] = [[], 0];
    }
    yield* this.#selectBatch(batch);
  }

  async *#selectBatch(batch: readonly RevisionSummary[]): AsyncGenerator<LogEntry, void, undefined> {
    const { by, hasLeased } = this.#query;
    const isHidden = (summary: RevisionSummary): boolean => summary.isLeased && !hasLeased;
    const shown = batch.filter((summary) => !isHidden(summary));
    const stamps = await this.#readStamps(
      shown.map(({ revision, changes }) => ({ key: changes[0]!.key, revision })),
    );
    let index = 0;
    for (const summary of batch) {
      const stamp = isHidden(summary) ? undefined : stamps[index++];
      if (stamp === undefined) this.leasedCount += 1;
      else if (by === undefined || by === (stamp.author ?? stamp.authorKind)) yield { summary, stamp };
      else if (stamp.authorKind === undefined) this.anonymousCount += 1;
    }
  }

  async #readStamps(versions: readonly KeyVersion[]): Promise<JsonStamp[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.stamps.read(versions);
      } catch (error) {
        const { code } = error as MetaStoreError;
        if (!this.#live || (code !== "UNAVAILABLE" && code !== "DEADLINE_EXCEEDED")) throw error;
        if (attempt === 1) this.#live.onInterrupted(error as MetaStoreError);
        await sleep(retryDelayMs);
      }
    }
  }
}
