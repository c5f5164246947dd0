/**
 * The CRC-32C checksum, for hashes and file formats that must match etcd's. MetaStore's write-ahead log uses
 * a different checksum (crc32.ts).
 *
 * Node has no native CRC-32C, and table lookups are slow, so long inputs are first shortened by "folding". A
 * CRC is the remainder of a polynomial division, and does not change if a multiple of the divisor is added to
 * the data. x^209 + x^144 + x^54 + x^39 + x^14 + 1 is such a multiple, and so is its 64th power, in which
 * every exponent counts 64-bit words. A word can therefore be removed by XORing it into the words that are
 * 65, 155, 170, 195 and 209 positions later. Only the last 209 words are left for the tables.
 */

import { type Crc, createCrc } from "../../lib/hash/crc.ts";

const crc32cByTable = createCrc(0x82f6_3b78);

const WORD_BYTES = 8;
/** Number of 64-bit words to which a block of input is shortened before its CRC is computed with table lookups. */
const REMAINDER_WORDS = 209;
/** Minimum input size, in bytes, for the fast CRC algorithm (folding). Shorter inputs use only table lookups. */
const FOLD_BYTES_MIN = 8_192;
const FOLD_BYTES_MAX = 65_536;

/** CRC-32C (Castagnoli), which etcd's API uses for its hashes (Maintenance.HashKV). */
export const crc32c = createFoldingCrc();

/**
 * Creates the CRC-32C function. Its buffers are in a closure so that they stay constants after bundling, which lets
 * V8 run its main loop twice as fast.
 */
function createFoldingCrc(): Crc {
  // The block that is being folded is preceded by `REMAINDER_WORDS` words that are always zero.
  const words = new BigInt64Array(REMAINDER_WORDS + FOLD_BYTES_MAX / WORD_BYTES);
  const block = Buffer.from(words.buffer, REMAINDER_WORDS * WORD_BYTES);
  const remainder = new BigInt64Array(REMAINDER_WORDS);
  const remainderBytes = new Uint8Array(remainder.buffer);

  /** Shortens the first `count` words of `block` to a `remainder` that has the same CRC (see the file comment). */
  const fold = (count: number): void => {
    // Because of the leading zeros, the words that remain start at index `count`.
    for (let i = REMAINDER_WORDS; i < count; i++) {
      words[i]! ^= words[i - 65]! ^ words[i - 155]! ^ words[i - 170]! ^ words[i - 195]! ^ words[i - 209]!;
    }
    // The remaining words are not removed, so they must not be XORed into each other.
    remainder.set(words.subarray(count, count + REMAINDER_WORDS));
    words.fill(0n, count, count + REMAINDER_WORDS);
    for (let j = 0, i = count; j < REMAINDER_WORDS; j++, i++) {
      remainder[j]! ^= words[i - 65]! ^ words[i - 155]! ^ words[i - 170]! ^ words[i - 195]! ^ words[i - 209]!;
    }
  };

  return (bytes, initial = 0, start = 0, end = bytes.length) => {
    let crc = initial;
    let at = start;
    while (end - at >= FOLD_BYTES_MIN) {
      const count = Math.min(end - at, FOLD_BYTES_MAX) >>> 3;
      block.set(bytes.subarray(at, at + count * WORD_BYTES));
      // Move the CRC's state into the data. The tables then start from zero, which they expect inverted.
      block.writeInt32LE(block.readInt32LE(0) ^ ~crc, 0);
      fold(count);
      crc = crc32cByTable(remainderBytes, 0xffff_ffff);
      at += count * WORD_BYTES;
    }
    return crc32cByTable(bytes, crc, at, end);
  };
}
