/** Converts a protobuf message of Kubernetes to the JSON that the API server returns for it. */

import type { ByteString } from "../lib/text/byte-string.ts";
import {
  asBytes,
  asNumber,
  countField,
  DamagedValueError,
  fieldOf,
  readFields,
  type WireField,
} from "./wire.ts";

export type Json = null | boolean | number | string | readonly Json[] | JsonObject;
export type JsonObject = { readonly [name: string]: Json | undefined };

/** A field without a name is inlined in its parent. JSON leaves out a field marked `omit` if it is zero, false or empty. */
type FieldSchema = readonly [name: string, type: string, rule?: "list" | "map" | "omit"];
/** The fields of a message by number. */
export type MessageSchema = Readonly<Record<number, FieldSchema>>;
export type Schemas = ReadonlyMap<string, MessageSchema>;

/** The start of the name under which a field that the schema lacks lists its values. Its number follows. */
export const UNKNOWN_FIELD = "unknown field ";
/** Maximum nesting of a message or of JSON, so that recursion over an object cannot overflow the stack. */
const DEPTH_MAX = 128;

export const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

export function asText(value: WireField["value"] | undefined): string {
  const bytes = asBytes(value);
  if (!/[\x80-\xff]/.test(bytes)) return bytes;
  return utf8.decode(new Uint8Array(bytes.length).map((_, index) => bytes.charCodeAt(index)));
}

export function isJsonObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** @throws DamagedValueError */
export function parseJson(bytes: ByteString): Json {
  assertJsonWithinLimits(bytes);
  try {
    return JSON.parse(asText(bytes));
  } catch {
    throw new DamagedValueError("its JSON is invalid");
  }
}

/** Scans the text, because parsing a megabyte of brackets already takes tens of megabytes. */
function assertJsonWithinLimits(text: string): void {
  let depth = 0;
  let isInString = false;
  for (let index = 0; index < text.length; index++) {
    const character = text[index];
    if (character === "\\") index++;
    else if (character === '"') isInString = !isInString;
    else if (isInString) continue;
    else if (character === "[" || character === "{") assertWithinLimits(depth++);
    else if (character === "]" || character === "}") depth--;
    else if (character === ",") countField();
  }
}

function assertWithinLimits(depth: number): void {
  countField();
  assertDepth(depth);
}

/** @throws DamagedValueError */
export function assertDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new DamagedValueError(`it is nested more than ${DEPTH_MAX} levels deep`);
}

function decodeTime(message: ByteString, hasMicroseconds: boolean): Json {
  if (message === "") return null;
  const date = new Date(asNumber(fieldOf(message, 1)) * 1000);
  if (Number.isNaN(date.getTime())) throw new DamagedValueError("a time is out of range");
  const microseconds = String(Math.trunc(asNumber(fieldOf(message, 2)) / 1000)).padStart(6, "0");
  return date.toISOString().replace(".000", hasMicroseconds ? `.${microseconds}` : "");
}

function decodeValue(
  schemas: Schemas,
  type: string,
  value: WireField["value"] | undefined,
  depth: number,
): Json {
  if (type === "bool") return asNumber(value) !== 0;
  if (type === "int32" || type === "int64") return asNumber(value);
  const bytes = asBytes(value);
  switch (type) {
    case "string":
      return asText(bytes);
    case "bytes":
      return btoa(bytes);
    // The remaining cases are the Go types that have their own method MarshalJSON.
    case "meta.v1.Time":
    case "meta.v1.MicroTime":
      return decodeTime(bytes, type === "meta.v1.MicroTime");
    case "api.resource.Quantity":
      return asText(fieldOf(bytes, 1));
    case "util.intstr.IntOrString":
      return asNumber(fieldOf(bytes, 1)) === 0 ? asNumber(fieldOf(bytes, 2)) : asText(fieldOf(bytes, 3));
    case "meta.v1.FieldsV1":
    case "pkg.runtime.RawExtension": {
      const raw = asBytes(fieldOf(bytes, 1));
      return raw === "" ? null : parseJson(raw);
    }
    default: {
      const schema = schemas.get(type) ?? {};
      const object = decodeMessage(schemas, schema, bytes, depth + 1);
      const isInlinedList = schema[1]?.[0] === "" && schema[1][2] === "list";
      return isInlinedList ? (object[""] ?? []) : object;
    }
  }
}

/** Leaves out the fields that would be null. @throws DamagedValueError */
export function decodeMessage(
  schemas: Schemas,
  schema: MessageSchema,
  message: ByteString,
  depth = 0,
): JsonObject {
  assertWithinLimits(depth);
  const valuesByNumber = new Map<number, WireField["value"][]>();
  for (const { number, value } of readFields(message)) {
    const values = valuesByNumber.get(number) ?? [];
    values.push(value);
    valuesByNumber.set(number, values);
  }
  const object: Record<string, Json> = {};
  for (const [number, values] of valuesByNumber) {
    const field = schema[number];
    if (field === undefined) {
      object[UNKNOWN_FIELD + number] = values.map((value) =>
        typeof value === "bigint" ? Number(value) : btoa(value),
      );
      continue;
    }
    const [name, type, rule] = field;
    const decode = (value: WireField["value"] | undefined) => decodeValue(schemas, type, value, depth);
    if (rule === "list") {
      object[name] = values.map(decode);
    } else if (rule === "map") {
      const entries = values
        .map(asBytes)
        .map((entry) => [asText(fieldOf(entry, 1)), decode(fieldOf(entry, 2))]);
      object[name] = Object.fromEntries(entries);
    } else {
      const json = decode(values.at(-1));
      if (name === "") Object.assign(object, json);
      else if (rule === "omit" ? json : json !== null) object[name] = json;
    }
  }
  return object;
}
