import { assert } from "../../../lib/assert.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import type { KeyInterval, VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskIterator, DiskPair } from "./database.ts";
import type { DiskLayer, LayerEntry } from "./layer.ts";
import {
  corruptDatabase,
  type DiskLayout,
  decodeNewest,
  decodeNewestPosition,
  decodeRecord,
  isOldVersionTombstone,
  type RecordPosition,
  space,
} from "./layout.ts";

/** Keys of a first page where no limit says how many are wanted, and of the largest ones. */
const PAGE_KEYS = 256;
const PAGE_KEYS_MAX = 1_024;
const PAGE_BYTES = 1_048_576;
/** So few are read at once, however large they are. */
const UNSIZED_KEYS_MAX = 16;

/** One moment of the content: the layers as they were then; the database may be further. */
export interface Moment {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  /** The oldest first. */
  readonly layers: readonly DiskLayer[];
  /** The newest revision then. */
  readonly revision: number;
}

/**
 * What the layers know of `key` up to `revision`. With `isRemovalWanted` a key that is only known not to be alive counts
 * as not known.
 */
export function newestInLayers(
  { layers }: Moment,
  key: ByteString,
  revision: number,
  isRemovalWanted: boolean,
): { readonly record: VersionedRecord | undefined } | undefined {
  for (let i = layers.length - 1; i >= 0; i--) {
    const answer = (layers[i] as DiskLayer).newest(key, revision);
    if (answer !== undefined && (answer.record !== undefined || !isRemovalWanted)) return answer;
  }
  return undefined;
}

/** The newest record of `key` up to `revision` among those that are not a live key's newest; the database alone. */
export async function newestPast(
  { database, layout }: Moment,
  key: ByteString,
  revision: number,
): Promise<VersionedRecord | undefined> {
  const iterator = database.iterate({
    start: layout.oldVersionsStart(key),
    end: layout.oldVersions(key, { modRevision: revision + 1, sub: 0 }),
    isReverse: true,
  });
  let found: DiskPair | undefined;
  try {
    [found] = await iterator.next(1);
  } finally {
    await iterator.close();
  }
  if (found === undefined) return undefined;
  const place = layout.positionOfOldVersion(found.key);
  const [bytes] = await database.getMany([layout.record(place)]);
  if (bytes !== undefined) return decodeRecord(place, bytes);
  // A compaction may have removed both since the iterator was opened: only of a key that has long been deleted.
  const [entry] = await database.getMany([found.key]);
  if (entry === undefined) return undefined;
  throw corruptDatabase(`the record ${place.modRevision}.${place.sub}`);
}

/**
 * What is in the layers of a range at a moment, ascending; undefined: not alive. `limit` 0: all. Else up to one that is alive
 * beyond it: whoever takes so many keys comes no further, whatever the database has between them.
 */
function layered(moment: Moment, interval: KeyInterval, revision: number, limit: number): LayerEntry[] {
  const layers = moment.layers.map((layer) => {
    const answers = layer.entries(interval, revision);
    return { answers, next: answers.next().value };
  });
  const found: LayerEntry[] = [];
  for (let alive = 0; limit === 0 || alive <= limit; ) {
    let key: ByteString | undefined;
    for (const { next } of layers) key = least(key, next?.key);
    if (key === undefined) break;
    let record: VersionedRecord | undefined;
    // Newer layers overwrite what older ones say.
    for (const layer of layers) {
      if (layer.next?.key !== key) continue;
      record = layer.next.record?.tombstone ? undefined : layer.next.record;
      layer.next = layer.answers.next().value;
    }
    found.push({ key, record });
    if (record !== undefined) alive++;
  }
  return found;
}

/** How the keys of a range are taken, in byte order. Stops at false. */
export type VisitRecord = (key: ByteString, record: VersionedRecord) => boolean;

export interface ScanOptions {
  readonly interval: KeyInterval;
  readonly revision: number;
  /** At most so many keys will be taken; 0: all. */
  readonly limit: number;
}

/**
 * Visits the keys that were alive at `revision`. That iterators are closed is not waited for: an answer need not be later
 * by it. Nothing is awaited before the iterators are made; to be called before
 * anything is appended behind the moment.
 */
export function scan(moment: Moment, options: ScanOptions, visit: VisitRecord): Promise<void> {
  if (isEmpty(options.interval)) return Promise.resolve();
  if (options.revision >= moment.revision) return scanNewest(moment, options, visit);
  return scanPast(moment, options, false, (key, record) => visit(key, record as VersionedRecord));
}

/** The keys of an interval at a revision, captured but not yet visited. One of the two is called. */
export interface KeyScan {
  visit(take: (key: ByteString) => void): Promise<void>;
  drop(): void;
}

/** To be called before anything is appended behind the moment. */
export function scanKeys(moment: Moment, interval: KeyInterval, revision: number): KeyScan {
  const drop = (): void => {};
  if (isEmpty(interval)) return { visit: () => Promise.resolve(), drop };
  if (revision >= moment.revision) return newestKeys(moment, interval);
  const visit = (take: (key: ByteString) => void): Promise<void> =>
    scanPast(moment, { interval, revision, limit: 0 }, true, (key) => {
      take(key);
      return true;
    });
  return { visit, drop };
}

