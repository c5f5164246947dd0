/** Divides a long name where it begins to differ from similar names, so that a narrow row can show the start of each part. */

import type { Bytes } from "./bytes.ts";
import { hasRightToLeft } from "./direction.ts";
import { decodeLossless } from "./escapes.ts";
import { commonLength } from "./line-changes.ts";

/** Length in bytes up to which a name fits in a row. */
const SHORT_NAME_BYTES = 32;
const CUTS_MAX = 3;
/** A part begins with a whole word if that word began at most this many bytes before the difference. */
const WORD_BYTES_MAX = 5;

/** Returns at least one part, and the parts together are the name. */
export function nameParts(name: Bytes, neighbours: readonly Bytes[]): Bytes[] {
  // The parts are drawn from left to right.
  if (name.length <= SHORT_NAME_BYTES || hasRightToLeft(decodeLossless(name))) return [name];
  const cuts = new Set(neighbours.map((other) => cutBefore(name, commonLength(name, other))));
  const inner = [...cuts].filter((at) => at > 0 && at < name.length).sort((left, right) => left - right);
  const starts = [0, ...inner.slice(-CUTS_MAX)];
  return starts.map((start, index) => name.slice(start, starts[index + 1]));
}

function cutBefore(name: Bytes, difference: number): number {
  if (difference === name.length) return difference;
  const word = /[-_.:][a-z\d]*$/i.exec(name.slice(Math.max(0, difference - WORD_BYTES_MAX - 1), difference));
  let at = word ? difference - word[0].length + 1 : difference;
  // A cut must not divide a UTF-8 character. A space at the edge of a part would be shown as an escape.
  while (at > 0 && /^(?: |.[ \x80-\xbf])/s.test(name.slice(at - 1, at + 1))) at--;
  return at;
}
