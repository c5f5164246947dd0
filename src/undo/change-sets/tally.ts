/** Counts the changes of a set while they are read, newest first, in bounded memory. */

import { type Change, type ChangeType, changeTypes, commonFolderOf, typeOf } from "../../history/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { type ChangeSet, changeCountOf, checkOf, SAMPLE_KEYS_MAX, type SampleKey } from "./change-set.ts";
import type { Undone } from "./undone.ts";

/** Memory for the keys of all tallies of a list, in bytes. A set that does not fit reports only its number of changes. */
const KEY_BYTES_MAX = 4 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 50;
/** Size of the keys in a set's sample, from which no further key is added. */
const SAMPLE_BYTES = 2_048;

export type NamedChange = Change & Pick<SampleKey, "objectName">;

/** The size of the keys that the tallies of one list hold. */
export interface KeyMemory {
  bytes: number;
}

/** The changes of one revision, or of consecutive revisions of a set. */
export class Tally {
  from: number;
  readonly to: number;
  /** The stamp of the oldest change. */
  stamp: JsonStamp;
  check = 0;
  readonly counts: Record<ChangeType, number> = { created: 0, changed: 0, deleted: 0 };
  readonly sample: SampleKey[] = [];
  readonly #newest: Change;
  readonly #memory: KeyMemory;
  #commonPrefix: ByteString;
  /** Undefined once the keys no longer fit in memory. */
  #keys: Set<ByteString> | undefined = new Set();
  #keyBytes = 0;
  #sampleBytes = 0;
  #hasUndo = false;
  #undoneCount = 0;
  /** The number of changes for which an undo of the set had nothing to write. */
  #unchangedCount = 0;

  /** Starts an empty tally that ends with the revision of `newest`. */
  constructor(newest: Change, memory: KeyMemory) {
    this.from = newest.revision;
    this.to = newest.revision;
    this.stamp = newest.stamp;
    this.#newest = newest;
    this.#memory = memory;
    this.#commonPrefix = commonFolderOf(newest.key, newest.key);
  }

  /** Returns the sum of tallies that are ordered newest first, and leaves them as they are. */
  static sumOf(tallies: readonly [Tally, ...Tally[]]): Tally {
    if (tallies.length === 1) return tallies[0];
    const sum = new Tally(tallies[0].#newest, { bytes: 0 });
    for (const tally of tallies) sum.addOlder(tally);
    return sum;
  }

  /** @param undo - The undo that has taken the change back, if there is one. */
  add(change: NamedChange, undo: Undone | undefined): void {
    const { key, objectName } = change;
    const type = typeOf(change);
    this.from = change.revision;
    this.stamp = change.stamp;
    this.counts[type]++;
    this.check = (this.check + checkOf(change)) | 0;
    if (!key.startsWith(this.#commonPrefix)) this.#commonPrefix = commonFolderOf(this.#commonPrefix, key);
    if (this.sample.length < SAMPLE_KEYS_MAX)
      this.#addSample({ key, type, ...(objectName && { objectName }) });
    this.#addKey(key);
    if (undo === undefined) return;
    this.#hasUndo = true;
    if (!undo.isPartial) this.#undoneCount++;
    this.#unchangedCount = Math.max(this.#unchangedCount, undo.unchangedCount);
  }

  addOlder(older: Tally): void {
    this.from = older.from;
    this.stamp = older.stamp;
    for (const type of changeTypes) this.counts[type] += older.counts[type];
    this.check = (this.check + older.check) | 0;
    this.#commonPrefix = commonFolderOf(this.#commonPrefix, older.#commonPrefix);
    this.#hasUndo ||= older.#hasUndo;
    this.#undoneCount += older.#undoneCount;
    this.#unchangedCount = Math.max(this.#unchangedCount, older.#unchangedCount);
    for (const named of older.sample) if (this.sample.length < SAMPLE_KEYS_MAX) this.#addSample(named);
    if (older.#keys === undefined) this.#dropKeys();
    else for (const key of older.#keys) this.#addKey(key);
  }

  /** Stops counting this tally's keys against the list's memory. Call this before the tally is dropped. */
  release(): void {
    this.#memory.bytes -= this.#keyBytes;
    this.#keyBytes = 0;
  }

  describe(): Omit<ChangeSet, "id" | "isPartial"> {
    const { from, to, stamp } = this;
    const isUndone = this.#undoneCount + this.#unchangedCount >= changeCountOf(this);
    return {
      from,
      to,
      stamp,
      endTime: this.#newest.stamp.time,
      counts: { ...this.counts },
      keyCount: this.#keys?.size ?? (from === to ? changeCountOf(this) : undefined),
      commonPrefix: this.#commonPrefix,
      sample: this.sample.toSorted((left, right) => (left.key < right.key ? -1 : 1)),
      ...(this.#hasUndo && { undone: isUndone ? "all" : "part" }),
    };
  }

  #addSample(named: SampleKey): void {
    if (this.#sampleBytes >= SAMPLE_BYTES || this.sample.some(({ key }) => key === named.key)) return;
    this.sample.push(named);
    this.#sampleBytes += named.key.length + KEY_OVERHEAD_BYTES;
  }

  #addKey(key: ByteString): void {
    if (this.#keys === undefined || this.#keys.has(key)) return;
    this.#keys.add(key);
    this.#keyBytes += key.length + KEY_OVERHEAD_BYTES;
    this.#memory.bytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#memory.bytes > KEY_BYTES_MAX) this.#dropKeys();
  }

  #dropKeys(): void {
    this.release();
    this.#keys = undefined;
  }
}
