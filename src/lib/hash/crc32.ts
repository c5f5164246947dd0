/**
 * The checksum that detects corruption in the write-ahead log, in snapshot files and in messages between
 * members.
 */

import * as zlib from "node:zlib";
import { createCrc } from "./crc.ts";

/**
 * Minimum input size for the native implementation, in bytes. For smaller inputs, the native call costs more
 * than the JavaScript loop.
 */
const NATIVE_BYTES_MIN = 256;

const crc32InJs = createCrc(0xedb8_8320);

/**
 * Returns the CRC-32 (ISO 3309, as in zlib) of bytes [start, end). It protects MetaStore's WAL, files and
 * frames. Like CRC-32C, it detects every burst error of up to 32 bits, but Node computes it natively, in a
 * third of the time for a WAL frame.
 */
export function crc32(bytes: Uint8Array, initial = 0, start = 0, end = bytes.length): number {
  if (end - start < NATIVE_BYTES_MIN) return crc32InJs(bytes, initial, start, end);
  return zlib.crc32(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end), initial);
}
