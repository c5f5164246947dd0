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
import { type Codec, hasSchema, isJsonCodec, parseBytes } from "./codec.ts";
import { InvalidValueError } from "./errors.ts";
import { isOutput } from "./outputs.ts";
import { copyOf, isRecord, isSame, leavesOf, lostLeaves, nameOf, type Path, partAt, plain } from "./plain.ts";
import { withStoredNumbers } from "./stored-numbers.ts";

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
 * value. Each of them must be read back as it is, or merely normalized, and the other parts must keep their values.
 *
 * @param stored - The pair whose decoded value the function received.
 * @throws InvalidValueError if the codec rejects the value, or if a change cannot be stored safely.
 */
export async function encodeOutput<T, Input>(
  destination: Destination<T, Input>,
  output: T,
  stored: KeyValue | undefined,
): Promise<Encoded<T>> {
  const { bytes, value } = await encodeChanges(destination, output, stored);
  if (stored === undefined || !isJsonCodec(destination.codec)) return { bytes, value };
  try {
    return { bytes: Buffer.from(withStoredNumbers(bytes.toString(), stored.value.toString())), value };
  } catch (error) {
    throw invalid(destination, error);
  }
}

/** Does the work of `encodeOutput` on parsed values, in which every number is a double. */
async function encodeChanges<T, Input>(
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
  const changes = differences(output, old, oldInput).map(({ path, input: next }): Edit => {
    const [before, input] = [partAt(old, path), partAt(oldInput, path)];
    if (!Array.isArray(next) || !Array.isArray(before) || !Array.isArray(input)) return { path, input: next };
    const items = withStoredItems(next, before, input);
    if (items === undefined) throw unclear(path);
    return { path, ...items };
  });
  const edits = [...changes, ...(await preservingEdits(destination, output, oldInput, changes))];
  const encoded = await roundTrip(destination, withEdits(oldInput, edits));
  const input = parseBytes(encoded.bytes);
  const yields = async (edit: Edit, path: Path, part: unknown) => {
    const result = await tryEdits(destination, input, [edit]);
    return result !== undefined && isSame(partAt(result.value, path), part);
  };
  for (const { path, input: part, keptItems = [] } of edits) {
    const [before, wanted, actual] = [old, output, encoded.value].map((value) => partAt(value, path));
    if (isSame(wanted, actual)) continue;
    const actualIds = new Set(Array.isArray(actual) ? actual.map(idOf) : []);
    if (!keptItems.every((item) => actualIds.has(idOf(item)))) throw unclear(path);
    if (wanted === undefined && partAt(oldInput, path) === undefined && isSame(before, actual))
      throw invalid(
        destination,
        new Error(
          `${nameOf(path)} cannot be removed, because it is not stored and the schema supplies it; keep it in the result`,
        ),
      );
    if (lostLeaves(part, partAt(input, path)).length > 0)
      throw refusal(path, "has contents that JSON cannot represent");
    const lost = lostLeaves(wanted, actual);
    const lostPaths = lost.map((leaf) => [...path, ...leaf.path]);
    // A fallback is as stable as a normalized value, but it is also the result if the changed part is missing or null.
    for (const omitted of wanted === undefined ? [] : [...lostPaths, path])
      for (const blank of [undefined, null])
        if (await yields({ path: omitted, input: blank }, path, actual))
          throw refusal(omitted, "would be read back as something else, because the schema ignores it");
    // A number that is scaled up to a limit looks normalized. Only the previous number can reveal the scaling.
    const mayBeScaled = typeof before !== "number" && lost.some(({ value }) => typeof value === "number");
    const isStable = (value: unknown) => yields({ path, input: value }, path, value);
    const isNormalized =
      !mayBeScaled && (await isStable(actual)) && (before === undefined || (await isStable(before)));
    if (!isNormalized) throw refusal(lostPaths[0] ?? path, converted);
  }

  // An unchanged field may get a new value only if the schema computes it, so that storing a value there has no effect.
  const effects = outside(edits, differences(encoded.value, output, input)).filter(
    ({ path }) => partAt(output, path) !== undefined,
  );
  if (effects.length === 0) return encoded;
  const isStrict = (await tryEdits(destination, input, effects)) === undefined;
  for (const probes of [effects, effects.map(({ path }) => ({ path, input: null }))]) {
    const result = await tryEdits(destination, oldInput, probes);
    // A strict schema refuses to store a computed field, with the old and with the new input.
    const affected = effects.find(({ path }) =>
      isStrict && result === undefined
        ? partAt(input, path) !== undefined
        : !isSame(partAt(result?.value, path), partAt(old, path)),
    );
    if (affected !== undefined)
      throw refusal(affected.path, "would be read back as something else, because another field has changed");
  }
  return encoded;
}

