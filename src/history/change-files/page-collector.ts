/**
 * Collects one page of a query's result.
 *
 * A file is sorted by key, and a store can be read only forwards, so neither yields changes in the order of a page. The page
 * therefore accepts changes in any order, and keeps the first ones. Its memory is bounded however many changes it sees.
 */

import { ANY_UNDO, type ChangeQuery, NO_OPERATION, originTestOf } from "../../lib/api/change-query.ts";
import { authorKinds, splitOperation, storedOperation, toJsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, EMPTY, toUtf8 } from "../../lib/bytes.ts";
import { isUnchanged } from "../index.ts";
import { isSameOrigin } from "./block.ts";
import type { ChangeDirectory } from "./directory.ts";
import type { BlockEntry, ChangeFile } from "./file-format.ts";
import { type ChangeFileReader, mayHaveKeysIn } from "./file-reader.ts";
import { keyTestOf, overlapsPrefix } from "./intervals.ts";
import { RunEnds } from "./run-ends.ts";
import type { ChangeRecord, ChangeStamp, Span, StoredChange } from "./types.ts";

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
  /** The prefixes within the query's ranges under which the searched files have left out changes that it may select. */
  readonly excluded = new Set<ByteString>();
  hasOtherKeys = false;
  runEnds = new RunEnds();
  readonly #query: PageQuery;
  /** The ID of the operation that the query selects, if any. */
  readonly #operation: string | undefined;
  readonly #hasKey: (key: ByteString) => boolean;
  readonly #hasOrigin: (stamp: ChangeStamp | undefined) => boolean;
  /** Ignores the query's authors and note, with which a user could guess those of keys that it may not read. */
  readonly #hasOperation: (stamp: ChangeStamp | undefined) => boolean;
  #changes: StoredChange[] = [];
  #sizeBytes = 0;

  constructor(query: PageQuery) {
    this.#query = query;
    const { operation } = splitOperation(query.operation);
    this.#operation = operation && storedOperation(operation);
    this.#hasKey = keyTestOf(query.ranges);
    this.#hasOrigin = storedOriginTestOf(query);
    this.#hasOperation = storedOriginTestOf({ ...query, authors: undefined, note: undefined });
  }

  /** True while the changes of keys outside the query's ranges must be passed to `selects` too. */
  get needsOtherKeys(): boolean {
    return this.#operation !== undefined && !this.hasOtherKeys;
  }

  /** Returns whether no further revision fits. */
  isFull(): boolean {
    const { limit, sizeBytesMax } = this.#query;
    return this.next !== undefined || this.#changes.length >= limit || this.#sizeBytes > sizeBytesMax;
  }

  /** Returns whether a change passes the query's ranges and filters, and updates `hasOtherKeys`. */
  selects(record: ChangeRecord): boolean {
    if (this.#operation !== undefined && !record.stamp?.operation?.startsWith(this.#operation)) return false;
    if (this.#hasKey(record.key)) return this.#passesFilters(record);
    if (this.needsOtherKeys && !isUnchanged(record)) this.hasOtherKeys = this.#hasOperation(record.stamp);
    return false;
  }

  /** Adds a selected change, if it can still be on this page. */
  add({ record, previous }: StoredChange): void {
    if (!this.#isWithinPage(record.modRevision, record.sub)) return;
    const { keysOnly, hasPrevious, sizeBytesMax } = this.#query;
    const shown = (full: ChangeRecord) =>
      keysOnly && full.value !== EMPTY ? { ...full, value: EMPTY } : full;
    const change = { record: shown(record), previous: hasPrevious && previous ? shown(previous) : undefined };
    this.#changes.push(change);
    this.#sizeBytes += sizeOf(change);
    if (this.#sizeBytes > 2 * sizeBytesMax) this.settle();
  }

  /** Adds the changes that a file has in `span`. It reads only the parts that can matter, and rejects as `directory.read` does. */
  async addFrom(
    directory: ChangeDirectory,
    file: ChangeFile,
    span: Span,
    pause: () => Promise<void>,
  ): Promise<void> {
    const mayMatter = (prefix: ByteString) => this.needsOtherKeys || this.#overlaps(prefix);
    const [hasLosses, hasChanges] = [file.excluded.some(mayMatter), file.keyPrefixes.some(mayMatter)];
    if (!this.#mayHaveOperation(file) || !(hasLosses || hasChanges)) return;
    await directory.read(file, async (reader) => {
      if (hasLosses) await this.#addLosses(reader, span);
      if (hasChanges) await this.#addBlocks(reader, span, pause);
    });
  }

  async #addLosses(reader: ChangeFileReader, span: Span): Promise<void> {
    const selected = this.#operation ?? this.#query.operation;
    if (!this.needsOtherKeys && reader.file.excluded.every((prefix) => this.excluded.has(prefix))) return;
    const losses = (await reader.losses()).filter(
      ({ from, to, operation }) =>
        to >= span.from && from <= span.to && (!selected || selected === (operation || NO_OPERATION)),
    );
    for (const prefix of new Set(losses.map((loss) => loss.prefix))) {
      if (this.#overlaps(prefix)) this.excluded.add(prefix);
      else if (this.needsOtherKeys) this.hasOtherKeys = true;
    }
  }

  async #addBlocks(reader: ChangeFileReader, span: Span, pause: () => Promise<void>): Promise<void> {
    const { to, untilMs, only, skipsRoutine, keysOnly = false, limit } = this.#query;
    const { file } = reader;
    // If the query ends within the file, an interior write can be the newest one that it selects.
    const endsLater = to >= file.to && !(untilMs && untilMs < file.timeMsMax);
    const skipsInterior = only === "delete" || (skipsRoutine && endsLater);
    const skipsUnchanged = only === "delete" || skipsRoutine;
    const selection = { hasKey: (key: ByteString) => this.needsOtherKeys || this.#hasKey(key), keysOnly };
    for (const entry of await reader.index()) {
      if ((entry.isInterior && skipsInterior) || (entry.isUnchanged && skipsUnchanged)) continue;
      if (entry.revisionMax < span.from || entry.revisionMin > span.to || !this.#mayNeed(entry)) continue;
      this.#addBlock(await reader.block(entry, selection), span);
      if (this.#changes.length > 4 * limit) this.settle();
      await pause();
    }
  }

  #addBlock(changes: readonly StoredChange[], span: Span): void {
    const { to, skipsRoutine } = this.#query;
    // The changes after the span are on other pages, but they show which runs continue.
    const last = skipsRoutine ? to : span.to;
    let selected = changes.filter(
      ({ record }) => record.modRevision >= span.from && record.modRevision <= last && this.selects(record),
    );
    if (skipsRoutine)
      selected = selected
        .reverse()
        .filter(({ record }) => !this.runEnds.skips(record))
        .reverse();
    for (const change of selected) if (change.record.modRevision <= span.to) this.add(change);
  }

  #overlaps(prefix: ByteString): boolean {
    return this.#query.ranges.some((range) => overlapsPrefix(range, prefix));
  }

  #mayHaveOperation({ operations }: BlockEntry | ChangeFile): boolean {
    const wanted = this.#query.operation === ANY_UNDO ? ANY_UNDO : this.#operation;
    return wanted === undefined || operations === undefined || operations.includes(wanted);
  }

  /** Takes back the changes of a span, which turned out not to be readable to its end. */
  discard({ from, to }: Span): void {
    const isInSpan = (revision: number): boolean => revision >= from && revision <= to;
    this.#changes = this.#changes.filter(({ record }) => !isInSpan(record.modRevision));
    if (this.next !== undefined && isInSpan(this.next.revision)) this.next = undefined;
    this.runEnds = new RunEnds();
    this.settle();
  }

  /** Ends the page before a position, unless it ends earlier. */
  endBefore(position: Position | undefined): void {
    if (position !== undefined && this.#isWithinPage(position.revision, position.sub)) this.next = position;
  }

  /** Sorts the changes, drops those that do not fit, and returns the rest. */
  settle(): readonly StoredChange[] {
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
  #fittingCount(sorted: readonly StoredChange[]): number {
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
    return (
      this.#mayHaveOperation(entry) &&
      (this.needsOtherKeys || ranges.some((range) => mayHaveKeysIn(entry, range)))
    );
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

  #passesFilters(record: ChangeRecord): boolean {
    const { tombstone, stamp } = record;
    const { only, skipsRoutine } = this.#query;
    if (skipsRoutine && isUnchanged(record)) return false;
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

function sizeOf({ record, previous }: StoredChange): number {
  return CHANGE_BYTES + textBytesOf(record) + (previous === undefined ? 0 : textBytesOf(previous));
}

function textBytesOf({ key, value, stamp }: ChangeRecord): number {
  return (
    key.length +
    value.length +
    (stamp === undefined ? 0 : stamp.author.length + stamp.note.length + (stamp.operation?.length ?? 0))
  );
}
