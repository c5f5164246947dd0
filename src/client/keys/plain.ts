/** Copies and compares the values that codecs encode and decode, field by field. */

/** The field names and array indexes that lead to a part of a value. */
export type Path = readonly (string | number)[];

/** Describes a part of a value for an error message. */
export function nameOf(path: Path): string {
  return path.length === 0 ? "the value" : `the field ${JSON.stringify(path.join("."))}`;
}

/** Returns true for an object literal or an instance of an ordinary class, but not for an array, a `Map` or a `Date`. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Returns true for an array or an object literal, which may come from another realm, as it does under Jest. */
export function isPlain(value: unknown): value is Record<string, unknown> {
  if (!isRecord(value)) return Array.isArray(value);
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns a deep copy of the arrays and object literals in a value. Instances of classes are kept. */
export function copyOf<T>(value: T): T {
  if (Array.isArray(value)) return value.map(copyOf) as T;
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, copyOf(field)])) as T;
}

/** Freezes the arrays and object literals in a value. Instances of classes, and what they refer to, stay as they are. */
export function freezeDeeply(value: unknown): void {
  // A stored value may be nested too deeply for recursion.
  const pending = new Set([value]);
  for (const part of pending) {
    if (!isPlain(part)) continue;
    for (const field of Object.values(Object.freeze(part))) pending.add(field);
  }
}

/** Returns the first part of `expected` that the same part of `actual` does not match. */
export function findMismatch(
  actual: unknown,
  expected: unknown,
  matches: (actual: unknown, expected: unknown) => boolean,
): Path | undefined {
  if (!isPlain(actual) || !isPlain(expected)) return matches(actual, expected) ? undefined : [];
  for (const [name, field] of Object.entries(expected)) {
    const path = findMismatch(actual[name], field, matches);
    if (path !== undefined) return [name, ...path];
  }
  return undefined;
}

/**
 * Returns the first field of `input` that neither `output` nor `stored` has. The items of an array are treated as
 * one object, because a schema or an update may reorder them.
 */
export function findDroppedField(input: unknown, output: unknown, stored: unknown): Path | undefined {
  const [given, kept, old] = [fieldsOf(input), fieldsOf(output), fieldsOf(stored)];
  // The schema has converted the object to something without fields, such as a Map.
  if (given === undefined || kept === undefined) return undefined;
  for (const [name, values] of given) {
    if (!kept.has(name) && !old?.has(name)) return [name];
    const path = findDroppedField(values, kept.get(name), old?.get(name));
    if (path !== undefined) return [name, ...path];
  }
  return undefined;
}

/** Returns the values of each field of an object, or of all objects in an array. Returns undefined if there is no object. */
function fieldsOf(value: unknown): Map<string, unknown[]> | undefined {
  const records = ([value] as unknown[]).flat(Number.POSITIVE_INFINITY).filter(isRecord);
  if (records.length === 0) return undefined;
  const fields = new Map<string, unknown[]>();
  for (const [name, field] of records.flatMap((record) => Object.entries(record))) {
    if (!fields.has(name)) fields.set(name, []);
    fields.get(name)!.push(field);
  }
  return fields;
}
