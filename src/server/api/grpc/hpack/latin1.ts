import { sliceOf } from "../../../../lib/bytes.ts";

/**
 * From here on the call into C++ is the faster one. Up to here it costs two to four times what the text does, and
 * V8 joins the two parts by copying: longer ones would be ropes, which whoever compares them has to flatten.
 */
const SHORT_LENGTH_MAX = 12;

/** The bytes from `start` to `end` as a string, one character for each; made for the short ones of headers. */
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
