/**
 * Converts between encoded protobuf messages and the JSON form of etcd's gateway, which follows the proto3
 * JSON mapping.
 *
 * Fields have their names from proto/, 64-bit integers are strings, bytes are base64, and enums are names.
 * Requests may also use camelCase names and JSON numbers. Unknown fields are ignored.
 */

import { EMPTY, fromBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { enumValues, type FieldRow, messageFields } from "./api-schema.generated.ts";

type JsonObject = Readonly<Record<string, unknown>>;

const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;
/**
 * Maximum nesting depth of messages. Each nested transaction takes two levels, a RequestOp and a TxnRequest.
 */
const DEPTH_MAX = 2 * limits.txnDepthMax + 2;

/**
 * Encodes a parsed JSON value as a protobuf message of the given type.
 *
 * @throws DecodeError if a value is invalid for its field, two fields conflict, messages are nested too
 *   deeply, or all repeated fields together have more than `entriesMax` elements.
 */
export function fromJson(
  type: string,
  json: unknown,
  entriesMax: number = limits.httpGatewayRequestEntriesMax,
): Buffer {
  const budget = { entries: entriesMax, entriesMax };
  return encoder((writer: Writer, value: unknown) => writeMessage(writer, type, value, budget, 0))(json);
}

/**
 * Decodes a protobuf message into its JSON form.
 *
 * @throws DecodeError if the bytes are malformed.
 */
export function toJson(type: string, bytes: Uint8Array): JsonObject {
  return decoder((reader) => readMessage(reader, type))(bytes);
}

/** Limits the total number of array elements in one JSON request, counted over all of its arrays. */
interface ListBudget {
  readonly entriesMax: number;
  entries: number;
}

/**
 * Encodes a JSON object as a protobuf message. The fields are written last to first, because the protobuf
 * writer fills its buffer from the end.
 */
function writeMessage(writer: Writer, type: string, json: unknown, budget: ListBudget, depth: number): void {
  if (depth > DEPTH_MAX) throw new DecodeError(`messages are nested deeper than ${DEPTH_MAX} levels`);
  if (typeof json !== "object" || json === null || Array.isArray(json)) throw invalidValue(type, json);
  const fields = fieldsOf(type);
  let isOneofSet = false;
  for (let i = fields.length - 1; i >= 0; i--) {
    const field = fields[i] as FieldRow;
    const [, name, , kind] = field;
    const value = fieldIn(json as JsonObject, name);
    if (value === undefined) continue;
    // A protobuf decoder keeps only the last field of a oneof, so an operation with both a range and a put
    // could run as a write.
    if (kind === "oneof" && isOneofSet)
      throw new DecodeError(
        `the field ${name} cannot be set, because another field of the same protobuf oneof is already set`,
      );
    isOneofSet ||= kind === "oneof";
    if (kind !== "list") {
      writeField(writer, field, value, budget, depth);
      continue;
    }
    if (!Array.isArray(value)) throw invalidValue(name, value);
    budget.entries -= value.length;
    if (budget.entries < 0)
      throw new DecodeError(`the arrays in the request have more than ${budget.entriesMax} entries in total`);
    // Each element gets its own tag. Decoders accept this unpacked form for packed fields too.
    for (let at = value.length - 1; at >= 0; at--) writeField(writer, field, value[at], budget, depth);
  }
}

function writeField(
  writer: Writer,
  [number, name, type, kind]: FieldRow,
  value: unknown,
  budget: ListBudget,
  depth: number,
): void {
  const varint = number << 3;
  const delimited = varint | 2;
  // Default values are written for list elements and oneof members, because their presence matters.
  const isPresent = kind !== undefined;
  switch (type) {
    case "bytes": {
      const bytes = bytesOf(name, value);
      if (isPresent || bytes !== EMPTY) writer.presentBytes(delimited, bytes);
      return;
    }
    case "string":
      // An unpaired surrogate cannot be encoded as UTF-8.
      if (typeof value !== "string" || !value.isWellFormed()) throw invalidValue(name, value);
      if (isPresent || value !== "") writer.presentText(delimited, value);
      return;
    case "bool":
      if (typeof value !== "boolean") throw invalidValue(name, value);
      writer.bool(varint, value);
      return;
    case "uint64":
      writer.bigUint64(varint, integerOf(name, value, 0n, UINT64_MAX));
      return;
  }
  if (type in messageFields) {
    writer.message(delimited, value, (inner, json) => writeMessage(inner, type, json, budget, depth + 1));
    return;
  }
  const names = enumValues[type] ?? {};
  // Object.hasOwn keeps inherited properties such as "constructor" from being taken for enum names.
  const known = typeof value === "string" && Object.hasOwn(names, value) ? names[value] : undefined;
  const integer = known === undefined ? integerOf(name, value, -INT64_MAX - 1n, INT64_MAX) : BigInt(known);
  if (isPresent || integer !== 0n) writer.presentBigInt64(varint, integer);
}

function readMessage(reader: Reader, type: string): JsonObject {
  const message: Record<string, unknown> = {};
  const fields = fieldsOf(type);
  while (reader.hasMore) {
    const tag = reader.tag();
    const field = fields.find(([number]) => number === tag >>> 3);
    if (field === undefined) {
      reader.skip(tag);
      continue;
    }
    const [, name, fieldType, kind] = field;
    if (kind !== "list") {
      message[name] = readValue(reader, fieldType);
      continue;
    }
    message[name] ??= [];
    const list = message[name] as unknown[];
    if (fieldType in enumValues && (tag & 7) === 2)
      reader.packed(list, (inner) => readValue(inner, fieldType));
    else list.push(readValue(reader, fieldType));
  }
  return message;
}

export function readValue(reader: Reader, type: string): unknown {
  switch (type) {
    case "bytes":
      return reader.view().toString("base64");
    case "string":
      return reader.text();
    case "bool":
      return reader.bool();
    case "int64":
      return String(reader.bigInt64());
    case "uint64":
      return String(reader.bigUint64());
    case "uint32":
      return reader.uint32();
  }
  if (type in messageFields) {
    return reader.message((inner) => readMessage(inner, type));
  }
  const number = reader.int32();
  const known = Object.entries(enumValues[type] ?? {}).find(([, value]) => value === number);
  return known?.[0] ?? number;
}

export function fieldsOf(type: string): readonly FieldRow[] {
  return messageFields[type] ?? [];
}

const camelCaseNames = new Map<string, string>();

/**
 * Converts a name such as `range_end` to `rangeEnd`. The result is cached, because it is needed for every
 * field of every request.
 */
function camelCase(name: string): string {
  let known = camelCaseNames.get(name);
  if (known === undefined) {
    known = name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
    camelCaseNames.set(name, known);
  }
  return known;
}

/**
 * Returns the value of a field under its proto name or its camelCase name. Throws DecodeError if both are
 * present.
 */
function fieldIn(json: JsonObject, name: string): unknown {
  const other = camelCase(name);
  const value = json[name] ?? undefined;
  const otherValue = other === name ? undefined : (json[other] ?? undefined);
  if (value !== undefined && otherValue !== undefined) throw new DecodeError(`duplicate field "${other}"`);
  return value ?? otherValue;
}

/**
 * Decodes standard or URL-safe base64, which may contain line breaks. The text is validated first, because
 * Node silently drops invalid characters and the request would then refer to a different key.
 */
function bytesOf(name: string, value: unknown) {
  const text = typeof value === "string" ? value.replace(/[\r\n]+/g, "") : undefined;
  if (text === undefined || !/^(?:[A-Za-z\d+/]*|[\w-]*)={0,2}$/.test(text)) throw invalidValue(name, value);
  const isWhole = text.endsWith("=") ? text.length % 4 === 0 : text.length % 4 !== 1;
  if (!isWhole) throw invalidValue(name, value);
  return fromBytes(Buffer.from(text, "base64"));
}

function integerOf(name: string, value: unknown, min: bigint, max: bigint): bigint {
  const isWhole =
    Number.isSafeInteger(value) || (typeof value === "string" && /^-?(?:0|[1-9]\d{0,19})$/.test(value));
  const integer = isWhole ? BigInt(value as number | string) : undefined;
  if (integer === undefined || integer < min || integer > max) throw invalidValue(name, value);
  return integer;
}

function invalidValue(name: string, value: unknown): DecodeError {
  // Objects are not printed, because they may be nested too deeply for JSON.stringify.
  const description = typeof value === "object" && value !== null ? "an object" : JSON.stringify(value);
  return new DecodeError(`invalid value for ${name}: ${(description ?? "").slice(0, 100)}`);
}
