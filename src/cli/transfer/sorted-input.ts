/** Collects the input of an import on disk and returns it in key order, by an external merge sort. */

import { type ByteString, compare, fromBytes, toBytes } from "../../lib/bytes.ts";
import { type Entry, type EntrySink, inputError, type Origin, originText, quoted } from "./formats/entry.ts";
import type { Source } from "./formats/source.ts";
import { type Extent, type Spool, SpooledList } from "./spool.ts";

/**
 * `import` sorts its keys in batches that take about `RUN_BYTES` of memory. Each key counts as its length
 * plus `KEY_OVERHEAD_BYTES`.
 */
const RUN_BYTES = 8 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 200;

/**
 * A key that `import` has read. Its value is kept in a temporary file, and `value` is the position in that
 * file.
 */
export interface InputKey extends Source {
  readonly key: ByteString;
  readonly value: Extent;
  readonly lease?: string | undefined;
  readonly origin: Origin;
}

export class SortedInput implements EntrySink, Iterable<InputKey> {
  readonly prefix: Buffer;
  readonly spool: Spool;
  isPartial = false;
  readonly warnings: string[] = [];
  /** Number of keys that `import` has read from its input, including duplicates. */
  count = 0;
  /**
   * The oldest revision at which a part of the input was exported, for each cluster ID. A key that is missing
   * from the input may have been created after that revision.
   */
  readonly exportRevisions = new Map<string, number>();
  readonly #onEntry: () => void;
  readonly #runs: SpooledList<InputKey>[] = [];
  #unsorted: InputKey[] = [];
  #unsortedBytes = 0;

  constructor(spool: Spool, prefix: Buffer, onEntry: () => void = () => undefined) {
    this.spool = spool;
    this.prefix = prefix;
    this.#onEntry = onEntry;
  }

  /**
   * Stores a key and value that `import` has read.
   * @throws UsageError if the key is empty or does not start with `--prefix`.
   */
  add(entry: Entry): void {
    const { key, origin, clusterId, exportRevision } = entry;
    if (key.length === 0) throw inputError(origin, "the key is empty");
    if (!key.subarray(0, this.prefix.length).equals(this.prefix)) {
      throw inputError(origin, `key ${quoted(key)} does not start with --prefix ${quoted(this.prefix)}`);
    }
    this.#unsorted.push({ ...entry, key: fromBytes(key), value: this.spool.append(entry.value) });
    if (clusterId !== undefined && exportRevision !== undefined) {
      const oldest = this.exportRevisions.get(clusterId) ?? exportRevision;
      this.exportRevisions.set(clusterId, Math.min(oldest, exportRevision));
    }
    this.#unsortedBytes += key.length + KEY_OVERHEAD_BYTES;
    if (this.#unsortedBytes >= RUN_BYTES) this.#endRun();
    this.count++;
    this.#onEntry();
  }

  /**
   * Yields each key once, in ascending order.
   * @throws UsageError if the input has a key twice, with different values or leases.
   */
  *[Symbol.iterator](): Generator<InputKey> {
    this.#endRun();
    let previous: InputKey | undefined;
    for (const each of merged(this.#runs)) {
      if (each.key !== previous?.key) yield each;
      else if (
        each.lease !== previous.lease ||
        !this.spool.read(each.value).equals(this.spool.read(previous.value))
      ) {
        const other = originText(previous.origin);
        throw inputError(
          each.origin,
          `key ${quoted(toBytes(each.key))} appears twice in the input with different values or leases; the other occurrence is in ${other}`,
        );
      }
      previous = each;
    }
  }

  #endRun(): void {
    if (this.#unsorted.length === 0) return;
    const run = new SpooledList<InputKey>(this.spool);
    for (const each of this.#unsorted.sort((left, right) => compare(left.key, right.key))) run.push(each);
    this.#runs.push(run);
    this.#unsorted = [];
    this.#unsortedBytes = 0;
  }
}

/**
 * Merges lists that are each sorted by key into one sorted sequence. Among equal keys, those of earlier lists
 * come first.
 */
function* merged(runs: readonly Iterable<InputKey>[]): Generator<InputKey> {
  if (runs.length <= 1) return yield* runs[0] ?? [];
  const left = merged(runs.slice(0, runs.length >> 1));
  let head = left.next();
  for (const each of merged(runs.slice(runs.length >> 1))) {
    for (; !head.done && head.value.key <= each.key; head = left.next()) yield head.value;
    yield each;
  }
  for (; !head.done; head = left.next()) yield head.value;
}
