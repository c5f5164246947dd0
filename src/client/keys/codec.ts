/** Codecs, which convert between the stored bytes of a value and the application's type. */

import { parseJson } from "../../lib/json.ts";
import type { Bytes } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import {
  checkArgument,
  checkOptions,
  describeValue,
  type Kind,
  kinds,
  type OptionKinds,
} from "../validate.ts";
import { InvalidValueError } from "./errors.ts";
import { findMismatch, isPlain, isRecord, nameOf } from "./plain.ts";

/**
 * Converts values to and from their stored bytes. Use {@link json} or {@link text}, or implement this
 * interface for another format or unit. `encode` must then reverse `decode`.
 *
 * @typeParam T - The type of the decoded values.
 * @typeParam Input - The type of the values that are encoded. It differs if a schema has defaults or conversions.
 */
export interface Codec<T, Input = T> {
  /** Converts a value to the bytes to store. It throws if the value cannot be stored. */
  readonly encode: (value: Input) => Bytes;
  /** Converts stored bytes to a value. It throws or rejects if the bytes are invalid. */
  readonly decode: (bytes: Buffer) => T | Promise<T>;
  /**
   * Converts bytes that `decode` has accepted back to what `encode` was given, for {@link View.update}. A view
   * requires it if `Input` differs from `T`.
   *
   * @defaultValue `decode`
   *
   * @experimental
   */
  readonly decodeInput?: (bytes: Buffer) => Input | Promise<Input>;
}

/** The part of a codec that reads need. */
export type Decoder<T> = Pick<Codec<T>, "decode">;

/**
 * A validator that implements [Standard Schema](https://standardschema.dev), as zod, valibot and ArkType do.
 *
 * @typeParam T - The type of a valid value, after the schema's defaults and conversions.
 * @typeParam Input - The type of the values that the schema accepts.
 */
export interface StandardSchema<T, Input = T> {
  /** The property through which a validator implements the Standard Schema interface. */
  readonly "~standard": {
    /** Validates a value. */
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
    /** Declares the schema's types to the compiler. It has no value at run time. */
    readonly types?:
      | {
          /** The type of the values that the schema accepts. */
          readonly input: Input;
          /** The type of a valid value. */
          readonly output: T;
        }
      | undefined;
  };
}

/**
 * The result of a {@link StandardSchema} validator: the valid value, or the reasons for rejecting it.
 *
 * @typeParam T - The type of a valid value.
 */
export type SchemaResult<T> =
  | {
      /** The valid value, after any conversions that the schema defines. */
      readonly value: T;
      /** Absent if the validation succeeded. */
      readonly issues?: undefined;
    }
  | {
      /** The reasons for rejecting the value. */
      readonly issues: readonly {
        /** Describes what is wrong. */
        readonly message: string;
        /** The property names that lead to the invalid part of the value. */
        readonly path?: readonly unknown[] | undefined;
      }[];
    };

/**
 * A key with its decoded value.
 *
 * @typeParam T - The type of the value.
 */
export interface Entry<T> {
  /** The key without the prefix of the view, decoded as UTF-8. */
  readonly key: string;
  /** The decoded value. */
  readonly value: T;
  /** The revision of the key's latest change. Pass it as `ifRevision` to write only if the key is unchanged. */
  readonly revision: number;
}

/** The option of every method that reads the values of a view or a mirror. */
export interface InvalidValueOptions {
  /**
   * Receives the error for each stored value that the codec rejects. The key then counts as missing, so all readers
   * see the same keys, whenever they started: `get()` returns undefined, `list()` skips the key, and `follow()` and a
   * mirror report it as deleted.
   *
   * @defaultValue The read fails with the error. A mirror that has already loaded keeps the last valid value instead,
   *   and emits `invalid`
   */
  readonly onInvalid?: ((error: InvalidValueError) => void) | undefined;
}

export const invalidValueOptionKinds: OptionKinds<InvalidValueOptions> = { onInvalid: kinds.callback };

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The codec for values that are UTF-8 text. It rejects bytes that are not valid UTF-8. */
export const text: Codec<string> = { encode: (value) => value, decode: (bytes) => utf8.decode(bytes) };

