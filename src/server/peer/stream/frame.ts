/**
 * The wire format of the long-lived connections between members. Data is sent in frames, each an 8-byte
 * header followed by a protobuf payload (proto/metastore.proto).
 */

import { Reader, Writer } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { crc32 } from "../../../lib/hash/crc32.ts";
import type { Message } from "../../raft/index.ts";
import { MessageReader, writeMessage } from "./message-codec.ts";

/** Size of a frame header: the payload's length and CRC-32, 4 bytes each, little-endian. */
export const FRAME_HEADER_BYTES = 8;

/**
 * The contents of one frame sent between members: Raft messages, a ping or pong, or an RPC message
 * (metastorepb.PeerFrame).
 */
export interface Frame {
  readonly messages: readonly Message[];
  /** Sequence number that the receiver echoes in `pong`, or 0 if the frame is not a ping. */
  readonly ping: number;
  readonly pong: number;
  readonly call?: CallFrame;
}

/**
 * An RPC request if `method` is set, and otherwise the response to the request with the same id
 * (metastorepb.PeerCall).
 */
export interface CallFrame {
  readonly id: number;
  readonly method: string;
  readonly body: Uint8Array;
  /** The error code of a failed call (a key of `errorTable`), or "" on success. */
  readonly error: string;
}

const writer = new Writer();

/** Returns a complete frame, including the header, whose payload is produced by `write`. */
export function encodeFramed(write: (writer: Writer) => void): Buffer {
  writer.begin();
  write(writer);
  writer.reserve(FRAME_HEADER_BYTES);
  const frame = writer.finish();
  frame.writeUInt32LE(frame.length - FRAME_HEADER_BYTES, 0);
  frame.writeUInt32LE(crc32(frame, 0, FRAME_HEADER_BYTES), 4);
  return frame;
}

export function encodeFrame(frame: Frame): Buffer {
  return encodeFramed((target) => {
    target.message(0x22, frame.call, writeCall);
    target.int64(0x18, frame.pong);
    target.int64(0x10, frame.ping);
    target.messages(0x0a, frame.messages, writeMessage);
  });
}

/**
 * Decodes a frame payload. Throws DecodeError if it is malformed or contains more messages or entries than
 * `bounds` allows.
 */
export function decodeFrame(
  payload: Uint8Array,
  bounds: { readonly messagesPerFrameMax: number; readonly entriesPerFrameMax: number },
): Frame {
  const reader = new Reader(payload);
  const { read } = new MessageReader(bounds.entriesPerFrameMax);
  const messages: Message[] = [];
  let ping = 0;
  let pong = 0;
  let call: CallFrame | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x0a:
        if (messages.length >= bounds.messagesPerFrameMax) {
          throw new DecodeError("a frame from a peer contains too many Raft messages");
        }
        messages.push(reader.message(read));
        break;
      case 0x10:
        ping = reader.uint64();
        break;
      case 0x18:
        pong = reader.uint64();
        break;
      case 0x22:
        call = reader.message(readCall);
        break;
      default:
        reader.skip(tag);
    }
  }
  return call === undefined ? { messages, ping, pong } : { messages, ping, pong, call };
}

function writeCall(target: Writer, { id, method, body, error }: CallFrame): void {
  target.text(0x22, error);
  target.rawBytes(0x1a, body);
  target.text(0x12, method);
  target.int64(0x08, id);
}

function readCall(reader: Reader): CallFrame {
  const call = { id: 0, method: "", body: new Uint8Array(0) as Uint8Array, error: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) call.id = reader.uint64();
    else if (tag === 0x12) call.method = reader.text();
    else if (tag === 0x1a) call.body = reader.view();
    else if (tag === 0x22) call.error = reader.text();
    else reader.skip(tag);
  }
  return call;
}
