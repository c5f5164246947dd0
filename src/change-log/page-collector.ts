/**
 * Collects one page of a query's result.
 *
 * A file is sorted by key, and a store can be read only forwards, so neither yields changes in the order of a page. The page
 * therefore accepts changes in any order, and keeps the first ones. Its memory is bounded however many changes it sees.
 */

import { type ChangeQuery, originTestOf } from "../lib/api/change-query.ts";
import { authorKinds, toJsonStamp } from "../lib/api/stamp.ts";
import { type ByteString, EMPTY, toUtf8 } from "../lib/bytes.ts";
import { isSameOrigin } from "./block.ts";
import type { BlockEntry } from "./file-format.ts";
import { type ChangeFileReader, mayHaveKeysIn } from "./file-reader.ts";
import { contains } from "./intervals.ts";
import type { Change, ChangeRecord, ChangeStamp, Span } from "./types.ts";

/** The place of a change in a result. Revisions are ordered as the query asks, and the changes within one by ascending `sub`. */
export interface Position {
  readonly revision: number;
  readonly sub: number;
}

/** A query with the bounds of one page. */
export interface PageQuery extends ChangeQuery {
  /** If true, `authors` also selects a change by the name that its client gave itself. */
  readonly matchesUnverifiedNames?: boolean;
  /** Where the page starts, from the `next` of the page before. */
  readonly start?: Position | undefined;
  /** The number of changes after which the page ends with the current revision. */
  readonly limit: number;
  /** The size at which the page ends, even within a revision. A page can always hold one change. */
  readonly sizeBytesMax: number;
}

/** What a change counts as in the size of a page, besides its texts. */
const CHANGE_BYTES = 400;

export class PageCollector {
  /** The position of the first change that did not fit. It is undefined while all changes have fitted. */
  next: Position | undefined;
  readonly #query: PageQuery;
  readonly #hasOrigin: (stamp: ChangeStamp | undefined) => boolean;
  #changes: Change[] = [];
  #sizeBytes = 0;

  constructor(query: PageQuery) {
    this.#query = query;
    this.#hasOrigin = storedOriginTestOf(query);
  }

  readonly hasKey = (key: ByteString): boolean => this.#query.ranges.some((range) => contains(range, key));

