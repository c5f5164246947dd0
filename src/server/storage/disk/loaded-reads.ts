import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { SortedMap } from "../../../lib/collections/sorted-map.ts";
import { RequestError } from "../../../lib/errors.ts";
import {
  type EngineView,
  isBeforeEnd,
  type KeyInterval,
  type KeyPage,
  keysPerSliceMax,
  type RangeRead,
  type VersionedRecord,
} from "../engine.ts";

/** What became of a key since the reads were loaded, oldest first, and whether it was alive when they were. */
interface Change {
  readonly wasAlive: boolean;
  readonly history: VersionedRecord[];
}

/**
 * Reads that were named and made beforehand, as the content was at one revision; when they serve commands, with what
 * has been appended since on top. Any other read is a programmer's error.
 */
export class LoadedReads implements EngineView {
  readonly keysPerSlice = keysPerSliceMax;
  /** The newest revision when the reads were made. */
  readonly revision: number;
  /** By key: the newest record up to `revision`, removals too where they were asked for. */
  readonly #newest = new Map<ByteString, VersionedRecord | undefined>();
  /** The same for earlier revisions, and ranges, by what was asked. */
  readonly #past = new Map<string, VersionedRecord | undefined>();
  readonly #ranges = new Map<string, RangeRead>();
  readonly #keyRanges = new Map<string, RangeRead>();
  readonly #counts = new Map<string, number>();
  readonly #pages = new Map<string, KeyPage>();
  /** Kept only where there are ranges, which are what it changes. */
  #changes: SortedMap<Change> | undefined;

  constructor(revision: number) {
    this.revision = revision;
  }

  /** `revision` undefined: the newest. */
  addKey(key: ByteString, revision: number | undefined, record: VersionedRecord | undefined): void {
    if (revision === undefined || revision >= this.revision) this.#newest.set(key, record);
    else this.#past.set(keyName(key, revision), record);
  }

  /** Whoever reads the range is refused. */
  refuseRange(interval: KeyInterval, revision: number | undefined): void {
    this.#ranges.set(rangeName(interval, this.#isNow(revision) ? undefined : revision), refused);
  }

