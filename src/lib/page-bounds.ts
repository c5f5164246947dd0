/**
 * Chooses the end key for each page of a long range. The response to a Range request counts all keys up to its end key, even if
 * it returns only a few. With the end of the whole range in each request, the time of a listing would grow with the square of
 * its length. A request therefore ends with a prefix of the last key that was read, and that prefix grows until few keys have it.
 */

import { type ByteString, OPEN_END, prefixEnd, sharedLengthOf } from "./text/byte-string.ts";

/** Number of keys that a server counts in about the time of one more request. */
const CHEAP_COUNT = 10_000;
/** Number of pages that a server may have to count for each page. It reads a key far more slowly than it counts one. */
const COUNTED_PAGES_MAX = 8;

/** The keys that are still to be read and share a prefix. */
interface Group {
  readonly prefixLength: number;
  readonly end: ByteString;
  /** Upper bound of their number. It is exact unless the reader has skipped keys. */
  remaining: number;
}

/** The response to one request. */
interface RangePage {
  readonly header: { readonly timelineId?: string | undefined };
  readonly kvs: readonly { readonly message: { readonly key: ByteString } }[];
  /** It is negative in a read from the change log. */
  readonly count: number;
  readonly more: boolean;
}

export class PageBounds {
  /** The whole range, and then ever smaller groups within it. The next request reads the last. */
  readonly #groups: Group[];

  constructor(start: ByteString, end: ByteString) {
    this.#groups = [{ prefixLength: sharedLengthOf(start, end), end, remaining: Number.POSITIVE_INFINITY }];
  }

  /** The end key of the next request. */
  get end(): ByteString {
    return this.#groups.at(-1)!.end;
  }

  /**
   * Records the response to a request that ended at {@link end}.
   * @param nextStart - The key at which the next request starts.
   * @param hasSkipped - True if the reader does not always continue directly after the last key.
   * @returns False if the range has no more keys.
   */
  advance(page: RangePage, nextStart: ByteString, hasSkipped = false): boolean {
    const { kvs, count, more } = page;
    const groups = this.#groups;
    const read = groups.at(-1)!;
    if (count >= 0) read.remaining = count;
    for (const group of groups) group.remaining -= kvs.length;
    read.remaining = more && kvs.length > 0 ? Math.max(1, read.remaining) : 0;
    while (groups.length > 0 && isFinished(groups.at(-1)!, nextStart)) groups.pop();
    // MetaStore, which has timelines, remembers its count for a request that continues the last one and has the same end.
    const isRecounted = hasSkipped || page.header.timelineId === undefined;
    const isExpensive = isRecounted && count > Math.max(CHEAP_COUNT, COUNTED_PAGES_MAX * kvs.length);
    if (isExpensive && read === groups.at(-1)) this.#narrow(read, page, nextStart);
    return groups.length > 0;
  }

  #narrow(outer: Group, { kvs }: RangePage, nextStart: ByteString): void {
    const [first, last] = [kvs[0]!.message.key, kvs.at(-1)!.message.key];
    const prefixLength = outer.prefixLength + 1;
    // A prefix with fewer keys than a page would only make the pages shorter.
    if (sharedLengthOf(first, last) < prefixLength) return;
    const own = prefixEnd(last.slice(0, prefixLength) as ByteString);
    const group = {
      prefixLength,
      end: own !== OPEN_END && isBefore(own, outer.end) ? own : outer.end,
      remaining: outer.remaining,
    };
    if (!isFinished(group, nextStart)) this.#groups.push(group);
  }
}

function isFinished({ remaining, end }: Group, nextStart: ByteString): boolean {
  return remaining <= 0 || !isBefore(nextStart, end);
}

function isBefore(key: ByteString, end: ByteString): boolean {
  return end === OPEN_END || key < end;
}
