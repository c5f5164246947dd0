/** Codecs, which convert between the stored bytes of a value and the application's type. */

import { parseJson } from "../../lib/json.ts";
import type { Bytes } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, describeValue, type Kind } from "../validate.ts";
import { InvalidValueError } from "./errors.ts";
import { rememberOutput } from "./outputs.ts";

/**
 * Converts values to and from their stored bytes. Use {@link json} or {@link text}, or implement this
 * interface for another format.
 *
 * @typeParam T - The type of the decoded values.
 * @typeParam Input - The type of the values that are encoded. It differs if a schema has defaults or conversions.
 */
export interface Codec<T, Input = T> {
  /** Converts a value to the bytes to store. It throws if the value cannot be stored. */
  encode(value: Input): Bytes;
  /** Converts stored bytes to a value. It throws or rejects if the bytes are invalid. */
  decode(bytes: Buffer): T | Promise<T>;
}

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

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The codec for values that are UTF-8 text. It rejects bytes that are not valid UTF-8. */
export const text: Codec<string> = { encode: (value) => value, decode: (bytes) => utf8.decode(bytes) };

/** Marks a codec that has a validator. The symbol is registered, so that other copies of the package know it. */
const schemaMark = Symbol.for("metastore-kv.schemaCodec");

/** Returns true if the codec is from `json()` and has a validator, which may convert the stored values. */
export function hasSchema(codec: object): boolean {
  return schemaMark in codec;
}

/** Marks the methods of a codec from `json()`. An application may copy such a codec and replace a method. */
const jsonMark = Symbol.for("metastore-kv.jsonMethod");

/** Returns true if the codec is from `json()`, so that it reads every number as a double. */
export function isJsonCodec({ encode, decode }: Codec<unknown, never>): boolean {
  return jsonMark in encode && jsonMark in decode;
}

/** Parses stored JSON without validating it. */
export function parseBytes(bytes: Buffer): unknown {
  return parseJson(utf8.decode(bytes));
}

/**
 * Creates a codec for JSON values. The store holds the values as they are given to `put()`, which is the validator's
 * input. Reads return the validator's output, with its defaults and conversions.
 *
 * @typeParam T - The type of the values that are read. Without a validator, the type is not checked at run time.
 * @typeParam Input - The type of the values that are written. It is inferred from a schema.
 * @param validator - A {@link StandardSchema} such as a zod schema, or a function that returns the valid value
 *   and throws for an invalid one. It checks the values that are read and the values that are written.
 * @returns The codec.
 * @throws TypeError if `validator` is neither a function nor a Standard Schema.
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
export function json<T = unknown, Input = T>(
  validator?: StandardSchema<T, Input> | ((value: unknown) => T | Promise<T>),
): Codec<T, Input> {
  const validate = validator === undefined ? (value: unknown) => value as T : toFunction(validator);
  const codec: Codec<T, Input> = {
    encode(value) {
      const encoded = JSON.stringify(value);
      if (encoded === undefined) throw new TypeError(`JSON cannot represent ${describeValue(value)}`);
      return encoded;
    },
    decode: (bytes) => validate(parseBytes(bytes)),
    ...(validator !== undefined && { [schemaMark]: true }),
  };
  for (const method of [codec.encode, codec.decode]) Object.assign(method, { [jsonMark]: true });
  return codec;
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
 * Converts a stored key-value pair to an entry whose value is decoded with `codec`.
 *
 * @throws InvalidValueError if the codec rejects the value.
 */
export async function decodeEntry<T>(
  scope: Scope,
  codec: Codec<T, never>,
  operation: string,
  kv: KeyValue,
): Promise<Entry<T>> {
  try {
    const value = await codec.decode(kv.value);
    if (hasSchema(codec)) {
      const convertAgain = async () => codec.decode(Buffer.from(codec.encode(value as never)));
      // A cyclic output cannot be inspected, but it cannot be written back either.
      await rememberOutput(scope.fullKey(kv.key), parseBytes(kv.value), value, convertAgain).catch(
        () => undefined,
      );
    }
    return { key: kv.keyString(), value, revision: kv.modRevision };
  } catch (error) {
    throw new InvalidValueError(operation, scope.fullKey(kv.key), kv.modRevision, error);
  }
}
