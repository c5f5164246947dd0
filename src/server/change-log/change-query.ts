/** The query behind every command and route that lists changes. It reads the store and the files as one sequence of revisions. */

import {
  type ChangeFile,
  fileCovering,
  type Gap,
  mayBeInPeriod,
  PageCollector,
  type PageQuery,
  type Position,
  type Span,
  type StoredChange,
} from "../../history/change-files/index.ts";
import type { ChangePage } from "../../lib/api/change-query.ts";
import { limits } from "../../lib/limits.ts";
import { FIRST_REVISION } from "../mvcc/index.ts";
import type { ChangeLog } from "./change-log.ts";
import { StoreSearch } from "./store-search.ts";

/** One page of a query's result. */
export interface ChangeResult extends ChangePage<StoredChange> {
  readonly hasOtherKeys: boolean;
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
  readonly #store: StoreSearch;
  #gap: Gap | undefined;

  constructor(changeLog: ChangeLog, query: PageQuery, pause: () => Promise<void>) {
    this.#changeLog = changeLog;
    this.#query = { ...query, from: Math.max(query.from, FIRST_REVISION + 1) };
    this.#pause = pause;
    this.#page = new PageCollector(query);
    this.#store = new StoreSearch(query, this.#page, pause);
  }

  async run(): Promise<ChangeResult> {
    const { from, to, start, isOldestFirst } = this.#query;
    const { clock } = this.#changeLog.options;
    const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
    const page = this.#page;
    const isInQuery = (revision: number): boolean => revision >= from && revision <= to;
    let revision = start?.revision ?? (isOldestFirst ? from : to);
    while (isInQuery(revision)) {
      const searched = await this.#searchFrom(revision);
      if (searched === undefined) continue;
      revision = isOldestFirst ? searched.to + 1 : searched.from - 1;
      if (page.isFull() || this.#gap !== undefined || clock.nowMs() >= deadlineMs) break;
    }
    const changes = page.settle();
    const next = page.next ?? (isInQuery(revision) ? { revision, sub: 0 } : undefined);
    return {
      changes: await this.#changeLog.keyEraser.mask(changes),
      gap: this.#gap,
      excluded: [...page.excluded],
      hasOtherKeys: page.hasOtherKeys,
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
    const available = { from: Math.max(file.from, firstRevision), to: Math.min(file.to, savedRevision) };
    const span = this.#remainingIn(available, revision);
    if (!mayBeInPeriod(this.#query, file.timeMsMin, file.timeMsMax)) return span;
    try {
      await this.#page.addFrom(directory, file, span, this.#pause);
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
    const available = { from: savedRevision + 1, to: this.#query.to };
    const reader = state.store.openChanges(savedRevision);
    try {
      return await this.#store.advance(reader, this.#remainingIn(available, revision));
    } finally {
      reader.close();
    }
  }
}
