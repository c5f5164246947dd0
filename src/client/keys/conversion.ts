/**
 * Encodes the values that the application writes, and keeps a schema's conversion from being applied twice.
 *
 * The store holds a schema's input, and reads return its output. If a schema converts seconds to milliseconds, an
 * output that is written back would be multiplied again by the next read. The compiler cannot tell the two numbers
 * apart, so every write decodes what it is about to store and compares the result with the given value.
 */

import { inspect, isDeepStrictEqual } from "node:util";
import { toBytes } from "../../lib/bytes.ts";
import { type Bytes, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import { type Codec, hasSchema, parseBytes } from "./codec.ts";
import { InvalidValueError } from "./errors.ts";
import { isOutput } from "./outputs.ts";
import { isRecord, isSame, leavesOf, lostLeaves, type Path, partAt, plain } from "./plain.ts";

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

/** A part of a value that an update function has changed. */
interface Edit {
  readonly path: Path;
  /** What to store for the part. Undefined removes it. */
  readonly input: unknown;
  /** For an array, the unchanged items for which `input` has the stored form. */
  readonly keptItems?: readonly unknown[];
}

/**
 * Encodes the argument of `put` or `create`. The value is serialized synchronously.
 *
 * @throws InvalidValueError if the codec rejects the value, or would convert a part that a read has returned.
 */
export async function encodeInput<T, Input>(
  destination: Destination<T, Input>,
  input: Input,
): Promise<Buffer> {
  const { bytes, value } = await roundTrip(destination, input);
  if (!hasSchema(destination.codec)) return bytes;
  const fullKey = destination.scope.fullKey(destination.key);
  const repeated = lostLeaves(parseBytes(bytes), value).find((leaf) => isOutput(fullKey, input, leaf));
  if (repeated === undefined) return bytes;
  const text = `${nameOf(repeated.path)} equals what a read has returned, and the schema would convert it a second time; pass the schema's input, or use a view without the schema to store exactly this value`;
  throw invalid(destination, new Error(text));
}

/**
 * Encodes the result of an update function. Only the parts that the function has changed are replaced in the stored
 * value, and each of them must be read back as it is, or merely normalized.
 *
 * @param stored - The pair whose decoded value the function received.
 * @throws InvalidValueError if the codec rejects the value, or if a change cannot be stored safely.
 */
export async function encodeOutput<T, Input>(
  destination: Destination<T, Input>,
  output: T,
  stored: KeyValue | undefined,
): Promise<Encoded<T>> {
  const { codec } = destination;
  const refusal = (path: Path, problem: string) => {
    const method = stored === undefined ? "create()" : "put()";
    return invalid(
      destination,
      new Error(`${nameOf(path)} ${problem}; pass the codec's input to ${method} instead`),
    );
  };
  const converted = "would be read back as something else, because the codec converts it";
  if (!hasSchema(codec)) {
    const encoded = await roundTrip(destination, output);
    // A format may lose details, as JSON does with NaN. That is harmless if writing the value again changes nothing.
    const again = await roundTrip(destination, encoded.value);
    if (encoded.bytes.equals(again.bytes) || isSame(encoded.value, again.value)) return encoded;
    throw refusal([], converted);
  }
  const hidden = leavesOf(plain(output)).find(({ value }) => typeof value === "symbol");
  if (hidden !== undefined)
    throw refusal(
      hidden.path,
      "has private state and no toJSON() method, so a change to it cannot be detected",
    );

  // The stored value is decoded again, because the function may have modified its argument.
  const old = stored && (await codec.decode(stored.value));
  const oldInput = stored && parseBytes(stored.value);
  const unclear = (path: Path) =>
    refusal(
      path,
      "is an array whose items the schema converts, and it is unclear which stored item each item comes from",
    );
  const edits = editsOf(output, old, oldInput, [], unclear);
  const input = edits.reduce((all, edit) => withPart(all, edit.path, edit.input), oldInput);
  const encoded = await roundTrip(destination, input);
  const isStable = (path: Path, part: unknown) =>
    roundTrip(destination, withPart(input, path, part)).then(
      ({ value }) => isSame(partAt(value, path), part),
      () => false,
    );
  for (const { path, keptItems = [] } of edits) {
    const [before, wanted, actual] = [old, output, encoded.value].map((value) => partAt(value, path));
    if (isSame(wanted, actual)) continue;
    if (!keptItems.every((item) => Array.isArray(actual) && actual.some((each) => isSame(each, item))))
      throw unclear(path);
    const lost = lostLeaves(wanted, actual);
    const isIgnored = partAt(oldInput, path) === undefined && isSame(before, actual);
    // A number that is scaled up to a limit looks normalized. Only the previous number can reveal the scaling.
    const mayBeScaled = typeof before !== "number" && lost.some(({ value }) => typeof value === "number");
    const isNormalized =
      !isIgnored &&
      !mayBeScaled &&
      (await isStable(path, actual)) &&
      (before === undefined || (await isStable(path, before)));
    if (!isNormalized) throw refusal([...path, ...(lost[0]?.path ?? [])], converted);
  }
  return encoded;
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

/** Returns the parts in which `next` differs from `old`, which is the output for the stored `input`. */
function editsOf(
  next: unknown,
  old: unknown,
  input: unknown,
  path: Path,
  unclear: (path: Path) => Error,
): Edit[] {
  if (isSame(next, old) && old !== undefined) return [];
  if (isRecord(next) && isRecord(old) && isRecord(input)) {
    return Object.keys({ ...old, ...next }).flatMap((name) => {
      const [after, before, stored] = [next, old, input].map((value) => partAt(value, [name]));
      return after === before ? [] : editsOf(after, before, stored, [...path, name], unclear);
    });
  }
  if (!Array.isArray(next) || !Array.isArray(old) || !Array.isArray(input)) return [{ path, input: next }];
  const items = withStoredItems(next, old, input);
  if (items === undefined) throw unclear(path);
  return [{ path, ...items }];
}

/**
 * Replaces the unchanged items of an array, which may have moved, by their stored form. Other items are stored as
 * they are. Returns undefined if that could lose the stored form of a field, or give it to another item.
 */
function withStoredItems(next: unknown[], old: unknown[], input: unknown[]): Omit<Edit, "path"> | undefined {
  const [nextIds, oldIds, inputIds] = [next.map(idOf), old.map(idOf), input.map(idOf)];
  // If every item is stored as it is read, the schema at most sorts the array or removes duplicates.
  if (isDeepStrictEqual(new Set(oldIds), new Set(inputIds))) return { input: next };
  if (old.length !== input.length) return undefined;
  const unused = new Set(old.keys());
  const sources = nextIds.map((id) => {
    let index = oldIds.indexOf(id);
    while (index !== -1 && !unused.delete(index)) index = oldIds.indexOf(id, index + 1);
    return index;
  });
  const hasNewObject = next.some((item, index) => sources[index] === -1 && typeof item === "object");
  for (const index of unused) {
    const hasTwin = sources.some(
      (from) => oldIds[from] === oldIds[index] && inputIds[from] !== inputIds[index],
    );
    if (hasTwin || (hasNewObject && lostLeaves(input[index], old[index]).length > 0)) return undefined;
  }
  return {
    input: sources.map((from, index) => (from === -1 ? next[index] : input[from])),
    keptItems: next.filter((_, index) => sources[index] !== -1),
  };
}

/** Returns a text that is equal for items with the same state. */
function idOf(item: unknown): string {
  return inspect(plain(item), { sorted: true, depth: null, maxArrayLength: null, maxStringLength: null });
}

/** Returns a copy of a record in which the part at `path` is replaced. */
function withPart(value: unknown, [name, ...rest]: Path, part: unknown): unknown {
  if (name === undefined) return part;
  return { ...(value as object), [name]: withPart(partAt(value, [name]), rest, part) };
}

function nameOf(path: Path): string {
  return path.length === 0 ? "the value" : `the field ${JSON.stringify(path.join("."))}`;
}
