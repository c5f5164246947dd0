/** Constants and integer encoding that the formats of the write-ahead log and of snapshots share. */

import { DecodeError } from "../../../../lib/errors.ts";

/** Size of a disk sector in bytes. The log format assumes that a disk writes each sector atomically. */
export const sectorBytes = 512;

/** Writes a number below 2^53 as 8 bytes, little-endian. */
export function writeUint64(target: Buffer, at: number, value: number): void {
  target.writeUInt32LE(value >>> 0, at);
  target.writeUInt32LE(Math.floor(value / 0x1_0000_0000), at + 4);
}

/** Reads a number written by writeUint64. Throws DecodeError if it is not below 2^53. */
export function readUint64(source: Buffer, at: number): number {
  const high = source.readUInt32LE(at + 4);
  if (high > 0x1f_ffff)
    throw new DecodeError(`the 64-bit number at byte ${at} is too large: it must be below 2^53`);
  return high * 0x1_0000_0000 + source.readUInt32LE(at);
}
