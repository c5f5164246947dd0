import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Reader, Writer } from "../../../../../src/codec/index.ts";
import { AssertionError } from "../../../../../src/lib/assert.ts";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { peerLimits } from "../../../../../src/server/peer/limits.ts";
import { decodeFrame, encodeFrame, FRAME_HEADER_BYTES } from "../../../../../src/server/peer/stream/frame.ts";
import {
  readPeerMessage,
  writePeerMessage,
} from "../../../../../src/server/peer/stream/peer-messages.generated.ts";
import { isPeerMessageType, messageBytes } from "../../../../../src/server/peer/stream/raft-messages.ts";
import {
  type ConfState,
  type Entry,
  type EntryType,
  emptyConfState,
  type Message,
  type MessageType,
  messageType,
} from "../../../../../src/server/raft/index.ts";
import { referenceCodec, type WireObject } from "../../../codec/reference.ts";
import { message } from "../peer-fixture.ts";

const uint64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const id = fc.bigInt({ min: 1n, max: 2n ** 64n - 1n });
const position = fc.maxSafeNat();
const bytes = fc.uint8Array({ maxLength: 200 }).map((each) => Buffer.from(each));
const plain = { noNullPrototype: true } as const;

const entries: fc.Arbitrary<Entry> = fc.record(
  {
    term: position,
    index: position,
    type: fc.integer({ min: 0, max: 2 }) as fc.Arbitrary<EntryType>,
    data: bytes,
  },
  plain,
);
const ids = fc.array(id, { maxLength: 4 });
const confStates: fc.Arbitrary<ConfState> = fc.record(
  { voters: ids, learners: ids, votersOutgoing: ids, learnersNext: ids, autoLeave: fc.boolean() },
  plain,
);
const peerTypes = Object.values(messageType).filter((type) => isPeerMessageType(type));
const localTypes = Object.values(messageType).filter((type) => !isPeerMessageType(type));

const messages: fc.Arbitrary<Message> = fc.record(
  {
    type: fc.constantFrom(...peerTypes),
    to: uint64,
    from: uint64,
    term: position,
    logTerm: position,
    index: position,
    entries: fc.array(entries, { maxLength: 5 }),
    commit: position,
    reject: fc.boolean(),
    rejectHint: position,
    readTerm: position,
    context: bytes,
    hardState: fc.constant(undefined),
    snapshot: fc.option(
      fc.record(
        {
          metadata: fc.record({ confState: confStates, index: position, term: position }, plain),
          data: bytes,
        },
        plain,
      ),
      { nil: undefined },
    ),
    responses: fc.constant([]),
  },
  plain,
);

const writer = new Writer();

function encode(each: Message): Buffer {
  writer.begin();
  writePeerMessage(writer, each);
  return writer.finish();
}

function decode(encoded: Uint8Array, entriesMax = 1_000): Message {
  return readPeerMessage(new Reader(encoded, { budgets: { entries: entriesMax, memberIds: 100 } }));
}

const reference = referenceCodec("metastorepb.PeerMessage");

function wireOf(each: Message): WireObject {
  const texts = (list: readonly bigint[]): string[] => list.map(String);
  const state = each.snapshot?.metadata.confState;
  return {
    type: each.type,
    to: String(each.to),
    from: String(each.from),
    term: String(each.term),
    log_term: String(each.logTerm),
    index: String(each.index),
    entries: each.entries.map((entry) => ({
      type: entry.type,
      term: String(entry.term),
      index: String(entry.index),
      data: Buffer.from(entry.data),
    })),
    commit: String(each.commit),
    snapshot:
      each.snapshot === undefined || state === undefined
        ? null
        : {
            data: Buffer.from(each.snapshot.data),
            metadata: {
              conf_state: {
                voters: texts(state.voters),
                learners: texts(state.learners),
                voters_outgoing: texts(state.votersOutgoing),
                learners_next: texts(state.learnersNext),
                auto_leave: state.autoLeave,
              },
              index: String(each.snapshot.metadata.index),
              term: String(each.snapshot.metadata.term),
            },
          },
    reject: each.reject,
    reject_hint: String(each.rejectHint),
    read_term: String(each.readTerm),
    context: Buffer.from(each.context),
  };
}

