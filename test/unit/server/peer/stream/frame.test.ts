import assert from "node:assert/strict";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { crc32 } from "../../../../../src/lib/hash/crc32.ts";
import { decodeFrame, encodeFrame, FRAME_HEADER_BYTES } from "../../../../../src/server/peer/stream/frame.ts";
import { messageType } from "../../../../../src/server/raft/index.ts";
import { referenceCodec } from "../../../codec/reference.ts";
import { message } from "../peer-fixture.ts";

const bounds = { messagesPerFrameMax: 10, entriesPerFrameMax: 10 };
const payloadOf = (frame: Buffer): Buffer => frame.subarray(FRAME_HEADER_BYTES);

describe("Peer frame encoding", () => {
  it("writes and reads every field as earlier builds did", () => {
    const confState = {
      voters: [2n ** 64n - 1n],
      learners: [2n],
      votersOutgoing: [3n],
      learnersNext: [4n],
      autoLeave: true,
    };
    const full = {
      type: 3,
      to: 1n,
      from: 2n,
      term: 3,
      logTerm: 4,
      index: 5,
      entries: [{ term: 6, index: 7, type: 1, data: Buffer.from("d") }],
      commit: 8,
      reject: true,
      rejectHint: 9,
      readTerm: 4,
      context: Buffer.from("c"),
      hardState: undefined,
      snapshot: { metadata: { confState, index: 10, term: 11 }, data: Buffer.from("s") },
      responses: [],
    } as const;
    const call = { id: 12, method: "m", body: Buffer.from("b"), error: "e" };
    const frame = { messages: [full], ping: 13, pong: 14, call };
    const bytes = Buffer.from(
      "5900000086f660c40a460803100118022003280430053a0908011006180722016440084a220a0173121d0a170a0affff" +
        "ffffffffffffff011201021a01032201042801100a180b500158096201636804100d180e220b080c12016d1a0162220165",
      "hex",
    );
    assert.deepEqual(encodeFrame(frame), bytes);
    assert.deepEqual(decodeFrame(payloadOf(bytes), bounds), frame);
  });

  it("starts each frame with the payload's length and checksum", () => {
    const frame = encodeFrame({ messages: [message(messageType.heartbeat, 1n, 2n)], ping: 3, pong: 0 });
    assert.equal(frame.readUInt32LE(0), frame.length - FRAME_HEADER_BYTES);
    assert.equal(frame.readUInt32LE(4), crc32(payloadOf(frame)));
  });

  it("round-trips a frame's ping number, pong number and Raft messages, keeping the messages in order", () => {
    const messages = [1, 2, 3].map((commit) => message(messageType.heartbeat, 1n, 2n, { commit }));
    const frame = encodeFrame({ messages, ping: 2 ** 40, pong: 7 });
    assert.deepEqual(decodeFrame(payloadOf(frame), bounds), { messages, ping: 2 ** 40, pong: 7 });
    const read = referenceCodec("metastorepb.PeerFrame").decode(payloadOf(frame)) as { messages: unknown[] };
    assert.equal(read.messages.length, 3);
  });

  it("rejects a frame with too many Raft messages (messagesPerFrameMax) or log entries (entriesPerFrameMax)", () => {
    const entry = { term: 1, index: 1, type: 0, data: Buffer.alloc(0) } as const;
    const app = message(messageType.app, 1n, 2n, { entries: [entry, entry, entry, entry, entry, entry] });
    const many = encodeFrame({
      messages: new Array(11).fill(message(messageType.vote, 1n, 2n)),
      ping: 0,
      pong: 0,
    });
    assert.throws(() => decodeFrame(payloadOf(many), bounds), /too many Raft messages/);
    // The entry limit applies to all messages of the frame together.
    const full = encodeFrame({ messages: [app, app], ping: 0, pong: 0 });
    assert.throws(() => decodeFrame(payloadOf(full), bounds), /too many Raft log entries/);
    assert.equal(decodeFrame(payloadOf(full), { ...bounds, entriesPerFrameMax: 12 }).messages.length, 2);
  });

  it("skips unknown fields, and rejects a corrupt payload with DecodeError", () => {
    assert.deepEqual(decodeFrame(Buffer.from("2a03010203", "hex"), bounds), {
      messages: [],
      ping: 0,
      pong: 0,
    });
    assert.throws(() => decodeFrame(Buffer.from("0aff01", "hex"), bounds), DecodeError);
  });

  it("does not overwrite an earlier frame when encoding later frames", () => {
    const first = encodeFrame({ messages: [message(messageType.vote, 1n, 2n)], ping: 0, pong: 0 });
    const copy = Buffer.from(first);
    for (let i = 0; i < 2_000; i++)
      encodeFrame({ messages: [message(messageType.vote, 3n, 4n)], ping: i, pong: 0 });
    assert.ok(first.equals(copy));
  });
});
