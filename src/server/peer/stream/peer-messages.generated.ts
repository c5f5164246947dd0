// Generated from proto/ by scripts/generate-codecs.js (npm run generate). Do not edit.
import { NO_BYTES, type Reader, type Writer } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type * as raft from "../../raft/index.ts";
import * as custom from "./raft-messages.ts";

/** One frame of a stream. Both ends send messages, calls and pongs. The member that dialled also sends pings. */
export interface Frame {
  readonly messages: readonly raft.Message[];
  /** A sequence number that the receiver returns as pong, or 0 if the frame is not a ping. */
  readonly ping: number;
  /** The most recent ping, or 0 if the frame only confirms that data is arriving. */
  readonly pong: number;
  readonly call?: CallFrame | undefined;
}

export function writeFrame(writer: Writer, message: Frame): void {
  writer.message(34, message.call, writeCallFrame);
  writer.int64(24, message.pong);
  writer.int64(16, message.ping);
  writer.messages(10, message.messages, writePeerMessage);
}

export function readFrame(reader: Reader): Frame {
  const messages: raft.Message[] = [];
  let ping = 0;
  let pong = 0;
  let call: CallFrame | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) {
      reader.spend("messages", "a frame from a peer contains too many Raft messages");
      messages.push(reader.message(readPeerMessage));
    } else if (tag === 16) ping = reader.uint64();
    else if (tag === 24) pong = reader.uint64();
    else if (tag === 34) call = reader.message(readCallFrame);
    else reader.skip(tag);
  }
  return call === undefined ? { messages, ping, pong } : { messages, ping, pong, call };
}

/** A request if method is set, and otherwise the response to the request with the same id on the same connection. */
export interface CallFrame {
  readonly id: number;
  readonly method: string;
  readonly body: Uint8Array;
  /** The name of an error in src/lib/errors.ts; empty for success. */
  readonly error: string;
}

export function writeCallFrame(writer: Writer, message: CallFrame): void {
  writer.text(34, message.error);
  writer.rawBytes(26, message.body);
  writer.text(18, message.method);
  writer.int64(8, message.id);
}

export function readCallFrame(reader: Reader): CallFrame {
  let id = 0;
  let method = "";
  let body: Uint8Array = NO_BYTES;
  let error = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.uint64();
    else if (tag === 18) method = reader.text();
    else if (tag === 26) body = reader.view();
    else if (tag === 34) error = reader.text();
    else reader.skip(tag);
  }
  return { id, method, body, error };
}

export function writePeerMessage(writer: Writer, message: raft.Message): void {
  writer.int64(104, message.readTerm);
  writer.rawBytes(98, message.context);
  writer.int64(88, message.rejectHint);
  writer.bool(80, message.reject);
  writer.message(74, message.snapshot, writeRaftSnapshot);
  writer.int64(64, message.commit);
  writer.messages(58, message.entries, writeLogEntry);
  writer.int64(48, message.index);
  writer.int64(40, message.logTerm);
  writer.int64(32, message.term);
  writer.bigUint64(24, message.from);
  writer.bigUint64(16, message.to);
  custom.writeMessageType(writer, 8, message.type);
}

export function readPeerMessage(reader: Reader): raft.Message {
  let type = 0;
  let to = 0n;
  let from = 0n;
  let term = 0;
  let logTerm = 0;
  let index = 0;
  const entries: raft.Entry[] = [];
  let commit = 0;
  let snapshot: raft.Snapshot | undefined;
  let reject = false;
  let rejectHint = 0;
  let context: Uint8Array = NO_BYTES;
  let readTerm = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) type = reader.int32();
    else if (tag === 16) to = reader.bigUint64();
    else if (tag === 24) from = reader.bigUint64();
    else if (tag === 32) term = reader.uint64();
    else if (tag === 40) logTerm = reader.uint64();
    else if (tag === 48) index = reader.uint64();
    else if (tag === 58) {
      reader.spend("entries", "a frame from a peer contains too many Raft log entries");
      entries.push(reader.message(readLogEntry));
    } else if (tag === 64) commit = reader.uint64();
    else if (tag === 74) snapshot = reader.message(readRaftSnapshot);
    else if (tag === 80) reject = reader.bool();
    else if (tag === 88) rejectHint = reader.uint64();
    else if (tag === 98) context = reader.view();
    else if (tag === 104) readTerm = reader.uint64();
    else reader.skip(tag);
  }
  return custom.toRaftMessage({
    type,
    to,
    from,
    term,
    logTerm,
    index,
    entries,
    commit,
    snapshot,
    reject,
    rejectHint,
    context,
    readTerm,
  });
}

export function writeLogEntry(writer: Writer, message: raft.Entry): void {
  writer.rawBytes(34, message.data);
  writer.int64(24, message.index);
  writer.int64(16, message.term);
  writer.int64(8, message.type);
}

