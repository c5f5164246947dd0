/** Groups the selected changes into the revisions that `log` lists. The changes of a large revision wait in a temporary file. */

import { setTimeout as sleep } from "node:timers/promises";
import { allKeys, type CompactedError, KeyRange, type MetaStoreError } from "../../client/index.ts";
import type { Gap, Span } from "../../history/change-files/index.ts";
import {
  type Change,
  type ChangeType,
  commonFolderOf,
  Missing,
  readChanges,
  typeOf,
} from "../../history/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { isFoldedWrite, lacksStamp, SAMPLE_KEYS_MAX, type Selection, testOf } from "../../undo/index.ts";
import { currentRevision } from "../framework/input/points.ts";
import { gapCommandError, isCompacted, type PastStore } from "../past/index.ts";
import { type Extent, SpillFile } from "../plans/index.ts";

/** How much of each revision `log` prints: a summary, every key, or every key with its values. */
export type Detail = "summary" | "keys" | "patch";

/** A change as `log` prints it. The two states are kept only for a patch. */
export type ListedChange = Pick<Change, "key"> &
  Partial<Pick<Change, "before" | "after">> & { readonly type: ChangeType };

export interface LogEntry {
  readonly revision: number;
  readonly stamp: JsonStamp;
  readonly counts: Record<ChangeType, number>;
  /** The longest prefix of all changed keys that ends with a slash. */
  commonPrefix: Change["key"];
  /** The first changes for a summary. Otherwise the last ones, which follow those in `spilled`. */
  changes: ListedChange[];
  readonly spilled: Extent[];
}

/** Approximate memory that a change uses besides its key and values, in bytes. */
const CHANGE_BYTES = 500;

/** Size of the changes of one revision that are printed together. */
const GROUP_BYTES = 1024 * 1024;
/** Number of changes in the first page, which is small so that it appears quickly. */
const FIRST_PAGE_CHANGES = 100;
/** Time between attempts to read new revisions from an unavailable cluster. */
const RETRY_DELAY_MS = 1_000;

export interface LogQuery {
  readonly selection: Selection;
  readonly detail: Detail;
  /** If true, Kubernetes' routine changes are only counted. That needs the values of a patch. */
  readonly foldsRoutine?: boolean;
  /** Called with a prefix whose changes the change log has left out. */
  readonly onExcluded: (prefix: Change["key"]) => void;
}

export interface FollowListener {
  /** Called after the past revisions. */
  onLive(): void;
  /** Called when the cluster becomes unavailable. The reading continues where it left off. */
  onInterrupted(error: MetaStoreError): void;
}

export class LogReader {
  readonly #missing = new Missing();
  /** The gaps that the reader has passed, newest first. */
  readonly gaps: Gap[] = this.#missing.gaps;
  /** The number of changes that lack the author or the time that the selection compares. */
  unstampedCount = 0;
  foldedCount = 0;
  readonly #store: PastStore;
  readonly #query: LogQuery;
  /** The size of the `changes` of the entry that is being read. */
  #groupBytes = 0;
  readonly #spillFile = new SpillFile();

  constructor(store: PastStore, query: LogQuery) {
    this.#store = store;
    this.#query = query;
  }

  /** @param limit - The number of revisions that the caller needs, or 0 for all. */
  newestFirst(limit = 0): AsyncGenerator<LogEntry, void> {
    return this.#read(this.#query.selection.query, { expectedCount: limit || FIRST_PAGE_CHANGES });
  }

  /** Yields the last `limit` revisions, or all if it is 0, oldest first. Then it yields each new revision. */
  async *follow(limit: number, listener: FollowListener): AsyncGenerator<LogEntry, void> {
    const period = this.#query.selection.query;
    const from = limit === 0 ? period.from : await this.#startOfLast(limit);
    yield* this.#read({ from, to: period.to }, { isOldestFirst: true });
    listener.onLive();
    yield* this.#followFrom(Math.max(period.from, period.to + 1), listener);
  }

  /** Yields the changes of a revision that are printed, in groups of bounded size. */
  *groupsOf({ spilled, changes }: LogEntry): Generator<readonly ListedChange[]> {
    for (const extent of spilled) yield JSON.parse(this.#spillFile.read(extent).toString());
    yield changes;
  }

  close(): void {
    this.#spillFile.close();
  }

  /** Returns the revision from which on there are at most `limit` selected revisions. */
  async #startOfLast(limit: number): Promise<number> {
    let { from } = this.#query.selection.query;
    let count = 0;
    for await (const { revision } of this.newestFirst(limit)) {
      if (++count < limit) continue;
      from = revision;
      break;
    }
    // The same revisions are read again.
    this.gaps.length = 0;
    this.unstampedCount = 0;
    return from;
  }