describe("Peer message codec", () => {
  it("round-trips random Raft messages of the types that can be sent to another member", async () => {
    await fc.assert(
      fc.property(messages, (each) => {
        assert.deepEqual(decode(encode(each)), each);
      }),
      { numRuns: 300 },
    );
  });

  it("interoperates with a reference encoder for proto/peer.proto", async () => {
    await fc.assert(
      fc.property(messages, (each) => {
        assert.deepEqual(reference.decode(encode(each)), wireOf(each));
        assert.deepEqual(decode(reference.encode(wireOf(each))), each);
      }),
      { numRuns: 200 },
    );
  });

  it("allows the 14 Raft message types that are sent between members, and rejects the 10 that stay within a member", () => {
    assert.equal(peerTypes.length, 14);
    assert.equal(localTypes.length, 10);
    for (const type of localTypes) {
      assert.throws(() => encode(message(type, 1n, 2n)), AssertionError);
      assert.throws(() => decode(reference.encode({ type, to: "2", from: "1" })), DecodeError);
    }
    assert.throws(() => decode(reference.encode({ type: 99 })), DecodeError);
    assert.throws(() => decode(Buffer.alloc(0)), DecodeError);
  });

  it("omits a Raft message's hardState and responses fields, which are used only within a member", () => {
    const inner = message(messageType.heartbeat, 1n, 2n);
    const encoded = encode({ ...inner, hardState: { term: 1, vote: 2n, commit: 3 }, responses: [inner] });
    assert.deepEqual(decode(encoded), inner);
  });

  it("skips unknown fields", () => {
    const each = message(messageType.app, 1n, 2n, { index: 5 });
    const newer = Buffer.concat([encode(each), Buffer.from("78057a0301020382010100", "hex")]);
    assert.deepEqual(decode(newer), each);
  });

  it("rejects terms and indexes of 2^53 or more, and entries of an unknown type", () => {
    const tooLarge = String(2n ** 53n);
    for (const field of ["term", "log_term", "index", "commit", "reject_hint"]) {
      assert.throws(
        () => decode(reference.encode({ type: messageType.app, [field]: tooLarge })),
        DecodeError,
      );
    }
    for (const entry of [{ term: tooLarge }, { index: tooLarge }, { type: 3 }, { type: 4_294_967_295 }]) {
      assert.throws(
        () => decode(reference.encode({ type: messageType.app, entries: [entry] })),
        DecodeError,
        JSON.stringify(entry),
      );
    }
  });

  it("rejects a message with more entries than the limit", () => {
    const each = message(messageType.app, 1n, 2n, {
      entries: Array.from({ length: 4 }, (_, i) => ({ term: 1, index: i, type: 0, data: Buffer.alloc(0) })),
    });
    assert.equal(decode(encode(each), 4).entries.length, 4);
    assert.throws(() => decode(encode(each), 3), /too many Raft log entries/);
  });

  it("rejects a snapshot that lists more than 10,000 members", () => {
    const named = (count: number): Message => {
      const ids = Array.from({ length: count }, (_, i) => BigInt(i + 1));
      const confState = {
        ...emptyConfState,
        voters: ids.slice(count / 2),
        learners: ids.slice(0, count / 2),
      };
      const metadata = { index: 9, term: 2, confState };
      return message(messageType.snap, 1n, 2n, { snapshot: { metadata, data: Buffer.alloc(0) } });
    };
    const payloadOf = (count: number): Buffer =>
      encodeFrame({ messages: [named(count)], ping: 0, pong: 0 }).subarray(FRAME_HEADER_BYTES);
    const [accepted] = decodeFrame(payloadOf(10_000), peerLimits).messages;
    assert.equal(accepted?.snapshot?.metadata.confState.voters.length, 5_000);
    assert.throws(() => decodeFrame(payloadOf(10_002), peerLimits), {
      name: "DecodeError",
      message: /too many members/,
    });
    // Protobuf keeps only the last of several snapshot fields, but all of them are decoded and so count
    // towards the limit.
    const bytes = encode(named(60));
    assert.equal(decode(bytes).snapshot?.metadata.confState.voters.length, 30);
    assert.throws(() => decode(Buffer.concat([bytes, bytes])), /too many members/);
  });

  it("decodes entry data without copying it", () => {
    const each = message(messageType.app, 1n, 2n, {
      entries: [{ term: 1, index: 2, type: 0, data: Buffer.from("data") }],
    });
    const encoded = encode(each);
    const data = decode(encoded).entries[0]!.data;
    assert.equal(data.buffer, encoded.buffer);
  });

  it("throws no error other than DecodeError on corrupt input", async () => {
    await fc.assert(
      fc.property(messages, fc.nat(), fc.integer({ min: 0, max: 255 }), (each, at, byte) => {
        const encoded = Buffer.from(encode(each));
        if (encoded.length > 0) encoded[at % encoded.length] = byte;
        for (const corrupt of [encoded, encoded.subarray(0, at % (encoded.length + 1))]) {
          try {
            decode(corrupt);
          } catch (error) {
            if (!(error instanceof DecodeError)) throw error;
          }
        }
      }),
      { numRuns: 500 },
    );
  });

  it("estimates the encoded size of a message without a snapshot closely enough to limit a send queue", async () => {
    await fc.assert(
      fc.property(messages, (each) => {
        if (each.snapshot !== undefined) return;
        const { length } = encode(each);
        assert.ok(messageBytes(each) * 2 + 64 >= length && messageBytes(each) <= length + 48 + 16 * 5);
      }),
    );
  });

  it("identifies each Raft message type by a distinct number", () => {
    const types: MessageType[] = [...peerTypes, ...localTypes];
    assert.equal(new Set(types).size, Object.keys(messageType).length);
  });
});
