import assert from "node:assert/strict";
import * as fc from "fast-check";
import { MessageReader, type MessageSink } from "../../../../../src/server/api/grpc/message-reader.ts";
import { contentOf, messageOf, uint32 } from "./frame-peer.ts";

const BYTES_MAX = 10_000;

/** Records each delivered message both as a copy and as the original view. */
class Sink implements MessageSink {
  messageBytesMax = 0;
  mayDeliver = (): boolean => true;
  readonly copies: Buffer[] = [];
  readonly views: Buffer[] = [];
  readonly compressed: boolean[] = [];
  readonly oversized: number[] = [];
  overBudget = 0;
  keptBytes = 0;
  keptBytesHighest = 0;
  keptBytesMax = Number.POSITIVE_INFINITY;
  onMessage: () => void = () => {};

  onRequestMessage(message: Buffer, isCompressed: boolean): void {
    this.copies.push(Buffer.from(message));
    this.views.push(message);
    this.compressed.push(isCompressed);
    this.onMessage();
  }

  rejectOversized(bytes: number): void {
    this.oversized.push(bytes);
  }

  rejectOverBudget(): void {
    this.overBudget++;
  }

  tryResizeBuffer(bytes: number): boolean {
    this.keptBytes = bytes;
    this.keptBytesHighest = Math.max(this.keptBytesHighest, this.keptBytes);
    return this.keptBytes <= this.keptBytesMax;
  }
}

const createReader = (): { sink: Sink; reader: MessageReader } => {
  const sink = new Sink();
  return { sink, reader: new MessageReader(Object.assign(sink, { messageBytesMax: BYTES_MAX })) };
};
const push = (reader: MessageReader, bytes: Buffer) => reader.push(bytes, 0, bytes.length);

const lengths = fc.array(fc.oneof(fc.nat(20), fc.nat(600), fc.nat(BYTES_MAX)), { maxLength: 15 });
const chunkLengths = fc.array(fc.oneof(fc.integer({ min: 1, max: 8 }), fc.integer({ min: 1, max: 5_000 })), {
  minLength: 1,
  maxLength: 15,
});

/** Returns messages of the given lengths, each with different content. */
const messagesOf = (lengths: readonly number[]): Buffer[] =>
  lengths.map((length, i) => contentOf(length + i).subarray(i));

function* chunksOf(messages: readonly Buffer[], chunkLengths: readonly number[]): Generator<Buffer> {
  const bytes = Buffer.concat(messages.map(messageOf));
  for (let at = 0, i = 0; at < bytes.length; i++) {
    const end = at + chunkLengths[i % chunkLengths.length]!;
    yield bytes.subarray(at, end);
    at = end;
  }
}