  /** A range without values, for who looks at keys alone. */
  addKeysOfRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    this.#keyRanges.set(rangeName(interval, this.#isNow(revision) ? undefined : revision), read);
  }

  addRange(interval: KeyInterval, revision: number | undefined, read: RangeRead): void {
    const name = rangeName(interval, this.#isNow(revision) ? undefined : revision);
    const known = this.#ranges.get(name);
    if (known === undefined || known.records.length < read.records.length) this.#ranges.set(name, read);
    if (this.#isNow(revision)) for (const record of read.records) this.#newest.set(record.key, record);
    this.#counts.set(name, read.count);
    this.#changes ??= new SortedMap();
  }

  addPage(interval: KeyInterval, page: KeyPage): void {
    this.#pages.set(rangeName(interval, undefined), page);
    for (const record of page.records) this.#newest.set(record.key, record);
  }

  addCount(interval: KeyInterval, revision: number | undefined, count: number): void {
    this.#counts.set(rangeName(interval, this.#isNow(revision) ? undefined : revision), count);
    this.#changes ??= new SortedMap();
  }

  /** `previous`: the newest record until now, if it was alive. */
  append(record: VersionedRecord, previous: VersionedRecord | undefined): void {
    const change = this.#changes?.get(record.key);
    if (change !== undefined) change.history.push(record);
    else this.#changes?.set(record.key, { wasAlive: previous !== undefined, history: [record] });
  }

  /** Whether latest() knows the key. */
  has(key: ByteString): boolean {
    return this.#newest.has(key);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return alive(this.newest(key, this.revision));
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    const record = this.#newest.get(key);
    if (revision >= this.revision || (record !== undefined && record.modRevision <= revision)) {
      assert(record !== undefined || this.#newest.has(key), "E5: the key was not loaded");
      return record;
    }
    const name = keyName(key, revision);
    const past = this.#past.get(name);
    assert(past !== undefined || this.#past.has(name), "E5: the key was not loaded at that revision");
    return past;
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    const name = rangeName(interval, this.#isNow(revision) ? undefined : revision);
    const withValues = this.#ranges.get(name);
    const read = hasUpTo(withValues, limit) ? withValues : (this.#keyRanges.get(name) ?? withValues);
    if (read === refused) throw new RequestError("answerTooLarge");
    assert(hasUpTo(read, limit), "E5: the range, or so much of it, was not loaded");
    const isWhole = read.records.length === read.count;
    if (revision <= this.revision || this.#changes === undefined || this.#changes.size === 0) {
      // A list of its own: who asked may sort it.
      return { records: read.records.slice(0, limit > 0 ? limit : undefined), count: read.count };
    }
    return this.#changed(interval, revision, read, limit, isWhole);
  }

  /** As it was loaded: whoever takes a page changes nothing in its interval before. */
  page(interval: KeyInterval): KeyPage {
    const page = this.#pages.get(rangeName(interval, undefined));
    assert(page !== undefined, "E5: the page was not loaded");
    return page;
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    const count = this.#counts.get(rangeName(interval, this.#isNow(revision) ? undefined : revision));
    assert(count !== undefined, "E5: the count was not loaded");
    return revision <= this.revision ? count : count + this.#countChange(interval, revision);
  }

  #isNow(revision: number | undefined): boolean {
    return revision === undefined || revision >= this.revision;
  }

  #countChange(interval: KeyInterval, revision: number): number {
    let change = 0;
    this.#visitChanges(interval, revision, (_key, newest, wasAlive) => {
      change += (newest.tombstone ? 0 : 1) - (wasAlive ? 1 : 0);
    });
    return change;
  }

  /** The range as it was loaded with what was appended since, up to `revision`: two sorted lists, merged. */
  #changed(
    interval: KeyInterval,
    revision: number,
    read: RangeRead,
    limit: number,
    isWhole: boolean,
  ): RangeRead {
    const changes: { key: ByteString; newest: VersionedRecord }[] = [];
    this.#visitChanges(interval, revision, (key, newest) => changes.push({ key, newest }));
    const records: VersionedRecord[] = [];
    let next = 0;
    const isFull = (): boolean => limit > 0 && records.length >= limit;
    for (const record of read.records) {
      while (next < changes.length && (changes[next] as { key: ByteString }).key < record.key && !isFull()) {
        const { newest } = changes[next++] as { newest: VersionedRecord };
        if (!newest.tombstone) records.push(newest);
      }
      if (isFull()) break;
      const change = changes[next];
      if (change === undefined || change.key !== record.key) records.push(record);
      else {
        next++;
        if (!change.newest.tombstone) records.push(change.newest);
      }
    }
    assert(isWhole || isFull(), "E5: more of the range was not loaded");
    for (; next < changes.length && !isFull(); next++) {
      const { newest } = changes[next] as { newest: VersionedRecord };
      if (!newest.tombstone) records.push(newest);
    }
    return { records, count: read.count + this.#countChange(interval, revision) };
  }

  /** Keys that were changed up to `revision`, with their newest record then. */
  #visitChanges(
    interval: KeyInterval,
    revision: number,
    visit: (key: ByteString, newest: VersionedRecord, wasAlive: boolean) => void,
  ): void {
    const cursor = this.#changes?.seek(interval.start);
    for (; cursor !== undefined && !cursor.isDone; cursor.advance()) {
      if (!isBeforeEnd(cursor.key, interval.end)) return;
      const { history, wasAlive } = cursor.value;
      const newest = history.findLast(({ modRevision }) => modRevision <= revision);
      if (newest !== undefined) visit(cursor.key, newest, wasAlive);
    }
  }
}

/** In the place of a range that would not fit in memory. */
const refused: RangeRead = { records: [], count: -1 };

function hasUpTo(read: RangeRead | undefined, limit: number): read is RangeRead {
  if (read === undefined) return false;
  return read.records.length === read.count || (limit > 0 && limit <= read.records.length);
}

export function alive(record: VersionedRecord | undefined): VersionedRecord | undefined {
  return record?.tombstone === false ? record : undefined;
}

function keyName(key: ByteString, revision: number): string {
  return `${revision} ${key}`;
}

/** The length of the start keeps start and end apart. */
function rangeName({ start, end }: KeyInterval, revision: number | undefined): string {
  return `${revision ?? "now"} ${start.length} ${start}${end}`;
}