function isEmpty({ start, end }: KeyInterval): boolean {
  return end !== OPEN_END && end <= start;
}

/** The database has nothing yet that the moment has not (I1, D3): that a key is in it says that the key was alive. */
function newestKeys(moment: Moment, interval: KeyInterval): KeyScan {
  const bounds = boundsOf(moment.layout, interval);
  const iterator = moment.database.iterate({ ...bounds, isKeysOnly: true });
  const fromLayers = layered(moment, interval, moment.revision, 0);
  return {
    visit: (take) => {
      const visit = (key: ByteString): boolean => {
        take(key);
        return true;
      };
      const next = (): Promise<DiskPair[]> => iterator.next(PAGE_KEYS_MAX);
      return merge(moment.layout, next, fromLayers, visit, visit).finally(() => void iterator.close());
    },
    drop: () => void iterator.close(),
  };
}

function scanNewest(moment: Moment, options: ScanOptions, visit: VisitRecord): Promise<void> {
  const { interval, revision, limit } = options;
  const { database, layout } = moment;
  const fromLayers = layered(moment, interval, revision, limit);
  const iterator = database.iterate(boundsOf(layout, interval));
  // All that is read is taken, but for what the layers make up for; a value may have a megabyte and more.
  let size = limit === 0 ? PAGE_KEYS : Math.min(PAGE_KEYS_MAX, limit + 1);
  const next = (): Promise<DiskPair[]> => {
    const page = size <= UNSIZED_KEYS_MAX ? iterator.next(size) : iterator.next(size, PAGE_BYTES);
    size = Math.min(PAGE_KEYS_MAX, 2 * size);
    return page;
  };
  const take = (key: ByteString, value: Buffer): boolean => {
    const record = decodeNewest(key, value);
    assert(record.modRevision <= revision, "D3: the database has nothing that the moment has not");
    return visit(key, record);
  };
  return merge(layout, next, fromLayers, visit, take).finally(() => void iterator.close());
}

/** Pages of what is newest in the database, with what the layers know in its place; ends at the first false. */
async function merge(
  layout: DiskLayout,
  nextPage: () => Promise<DiskPair[]>,
  fromLayers: readonly LayerEntry[],
  visit: VisitRecord,
  take: (key: ByteString, value: Buffer) => boolean,
): Promise<void> {
  let at = 0;
  /** Visits what the layers have up to a key; false: enough. */
  const visitLayers = (until: ByteString | undefined): boolean => {
    for (; at < fromLayers.length; at++) {
      const { key, record } = fromLayers[at] as LayerEntry;
      if (until !== undefined && key >= until) return true;
      if (record !== undefined && !visit(key, record)) return false;
    }
    return true;
  };
  for (;;) {
    const page = await nextPage();
    if (page.length === 0) break;
    for (const { key: bytes, value } of page) {
      const key = layout.keyOfNewest(bytes);
      if (!visitLayers(key)) return;
      const layer = fromLayers[at];
      if (layer?.key === key) {
        at++;
        if (layer.record !== undefined && !visit(key, layer.record)) return;
        continue;
      }
      if (!take(key, value)) return;
    }
  }
  visitLayers(undefined);
}

/** A candidate for the newest record of a key up to a revision; `record` undefined: it has to be fetched. */
interface Candidate {
  readonly place: RecordPosition;
  readonly isTombstone: boolean;
  readonly record: VersionedRecord | undefined;
}

/** The keys of a range by what knows of them, each in byte order. */
interface Sources {
  readonly newest: Pages;
  readonly past: Pages;
  readonly fromLayers: readonly LayerEntry[];
}

type VisitFound = (key: ByteString, record: VersionedRecord | undefined) => boolean;

