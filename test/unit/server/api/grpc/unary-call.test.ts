import assert from "node:assert/strict";
import { limits } from "../../../../../src/lib/limits.ts";
import { frameFlag } from "../../../../../src/server/api/grpc/http2/frames.ts";
import { contentOf, dataFrame, type FramePeer, headersFrame, requestFields } from "./frame-peer.ts";
import { assertServes, nothing, opened } from "./http2/connection-fixture.ts";

describe("A unary call that is rejected before its request has arrived", () => {
  const piece = dataFrame(1, contentOf(16_384));
  /** More than the stream's flow-control window. */
  const pieceCount = 32;
  let peer: FramePeer;

  beforeEach(() => {
    peer = opened({ messageBytesMax: pieceCount * 16_384 });
    assert.deepEqual(peer.send(headersFrame(1, requestFields("/t.T/Denied"))), ["HEADERS 1 END"]);
  });

  function uploadUpToLimit(): void {
    const names = Array.from({ length: pieceCount }, () => peer.send(piece)).flat();
    assert.deepEqual(new Set(names), new Set(["WINDOW_UPDATE 1 131072"]));
  }

  it("is not reset if the client finishes a request within the size limit", () => {
    uploadUpToLimit();
    assert.deepEqual(peer.send(dataFrame(1, nothing, frameFlag.endStream)), []);
    peer.clock.advance(limits.rejectedUploadMsMax);
    assertServes(peer, 3);
  });

  it("is reset once the request exceeds the size limit", () => {
    uploadUpToLimit();
    assert.deepEqual(peer.send(piece), ["RST_STREAM 1 NO_ERROR"]);
    assertServes(peer, 3);
  });

  it("is reset after rejectedUploadMsMax, even if the client keeps sending", () => {
    peer.clock.advance(limits.rejectedUploadMsMax - 1);
    assert.deepEqual(peer.send(piece), []);
    peer.clock.advance(1);
    assert.deepEqual(peer.read(), ["RST_STREAM 1 NO_ERROR"]);
  });
});
