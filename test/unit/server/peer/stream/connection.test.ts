import assert from "node:assert/strict";
import { crc32 } from "../../../../../src/lib/hash/crc32.ts";
import { peerLimits } from "../../../../../src/server/peer/limits.ts";
import { decodeFrame, encodeFrame } from "../../../../../src/server/peer/stream/frame.ts";
import { PeerFrameReader } from "../../../../../src/server/peer/stream/frame-reader.ts";
import { type Message, messageType } from "../../../../../src/server/raft/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { missing } from "../../../../support/harness/facilities.ts";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import { skipIf } from "../../../../support/harness/skip.ts";
import { message, PeerFixture, rawStream, type TestMember } from "../peer-fixture.ts";

const noBounds = { messagesPerFrameMax: 100, entriesPerFrameMax: 100 };
const frameOf = (...messages: Message[]): Buffer => encodeFrame({ messages, ping: 0, pong: 0 });

describe("An incoming connection from another member", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  /** Starts member 1 with a peer 2 that it cannot reach. The tests act as peer 2 over raw connections. */
  async function listener(limits: Record<string, number> = {}): Promise<TestMember> {
    const member = await fixture.member(1n, { limits });
    member.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    member.network.start(member.handler);
    return member;
  }

  it("responds to pings, and acknowledges data while a large frame is still arriving", async () => {
    const member = await listener();
    const stream = await rawStream(member, 2n);
    stream.socket.write(encodeFrame({ messages: [], ping: 41, pong: 0 }));
    await until(() => stream.received.length > 0, "the pong");
    const pongs: number[] = [];
    new PeerFrameReader(1_000, (payload) => pongs.push(decodeFrame(payload, noBounds).pong)).push(
      stream.received,
    );
    assert.equal(pongs.at(-1), 41);
    stream.received = Buffer.alloc(0);
    const long = frameOf(
      message(messageType.app, 2n, 1n, {
        entries: [{ term: 1, index: 1, type: 0, data: Buffer.alloc(500_000) }],
      }),
    );
    stream.socket.write(long.subarray(0, 400_000));
    await until(() => stream.received.length > 0, "the acknowledgement");
    stream.socket.write(long.subarray(400_000));
    await until(() => member.handler.messages.length === 1, "the message");
  });

  it("is closed if the peer violates the protocol, and violations are counted and logged at a limited rate", async () => {
    const member = await listener();
    const hugeHeader = Buffer.alloc(8);
    hugeHeader.writeUInt32LE(0x7fff_ffff);
    const corrupt = Buffer.from(frameOf(message(messageType.vote, 2n, 1n)));
    corrupt[corrupt.length - 1]! ^= 1;
    const violations = [
      ["garbage", Buffer.from("GET / HTTP/1.1\r\nHost: x\r\n\r\n")],
      ["a huge declared length", hugeHeader],
      ["a wrong checksum", corrupt],
      ["invalid protobuf", encodeGarbage()],
      ["for another member", frameOf(message(messageType.vote, 2n, 9n))],
      ["from another member", frameOf(message(messageType.appResp, 9n, 1n))],
      ["a snapshot", frameOf(message(messageType.snap, 2n, 1n))],
    ] as const;
    for (const [i, [what, bytes]] of violations.entries()) {
      const stream = await rawStream(member, 2n);
      stream.socket.write(bytes);
      await until(() => stream.isClosed, what);
      assert.equal(member.metrics.of(2n).receiveFailures.value, i + 1, what);
    }
    assert.equal(member.handler.messages.length, 0);
    const lines = member.log.lines.filter(({ message: text }) =>
      text.startsWith("closed a peer stream after"),
    );
    assert.equal(lines.length, 1, "violations must be logged at a limited rate");
    assert.equal(lines[0]?.fields["peer"], "2");
  });

  it("delivers the frames before corrupt data and none after it", async () => {
    const member = await listener();
    const stream = await rawStream(member, 2n);
    const good = frameOf(message(messageType.heartbeat, 2n, 1n, { commit: 4 }));
    stream.socket.write(Buffer.concat([good, Buffer.alloc(20, 255), good]));
    await until(() => stream.isClosed, "closed");
    assert.equal(member.handler.messages.length, 1);
  });

  it("accepts proposals, read index requests and leadership transfers that the peer forwards for a third member", async () => {
    const member = await listener();
    const stream = await rawStream(member, 2n);
    const types = [messageType.prop, messageType.readIndex, messageType.transferLeader];
    stream.socket.write(frameOf(...types.map((type) => message(type, 9n, 1n))));
    await until(() => member.handler.messages.length === 3, "all three");
  });

  it("replaces an older stream of the same channel (urgent or bulk) from the same peer", async () => {
    const member = await listener();
    const older = await rawStream(member, 2n);
    const bulk = await rawStream(member, 2n, "bulk");
    const newer = await rawStream(member, 2n);
    await until(() => older.isClosed, "the older stream is closed");
    newer.socket.write(frameOf(message(messageType.vote, 2n, 1n)));
    bulk.socket.write(frameOf(message(messageType.app, 2n, 1n)));
    await until(() => member.handler.messages.length === 2, "messages on both");
  });

  it("is closed after four to five seconds without data", async () => {
    const clock = new SimClock();
    const member = await fixture.member(1n, { clock, limits: peerLimits });
    member.network.setPeers([{ id: 2n, peerUrls: ["http://127.0.0.1:1"] }]);
    member.network.start(member.handler);
    const stream = await rawStream(member, 2n);
    try {
      clock.advance(4_000);
      stream.socket.write(frameOf(message(messageType.vote, 2n, 1n)));
      await until(() => member.handler.messages.length === 1, "a message after 4 s of silence");
      clock.advance(5_000);
      await until(() => stream.isClosed, "closed after 5 s of silence");
    } finally {
      // The member's shutdown waits for a timer.
      const closing = member.network.close();
      clock.advance(1_000);
      await closing;
    }
  });

  it("uses bounded memory if the peer floods it with pings and never reads the replies", async function () {
    skipIf(this, missing.memoryUsage);
    const member = await listener({ linkHeartbeatMs: 5_000 });
    const stream = await rawStream(member, 2n);
    stream.socket.pause();
    const pings = Buffer.concat(
      Array.from({ length: 20_000 }, (_, i) => encodeFrame({ messages: [], ping: i + 1, pong: 0 })),
    );
    const before = process.memoryUsage().rss;
    for (let i = 0; i < 15; i++) {
      stream.socket.write(pings);
      await settleIo();
    }
    assert.ok(process.memoryUsage().rss - before < 80_000_000);
    assert.ok(!stream.isClosed);
    stream.socket.destroy();
  });

  it("tolerates frames that arrive byte by byte, and peers that disconnect in mid-frame", async () => {
    const member = await listener();
    const frame = frameOf(message(messageType.vote, 2n, 1n));
    for (let length = 0; length < frame.length; length += 3) {
      const stream = await rawStream(member, 2n);
      stream.socket.write(frame.subarray(0, length));
      stream.socket.resetAndDestroy();
    }
    const stream = await rawStream(member, 2n);
    for (const byte of frame) {
      stream.socket.write(Buffer.from([byte]));
      await settleIo(2);
    }
    await until(() => member.handler.messages.length === 1, "the message");
    assert.equal(member.metrics.of(2n).receiveFailures.value, 0);
  });

  it("drops RPC responses beyond callQueueBytesMax for a peer that does not read", async () => {
    const member = await listener({ linkHeartbeatMs: 60_000, callQueueBytesMax: 1_000_000 });
    const stream = await rawStream(member, 2n);
    stream.socket.pause();
    let executed = 0;
    member.handler.onCall = async () => {
      executed++;
      return Buffer.alloc(1_000_000);
    };
    for (let id = 1; id <= 60; id++) {
      const call = { id, method: "ask", body: Buffer.alloc(0), error: "" };
      stream.socket.write(encodeFrame({ messages: [], ping: 0, pong: 0, call }));
    }
    await until(() => executed === 60, "all calls are executed");
    assert.ok(member.metrics.of(2n).sentBytes.value < 30_000_000);
    stream.socket.destroy();
  });

  it("closes when the peer is removed from the cluster", async () => {
    const member = await listener();
    const stream = await rawStream(member, 2n);
    member.removedIds.add(2n);
    member.network.setPeers([]);
    await until(() => stream.isClosed, "closed");
  });
});

/**
 * Returns a frame with a valid checksum whose payload is malformed, because the ping varint is unterminated.
 */
function encodeGarbage(): Buffer {
  const frame = Buffer.from(encodeFrame({ messages: [], ping: 300, pong: 0 }));
  frame.fill(0xff, 9);
  frame.writeUInt32LE(crc32(frame, 0, 8), 4);
  return frame;
}
