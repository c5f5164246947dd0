/**
 * Encodes the values that the application writes, and keeps a schema's conversion from being applied twice.
 *
 * The store holds a schema's input, and reads return its output. If a schema converts seconds to milliseconds, an
 * output that is written back would be multiplied again by the next read. The compiler cannot tell the two numbers
 * apart, so every write decodes what it is about to store and compares the result with the given value.
 */

import { isDeepStrictEqual } from "node:util";
import { toBytes } from "../../lib/bytes.ts";
import { type Bytes, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import { type Codec, hasSchema, isOutput, parseBytes } from "./codec.ts";
import { InvalidValueError } from "./errors.ts";

/** The key that a value is encoded for, and the method to name in errors. */
export interface Destination<T, Input> {
  readonly scope: Scope;
  readonly codec: Codec<T, Input>;
  readonly operation: string;
  readonly key: Bytes;
}

/** The bytes to store, and the value that a read of those bytes returns. */
export interface Encoded<T> {
  readonly bytes: Buffer;
  readonly value: T;
}

/**
 * Encodes the argument of `put` or `create`. The value is serialized synchronously.
 *
 * @param readStored - Reads the pair that the write replaces. It is called only if the schema converts the value.
 * @throws InvalidValueError if the codec rejects the value. Also if the schema converts the value, and the value
 *   is an object that a read has returned, or has a converted field that is equal to the output of the stored value.
 */
export async function encodeInput<T, Input>(
  destination: Destination<T, Input>,
  input: Input,
  readStored: () => Promise<KeyValue | undefined>,
): Promise<Buffer> {
  const { codec } = destination;
  const { bytes, value } = await roundTrip(destination, input);
  if (!hasSchema(codec)) return bytes;
  const given = parseBytes(bytes);
  const paths = changedPaths(given, value);
  if (paths.length === 0) return bytes;
  const stored = isOutput(input) ? undefined : await readStored();
  // An invalid stored value has no output, and must remain replaceable.
  const output = stored && (await (async () => codec.decode(stored.value))().catch(() => undefined));
  const repeated = isOutput(input)
    ? paths[0]
    : paths.find((path) => isSame(fieldAt(given, path), fieldAt(output, path)));
  if (repeated === undefined) return bytes;
  throw invalid(
    destination,
    new Error(
      `${nameOf(repeated)} equals what a read has returned, and the schema would convert it a second time; pass the schema's input or use update(), or use a view without the schema to store exactly this value`,
    ),
  );
}

/**
 * Encodes the result of an update function, so that a read returns that result.
 *
 * @param stored - The pair whose decoded value the function received.
 * @throws InvalidValueError if the codec rejects the value, or if a read would return another value.
 */
export async function encodeOutput<T, Input>(
  destination: Destination<T, Input>,
  output: T,
  stored: KeyValue | undefined,
): Promise<Encoded<T>> {
  const { codec } = destination;
  try {
    const encoded = await roundTrip(destination, output);
    const [path] = changedPaths(output, encoded.value);
    if (path === undefined) return encoded;
    // A format may lose details, as JSON does with NaN. That is harmless if writing the value again changes nothing.
    if (!hasSchema(codec) && encoded.bytes.equals((await roundTrip(destination, encoded.value)).bytes))
      return encoded;
    const text = `${nameOf(path)} would be read back as something else, because the codec converts it; use put() with the codec's input to change it`;
    throw invalid(destination, new Error(text));
  } catch (error) {
    if (!hasSchema(codec) || stored === undefined) throw error;
    // The stored value is decoded again, because the function may have modified its argument.
    const input = withStoredInput(output, await codec.decode(stored.value), parseBytes(stored.value));
    const encoded = await roundTrip(destination, input).catch(() => undefined);
    if (encoded === undefined || !isSame(output, encoded.value)) throw error;
    return encoded;
  }
}

/** Encodes a value, and decodes the result again to ensure that readers with the same codec accept it. */
async function roundTrip<T, Input>(destination: Destination<T, Input>, value: unknown): Promise<Encoded<T>> {
  try {
    const bytes = toBytes(toByteString(destination.codec.encode(value as Input)));
    return { bytes, value: await destination.codec.decode(bytes) };
  } catch (error) {
    throw invalid(destination, error);
  }
}

function invalid<T, Input>(
  { scope, operation, key }: Destination<T, Input>,
  cause: unknown,
): InvalidValueError {
  return new InvalidValueError(operation, scope.fullKey(key), undefined, cause);
}

/** Returns `next`, in which each part that is still equal to that of `output` is replaced by that of `input`. */
function withStoredInput(next: unknown, output: unknown, input: unknown): unknown {
  if (isSame(next, output)) return input;
  if (!hasFields(next) || !hasFields(output) || !hasFields(input)) return next;
  const merge = (name: string) =>
    withStoredInput(fieldAt(next, [name]), fieldAt(output, [name]), fieldAt(input, [name]));
  if (!Array.isArray(next))
    return Object.fromEntries(Object.keys({ ...input, ...next }).map((name) => [name, merge(name)]));
  if (!Array.isArray(output) || !Array.isArray(input)) return next;
  return next.map((item, index) => {
    // An unchanged item may have moved.
    const from = isSame(item, output[index]) ? index : output.findIndex((each) => isSame(item, each));
    return from === -1 ? merge(`${index}`) : input[from];
  });
}

/** Returns the paths of the parts of `before` that differ in `after`. Fields that only `after` has do not count. */
function changedPaths(before: unknown, after: unknown): string[][] {
  const [left, right] = [serialized(before), serialized(after)];
  if (left === undefined || left === right) return [];
  if (!hasFields(left) || !hasFields(right) || lengthOf(left) !== lengthOf(right))
    return isDeepStrictEqual(left, right) ? [] : [[]];
  return Object.entries(left).flatMap(([name, field]) =>
    changedPaths(field, fieldAt(right, [name])).map((path) => [name, ...path]),
  );
}

function isSame(left: unknown, right: unknown): boolean {
  return changedPaths(left, right).length === 0 && changedPaths(right, left).length === 0;
}

/** Returns what JSON would store for an object such as a Date, whose state is not in its fields. */
function serialized(value: unknown): unknown {
  const toJson = (value as { toJSON?: unknown } | null | undefined)?.toJSON;
  return typeof toJson === "function" ? toJson.call(value) : value;
}

/** Returns true for arrays and ordinary objects, and false for primitives and objects such as a Map. */
function hasFields(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || Object.prototype.toString.call(value) === "[object Object]";
}

function lengthOf(value: unknown): number | undefined {
  return Array.isArray(value) ? value.length : undefined;
}

function fieldAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce((at, name) => (hasFields(at) && Object.hasOwn(at, name) ? at[name] : undefined), value);
}

function nameOf(path: readonly string[]): string {
  return path.length === 0 ? "the value" : `the field ${JSON.stringify(path.join("."))}`;
}
