/**
 * Writes keys and values as JSON text, directly from their byte strings. For a long range, that is several times faster than
 * building the records of json-records.ts and serializing them.
 */

import type { KeyValue } from "../../../client/index.ts";
import { type ByteString, toBase64, toUtf8IfValid } from "../../../lib/bytes.ts";
import { escapeJsonControls } from "../../../lib/escape-controls.ts";
import { hexId } from "../../../lib/text/format.ts";

/** A key with its value and revisions, as the server sends it. */
export type KeyMessage = KeyValue["message"];

/** Matches anything but the printable ASCII characters that stand for themselves in a JSON string. */
const needsEncoding = /[^\x20\x21\x23-\x5b\x5d-\x7e]/;

export interface JsonStyle {
  /** If true, the characters that a terminal interprets are escaped too. */
  readonly escapesControls: boolean;
}

/** Returns bytes as a JSON string, or undefined if they are not valid UTF-8. */
export function jsonString(bytes: ByteString, { escapesControls }: JsonStyle): string | undefined {
  if (!needsEncoding.test(bytes)) return `"${bytes}"`;
  const text = toUtf8IfValid(bytes);
  if (text === undefined) return undefined;
  return escapesControls ? escapeJsonControls(JSON.stringify(text)) : JSON.stringify(text);
}

/** Returns `"NAME":"text"`, or `"NAMEB64":"base64"` if the bytes are not valid UTF-8. */
export function jsonField(name: string, bytes: ByteString, style: JsonStyle): string {
  const text = jsonString(bytes, style);
  return text === undefined ? `"${name}B64":"${toBase64(bytes)}"` : `"${name}":${text}`;
}

/** Returns the fields that `toPutRecord` gives a key, without the braces. A Kubernetes Secret has its value. */
export function putFields(kv: KeyMessage, style: JsonStyle & { readonly isKeysOnly?: boolean }): string {
  const key = jsonField("key", kv.key, style);
  const value = style.isKeysOnly ? "" : `,${jsonField("value", kv.value, style)}`;
  const lease = kv.lease === 0n ? "0" : hexId(kv.lease);
  return `"type":"put",${key}${value},"createRevision":${kv.createRevision},"modRevision":${kv.modRevision},"version":${kv.version},"lease":"${lease}"`;
}
