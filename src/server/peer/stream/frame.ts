/**
 * The wire format between members. The long-lived connections carry frames, and a snapshot transfer carries records.
 * Each is an 8-byte header followed by a protobuf payload (proto/peer.proto).
 *
 * Decoded entry data, contexts and chunks share memory with the payload.
 */

import { Reader, Writer } from "../../../codec/index.ts";
import { crc32 } from "../../../lib/hash/crc32.ts";
import { peerLimits } from "../limits.ts";
import {
  type Frame,
  readFrame,
  readSnapshotRecord,
  type SnapshotRecord,
  writeFrame,
  writeSnapshotRecord,
} from "./peer-messages.generated.ts";

export type { CallFrame, Frame, SnapshotEnd, SnapshotRecord } from "./peer-messages.generated.ts";

/** Size of a frame header: the payload's length and CRC-32, 4 bytes each, little-endian. */
export const FRAME_HEADER_BYTES = 8;

/**
 * Maximum number of member ids in the snapshot metadata of one frame. A few megabytes could otherwise list
 * millions of ids, and processing them would block the event loop and exhaust memory.
 */
const MEMBERS_MAX = 10_000;

const writer = new Writer();

/** Returns a complete frame, including the header, whose payload is produced by `write`. */
export function encodeFramed<T>(write: (writer: Writer, payload: T) => void, payload: T): Buffer {
  writer.begin();
  write(writer, payload);
  writer.reserve(FRAME_HEADER_BYTES);
  const frame = writer.finish();
  frame.writeUInt32LE(frame.length - FRAME_HEADER_BYTES, 0);
  frame.writeUInt32LE(crc32(frame, 0, FRAME_HEADER_BYTES), 4);
  return frame;
}

export function encodeFrame(frame: Frame): Buffer {
  return encodeFramed(writeFrame, frame);
}

export function encodeSnapshotRecord(record: SnapshotRecord): Buffer {
  return encodeFramed(writeSnapshotRecord, record);
}

interface FrameBounds {
  readonly messagesPerFrameMax: number;
  readonly entriesPerFrameMax: number;
}

/**
 * Decodes a frame payload. Throws DecodeError if it is malformed or contains more messages or entries than
 * `bounds` allows.
 */
export function decodeFrame(payload: Uint8Array, bounds: FrameBounds): Frame {
  return readFrame(boundedReader(payload, bounds));
}

/** Decodes the payload of a snapshot record. Throws DecodeError if it is malformed or of an unknown kind. */
export function decodeSnapshotRecord(payload: Uint8Array): SnapshotRecord {
  return readSnapshotRecord(boundedReader(payload, peerLimits));
}

function boundedReader(payload: Uint8Array, bounds: FrameBounds): Reader {
  const budgets = {
    messages: bounds.messagesPerFrameMax,
    entries: bounds.entriesPerFrameMax,
    memberIds: MEMBERS_MAX,
  };
  return new Reader(payload, { budgets });
}