/** Options of {@link json}. */
export interface JsonOptions {
  /**
   * Whether a write may store fields that the validator drops from its result. A validator that renames fields
   * needs this.
   *
   * @defaultValue `false`
   *
   * @experimental
   */
  readonly allowDroppedFields?: boolean;
}

/**
 * Holds the options on the `decode` function of a codec from `json()`, because an application may copy such a codec
 * and replace that function. The symbol is registered, so that other copies of the package know it.
 */
const jsonMark = Symbol.for("metastore-kv.jsonOptions");

/** Returns the options of a codec from `json()`, and undefined for any other codec. */
export function jsonOptionsOf({ decode }: Decoder<unknown>): JsonOptions | undefined {
  return Reflect.get(decode, jsonMark);
}

/** Parses stored JSON without validating it. */
export function parseBytes(bytes: Buffer): unknown {
  return parseJson(utf8.decode(bytes));
}

/**
 * Creates a codec for JSON values that a schema validates. The store holds the schema's input, as it is given to
 * `put()`. Reads return the schema's output, with its defaults and conversions. The support for conversions is experimental.
 *
 * A write is rejected if it has a field that the schema drops, or if two reads of it would differ.
 *
 * @typeParam T - The type of the values that are read.
 * @typeParam Input - The type of the values that are written.
 * @param schema - A {@link StandardSchema}, such as a zod or valibot schema.
 * @param options - The handling of fields that the schema drops.
 * @returns The codec.
 * @throws TypeError if `schema` is not a Standard Schema, or an option is invalid.
 *
 * @example
 * ```ts
 * import { z } from "zod";
 *
 * const queues = client.view("queues/", json(z.object({ workers: z.number().default(4) })));
 * await queues.put("mail", {});
 * console.log((await queues.get("mail"))?.value); // => { workers: 4 }
 * ```
 */
export function json<T, Input = T>(
  schema: StandardSchema<T, Input>,
  options?: JsonOptions,
): Required<Codec<T, Input>>;
/**
 * Creates a codec for JSON values that a function validates. Writes are checked as they are with a schema.
 *
 * A function has no separate input type. {@link View.update} therefore fails if the function adds a field to the
 * stored value, or changes the type of one. Use a schema for such defaults and conversions.
 *
 * @typeParam T - The type of the values.
 * @param validator - Returns the valid value, and throws for an invalid one. It must not be a predicate.
 * @param options - The handling of fields that the function drops.
 * @returns The codec.
 *
 * @example
 * ```ts
 * const port = json((value) => {
 *   if (typeof value !== "number") throw new Error("expected a number");
 *   return value;
 * });
 * await client.view("ports/", port).put("api", 8080);
 * ```
 */
export function json<T>(validator: (value: unknown) => T | Promise<T>, options?: JsonOptions): Codec<T>;
/**
 * Creates a codec for any JSON value. Nothing is validated, so the values have the type `unknown`.
 *
 * @returns The codec.
 */
export function json(): Codec<unknown>;
export function json(
  validator?: StandardSchema<unknown> | ((value: unknown) => unknown),
  options: JsonOptions = {},
): Codec<unknown> {
  checkOptions("json", options, { allowDroppedFields: kinds.flag });
  const validate = validator === undefined ? (value: unknown) => value : toFunction(validator);
  const decode = Object.assign((bytes: Buffer) => validate(parseBytes(bytes)), { [jsonMark]: options });
  const encode = (value: unknown) => stringify(value, validator !== undefined);
  if (validator === undefined) return { encode, decode };
  if ("~standard" in validator) return { encode, decode, decodeInput: parseBytes };
  const decodeInput = async (bytes: Buffer) => {
    const input = parseBytes(bytes);
    const path = findMismatch(input, await decode(bytes), hasTypeOf);
    if (path === undefined) return input;
    throw new TypeError(
      `the validator function adds ${nameOf(path)} or changes its type, so update() cannot pass on the stored value; give json() a schema, which has an input type`,
    );
  };
  return { encode, decode, decodeInput };
}

