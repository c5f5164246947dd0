/**
 * Encodes and decodes the frames of the write-ahead log. Their checksums let recovery detect incomplete
 * writes and corruption.
 */

import { crc32 } from "../../../../lib/hash/crc32.ts";
import { sectorBytes, writeUint64 } from "./layout.ts";

// Byte layout of a frame (see also "Segment format" in ../../DESIGN.md). Numbers are little-endian. Frames
// start at multiples of 32 bytes, so the 32-byte header never crosses a disk sector boundary.
//
// - Offset 0: the fields of FrameHeader (bodyBytes u32, type u32, sequence u64, mask u32), then a zero u32.
// - Offset 24: CRC-32 of bytes 0 to 23, seeded with `segmentSeed` (segment.ts), then HEADER_MAGIC u32.
//
// Only a data frame continues after the header:
//
// - Offset 32: the body, padded with zeros so that the frame's size is a multiple of 32.
// - Last 8 bytes (the trailer): the CRC-32 that `chainOf` computes, then END_MAGIC u32.

/**
 * The types of frame in the write-ahead log. A frame is a checksummed block of bytes in a log file.
 *
 * - `data` holds log records, such as Raft entries.
 * - `marker` holds no records, and states that all earlier frames are durable.
 * - `end` is like `marker`, and also states that the log continues in the next file.
 */
export const frameType = { data: 1, marker: 2, end: 3 } as const;
export type FrameType = (typeof frameType)[keyof typeof frameType];

export const slotBytes = 32;
export const frameHeaderBytes = 32;
export const frameTrailerBytes = 8;

// The last byte of each magic number has several bits set, so a single bit flip cannot make it look like the
// zero of a torn write.
const HEADER_MAGIC = 0xd51c_a7e9;
const END_MAGIC = 0xb65e_93d3;

export interface FrameHeader {
  readonly type: FrameType;
  readonly bodyBytes: number;
  /**
   * The sequence number of this frame among the data frames of the write-ahead log. A marker frame, which
   * holds no data, repeats the number of the last data frame before it.
   */
  readonly sequence: number;
  /**
   * The XOR mask applied to each 32-bit word of the frame's body on disk, or 0 for none. Masking keeps zeros
   * in the data from looking like unwritten sectors.
   */
  readonly mask: number;
}

/**
 * Returns the size on disk of a write-ahead log data frame with a body of `bodyBytes` bytes, including its
 * header, padding and trailer.
 */
export function dataFrameBytes(bodyBytes: number): number {
  const bytes = frameHeaderBytes + bodyBytes + frameTrailerBytes;
  return Math.ceil(bytes / slotBytes) * slotBytes;
}

export function encodeFrameHeader(target: Buffer, at: number, header: FrameHeader, seed: number): void {
  target.writeUInt32LE(header.bodyBytes, at);
  target.writeUInt32LE(header.type, at + 4);
  writeUint64(target, at + 8, header.sequence);
  target.writeUInt32LE(header.mask, at + 16);
  target.writeUInt32LE(0, at + 20);
  target.writeUInt32LE(crc32(target, seed, at, at + 24), at + 24);
  target.writeUInt32LE(HEADER_MAGIC, at + 28);
}

/**
 * Encodes a write-ahead log frame without a body. Such a frame marks all earlier frames as durable (type 2),
 * or also marks the end of the segment file (type 3).
 */
export function encodeMarker(type: 2 | 3, sequence: number, seed: number): Buffer {
  const bytes = Buffer.alloc(frameHeaderBytes);
  encodeFrameHeader(bytes, 0, { type, bodyBytes: 0, sequence, mask: 0 }, seed);
  return bytes;
}

/**
 * Decodes the header of the write-ahead log frame at offset `at`. Returns undefined if the header is invalid,
 * for example because its checksum is wrong.
 */
export function decodeFrameHeader(source: Buffer, at: number, seed: number): FrameHeader | undefined {
  if (at + frameHeaderBytes > source.length) return undefined;
  if (source.readUInt32LE(at + 28) !== HEADER_MAGIC) return undefined;
  if (source.readUInt32LE(at + 24) !== crc32(source, seed, at, at + 24)) return undefined;
  const type = source.readUInt32LE(at + 4);
  const sequence = source.readUInt32LE(at + 8) + source.readUInt32LE(at + 12) * 0x1_0000_0000;
  if (type !== frameType.data && type !== frameType.marker && type !== frameType.end) return undefined;
  if (!Number.isSafeInteger(sequence)) return undefined;
  return { type, bodyBytes: source.readUInt32LE(at), sequence, mask: source.readUInt32LE(at + 16) };
}