describe("gRPC MessageReader", () => {
  it("delivers the same messages intact however the incoming bytes are split into chunks", async () => {
    await fc.assert(
      fc.property(lengths, chunkLengths, (lengths, chunkLengths) => {
        const { sink, reader } = createReader();
        const messages = messagesOf(lengths);
        let pushed = 0;
        for (const chunk of chunksOf(messages, chunkLengths)) {
          // Embed the chunk in a larger buffer, as a frame's payload is.
          const source = Buffer.concat([Buffer.alloc(3, 0xff), chunk, Buffer.alloc(2, 0xff)]);
          reader.push(source, 3, 3 + chunk.length);
          pushed += chunk.length;
          const delivered = sink.copies.reduce((sum, { length }) => sum + 5 + length, 0);
          assert.equal(reader.waitingBytes, pushed - delivered);
        }
        assert.deepEqual(sink.copies, messages);
        assert.deepEqual(sink.views, messages);
        assert.equal(sink.keptBytes, 0);
        assert.equal(reader.waitingBytes, 0);
      }),
      { numRuns: 300 },
    );
  });

  it("delivers nothing while paused, and everything in order after resuming", async () => {
    const pauses = fc.array(fc.boolean(), { minLength: 1, maxLength: 10 });
    await fc.assert(
      fc.property(lengths, chunkLengths, pauses, pauses, (lengths, chunkLengths, inside, outside) => {
        const { sink, reader } = createReader();
        const messages = messagesOf(lengths);
        sink.onMessage = () => {
          assert.equal(reader.isPaused, false);
          reader.isPaused = inside[sink.copies.length % inside.length]!;
        };
        let step = 0;
        for (const chunk of chunksOf(messages, chunkLengths)) {
          const before = sink.copies.length;
          const wasPaused = reader.isPaused;
          push(reader, Buffer.from(chunk));
          if (wasPaused) assert.equal(sink.copies.length, before);
          if (outside[step++ % outside.length]) reader.resume();
        }
        while (reader.isPaused) reader.resume();
        assert.deepEqual(sink.views, messages);
        assert.deepEqual(sink.copies, messages);
        assert.equal(sink.keptBytes, 0);
      }),
      { numRuns: 300 },
    );
  });

  it("can be paused and resumed while it delivers a message", () => {
    const { sink, reader } = createReader();
    sink.onMessage = () => {
      reader.isPaused = true;
      reader.resume();
    };
    const messages = messagesOf([1, 0, 300, 2]);
    const bytes = Buffer.concat(messages.map(messageOf));
    push(reader, bytes.subarray(0, 100));
    push(reader, bytes.subarray(100));
    assert.deepEqual(sink.views, messages);
  });

  it("accepts a message at the size limit, and stops at the prefix of a larger one", () => {
    const { sink, reader } = createReader();
    push(reader, messageOf(contentOf(BYTES_MAX)));
    push(reader, Buffer.concat([Buffer.from([0]), uint32(BYTES_MAX + 1), messageOf(contentOf(1))]));
    push(reader, messageOf(contentOf(2)));
    assert.deepEqual(sink.oversized, [BYTES_MAX + 1]);
    assert.equal(sink.copies.length, 1);
    assert.equal(sink.keptBytes, 0);
  });

  it("rejects an oversized message whose prefix arrives byte by byte", () => {
    const { sink, reader } = createReader();
    for (const byte of [0, 0xff, 0xff, 0xff, 0xff, 1, 2]) push(reader, Buffer.from([byte]));
    assert.deepEqual(sink.oversized, [4_294_967_295]);
    assert.equal(sink.keptBytes, 0);
  });

  it("allocates for the bytes received, not for the declared length (CVE-2024-37168, GHSA-7v5v-9h63-cj86)", () => {
    const { sink, reader } = createReader();
    push(reader, Buffer.concat([Buffer.from([0]), uint32(BYTES_MAX), contentOf(95)]));
    assert.ok(sink.keptBytes <= 256);
    for (let arrived = 100; arrived < BYTES_MAX - 100; arrived += 100) {
      push(reader, contentOf(100));
      assert.ok(sink.keptBytes <= Math.max(256, 2 * (arrived + 100)), `${sink.keptBytes} for ${arrived}`);
    }
    assert.ok(sink.keptBytesHighest <= BYTES_MAX + 5);
  });

  it("stops if a partial message exceeds the memory budget", () => {
    const { sink, reader } = createReader();
    sink.keptBytesMax = 1_000;
    push(reader, messageOf(contentOf(2_000)).subarray(0, 900));
    assert.deepEqual(sink.oversized, []);
    push(reader, contentOf(200));
    assert.deepEqual([sink.overBudget, sink.oversized], [1, []]);
    assert.equal(sink.keptBytes, 0);
    push(reader, messageOf(contentOf(1)));
    assert.deepEqual(sink.copies, []);
  });

  it("reports the compressed flag of each message", () => {
    const { sink, reader } = createReader();
    push(reader, Buffer.from([1, 0, 0, 0, 1, 9, 0, 0, 0, 0, 0]));
    assert.deepEqual(sink.compressed, [true, false]);
  });

  it("delivers no further message and releases its buffer if the message handler calls stop()", () => {
    const { sink, reader } = createReader();
    push(reader, messageOf(contentOf(50)).subarray(0, 20));
    assert.ok(sink.keptBytes > 0);
    sink.onMessage = () => reader.stop();
    push(reader, Buffer.concat([messageOf(contentOf(50)).subarray(20), messageOf(contentOf(3))]));
    push(reader, messageOf(contentOf(4)));
    assert.deepEqual(sink.views, [contentOf(50)]);
    assert.equal(sink.keptBytes, 0);
    assert.equal(reader.waitingBytes, 0);
  });
});