function hasTypeOf(input: unknown, output: unknown): boolean {
  return (
    output === undefined || input === output || (typeof input === typeof output && typeof input !== "object")
  );
}

/**
 * Works like `JSON.stringify`, but throws instead of losing data. Undefined fields are omitted.
 *
 * @param hasValidator - Whether to accept a `Date` or an instance of a class, which only a validator can restore.
 */
function stringify(root: unknown, hasValidator: boolean): string {
  return JSON.stringify(root, function (this: Record<string, unknown>, name, converted: unknown) {
    const value = hasValidator ? converted : this[name];
    const isScalar = value === null || typeof value === "string" || typeof value === "boolean";
    const isOmitted = value === undefined && root !== undefined && !Array.isArray(this);
    if (
      isScalar ||
      isOmitted ||
      Number.isFinite(value) ||
      (hasValidator && isRecord(value)) ||
      isPlain(value)
    )
      return converted;
    const what = typeof value === "function" ? "a function" : describeValue(value);
    throw new TypeError(
      `${name && `${name}: `}JSON cannot represent ${what}; convert it first, or use a codec of your own`,
    );
  });
}

function toFunction<T>(
  validator: StandardSchema<T, unknown> | ((value: unknown) => T | Promise<T>),
): (value: unknown) => T | Promise<T> {
  // Some schemas, such as ArkType's, are also functions, so the schema interface takes precedence.
  const schema = (validator as Partial<StandardSchema<T>> | null)?.["~standard"];
  if (schema === undefined && typeof validator === "function") {
    return async (value) => {
      const valid = await validator(value);
      if (valid === undefined)
        throw new TypeError("the validator returned undefined; it must return the valid value");
      if (typeof valid === "boolean" && valid !== value)
        throw new TypeError(
          `the validator returned ${valid}, like a predicate; it must return the valid value, and throw for an invalid one`,
        );
      return valid;
    };
  }
  if (typeof schema?.validate !== "function") {
    const actual = describeValue(validator);
    throw new TypeError(`json: the validator must be a function or a Standard Schema, not ${actual}`);
  }
  return async (value) => {
    const result = await schema.validate(value);
    if (result.issues === undefined) return result.value;
    const reasons = result.issues.map(({ message, path = [] }) => {
      const names = path.map((segment) => String((segment as { key?: unknown }).key ?? segment));
      return names.length === 0 ? message : `${names.join(".")}: ${message}`;
    });
    throw new Error(reasons.join("; "), { cause: result.issues });
  };
}

const codecKind: Kind = {
  description: "a value codec (such as the exported json() or text)",
  matches: (value) => {
    const codec = value as Partial<Codec<unknown>> | undefined;
    // A zod schema has methods with these names too, but it does not convert bytes.
    const hasMethods = typeof codec?.encode === "function" && typeof codec.decode === "function";
    return hasMethods && !("~standard" in codec);
  },
};

/** Throws a TypeError if `codec` is not a codec. */
export function checkCodec(call: string, codec: unknown): void {
  checkArgument(call, "the codec", codec, codecKind);
}

/**
 * Decodes a stored key-value pair with `codec`. If the codec rejects the value, passes the error to `onInvalid` and
 * returns undefined.
 *
 * @throws InvalidValueError if the codec rejects the value and there is no `onInvalid`.
 */
export async function decodeEntry<T>(
  scope: Scope,
  codec: Decoder<T>,
  operation: string,
  kv: KeyValue,
  onInvalid: InvalidValueOptions["onInvalid"],
): Promise<Entry<T> | undefined> {
  try {
    return { key: kv.keyString(), value: await codec.decode(kv.value), revision: kv.revision };
  } catch (cause) {
    const error = new InvalidValueError(operation, scope.fullKey(kv.key), kv.revision, cause);
    if (onInvalid === undefined) throw error;
    onInvalid(error);
    return undefined;
  }
}