  /** Adds a change of one of the query's keys, if it passes the filters and can still be on this page. */
  add({ record, previous }: Change): void {
    if (!this.#isWithinPage(record.modRevision, record.sub) || !this.#passesFilters(record)) return;
    const { keysOnly, hasPrevious, sizeBytesMax } = this.#query;
    const shown = (full: ChangeRecord) =>
      keysOnly && full.value !== EMPTY ? { ...full, value: EMPTY } : full;
    const change = { record: shown(record), previous: hasPrevious && previous ? shown(previous) : undefined };
    this.#changes.push(change);
    this.#sizeBytes += sizeOf(change);
    if (this.#sizeBytes > 2 * sizeBytesMax) this.settle();
  }

  /** Adds the changes that a file has in `span`. It reads only the blocks that can have one for this page. */
  async addFrom(reader: ChangeFileReader, span: Span, pause: () => Promise<void>): Promise<void> {
    const selection = { hasKey: this.hasKey, keysOnly: this.#query.keysOnly === true };
    for (const entry of await reader.index()) {
      if (entry.revisionMax < span.from || entry.revisionMin > span.to || !this.#mayNeed(entry)) continue;
      for (const change of await reader.block(entry, selection)) {
        const { modRevision } = change.record;
        if (modRevision >= span.from && modRevision <= span.to) this.add(change);
      }
      if (this.#changes.length > 4 * this.#query.limit) this.settle();
      await pause();
    }
  }

  /** Takes back the changes of a span, which turned out not to be readable to its end. */
  discard({ from, to }: Span): void {
    const isInSpan = (revision: number): boolean => revision >= from && revision <= to;
    this.#changes = this.#changes.filter(({ record }) => !isInSpan(record.modRevision));
    if (this.next !== undefined && isInSpan(this.next.revision)) this.next = undefined;
  }

  /** Ends the page before a position, unless it ends earlier. */
  endBefore(position: Position | undefined): void {
    if (position !== undefined && this.#isWithinPage(position.revision, position.sub)) this.next = position;
  }

  /** Sorts the changes, drops those that do not fit, and returns the rest. */
  settle(): readonly Change[] {
    const changes = this.#changes.sort(({ record: left }, { record: right }) =>
      this.#compare(left.modRevision, left.sub, { revision: right.modRevision, sub: right.sub }),
    );
    const count = this.#fittingCount(changes);
    const dropped = changes[count]?.record;
    if (dropped !== undefined) {
      const isWithinRevision = changes[count - 1]?.record.modRevision === dropped.modRevision;
      this.next = { revision: dropped.modRevision, sub: isWithinRevision ? dropped.sub : 0 };
      changes.length = count;
    }
    this.#sizeBytes = changes.reduce((sum, change) => sum + sizeOf(change), 0);
    return changes;
  }

  /**
   * A revision is divided only if it fills a page by itself. The `sub` in the next position would otherwise tell any user how
   * many other keys a transaction has changed.
   */
  #fittingCount(sorted: readonly Change[]): number {
    let revisionStart = 0;
    let sizeBytes = 0;
    for (const [index, change] of sorted.entries()) {
      if (change.record.modRevision !== sorted[revisionStart]?.record.modRevision) {
        if (index >= this.#query.limit) return index;
        revisionStart = index;
      }
      sizeBytes += sizeOf(change);
      if (index > 0 && sizeBytes > this.#query.sizeBytesMax) return revisionStart || index;
    }
    return sorted.length;
  }

  #mayNeed(entry: BlockEntry): boolean {
    const { start, ranges, isOldestFirst } = this.#query;
    const [first, last] = isOldestFirst
      ? [entry.revisionMin, entry.revisionMax]
      : [entry.revisionMax, entry.revisionMin];
    if (start !== undefined && this.#compare(last, entry.subMax, start) < 0) return false;
    if (this.next !== undefined && this.#compare(first, entry.subMin, this.next) >= 0) return false;
    return ranges.some((range) => mayHaveKeysIn(entry, range));
  }

  #isWithinPage(revision: number, sub: number): boolean {
    const { start } = this.#query;
    if (start !== undefined && this.#compare(revision, sub, start) < 0) return false;
    return this.next === undefined || this.#compare(revision, sub, this.next) < 0;
  }

  /** Returns a negative number if a change comes before `other` in the result. */
  #compare(revision: number, sub: number, other: Position): number {
    const byRevision = this.#query.isOldestFirst ? revision - other.revision : other.revision - revision;
    return byRevision || sub - other.sub;
  }

  #passesFilters({ tombstone, stamp }: ChangeRecord): boolean {
    const { only } = this.#query;
    if (only !== undefined && tombstone !== (only === "delete")) return false;
    const timeMs = stamp?.timeMs ?? 0;
    return mayBeInPeriod(this.#query, timeMs, timeMs) && this.#hasOrigin(stamp);
  }
}

/** Returns `originTestOf` for stored stamps. It remembers its last result, because consecutive changes mostly have one origin. */
function storedOriginTestOf(query: PageQuery): (stamp: ChangeStamp | undefined) => boolean {
  if (!query.authors?.length && !query.note && !query.operation) return () => true;
  const test = originTestOf(query, query.matchesUnverifiedNames === true);
  let last: ChangeStamp | undefined;
  let isAccepted = false;
  return (stamp) => {
    const authorKind = stamp && authorKinds[stamp.authorKind - 1];
    if (stamp === undefined || authorKind === undefined) return test({});
    if (isSameOrigin(stamp, last)) return isAccepted;
    last = stamp;
    const { author, note, operation } = stamp;
    isAccepted = test(
      toJsonStamp({ authorKind, author: toUtf8(author), note: toUtf8(note), operation, time: undefined }),
    );
    return isAccepted;
  };
}

/** Returns false if a query's times rule out every change between two times, of which 0 is unknown. */
export function mayBeInPeriod(
  { sinceMs, untilMs }: { readonly sinceMs?: number | undefined; readonly untilMs?: number | undefined },
  firstMs: number,
  lastMs: number,
): boolean {
  return !(sinceMs && lastMs && lastMs < sinceMs) && !(untilMs && firstMs > untilMs);
}

function sizeOf({ record, previous }: Change): number {
  return CHANGE_BYTES + textBytesOf(record) + (previous === undefined ? 0 : textBytesOf(previous));
}

function textBytesOf({ key, value, stamp }: ChangeRecord): number {
  return (
    key.length +
    value.length +
    (stamp === undefined ? 0 : stamp.author.length + stamp.note.length + (stamp.operation?.length ?? 0))
  );
}
