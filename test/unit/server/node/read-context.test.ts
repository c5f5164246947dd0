import assert from "node:assert/strict";
import * as fc from "fast-check";
import { decodeOwnReads, encodeReadContext } from "../../../../src/server/node/read-index.ts";

const nonces = fc.integer({ min: 0, max: 0xffff_ffff });
const contexts = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });

describe("The context bytes that identify a Raft ReadIndex request", () => {
  it("are decoded only if they carry the random id of the process that decodes them", async () => {
    await fc.assert(
      fc.property(nonces, nonces, contexts, (nonce, other, context) => {
        const states = [{ index: 9, context: encodeReadContext(nonce, context) }];
        assert.deepEqual(decodeOwnReads(nonce, states), [{ index: 9, context }]);
        if (other !== nonce) assert.deepEqual(decodeOwnReads(other, states), []);
      }),
    );
  });

  it("are decoded correctly if they start at an offset within a larger buffer", () => {
    const buffer = Buffer.concat([Buffer.alloc(3, 0xff), encodeReadContext(5, 6)]);
    assert.deepEqual(decodeOwnReads(5, [{ index: 1, context: buffer.subarray(3) }]), [
      { index: 1, context: 6 },
    ]);
  });
  it("are ignored if they have the wrong length", () => {
    for (const length of [0, 3, 11, 13]) {
      assert.deepEqual(decodeOwnReads(0, [{ index: 1, context: new Uint8Array(length) }]), []);
    }
  });
});
