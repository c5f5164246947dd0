/** The query behind every command and route that lists changes. It reads the store and the files as one sequence of revisions. */

import {
  type Change,
  type ChangeFile,
  fileCovering,
  type Gap,
  isSingleKey,
  isUnderPrefix,
  mayBeInPeriod,
  overlapsPrefix,
  PageCollector,
  type PageQuery,
  type Position,
  type Span,
} from "../../change-log/index.ts";
import type { ChangePage } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { limits } from "../../lib/limits.ts";
import { type ChangeReader, FIRST_REVISION } from "../mvcc/index.ts";
import type { ChangeLog } from "./change-log.ts";

/** The store can be read only forwards, so it is searched in windows of revisions. They start with one revision, and grow. */
const WINDOW_GROWTH = 4;
const WINDOW_REVISIONS_MAX = 4_096;

/** One page of a query's result. */
export interface ChangeResult extends ChangePage<Change> {
  readonly hasOtherKeys?: boolean;
  /** Undefined on the last page. */
  readonly next: Position | undefined;
}

/**
 * Returns one page of the changes that a query selects. The query's revisions must have been applied.
 *
 * @param pause - Called between time slices. It rejects to end the query.
 */
export async function queryChanges(
  changeLog: ChangeLog,
  query: PageQuery,
  pause: () => Promise<void>,
): Promise<ChangeResult> {
  return await new Search(changeLog, query, pause).run();
}

class Search {
  readonly #changeLog: ChangeLog;
  readonly #query: PageQuery;
  readonly #pause: () => Promise<void>;
  readonly #page: PageCollector;
  readonly #excluded = new Set<ByteString>();
  #gap: Gap | undefined;
  #windowRevisions = 1;

  constructor(changeLog: ChangeLog, query: PageQuery, pause: () => Promise<void>) {
    this.#changeLog = changeLog;
    this.#query = { ...query, from: Math.max(query.from, FIRST_REVISION + 1) };
    this.#pause = pause;
    this.#page = new PageCollector(query);
  }

  async run(): Promise<ChangeResult> {
    const { from, to, start, isOldestFirst, limit } = this.#query;
    const { clock } = this.#changeLog.options;
    const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
    const page = this.#page;
    const isInQuery = (revision: number): boolean => revision >= from && revision <= to;
    let revision = start?.revision ?? (isOldestFirst ? from : to);
    while (isInQuery(revision)) {
      const searched = await this.#searchFrom(revision);
      if (searched === undefined) continue;
      revision = isOldestFirst ? searched.to + 1 : searched.from - 1;
      const isFull = page.settle().length >= limit || page.next !== undefined;
      if (isFull || this.#gap !== undefined || clock.nowMs() >= deadlineMs) break;
    }
    const next = page.next ?? (isInQuery(revision) ? { revision, sub: 0 } : undefined);
    return {
      changes: page.settle(),
      gap: this.#gap,
      excluded: [...this.#excluded],
      endsWithinRevision: (next?.sub ?? 0) > 0,
      next,
    };
  }

  /** Searches `revision` and some that follow it, and returns them. Returns undefined if the files have changed meanwhile. */
  async #searchFrom(revision: number): Promise<Span | undefined> {
    const changeLog = this.#changeLog;
    if (revision <= changeLog.savedRevision) await changeLog.open();
    // A snapshot can lower the saved revision while the log is being opened.
    if (revision > changeLog.savedRevision) return await this.#searchStore(revision);
    const file = revision < changeLog.firstRevision ? undefined : fileCovering(changeLog.files, revision);
    if (file === undefined) return this.#passGap(revision, changeLog.gapAround(revision));
    return await this.#searchFile(revision, file);
  }

  /** Returns the part of `available` that the query has yet to search, which begins with `revision`. */
  #remainingIn(available: Span, revision: number): Span {
    const { from, to, isOldestFirst } = this.#query;
    return isOldestFirst
      ? { from: revision, to: Math.min(to, available.to) }
      : { from: Math.max(from, available.from), to: revision };
  }