  async *#followFrom(from: number, { onInterrupted }: FollowListener): AsyncGenerator<LogEntry, void> {
    const { key, rangeEnd } = this.#query.selection.query.keys.ranges[0] ?? allKeys;
    const range = new KeyRange(key, rangeEnd);
    let next = from;
    let isConnected = true;
    const onState = (error?: MetaStoreError): void => {
      if (error !== undefined && isConnected) onInterrupted(error);
      isConnected = error === undefined;
    };
    this.gaps.length = 0;
    for (;;) {
      try {
        for await (const to of this.#newRevisions(range, next, onState)) {
          for await (const entry of this.#read({ from: next, to }, { isOldestFirst: true })) {
            if (this.gaps.length > 0) break;
            next = entry.revision + 1;
            yield entry;
          }
          if (this.gaps.length > 0) throw gapCommandError(this.gaps);
          next = to + 1;
        }
      } catch (error) {
        const { code } = error as MetaStoreError;
        if (code !== "UNAVAILABLE" && code !== "DEADLINE_EXCEEDED") throw error;
        onState(error as MetaStoreError);
        await sleep(RETRY_DELAY_MS);
      }
    }
  }

  /** Yields revisions up to which a range has new changes. A watch only gives that signal, because its events have no stamps. */
  async *#newRevisions(
    range: KeyRange,
    from: number,
    onState: (error?: MetaStoreError) => void,
  ): AsyncGenerator<number, void> {
    const { client } = this.#store;
    try {
      const watcher = client.watch(range, { startRevision: from });
      watcher.on("created", () => onState()).on("disconnected", onState);
      for await (const events of watcher.batches())
        yield events.reduce((last, { revision }) => Math.max(last, revision), from);
    } catch (error) {
      // The server cancels a watch at a revision that is compacted or too large for it, but the query can read both.
      if ((error as MetaStoreError).code !== "CANCELLED" && !isCompacted(error as CompactedError))
        throw error;
      const current = await currentRevision(client, range);
      if (current < from) throw error;
      yield current;
    }
  }

  async *#read(
    { from, to }: Span,
    order: { isOldestFirst?: boolean; expectedCount?: number },
  ): AsyncGenerator<LogEntry, void> {
    const { selection, detail, onExcluded } = this.#query;
    const values = {
      keysOnly: detail !== "patch",
      hasPrevious: detail === "patch",
      isPreviousOptional: true,
      acceptsThinned: true,
    };
    const query = { ...selection.query, ...values, ...order, from, to };
    // The revisions that --follow reads did not exist when the selection was made.
    const includes = to > selection.query.to ? testOf(query) : selection.includes;
    const handlers = {
      onGap: this.#missing.onGap,
      onExcluded,
    };
    let entry: LogEntry | undefined;
    for await (const { changes, endsWithinRevision } of readChanges(this.#store, query, handlers)) {
      this.unstampedCount += changes.filter(({ stamp }) => lacksStamp(query, stamp)).length;
      for (const change of changes.filter(includes)) {
        if (this.#query.foldsRoutine && (await isFoldedWrite(change, selection))) {
          this.foldedCount++;
          continue;
        }
        if (entry?.revision !== change.revision) {
          if (entry !== undefined) yield entry;
          entry = this.#newEntry(change);
        }
        this.#add(entry, change);
      }
      if (entry !== undefined && !endsWithinRevision) {
        yield entry;
        entry = undefined;
      }
    }
  }

  #newEntry({ key, revision, stamp }: Change): LogEntry {
    this.#groupBytes = 0;
    const counts = { created: 0, changed: 0, deleted: 0 };
    return { revision, stamp, counts, commonPrefix: commonFolderOf(key, key), changes: [], spilled: [] };
  }

  #add(entry: LogEntry, { key, before, after }: Change): void {
    const { detail } = this.#query;
    const type = typeOf({ after });
    entry.counts[type]++;
    if (!key.startsWith(entry.commonPrefix)) entry.commonPrefix = commonFolderOf(entry.commonPrefix, key);
    if (detail === "summary" && entry.changes.length === SAMPLE_KEYS_MAX) return;
    if (detail !== "summary" && this.#groupBytes >= GROUP_BYTES) {
      entry.spilled.push(this.#spillFile.append(Buffer.from(JSON.stringify(entry.changes))));
      entry.changes = [];
      this.#groupBytes = 0;
    }
    entry.changes.push(detail === "patch" ? { type, key, before, after } : { type, key });
    this.#groupBytes += CHANGE_BYTES + key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0);
  }
}
