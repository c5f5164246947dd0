/** The lists in which the engine keeps changes and steps. The CLI supplies lists on disk, and the other adapters use memory. */

import { UndoError } from "../history/index.ts";
import { type ByteString, compare } from "../lib/text/byte-string.ts";
import { formatSize } from "../lib/text/format.ts";

/** Approximate memory that an item uses besides its key and values. */
const ITEM_BYTES = 200;

export interface Keyed {
  readonly key: ByteString;
}

/** The items must be plain JSON. */
export interface List<T> extends Iterable<T> {
  /** @param valueBytes - The size of the values that the item holds. */
  push(item: T, valueBytes?: number): void;
}

export interface Lists {
  list<T extends Keyed>(): List<T>;
  /** Returns a list that yields its items by key. Equal keys keep their order. */
  sortedList<T extends Keyed>(): List<T>;
}

/** Returns lists whose `push` throws an UndoError once they exceed `sizeBytesMax` together. */
export function listsInMemory(sizeBytesMax: number): Lists {
  let sizeBytes = 0;
  const create = <T extends Keyed>(isSorted: boolean): List<T> => {
    const items: T[] = [];
    return {
      push(item, valueBytes = 0) {
        sizeBytes += ITEM_BYTES + item.key.length + valueBytes;
        if (sizeBytes > sizeBytesMax)
          throw new UndoError(
            { kind: "tooLarge" },
            `the undo needs more than ${formatSize(sizeBytesMax)} of memory`,
          );
        items.push(item);
      },
      [Symbol.iterator]: () =>
        (isSorted ? items.sort((left, right) => compare(left.key, right.key)) : items).values(),
    };
  };
  return { list: () => create(false), sortedList: () => create(true) };
}

/** Yields the items of a list that pass a test, without loading the list into memory. */
export function* filter<T>(items: Iterable<T>, isKept: (item: T) => boolean): Generator<T> {
  for (const item of items) if (isKept(item)) yield item;
}

/**
 * Merges lists that are each sorted by key into one sorted sequence. Among equal keys, those of earlier lists
 * come first.
 */
export function* mergeSorted<T extends Keyed>(runs: readonly Iterable<T>[]): Generator<T> {
  if (runs.length <= 1) return yield* runs[0] ?? [];
  const left = mergeSorted(runs.slice(0, runs.length >> 1));
  let head = left.next();
  for (const each of mergeSorted(runs.slice(runs.length >> 1))) {
    for (; !head.done && head.value.key <= each.key; head = left.next()) yield head.value;
    yield each;
  }
  for (; !head.done; head = left.next()) yield head.value;
}
