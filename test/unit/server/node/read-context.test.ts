import assert from "node:assert/strict";
import fc from "fast-check";
import { decodeOwnReads, encodeReadContext } from "../../../../src/server/node/read-context.ts";

const nonces = fc.integer({ min: 0, max: 0xffff_ffff });
const contexts = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });

describe("ReadIndex context", () => {
  it("round-trips for the same nonce and is ignored for any other", () => {
    fc.assert(
      fc.property(nonces, nonces, contexts, (nonce, other, context) => {
        const states = [{ index: 9, context: encodeReadContext(nonce, context) }];
        assert.deepEqual(decodeOwnReads(nonce, states), [{ index: 9, context }]);
        if (other !== nonce) assert.deepEqual(decodeOwnReads(other, states), []);
      }),
    );
  });

  it("is decoded correctly at an offset within a larger buffer", () => {
    const buffer = Buffer.concat([Buffer.alloc(3, 0xff), encodeReadContext(5, 6)]);
    assert.deepEqual(decodeOwnReads(5, [{ index: 1, context: buffer.subarray(3) }]), [
      { index: 1, context: 6 },
    ]);
  });
  it("is ignored if it has the wrong length", () => {
    for (const length of [0, 3, 11, 13]) {
      assert.deepEqual(decodeOwnReads(0, [{ index: 1, context: new Uint8Array(length) }]), []);
    }
  });
});
