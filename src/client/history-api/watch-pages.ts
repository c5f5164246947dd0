/** Runs a query for past changes against etcd, whose watches can read only forwards and only one range each. */

import type { ChangeRecord, Span, StoredChange } from "../../history/change-files/index.ts";
import { isUnchanged } from "../../history/index.ts";
import type { ChangePage, ChangeQuery } from "../../lib/api/change-query.ts";
import { EMPTY } from "../../lib/bytes.ts";
import { CompactedError } from "../errors.ts";
import { toTarget } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith } from "../transport/abort.ts";
import type { WatchEvent } from "../watch/watch-event.ts";
import { EtcdStreaks } from "./etcd-streaks.ts";
import { replay } from "./replay.ts";

/** The first window is small, so that the newest changes appear quickly. The later ones grow, which keeps a long search linear. */
const FIRST_WINDOW_REVISIONS = 256;
const WINDOW_GROWTH = 8;
/** Size of the newest revisions of a window that are kept. The older ones are read again. */
const WINDOW_BYTES_MAX = 32 * 1024 * 1024;
/** Approximate memory that a change uses besides its key and values. */
const CHANGE_BYTES = 400;
/** Revision 1 is the empty store. */
const FIRST_CHANGE = 2;

/**
 * Yields one page for each revision that has selected changes, and one for the compacted revisions.
 * @param hasStreaks - Whether the puts get streaks, which takes their previous versions and some further reads.
 */
export function watchPages(
  scope: Scope,
  query: ChangeQuery,
  options: CallOptions,
  hasStreaks: boolean,
): AsyncGenerator<ChangePage<StoredChange>, void> {
  async function* read(span: Span): AsyncGenerator<readonly StoredChange[]> {
    const needsStreaks = hasStreaks && query.only !== "delete";
    const revisions = readRevisions(scope, { ...query, ...span }, options, needsStreaks);
    for await (const changes of needsStreaks ? new EtcdStreaks(scope, options).addTo(revisions) : revisions) {
      const selected = query.skipsRoutine ? changes.filter(({ record }) => !isUnchanged(record)) : changes;
      if (selected.length > 0) yield selected.map((change) => reduced(change, query));
    }
  }
  return query.isOldestFirst ? oldestFirst(read, query) : newestFirst(read, query);
}

type Read = (span: Span) => AsyncIterable<readonly StoredChange[]>;

async function* oldestFirst(read: Read, { from, to }: Span): AsyncGenerator<ChangePage<StoredChange>, void> {
  for (let next = from; ;) {
    try {
      for await (const changes of read({ from: next, to })) {
        next = revisionOf(changes) + 1;
        yield pageOf(changes);
      }
      return;
    } catch (error) {
      const oldest = oldestAfter(error, next);
      yield* gapPage({ from: next, to: oldest - 1 }, next === from);
      next = oldest;
    }
  }
}

async function* newestFirst(read: Read, query: Span): AsyncGenerator<ChangePage<StoredChange>, void> {
  let oldest = query.from;
  let to = query.to;
  for (let size = FIRST_WINDOW_REVISIONS; to >= oldest;) {
    const from = Math.max(oldest, to - size + 1);
    const window = await readWindow(read, { from, to }).catch((error: unknown) => {
      oldest = oldestAfter(error, from);
    });
    if (window === undefined) continue;
    for (const changes of window.revisions.reverse()) yield pageOf(changes);
    size = window.from === from ? size * WINDOW_GROWTH : to - window.from + 1;
    to = window.from - 1;
  }
  yield* gapPage({ from: query.from, to }, true);
}

/** Returns the newest revisions of a span that fit in memory, and the revision from which on they are complete. */
async function readWindow(read: Read, span: Span) {
  const revisions: (readonly StoredChange[])[] = [];
  let { from } = span;
  let sizeBytes = 0;
  for await (const changes of read(span)) {
    revisions.push(changes);
    sizeBytes += sizeOf(changes);
    if (sizeBytes < WINDOW_BYTES_MAX || revisions.length === 1) continue;
    for (const dropped of revisions.splice(0, revisions.length >> 1)) {
      sizeBytes -= sizeOf(dropped);
      from = revisionOf(dropped) + 1;
    }
  }
  return { from, revisions };
}

/** Yields the changes of each revision, oldest first, by merging one watch for each range. */
async function* readRevisions(
  scope: Scope,
  query: ChangeQuery,
  options: CallOptions,
  needsPrevious: boolean,
): AsyncGenerator<StoredChange[]> {
  const { from, to, only } = query;
  const previous = needsPrevious || query.hasPrevious === true;
  const stop = new AbortController();
  abortWith(stop, options.signal);
  const watchOptions = { ...options, from, to, previous, ...(only && { only }), signal: stop.signal };
  const watches = query.ranges.map((range) => replay(scope, toTarget(range), watchOptions));
  const next = async (index: number) => (await watches[index]!.next()).value ?? [];
  try {
    const heads = await Promise.all(watches.map((_, index) => next(index)));
    while (heads.some(({ length }) => length > 0)) {
      const revision = Math.min(...heads.map(([first]) => first?.revision ?? Number.POSITIVE_INFINITY));
      const indexes = [...heads.keys()].filter((index) => heads[index]![0]?.revision === revision);
      yield indexes.flatMap((index) => heads[index]!).map((event) => toChange(event, query));
      for (const index of indexes) heads[index] = await next(index);
    }
  } finally {
    stop.abort();
    for (const watch of watches) watch.return().catch(() => undefined);
  }
}

function toChange({ type, kv, previous, revision }: WatchEvent, query: ChangeQuery): StoredChange {
  // etcd silently leaves out the previous versions of the compaction revision, and an update would then look like a creation.
  const lacksPrevious = previous === undefined && (type === "delete" || kv.version > 1);
  if (lacksPrevious && query.hasPrevious && !query.isPreviousOptional)
    throw new CompactedError(revision + 1, "");
  const toRecord = ({ message }: KeyValue, tombstone: boolean): ChangeRecord => ({
    ...message,
    sub: 0,
    tombstone,
  });
  return { record: toRecord(kv, type === "delete"), previous: previous && toRecord(previous, false) };
}

/** Removes what only the streaks needed. */
function reduced({ record, previous }: StoredChange, { keysOnly, hasPrevious }: ChangeQuery): StoredChange {
  const shown = (full: ChangeRecord) => (keysOnly ? { ...full, value: EMPTY } : full);
  return { record: shown(record), previous: hasPrevious && previous ? shown(previous) : undefined };
}

/** Returns the oldest readable revision that an error names, and rethrows any other error. */
function oldestAfter(error: unknown, from: number): number {
  if (!(error instanceof CompactedError) || error.isNewTimeline || error.compactRevision <= from) throw error;
  return error.compactRevision;
}

function pageOf(changes: readonly StoredChange[]): ChangePage<StoredChange> {
  return { changes, endsWithinRevision: false, gap: undefined, excluded: [] };
}

function* gapPage({ from, to }: Span, isStart: boolean): Generator<ChangePage<StoredChange>> {
  if (to < Math.max(from, FIRST_CHANGE)) return;
  yield { ...pageOf([]), gap: { from, to, fromTimeMs: 0, toTimeMs: 0, isStart } };
}

function revisionOf(changes: readonly StoredChange[]): number {
  return changes[0]!.record.modRevision;
}

function sizeOf(changes: readonly StoredChange[]): number {
  return changes.reduce(
    (sum, { record, previous }) =>
      sum + CHANGE_BYTES + record.key.length + record.value.length + (previous?.value.length ?? 0),
    0,
  );
}
