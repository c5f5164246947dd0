import assert from "node:assert/strict";
import type { Duplex } from "node:stream";
import { frameFlag, frameType } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import {
  callOf,
  contentOf,
  dataFrame,
  frameOf,
  headerBlock,
  headersFrame,
  messageOf,
  requestFields,
  resetFrame,
} from "../frame-peer.ts";
import { assertServes, echoed, nothing, opened } from "./connection-fixture.ts";

describe("HTTP/2 HeaderFrames", () => {
  describe("rejects", () => {
    it("streams beyond concurrentStreamsMax until another stream closes", () => {
      const peer = opened({ config: defaultConfig({ concurrentStreamsMax: 3 }) });
      for (const id of [1, 3, 5]) assert.deepEqual(peer.send(callOf(id, "Stream", nothing)), []);
      assert.deepEqual(peer.send(callOf(7, "Echo", nothing)), ["RST_STREAM 7 REFUSED_STREAM"]);
      assert.deepEqual(peer.send(resetFrame(3)), []);
      assertServes(peer, 9);
      assertServes(peer, 11);
    });

    it("headers above the size limit, without closing the connection", () => {
      const peer = opened({ headerBytesMax: 1_000 });
      const large = headersFrame(1, requestFields("/t.T/Echo", "x", "y".repeat(1_000)));
      assert.deepEqual(peer.send(large), ["RST_STREAM 1 ENHANCE_YOUR_CALM"]);
      assertServes(peer, 3);
    });

    it("content types that only start with application/grpc, with status 415", () => {
      for (const type of ["application/grpc-web+proto", "application/grpcx"]) {
        const peer = opened({ onHttp1: (socket: Duplex) => void socket.destroy() });
        const fields = requestFields("/t.T/Echo").map((field) =>
          field === "application/grpc" ? type : field,
        );
        peer.socket.emit("data", headersFrame(1, fields, frameFlag.endStream));
        const [response] = peer.frames();
        const text = `invalid gRPC request content-type "${type}"`;
        assert.deepEqual(peer.fieldsOf(response!), [
          ":status",
          "415",
          "content-type",
          "application/grpc",
          "grpc-status",
          "3",
          "grpc-message",
          text,
        ]);
        assertServes(peer, 3);
      }
    });

    it("a malformed request, without closing the connection", () => {
      const peer = opened();
      assert.deepEqual(peer.send(headersFrame(1, [":method", "GET"], frameFlag.endStream)), [
        "RST_STREAM 1 PROTOCOL_ERROR",
      ]);
      assertServes(peer, 3);
    });
  });

  describe("a request", () => {
    const block = headerBlock(requestFields("/t.T/Echo"));
    const message = dataFrame(1, messageOf(nothing), frameFlag.endStream);

    it("may have padding and priority fields", () => {
      for (const padding of [0, 1, 255]) {
        const peer = opened();
        const [length, zeros] = [Buffer.from([padding]), Buffer.alloc(padding)];
        const flags = frameFlag.padded | frameFlag.priority | frameFlag.endHeaders;
        const priority = Buffer.from([0x80, 0, 0, 0, 15]);
        const headers = frameOf(frameType.headers, flags, 1, Buffer.concat([length, priority, block, zeros]));
        const content = Buffer.concat([length, messageOf(contentOf(10)), zeros]);
        const data = dataFrame(1, content, frameFlag.padded | frameFlag.endStream);
        assert.deepEqual(peer.send(headers, data), echoed(1, 15));
      }
    });

    it("may have its header block split over CONTINUATION frames at any offset", () => {
      for (let cut = 0; cut <= block.length; cut++) {
        const peer = opened();
        const parts = [
          frameOf(frameType.headers, 0, 1, block.subarray(0, cut)),
          frameOf(frameType.continuation, 0, 1, block.subarray(cut, cut + 3)),
          frameOf(frameType.continuation, frameFlag.endHeaders, 1, block.subarray(cut + 3)),
        ];
        assert.deepEqual(peer.send(...parts, message), echoed(1), `${cut}`);
      }
    });

    it("may have trailers only if they set END_STREAM and contain no invalid fields or pseudo-headers", () => {
      const trailers = (fields: string[], flags: number = frameFlag.endStream) =>
        headersFrame(1, fields, flags);
      const chat = callOf(1, "Chat", nothing, 0);
      const peer = opened();
      assert.deepEqual(peer.send(chat, trailers(["x", "y"])), [...echoed(1)]);
      for (const bad of [trailers([":path", "/"]), trailers(["x", "y"], 0), trailers(["X", "y"])]) {
        const other = opened();
        assert.deepEqual(other.send(chat, bad).at(-1), "RST_STREAM 1 PROTOCOL_ERROR");
        assertServes(other, 3);
      }
    });

    it("is reset if its body does not match its content-length", () => {
      const headers = (length: number, flags = 0) =>
        headersFrame(1, requestFields("/t.T/Never", "content-length", String(length)), flags);
      const { endStream } = frameFlag;
      assert.deepEqual(opened().send(headers(5), message), []);
      const wrong = [
        [headers(5, endStream)],
        [headers(6), message],
        [headers(4), dataFrame(1, contentOf(5))],
        [headers(5), dataFrame(1, contentOf(4), endStream)],
        [headers(5), dataFrame(1, contentOf(4)), headersFrame(1, ["x", "y"], endStream)],
      ];
      for (const frames of wrong) {
        const peer = opened();
        assert.deepEqual(peer.send(...frames), ["RST_STREAM 1 PROTOCOL_ERROR"]);
        assertServes(peer, 3);
      }
    });

    it("is reset if HEADERS or PRIORITY makes its stream depend on itself", () => {
      const flags = frameFlag.priority | frameFlag.endHeaders;
      const own = Buffer.from([0, 0, 0, 1, 0]);
      const peer = opened();
      assert.deepEqual(peer.send(frameOf(frameType.headers, flags, 1, Buffer.concat([own, block]))), [
        "RST_STREAM 1 PROTOCOL_ERROR",
      ]);
      peer.send(callOf(3, "Never", nothing));
      assert.deepEqual(peer.send(frameOf(frameType.priority, 0, 3, Buffer.from([0, 0, 0, 3, 0]))), [
        "RST_STREAM 3 PROTOCOL_ERROR",
      ]);
      assertServes(peer, 5);
    });
  });
});
