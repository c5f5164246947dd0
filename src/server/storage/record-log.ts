/**
 * The in-memory storage engine's index by revision. It lists the changes to all keys in the order in which
 * they were made.
 */

import { assert } from "../../lib/assert.ts";
import type { RecordCursor, VersionedRecord } from "./engine.ts";
import type { KeyHistory } from "./key-history.ts";

const CHUNK_RECORDS_MAX = 512;

/**
 * A chunk of consecutive records in the memory engine's history, stored as parallel arrays. Only the last
 * chunk receives new records, until it is full.
 */
interface Chunk {
  /** The key versions in this chunk of the MVCC history. The slot of a removed version holds undefined. */
  readonly records: (VersionedRecord | undefined)[];
  /**
   * For each key version in this chunk of the MVCC history, the object that holds all versions of the same
   * key.
   */
  readonly histories: (KeyHistory | undefined)[];
  /**
   * The modRevision of each key version in this chunk of the MVCC history, including removed versions.
   * Searching this array is faster than reading the version objects.
   */
  readonly revisions: Float64Array;
  readonly subs: Uint32Array;
  readonly sizesBytes: Uint32Array;
  /** Number of key versions in this chunk of the MVCC history, excluding removed ones. */
  count: number;
}

/**
 * The MVCC history of the in-memory storage engine: the versions of all keys, sorted by revision and
 * sub-revision. Watches, hashes, snapshots and compaction scan it. Each version is stored with a reference to
 * all versions of the same key, which saves a costly lookup during a scan.
 */
export class RecordLog {
  /**
   * The MVCC history in revision order, divided into chunks. Removing a key version leaves a gap in its
   * chunk, and a chunk is repacked once half of it is gaps.
   */
  #chunks: Chunk[] = [];
  /** Number of times that the whole history has been replaced. Open cursors compare it, and so keep no chunks alive. */
  #replacements = 0;
  #count = 0;
  #sizeBytes = 0;

  get count(): number {
    return this.#count;
  }

  /** Total size of the key versions that are currently in the MVCC history, in bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /**
   * The modRevision in the last slot of the MVCC history, or -1 if the history is empty. The key version in
   * that slot may have been removed.
   */
  get newestRevision(): number {
    const last = this.#chunks.at(-1);
    return last === undefined ? -1 : (last.revisions[last.records.length - 1] as number);
  }

  append(record: VersionedRecord, history: KeyHistory, sizeBytes: number): void {
    const { modRevision, sub } = record;
    let last = this.#chunks.at(-1);
    assert(
      last === undefined || isBefore(last, last.records.length - 1, modRevision, sub),
      "key versions must be appended to the MVCC history in ascending revision order",
    );
    if (last === undefined || last.records.length === last.revisions.length) {
      last = createChunk(CHUNK_RECORDS_MAX);
      this.#chunks.push(last);
    }
    push(last, record, history, sizeBytes);
    this.#count++;
    this.#sizeBytes += sizeBytes;
  }

  /** Replaces this MVCC history with the contents of `other`. Do not use `other` afterwards. */
  replaceBy(other: RecordLog): void {
    this.#replacements++;
    this.#chunks = other.#chunks;
    this.#count = other.#count;
    this.#sizeBytes = other.#sizeBytes;
  }

