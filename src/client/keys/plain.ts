/** Reduces decoded values to arrays, records and primitives, so that they can be compared field by field. */

import { isDeepStrictEqual } from "node:util";

/** The field names and array indexes that lead to a part of a value. */
export type Path = readonly (string | number)[];

/** A primitive within a value. */
export interface Leaf {
  readonly path: Path;
  readonly value: unknown;
}

/** Returns the state of a value. An object whose state is hidden becomes a symbol, which equals nothing else. */
export function plain(value: unknown): unknown {
  if (typeof value === "function") return Symbol("Function");
  if (typeof value !== "object" || value === null) return value;
  if ("toJSON" in value && typeof value.toJSON === "function") return plain(value.toJSON());
  if (value instanceof RegExp) return String(value);
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, plain);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  // Only the source text of a class shows whether it has private fields.
  for (let at = Object.getPrototypeOf(value); at && Object.getPrototypeOf(at); at = Object.getPrototypeOf(at))
    if (Object.keys(value).length === 0 || /\.#\w/.test(String(at.constructor)))
      return Symbol(value.constructor.name);
  return Object.fromEntries(fields.map(([name, field]) => [name, plain(field)]));
}

/**
 * Returns a deep copy that can be changed without affecting a schema's shared defaults. Instances of classes other than
 * `Array`, `Date`, `Map` and `Set` are kept, because they cannot be copied faithfully.
 */
export function copyOf<T>(value: T, ancestors: readonly unknown[] = []): T {
  if (typeof value !== "object" || value === null || ancestors.includes(value)) return value;
  const copy = (part: unknown) => copyOf(part, [...ancestors, value]);
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Array.prototype) return (value as unknown[]).map(copy) as T;
  if (prototype === Date.prototype) return new Date(Number(value)) as T;
  if (prototype === Set.prototype) return new Set(copy([...(value as unknown as Set<unknown>)]) as []) as T;
  if (prototype === Map.prototype)
    return new Map(copy([...(value as unknown as Map<unknown, unknown>)]) as []) as T;
  if (prototype !== Object.prototype && prototype !== null) return value;
  const fields = Object.fromEntries(Object.entries(value).map(([name, field]) => [name, copy(field)]));
  return Object.setPrototypeOf({ ...value, ...fields }, prototype);
}

export function isSame(left: unknown, right: unknown): boolean {
  return isDeepStrictEqual(plain(left), plain(right));
}

/** Returns true for an object whose JSON form consists of its fields. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null || Symbol.iterator in value) return false;
  return !(value instanceof RegExp) && typeof (value as { toJSON?: unknown }).toJSON !== "function";
}

export function partAt(value: unknown, path: Path): unknown {
  let part = value;
  for (const name of path) {
    if (typeof part !== "object" || part === null || !Object.hasOwn(part, name)) return undefined;
    part = (part as Record<string, unknown>)[name];
  }
  return part;
}

/** Returns the primitives of a result of `plain`. */
export function leavesOf(value: unknown, path: Path = []): Leaf[] {
  if (typeof value !== "object" || value === null) return value === undefined ? [] : [{ path, value }];
  const entries = Array.isArray(value) ? [...value.entries()] : Object.entries(value);
  return entries.flatMap(([name, field]) => leavesOf(field, [...path, name]));
}

/** Identifies a leaf by its field and value, whatever its position in an array. */
export function leafId({ path, value }: Leaf): string {
  return JSON.stringify([path.filter((name) => typeof name === "string"), typeof value, String(value)]);
}

/** Returns the primitives of `before` that `after` does not have in the same field. */
export function lostLeaves(before: unknown, after: unknown): Leaf[] {
  const kept = new Set(leavesOf(plain(after)).map(leafId));
  return leavesOf(plain(before)).filter((leaf) => !kept.has(leafId(leaf)));
}

/** Describes a part of a value for an error message. */
export function nameOf(path: Path): string {
  return path.length === 0 ? "the value" : `the field ${JSON.stringify(path.join("."))}`;
}
