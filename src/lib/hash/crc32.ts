/**
 * The checksum that detects corruption in the write-ahead log, in snapshot files and in messages between
 * members.
 */

import * as zlib from "node:zlib";
import { createCrc, createTextCrc } from "./crc.ts";

/**
 * Minimum input size, in bytes, for computing a CRC-32 with Node's native zlib. For smaller inputs, a
 * JavaScript loop is faster than the native call.
 */
const NATIVE_BYTES_MIN = 256;

const POLYNOMIAL = 0xedb8_8320;
const crc32InJs = createCrc(POLYNOMIAL);

/** Returns the CRC-32 of a string with one character per byte, without the cost of a buffer and a native call. */
export const crc32OfText = createTextCrc(POLYNOMIAL);

/**
 * Returns the CRC-32 checksum (ISO 3309, as in zlib) of bytes [start, end). MetaStore uses CRC-32 rather than
 * CRC-32C because Node computes it natively and therefore faster. Both detect every burst error of up to 32
 * bits.
 */
export function crc32(bytes: Uint8Array, initial = 0, start = 0, end = bytes.length): number {
  if (end - start < NATIVE_BYTES_MIN) return crc32InJs(bytes, initial, start, end);
  return zlib.crc32(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end), initial);
}
