import assert from "node:assert/strict";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import {
  decodeSnapshotRecord,
  encodeSnapshotRecord,
  FRAME_HEADER_BYTES,
  type SnapshotRecord,
} from "../../../../../src/server/peer/stream/frame.ts";
import { emptyConfState } from "../../../../../src/server/raft/index.ts";
import { referenceCodec } from "../../../codec/reference.ts";
import { snapshotMessage } from "../peer-fixture.ts";

const records: SnapshotRecord[] = [
  { kind: "message", message: snapshotMessage(1n, 2n) },
  { kind: "chunk", chunk: Buffer.from("a chunk") },
  { kind: "end", end: { chunks: 3, bytes: 2 ** 40, sha256: Buffer.alloc(32, 7) } },
];

describe("Snapshot record encoding", () => {
  it("round-trips every kind of record", () => {
    for (const record of records) {
      const payload = encodeSnapshotRecord(record).subarray(FRAME_HEADER_BYTES);
      assert.deepEqual(decodeSnapshotRecord(payload), record);
    }
  });

  it("matches the schema in proto/peer.proto", () => {
    const { decode } = referenceCodec("metastorepb.SnapshotRecord");
    const [message, chunk, end] = records.map((record) =>
      decode(encodeSnapshotRecord(record).subarray(FRAME_HEADER_BYTES)),
    );
    assert.equal((message as { message: { type: number } }).message.type, 7);
    assert.deepEqual((chunk as { chunk: Buffer }).chunk, Buffer.from("a chunk"));
    assert.deepEqual((end as { end: object }).end, {
      chunks: "3",
      bytes: String(2 ** 40),
      sha256: Buffer.alloc(32, 7),
    });
  });

  it("rejects a record that lists too many members, even if the list is split across two copies of a protobuf field", () => {
    const voters = Array.from({ length: 6_000 }, (_, i) => BigInt(i + 1));
    const message = snapshotMessage(1n, 2n);
    const metadata = { index: 9, term: 2, confState: { ...emptyConfState, voters } };
    const record = {
      kind: "message",
      message: { ...message, snapshot: { metadata, data: Buffer.alloc(0) } },
    } as const;
    const payload = encodeSnapshotRecord(record).subarray(FRAME_HEADER_BYTES);
    assert.deepEqual(decodeSnapshotRecord(payload), record);
    assert.throws(() => decodeSnapshotRecord(Buffer.concat([payload, payload])), /too many members/);
  });

  it("rejects a corrupt record or an unknown kind with DecodeError", () => {
    for (const bytes of ["", "2001", "0a", "12ff", "0a020800", "1a0108"]) {
      assert.throws(() => decodeSnapshotRecord(Buffer.from(bytes, "hex")), DecodeError, bytes);
    }
  });
});
