/**
 * Derives from a user's permissions what the keys view lists, watches and offers to change. The member still
 * authorizes every request.
 */

import type { Interval } from "../../../lib/api/change-query.ts";
import type { Identity, Permission } from "../../../lib/api/rest-types.ts";
import { type Bytes, keyOf } from "./bytes.ts";
import type { Entry } from "./tree.ts";

/** One key, or with `isFolder` all keys that start with `path`. */
export type Scope = Pick<Entry, "path" | "isFolder">;

/** The end of a key range without an upper bound. It sorts after every key, because its character code is above 255. */
const NO_END = "\u0100";

export function contains(outer: Scope, inner: Scope): boolean {
  return outer.isFolder ? inner.path.startsWith(outer.path) : !inner.isFolder && inner.path === outer.path;
}

/**
 * Returns the key range [start, end) that covers one key or a prefix. The empty prefix starts at "\0", the
 * smallest key.
 */
function boundsOf({ path, isFolder }: Scope): [Bytes, Bytes] {
  if (!isFolder) return [path, `${path}\0`];
  const stem = path.replace(/(?<!\xff)\xff+$/, "");
  const end =
    stem === "" ? NO_END : stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
  return [path || "\0", end];
}

function scopeOf(permission: Permission): Scope {
  return { path: keyOf(permission), isFolder: permission.match === "prefix" };
}

/** Returns the ranges that the user's permissions cover, in ascending order. Ranges that touch are joined. */
function grantedBounds(identity: Identity, access: "read" | "write"): [Bytes, Bytes][] {
  if (identity.isRoot) return [["", NO_END]];
  const granted = identity.permissions
    .filter((permission) => permission.access.includes(access))
    .map((each): [Bytes, Bytes] =>
      each.match === "range" ? [keyOf(each), each.end ? keyOf(each.end) : NO_END] : boundsOf(scopeOf(each)),
    )
    .sort(([left], [right]) => (left < right ? -1 : 1));
  const joined: [Bytes, Bytes][] = [];
  for (const [from, to] of granted) {
    const last = joined.at(-1);
    if (last === undefined || from > last[1]) joined.push([from, to]);
    else if (to > last[1]) last[1] = to;
  }
  return joined;
}

/** Returns true if the user's permissions together cover all of `scope`. */
export function isAllowed(identity: Identity, access: "read" | "write", scope: Scope): boolean {
  const [start, end] = boundsOf(scope);
  return grantedBounds(identity, access).some(([from, to]) => from <= start && to >= end);
}

export function readableRangesOf(identity: Identity): Interval[] {
  return grantedBounds(identity, "read").map(
    ([from, to]) => ({ key: from || "\0", rangeEnd: to === NO_END ? "\0" : to }) as Interval,
  );
}

/**
 * Returns what the key tree shows at its top level when the user searches for `prefix`. If the user has read
 * permission only for individual keys and prefixes under it, returns those in key order. Otherwise returns
 * `prefix`.
 */
export function rootOf(identity: Identity, prefix: Bytes): Bytes | Scope[] {
  if (isAllowed(identity, "read", { path: prefix, isFolder: true })) return prefix;
  const readable = identity.permissions
    .filter(({ access, match }) => access !== "write" && match !== "range")
    .map(scopeOf)
    .filter(({ path }) => path.startsWith(prefix))
    .sort((left, right) =>
      left.path === right.path ? +right.isFolder - +left.isFolder : left.path < right.path ? -1 : 1,
    );
  const outermost = readable.filter(
    (scope, at) => !readable.slice(0, at).some((other) => contains(other, scope)),
  );
  return outermost.length > 0 ? outermost : prefix;
}

/**
 * Chooses the key or prefix that the keys view watches. It covers the selected key if the user may read it, and
 * as much of the key tree as the user's permissions allow. Returns undefined if the user may read neither.
 */
export function watchScope(
  identity: Identity,
  tree: readonly Scope[],
  selected: Scope | undefined,
): Scope | undefined {
  const all = selected === undefined ? tree : [...tree, selected];
  const path = all
    .map((scope) => scope.path)
    .reduce((common, other) => {
      let length = 0;
      while (length < common.length && common[length] === other[length]) length++;
      return common.slice(0, length);
    });
  const around =
    selected === undefined ? [] : [...tree.filter((scope) => contains(scope, selected)), selected];
  return [{ path, isFolder: true }, ...around, ...tree].find((scope) => isAllowed(identity, "read", scope));
}
