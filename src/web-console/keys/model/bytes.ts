/**
 * Keys and values in the browser. Both are byte strings: JavaScript strings with one byte per character, which
 * compare in the store's key order with `<` and work as Map keys.
 */

import type { JsonKey, JsonValue } from "../../../lib/api/rest-types.ts";

/** Bytes stored in a string, one byte per character. */
export type Bytes = string;

/** Number of bytes passed to one call of `String.fromCharCode`, whose number of arguments is limited. */
const CHUNK_BYTES = 8192;
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function fromArray(array: Uint8Array): Bytes {
  let bytes = "";
  for (let at = 0; at < array.length; at += CHUNK_BYTES) {
    bytes += Reflect.apply(String.fromCharCode, undefined, array.subarray(at, at + CHUNK_BYTES));
  }
  return bytes;
}

export function toArray(bytes: Bytes): Uint8Array<ArrayBuffer> {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export function encodeUtf8(text: string): Bytes {
  // The encoder is slow for the many short keys of a large change set.
  return /^[ -~]*$/.test(text) ? text : fromArray(new TextEncoder().encode(text));
}

/** Decodes UTF-8 and keeps a byte order mark. Returns undefined if the bytes are not valid UTF-8. */
export function decodeUtf8(bytes: Bytes): string | undefined {
  try {
    return strictDecoder.decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

/** Returns the bytes of a key in a document of the REST API. */
export function keyOf({ key, keyB64 }: JsonKey): Bytes {
  return keyB64 === undefined ? encodeUtf8(key ?? "") : atob(keyB64);
}

export function valueIn({ value, valueB64 }: JsonValue): Bytes {
  return keyOf(valueB64 === undefined ? { key: value ?? "" } : { keyB64: valueB64 });
}

/** Returns the two hexadecimal digits of a single byte. */
export function hexOf(byte: Bytes): string {
  return byte.charCodeAt(0).toString(16).padStart(2, "0");
}

export function percentEncode(bytes: Bytes): string {
  return bytes.replace(/[^\w.~/-]/g, (byte) => `%${hexOf(byte)}`);
}

/** Decodes a value of a URL's query, in which "+" stands for a space. */
export function percentDecode(text: string): Bytes {
  return encodeUtf8(text.replaceAll("+", " ")).replace(/%([\da-f]{2})/gi, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  );
}
