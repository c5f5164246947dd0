import { EMPTY, fromBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { enumValues, type FieldRow, messageFields } from "./api-schema.generated.ts";

/**
 * A message of the API, in the dialect of etcd's gateway: fields by their names in proto/, 64-bit numbers as text, bytes in base64,
 * enums by name. What is asked for may also have names in camel case and numbers as such; unknown fields are passed over.
 */
type JsonObject = Readonly<Record<string, unknown>>;

const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;
/** A transaction in a transaction takes two levels. */
const DEPTH_MAX = 2 * limits.txnDepthMax + 2;

/**
 * The bytes of a message of that type. Throws DecodeError for a value that its field cannot have, and where the lists in it have
 * more than `entriesMax` entries together.
 */
export function fromJson(
  type: string,
  json: unknown,
  entriesMax: number = limits.httpGatewayRequestEntriesMax,
): Buffer {
  const budget = { entries: entriesMax, entriesMax };
  return encoder((writer: Writer, value: unknown) => writeMessage(writer, type, value, budget, 0))(json);
}

/** Undefined for one that holds more than `messagesMax` others. Throws DecodeError for malformed bytes. */
export function toJson(
  type: string,
  bytes: Uint8Array,
  messagesMax = Number.POSITIVE_INFINITY,
): JsonObject | undefined {
  const budget = { messages: messagesMax };
  const message = decoder((reader) => readMessage(reader, type, budget))(bytes);
  return budget.messages < 0 ? undefined : message;
}

/** How many messages may still be read; below zero the rest is passed over. */
interface Budget {
  messages: number;
}

/** How many entries lists may still have. Any number of messages can only be in lists. */
interface ListBudget {
  readonly entriesMax: number;
  entries: number;
}

/** Writers begin at the end. */
function writeMessage(writer: Writer, type: string, json: unknown, budget: ListBudget, depth: number): void {
  if (depth > DEPTH_MAX) throw new DecodeError(`messages are nested deeper than ${DEPTH_MAX} levels`);
  if (typeof json !== "object" || json === null || Array.isArray(json)) throw unfit(type, json);
  const fields = fieldsOf(type);
  let isOneofSet = false;
  for (let i = fields.length - 1; i >= 0; i--) {
    const field = fields[i] as FieldRow;
    const [, name, , kind] = field;
    const value = fieldIn(json as JsonObject, name);
    if (value === undefined) continue;
    // Decoders take the last one: a read would be served as the write beside it.
    if (kind === "oneof" && isOneofSet)
      throw new DecodeError(`${name} and another field are given, of which there can be one`);
    isOneofSet ||= kind === "oneof";
    if (kind !== "list") {
      writeField(writer, field, value, budget, depth);
      continue;
    }
    if (!Array.isArray(value)) throw unfit(name, value);
    budget.entries -= value.length;
    if (budget.entries < 0)
      throw new DecodeError(`the lists of a request have more than ${budget.entriesMax} entries together`);
    // Each with its own tag, which decoders take for packed lists too.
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
  // A list has its zeros, and of a oneof it matters which is there.
  const isPresent = kind !== undefined;
  switch (type) {
    case "bytes": {
      const bytes = bytesOf(name, value);
      if (isPresent || bytes !== EMPTY) writer.presentBytes(delimited, bytes);
      return;
    }
    case "string":
      // Half of a character has no bytes.
      if (typeof value !== "string" || !value.isWellFormed()) throw unfit(name, value);
      if (isPresent || value !== "") writer.presentText(delimited, value);
      return;
    case "bool":
      if (typeof value !== "boolean") throw unfit(name, value);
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
  // Every object has a "constructor", which is no name of an enum's.
  const known = typeof value === "string" && Object.hasOwn(names, value) ? names[value] : undefined;
  const integer = known === undefined ? integerOf(name, value, -INT64_MAX - 1n, INT64_MAX) : BigInt(known);
  if (isPresent || integer !== 0n) writer.presentBigInt64(varint, integer);
}

function readMessage(reader: Reader, type: string, budget: Budget): JsonObject {
  const message: Record<string, unknown> = {};
  const fields = fieldsOf(type);
  while (reader.hasMore) {
    const tag = reader.tag();
    const field = fields.find(([number]) => number === tag >>> 3);
    if (field === undefined || budget.messages < 0) {
      reader.skip(tag);
      continue;
    }
    const [, name, fieldType, kind] = field;
    if (kind !== "list") {
      message[name] = readValue(reader, fieldType, budget);
      continue;
    }
    message[name] ??= [];
    const list = message[name] as unknown[];
    if (fieldType in enumValues && (tag & 7) === 2)
      reader.packed(list, (inner) => readValue(inner, fieldType, budget));
    else list.push(readValue(reader, fieldType, budget));
  }
  return message;
}

export function readValue(
  reader: Reader,
  type: string,
  budget: Budget = { messages: Number.POSITIVE_INFINITY },
): unknown {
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
    budget.messages--;
    return reader.message((inner) => readMessage(inner, type, budget));
  }
  const number = reader.int32();
  const known = Object.entries(enumValues[type] ?? {}).find(([, value]) => value === number);
  return known?.[0] ?? number;
}

export function fieldsOf(type: string): readonly FieldRow[] {
  return messageFields[type] ?? [];
}

const camelCaseNames = new Map<string, string>();

/** `range_end` as rangeEnd. Worked out once: it is asked for with each field of each message. */
function camelCase(name: string): string {
  let known = camelCaseNames.get(name);
  if (known === undefined) {
    known = name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
    camelCaseNames.set(name, known);
  }
  return known;
}

/** A field may have either of its names, not both. */
function fieldIn(json: JsonObject, name: string): unknown {
  const other = camelCase(name);
  const value = json[name] ?? undefined;
  const otherValue = other === name ? undefined : (json[other] ?? undefined);
  if (value !== undefined && otherValue !== undefined) throw new DecodeError(`duplicate field "${other}"`);
  return value ?? otherValue;
}

/** Base64, in either alphabet, in lines too; Node would leave out what does not belong there, and name another key. */
function bytesOf(name: string, value: unknown) {
  const text = typeof value === "string" ? value.replace(/[\r\n]+/g, "") : undefined;
  if (text === undefined || !/^(?:[A-Za-z\d+/]*|[\w-]*)={0,2}$/.test(text)) throw unfit(name, value);
  const isWhole = text.endsWith("=") ? text.length % 4 === 0 : text.length % 4 !== 1;
  if (!isWhole) throw unfit(name, value);
  return fromBytes(Buffer.from(text, "base64"));
}

function integerOf(name: string, value: unknown, min: bigint, max: bigint): bigint {
  const isWhole =
    Number.isSafeInteger(value) || (typeof value === "string" && /^-?(?:0|[1-9]\d{0,19})$/.test(value));
  const integer = isWhole ? BigInt(value as number | string) : undefined;
  if (integer === undefined || integer < min || integer > max) throw unfit(name, value);
  return integer;
}

function unfit(name: string, value: unknown): DecodeError {
  // An object may be nested so deeply that it cannot be shown.
  const shown = typeof value === "object" && value !== null ? "an object" : JSON.stringify(value);
  return new DecodeError(`invalid value for ${name}: ${(shown ?? "").slice(0, 100)}`);
}
