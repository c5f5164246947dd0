/**
 * Avoids counting keys again for each page of a list. Each Range response reports the number of keys from
 * its start key to the end of the range. A client requests the next page at the same revision, starting just
 * after the last key that it received, so the count of that page follows from the previous response.
 */

import type { RangeRequest, RangeResponse } from "../../../codec/index.ts";
import { type ByteString, EMPTY, keyAfter } from "../../../lib/bytes.ts";
import { andThen, type MaybePromise } from "../../util/maybe-promise.ts";
import { fetchLimit } from "./range-read.ts";
import { isReordered } from "./sort.ts";

/**
 * Maximum number of entries in the cache of key counts for paginated Range requests. The oldest entry is dropped
 * first.
 */
const COUNTS_MAX = 512;
/** Maximum size of a cache key, which holds a range's start, end and revision, in bytes. */
const NAME_BYTES_MAX = 2_048;

/**
 * Remembers how many keys remain after recently returned pages. The keys at a committed revision never
 * change, so a count stays correct until a snapshot replaces the store's contents.
 */
export class RemainingCounts {
  readonly #counts = new Map<string, number>();

  /**
   * Executes a Range request by calling `read`. If the previous page of the same list already revealed how many keys
   * remain in the range, `read` is instructed not to count them again.
   *
   * @param currentRevision - The revision to read if the request specifies none.
   * @param isCounted - False if the caller does not need the number of keys in the range.
   */
  read(
    request: RangeRequest,
    currentRevision: number,
    isCounted: boolean,
    read: (isCounted: boolean, onSelected?: (coveredCount: number) => void) => MaybePromise<RangeResponse>,
  ): MaybePromise<RangeResponse> {
    if (!isCounted || !isLimitedInKeyOrder(request)) return read(isCounted);
    const revision = request.revision > 0 ? request.revision : currentRevision;
    const known = this.#counts.get(nameOf(request.key, request.rangeEnd, revision));
    // A filtered page also covers the keys that its filter rejected.
    let coveredCount: number | undefined;
    const reading = read(known === undefined, (count) => {
      coveredCount = count;
    });
    return andThen(reading, (response) => {
      const { kvs, more } = response;
      const count = known ?? response.count;
      const last = kvs.at(-1);
      if (more && last !== undefined)
        this.#remember(
          nameOf(keyAfter(last.key), request.rangeEnd, revision),
          count - (coveredCount ?? kvs.length),
        );
      return { ...response, count };
    });
  }

  #remember(name: string, count: number): void {
    if (name.length > NAME_BYTES_MAX) return;
    this.#counts.set(name, count);
    if (this.#counts.size > COUNTS_MAX) this.#counts.delete(this.#counts.keys().next().value as string);
  }
}

/** Returns whether a request asks for the first keys of a range, in key order and without a filter. */
export function isPage(request: RangeRequest): boolean {
  return isLimitedInKeyOrder(request) && fetchLimit(request) > 0;
}

function isLimitedInKeyOrder(request: RangeRequest): boolean {
  return request.rangeEnd !== EMPTY && !request.countOnly && request.limit > 0 && !isReordered(request);
}

function nameOf(start: ByteString, end: ByteString, revision: number): string {
  return `${revision} ${start.length} ${start}${end}`;
}
