/** The meaning of a key range, for the models that tests compare the server with. */

import { type ByteString, EMPTY, OPEN_END } from "../../src/lib/bytes.ts";

/**
 * Returns true if `key` is in the range [start, rangeEnd). As in etcd's API, an empty `rangeEnd` selects only
 * `start`, and OPEN_END means no upper bound.
 */
export function inRange(key: ByteString, start: ByteString, rangeEnd: ByteString): boolean {
  if (rangeEnd === EMPTY) return key === start;
  if (key < start) return false;
  return rangeEnd === OPEN_END || key < rangeEnd;
}
