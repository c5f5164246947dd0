/** Fast conversion of short byte ranges, such as header names and values, to strings. */

import { sliceOf } from "../../../../lib/bytes.ts";

/**
 * Strings up to this length are decoded from bytes with `String.fromCharCode`. For such short strings, that
 * is two to four times faster than Buffer's native conversion.
 */
const SHORT_LENGTH_MAX = 12;

/** Returns `bytes[start, end)` as a string with one character per byte. */
export function latin1Of(bytes: Buffer, start: number, end: number): string {
  const length = end - start;
  if (length > SHORT_LENGTH_MAX) return sliceOf(bytes, start, end);
  if (length < 8) return shortOf(bytes, start, length);
  const eight = String.fromCharCode(
    bytes[start]!,
    bytes[start + 1]!,
    bytes[start + 2]!,
    bytes[start + 3]!,
    bytes[start + 4]!,
    bytes[start + 5]!,
    bytes[start + 6]!,
    bytes[start + 7]!,
  );
  return length === 8 ? eight : eight + shortOf(bytes, start + 8, length - 8);
}

function shortOf(bytes: Buffer, at: number, length: number): string {
  switch (length) {
    case 0:
      return "";
    case 1:
      return String.fromCharCode(bytes[at]!);
    case 2:
      return String.fromCharCode(bytes[at]!, bytes[at + 1]!);
    case 3:
      return String.fromCharCode(bytes[at]!, bytes[at + 1]!, bytes[at + 2]!);
    case 4:
      return String.fromCharCode(bytes[at]!, bytes[at + 1]!, bytes[at + 2]!, bytes[at + 3]!);
    default: {
      const four = String.fromCharCode(bytes[at]!, bytes[at + 1]!, bytes[at + 2]!, bytes[at + 3]!);
      return four + shortOf(bytes, at + 4, length - 4);
    }
  }
}
