import assert from "node:assert/strict";
import { frameFlag } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { ClosedStreams } from "../../../../../../src/server/api/grpc/http2/stream-table.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import {
  callOf,
  contentOf,
  dataFrame,
  headersFrame,
  requestFields,
  resetFrame,
  windowUpdate,
} from "../frame-peer.ts";
import { assertServes, nothing, opened } from "./connection-fixture.ts";

describe("The HTTP/2 server", () => {
  describe("a frame on a stream that is not open", () => {
    it("is a STREAM_CLOSED stream error if it is DATA or HEADERS and follows the client's RST_STREAM", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing, 0), resetFrame(1));
      assert.deepEqual(peer.send(dataFrame(1, contentOf(10))), ["RST_STREAM 1 STREAM_CLOSED"]);
      assert.deepEqual(peer.send(headersFrame(1, ["x", "y"], frameFlag.endStream)), [
        "RST_STREAM 1 STREAM_CLOSED",
      ]);
      assertServes(peer, 3);
    });

    it("is a connection error if it is a DATA or HEADERS frame and both sides have already ended the stream", () => {
      for (const frame of [dataFrame(1, nothing), headersFrame(1, ["x", "y"], frameFlag.endStream)]) {
        const peer = opened();
        assertServes(peer, 1);
        assert.deepEqual(peer.send(frame), ["GOAWAY 1 STREAM_CLOSED"]);
        assert.equal(peer.isOver, true);
      }
    });

    it("is ignored if it is DATA or trailers and follows the server's RST_STREAM", () => {
      const peer = opened();
      const short = headersFrame(1, requestFields("/t.T/Echo", "content-length", "3"));
      assert.deepEqual(peer.send(short, dataFrame(1, contentOf(4))), ["RST_STREAM 1 PROTOCOL_ERROR"]);
      assert.deepEqual(peer.send(dataFrame(1, contentOf(10))), []);
      assert.deepEqual(peer.send(headersFrame(1, ["x", "y"], frameFlag.endStream)), []);
      assertServes(peer, 3);
    });

    it("is ignored if it is a DATA frame for a stream that the server refused, even after 1,000 refusals", () => {
      const peer = opened({ config: defaultConfig({ concurrentStreamsMax: 1 }) });
      peer.send(callOf(1, "Never", nothing));
      const ids = Array.from({ length: 1_000 }, (_, i) => 3 + 2 * i);
      const refused = ids.map((id) => `RST_STREAM ${id} REFUSED_STREAM`);
      assert.deepEqual(peer.send(...ids.map((id) => headersFrame(id, requestFields("/t.T/Echo")))), refused);
      assert.deepEqual(peer.send(...ids.map((id) => dataFrame(id, contentOf(10), frameFlag.endStream))), []);
      assert.equal(peer.isOver, false);
    });

    it("is a stream error if it is DATA and follows the client's END_STREAM while the response is still open", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing));
      assert.deepEqual(peer.send(dataFrame(1, nothing)), ["RST_STREAM 1 STREAM_CLOSED"]);
      assertServes(peer, 3);
    });

    it("is a connection error if it is DATA, RST_STREAM or WINDOW_UPDATE and the stream is idle", () => {
      for (const frame of [dataFrame(5, nothing), resetFrame(5), windowUpdate(5, 1), dataFrame(2, nothing)]) {
        const peer = opened();
        assertServes(peer, 3);
        assert.deepEqual(peer.send(frame), ["GOAWAY 3 PROTOCOL_ERROR"]);
      }
    });

    it("does not use up the connection's flow-control window if it is a DATA frame for a stream that was reset", () => {
      const peer = opened();
      peer.send(callOf(1, "Never", nothing, 0), resetFrame(1));
      const given = Array.from({ length: 600 }, () => peer.send(dataFrame(1, contentOf(16_384)))).flat();
      const credit = given
        .filter((name) => name.startsWith("WINDOW_UPDATE 0 "))
        .reduce((sum, name) => sum + Number(name.split(" ")[2]), 0);
      assert.ok(credit >= 600 * 16_384 - 4_194_304 / 2, `${credit}`);
      assertServes(peer, 3);
    });
  });
});

describe("The record of recently closed HTTP/2 streams", () => {
  it("returns how a stream was closed", () => {
    const closed = new ClosedStreams();
    closed.add(1, "ended");
    closed.add(5, "resetByUs");
    closed.add(3, "resetByPeer");
    assert.deepEqual(
      [1, 3, 5, 7, 2_147_483_647].map((id) => closed.find(id)),
      ["ended", "resetByPeer", "resetByUs", undefined, undefined],
    );
  });

  it("remembers only the last 256 streams", () => {
    const closed = new ClosedStreams();
    for (let i = 0; i < 1_000; i++) closed.add(1 + 2 * i, i % 2 === 0 ? "ended" : "resetByUs");
    for (let i = 0; i < 1_000; i++) {
      const expected = i % 2 === 0 ? "ended" : "resetByUs";
      assert.equal(closed.find(1 + 2 * i), i < 744 ? undefined : expected);
    }
  });

  it("returns undefined for any id while it is empty", () => {
    const closed = new ClosedStreams();
    for (const id of [0, 1, 3]) assert.equal(closed.find(id), undefined);
  });
});
