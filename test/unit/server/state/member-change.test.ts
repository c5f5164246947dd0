import assert from "node:assert/strict";
import * as fc from "fast-check";
import { confChangeType } from "../../../../src/server/raft/index.ts";
import {
  decodeForwardedChange,
  decodeMemberChange,
  encodeMemberChange,
  encodePeerUrls,
} from "../../../../src/server/state/member-change.ts";

describe("MemberChange codec", () => {
  it("decodes any encoded membership change back to the original value", async () => {
    await fc.assert(
      fc.property(
        fc.record({
          id: fc.record({
            proposer: fc.bigInt({ min: 0n, max: 0xffff_ffff_ffff_ffffn }),
            incarnationId: fc.nat(),
            sequence: fc.maxSafeNat(),
          }),
          peerUrls: fc.array(fc.string({ unit: "grapheme" }), { maxLength: 4 }),
          isPromotion: fc.boolean(),
          learnersMax: fc.nat(),
          isPendingVoter: fc.boolean(),
        }),
        (change) => assert.deepEqual(decodeMemberChange(encodeMemberChange(change)), structuredClone(change)),
      ),
    );
  });

  it("sets the command id to zero in the log entry that adds one of the cluster's initial members", () => {
    assert.deepEqual(decodeMemberChange(encodePeerUrls(["http://a:1", "https://ü:2"])), {
      id: { proposer: 0n, incarnationId: 0, sequence: 0 },
      peerUrls: ["http://a:1", "https://ü:2"],
      isPromotion: false,
      learnersMax: 0,
      isPendingVoter: false,
    });
  });

  it("rejects an unknown field", () => {
    assert.throws(() => decodeMemberChange(Buffer.from([0x40, 1])), /unknown field 8/);
  });

  it("rejects a forwarded change with a reserved member id or without peer URLs", () => {
    const { addNode, updateNode, removeNode } = confChangeType;
    const urls = encodePeerUrls(["http://a:1"]);
    const none = encodePeerUrls([]);
    assert.deepEqual(decodeForwardedChange({ type: addNode, nodeId: 5n, context: urls }).peerUrls, [
      "http://a:1",
    ]);
    assert.deepEqual(decodeForwardedChange({ type: removeNode, nodeId: 5n, context: none }).peerUrls, []);
    for (const type of [addNode, updateNode]) {
      assert.throws(() => decodeForwardedChange({ type, nodeId: 5n, context: none }), /without peer URLs/);
    }
    assert.throws(
      () => decodeForwardedChange({ type: addNode, nodeId: 0n, context: urls }),
      /reserved member id/,
    );
  });
});
