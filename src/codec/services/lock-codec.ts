import { EMPTY } from "../../lib/bytes.ts";
import type { LockRequest, LockResponse, UnlockRequest } from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";

function writeLockRequest(writer: Writer, message: LockRequest): void {
  writer.bigInt64(0x10, message.lease);
  writer.bytes(0x0a, message.name);
}

function readLockRequest(reader: Reader): LockRequest {
  const message: LockRequest = { name: EMPTY, lease: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.name = reader.bytes();
    else if (tag === 0x10) message.lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLockRequest = encoder(writeLockRequest);
export const decodeLockRequest = decoder(readLockRequest);

function writeLockResponse(writer: Writer, message: LockResponse): void {
  writer.bytes(0x12, message.key);
  writer.message(0x0a, message.header, writeResponseHeader);
}

function readLockResponse(reader: Reader): LockResponse {
  const message: LockResponse = { header: undefined, key: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.header = reader.message(readResponseHeader);
    else if (tag === 0x12) message.key = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLockResponse = encoder(writeLockResponse);
export const decodeLockResponse = decoder(readLockResponse);

function writeUnlockRequest(writer: Writer, message: UnlockRequest): void {
  writer.bytes(0x0a, message.key);
}

function readUnlockRequest(reader: Reader): UnlockRequest {
  const message: UnlockRequest = { key: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.key = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeUnlockRequest = encoder(writeUnlockRequest);
export const decodeUnlockRequest = decoder(readUnlockRequest);
