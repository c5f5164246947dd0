import { EMPTY } from "../../lib/bytes.ts";
import type {
  CampaignRequest,
  CampaignResponse,
  LeaderKey,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ResignRequest,
} from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";
import { readKeyValue, writeKeyValue } from "./key-value-codec.ts";

function writeLeaderKey(writer: Writer, message: LeaderKey): void {
  writer.bigInt64(0x20, message.lease);
  writer.int64(0x18, message.rev);
  writer.bytes(0x12, message.key);
  writer.bytes(0x0a, message.name);
}

function readLeaderKey(reader: Reader): LeaderKey {
  const message: LeaderKey = { name: EMPTY, key: EMPTY, rev: 0, lease: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.name = reader.bytes();
    else if (tag === 0x12) message.key = reader.bytes();
    else if (tag === 0x18) message.rev = reader.int64();
    else if (tag === 0x20) message.lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return message;
}

function writeCampaignRequest(writer: Writer, message: CampaignRequest): void {
  writer.bytes(0x1a, message.value);
  writer.bigInt64(0x10, message.lease);
  writer.bytes(0x0a, message.name);
}

function readCampaignRequest(reader: Reader): CampaignRequest {
  const message: CampaignRequest = { name: EMPTY, lease: 0n, value: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.name = reader.bytes();
    else if (tag === 0x10) message.lease = reader.bigInt64();
    else if (tag === 0x1a) message.value = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeCampaignRequest = encoder(writeCampaignRequest);
export const decodeCampaignRequest = decoder(readCampaignRequest);

function writeCampaignResponse(writer: Writer, message: CampaignResponse): void {
  writer.message(0x12, message.leader, writeLeaderKey);
  writer.message(0x0a, message.header, writeResponseHeader);
}

function readCampaignResponse(reader: Reader): CampaignResponse {
  const message: CampaignResponse = { header: undefined, leader: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.header = reader.message(readResponseHeader);
    else if (tag === 0x12) message.leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return message;
}

export const encodeCampaignResponse = encoder(writeCampaignResponse);
export const decodeCampaignResponse = decoder(readCampaignResponse);

function writeProclaimRequest(writer: Writer, message: ProclaimRequest): void {
  writer.bytes(0x12, message.value);
  writer.message(0x0a, message.leader, writeLeaderKey);
}

function readProclaimRequest(reader: Reader): ProclaimRequest {
  const message: ProclaimRequest = { leader: undefined, value: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.leader = reader.message(readLeaderKey);
    else if (tag === 0x12) message.value = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeProclaimRequest = encoder(writeProclaimRequest);
export const decodeProclaimRequest = decoder(readProclaimRequest);

function writeLeaderRequest(writer: Writer, message: LeaderRequest): void {
  writer.bytes(0x0a, message.name);
}

function readLeaderRequest(reader: Reader): LeaderRequest {
  const message: LeaderRequest = { name: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.name = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLeaderRequest = encoder(writeLeaderRequest);
export const decodeLeaderRequest = decoder(readLeaderRequest);

function writeLeaderResponse(writer: Writer, message: LeaderResponse): void {
  writer.message(0x12, message.kv, writeKeyValue);
  writer.message(0x0a, message.header, writeResponseHeader);
}

function readLeaderResponse(reader: Reader): LeaderResponse {
  const message: LeaderResponse = { header: undefined, kv: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.header = reader.message(readResponseHeader);
    else if (tag === 0x12) message.kv = reader.message(readKeyValue);
    else reader.skip(tag);
  }
  return message;
}

export const encodeLeaderResponse = encoder(writeLeaderResponse);
export const decodeLeaderResponse = decoder(readLeaderResponse);

function writeResignRequest(writer: Writer, message: ResignRequest): void {
  writer.message(0x0a, message.leader, writeLeaderKey);
}

function readResignRequest(reader: Reader): ResignRequest {
  const message: ResignRequest = { leader: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) message.leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return message;
}

export const encodeResignRequest = encoder(writeResignRequest);
export const decodeResignRequest = decoder(readResignRequest);
