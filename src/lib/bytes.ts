/** Converts byte strings to and from text and buffers. What needs no `Buffer` is in `text/byte-string.ts`, which also runs in a browser. */

import { isUtf8 } from "node:buffer";
import type { ByteString } from "./text/byte-string.ts";

export {
  type ByteString,
  compare,
  EMPTY,
  isEveryKey,
  keyAfter,
  OPEN_END,
  prefixBelow,
  prefixEnd,
} from "./text/byte-string.ts";

/** Returns the UTF-8 encoding of `text`. */
export function fromUtf8(text: string): ByteString {
  return Buffer.from(text, "utf8").toString("latin1") as ByteString;
}

/** Decodes a byte string as UTF-8 text. Invalid sequences become U+FFFD. */
export function toUtf8(bytes: ByteString): string {
  return Buffer.from(bytes, "latin1").toString("utf8");
}

const nonAscii = /[\x80-\xff]/;

/** Decodes a byte string as UTF-8 text, or returns undefined if it is not valid UTF-8. */
export function toUtf8IfValid(bytes: ByteString): string | undefined {
  if (!nonAscii.test(bytes)) return bytes;
  const buffer = toBytes(bytes);
  return isUtf8(buffer) ? buffer.toString() : undefined;
}

export function toBase64(bytes: ByteString): string {
  return btoa(bytes);
}

export function fromBytes(bytes: Uint8Array): ByteString {
  return asBuffer(bytes).toString("latin1") as ByteString;
}

/**
 * Returns bytes [start, end) of a buffer as a string with one character per byte. The result equals that of
 * `buffer.toString("latin1", start, end)`.
 */
export function sliceOf(buffer: Buffer, start: number, end: number): ByteString {
  return (buffer as Buffer & { latin1Slice(start: number, end: number): string }).latin1Slice(
    start,
    end,
  ) as ByteString;
}

/**
 * Copies a byte string into a buffer at `offset`. The buffer must be large enough. This calls Node's
 * undocumented `latin1Write` method directly instead of `Buffer.write`.
 */
export function writeInto(buffer: Buffer, bytes: ByteString, offset: number): void {
  (buffer as Buffer & { latin1Write(text: string, offset: number, length: number): number }).latin1Write(
    bytes,
    offset,
    bytes.length,
  );
}

export function toBytes(bytes: ByteString): Buffer {
  return Buffer.from(bytes, "latin1");
}

/** Returns a Buffer that shares its memory with `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
