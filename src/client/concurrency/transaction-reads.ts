/** The reads of one attempt of `atomic()`, and the comparisons that hold for as long as their results are current. */

import { type ByteString, EMPTY, keyAfter, OPEN_END } from "../../lib/bytes.ts";
import { CompactedError } from "../errors.ts";
import { defaultPageSize, Pager } from "../keys/pager.ts";
import { contains, KeyRange } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Compare } from "../kv/messages.ts";
import { compare } from "../kv/txn.ts";
import type { Scope } from "../scope.ts";

/** Reads keys and ranges at one revision, and remembers what the transaction has seen. */
export class TransactionReads {
  /** True if a read has found the revision compacted, or the cluster in another timeline. */
  isLost = false;
  readonly #scope: Scope;
  readonly #signal: AbortSignal;
  readonly #reads = new Map<ByteString, Promise<KeyValue | undefined>>();
  /** The reads of keys and ranges that were started. */
  readonly #requests: Promise<unknown>[] = [];
  /** The keys that the transaction has seen, with undefined for a key that does not exist. */
  readonly #seen = new Map<ByteString, KeyValue | undefined>();
  /** The ranges whose existing keys are all in `#seen`. */
  readonly #ranges: KeyRange[] = [];
  /** The revision of all reads. The first read determines it, and concurrent reads wait for it. */
  #revision: Promise<number> | undefined;

  constructor(scope: Scope, signal: AbortSignal) {
    this.#scope = scope.inOneTimeline();
    this.#signal = signal;
  }

  /** Returns true if the conditions cover the key, whether or not it exists. */
  #hasSeen(key: ByteString): boolean {
    return this.#seen.has(key) || this.#ranges.some((range) => contains(range, key));
  }

  async get(key: ByteString): Promise<KeyValue | undefined> {
    if (this.#hasSeen(key)) return this.#seen.get(key);
    if (!this.#reads.has(key)) {
      const read = this.read(new KeyRange(key, EMPTY), 1).then(([kv]) => {
        this.#seen.set(key, kv);
        return kv;
      });
      this.#reads.set(key, read);
    }
    return this.#reads.get(key);
  }

  /** Returns at least the first `count` pairs of a range. The caller reports the part that it uses to `protect`. */
  async read(range: KeyRange, count: number): Promise<KeyValue[]> {
    const scope = this.#scope;
    const readAt = async (revision: number) => {
      const pager = new Pager(scope, { pageSize: Math.min(count, defaultPageSize), signal: this.#signal });
      const kvs: KeyValue[] = [];
      for await (const page of pager.pages(range, revision, (request) => request())) {
        revision = page.revision;
        for (const kv of page.kvs) kvs.push(kv);
        if (kvs.length >= count) break;
      }
      return { kvs, revision };
    };
    try {
      // The read may open the client's connection, whose later events must not count as part of the transaction.
      const pending = scope.outsideAtomic(() => this.#revision?.then(readAt) ?? readAt(0));
      this.#requests.push(pending);
      this.#revision ??= pending.then(({ revision }) => revision);
      this.#revision.catch(() => undefined);
      return (await pending).kvs;
    } catch (error) {
      if (error instanceof CompactedError) this.isLost = true;
      throw error;
    }
  }

  /** Waits for the reads to end, and returns the error of the last one that has failed. */
  async lastFailure(): Promise<unknown> {
    return (await Promise.allSettled(this.#requests)).findLast((each) => each.status === "rejected")?.reason;
  }

  /** Makes the commit depend on a range. `kvs` must include all pairs that the range has in the snapshot. */
  protect(range: KeyRange, kvs: readonly KeyValue[]): void {
    this.#ranges.push(range);
    for (const kv of kvs) if (contains(range, kv.message.key)) this.#seen.set(kv.message.key, kv);
  }

  /**
   * Returns the comparisons for everything that the transaction has seen: one for each key, and one for each empty
   * range.
   *
   * One comparison of a whole range would miss a deletion, because it tests only the keys that exist. Each range is
   * therefore cut into pieces that contain one key each, and all keys of a piece must have the mod revision of that
   * key. A new or updated key has a later revision, and a piece without any key has the revision 0.
   */
  conditions(): Compare[] {
    const conditions: Compare[] = [];
    const add = (start: ByteString, end: ByteString, key: ByteString | undefined): void => {
      const kv = key === undefined ? undefined : this.#seen.get(key);
      conditions.push(compare.revision(new KeyRange(start, end)).equals(kv?.revision ?? 0));
    };
    const ranges = union(this.#ranges);
    const keys = [...this.#seen.keys()].sort();
    for (const key of keys) if (!ranges.some((range) => contains(range, key))) add(key, EMPTY, key);
    for (const range of ranges) {
      const inside = keys.filter((key) => this.#seen.get(key) !== undefined && contains(range, key));
      add(range.key, inside[1] ?? range.rangeEnd, inside[0]);
      for (let index = 1; index < inside.length; index++)
        add(inside[index]!, inside[index + 1] ?? range.rangeEnd, inside[index]);
    }
    return conditions;
  }
}

/** Returns the part of a range that ends with the key `last`. */
export function upTo({ key }: KeyRange, last: ByteString): KeyRange {
  return new KeyRange(key, keyAfter(last));
}

/** Merges overlapping ranges, so that no key uses up two comparisons. */
function union(ranges: readonly KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  for (const range of ranges.toSorted((left, right) => (left.key < right.key ? -1 : 1))) {
    const last = merged.at(-1);
    if (last === undefined || !contains(last, range.key)) merged.push(range);
    else if (last.rangeEnd !== OPEN_END && contains(range, last.rangeEnd))
      merged[merged.length - 1] = new KeyRange(last.key, range.rangeEnd);
  }
  return merged;
}
