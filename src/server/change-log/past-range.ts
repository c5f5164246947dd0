/**
 * Reads keys as they were at a compacted revision. The store still has the states that are not saved. An earlier state is the
 * last saved one with the changes in between taken back: a key that has such changes gets the version that the first of them replaced.
 */

import {
  createRangeRequest,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
} from "../../codec/index.ts";
import {
  type ChangeFile,
  type ChangeRecord,
  contains,
  fileCovering,
  type Gap,
  type Interval,
  isSingleKey,
  mayHaveKeysIn,
  overlapsPrefix,
  type StoredChange,
} from "../../history/change-files/index.ts";
import { type ByteString, compare, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";
import { limits } from "../../lib/limits.ts";
import type { ChangeLog } from "./change-log.ts";
import { queryChanges } from "./change-query.ts";

/** Maximum number of keys in a result, and in each step towards it. */
const KEYS_MAX = 10_000;

export interface PastRangeQuery extends Interval {
  /** A revision below the compact revision. */
  readonly revision: number;
  /** Maximum number of keys. 0 selects the largest possible. */
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly isCounted: boolean;
}

export interface PastRange {
  /** The first keys of the range. The list is empty only if the range had none. */
  readonly records: readonly ChangeRecord[];
  /** True if more keys may follow. */
  readonly more: boolean;
  /** The number of keys in the range, or -1 if the query did not ask for it. */
  readonly count: number;
}

/** The state cannot be read, because later changes are missing. */
export class MissingChangesError extends Error {
  override readonly name = "MissingChangesError";
  /** The newest of the missing revisions. Its last revision can be read. */
  readonly gap: Gap;
  /** The prefix that the change log has left out in those revisions, or empty if they are missing altogether. */
  readonly excluded: ByteString;

  constructor(gap: Gap, excluded = EMPTY) {
    super(`the changes of the revisions ${gap.from} to ${gap.to} are missing`);
    this.gap = gap;
    this.excluded = excluded;
  }
}

export interface PastRangeContext {
  readonly changeLog: ChangeLog;
  /** Reads the first keys of a range from `Store.intact`. It may return fewer than the limit, and counts only for `countOnly`. */
  readonly readStore: (request: RangeRequest) => Promise<RangeResponse>;
  /** Called between time slices. It rejects to end the read. */
  readonly pause: () => Promise<void>;
}

/** @throws MissingChangesError */
export async function readPastRange(context: PastRangeContext, query: PastRangeQuery): Promise<PastRange> {
  await assertNotSkipped(context, query.revision);
  const limit = Math.min(query.limit || KEYS_MAX, KEYS_MAX);
  const count = query.isCounted ? await countKeys(context, query) : -1;
  // A step can yield no key at all, if every key that it covers was created later.
  for (let start: ByteString | undefined = query.key; ;) {
    const step: Step = await readStep(
      context,
      { ...query, key: start },
      start === query.key ? limit : KEYS_MAX,
    );
    const { records } = step;
    start = step.nextKey;
    if (start !== undefined && records.length === 0) continue;
    const more =
      count >= 0 ? count > Math.min(records.length, limit) : start !== undefined || records.length > limit;
    return { records: records.slice(0, limit), more, count };
  }
}

/**
 * Rejects a revision that a forced recovery has skipped. A client may have seen that revision with writes that are now discarded,
 * so the state at the fork would be a wrong result.
 */
async function assertNotSkipped({ changeLog, pause }: PastRangeContext, revision: number): Promise<void> {
  const timeline = changeLog.state.timelines.records.find(
    ({ forkRevision, firstRevision }) => forkRevision < revision && revision < firstRevision,
  );
  if (timeline === undefined || revision < changeLog.firstRevision) return;
  // The recovery also keeps the revisions after the recorded fork that the member had received.
  const span = { from: revision, to: timeline.firstRevision };
  const ranges = [{ key: OPEN_END, rangeEnd: OPEN_END }];
  const query = { ...span, ranges, isOldestFirst: true, keysOnly: true, limit: 1, sizeBytesMax: 1 };
  // A search of the store would step through all of the skipped revisions.
  await changeLog.waitUntilSaved(span.to);
  const { changes, gap, excluded, next } = await queryChanges(changeLog, query, pause);
  if (changes.length === 0 && excluded.length === 0 && gap === undefined && next === undefined)
    throw new MissingChangesError({ ...span, fromTimeMs: 0, toTimeMs: 0, isStart: false });
}

/** Reads from the store at the revision that is closest to `pastRevision`. The files cover the changes between the two. */
async function readClosest(
  { changeLog, readStore }: PastRangeContext,
  pastRevision: number,
  fields: Partial<RangeRequest>,
): Promise<{ response: RangeResponse; revision: number }> {
  for (;;) {
    // Before that revision, the store has erased values. Only changes can be masked.
    await changeLog.waitUntilSaved(changeLog.keyEraser.lastRevision);
    const revision = Math.max(pastRevision, changeLog.savedRevision);
    try {
      return { response: await readStore(createRangeRequest({ ...fields, revision })), revision };
    } catch (error) {
      // The read may have waited for memory, and a compaction has then overtaken it.
      if (changeLog.savedRevision <= revision) throw error;
    }
  }
}

/** The store responds to a range with its own records, which still have their stamps. */
export function recordsOf({ kvs }: RangeResponse): readonly ChangeRecord[] {
  return kvs as (KeyValue & ChangeRecord)[];
}

interface Step {
  readonly records: ChangeRecord[];
  /** The key at which the rest of the range starts, or undefined at its end. */
  readonly nextKey: ByteString | undefined;
}

/** Returns the past state of the range's first keys. */
async function readStep(context: PastRangeContext, query: PastRangeQuery, limit: number): Promise<Step> {
  const { key, rangeEnd, keysOnly } = query;
  const { response, revision } = await readClosest(context, query.revision, { key, rangeEnd, limit });
  const lastKey = response.more ? response.kvs.at(-1)?.key : undefined;
  const firstChanges = new FirstChanges(query, lastKey && keyAfter(lastKey), limit);
  await visitChanges(context, query, revision, firstChanges);
  const past = firstChanges.settle();
  const unchanged = recordsOf(response).filter(
    (record) => contains(firstChanges.interval, record.key) && !past.has(record.key),
  );
  const changes = await context.changeLog.keyEraser.mask([...past.values()]);
  const records = [...unchanged, ...changes.flatMap(({ previous }) => previous ?? [])]
    .sort((left, right) => compare(left.key, right.key))
    .map((record) => (keysOnly ? { ...record, value: EMPTY } : record));
  return { records, nextKey: firstChanges.nextKey };
}

async function countKeys(context: PastRangeContext, query: PastRangeQuery): Promise<number> {
  const { key, rangeEnd } = query;
  const { response, revision } = await readClosest(context, query.revision, {
    key,
    rangeEnd,
    countOnly: true,
  });
  let { count } = response;
  let countBeforeFile = count;
  await visitChanges(context, { ...query, keysOnly: true }, revision, {
    interval: query,
    isComplete: false,
    add({ record }) {
      if (record.tombstone) count++;
      else if (record.version === 1) count--;
    },
    endFile(isRead) {
      if (!isRead) count = countBeforeFile;
      countBeforeFile = count;
    },
  });
  return count;
}

interface ChangeVisitor {
  /** The keys of interest. The interval may shrink during the visit. */
  readonly interval: Interval;
  /** True once later changes cannot affect the result. */
  readonly isComplete: boolean;
  add(change: StoredChange): void;
  /** If `isRead` is false, the changes of the file so far may be visited again. */
  endFile?(isRead: boolean): void;
}

/** Visits the changes after the query's revision and up to `lastRevision`, file by file, the oldest file first. */
async function visitChanges(
  { changeLog, pause }: PastRangeContext,
  query: PastRangeQuery,
  lastRevision: number,
  visitor: ChangeVisitor,
): Promise<void> {
  const selection = {
    hasKey: (key: ByteString) => contains(visitor.interval, key),
    keysOnly: query.keysOnly,
  };
  for (let from = query.revision + 1; from <= lastRevision && !visitor.isComplete;) {
    const file = readableFile(changeLog, query, from);
    const to = Math.min(file.to, lastRevision);
    try {
      await changeLog.directory.read(file, async (reader) => {
        for (const entry of await reader.index()) {
          if (entry.revisionMax < from || entry.revisionMin > to || !mayHaveKeysIn(entry, visitor.interval))
            continue;
          for (const change of await reader.block(entry, selection))
            if (change.record.modRevision >= from && change.record.modRevision <= to) visitor.add(change);
          await pause();
        }
      });
      visitor.endFile?.(true);
      from = to + 1;
    } catch {
      await pause();
      visitor.endFile?.(false);
      // A file that has left the list was merged or is damaged, and the next lookup shows which.
      if (changeLog.directory.files.includes(file)) throw new MissingChangesError(gapOf(file));
    }
  }
}

/** Returns the file that has all changes of a revision to the query's keys. @throws MissingChangesError if there is none. */
function readableFile(changeLog: ChangeLog, query: PastRangeQuery, revision: number): ChangeFile {
  const { files, firstRevision, gaps } = changeLog;
  const file = revision < firstRevision ? undefined : fileCovering(files, revision);
  if (file === undefined) throw new MissingChangesError(gaps[0] ?? changeLog.gapAround(revision));
  const prefix = file.excluded.find((each) => overlapsPrefix(query, each));
  if (prefix === undefined) return file;
  throw new MissingChangesError(
    gapOf(files.findLast(({ excluded }) => excluded.includes(prefix)) ?? file),
    prefix,
  );
}

function gapOf({ from, to, timeMsMin, timeMsMax }: ChangeFile): Gap {
  return { from, to, fromTimeMs: timeMsMin, toTimeMs: timeMsMax, isStart: false };
}

/** Keeps the first change of each key. If they exceed a page, it gives up the highest keys. */
class FirstChanges implements ChangeVisitor {
  interval: Interval;
  /** The key at which `interval` ends if that is before the end of the range. */
  nextKey: ByteString | undefined;
  isComplete = false;
  readonly #isSingleKey: boolean;
  readonly #keysMax: number;
  #changes = new Map<ByteString, StoredChange>();
  #sizeBytes = 0;

  constructor(range: Interval, nextKey: ByteString | undefined, keysMax: number) {
    this.#keysMax = keysMax;
    this.interval = { key: range.key, rangeEnd: nextKey ?? range.rangeEnd };
    this.nextKey = nextKey;
    this.#isSingleKey = isSingleKey(range);
  }

  add(change: StoredChange): void {
    const { key, modRevision, sub } = change.record;
    const known = this.#changes.get(key)?.record;
    if (known !== undefined && (known.modRevision - modRevision || known.sub - sub) <= 0) return;
    if (!contains(this.interval, key)) return;
    // Only the previous version is needed.
    this.#changes.set(key, { record: { ...change.record, value: EMPTY }, previous: change.previous });
    this.#sizeBytes += sizeOf(change);
    if (this.#changes.size > 2 * this.#keysMax || this.#sizeBytes > 2 * limits.changePageBytesMax)
      this.settle();
  }

  endFile(isRead: boolean): void {
    this.isComplete = isRead && this.#isSingleKey && this.#changes.size > 0;
  }

  /** Shrinks the interval to the keys that fit in a page, and returns their changes. */
  settle(): ReadonlyMap<ByteString, StoredChange> {
    const kept = new Map<ByteString, StoredChange>();
    this.#sizeBytes = 0;
    for (const [key, change] of [...this.#changes].sort(([left], [right]) => compare(left, right))) {
      if (kept.size === this.#keysMax || this.#sizeBytes >= limits.changePageBytesMax) {
        this.interval = { key: this.interval.key, rangeEnd: key };
        this.nextKey = key;
        break;
      }
      kept.set(key, change);
      this.#sizeBytes += sizeOf(change);
    }
    this.#changes = kept;
    return kept;
  }
}

function sizeOf({ record, previous }: StoredChange): number {
  return record.key.length + (previous?.value.length ?? 0);
}
