/**
 * Encodes and checks the values that views write. The store holds a schema's input, and reads return its output.
 * Whether a write is accepted depends only on the new value and, for an update, on the stored one.
 */

import { isDeepStrictEqual } from "node:util";
import { toBytes } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { NotFoundError } from "../errors.ts";
import { type Bytes, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import { type Codec, jsonOptionsOf, parseBytes } from "./codec.ts";
import { InvalidValueError } from "./errors.ts";
import { copyOf, findDroppedField, findMismatch, nameOf } from "./plain.ts";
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

/**
 * Encodes the argument of `put` or `create`. The value is serialized synchronously.
 *
 * @throws InvalidValueError if the value cannot be stored.
 */
export async function encodeInput<T, Input>(
  destination: Destination<T, Input>,
  input: Input,
): Promise<Buffer> {
  return (await encodeChecked(destination.codec, input).catch(rejectAsInvalid(destination))).bytes;
}

/**
 * Calls an update function with the stored value, or with `initial` if there is none, and encodes its result.
 *
 * @throws NotFoundError if there is neither a stored nor an initial value.
 * @throws InvalidValueError if the old value is invalid, or the new one cannot be stored.
 */
export async function encodeUpdate<T, Input>(
  destination: Destination<T, Input>,
  stored: KeyValue | undefined,
  change: (stored: Input, decoded: T) => Input | Promise<Input>,
  initial: Input | undefined,
): Promise<Encoded<T>> {
  const { scope, codec, operation, key } = destination;
  if (stored === undefined && initial === undefined) {
    const message = 'the key does not exist; to create it, pass a starting value in the "initial" option';
    throw new NotFoundError({
      grpc: grpcCode.notFound,
      message,
      endpoint: "",
      operation,
      key: scope.fullKey(key),
    });
  }
  const decodeOld = async (): Promise<[Input, T]> => {
    const bytes = stored?.value ?? encode(codec, initial as Input);
    // The output may contain a schema's default, which the function must not be able to modify.
    const decoded = copyOf(await codec.decode(bytes));
    // Namespace.view() accepts a codec without decodeInput only if both of its types are the same.
    const input = await (codec.decodeInput ? codec.decodeInput(bytes) : codec.decode(bytes));
    return [input as Input, decoded];
  };
  const next = await change(...(await decodeOld().catch(rejectAsInvalid(destination, stored?.revision))));
  return encodeChecked(codec, next, stored?.value).catch(rejectAsInvalid(destination));
}

/** Encodes a value, and decodes the result to ensure that readers with the same codec accept it. */
async function encodeChecked<T, Input>(
  codec: Codec<T, Input>,
  input: Input,
  stored?: Buffer,
): Promise<Encoded<T>> {
  const bytes = encode(codec, input);
  const value = await codec.decode(bytes);
  const options = jsonOptionsOf(codec);
  if (options === undefined) return { bytes, value };
  const dropped =
    !options.allowDroppedFields && findDroppedField(parseBytes(bytes), value, stored && parseBytes(stored));
  if (dropped)
    throw new Error(
      `the schema drops ${nameOf(dropped)}, which would be stored but never read; remove the field, add it to the schema, or pass { allowDroppedFields: true } to json()`,
    );
  const isSame = (left: unknown, right: unknown) =>
    typeof left === "function" || isDeepStrictEqual(left, right);
  const unstable = findMismatch(await codec.decode(bytes), value, isSame);
  if (unstable)
    throw new Error(
      `${nameOf(unstable)} would differ on each read, because the schema generates it; include it in what you write`,
    );
  return { bytes: stored ? Buffer.from(withStoredNumbers(String(bytes), String(stored))) : bytes, value };
}

function encode<T, Input>(codec: Codec<T, Input>, input: Input): Buffer {
  return toBytes(toByteString(codec.encode(input)));
}

function rejectAsInvalid<T, Input>({ scope, operation, key }: Destination<T, Input>, revision?: number) {
  return (cause: unknown): never => {
    throw new InvalidValueError(operation, scope.fullKey(key), revision, cause);
  };
}
