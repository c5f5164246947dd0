import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { Crc } from "../../../../src/lib/hash/crc.ts";
import { crc32 } from "../../../../src/lib/hash/crc32.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { crc32c } from "../../../../src/server/util/crc32c.ts";

/** A bit-by-bit reference implementation. */
function slowCrc(bytes: Uint8Array, polynomial: number): number {
  let crc = 0xffff_ffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
  }
  return ~crc >>> 0;
}

const counting = Buffer.from(Array.from({ length: 32 }, (_, i) => i));
const checksums: [name: string, crc: Crc, polynomial: number, known: [Buffer, number][]][] = [
  ["CRC-32", crc32, 0xedb8_8320, [[Buffer.from("123456789"), 0xcbf4_3926]]],
  [
    "CRC-32C",
    crc32c,
    0x82f6_3b78,
    // RFC 3720, appendix B.4.
    [
      [Buffer.from("123456789"), 0xe306_9283],
      [Buffer.alloc(32), 0x8a91_36aa],
      [Buffer.alloc(32, 0xff), 0x62a8_ab43],
      [counting, 0x46dd_794e],
    ],
  ],
];

for (const [name, crc, polynomial, known] of checksums) {
  describe(name, () => {
    it("computes the published CRC checksums of standard test inputs, and leaves the checksum unchanged for empty input", () => {
      for (const [bytes, expected] of known) assert.equal(crc(bytes), expected);
      assert.equal(crc(Buffer.alloc(0)), 0);
      assert.equal(crc(Buffer.alloc(0), 7), 7);
    });

    it("computes the same checksum as a simple bit-by-bit CRC implementation, for whole buffers and for parts of them", async () => {
      await fc.assert(
        fc.property(fc.uint8Array({ maxLength: 800, size: "max" }), fc.nat(800), (bytes, at) => {
          const cut = Math.min(at, bytes.length);
          const expected = slowCrc(bytes, polynomial);
          assert.equal(crc(bytes), expected);
          assert.equal(crc(bytes.subarray(cut), crc(bytes.subarray(0, cut))), expected);
          assert.equal(crc(bytes, 0, cut), slowCrc(bytes.subarray(cut), polynomial));
          assert.equal(crc(bytes, 0, 0, cut), slowCrc(bytes.subarray(0, cut), polynomial));
          assert.equal(crc(bytes, crc(bytes, 0, 0, cut), cut), expected);
        }),
      );
    });

    it("computes the same checksum as the bit-by-bit implementation for long inputs at any alignment", () => {
      const prng = createPrng(1);
      const bytes = Uint8Array.from({ length: 200_000 }, () => prng.below(256));
      for (const length of [8_191, 8_192, 8_193, 65_535, 65_536, 65_537, 73_728, 20_001, 199_000]) {
        for (const start of [0, 1, 13]) {
          const expected = slowCrc(bytes.subarray(0, start + length), polynomial);
          const actual = crc(bytes, crc(bytes, 0, 0, start), start, start + length);
          assert.equal(actual, expected, `${length} bytes at ${start}`);
        }
      }
    });
  });
}