/**
 * Returns the edits that unchanged fields need to keep their values, as when `changes` select another branch of a union.
 * It never replaces a stored field, whose output may contain an expanded secret.
 */
async function preservingEdits<T, Input>(
  destination: Destination<T, Input>,
  output: T,
  oldInput: unknown,
  changes: readonly Edit[],
): Promise<Edit[]> {
  const input = withEdits(oldInput, changes);
  const merged = await tryEdits(destination, input, []);
  // A default is added, and a stored field that only the new branch reads is removed.
  let edits = outside(changes, differences(output, merged ? merged.value : input, input)).filter(
    (edit) => partAt(input, edit.path) === undefined || (merged !== undefined && edit.input === undefined),
  );
  const preserved = edits.length > 0 && (await tryEdits(destination, input, edits));
  if (!preserved || isSame(preserved.value, merged?.value)) return [];
  for (const edit of edits) {
    const others = edits.filter((other) => other !== edit);
    if (isSame((await tryEdits(destination, input, others))?.value, preserved.value)) edits = others;
  }
  return edits;
}

/** Returns the result of storing an edited input, or undefined if the codec rejects it. */
function tryEdits<T, Input>(
  destination: Destination<T, Input>,
  input: unknown,
  edits: readonly Edit[],
): Promise<Encoded<T> | undefined> {
  return roundTrip(destination, withEdits(input, edits)).catch(() => undefined);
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
function differences(next: unknown, old: unknown, input: unknown, path: Path = []): Edit[] {
  if (isSame(next, old) && old !== undefined) return [];
  if (!isRecord(next) || !isRecord(old) || !isRecord(input)) return [{ path, input: next }];
  return Object.keys({ ...old, ...next }).flatMap((name) => {
    const [after, before, stored] = [next, old, input].map((value) => partAt(value, [name]));
    return after === before ? [] : differences(after, before, stored, [...path, name]);
  });
}

/** Returns the candidates that are not within a part that one of `edits` replaces. */
function outside(edits: readonly Edit[], candidates: readonly Edit[]): Edit[] {
  const edited = new Set(edits.map(({ path }) => JSON.stringify(path)));
  const isEdited = (path: Path): boolean =>
    edited.has(JSON.stringify(path)) || (path.length > 0 && isEdited(path.slice(0, -1)));
  return candidates.filter(({ path }) => !isEdited(path));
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
  const unused = new Map<string, number[]>(oldIds.map((id) => [id, []]));
  for (const [index, id] of oldIds.entries()) unused.get(id)!.push(index);
  const sources = nextIds.map((id) => unused.get(id)?.shift() ?? -1);
  const keptForms = new Map<string | undefined, Set<string | undefined>>();
  for (const from of sources)
    keptForms.set(oldIds[from], (keptForms.get(oldIds[from]) ?? new Set()).add(inputIds[from]));
  const hasNewObject = next.some((item, index) => sources[index] === -1 && typeof item === "object");
  for (const index of [...unused.values()].flat()) {
    const isAmbiguous = [...(keptForms.get(oldIds[index]) ?? [])].some((form) => form !== inputIds[index]);
    const isConverted =
      lostLeaves(input[index], old[index]).length > 0 || dropsField(input[index], old[index]);
    if (isAmbiguous || (hasNewObject && isConverted)) return undefined;
  }
  return {
    input: sources.map((from, index) => (from === -1 ? next[index] : input[from])),
    keptItems: next.filter((_, index) => sources[index] !== -1),
  };
}

/** Returns true if `output` lacks a field of `input`. Comparing the leaves would miss an empty array or object. */
function dropsField(input: unknown, output: unknown): boolean {
  if (typeof input !== "object" || input === null) return output === undefined;
  if (!isRecord(output) && !Array.isArray(output)) return output === undefined;
  return Object.entries(input).some(([name, field]) => dropsField(field, partAt(output, [name])));
}

/** Returns a text that is equal for items with the same state. */
function idOf(item: unknown): string {
  return inspect(plain(item), { sorted: true, depth: null, maxArrayLength: null, maxStringLength: null });
}

/** Returns a copy of an input with the edits applied. */
function withEdits(input: unknown, edits: readonly Edit[]): unknown {
  const root = { input: copyOf(input) };
  for (const { path, input: value } of edits) {
    const parent = partAt(root, ["input", ...path].slice(0, -1));
    // An assignment would not create a field named "__proto__".
    Object.defineProperty(parent, path.at(-1) ?? "input", { value, enumerable: true, configurable: true });
  }
  return root.input;
}
