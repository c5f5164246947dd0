/** Encodes and decodes the records that make up the body of POST /raft/snapshot (proto/metastore.proto). */

import { Reader, type Writer } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type { Message } from "../../raft/index.ts";
import { peerLimits } from "../limits.ts";
import { encodeFramed } from "../stream/frame.ts";
import { MessageReader, writeMessage } from "../stream/message-codec.ts";

export interface SnapshotEnd {
  readonly chunks: number;
  readonly bytes: number;
  readonly sha256: Uint8Array;
}

/**
 * One record in the transfer of a snapshot to a peer (metastorepb.SnapshotRecord). A transfer consists of the
 * Raft snapshot message, then chunks of snapshot data, then an end record.
 */
export type SnapshotRecord =
  | { readonly kind: "message"; readonly message: Message }
  | { readonly kind: "chunk"; readonly chunk: Uint8Array }
  | { readonly kind: "end"; readonly end: SnapshotEnd };

/** Encodes a record of a snapshot stream as a complete frame, including the frame header. */
export function encodeSnapshotRecord(record: SnapshotRecord): Buffer {
  return encodeFramed((writer) => {
    switch (record.kind) {
      case "message":
        writer.message(0x0a, record.message, writeMessage);
        return;
      case "chunk":
        writer.rawBytes(0x12, record.chunk);
        return;
      case "end":
        writer.message(0x1a, record.end, writeEnd);
    }
  });
}

/**
 * Decodes a record of a snapshot stream. A chunk shares memory with `payload`. Throws DecodeError if the
 * record is malformed or of an unknown kind.
 */
export function decodeSnapshotRecord(payload: Uint8Array): SnapshotRecord {
  const reader = new Reader(payload);
  const { read } = new MessageReader(peerLimits.entriesPerFrameMax);
  let record: SnapshotRecord | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x0a:
        record = { kind: "message", message: reader.message(read) };
        break;
      case 0x12:
        record = { kind: "chunk", chunk: reader.view() };
        break;
      case 0x1a:
        record = { kind: "end", end: reader.message(readEnd) };
        break;
      default:
        reader.skip(tag);
    }
  }
  if (record === undefined)
    throw new DecodeError("the snapshot stream from a peer contains a record of an unknown kind");
  return record;
}

function writeEnd(writer: Writer, end: SnapshotEnd): void {
  writer.rawBytes(0x1a, end.sha256);
  writer.int64(0x10, end.bytes);
  writer.int64(0x08, end.chunks);
}

function readEnd(reader: Reader): SnapshotEnd {
  const end = { chunks: 0, bytes: 0, sha256: Buffer.alloc(0) };
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        end.chunks = reader.uint64();
        break;
      case 0x10:
        end.bytes = reader.uint64();
        break;
      case 0x1a:
        end.sha256 = reader.view() as Buffer<ArrayBuffer>;
        break;
      default:
        reader.skip(tag);
    }
  }
  return end;
}
