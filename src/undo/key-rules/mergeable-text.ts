/** What the merges by field and by line share. They work on byte strings, so that no byte is changed by decoding. */

import { hasObjectView } from "../../kubernetes/index.ts";

/** The three values of a merge. `ours` and `theirs` both derive from `base`. */
export type Sides<T> = Readonly<Record<"base" | "ours" | "theirs", T>>;

export interface Merged {
  /** `theirs` with the changes of `ours`. */
  readonly text: string;
  /** True if `theirs` already had one of those changes. */
  readonly isOverlapping: boolean;
}

/** The byte order mark of UTF-8. */
const MARK = "\xef\xbb\xbf";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function mapSides<T, U>({ base, ours, theirs }: Sides<T>, map: (side: T) => U): Sides<U> {
  return { base: map(base), ours: map(ours), theirs: map(theirs) };
}

export function markOf(value: string): string {
  return value.startsWith(MARK) ? MARK : "";
}

export function withoutMark(value: string): string {
  return value.slice(markOf(value).length);
}

/** @throws TypeError if the bytes are not UTF-8. */
export function decode(bytes: string): string {
  if (!/[\x80-\xff]/.test(bytes)) return bytes;
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return decoder.decode(array);
}

/**
 * Returns whether a value is text, and no object of Kubernetes. Protobuf is often valid UTF-8, but has control characters. A manifest
 * with a Secret counts as an object, because its masked diff would not let the user check a merge.
 */
export function isMergeableText(key: string, value: string): boolean {
  if (/[^\t\n\f\r -\xff]/.test(value) || hasObjectView(key, value)) return false;
  try {
    decode(value);
    return true;
  } catch {
    return false;
  }
}

/** Returns whether a value can have several fields or lines. */
export function hasParts(value: string): boolean {
  return value.includes("\n") || /^[ \t\r]*\{/.test(withoutMark(value));
}

export function isJson(value: string): boolean {
  try {
    JSON.parse(withoutMark(value));
    return true;
  } catch {
    return false;
  }
}