export function readLogEntry(reader: Reader): raft.Entry {
  let term = 0;
  let index = 0;
  let type: Parameters<typeof custom.toEntryType>[0];
  let data: Uint8Array = NO_BYTES;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 16) term = reader.uint64();
    else if (tag === 24) index = reader.uint64();
    else if (tag === 8) type = reader.int32();
    else if (tag === 34) data = reader.view();
    else reader.skip(tag);
  }
  return { term, index, type: custom.toEntryType(type), data };
}

export function writeRaftSnapshot(writer: Writer, message: raft.Snapshot): void {
  writer.message(18, message.metadata, writeSnapshotMetadata);
  writer.rawBytes(10, message.data);
}

export function readRaftSnapshot(reader: Reader): raft.Snapshot {
  let metadata: raft.SnapshotMetadata | undefined;
  let data: Uint8Array = NO_BYTES;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 18) metadata = reader.message(readSnapshotMetadata);
    else if (tag === 10) data = reader.view();
    else reader.skip(tag);
  }
  return {
    metadata: metadata ?? {
      confState: { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
      index: 0,
      term: 0,
    },
    data,
  };
}

export function writeSnapshotMetadata(writer: Writer, message: raft.SnapshotMetadata): void {
  writer.int64(24, message.term);
  writer.int64(16, message.index);
  writer.message(10, message.confState, writeConfState);
}

export function readSnapshotMetadata(reader: Reader): raft.SnapshotMetadata {
  let confState: raft.ConfState | undefined;
  let index = 0;
  let term = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) confState = reader.message(readConfState);
    else if (tag === 16) index = reader.uint64();
    else if (tag === 24) term = reader.uint64();
    else reader.skip(tag);
  }
  return {
    confState: confState ?? {
      voters: [],
      learners: [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    },
    index,
    term,
  };
}

export function writeConfState(writer: Writer, message: raft.ConfState): void {
  writer.bool(40, message.autoLeave);
  writer.packedBigUint64(34, message.learnersNext);
  writer.packedBigUint64(26, message.votersOutgoing);
  writer.packedBigUint64(18, message.learners);
  writer.packedBigUint64(10, message.voters);
}

export function readConfState(reader: Reader): raft.ConfState {
  const voters: bigint[] = [];
  const learners: bigint[] = [];
  const votersOutgoing: bigint[] = [];
  const learnersNext: bigint[] = [];
  let autoLeave = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10)
      reader.packed(voters, (reader) => {
        reader.spend("memberIds", "a snapshot lists too many members");
        return reader.bigUint64();
      });
    else if (tag === 18)
      reader.packed(learners, (reader) => {
        reader.spend("memberIds", "a snapshot lists too many members");
        return reader.bigUint64();
      });
    else if (tag === 26)
      reader.packed(votersOutgoing, (reader) => {
        reader.spend("memberIds", "a snapshot lists too many members");
        return reader.bigUint64();
      });
    else if (tag === 34)
      reader.packed(learnersNext, (reader) => {
        reader.spend("memberIds", "a snapshot lists too many members");
        return reader.bigUint64();
      });
    else if (tag === 40) autoLeave = reader.bool();
    else reader.skip(tag);
  }
  return { voters, learners, votersOutgoing, learnersNext, autoLeave };
}

/** One record of a snapshot transfer, which consists of the Raft message, the state chunks and an end record. */
export type SnapshotRecord =
  | { readonly kind: "message"; readonly message: raft.Message }
  /** An encoded StateChunk. */
  | { readonly kind: "chunk"; readonly chunk: Uint8Array }
  | { readonly kind: "end"; readonly end: SnapshotEnd };

export function writeSnapshotRecord(writer: Writer, message: SnapshotRecord): void {
  if (message.kind === "message") writer.message(10, message.message, writePeerMessage);
  else if (message.kind === "chunk") writer.rawBytes(18, message.chunk);
  else if (message.kind === "end") writer.message(26, message.end, writeSnapshotEnd);
}

export function readSnapshotRecord(reader: Reader): SnapshotRecord {
  let record: SnapshotRecord | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) record = { kind: "message", message: reader.message(readPeerMessage) };
    else if (tag === 18) record = { kind: "chunk", chunk: reader.view() };
    else if (tag === 26) record = { kind: "end", end: reader.message(readSnapshotEnd) };
    else reader.skip(tag);
  }
  if (record === undefined)
    throw new DecodeError("the snapshot stream from a peer contains a record of an unknown kind");
  return record;
}

export interface SnapshotEnd {
  readonly chunks: number;
  /** The total size of all chunks. */
  readonly bytes: number;
  /** The hash of the encoded message record and of all chunks, in order. */
  readonly sha256: Uint8Array;
}

export function writeSnapshotEnd(writer: Writer, message: SnapshotEnd): void {
  writer.rawBytes(26, message.sha256);
  writer.int64(16, message.bytes);
  writer.int64(8, message.chunks);
}

export function readSnapshotEnd(reader: Reader): SnapshotEnd {
  let chunks = 0;
  let bytes = 0;
  let sha256: Uint8Array = NO_BYTES;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) chunks = reader.uint64();
    else if (tag === 16) bytes = reader.uint64();
    else if (tag === 26) sha256 = reader.view();
    else reader.skip(tag);
  }
  return { chunks, bytes, sha256 };
}