  /**
   * Returns a cursor over the key versions written from `fromRevision` to `toRevision`, inclusive. Concurrent
   * changes never make the cursor repeat a version or skip one that still exists. The cursor ends if the
   * whole history is replaced.
   */
  cursor(fromRevision: number, toRevision: number, fromSub = 0): RecordCursor {
    const replacements = this.#replacements;
    let after = { modRevision: fromRevision, sub: fromSub - 1 };
    return {
      next: (countMax) => {
        const records: VersionedRecord[] = [];
        if (replacements !== this.#replacements) return records;
        this.visit(fromRevision, toRevision, after, countMax, (record) => records.push(record));
        after = records.at(-1) ?? after;
        return records;
      },
      close() {},
    };
  }

  /**
   * Calls `visit` for up to `recordsMax` key versions whose modRevision is from `fromRevision` to
   * `toRevision`, inclusive. The callback must not modify the MVCC history.
   *
   * @returns The last version visited, or undefined at the end of the range. To continue the scan, pass that
   *   version as `after` in the next call. This works even if the version has been removed meanwhile.
   */
  visit(
    fromRevision: number,
    toRevision: number,
    after: Pick<VersionedRecord, "modRevision" | "sub"> | undefined,
    recordsMax: number,
    visit: (record: VersionedRecord, history: KeyHistory) => void,
  ): VersionedRecord | undefined {
    let [chunkIndex, index] =
      after === undefined ? this.#locate(fromRevision, 0) : this.#locate(after.modRevision, after.sub + 1);
    let last: VersionedRecord | undefined;
    for (let visited = 0; visited < recordsMax; index++) {
      const chunk = this.#chunks[chunkIndex];
      if (chunk === undefined) return undefined;
      if (index === chunk.records.length) {
        chunkIndex++;
        index = -1;
        continue;
      }
      if ((chunk.revisions[index] as number) > toRevision) return undefined;
      const record = chunk.records[index];
      if (record === undefined) continue;
      visit(record, chunk.histories[index] as KeyHistory);
      last = record;
      visited++;
    }
    return last;
  }

  /** Stores a reference from one version of a key to the list of all versions of that key. */
  setHistory(record: VersionedRecord, history: KeyHistory): void {
    const [chunkIndex, index] = this.#locate(record.modRevision, record.sub);
    (this.#chunks[chunkIndex] as Chunk).histories[index] = history;
  }

  /** Removes a record from the memory engine's history. The record must be present. */
  remove(record: VersionedRecord): void {
    const [chunkIndex, index] = this.#locate(record.modRevision, record.sub);
    const chunk = this.#chunks[chunkIndex];
    assert(
      chunk?.records[index] === record,
      "cannot remove a key version from the memory storage engine: the version is not stored there",
    );
    chunk.records[index] = undefined;
    chunk.histories[index] = undefined;
    chunk.count--;
    this.#count--;
    this.#sizeBytes -= chunk.sizesBytes[index] as number;
    if (2 * chunk.count <= chunk.records.length) this.#pack(chunkIndex);
  }

  /**
   * Closes the gaps that removed records have left in a chunk of the history. Also merges the chunk with a
   * neighbour if their records fit in one chunk.
   */
  #pack(chunkIndex: number): void {
    const { count } = this.#chunks[chunkIndex] as Chunk;
    const canMergeWith = (neighbour: Chunk | undefined): boolean =>
      neighbour !== undefined && neighbour.count + count <= CHUNK_RECORDS_MAX;
    let [first, end] = [chunkIndex, chunkIndex + 1];
    if (count > 0 && canMergeWith(this.#chunks[first - 1])) first--;
    else if (count > 0 && canMergeWith(this.#chunks[end])) end++;
    const sparse = this.#chunks.slice(first, end);
    const packed = createChunk(sparse.reduce((sum, chunk) => sum + chunk.count, 0));
    for (const { records, histories, sizesBytes } of sparse) {
      for (let i = 0; i < records.length; i++) {
        const record = records[i];
        if (record !== undefined) push(packed, record, histories[i] as KeyHistory, sizesBytes[i] as number);
      }
    }
    this.#chunks.splice(first, end - first, ...(packed.count === 0 ? [] : [packed]));
  }

  /**
   * Finds the first slot of the MVCC history at or after the given revision and sub-revision. The key version
   * in that slot may have been removed. Returns a chunk index and an index within that chunk, or a position
   * past the end if there is no such slot.
   */
  #locate(modRevision: number, sub: number): [chunkIndex: number, index: number] {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const chunk = this.#chunks[middle] as Chunk;
      if (isBefore(chunk, chunk.records.length - 1, modRevision, sub)) low = middle + 1;
      else high = middle;
    }
    const chunk = this.#chunks[low];
    if (chunk === undefined) return [low, 0];
    let from = 0;
    let to = chunk.records.length - 1;
    while (from < to) {
      const middle = (from + to) >> 1;
      if (isBefore(chunk, middle, modRevision, sub)) from = middle + 1;
      else to = middle;
    }
    return [low, from];
  }
}

function createChunk(recordsMax: number): Chunk {
  return {
    records: [],
    histories: [],
    revisions: new Float64Array(recordsMax),
    subs: new Uint32Array(recordsMax),
    sizesBytes: new Uint32Array(recordsMax),
    count: 0,
  };
}

function push(chunk: Chunk, record: VersionedRecord, history: KeyHistory, sizeBytes: number): void {
  const index = chunk.records.length;
  chunk.records.push(record);
  chunk.histories.push(history);
  chunk.revisions[index] = record.modRevision;
  chunk.subs[index] = record.sub;
  chunk.sizesBytes[index] = sizeBytes;
  chunk.count++;
}

function isBefore(chunk: Chunk, index: number, modRevision: number, sub: number): boolean {
  const revision = chunk.revisions[index] as number;
  return revision < modRevision || (revision === modRevision && (chunk.subs[index] as number) < sub);
}