/** The keys at an earlier revision; no records when only keys are wanted. */
function scanPast(
  moment: Moment,
  { interval, revision }: ScanOptions,
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<void> {
  const { database, layout } = moment;
  const fromLayers = layered(moment, interval, revision, 0);
  const newest = new Pages(database.iterate(boundsOf(layout, interval)));
  const past = new Pages(database.iterate(pastBoundsOf(layout, interval)));
  return mergePast(moment, { newest, past, fromLayers }, revision, isCountOnly, visit).finally(() => {
    newest.close();
    past.close();
  });
}

/** Merges what is newest, what is past, and what is in the layers, key by key; ends at the first false. */
async function mergePast(
  moment: Moment,
  { newest, past, fromLayers }: Sources,
  revision: number,
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<void> {
  const { layout } = moment;
  let waiting: Waiting[] = [];
  let nextLayer = 0;
  let newestPair = await newest.peek();
  let pastPair = await past.peek();
  for (;;) {
    const newestKey = newestPair === undefined ? undefined : layout.keyOfNewest(newestPair.key);
    const pastKey = pastPair === undefined ? undefined : layout.keyOfOldVersion(pastPair.key);
    const key = least(least(newestKey, pastKey), fromLayers[nextLayer]?.key);
    if (key === undefined) break;
    let best: Candidate | undefined;
    if (newestKey === key && newestPair !== undefined) {
      best = candidateOfNewest(key, newestPair.value, revision, isCountOnly);
      newest.take();
      newestPair = newest.peekNow() ?? (await newest.peek());
    }
    while (pastPair !== undefined && layout.keyOfOldVersion(pastPair.key) === key) {
      const place = layout.positionOfOldVersion(pastPair.key);
      if (place.modRevision <= revision && (best === undefined || isBefore(best.place, place)))
        best = { place, isTombstone: isOldVersionTombstone(pastPair.value), record: undefined };
      past.take();
      pastPair = past.peekNow() ?? (await past.peek());
    }
    const layer = fromLayers[nextLayer];
    if (layer?.key === key) {
      nextLayer++;
      // What the layers know is newer than all that the database had then.
      if (layer.record === undefined) continue;
      best = { place: layer.record, isTombstone: false, record: layer.record };
    }
    if (best === undefined || best.isTombstone) continue;
    waiting.push({ key, candidate: best });
    if (waiting.length < PAGE_KEYS) continue;
    if (!(await visitWaiting(moment, waiting, isCountOnly, visit))) return;
    waiting = [];
  }
  await visitWaiting(moment, waiting, isCountOnly, visit);
}

/** Undefined: it is of a later revision. */
function candidateOfNewest(
  key: ByteString,
  value: Buffer,
  revision: number,
  isCountOnly: boolean,
): Candidate | undefined {
  const place = decodeNewestPosition(value);
  if (place.modRevision > revision) return undefined;
  return { place, isTombstone: false, record: isCountOnly ? undefined : decodeNewest(key, value) };
}

/** A key whose record may have to be fetched before it is visited. */
interface Waiting {
  readonly key: ByteString;
  readonly candidate: Candidate;
}

/** Fetches what is missing of those that wait, and visits them; false: enough. */
async function visitWaiting(
  { database, layout }: Moment,
  waiting: readonly Waiting[],
  isCountOnly: boolean,
  visit: VisitFound,
): Promise<boolean> {
  const missing = isCountOnly ? [] : waiting.filter(({ candidate }) => candidate.record === undefined);
  const places = missing.map(({ candidate }) => candidate.place);
  let fetched: (Buffer | undefined)[] = [];
  let at = 0;
  for (const { key, candidate } of waiting) {
    let { record } = candidate;
    if (record === undefined && !isCountOnly) {
      if (at === fetched.length) {
        // A few at first: each may have a megabyte and more.
        const next = places.splice(0, fittingCount(fetched));
        fetched = await database.getMany(next.map((place) => layout.record(place)));
        at = 0;
      }
      const bytes = fetched[at++];
      if (bytes === undefined)
        throw corruptDatabase(`the record ${candidate.place.modRevision}.${candidate.place.sub}`);
      record = decodeRecord(candidate.place, bytes);
    }
    if (!visit(key, record)) return false;
  }
  return true;
}

/** How many more records may be read at once, by the size of the last ones. */
function fittingCount(last: readonly (Buffer | undefined)[]): number {
  if (last.length === 0) return UNSIZED_KEYS_MAX;
  const lastBytes = last.reduce((sum, bytes) => sum + (bytes?.length ?? 0), 1);
  return Math.max(1, Math.min(PAGE_KEYS, Math.floor((PAGE_BYTES * last.length) / lastBytes)));
}

function least(left: ByteString | undefined, right: ByteString | undefined): ByteString | undefined {
  if (left === undefined) return right;
  return right === undefined || left < right ? left : right;
}

export function isBefore(left: RecordPosition, right: RecordPosition): boolean {
  return (
    left.modRevision < right.modRevision || (left.modRevision === right.modRevision && left.sub < right.sub)
  );
}

function boundsOf(layout: DiskLayout, { start, end }: KeyInterval) {
  return {
    start: start === EMPTY ? layout.start(space.newest) : layout.newest(start),
    end: end === OPEN_END ? layout.end(space.newest) : layout.newest(end),
  };
}

function pastBoundsOf(layout: DiskLayout, { start, end }: KeyInterval) {
  return {
    start: start === EMPTY ? layout.start(space.past) : layout.oldVersionsStart(start),
    end: end === OPEN_END ? layout.end(space.past) : layout.oldVersionsStart(end),
  };
}

/** An iterator, page by page, which grow. */
class Pages {
  readonly #iterator: DiskIterator;
  #size = PAGE_KEYS;
  #page: DiskPair[] = [];
  #at = 0;

  constructor(iterator: DiskIterator) {
    this.#iterator = iterator;
  }

  peekNow(): DiskPair | undefined {
    return this.#page[this.#at];
  }

  async peek(): Promise<DiskPair | undefined> {
    if (this.#at >= this.#page.length) {
      this.#page = await this.#iterator.next(this.#size, PAGE_BYTES);
      this.#size = Math.min(PAGE_KEYS_MAX, 2 * this.#size);
      this.#at = 0;
    }
    return this.#page[this.#at];
  }

  take(): void {
    this.#at++;
  }

  close(): void {
    void this.#iterator.close();
  }
}