/**
 * Completes a write-ahead log frame in place by writing its header and trailer. The `frame` buffer must
 * already hold the body, padded with zeros. The body is XOR-masked if it could be mistaken for unwritten
 * sectors.
 * @param position - The file offset at which the frame will be stored.
 * @returns The frame's checksum, which seeds the checksum of the next data frame.
 */
export function sealFrame(
  frame: Buffer,
  bodyBytes: number,
  sequence: number,
  position: number,
  chain: number,
  seed: number,
): number {
  const bodyEnd = frame.length - frameTrailerBytes;
  const mask = chooseMask(frame, position);
  if (mask !== 0) applyMask(frame, 0, frame.length, mask);
  encodeFrameHeader(frame, 0, { type: frameType.data, bodyBytes, sequence, mask }, seed);
  const next = chainOf(frame, 0, frame.length, chain);
  frame.writeUInt32LE(next, bodyEnd);
  frame.writeUInt32LE(END_MAGIC, bodyEnd + 4);
  return next;
}

/**
 * Returns the CRC-32 of the write-ahead log frame at offsets [start, end), excluding its trailer. The CRC is
 * seeded with `chain`, the previous data frame's checksum.
 */
export function chainOf(source: Buffer, start: number, end: number, chain: number): number {
  return crc32(source, chain, start, end - frameTrailerBytes);
}

/**
 * Returns whether the write-ahead log frame that ends at offset `end` has a valid trailer. The trailer must
 * hold the expected checksum (`chain`) and the magic number.
 */
export function isTrailer(source: Buffer, end: number, chain: number): boolean {
  return source.readUInt32LE(end - frameTrailerBytes) === chain && source.readUInt32LE(end - 4) === END_MAGIC;
}

/**
 * XORs the body and padding of a write-ahead log frame with a 32-bit mask, in place. The frame is at offsets
 * [start, end) of the buffer. Applying the same mask again restores the original bytes.
 */
export function applyMask(frame: Buffer, start: number, end: number, mask: number): void {
  const bytes = [mask & 0xff, (mask >>> 8) & 0xff, (mask >>> 16) & 0xff, mask >>> 24] as const;
  for (let i = start + frameHeaderBytes; i < end - frameTrailerBytes; i++)
    frame[i] = frame[i]! ^ bytes[i & 3]!;
}

/**
 * Chooses a value to XOR the body of a write-ahead log frame with, or 0 if none is needed.
 *
 * Crash recovery treats an all-zero disk sector inside a frame as a sign of a torn write. The XOR value
 * ensures that each sector between the frame's first and last has at least two bits set. A complete frame
 * then never looks torn, even if one bit flips.
 */
function chooseMask(frame: Buffer, position: number): number {
  const first = sectorBytes - (position % sectorBytes);
  const last = frame.length - sectorBytes;
  let isPlain = true;
  for (let at = first; at < last && isPlain; at += sectorBytes) {
    // Fast path: two non-zero words are enough, and nearly all data has them.
    if (frame.readUInt32LE(at + 252) !== 0 && frame.readUInt32LE(at + 256) !== 0) continue;
    isPlain = !isNearly(frame, at, 0);
  }
  if (isPlain) return 0;
  const excluded = new Set<number>([0]);
  for (let at = first; at < last; at += sectorBytes) {
    const word = nearlyConstant(frame, at);
    if (word !== undefined) excluded.add(word);
  }
  let mask = 0x9e37_79b9;
  while (excluded.has(mask)) mask = (mask + 0x9e37_79b9) >>> 0;
  return mask;
}

/**
 * Checks whether the disk sector at offset `at` consists of one repeated 32-bit word, allowing for one
 * flipped bit. Returns that word, or undefined if there is none.
 */
function nearlyConstant(frame: Buffer, at: number): number | undefined {
  for (const probe of [0, 4]) {
    const word = frame.readUInt32LE(at + probe);
    if (isNearly(frame, at, word)) return word;
  }
  return undefined;
}

function isNearly(frame: Buffer, at: number, word: number): boolean {
  let flips = 0;
  for (let i = at; i < at + sectorBytes; i += 4) {
    const difference = frame.readUInt32LE(i) ^ word;
    if (difference === 0) continue;
    // The word differs in more than one bit.
    if ((difference & (difference - 1)) !== 0) return false;
    if (++flips > 1) return false;
  }
  return true;
}
