/** Formats the requests that `metastore wal dump` prints. */

import { toLine } from "./output/escape.ts";

/** Maximum number of bytes of a value that `wal dump` prints in its text output. */
const VALUE_BYTES_MAX = 64;

/** The fields that etcd's JSON gateway encodes in base64. */
const bytesFields = new Set(["key", "range_end", "value"]);

/**
 * Formats a request in the format of etcd's JSON gateway as one line of `name=value` pairs. Keys and values
 * are decoded from base64, and long values are truncated.
 */
export function requestText(request: object): string {
  return Object.entries(request)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${fieldText(name, value)}`)
    .join(" ");
}

function fieldText(name: string, value: unknown): string {
  if (Array.isArray(value)) return `[${value.map((item) => fieldText(name, item)).join(" ")}]`;
  if (typeof value === "object" && value !== null) return `{${requestText(value)}}`;
  const bytes = Buffer.from(String(value), bytesFields.has(name) ? "base64" : "utf8");
  const isCut = name === "value" && bytes.length > VALUE_BYTES_MAX;
  const text = toLine(isCut ? bytes.subarray(0, VALUE_BYTES_MAX) : bytes);
  const quoted = /^[^ "=[\]{}]+$/.test(text) ? text : `"${text.replaceAll('"', '\\"')}"`;
  return isCut ? `${quoted}...(${bytes.length} bytes)` : quoted;
}
