/** Sets of keys: those that a user selects by prefixes and patterns, and those of a plan. */

import type { Interval } from "../lib/api/change-query.ts";
import {
  type ByteString,
  EMPTY,
  keyAfter,
  OPEN_END,
  prefixEnd,
  sharedLengthOf,
} from "../lib/text/byte-string.ts";

/** Maximum number of ranges in a query for the keys of a plan. Against etcd, each range needs a watch. */
const COVER_RANGES_MAX = 32;
/** Number of keys up to which a cover also knows which keys of its ranges it does not have. */
const COVER_KEYS_MAX = 100_000;
/** What stands for a star itself in a pattern. `\*` would take the wildcard from a pattern such as `C:\temp\*`. */
const LITERAL_STAR = "\\x2a";

export interface KeySet {
  /** Ranges that contain the keys, and do not overlap. Each has an end. A user needs permission to read only these. */
  readonly ranges: readonly Interval[];
  has(key: ByteString): boolean;
  /** Returns true if the set is known to have no key with this prefix. */
  leavesOut(prefix: ByteString): boolean;
}

/** A key must have one of the prefixes and match one of `match`, if there are any. In a pattern, `*` stands for any text. */
export interface KeyFilter {
  readonly prefixes?: readonly ByteString[] | undefined;
  readonly match?: readonly ByteString[] | undefined;
  readonly exclude?: readonly ByteString[] | undefined;
}

/** The texts between the stars of a pattern. */
interface Pattern {
  readonly first: ByteString;
  readonly middle: readonly string[];
  /** Undefined if the pattern has no star. */
  readonly last: string | undefined;
}

export function keysIn(range: Interval): KeySet {
  const has = (key: ByteString) => key >= range.key && isBelow(key, range.rangeEnd);
  return { ranges: [range], has, leavesOut: (prefix) => !has(prefix) && !range.key.startsWith(prefix) };
}

export function onlyKey(key: ByteString): KeySet {
  return keysIn({ key, rangeEnd: keyAfter(key) });
}

/** Returns the prefixes and patterns by which a user has asked for keys. */
export function namesIn({ prefixes = [], match = [] }: KeyFilter): ByteString[] {
  return [...prefixes, ...match].filter((name) => name !== EMPTY);
}

export function keySetOf({ prefixes = [], match = [], exclude = [] }: KeyFilter): KeySet {
  const wanted = match.map(parsePattern);
  const unwanted = exclude.map(parsePattern);
  // Without a prefix, the starts of the patterns limit what has to be read.
  const given = prefixes.length > 0 ? prefixes : wanted.map(({ first }) => first);
  const starts = given.length > 0 ? outermost(given) : [EMPTY];
  const isWanted = (key: string) => wanted.length === 0 || wanted.some((pattern) => matches(key, pattern));
  const mayHaveWanted = (start: string) =>
    wanted.length === 0 || wanted.some(({ first }) => first.startsWith(start) || start.startsWith(first));
  const isAllUnwanted = (start: string) =>
    unwanted.some((pattern) => pattern.last === "" && matches(start, pattern));
  return {
    ranges: starts.map((start) => ({ key: start || OPEN_END, rangeEnd: prefixEnd(start) })),
    has: (key) =>
      starts.some((start) => key.startsWith(start)) &&
      isWanted(key) &&
      !unwanted.some((pattern) => matches(key, pattern)),
    leavesOut: (start) => isAllUnwanted(start) || !mayHaveWanted(start),
  };
}

export function intersection(left: KeySet, right: KeySet): KeySet {
  return {
    ranges: commonRanges(left.ranges, right.ranges),
    has: (key) => left.has(key) && right.has(key),
    leavesOut: (prefix) => left.leavesOut(prefix) || right.leavesOut(prefix),
  };
}

/** Returns the parts of a set that lie in some ranges. */
export function limitedTo(keys: KeySet, ranges: readonly Interval[]): KeySet {
  return { ...keys, ranges: commonRanges(keys.ranges, ranges) };
}

/**
 * Returns a set with few ranges that contains some ascending keys. It joins the neighbours that have the longest common start, so
 * that a query for the keys of a plan reads little of the unrelated keys between them.
 */
export function coverOf(items: Iterable<{ readonly key: ByteString }>): KeySet {
  let keys: Set<ByteString> | undefined = new Set();
  const parts: { first: ByteString; last: ByteString; sharedLength: number }[] = [];
  for (const { key } of items) {
    if (keys !== undefined && keys.add(key).size > COVER_KEYS_MAX) keys = undefined;
    const before = parts.at(-1);
    parts.push({ first: key, last: key, sharedLength: before ? sharedLengthOf(before.last, key) : -1 });
    if (parts.length <= COVER_RANGES_MAX) continue;
    const closest = parts.reduce((best, part) => (part.sharedLength >= best.sharedLength ? part : best));
    const index = parts.indexOf(closest);
    parts.splice(index - 1, 2, { ...(parts[index - 1] ?? closest), last: closest.last });
  }
  return {
    ranges: parts.map(({ first, last }) => ({ key: first, rangeEnd: keyAfter(last) })),
    has: (key) => keys?.has(key) ?? true,
    leavesOut: () => false,
  };
}

function isBelow(key: ByteString, end: ByteString): boolean {
  return end === OPEN_END || key < end;
}

function commonRanges(lefts: readonly Interval[], rights: readonly Interval[]): Interval[] {
  return lefts.flatMap((left) =>
    rights.flatMap((right) => {
      // biome-ignore lint/complexity/useMathMinMax: Math.max does not compare strings.
      const key = left.key > right.key ? left.key : right.key;
      const { rangeEnd } =
        left.rangeEnd !== OPEN_END && isBelow(left.rangeEnd, right.rangeEnd) ? left : right;
      return isBelow(key, rangeEnd) ? [{ key, rangeEnd }] : [];
    }),
  );
}

/** Returns the prefixes that do not lie within another one, in ascending order. */
function outermost(prefixes: readonly ByteString[]): ByteString[] {
  const distinct = [...new Set(prefixes)].sort();
  return distinct.filter((start) => !distinct.some((other) => other !== start && start.startsWith(other)));
}

/** Returns the pattern that matches only this key. */
export function patternOf(key: ByteString): ByteString {
  return key.replaceAll("*", LITERAL_STAR) as ByteString;
}

function parsePattern(pattern: ByteString): Pattern {
  const [first = "", ...rest] = pattern.split("*").map((text) => text.replaceAll(LITERAL_STAR, "*"));
  return { first: first as ByteString, middle: rest.slice(0, -1), last: rest.at(-1) };
}

function matches(key: string, { first, middle, last }: Pattern): boolean {
  if (last === undefined) return key === first;
  if (!key.startsWith(first)) return false;
  let at = first.length;
  for (const part of middle) {
    at = key.indexOf(part, at);
    if (at < 0) return false;
    at += part.length;
  }
  return key.length - last.length >= at && key.endsWith(last);
}

/** Returns the longest prefix of two keys that ends with a slash. */
export function commonFolderOf(left: string, right: string): ByteString {
  const shared = left.slice(0, sharedLengthOf(left, right));
  return shared.slice(0, shared.lastIndexOf("/") + 1) as ByteString;
}
