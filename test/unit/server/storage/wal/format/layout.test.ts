import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DecodeError } from "../../../../../../src/lib/errors.ts";
import { readUint64, writeUint64 } from "../../../../../../src/server/storage/wal/format/layout.ts";

describe("writeUint64 and readUint64", () => {
  it("round-trip every non-negative safe integer in little-endian order", async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), fc.nat(9), (value, at) => {
        const bytes = Buffer.alloc(20);
        writeUint64(bytes, at, value);
        assert.equal(readUint64(bytes, at), value);
        assert.equal(bytes.readBigUInt64LE(at), BigInt(value));
      }),
    );
  });

  it("reject values of 2^53 and above when reading", () => {
    const bytes = Buffer.alloc(8);
    for (const value of [2n ** 53n, 2n ** 63n, 2n ** 64n - 1n]) {
      bytes.writeBigUInt64LE(value);
      assert.throws(() => readUint64(bytes, 0), DecodeError);
    }
  });
});
