/** The keys that a command selects by prefixes and patterns. */

import { between, type KeyRange, prefix } from "../../client/index.ts";
import { type ByteString, EMPTY, fromBytes, keyAfter, OPEN_END, toBytes } from "../../lib/bytes.ts";

export interface KeySet {
  /** Ranges that contain the keys, and do not overlap. A user needs permission to read only these. */
  readonly ranges: readonly [KeyRange, ...KeyRange[]];
  /** The prefixes and patterns by which the user has asked for the keys. */
  readonly patterns?: readonly string[];
  has(key: ByteString): boolean;
  /** Returns true if the set is known to have no key with this prefix. */
  leavesOut(prefix: ByteString): boolean;
}

export interface PatternFlags {
  readonly match?: readonly Buffer[] | undefined;
  readonly exclude?: readonly Buffer[] | undefined;
  /** If true, the "keys" are the names of users and roles. */
  readonly auth?: boolean | undefined;
}

/** The texts between the stars of a pattern. */
interface Pattern {
  readonly first: ByteString;
  readonly middle: readonly string[];
  /** Undefined if the pattern has no star. */
  readonly last: string | undefined;
}

/** Returns the range that contains only `key`. */
export function rangeOfKey(key: Buffer): KeyRange {
  return between(key, toBytes(keyAfter(fromBytes(key))));
}

/** Returns the set of all keys in a range. */
export function keysIn(range: KeyRange): KeySet {
  const { key: start, rangeEnd: end } = range;
  return {
    ranges: [range],
    has: (key) => key >= start && (end === OPEN_END || key < end),
    leavesOut: () => false,
  };
}

/** Returns the keys that have one of the prefixes, if there are any, and pass the patterns. */
export function keySetOf(prefixes: readonly Buffer[], flags: PatternFlags = {}): KeySet {
  const wanted = (flags.match ?? []).map(parsePattern);
  const unwanted = (flags.exclude ?? []).map(parsePattern);
  const given = prefixes.map((each) => fromBytes(each));
  // Without a prefix, the starts of the patterns limit what has to be read.
  const [firstStart = EMPTY, ...otherStarts] = outermost(
    given.length > 0 ? given : wanted.map(({ first }) => first),
  );
  const starts = [firstStart, ...otherStarts];
  const rangeOf = (start: ByteString) => prefix(toBytes(start));

  const isUnderPrefix = (key: string): boolean =>
    // The name of a user or role selects no longer names.
    flags.auth && given.length > 0
      ? given.some((name) => key === name || (name.endsWith("/") && key.startsWith(name)))
      : starts.some((start) => key.startsWith(start));
  const isWanted = (key: string) => wanted.length === 0 || wanted.some((pattern) => matches(key, pattern));
  const mayHaveWanted = (start: string) =>
    wanted.length === 0 || wanted.some(({ first }) => first.startsWith(start) || start.startsWith(first));
  const isAllUnwanted = (start: string) =>
    unwanted.some((pattern) => pattern.last === "" && matches(start, pattern));
  return {
    ranges: [rangeOf(firstStart), ...otherStarts.map(rangeOf)],
    patterns: [...given, ...(flags.match ?? []).map((each) => fromBytes(each))],
    has: (key) => isUnderPrefix(key) && isWanted(key) && !unwanted.some((pattern) => matches(key, pattern)),
    leavesOut: (start) => isAllUnwanted(start) || !mayHaveWanted(start),
  };
}

/** Returns the prefixes that do not lie within another one, in ascending order. */
function outermost(prefixes: readonly ByteString[]): ByteString[] {
  const distinct = [...new Set(prefixes)].sort();
  return distinct.filter((start) => !distinct.some((other) => other !== start && start.startsWith(other)));
}

function parsePattern(pattern: Buffer): Pattern {
  const [first = "", ...rest] = fromBytes(pattern).split("*");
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
