/**
 * Converts decoded requests to the JSON that the audit log shows. Stored values are omitted, and the size of
 * a line is bounded.
 */

import { isUtf8 } from "node:buffer";
import { createHash } from "node:crypto";
import type { TxnRequest, TxnResponse } from "../../../codec/index.ts";
import { limits } from "../../../lib/limits.ts";

/**
 * Maximum size of the JSON description of a request in one audit log line, in bytes. The rest of the line is
 * at most 4 KiB.
 */
const REQUEST_BYTES_MAX = limits.auditLineBytesMax / 2;
/**
 * Maximum number of bytes of a key that the audit log shows. JSON escapes can make them six times as long.
 */
const KEY_BYTES_MAX = 512;
const TEXT_LENGTH_MAX = 256;
/**
 * Names of the request fields that the audit log omits because they can contain a password or the value of a key.
 * `union` is the field of a transaction's condition that holds the value to compare with.
 */
const SECRET_FIELDS: ReadonlySet<string> = new Set(["value", "union", "password", "hashedPassword"]);
const KEY_FIELDS: ReadonlySet<string> = new Set(["key", "rangeEnd", "prefix"]);

/** A decoded request as the audit log shows it. */
export interface RequestDescription {
  readonly json: unknown;
  /** True if fields of the request were left out to keep the audit log line within its size limit. */
  readonly isTruncated: boolean;
}

/**
 * Converts a decoded request to size-limited JSON for the audit log. Omits passwords, the values of keys, and fields
 * that are empty, zero or false.
 *
 * @param isNameKey - True if the request's `name` field is a byte string, as in Lock and Election requests.
 */
export function describeRequest(request: object, isNameKey = false): RequestDescription {
  let bytesLeft = REQUEST_BYTES_MAX;
  const convert = (value: unknown, field: string): unknown => {
    bytesLeft -= field.length + 8;
    if (typeof value !== "object" || value === null) {
      const shown = showScalar(value, KEY_FIELDS.has(field) || (isNameKey && field === "name"));
      bytesLeft -= Buffer.byteLength(JSON.stringify(shown));
      return bytesLeft < 0 ? undefined : shown;
    }
    const fields: [string, unknown][] = [];
    for (const [name, inner] of fieldsOf(value)) {
      const shown = bytesLeft < 0 ? undefined : convert(inner, name);
      if (shown === undefined) break;
      fields.push([name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), shown]);
    }
    return Array.isArray(value) ? fields.map(([, shown]) => shown) : Object.fromEntries(fields);
  };
  const json = convert(request, "");
  return { json, isTruncated: bytesLeft < 0 };
}

/**
 * Describes the operations of a transaction for the audit log, in groups that each fit in one log line. If
 * the transaction's response is given, only the branches that were taken are described. Otherwise both
 * branches are.
 */
export function* describeOperations(
  request: TxnRequest,
  response: TxnResponse | undefined,
): Generator<unknown[]> {
  let group: unknown[] = [];
  let groupBytes = 0;
  for (const operation of operationsOf(request, response)) {
    const { json } = describeRequest(operation);
    const bytes = Buffer.byteLength(JSON.stringify(json)) + 1;
    if (groupBytes + bytes > REQUEST_BYTES_MAX) {
      yield group;
      [group, groupBytes] = [[], 0];
    }
    group.push(json);
    groupBytes += bytes;
  }
  if (group.length > 0) yield group;
}

/** Truncates client-controlled text so that it cannot inflate an audit log line. */
export function clip(text: string): string {
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}...` : text;
}

function* operationsOf(
  { success, failure }: TxnRequest,
  response: TxnResponse | undefined,
): Generator<object> {
  const operations =
    response === undefined ? [...success, ...failure] : response.succeeded ? success : failure;
  for (const [i, operation] of operations.entries()) {
    const nested = response?.responses[i];
    if (operation.case === "txn")
      yield* operationsOf(operation.request, nested?.case === "txn" ? nested.response : undefined);
    else if (operation.case !== undefined) yield operation;
  }
}

/**
 * Yields the name and value of each request field that the audit log shows. For an operation inside a
 * transaction, yields a single pair, such as "put" and the Put request.
 */
function* fieldsOf(value: object): Generator<[string, unknown]> {
  if (Array.isArray(value)) for (const element of value) yield ["", element];
  else if ("case" in value && "request" in value) yield [String(value.case), value.request];
  else {
    for (const [name, inner] of Object.entries(value)) {
      const isDefault = Array.isArray(inner) ? inner.length === 0 : !inner;
      if (!isDefault && !SECRET_FIELDS.has(name)) yield [name, inner];
    }
  }
}

function showScalar(value: unknown, isKey: boolean): unknown {
  if (typeof value === "bigint") return value.toString();
  if (typeof value !== "string") return value ?? null;
  return isKey ? showKey(Buffer.from(value, "latin1")) : clip(value);
}

/**
 * Returns an unambiguous form of a key for the audit log: text, base64 if it is not UTF-8, or a prefix and a
 * digest if it is long.
 */
function showKey(key: Buffer): unknown {
  if (key.length <= KEY_BYTES_MAX)
    return isUtf8(key) ? key.toString("utf8") : { base64: key.toString("base64") };
  const sha256 = createHash("sha256").update(key).digest("hex");
  return { prefix: showKey(key.subarray(0, KEY_BYTES_MAX)), bytes: key.length, sha256 };
}