  #passGap(revision: number, gap: Gap): Span {
    const span = this.#remainingIn(gap, revision);
    if (mayBeInPeriod(this.#query, gap.fromTimeMs, gap.toTimeMs)) this.#gap = gap;
    return span;
  }

  async #searchFile(revision: number, file: ChangeFile): Promise<Span | undefined> {
    const { directory, firstRevision, savedRevision } = this.#changeLog;
    const { ranges } = this.#query;
    const available = { from: Math.max(file.from, firstRevision), to: Math.min(file.to, savedRevision) };
    const span = this.#remainingIn(available, revision);
    if (!mayBeInPeriod(this.#query, file.timeMsMin, file.timeMsMax)) return span;
    for (const prefix of file.excluded)
      if (ranges.some((range) => overlapsPrefix(range, prefix))) this.#excluded.add(prefix);
    if (ranges.every((range) => file.excluded.some((prefix) => isUnderPrefix(range, prefix)))) return span;
    try {
      await directory.read(file, (reader) => this.#page.addFrom(reader, span, this.#pause));
      return span;
    } catch {
      // This rejects if it was the end of the query that caused the error.
      await this.#pause();
      this.#page.discard(span);
      // The file was merged, or was found to be damaged. Otherwise the disk cannot read it at the moment.
      if (!directory.files.includes(file)) return undefined;
      const times = { fromTimeMs: file.timeMsMin, toTimeMs: file.timeMsMax };
      return this.#passGap(revision, { ...available, ...times, isStart: false });
    }
  }

  async #searchStore(revision: number): Promise<Span> {
    const { savedRevision, state } = this.#changeLog;
    const { ranges, isOldestFirst } = this.#query;
    const reader = state.store.openChanges(savedRevision);
    try {
      const [range] = ranges;
      if (!isOldestFirst && ranges.length === 1 && range !== undefined && isSingleKey(range)) {
        const available = { from: savedRevision + 1, to: revision };
        return await this.#searchKey(reader, range.key, this.#remainingIn(available, revision));
      }
      const size = this.#windowRevisions;
      this.#windowRevisions = Math.min(size * WINDOW_GROWTH, WINDOW_REVISIONS_MAX);
      const window = { from: Math.max(savedRevision, revision - size) + 1, to: revision + size - 1 };
      return await this.#searchWindow(reader, this.#remainingIn(window, revision));
    } finally {
      reader.close();
    }
  }

  /** Looks up the newest change of a key in `span`, which is much faster than a search of all changes. */
  async #searchKey(reader: ChangeReader, key: ByteString, span: Span): Promise<Span> {
    const record = await reader.lastRecord(key, span.to);
    if (record === undefined || record.modRevision < span.from) return span;
    for await (const changes of reader.withPrevious([record]))
      for (const change of changes) this.#page.add(change);
    await this.#pause();
    return { from: record.modRevision, to: span.to };
  }

  async #searchWindow(reader: ChangeReader, window: Span): Promise<Span> {
    const { start, hasPrevious, isOldestFirst } = this.#query;
    const page = this.#page;
    // Loading a previous version can be expensive, so the records that fit are chosen first.
    const chosen = hasPrevious ? new PageCollector(this.#query) : page;
    const isInPageOrder = isOldestFirst || window.from === window.to;
    const fromSub = start?.revision === window.from ? start.sub : 0;
    for await (const records of reader.records(window.from, window.to, fromSub)) {
      for (const record of records) if (page.hasKey(record.key)) chosen.add({ record, previous: undefined });
      await this.#pause();
      if (isInPageOrder && chosen.next !== undefined) break;
    }
    if (chosen === page) return window;
    for await (const changes of reader.withPrevious(chosen.settle().map(({ record }) => record))) {
      for (const change of changes) page.add(change);
      await this.#pause();
      if (page.next !== undefined) break;
    }
    page.endBefore(chosen.next);
    return window;
  }
}
