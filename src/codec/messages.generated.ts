// Generated from proto/ by scripts/generate-codecs.js (npm run generate). Do not edit.
import { type ByteString, EMPTY } from "../lib/bytes.ts";
import { DecodeError } from "../lib/errors.ts";
import * as custom from "./custom-fields.ts";
import { decoder, encoder } from "./protobuf/codec.ts";
import { NO_BYTES, type Reader, UnknownFieldError } from "./protobuf/wire-reader.ts";
import type { Writer } from "./protobuf/wire-writer.ts";

/** The type that all messages without fields share, such as StatusRequest. */
export type EmptyMessage = Readonly<Record<never, never>>;

export function writeEmptyMessage(_writer: Writer, _message: EmptyMessage): void {}

export function readEmptyMessage(reader: Reader): EmptyMessage {
  while (reader.hasMore) {
    const tag = reader.tag();
    reader.skip(tag);
  }
  return {};
}

export const encodeEmptyMessage = /* @__PURE__ */ encoder(writeEmptyMessage);
export const decodeEmptyMessage = /* @__PURE__ */ decoder(readEmptyMessage);

/** The type that all responses share whose only field is the header, such as DefragmentResponse. */
export interface HeaderOnlyResponse {
  readonly header: ResponseHeader | undefined;
}

export function writeHeaderOnlyResponse(writer: Writer, message: HeaderOnlyResponse): void {
  writer.message(10, message.header, writeResponseHeader);
}

export function readHeaderOnlyResponse(reader: Reader): HeaderOnlyResponse {
  let header: ResponseHeader | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else reader.skip(tag);
  }
  return { header };
}

export const encodeHeaderOnlyResponse = /* @__PURE__ */ encoder(writeHeaderOnlyResponse);
export const decodeHeaderOnlyResponse = /* @__PURE__ */ decoder(readHeaderOnlyResponse);

/** If no_password is set, the user authenticates with the common name of a client certificate. */
export interface UserAddOptions {
  noPassword: boolean;
}

export function writeUserAddOptions(writer: Writer, message: UserAddOptions): void {
  writer.bool(8, message.noPassword);
}

export function readUserAddOptions(reader: Reader): UserAddOptions {
  let noPassword = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) noPassword = reader.bool();
    else reader.skip(tag);
  }
  return { noPassword };
}

export const encodeUserAddOptions = /* @__PURE__ */ encoder(writeUserAddOptions);
export const decodeUserAddOptions = /* @__PURE__ */ decoder(readUserAddOptions);

/** Grants read or write access to a key or a range of keys. */
export interface Permission {
  permType: number;
  key: ByteString;
  /** If empty, the permission covers only key. A single zero byte means all keys from key on. */
  rangeEnd: ByteString;
}

export function writePermission(writer: Writer, message: Permission): void {
  writer.bytes(26, message.rangeEnd);
  writer.bytes(18, message.key);
  writer.int64(8, message.permType);
}

export function readPermission(reader: Reader): Permission {
  let permType = 0;
  let key = EMPTY;
  let rangeEnd = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) permType = reader.int32();
    else if (tag === 18) key = reader.bytes();
    else if (tag === 26) rangeEnd = reader.bytes();
    else reader.skip(tag);
  }
  return { permType, key, rangeEnd };
}

export const encodePermission = /* @__PURE__ */ encoder(writePermission);
export const decodePermission = /* @__PURE__ */ decoder(readPermission);

export const permissionType = { read: 0, write: 1, readWrite: 2 } as const;
export type PermissionType = (typeof permissionType)[keyof typeof permissionType];

/** Waits to become the leader of an election and proclaims a value. */
export interface CampaignRequest {
  name: ByteString;
  lease: bigint;
  value: ByteString;
}

export function writeCampaignRequest(writer: Writer, message: CampaignRequest): void {
  writer.bytes(26, message.value);
  writer.bigInt64(16, message.lease);
  writer.bytes(10, message.name);
}

export function readCampaignRequest(reader: Reader): CampaignRequest {
  let name = EMPTY;
  let lease = 0n;
  let value = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.bytes();
    else if (tag === 16) lease = reader.bigInt64();
    else if (tag === 26) value = reader.bytes();
    else reader.skip(tag);
  }
  return { name, lease, value };
}

export const encodeCampaignRequest = /* @__PURE__ */ encoder(writeCampaignRequest);
export const decodeCampaignRequest = /* @__PURE__ */ decoder(readCampaignRequest);

/** The leader field proves leadership in calls to Proclaim and Resign. */
export interface CampaignResponse {
  header: ResponseHeader | undefined;
  leader: LeaderKey | undefined;
}

export function writeCampaignResponse(writer: Writer, message: CampaignResponse): void {
  writer.message(18, message.leader, writeLeaderKey);
  writer.message(10, message.header, writeResponseHeader);
}

export function readCampaignResponse(reader: Reader): CampaignResponse {
  let header: ResponseHeader | undefined;
  let leader: LeaderKey | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return { header, leader };
}

export const encodeCampaignResponse = /* @__PURE__ */ encoder(writeCampaignResponse);
export const decodeCampaignResponse = /* @__PURE__ */ decoder(readCampaignResponse);

/** Identifies an elected leader by its key, the key's creation revision and its lease. */
export interface LeaderKey {
  name: ByteString;
  key: ByteString;
  rev: number;
  lease: bigint;
}

export function writeLeaderKey(writer: Writer, message: LeaderKey): void {
  writer.bigInt64(32, message.lease);
  writer.int64(24, message.rev);
  writer.bytes(18, message.key);
  writer.bytes(10, message.name);
}

export function readLeaderKey(reader: Reader): LeaderKey {
  let name = EMPTY;
  let key = EMPTY;
  let rev = 0;
  let lease = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.bytes();
    else if (tag === 18) key = reader.bytes();
    else if (tag === 24) rev = reader.int64();
    else if (tag === 32) lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return { name, key, rev, lease };
}

export const encodeLeaderKey = /* @__PURE__ */ encoder(writeLeaderKey);
export const decodeLeaderKey = /* @__PURE__ */ decoder(readLeaderKey);

/** Requests the current leader of an election. */
export interface LeaderRequest {
  name: ByteString;
}

export function writeLeaderRequest(writer: Writer, message: LeaderRequest): void {
  writer.bytes(10, message.name);
}

export function readLeaderRequest(reader: Reader): LeaderRequest {
  let name = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.bytes();
    else reader.skip(tag);
  }
  return { name };
}

export const encodeLeaderRequest = /* @__PURE__ */ encoder(writeLeaderRequest);
export const decodeLeaderRequest = /* @__PURE__ */ decoder(readLeaderRequest);

/** kv holds the proclaimed value of the leader. */
export interface LeaderResponse {
  header: ResponseHeader | undefined;
  kv: KeyValue | undefined;
}

export function writeLeaderResponse(writer: Writer, message: LeaderResponse): void {
  writer.message(18, message.kv, writeKeyValue);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaderResponse(reader: Reader): LeaderResponse {
  let header: ResponseHeader | undefined;
  let kv: KeyValue | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) kv = reader.message(readKeyValue);
    else reader.skip(tag);
  }
  return { header, kv };
}

export const encodeLeaderResponse = /* @__PURE__ */ encoder(writeLeaderResponse);
export const decodeLeaderResponse = /* @__PURE__ */ decoder(readLeaderResponse);

/** Gives up leadership. */
export interface ResignRequest {
  leader: LeaderKey | undefined;
}

export function writeResignRequest(writer: Writer, message: ResignRequest): void {
  writer.message(10, message.leader, writeLeaderKey);
}

export function readResignRequest(reader: Reader): ResignRequest {
  let leader: LeaderKey | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return { leader };
}

export const encodeResignRequest = /* @__PURE__ */ encoder(writeResignRequest);
export const decodeResignRequest = /* @__PURE__ */ decoder(readResignRequest);

export type ResignResponse = HeaderOnlyResponse;
export const encodeResignResponse = encodeHeaderOnlyResponse;
export const decodeResignResponse = decodeHeaderOnlyResponse;

/** Replaces the proclaimed value without an election. */
export interface ProclaimRequest {
  leader: LeaderKey | undefined;
  value: ByteString;
}

export function writeProclaimRequest(writer: Writer, message: ProclaimRequest): void {
  writer.bytes(18, message.value);
  writer.message(10, message.leader, writeLeaderKey);
}

export function readProclaimRequest(reader: Reader): ProclaimRequest {
  let leader: LeaderKey | undefined;
  let value = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) leader = reader.message(readLeaderKey);
    else if (tag === 18) value = reader.bytes();
    else reader.skip(tag);
  }
  return { leader, value };
}

export const encodeProclaimRequest = /* @__PURE__ */ encoder(writeProclaimRequest);
export const decodeProclaimRequest = /* @__PURE__ */ decoder(readProclaimRequest);

export type ProclaimResponse = HeaderOnlyResponse;
export const encodeProclaimResponse = encodeHeaderOnlyResponse;
export const decodeProclaimResponse = decodeHeaderOnlyResponse;

export interface HealthCheckRequest {
  service: string;
}

export function writeHealthCheckRequest(writer: Writer, message: HealthCheckRequest): void {
  writer.text(10, message.service);
}

export function readHealthCheckRequest(reader: Reader): HealthCheckRequest {
  let service = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) service = reader.text();
    else reader.skip(tag);
  }
  return { service };
}

export const encodeHealthCheckRequest = /* @__PURE__ */ encoder(writeHealthCheckRequest);
export const decodeHealthCheckRequest = /* @__PURE__ */ decoder(readHealthCheckRequest);

export interface HealthCheckResponse {
  status: number;
}

export function writeHealthCheckResponse(writer: Writer, message: HealthCheckResponse): void {
  writer.int64(8, message.status);
}

export function readHealthCheckResponse(reader: Reader): HealthCheckResponse {
  let status = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) status = reader.int32();
    else reader.skip(tag);
  }
  return { status };
}

export const encodeHealthCheckResponse = /* @__PURE__ */ encoder(writeHealthCheckResponse);
export const decodeHealthCheckResponse = /* @__PURE__ */ decoder(readHealthCheckResponse);

export const servingStatus = { unknown: 0, serving: 1, notServing: 2, serviceUnknown: 3 } as const;
export type ServingStatus = (typeof servingStatus)[keyof typeof servingStatus];

export type HealthListRequest = EmptyMessage;
export const encodeHealthListRequest = encodeEmptyMessage;
export const decodeHealthListRequest = decodeEmptyMessage;

function writeHealthListResponseStatusesEntry(
  writer: Writer,
  [key, value]: [string, HealthCheckResponse],
): void {
  writer.message(18, value, writeHealthCheckResponse);
  writer.presentText(10, key);
}

function readHealthListResponseStatusesEntry(reader: Reader): [string, HealthCheckResponse] {
  let key = "";
  let value: HealthCheckResponse = { status: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.text();
    else if (tag === 18) value = reader.message(readHealthCheckResponse);
    else reader.skip(tag);
  }
  return [key, value];
}

/** The status of every service, by name. */
export interface HealthListResponse {
  statuses: Map<string, HealthCheckResponse>;
}

export function writeHealthListResponse(writer: Writer, message: HealthListResponse): void {
  writer.messages(10, [...message.statuses], writeHealthListResponseStatusesEntry);
}

export function readHealthListResponse(reader: Reader): HealthListResponse {
  const statuses = new Map<string, HealthCheckResponse>();
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) statuses.set(...reader.message(readHealthListResponseStatusesEntry));
    else reader.skip(tag);
  }
  return { statuses };
}

export const encodeHealthListResponse = /* @__PURE__ */ encoder(writeHealthListResponse);
export const decodeHealthListResponse = /* @__PURE__ */ decoder(readHealthListResponse);

/** A key and its value, with the revisions of its creation and last modification and its version count. */
export interface KeyValue {
  key: ByteString;
  createRevision: number;
  modRevision: number;
  version: number;
  value: ByteString;
  lease: bigint;
}

export function writeKeyValue(writer: Writer, message: KeyValue): void {
  writer.bigInt64(48, message.lease);
  writer.bytes(42, message.value);
  writer.int64(32, message.version);
  writer.int64(24, message.modRevision);
  writer.int64(16, message.createRevision);
  writer.bytes(10, message.key);
}

export function readKeyValue(reader: Reader): KeyValue {
  let key = EMPTY;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let value = EMPTY;
  let lease = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 16) createRevision = reader.int64();
    else if (tag === 24) modRevision = reader.int64();
    else if (tag === 32) version = reader.int64();
    else if (tag === 42) value = reader.bytes();
    else if (tag === 48) lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return { key, createRevision, modRevision, version, value, lease };
}

export const encodeKeyValue = /* @__PURE__ */ encoder(writeKeyValue);
export const decodeKeyValue = /* @__PURE__ */ decoder(readKeyValue);

export const keyValueTags = {
  key: 10,
  createRevision: 16,
  modRevision: 24,
  version: 32,
  value: 42,
  lease: 48,
} as const;

/** A change of one key. For a DELETE, kv holds only the key and the revision of the deletion. */
export interface Event {
  type: EventType;
  kv: KeyValue;
  prevKv: KeyValue | undefined;
}

export function writeEvent(writer: Writer, message: Event): void {
  writer.message(26, message.prevKv, writeKeyValue);
  writer.message(18, message.kv, writeKeyValue);
  writer.int64(8, message.type);
}

export function readEvent(reader: Reader): Event {
  let type: EventType = 0;
  let kv: KeyValue | undefined;
  let prevKv: KeyValue | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) {
      const value = reader.int32();
      if (value !== 0 && value !== 1) throw new DecodeError(`an event has the unknown type ${value}`);
      type = value;
    } else if (tag === 18) kv = reader.message(readKeyValue);
    else if (tag === 26) prevKv = reader.message(readKeyValue);
    else reader.skip(tag);
  }
  return {
    type,
    kv: kv ?? { key: EMPTY, createRevision: 0, modRevision: 0, version: 0, value: EMPTY, lease: 0n },
    prevKv,
  };
}

export const encodeEvent = /* @__PURE__ */ encoder(writeEvent);
export const decodeEvent = /* @__PURE__ */ decoder(readEvent);

export const eventType = { put: 0, delete: 1 } as const;
export type EventType = (typeof eventType)[keyof typeof eventType];

/** Waits for the named lock. The lock is held until it is unlocked or the lease expires. */
export interface LockRequest {
  name: ByteString;
  /** If 0, the server grants a lease for the lock. */
  lease: bigint;
}

export function writeLockRequest(writer: Writer, message: LockRequest): void {
  writer.bigInt64(16, message.lease);
  writer.bytes(10, message.name);
}

export function readLockRequest(reader: Reader): LockRequest {
  let name = EMPTY;
  let lease = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.bytes();
    else if (tag === 16) lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return { name, lease };
}

export const encodeLockRequest = /* @__PURE__ */ encoder(writeLockRequest);
export const decodeLockRequest = /* @__PURE__ */ decoder(readLockRequest);

/** The key represents ownership of the lock. The holder passes it to Unlock. */
export interface LockResponse {
  header: ResponseHeader | undefined;
  key: ByteString;
}

export function writeLockResponse(writer: Writer, message: LockResponse): void {
  writer.bytes(18, message.key);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLockResponse(reader: Reader): LockResponse {
  let header: ResponseHeader | undefined;
  let key = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) key = reader.bytes();
    else reader.skip(tag);
  }
  return { header, key };
}

export const encodeLockResponse = /* @__PURE__ */ encoder(writeLockResponse);
export const decodeLockResponse = /* @__PURE__ */ decoder(readLockResponse);

/** Releases a lock by deleting its key. */
export interface UnlockRequest {
  key: ByteString;
}

export function writeUnlockRequest(writer: Writer, message: UnlockRequest): void {
  writer.bytes(10, message.key);
}

export function readUnlockRequest(reader: Reader): UnlockRequest {
  let key = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else reader.skip(tag);
  }
  return { key };
}

export const encodeUnlockRequest = /* @__PURE__ */ encoder(writeUnlockRequest);
export const decodeUnlockRequest = /* @__PURE__ */ decoder(readUnlockRequest);

export type UnlockResponse = HeaderOnlyResponse;
export const encodeUnlockResponse = encodeHeaderOnlyResponse;
export const decodeUnlockResponse = decodeHeaderOnlyResponse;

export interface FollowRequest {
  /** The last position that the reader has. Not set to start with a base. */
  readonly position: FollowPosition | undefined;
  /** The interval between checkpoints. The member keeps it between 100 ms and one minute, and reads 0 as 5 s. */
  readonly checkpointIntervalMs: number;
}

export function writeFollowRequest(writer: Writer, message: FollowRequest): void {
  writer.int64(16, message.checkpointIntervalMs);
  writer.message(10, message.position, writeFollowPosition);
}

export function readFollowRequest(reader: Reader): FollowRequest {
  let position: FollowPosition | undefined;
  let checkpointIntervalMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) position = reader.message(readFollowPosition);
    else if (tag === 16) checkpointIntervalMs = reader.clampedInt64();
    else reader.skip(tag);
  }
  return { position, checkpointIntervalMs };
}

export const encodeFollowRequest = /* @__PURE__ */ encoder(writeFollowRequest);
export const decodeFollowRequest = /* @__PURE__ */ decoder(readFollowRequest);

/** Identifies one log entry of one cluster timeline. */
export interface FollowPosition {
  readonly timelineId: string;
  readonly index: number;
  readonly term: number;
  /** The SHA-256 of the entry's data, in hexadecimal. Empty if the member has received the entry only as part of a snapshot. */
  readonly entryHash: string;
}

export function writeFollowPosition(writer: Writer, message: FollowPosition): void {
  writer.text(34, message.entryHash);
  writer.int64(24, message.term);
  writer.int64(16, message.index);
  writer.text(10, message.timelineId);
}

export function readFollowPosition(reader: Reader): FollowPosition {
  let timelineId = "";
  let index = 0;
  let term = 0;
  let entryHash = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) timelineId = reader.text();
    else if (tag === 16) index = reader.uint64();
    else if (tag === 24) term = reader.uint64();
    else if (tag === 34) entryHash = reader.text();
    else reader.skip(tag);
  }
  return { timelineId, index, term, entryHash };
}

export const encodeFollowPosition = /* @__PURE__ */ encoder(writeFollowPosition);
export const decodeFollowPosition = /* @__PURE__ */ decoder(readFollowPosition);

/** Times are in milliseconds since the Unix epoch. */
export type FollowResponse =
  | {
      readonly kind: "baseStart";
      readonly clusterId: bigint;
      /** The last entry that the base includes. */
      readonly position: FollowPosition;
      readonly revision: number;
      /** The time at which the member had this state. */
      readonly timeMs: number;
      /** An estimate, for showing progress. */
      readonly sizeBytes: number;
      /** The timeline that the base and all later entries of this stream belong to. */
      readonly timeline: TimelineRecord;
      /** See TimelineState.secret. */
      readonly timelineSecret: string;
    }
  | {
      readonly kind: "baseData";
      /** The next bytes of a snapshot in the members' own format, which has its own checksums. */
      readonly data: Uint8Array;
    }
  | {
      readonly kind: "baseEnd";
      /** The total size of the base's data. */
      readonly sizeBytes: number;
    }
  | {
      readonly kind: "entries";
      /** At least one entry. The indexes continue those of the previous event without a gap. */
      readonly entries: readonly ArchivedEntry[];
      /** The position of the last entry. */
      readonly position: FollowPosition;
    }
  | {
      readonly kind: "checkpoint";
      readonly index: number;
      /** The revision after that entry. */
      readonly revision: number;
      readonly timeMs: number;
    };

export function writeFollowResponse(writer: Writer, message: FollowResponse): void {
  if (message.kind === "baseStart") writer.message(10, message, writeBaseStart);
  else if (message.kind === "baseData") writer.message(18, message, writeBaseData);
  else if (message.kind === "baseEnd") writer.message(26, message, writeBaseEnd);
  else if (message.kind === "entries") writer.message(34, message, writeArchivedEntries);
  else if (message.kind === "checkpoint") writer.message(42, message, writeCheckpoint);
}

export function readFollowResponse(reader: Reader): FollowResponse {
  let event: FollowResponse | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) event = { kind: "baseStart", ...reader.message(readBaseStart) };
    else if (tag === 18) event = { kind: "baseData", ...reader.message(readBaseData) };
    else if (tag === 26) event = { kind: "baseEnd", ...reader.message(readBaseEnd) };
    else if (tag === 34) event = { kind: "entries", ...reader.message(readArchivedEntries) };
    else if (tag === 42) event = { kind: "checkpoint", ...reader.message(readCheckpoint) };
    else reader.skip(tag);
  }
  if (event === undefined) throw new DecodeError("the member has sent an unknown kind of archive event");
  return event;
}

export const encodeFollowResponse = /* @__PURE__ */ encoder(writeFollowResponse);
export const decodeFollowResponse = /* @__PURE__ */ decoder(readFollowResponse);

export interface BaseStart {
  readonly clusterId: bigint;
  /** The last entry that the base includes. */
  readonly position: FollowPosition;
  readonly revision: number;
  /** The time at which the member had this state. */
  readonly timeMs: number;
  /** An estimate, for showing progress. */
  readonly sizeBytes: number;
  /** The timeline that the base and all later entries of this stream belong to. */
  readonly timeline: TimelineRecord;
  /** See TimelineState.secret. */
  readonly timelineSecret: string;
}

export function writeBaseStart(writer: Writer, message: BaseStart): void {
  writer.text(58, message.timelineSecret);
  writer.message(50, message.timeline, writeTimelineRecord);
  writer.int64(40, message.sizeBytes);
  writer.int64(32, message.timeMs);
  writer.int64(24, message.revision);
  writer.message(18, message.position, writeFollowPosition);
  writer.bigUint64(8, message.clusterId);
}

export function readBaseStart(reader: Reader): BaseStart {
  let clusterId = 0n;
  let position: FollowPosition | undefined;
  let revision = 0;
  let timeMs = 0;
  let sizeBytes = 0;
  let timeline: TimelineRecord | undefined;
  let timelineSecret = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) clusterId = reader.bigUint64();
    else if (tag === 18) position = reader.message(readFollowPosition);
    else if (tag === 24) revision = reader.int64();
    else if (tag === 32) timeMs = reader.int64();
    else if (tag === 40) sizeBytes = reader.uint64();
    else if (tag === 50) timeline = reader.message(readTimelineRecord);
    else if (tag === 58) timelineSecret = reader.text();
    else reader.skip(tag);
  }
  return {
    clusterId,
    position: position ?? { timelineId: "", index: 0, term: 0, entryHash: "" },
    revision,
    timeMs,
    sizeBytes,
    timeline: timeline ?? {
      id: "",
      reason: "",
      timeMs: 0,
      firstRevision: 0,
      parentId: "",
      forkRevision: 0,
      secret: "",
    },
    timelineSecret,
  };
}

export const encodeBaseStart = /* @__PURE__ */ encoder(writeBaseStart);
export const decodeBaseStart = /* @__PURE__ */ decoder(readBaseStart);

export interface BaseData {
  /** The next bytes of a snapshot in the members' own format, which has its own checksums. */
  readonly data: Uint8Array;
}

export function writeBaseData(writer: Writer, message: BaseData): void {
  writer.rawBytes(10, message.data);
}

export function readBaseData(reader: Reader): BaseData {
  let data: Uint8Array = NO_BYTES;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) data = reader.view();
    else reader.skip(tag);
  }
  return { data };
}

export const encodeBaseData = /* @__PURE__ */ encoder(writeBaseData);
export const decodeBaseData = /* @__PURE__ */ decoder(readBaseData);

export interface BaseEnd {
  /** The total size of the base's data. */
  readonly sizeBytes: number;
}

export function writeBaseEnd(writer: Writer, message: BaseEnd): void {
  writer.int64(8, message.sizeBytes);
}

export function readBaseEnd(reader: Reader): BaseEnd {
  let sizeBytes = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) sizeBytes = reader.uint64();
    else reader.skip(tag);
  }
  return { sizeBytes };
}

export const encodeBaseEnd = /* @__PURE__ */ encoder(writeBaseEnd);
export const decodeBaseEnd = /* @__PURE__ */ decoder(readBaseEnd);

export interface ArchivedEntries {
  /** At least one entry. The indexes continue those of the previous event without a gap. */
  readonly entries: readonly ArchivedEntry[];
  /** The position of the last entry. */
  readonly position: FollowPosition;
}

export function writeArchivedEntries(writer: Writer, message: ArchivedEntries): void {
  writer.message(18, message.position, writeFollowPosition);
  writer.messages(10, message.entries, writeArchivedEntry);
}

export function readArchivedEntries(reader: Reader): ArchivedEntries {
  const entries: ArchivedEntry[] = [];
  let position: FollowPosition | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) entries.push(reader.message(readArchivedEntry));
    else if (tag === 18) position = reader.message(readFollowPosition);
    else reader.skip(tag);
  }
  return { entries, position: position ?? { timelineId: "", index: 0, term: 0, entryHash: "" } };
}

export const encodeArchivedEntries = /* @__PURE__ */ encoder(writeArchivedEntries);
export const decodeArchivedEntries = /* @__PURE__ */ decoder(readArchivedEntries);

export interface ArchivedEntry {
  readonly index: number;
  readonly term: number;
  /** 0: a command, or nothing. 1: a membership change. */
  readonly type: number;
  readonly data: Uint8Array;
  /**
   * A time by which the entry was committed. It is the time at which the member applied the entry, or a later one
   * if no reader was connected then. A restore to a time needs it.
   */
  readonly timeMs: number;
}

export function writeArchivedEntry(writer: Writer, message: ArchivedEntry): void {
  writer.int64(40, message.timeMs);
  writer.rawBytes(34, message.data);
  writer.int64(24, message.type);
  writer.int64(16, message.term);
  writer.int64(8, message.index);
}

export function readArchivedEntry(reader: Reader): ArchivedEntry {
  let index = 0;
  let term = 0;
  let type = 0;
  let data: Uint8Array = NO_BYTES;
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) index = reader.uint64();
    else if (tag === 16) term = reader.uint64();
    else if (tag === 24) type = reader.uint64();
    else if (tag === 34) data = reader.view();
    else if (tag === 40) timeMs = reader.int64();
    else reader.skip(tag);
  }
  return { index, term, type, data, timeMs };
}

export const encodeArchivedEntry = /* @__PURE__ */ encoder(writeArchivedEntry);
export const decodeArchivedEntry = /* @__PURE__ */ decoder(readArchivedEntry);

/**
 * States that the entries up to index, the last of which has just been sent, include every write that was acknowledged
 * before time_ms.
 */
export interface Checkpoint {
  readonly index: number;
  /** The revision after that entry. */
  readonly revision: number;
  readonly timeMs: number;
}

export function writeCheckpoint(writer: Writer, message: Checkpoint): void {
  writer.int64(24, message.timeMs);
  writer.int64(16, message.revision);
  writer.int64(8, message.index);
}

export function readCheckpoint(reader: Reader): Checkpoint {
  let index = 0;
  let revision = 0;
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) index = reader.uint64();
    else if (tag === 16) revision = reader.int64();
    else if (tag === 24) timeMs = reader.int64();
    else reader.skip(tag);
  }
  return { index, revision, timeMs };
}

export const encodeCheckpoint = /* @__PURE__ */ encoder(writeCheckpoint);
export const decodeCheckpoint = /* @__PURE__ */ decoder(readCheckpoint);

/**
 * The limits of one prefix. A limit of 0 does not apply. A version of a key counts as the size of its key, value,
 * note and operation, plus 256 bytes.
 */
export interface QuotaRule {
  readonly prefix: ByteString;
  readonly maxKeys: number;
  /** The limit on the current versions of the keys. */
  readonly maxLiveBytes: number;
  /** The limit on the versions that were put after the compact revision. */
  readonly maxHistoryBytes: number;
}

export function writeQuotaRule(writer: Writer, message: QuotaRule): void {
  writer.int64(32, message.maxHistoryBytes);
  writer.int64(24, message.maxLiveBytes);
  writer.int64(16, message.maxKeys);
  writer.bytes(10, message.prefix);
}

export function readQuotaRule(reader: Reader): QuotaRule {
  let prefix = EMPTY;
  let maxKeys = 0;
  let maxLiveBytes = 0;
  let maxHistoryBytes = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) prefix = reader.bytes();
    else if (tag === 16) maxKeys = reader.uint64();
    else if (tag === 24) maxLiveBytes = reader.uint64();
    else if (tag === 32) maxHistoryBytes = reader.uint64();
    else reader.skip(tag);
  }
  return { prefix, maxKeys, maxLiveBytes, maxHistoryBytes };
}

export const encodeQuotaRule = /* @__PURE__ */ encoder(writeQuotaRule);
export const decodeQuotaRule = /* @__PURE__ */ decoder(readQuotaRule);

export interface QuotaRemoveRequest {
  readonly prefix: ByteString;
}

export function writeQuotaRemoveRequest(writer: Writer, message: QuotaRemoveRequest): void {
  writer.bytes(10, message.prefix);
}

export function readQuotaRemoveRequest(reader: Reader): QuotaRemoveRequest {
  let prefix = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) prefix = reader.bytes();
    else reader.skip(tag);
  }
  return { prefix };
}

export const encodeQuotaRemoveRequest = /* @__PURE__ */ encoder(writeQuotaRemoveRequest);
export const decodeQuotaRemoveRequest = /* @__PURE__ */ decoder(readQuotaRemoveRequest);

export interface QuotaChangeResponse {
  readonly header: ResponseHeader | undefined;
  /** The rule that was replaced or removed, if any. */
  readonly previous: QuotaRule | undefined;
}

export function writeQuotaChangeResponse(writer: Writer, message: QuotaChangeResponse): void {
  writer.message(18, message.previous, writeQuotaRule);
  writer.message(10, message.header, writeResponseHeader);
}

export function readQuotaChangeResponse(reader: Reader): QuotaChangeResponse {
  let header: ResponseHeader | undefined;
  let previous: QuotaRule | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) previous = reader.message(readQuotaRule);
    else reader.skip(tag);
  }
  return { header, previous };
}

export const encodeQuotaChangeResponse = /* @__PURE__ */ encoder(writeQuotaChangeResponse);
export const decodeQuotaChangeResponse = /* @__PURE__ */ decoder(readQuotaChangeResponse);

export interface QuotaListResponse {
  readonly header: ResponseHeader | undefined;
  /** In ascending order of prefix. */
  readonly quotas: readonly QuotaStatus[];
  /** Whether the member compacts the history automatically. */
  readonly isCompactionAutomatic: boolean;
}

export function writeQuotaListResponse(writer: Writer, message: QuotaListResponse): void {
  writer.bool(24, message.isCompactionAutomatic);
  writer.messages(18, message.quotas, writeQuotaStatus);
  writer.message(10, message.header, writeResponseHeader);
}

export function readQuotaListResponse(reader: Reader): QuotaListResponse {
  let header: ResponseHeader | undefined;
  const quotas: QuotaStatus[] = [];
  let isCompactionAutomatic = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) quotas.push(reader.message(readQuotaStatus));
    else if (tag === 24) isCompactionAutomatic = reader.bool();
    else reader.skip(tag);
  }
  return { header, quotas, isCompactionAutomatic };
}

export const encodeQuotaListResponse = /* @__PURE__ */ encoder(writeQuotaListResponse);
export const decodeQuotaListResponse = /* @__PURE__ */ decoder(readQuotaListResponse);

export interface QuotaStatus {
  readonly rule: QuotaRule;
  /** True while the member is counting the usage. The fields below are then 0. */
  readonly isCounting: boolean;
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyBytes: number;
}

export function writeQuotaStatus(writer: Writer, message: QuotaStatus): void {
  writer.int64(40, message.historyBytes);
  writer.int64(32, message.liveBytes);
  writer.int64(24, message.keys);
  writer.bool(16, message.isCounting);
  writer.message(10, message.rule, writeQuotaRule);
}

export function readQuotaStatus(reader: Reader): QuotaStatus {
  let rule: QuotaRule | undefined;
  let isCounting = false;
  let keys = 0;
  let liveBytes = 0;
  let historyBytes = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) rule = reader.message(readQuotaRule);
    else if (tag === 16) isCounting = reader.bool();
    else if (tag === 24) keys = reader.uint64();
    else if (tag === 32) liveBytes = reader.uint64();
    else if (tag === 40) historyBytes = reader.uint64();
    else reader.skip(tag);
  }
  return {
    rule: rule ?? { prefix: EMPTY, maxKeys: 0, maxLiveBytes: 0, maxHistoryBytes: 0 },
    isCounting,
    keys,
    liveBytes,
    historyBytes,
  };
}

export const encodeQuotaStatus = /* @__PURE__ */ encoder(writeQuotaStatus);
export const decodeQuotaStatus = /* @__PURE__ */ decoder(readQuotaStatus);

/** How and when one timeline began. Every bootstrap, restore and forced recovery begins a new timeline. */
export interface TimelineRecord {
  /** 16 random hexadecimal digits. */
  readonly id: string;
  /** "bootstrap", "restore", "forced recovery" or "import from etcd". */
  readonly reason: string;
  /** Milliseconds since the Unix epoch. It is always later than the parent's time. */
  readonly timeMs: number;
  readonly firstRevision: number;
  /** Empty after a bootstrap or an import from etcd. */
  readonly parentId: string;
  /** The revision up to which this timeline is known to contain its parent's changes, or 0 after a bootstrap. */
  readonly forkRevision: number;
  /** The value for TimelineState.secret. It is set only in the command that ends a pending timeline. */
  readonly secret?: string;
}

export function writeTimelineRecord(writer: Writer, message: TimelineRecord): void {
  writer.text(58, message.secret ?? "");
  writer.int64(48, message.forkRevision);
  writer.text(42, message.parentId);
  writer.int64(32, message.firstRevision);
  writer.int64(24, message.timeMs);
  writer.text(18, message.reason);
  writer.text(10, message.id);
}

export function readTimelineRecord(reader: Reader): TimelineRecord {
  let id = "";
  let reason = "";
  let timeMs = 0;
  let firstRevision = 0;
  let parentId = "";
  let forkRevision = 0;
  let secret = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) id = reader.text();
    else if (tag === 18) reason = reader.text();
    else if (tag === 24) timeMs = reader.int64();
    else if (tag === 32) firstRevision = reader.int64();
    else if (tag === 42) parentId = reader.text();
    else if (tag === 48) forkRevision = reader.int64();
    else if (tag === 58) secret = reader.text();
    else throw new UnknownFieldError("a timeline", tag >>> 3);
  }
  return secret === ""
    ? { id, reason, timeMs, firstRevision, parentId, forkRevision }
    : { id, reason, timeMs, firstRevision, parentId, forkRevision, secret };
}

export const encodeTimelineRecord = /* @__PURE__ */ encoder(writeTimelineRecord);
export const decodeTimelineRecord = /* @__PURE__ */ decoder(readTimelineRecord);

export interface TimelinesResponse {
  readonly header: ResponseHeader | undefined;
  /** The current timeline and its most recent ancestors, newest first. */
  readonly timelines: readonly TimelineRecord[];
  /** The term and the index of the last entry in this member's log, which need not be committed. */
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** The commit time of the last write that this member has applied, or 0. */
  readonly lastWriteTimeMs: number;
  /** True if operations are not stored, because a member that may not read them has yet to be upgraded. */
  readonly dropsOperations?: boolean;
}

export function writeTimelinesResponse(writer: Writer, message: TimelinesResponse): void {
  writer.bool(48, message.dropsOperations ?? false);
  writer.int64(40, message.lastWriteTimeMs);
  writer.int64(32, message.lastIndex);
  writer.int64(24, message.lastTerm);
  writer.messages(18, message.timelines, writeTimelineRecord);
  writer.message(10, message.header, writeResponseHeader);
}

export function readTimelinesResponse(reader: Reader): TimelinesResponse {
  let header: ResponseHeader | undefined;
  const timelines: TimelineRecord[] = [];
  let lastTerm = 0;
  let lastIndex = 0;
  let lastWriteTimeMs = 0;
  let dropsOperations = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) timelines.push(reader.message(readTimelineRecord));
    else if (tag === 24) lastTerm = reader.uint64();
    else if (tag === 32) lastIndex = reader.uint64();
    else if (tag === 40) lastWriteTimeMs = reader.int64();
    else if (tag === 48) dropsOperations = reader.bool();
    else reader.skip(tag);
  }
  return dropsOperations === false
    ? { header, timelines, lastTerm, lastIndex, lastWriteTimeMs }
    : { header, timelines, lastTerm, lastIndex, lastWriteTimeMs, dropsOperations };
}

export const encodeTimelinesResponse = /* @__PURE__ */ encoder(writeTimelinesResponse);
export const decodeTimelinesResponse = /* @__PURE__ */ decoder(readTimelinesResponse);

/** A change must pass every filter that is set. Times are in milliseconds since the Unix epoch. */
export interface ChangesRequest {
  /** From 1 to 1,000 ranges. */
  readonly ranges: readonly KeyInterval[];
  /** The first and the last revision, inclusive. 0 means no bound. The last revision must exist. */
  readonly fromRevision: number;
  readonly toRevision: number;
  /** The earliest and the latest commit time, inclusive. A change whose time is unknown passes. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /**
   * At most 1,000 authors, of which "server" is the cluster itself. A change whose author is unknown passes.
   * An unverified name matches only if the caller has neither an authenticated user nor a verified certificate name.
   */
  readonly authors: readonly string[];
  /** Whole words that the note must contain. */
  readonly note: string;
  /** 1: only puts. 2: only deletions. */
  readonly type: number;
  readonly keysOnly: boolean;
  /** Whether to return the version that each change replaced. */
  readonly prevKv: boolean;
  /** By default, the newest revision comes first. The changes of one revision are always in the order in which they were made. */
  readonly oldestFirst: boolean;
  /** The number of changes after which the page ends with the current revision. 0 leaves that to the size of the page. */
  readonly limit: number;
  /** The field next of the preceding page. Not set for the first page. */
  readonly start: ChangePosition | undefined;
  /** The ID of an operation, "none" for the writes that belong to no operation, or "undo" for those of every undo. */
  readonly operation?: string;
  /**
   * Permits leaving out unchanged puts and the routine writes of busy keys, which src/history/streak.ts defines. The result still
   * has the first routine write of each run, and the newest one within the requested revisions.
   */
  readonly skipsRoutine?: boolean;
}

export function writeChangesRequest(writer: Writer, message: ChangesRequest): void {
  writer.bool(120, message.skipsRoutine ?? false);
  writer.text(114, message.operation ?? "");
  writer.message(106, message.start, writeChangePosition);
  writer.int64(96, message.limit);
  writer.bool(88, message.oldestFirst);
  writer.bool(80, message.prevKv);
  writer.bool(72, message.keysOnly);
  writer.int64(64, message.type);
  writer.text(58, message.note);
  writer.texts(50, message.authors);
  writer.int64(40, message.untilMs);
  writer.int64(32, message.sinceMs);
  writer.int64(24, message.toRevision);
  writer.int64(16, message.fromRevision);
  writer.messages(10, message.ranges, writeKeyInterval);
}

export function readChangesRequest(reader: Reader): ChangesRequest {
  const ranges: KeyInterval[] = [];
  let fromRevision = 0;
  let toRevision = 0;
  let sinceMs = 0;
  let untilMs = 0;
  const authors: string[] = [];
  let note = "";
  let type = 0;
  let keysOnly = false;
  let prevKv = false;
  let oldestFirst = false;
  let limit = 0;
  let start: ChangePosition | undefined;
  let operation = "";
  let skipsRoutine = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) ranges.push(reader.message(readKeyInterval));
    else if (tag === 16) fromRevision = reader.clampedInt64();
    else if (tag === 24) toRevision = reader.clampedInt64();
    else if (tag === 32) sinceMs = reader.int64();
    else if (tag === 40) untilMs = reader.int64();
    else if (tag === 50) authors.push(reader.text());
    else if (tag === 58) note = reader.text();
    else if (tag === 64) type = reader.uint64();
    else if (tag === 72) keysOnly = reader.bool();
    else if (tag === 80) prevKv = reader.bool();
    else if (tag === 88) oldestFirst = reader.bool();
    else if (tag === 96) limit = reader.clampedInt64();
    else if (tag === 106) start = reader.message(readChangePosition);
    else if (tag === 114) operation = reader.text();
    else if (tag === 120) skipsRoutine = reader.bool();
    else reader.skip(tag);
  }
  return operation === ""
    ? skipsRoutine === false
      ? {
          ranges,
          fromRevision,
          toRevision,
          sinceMs,
          untilMs,
          authors,
          note,
          type,
          keysOnly,
          prevKv,
          oldestFirst,
          limit,
          start,
        }
      : {
          ranges,
          fromRevision,
          toRevision,
          sinceMs,
          untilMs,
          authors,
          note,
          type,
          keysOnly,
          prevKv,
          oldestFirst,
          limit,
          start,
          skipsRoutine,
        }
    : skipsRoutine === false
      ? {
          ranges,
          fromRevision,
          toRevision,
          sinceMs,
          untilMs,
          authors,
          note,
          type,
          keysOnly,
          prevKv,
          oldestFirst,
          limit,
          start,
          operation,
        }
      : {
          ranges,
          fromRevision,
          toRevision,
          sinceMs,
          untilMs,
          authors,
          note,
          type,
          keysOnly,
          prevKv,
          oldestFirst,
          limit,
          start,
          operation,
          skipsRoutine,
        };
}

export const encodeChangesRequest = /* @__PURE__ */ encoder(writeChangesRequest);
export const decodeChangesRequest = /* @__PURE__ */ decoder(readChangesRequest);

/** A range of keys, as in RangeRequest. */
export interface KeyInterval {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}

export function writeKeyInterval(writer: Writer, message: KeyInterval): void {
  writer.bytes(18, message.rangeEnd);
  writer.bytes(10, message.key);
}

export function readKeyInterval(reader: Reader): KeyInterval {
  let key = EMPTY;
  let rangeEnd = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) rangeEnd = reader.bytes();
    else reader.skip(tag);
  }
  return { key, rangeEnd };
}

export const encodeKeyInterval = /* @__PURE__ */ encoder(writeKeyInterval);
export const decodeKeyInterval = /* @__PURE__ */ decoder(readKeyInterval);

export interface ReadableRangesResponse {
  readonly header: ResponseHeader | undefined;
  /** In ascending order. They neither overlap nor touch, and each has a range_end, even if it holds one key. */
  readonly ranges: readonly KeyInterval[];
}

export function writeReadableRangesResponse(writer: Writer, message: ReadableRangesResponse): void {
  writer.messages(18, message.ranges, writeKeyInterval);
  writer.message(10, message.header, writeResponseHeader);
}

export function readReadableRangesResponse(reader: Reader): ReadableRangesResponse {
  let header: ResponseHeader | undefined;
  const ranges: KeyInterval[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) ranges.push(reader.message(readKeyInterval));
    else reader.skip(tag);
  }
  return { header, ranges };
}

export const encodeReadableRangesResponse = /* @__PURE__ */ encoder(writeReadableRangesResponse);
export const decodeReadableRangesResponse = /* @__PURE__ */ decoder(readReadableRangesResponse);

export interface ChangePosition {
  readonly revision: number;
  readonly sub: number;
}

export function writeChangePosition(writer: Writer, message: ChangePosition): void {
  writer.int64(16, message.sub);
  writer.int64(8, message.revision);
}

export function readChangePosition(reader: Reader): ChangePosition {
  let revision = 0;
  let sub = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) revision = reader.int64();
    else if (tag === 16) sub = reader.int64();
    else reader.skip(tag);
  }
  return { revision, sub };
}

export const encodeChangePosition = /* @__PURE__ */ encoder(writeChangePosition);
export const decodeChangePosition = /* @__PURE__ */ decoder(readChangePosition);

/** One request searches for about a second, so a page can be empty without being the last. */
export interface ChangesResponse {
  readonly header: ResponseHeader | undefined;
  readonly changes: readonly RecordChange[];
  /** Set if revisions that follow the changes of this page cannot be read. */
  readonly gap: ChangeGap | undefined;
  /** The prefixes within the ranges that the change log has left out in the revisions of this page. */
  readonly excluded: readonly ByteString[];
  /** Not set on the last page. */
  readonly next: ChangePosition | undefined;
  /** True if the requested operation has also changed keys outside the ranges, in the revisions that this page has searched. */
  readonly hasOtherKeys?: boolean;
}

export function writeChangesResponse(writer: Writer, message: ChangesResponse): void {
  writer.bool(48, message.hasOtherKeys ?? false);
  writer.message(42, message.next, writeChangePosition);
  writer.bytesList(34, message.excluded);
  writer.message(26, message.gap, writeChangeGap);
  writer.messages(18, message.changes, writeRecordChange);
  writer.message(10, message.header, writeResponseHeader);
}

export function readChangesResponse(reader: Reader): ChangesResponse {
  let header: ResponseHeader | undefined;
  const changes: RecordChange[] = [];
  let gap: ChangeGap | undefined;
  const excluded: ByteString[] = [];
  let next: ChangePosition | undefined;
  let hasOtherKeys = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) changes.push(reader.message(readRecordChange));
    else if (tag === 26) gap = reader.message(readChangeGap);
    else if (tag === 34) excluded.push(reader.bytes());
    else if (tag === 42) next = reader.message(readChangePosition);
    else if (tag === 48) hasOtherKeys = reader.bool();
    else reader.skip(tag);
  }
  return hasOtherKeys === false
    ? { header, changes, gap, excluded, next }
    : { header, changes, gap, excluded, next, hasOtherKeys };
}

export const encodeChangesResponse = /* @__PURE__ */ encoder(writeChangesResponse);
export const decodeChangesResponse = /* @__PURE__ */ decoder(readChangesResponse);

export interface RecordChange {
  readonly record: KeyRecord;
  /** Not set if the change created the key. */
  readonly previous: KeyRecord | undefined;
}

export function writeRecordChange(writer: Writer, message: RecordChange): void {
  writer.message(18, message.previous, writeKeyRecord);
  writer.message(10, message.record, writeKeyRecord);
}

export function readRecordChange(reader: Reader): RecordChange {
  let record: KeyRecord | undefined;
  let previous: KeyRecord | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) record = reader.message(readKeyRecord);
    else if (tag === 18) previous = reader.message(readKeyRecord);
    else reader.skip(tag);
  }
  return {
    record: record ?? {
      key: EMPTY,
      modRevision: 0,
      sub: 0,
      createRevision: 0,
      version: 0,
      value: EMPTY,
      lease: 0n,
      tombstone: false,
      stamp: undefined,
      streak: undefined,
      isThinned: false,
      lastChange: undefined,
      isErased: false,
    },
    previous,
  };
}

export const encodeRecordChange = /* @__PURE__ */ encoder(writeRecordChange);
export const decodeRecordChange = /* @__PURE__ */ decoder(readRecordChange);

/** Revisions whose changes a member lacks. The missing changes were made between the two times, of which 0 is unknown. */
export interface ChangeGap {
  readonly from: number;
  readonly to: number;
  readonly fromTimeMs: number;
  readonly toTimeMs: number;
  /** True if the member has nothing older either. */
  readonly isStart: boolean;
  /**
   * True if the member has the changes, but the caller was given some of the keys only afterwards. The changes of its other keys
   * in these revisions are still returned, and several pages can have the same gap.
   */
  readonly isBeforeGrant?: boolean;
}

export function writeChangeGap(writer: Writer, message: ChangeGap): void {
  writer.bool(48, message.isBeforeGrant ?? false);
  writer.bool(40, message.isStart);
  writer.int64(32, message.toTimeMs);
  writer.int64(24, message.fromTimeMs);
  writer.int64(16, message.to);
  writer.int64(8, message.from);
}

export function readChangeGap(reader: Reader): ChangeGap {
  let from = 0;
  let to = 0;
  let fromTimeMs = 0;
  let toTimeMs = 0;
  let isStart = false;
  let isBeforeGrant = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) from = reader.int64();
    else if (tag === 16) to = reader.int64();
    else if (tag === 24) fromTimeMs = reader.int64();
    else if (tag === 32) toTimeMs = reader.int64();
    else if (tag === 40) isStart = reader.bool();
    else if (tag === 48) isBeforeGrant = reader.bool();
    else reader.skip(tag);
  }
  return isBeforeGrant === false
    ? { from, to, fromTimeMs, toTimeMs, isStart }
    : { from, to, fromTimeMs, toTimeMs, isStart, isBeforeGrant };
}

export const encodeChangeGap = /* @__PURE__ */ encoder(writeChangeGap);
export const decodeChangeGap = /* @__PURE__ */ decoder(readChangeGap);

export interface PastRangeRequest {
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
  /** 0 selects the current revision. */
  readonly revision: number;
  /** The most keys to return. A page with large values has fewer. 0 leaves the number to the member. */
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Whether to count the keys at a compacted revision, for which the member reads every later change of the range. */
  readonly isCounted: boolean;
}

export function writePastRangeRequest(writer: Writer, message: PastRangeRequest): void {
  writer.bool(48, message.isCounted);
  writer.bool(40, message.keysOnly);
  writer.int64(32, message.limit);
  writer.int64(24, message.revision);
  writer.bytes(18, message.rangeEnd);
  writer.bytes(10, message.key);
}

export function readPastRangeRequest(reader: Reader): PastRangeRequest {
  let key = EMPTY;
  let rangeEnd = EMPTY;
  let revision = 0;
  let limit = 0;
  let keysOnly = false;
  let isCounted = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) rangeEnd = reader.bytes();
    else if (tag === 24) revision = reader.clampedInt64();
    else if (tag === 32) limit = reader.clampedInt64();
    else if (tag === 40) keysOnly = reader.bool();
    else if (tag === 48) isCounted = reader.bool();
    else reader.skip(tag);
  }
  return { key, rangeEnd, revision, limit, keysOnly, isCounted };
}

export const encodePastRangeRequest = /* @__PURE__ */ encoder(writePastRangeRequest);
export const decodePastRangeRequest = /* @__PURE__ */ decoder(readPastRangeRequest);

export interface PastRangeResponse {
  readonly header: ResponseHeader | undefined;
  /** In ascending order of key. */
  readonly records: readonly KeyRecord[];
  /** True if more keys may follow. */
  readonly more: boolean;
  /** The number of keys in the range, or -1 if they were not counted. */
  readonly count: number;
  /** Set instead of the fields above if later changes are missing. The oldest revision that can be read is its last one. */
  readonly gap: ChangeGap | undefined;
  /** The prefix that the change log has left out, if that is the reason for the gap. */
  readonly excluded: ByteString;
}

export function writePastRangeResponse(writer: Writer, message: PastRangeResponse): void {
  writer.bytes(50, message.excluded);
  writer.message(42, message.gap, writeChangeGap);
  writer.int64(32, message.count);
  writer.bool(24, message.more);
  writer.messages(18, message.records, writeKeyRecord);
  writer.message(10, message.header, writeResponseHeader);
}

export function readPastRangeResponse(reader: Reader): PastRangeResponse {
  let header: ResponseHeader | undefined;
  const records: KeyRecord[] = [];
  let more = false;
  let count = 0;
  let gap: ChangeGap | undefined;
  let excluded = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) records.push(reader.message(readKeyRecord));
    else if (tag === 24) more = reader.bool();
    else if (tag === 32) count = reader.int64();
    else if (tag === 42) gap = reader.message(readChangeGap);
    else if (tag === 50) excluded = reader.bytes();
    else reader.skip(tag);
  }
  return { header, records, more, count, gap, excluded };
}

export const encodePastRangeResponse = /* @__PURE__ */ encoder(writePastRangeResponse);
export const decodePastRangeResponse = /* @__PURE__ */ decoder(readPastRangeResponse);

export interface ChangeLogUsageResponse {
  readonly header: ResponseHeader | undefined;
  /** The keys and prefixes that take at least a tenth of the log, the largest first. */
  readonly largest: readonly ChangeLogShare[];
}

export function writeChangeLogUsageResponse(writer: Writer, message: ChangeLogUsageResponse): void {
  writer.messages(18, message.largest, writeChangeLogShare);
  writer.message(10, message.header, writeResponseHeader);
}

export function readChangeLogUsageResponse(reader: Reader): ChangeLogUsageResponse {
  let header: ResponseHeader | undefined;
  const largest: ChangeLogShare[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) largest.push(reader.message(readChangeLogShare));
    else reader.skip(tag);
  }
  return { header, largest };
}

export const encodeChangeLogUsageResponse = /* @__PURE__ */ encoder(writeChangeLogUsageResponse);
export const decodeChangeLogUsageResponse = /* @__PURE__ */ decoder(readChangeLogUsageResponse);

export interface ChangeLogShare {
  readonly prefix: ByteString;
  readonly sizeBytes: number;
}

export function writeChangeLogShare(writer: Writer, message: ChangeLogShare): void {
  writer.int64(16, message.sizeBytes);
  writer.bytes(10, message.prefix);
}

export function readChangeLogShare(reader: Reader): ChangeLogShare {
  let prefix = EMPTY;
  let sizeBytes = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) prefix = reader.bytes();
    else if (tag === 16) sizeBytes = reader.int64();
    else reader.skip(tag);
  }
  return { prefix, sizeBytes };
}

export const encodeChangeLogShare = /* @__PURE__ */ encoder(writeChangeLogShare);
export const decodeChangeLogShare = /* @__PURE__ */ decoder(readChangeLogShare);

export interface AuthChangesResponse {
  readonly header: ResponseHeader | undefined;
  /** The current users and roles with their changes, and without the key that signs tokens. */
  readonly records: AuthRecords;
}

export function writeAuthChangesResponse(writer: Writer, message: AuthChangesResponse): void {
  writer.message(18, message.records, writeAuthRecords);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthChangesResponse(reader: Reader): AuthChangesResponse {
  let header: ResponseHeader | undefined;
  let records: AuthRecords | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) records = reader.message(readAuthRecords);
    else reader.skip(tag);
  }
  return {
    header,
    records: records ?? {
      isEnabled: false,
      revision: 0,
      tokenKey: EMPTY,
      users: [],
      roles: [],
      history: undefined,
      revoked: undefined,
    },
  };
}

export const encodeAuthChangesResponse = /* @__PURE__ */ encoder(writeAuthChangesResponse);
export const decodeAuthChangesResponse = /* @__PURE__ */ decoder(readAuthChangesResponse);

export interface ForgetRequest {
  readonly revision: number;
  /**
   * If there are any, only the old values of the keys that match one are erased, and all changes stay in the change log. In a
   * pattern, * stands for any text, and \x2a for a star. At most 1,000, from cluster version 10.
   */
  readonly patterns: readonly ByteString[];
}

export function writeForgetRequest(writer: Writer, message: ForgetRequest): void {
  writer.bytesList(18, message.patterns);
  writer.int64(8, message.revision);
}

export function readForgetRequest(reader: Reader): ForgetRequest {
  let revision = 0;
  const patterns: ByteString[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) revision = reader.int64();
    else if (tag === 18) patterns.push(reader.bytes());
    else throw new UnknownFieldError("a request to forget", tag >>> 3);
  }
  return { revision, patterns };
}

export const encodeForgetRequest = /* @__PURE__ */ encoder(writeForgetRequest);
export const decodeForgetRequest = /* @__PURE__ */ decoder(readForgetRequest);

export interface ForgetResponse {
  readonly header: ResponseHeader | undefined;
  /** The members that erase the changes when they return. One that has no name is listed with its hexadecimal ID. */
  readonly unreachableMembers: readonly string[];
}

export function writeForgetResponse(writer: Writer, message: ForgetResponse): void {
  writer.texts(18, message.unreachableMembers);
  writer.message(10, message.header, writeResponseHeader);
}

export function readForgetResponse(reader: Reader): ForgetResponse {
  let header: ResponseHeader | undefined;
  const unreachableMembers: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) unreachableMembers.push(reader.text());
    else reader.skip(tag);
  }
  return { header, unreachableMembers };
}

export const encodeForgetResponse = /* @__PURE__ */ encoder(writeForgetResponse);
export const decodeForgetResponse = /* @__PURE__ */ decoder(readForgetResponse);

export interface StampsRequest {
  /** At most 1,000 versions. */
  readonly versions: readonly KeyVersion[];
}

export function writeStampsRequest(writer: Writer, message: StampsRequest): void {
  writer.messages(10, message.versions, writeKeyVersion);
}

export function readStampsRequest(reader: Reader): StampsRequest {
  const versions: KeyVersion[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) versions.push(reader.message(readKeyVersion));
    else reader.skip(tag);
  }
  return { versions };
}

export const encodeStampsRequest = /* @__PURE__ */ encoder(writeStampsRequest);
export const decodeStampsRequest = /* @__PURE__ */ decoder(readStampsRequest);

/** The put or the deletion of a key at exactly one revision. */
export interface KeyVersion {
  readonly key: ByteString;
  readonly revision: number;
}

export function writeKeyVersion(writer: Writer, message: KeyVersion): void {
  writer.int64(16, message.revision);
  writer.bytes(10, message.key);
}

export function readKeyVersion(reader: Reader): KeyVersion {
  let key = EMPTY;
  let revision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 16) revision = reader.clampedInt64();
    else reader.skip(tag);
  }
  return { key, revision };
}

export const encodeKeyVersion = /* @__PURE__ */ encoder(writeKeyVersion);
export const decodeKeyVersion = /* @__PURE__ */ decoder(readKeyVersion);

export interface StampsResponse {
  readonly header: ResponseHeader | undefined;
  /** One stamp for each requested version. It is empty if the version does not exist or has no stamp. */
  readonly stamps: readonly Stamp[];
}

export function writeStampsResponse(writer: Writer, message: StampsResponse): void {
  writer.messages(18, message.stamps, writeStamp);
  writer.message(10, message.header, writeResponseHeader);
}

export function readStampsResponse(reader: Reader): StampsResponse {
  let header: ResponseHeader | undefined;
  const stamps: Stamp[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) stamps.push(reader.message(readStamp));
    else reader.skip(tag);
  }
  return { header, stamps };
}

export const encodeStampsResponse = /* @__PURE__ */ encoder(writeStampsResponse);
export const decodeStampsResponse = /* @__PURE__ */ decoder(readStampsResponse);

/**
 * Who made a change, when and why. A client sends the note in the metadata "metastore-note", as percent-encoded UTF-8
 * of at most 200 bytes. A client without credentials can send a name of at most 64 bytes in "metastore-author", in the same
 * encoding. The server determines everything else.
 */
export interface Stamp {
  /** 1: an authenticated user. 2: the common name of a verified certificate. 3: the client's address. 4: the server. */
  readonly authorKind: number;
  /**
   * For kind 3, the address is followed by a space and the client's unverified name, if the client sent one. An address has no
   * space. Never show that name as if it were a user.
   */
  readonly author: string;
  /** The commit time in milliseconds since the Unix epoch, or 0 if it is unknown. */
  readonly timeMs: number;
  readonly note: string;
  /** The metadata "metastore-operation" of the write: the ID of its operation. An undo adds a colon and what it took back. */
  readonly operation?: string;
}

export function writeStamp(writer: Writer, message: Stamp): void {
  writer.text(42, message.operation ?? "");
  writer.text(34, message.note);
  writer.int64(24, message.timeMs);
  writer.text(18, message.author);
  writer.int64(8, message.authorKind);
}

export function readStamp(reader: Reader): Stamp {
  let authorKind = 0;
  let author = "";
  let timeMs = 0;
  let note = "";
  let operation = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) authorKind = reader.uint64();
    else if (tag === 18) author = reader.text();
    else if (tag === 24) timeMs = reader.int64();
    else if (tag === 34) note = reader.text();
    else if (tag === 42) operation = reader.text();
    else reader.skip(tag);
  }
  return operation === ""
    ? { authorKind, author, timeMs, note }
    : { authorKind, author, timeMs, note, operation };
}

export const encodeStamp = /* @__PURE__ */ encoder(writeStamp);
export const decodeStamp = /* @__PURE__ */ decoder(readStamp);

/** Times are in milliseconds since the Unix epoch. */
export interface CommitTimesRequest {
  /** The revisions whose commit times are requested, at most 10,000. */
  readonly revisions: readonly number[];
  /** The time whose revision is requested, or 0. If a corrected clock has made it ambiguous, the call fails with FAILED_PRECONDITION. */
  readonly timeMs: number;
}

export function writeCommitTimesRequest(writer: Writer, message: CommitTimesRequest): void {
  writer.int64(16, message.timeMs);
  writer.packedInt64(10, message.revisions);
}

export function readCommitTimesRequest(reader: Reader): CommitTimesRequest {
  const revisions: number[] = [];
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) reader.packed(revisions, (reader) => reader.int64());
    else if (tag === 8) revisions.push(reader.int64());
    else if (tag === 16) timeMs = reader.int64();
    else reader.skip(tag);
  }
  return { revisions, timeMs };
}

export const encodeCommitTimesRequest = /* @__PURE__ */ encoder(writeCommitTimesRequest);
export const decodeCommitTimesRequest = /* @__PURE__ */ decoder(readCommitTimesRequest);

/** A time of 0 is unknown. */
export interface CommitTimesResponse {
  readonly header: ResponseHeader | undefined;
  /** The commit time of each requested revision. */
  readonly timesMs: readonly number[];
  /** The latest revision committed at or before the requested time, or 0 if that time is before earliest_time_ms. */
  readonly revision: number;
  /** The oldest revision that etcd's API can read, and its commit time. */
  readonly oldestRevision: number;
  readonly oldestTimeMs: number;
  /** The earliest time for which the revision is known, also from the change log. */
  readonly earliestTimeMs: number;
  /** The oldest revision that PastRange can read. */
  readonly earliestRevision: number;
}

export function writeCommitTimesResponse(writer: Writer, message: CommitTimesResponse): void {
  writer.int64(56, message.earliestRevision);
  writer.int64(48, message.earliestTimeMs);
  writer.int64(40, message.oldestTimeMs);
  writer.int64(32, message.oldestRevision);
  writer.int64(24, message.revision);
  writer.packedInt64(18, message.timesMs);
  writer.message(10, message.header, writeResponseHeader);
}

export function readCommitTimesResponse(reader: Reader): CommitTimesResponse {
  let header: ResponseHeader | undefined;
  const timesMs: number[] = [];
  let revision = 0;
  let oldestRevision = 0;
  let oldestTimeMs = 0;
  let earliestTimeMs = 0;
  let earliestRevision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) reader.packed(timesMs, (reader) => reader.int64());
    else if (tag === 16) timesMs.push(reader.int64());
    else if (tag === 24) revision = reader.int64();
    else if (tag === 32) oldestRevision = reader.int64();
    else if (tag === 40) oldestTimeMs = reader.int64();
    else if (tag === 48) earliestTimeMs = reader.int64();
    else if (tag === 56) earliestRevision = reader.int64();
    else reader.skip(tag);
  }
  return { header, timesMs, revision, oldestRevision, oldestTimeMs, earliestTimeMs, earliestRevision };
}

export const encodeCommitTimesResponse = /* @__PURE__ */ encoder(writeCommitTimesResponse);
export const decodeCommitTimesResponse = /* @__PURE__ */ decoder(readCommitTimesResponse);

/**
 * An operation that is replicated through the Raft log and applied by the state machine. Each kind has a row in
 * src/server/state/commands.
 */
export type Command =
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | { readonly kind: "compaction"; readonly request: CompactionRequest }
  | {
      readonly kind: "leaseGrant";
      readonly id: bigint;
      /** The time to live, in seconds. */
      readonly ttl: number;
      readonly leaseTimeMs: number;
    }
  | { readonly kind: "leaseRevoke"; readonly request: LeaseRevokeRequest }
  | { readonly kind: "leaseTick"; readonly leaseTimeMs: number; readonly fixed: readonly FixedLease[] }
  | { readonly kind: "leaseFloat"; readonly ids: readonly bigint[] }
  | { readonly kind: "alarm"; readonly request: AlarmRequest }
  | {
      readonly kind: "memberAttributes";
      readonly memberId: bigint;
      readonly name: string;
      readonly clientUrls: readonly string[];
    }
  | { readonly kind: "clusterVersion"; readonly version: number }
  | { readonly kind: "auth"; readonly change: AuthChange }
  | {
      readonly kind: "commitTime";
      /** Milliseconds since the Unix epoch. */
      readonly timeMs: number;
    }
  | { readonly kind: "quotaSet"; readonly request: QuotaRule }
  | { readonly kind: "quotaRemove"; readonly request: QuotaRemoveRequest }
  | {
      readonly kind: "restrictedTxn";
      readonly request: TxnRequest;
      /** The transaction is rejected if the branches that it takes put a key under one of these prefixes. */
      readonly fullPrefixes: readonly ByteString[];
    }
  | { readonly kind: "beginTimeline"; readonly record: TimelineRecord }
  | { readonly kind: "forget"; readonly request: ForgetRequest }
  | {
      readonly kind: "hashExpiry";
      /** A hash expires if its user last had it at or before this time, in milliseconds since the Unix epoch. */
      readonly timeMs: number;
    };

/**
 * The data of one log entry. A reader rejects unknown fields, here and in the embedded messages other than the
 * requests of RPCs. Members that read a command differently would diverge.
 */
export interface ProposedCommand {
  readonly id: {
    /** The id of the member that proposed the command. */
    readonly proposer: bigint;
    /** A number that changes whenever that member restarts. */
    readonly incarnationId: number;
    /** The number of the command within the incarnation. */
    readonly sequence: number;
  };
  readonly command: Command;
  /** Not set if the client had no credentials, or if authentication was disabled on the proposing member. */
  readonly caller?: Caller | undefined;
  /**
   * Set for a command that needs a stamp and has a note, an operation or no authenticated user. Unlike
   * the caller, it has no effect on authorization.
   */
  readonly origin?: Origin | undefined;
  /**
   * Set for a command that has a put with ignore_value. The command is rejected if the values that it copies would
   * take StateMeta.written_bytes above this number.
   */
  readonly writtenBytesMax?: bigint;
}

export function writeProposedCommand(writer: Writer, message: ProposedCommand): void {
  writer.bigUint64(184, message.writtenBytesMax ?? 0n);
  writer.message(146, message.origin, writeOrigin);
  writer.message(130, message.caller, writeCaller);
  if (message.command.kind === "put") writer.message(34, message.command.request, writePutRequest);
  else if (message.command.kind === "deleteRange")
    writer.message(42, message.command.request, writeDeleteRangeRequest);
  else if (message.command.kind === "txn") writer.message(50, message.command.request, writeTxnRequest);
  else if (message.command.kind === "compaction")
    writer.message(58, message.command.request, writeCompactionRequest);
  else if (message.command.kind === "leaseGrant") writer.message(66, message.command, writeLeaseGrant);
  else if (message.command.kind === "leaseRevoke")
    writer.message(74, message.command.request, writeLeaseRevokeRequest);
  else if (message.command.kind === "leaseTick") writer.message(82, message.command, writeLeaseTick);
  else if (message.command.kind === "leaseFloat") writer.message(90, message.command, writeLeaseFloat);
  else if (message.command.kind === "alarm") writer.message(98, message.command.request, writeAlarmRequest);
  else if (message.command.kind === "memberAttributes")
    writer.message(106, message.command, writeMemberAttributes);
  else if (message.command.kind === "clusterVersion")
    writer.message(114, message.command, writeClusterVersion);
  else if (message.command.kind === "auth") writer.message(122, message.command.change, writeAuthChange);
  else if (message.command.kind === "commitTime") writer.message(138, message.command, writeCommitTime);
  else if (message.command.kind === "quotaSet") writer.message(154, message.command.request, writeQuotaRule);
  else if (message.command.kind === "quotaRemove")
    writer.message(162, message.command.request, writeQuotaRemoveRequest);
  else if (message.command.kind === "restrictedTxn") writer.message(170, message.command, writeRestrictedTxn);
  else if (message.command.kind === "beginTimeline")
    writer.message(178, message.command.record, writeTimelineRecord);
  else if (message.command.kind === "forget")
    writer.message(194, message.command.request, writeForgetRequest);
  else if (message.command.kind === "hashExpiry") writer.message(202, message.command, writeHashExpiry);
  writer.int64(24, message.id.sequence);
  writer.int64(16, message.id.incarnationId);
  writer.bigUint64(8, message.id.proposer);
}

export function readProposedCommand(reader: Reader): ProposedCommand {
  let proposer = 0n;
  let incarnationId = 0;
  let sequence = 0;
  let command: Command | undefined;
  let caller: Caller | undefined;
  let origin: Origin | undefined;
  let writtenBytesMax = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) proposer = reader.bigUint64();
    else if (tag === 16) incarnationId = reader.uint64();
    else if (tag === 24) sequence = reader.uint64();
    else if (tag === 34) command = { kind: "put", request: reader.message(readPutRequest) };
    else if (tag === 42) command = { kind: "deleteRange", request: reader.message(readDeleteRangeRequest) };
    else if (tag === 50) command = { kind: "txn", request: reader.message(readTxnRequest) };
    else if (tag === 58) command = { kind: "compaction", request: reader.message(readCompactionRequest) };
    else if (tag === 66) command = { kind: "leaseGrant", ...reader.message(readLeaseGrant) };
    else if (tag === 74) command = { kind: "leaseRevoke", request: reader.message(readLeaseRevokeRequest) };
    else if (tag === 82) command = { kind: "leaseTick", ...reader.message(readLeaseTick) };
    else if (tag === 90) command = { kind: "leaseFloat", ...reader.message(readLeaseFloat) };
    else if (tag === 98) command = { kind: "alarm", request: reader.message(readAlarmRequest) };
    else if (tag === 106) command = { kind: "memberAttributes", ...reader.message(readMemberAttributes) };
    else if (tag === 114) command = { kind: "clusterVersion", ...reader.message(readClusterVersion) };
    else if (tag === 122) command = { kind: "auth", change: reader.message(readAuthChange) };
    else if (tag === 138) command = { kind: "commitTime", ...reader.message(readCommitTime) };
    else if (tag === 154) command = { kind: "quotaSet", request: reader.message(readQuotaRule) };
    else if (tag === 162) command = { kind: "quotaRemove", request: reader.message(readQuotaRemoveRequest) };
    else if (tag === 170) command = { kind: "restrictedTxn", ...reader.message(readRestrictedTxn) };
    else if (tag === 178) command = { kind: "beginTimeline", record: reader.message(readTimelineRecord) };
    else if (tag === 194) command = { kind: "forget", request: reader.message(readForgetRequest) };
    else if (tag === 202) command = { kind: "hashExpiry", ...reader.message(readHashExpiry) };
    else if (tag === 130) caller = reader.message(readCaller);
    else if (tag === 146) origin = reader.message(readOrigin);
    else if (tag === 184) writtenBytesMax = reader.bigUint64();
    else throw new UnknownFieldError("a command", tag >>> 3);
  }
  if (command === undefined)
    throw new DecodeError("the command in a Raft log entry is not of any known kind");
  return caller === undefined
    ? origin === undefined
      ? writtenBytesMax === 0n
        ? { id: { proposer, incarnationId, sequence }, command }
        : { id: { proposer, incarnationId, sequence }, command, writtenBytesMax }
      : writtenBytesMax === 0n
        ? { id: { proposer, incarnationId, sequence }, command, origin }
        : { id: { proposer, incarnationId, sequence }, command, origin, writtenBytesMax }
    : origin === undefined
      ? writtenBytesMax === 0n
        ? { id: { proposer, incarnationId, sequence }, command, caller }
        : { id: { proposer, incarnationId, sequence }, command, caller, writtenBytesMax }
      : writtenBytesMax === 0n
        ? { id: { proposer, incarnationId, sequence }, command, caller, origin }
        : { id: { proposer, incarnationId, sequence }, command, caller, origin, writtenBytesMax };
}

export const encodeProposedCommand = /* @__PURE__ */ encoder(writeProposedCommand);
export const decodeProposedCommand = /* @__PURE__ */ decoder(readProposedCommand);

export const proposedCommandTags = {
  proposer: 8,
  incarnationId: 16,
  sequence: 24,
  put: 34,
  deleteRange: 42,
  txn: 50,
  compaction: 58,
  leaseGrant: 66,
  leaseRevoke: 74,
  leaseTick: 82,
  leaseFloat: 90,
  alarm: 98,
  memberAttributes: 106,
  clusterVersion: 114,
  auth: 122,
  commitTime: 138,
  quotaSet: 154,
  quotaRemove: 162,
  restrictedTxn: 170,
  beginTimeline: 178,
  forget: 194,
  hashExpiry: 202,
  caller: 130,
  origin: 146,
  writtenBytesMax: 184,
} as const;

/** What the stamp of a command needs besides the caller and the commit time. The fields are those of Stamp. */
export interface Origin {
  /** 0 if the caller is the author. */
  readonly authorKind: number;
  readonly author: ByteString;
  readonly note: ByteString;
  readonly operation?: ByteString;
}

export function writeOrigin(writer: Writer, message: Origin): void {
  writer.bytes(34, message.operation ?? EMPTY);
  writer.bytes(26, message.note);
  writer.bytes(18, message.author);
  writer.int64(8, message.authorKind);
}

export function readOrigin(reader: Reader): Origin {
  let authorKind = 0;
  let author = EMPTY;
  let note = EMPTY;
  let operation = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) authorKind = reader.uint64();
    else if (tag === 18) author = reader.bytes();
    else if (tag === 26) note = reader.bytes();
    else if (tag === 34) operation = reader.bytes();
    else throw new UnknownFieldError("an origin", tag >>> 3);
  }
  return operation === EMPTY ? { authorKind, author, note } : { authorKind, author, note, operation };
}

export const encodeOrigin = /* @__PURE__ */ encoder(writeOrigin);
export const decodeOrigin = /* @__PURE__ */ decoder(readOrigin);

/** The authenticated user who makes a request. All fields are empty for a member's own command. */
export interface Caller {
  readonly user: string;
  /**
   * The auth revision at which the credentials were verified, so that a later password change can invalidate
   * them. A password change does not affect a client certificate, for which the value is 2^53 - 1.
   */
  readonly checkedAt: number;
}

export function writeCaller(writer: Writer, message: Caller): void {
  writer.int64(16, message.checkedAt);
  writer.text(10, message.user);
}

export function readCaller(reader: Reader): Caller {
  let user = "";
  let checkedAt = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) user = reader.text();
    else if (tag === 16) checkedAt = reader.uint64();
    else throw new UnknownFieldError("a caller", tag >>> 3);
  }
  return { user, checkedAt };
}

export const encodeCaller = /* @__PURE__ */ encoder(writeCaller);
export const decodeCaller = /* @__PURE__ */ decoder(readCaller);

/** A change to users, roles or permissions. Each kind uses only some of the fields. */
export interface AuthChange {
  /** Stored as its position in authChangeKinds, starting at 1. */
  readonly kind: custom.AuthChangeKind;
  /** The user name. */
  readonly name: string;
  readonly role: string;
  /** A bcrypt hash. Plain-text passwords are never written to the log. */
  readonly passwordHash: string;
  readonly hasNoPassword: boolean;
  readonly permission: Permission | undefined;
  /**
   * The secret key for signing simple (non-JWT) tokens. Only the change that enables authentication uses it, and
   * only if the cluster has no such key yet.
   */
  readonly tokenKey: ByteString;
  /** The token that a change of the kind tokenRevoke invalidates. That kind needs cluster version 9. */
  readonly revokedToken?: RevokedToken | undefined;
}

export function writeAuthChange(writer: Writer, message: AuthChange): void {
  writer.message(66, message.revokedToken, writeRevokedToken);
  writer.bytes(58, message.tokenKey);
  writer.message(50, message.permission, writePermission);
  writer.bool(40, message.hasNoPassword);
  writer.text(34, message.passwordHash);
  writer.text(26, message.role);
  writer.text(18, message.name);
  custom.writeAuthChangeKind(writer, 8, message.kind);
}

export function readAuthChange(reader: Reader): AuthChange {
  let kind: Parameters<typeof custom.requireAuthChangeKind>[0];
  let name = "";
  let role = "";
  let passwordHash = "";
  let hasNoPassword = false;
  let permission: Permission | undefined;
  let tokenKey = EMPTY;
  let revokedToken: RevokedToken | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) kind = custom.readAuthChangeKind(reader);
    else if (tag === 18) name = reader.text();
    else if (tag === 26) role = reader.text();
    else if (tag === 34) passwordHash = reader.text();
    else if (tag === 40) hasNoPassword = reader.bool();
    else if (tag === 50) permission = reader.message(readPermission);
    else if (tag === 58) tokenKey = reader.bytes();
    else if (tag === 66) revokedToken = reader.message(readRevokedToken);
    else throw new UnknownFieldError("an auth change", tag >>> 3);
  }
  return revokedToken === undefined
    ? {
        kind: custom.requireAuthChangeKind(kind),
        name,
        role,
        passwordHash,
        hasNoPassword,
        permission,
        tokenKey,
      }
    : {
        kind: custom.requireAuthChangeKind(kind),
        name,
        role,
        passwordHash,
        hasNoPassword,
        permission,
        tokenKey,
        revokedToken,
      };
}

export const encodeAuthChange = /* @__PURE__ */ encoder(writeAuthChange);
export const decodeAuthChange = /* @__PURE__ */ decoder(readAuthChange);

/** A token that is invalid although it has not expired. */
export interface RevokedToken {
  /** A hash of the token's signed part. */
  readonly id: string;
  /** The user and the auth revision that the token names. */
  readonly caller: Caller | undefined;
}

export function writeRevokedToken(writer: Writer, message: RevokedToken): void {
  writer.message(18, message.caller, writeCaller);
  writer.text(10, message.id);
}

export function readRevokedToken(reader: Reader): RevokedToken {
  let id = "";
  let caller: Caller | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) id = reader.text();
    else if (tag === 18) caller = reader.message(readCaller);
    else throw new UnknownFieldError("a revoked token", tag >>> 3);
  }
  return { id, caller };
}

export const encodeRevokedToken = /* @__PURE__ */ encoder(writeRevokedToken);
export const decodeRevokedToken = /* @__PURE__ */ decoder(readRevokedToken);

/**
 * A new lease. Times in lease commands are not wall-clock times. They come from the replicated lease clock, a
 * counter of milliseconds that the current leader advances (see src/server/lease/DESIGN.md).
 */
export interface LeaseGrant {
  readonly id: bigint;
  /** The time to live, in seconds. */
  readonly ttl: number;
  readonly leaseTimeMs: number;
}

export function writeLeaseGrant(writer: Writer, message: LeaseGrant): void {
  writer.int64(24, message.leaseTimeMs);
  writer.int64(16, message.ttl);
  writer.bigInt64(8, message.id);
}

export function readLeaseGrant(reader: Reader): LeaseGrant {
  let id = 0n;
  let ttl = 0;
  let leaseTimeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else if (tag === 16) ttl = reader.int64();
    else if (tag === 24) leaseTimeMs = reader.int64();
    else throw new UnknownFieldError("a lease grant", tag >>> 3);
  }
  return { id, ttl, leaseTimeMs };
}

export const encodeLeaseGrant = /* @__PURE__ */ encoder(writeLeaseGrant);
export const decodeLeaseGrant = /* @__PURE__ */ decoder(readLeaseGrant);

/** Advances the lease clock and gives the listed leases a replicated deadline again. */
export interface LeaseTick {
  readonly leaseTimeMs: number;
  readonly fixed: readonly FixedLease[];
}

export function writeLeaseTick(writer: Writer, message: LeaseTick): void {
  writer.messages(18, message.fixed, writeFixedLease);
  writer.int64(8, message.leaseTimeMs);
}

export function readLeaseTick(reader: Reader): LeaseTick {
  let leaseTimeMs = 0;
  const fixed: FixedLease[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) leaseTimeMs = reader.int64();
    else if (tag === 18) fixed.push(reader.message(readFixedLease));
    else throw new UnknownFieldError("a lease tick", tag >>> 3);
  }
  return { leaseTimeMs, fixed };
}

export const encodeLeaseTick = /* @__PURE__ */ encoder(writeLeaseTick);
export const decodeLeaseTick = /* @__PURE__ */ decoder(readLeaseTick);

export interface FixedLease {
  readonly id: bigint;
  readonly deadlineMs: number;
}

export function writeFixedLease(writer: Writer, message: FixedLease): void {
  writer.int64(16, message.deadlineMs);
  writer.bigInt64(8, message.id);
}

export function readFixedLease(reader: Reader): FixedLease {
  let id = 0n;
  let deadlineMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else if (tag === 16) deadlineMs = reader.int64();
    else throw new UnknownFieldError("a fixed lease", tag >>> 3);
  }
  return { id, deadlineMs };
}

export const encodeFixedLease = /* @__PURE__ */ encoder(writeFixedLease);
export const decodeFixedLease = /* @__PURE__ */ decoder(readFixedLease);

/**
 * Removes the deadlines of leases from the replicated state. From then on, only the leader tracks them, in memory.
 * After a leader change, these leases start again with their full TTL.
 */
export interface LeaseFloat {
  readonly ids: readonly bigint[];
}

export function writeLeaseFloat(writer: Writer, message: LeaseFloat): void {
  writer.packedBigInt64(10, message.ids);
}

export function readLeaseFloat(reader: Reader): LeaseFloat {
  const ids: bigint[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) reader.packed(ids, (reader) => reader.bigInt64());
    else if (tag === 8) ids.push(reader.bigInt64());
    else throw new UnknownFieldError("a lease float", tag >>> 3);
  }
  return { ids };
}

export const encodeLeaseFloat = /* @__PURE__ */ encoder(writeLeaseFloat);
export const decodeLeaseFloat = /* @__PURE__ */ decoder(readLeaseFloat);

/** Publishes a member's name and client URLs. */
export interface MemberAttributes {
  readonly memberId: bigint;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

export function writeMemberAttributes(writer: Writer, message: MemberAttributes): void {
  writer.texts(26, message.clientUrls);
  writer.text(18, message.name);
  writer.bigUint64(8, message.memberId);
}

export function readMemberAttributes(reader: Reader): MemberAttributes {
  let memberId = 0n;
  let name = "";
  const clientUrls: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) memberId = reader.bigUint64();
    else if (tag === 18) name = reader.text();
    else if (tag === 26) clientUrls.push(reader.text());
    else throw new UnknownFieldError("a member's attributes", tag >>> 3);
  }
  return { memberId, name, clientUrls };
}

export const encodeMemberAttributes = /* @__PURE__ */ encoder(writeMemberAttributes);
export const decodeMemberAttributes = /* @__PURE__ */ decoder(readMemberAttributes);

/** Raises the cluster version, once all members support it. Its features are enabled from this log entry on. */
export interface ClusterVersion {
  readonly version: number;
}

export function writeClusterVersion(writer: Writer, message: ClusterVersion): void {
  writer.int64(8, message.version);
}

export function readClusterVersion(reader: Reader): ClusterVersion {
  let version = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) version = reader.uint64();
    else throw new UnknownFieldError("a cluster version", tag >>> 3);
  }
  return { version };
}

export const encodeClusterVersion = /* @__PURE__ */ encoder(writeClusterVersion);
export const decodeClusterVersion = /* @__PURE__ */ decoder(readClusterVersion);

/** Sets the commit time of the revisions that follow. Only the leader proposes it, without a command id. */
export interface CommitTime {
  /** Milliseconds since the Unix epoch. */
  readonly timeMs: number;
}

export function writeCommitTime(writer: Writer, message: CommitTime): void {
  writer.int64(8, message.timeMs);
}

export function readCommitTime(reader: Reader): CommitTime {
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) timeMs = reader.uint64();
    else throw new UnknownFieldError("a commit time", tag >>> 3);
  }
  return { timeMs };
}

export const encodeCommitTime = /* @__PURE__ */ encoder(writeCommitTime);
export const decodeCommitTime = /* @__PURE__ */ decoder(readCommitTime);

/** Removes the hashes of replaced passwords and of removed users from the AuthHistory. It needs cluster version 11. */
export interface HashExpiry {
  /** A hash expires if its user last had it at or before this time, in milliseconds since the Unix epoch. */
  readonly timeMs: number;
}

export function writeHashExpiry(writer: Writer, message: HashExpiry): void {
  writer.int64(8, message.timeMs);
}

export function readHashExpiry(reader: Reader): HashExpiry {
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) timeMs = reader.uint64();
    else throw new UnknownFieldError("an expiry of password hashes", tag >>> 3);
  }
  return { timeMs };
}

export const encodeHashExpiry = /* @__PURE__ */ encoder(writeHashExpiry);
export const decodeHashExpiry = /* @__PURE__ */ decoder(readHashExpiry);

/** A transaction of which only some branches fit in the quotas, as counted by the proposing member. */
export interface RestrictedTxn {
  readonly request: TxnRequest;
  /** The transaction is rejected if the branches that it takes put a key under one of these prefixes. */
  readonly fullPrefixes: readonly ByteString[];
}

export function writeRestrictedTxn(writer: Writer, message: RestrictedTxn): void {
  writer.bytesList(18, message.fullPrefixes);
  writer.message(10, message.request, writeTxnRequest);
}

export function readRestrictedTxn(reader: Reader): RestrictedTxn {
  let request: TxnRequest | undefined;
  const fullPrefixes: ByteString[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) request = reader.message(readTxnRequest);
    else if (tag === 18) fullPrefixes.push(reader.bytes());
    else throw new UnknownFieldError("a restricted transaction", tag >>> 3);
  }
  return { request: request ?? { compare: [], success: [], failure: [] }, fullPrefixes };
}

export const encodeRestrictedTxn = /* @__PURE__ */ encoder(writeRestrictedTxn);
export const decodeRestrictedTxn = /* @__PURE__ */ decoder(readRestrictedTxn);

/**
 * The details of a membership change, which Raft carries as the context of a ConfChange. Its id is that of the
 * proposal, as in ProposedCommand. It is all zeros for the changes that add a cluster's initial members.
 */
export interface MemberChange {
  readonly id: {
    readonly proposer: bigint;
    readonly incarnationId: number;
    readonly sequence: number;
  };
  readonly peerUrls: readonly string[];
  /** Whether the change promotes an existing learner to a voter. */
  readonly isPromotion: boolean;
  /**
   * Maximum number of learners, as configured on the proposing member, or 0 for no limit. Learners that await
   * automatic promotion do not count. The limit is in the log entry so that all members enforce the same value.
   */
  readonly learnersMax: number;
  /** Whether the leader promotes this learner automatically once it has caught up. */
  readonly isPendingVoter: boolean;
}

export function writeMemberChange(writer: Writer, message: MemberChange): void {
  writer.bool(56, message.isPendingVoter);
  writer.int64(48, message.learnersMax);
  writer.bool(40, message.isPromotion);
  writer.texts(34, message.peerUrls);
  writer.int64(24, message.id.sequence);
  writer.int64(16, message.id.incarnationId);
  writer.bigUint64(8, message.id.proposer);
}

export function readMemberChange(reader: Reader): MemberChange {
  let proposer = 0n;
  let incarnationId = 0;
  let sequence = 0;
  const peerUrls: string[] = [];
  let isPromotion = false;
  let learnersMax = 0;
  let isPendingVoter = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) proposer = reader.bigUint64();
    else if (tag === 16) incarnationId = reader.uint64();
    else if (tag === 24) sequence = reader.uint64();
    else if (tag === 34) peerUrls.push(reader.text());
    else if (tag === 40) isPromotion = reader.bool();
    else if (tag === 48) learnersMax = reader.int64();
    else if (tag === 56) isPendingVoter = reader.bool();
    else throw new UnknownFieldError("a member change", tag >>> 3);
  }
  return { id: { proposer, incarnationId, sequence }, peerUrls, isPromotion, learnersMax, isPendingVoter };
}

export const encodeMemberChange = /* @__PURE__ */ encoder(writeMemberChange);
export const decodeMemberChange = /* @__PURE__ */ decoder(readMemberChange);

/** One chunk of a snapshot of the state machine. The first chunk has meta, and the others have leases or records. */
export interface StateChunk {
  readonly meta: StateMeta | undefined;
  readonly leases: readonly LeaseState[];
  /** In ascending (mod_revision, sub) over the whole snapshot. */
  readonly records: readonly KeyRecord[];
}

export function writeStateChunk(writer: Writer, message: StateChunk): void {
  writer.messages(26, message.records, writeKeyRecord);
  writer.messages(18, message.leases, writeLeaseState);
  writer.message(10, message.meta, writeStateMeta);
}

export function readStateChunk(reader: Reader): StateChunk {
  let meta: StateMeta | undefined;
  const leases: LeaseState[] = [];
  const records: KeyRecord[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) meta = reader.message(readStateMeta);
    else if (tag === 18) leases.push(reader.message(readLeaseState));
    else if (tag === 26) records.push(reader.message(readKeyRecord));
    else reader.skip(tag);
  }
  return { meta, leases, records };
}

export const encodeStateChunk = /* @__PURE__ */ encoder(writeStateChunk);
export const decodeStateChunk = /* @__PURE__ */ decoder(readStateChunk);

/** Everything in a snapshot except the leases and the key-value records. */
export interface StateMeta {
  readonly currentRevision: number;
  /** -1 when the store was never compacted. */
  readonly compactRevision: number;
  /** The compact revision up to which superseded records have been removed, or -1. */
  readonly finishedCompactRevision: number;
  readonly leaseTimeMs: number;
  readonly alarms: readonly AlarmMember[];
  readonly members: readonly Member[];
  /** Ids of removed members, which cannot rejoin. */
  readonly removed: readonly bigint[];
  readonly clusterVersion: number;
  readonly appliedSequences: readonly AppliedSequences[];
  /** Ids of learners that await automatic promotion. */
  readonly pendingVoters: readonly bigint[];
  /** An encoded AuthRecords. Empty if there have never been users or roles. */
  readonly auth: ByteString;
  /** The revision at which the cluster version rose to 8. The streaks up to it count unchanged puts as real changes. */
  readonly uncomparedRevision: number | undefined;
  /** Number of forget commands since the cluster version rose to 8. Each asks all members for an erasure. */
  readonly erasureCount: number | undefined;
  /** One for each pattern that a forget command has had, in ascending order of count. */
  readonly keyErasures: readonly KeyErasure[];
  /** A setting of the member, and no part of the state. Only the base of an archive has it, from cluster version 10. */
  readonly excluded: ExcludedPrefixes | undefined;
  /** Not set before a bootstrapped cluster has begun its timeline. */
  readonly timeline?: TimelineState | undefined;
  /**
   * The table of commit times, unless it is empty or is saved separately. Each row is a revision and a time, both
   * as little-endian 64-bit floats.
   */
  readonly commitTimes?: ByteString;
  /** Not set if there are no quotas, or if they are saved separately. */
  readonly quotas?: QuotaRules | undefined;
  /** Total size of the records that commands have written, as the quota counts it. A compaction does not lower it. */
  readonly writtenBytes?: bigint;
  /** The revision after which every change still has its previous version. Not set if that is compact_revision. */
  readonly intactRevision?: number;
  /** The revision up to which no change log may keep changes. Not set if nothing was forgotten. */
  readonly forgottenRevision?: number;
}

export function writeStateMeta(writer: Writer, message: StateMeta): void {
  writer.message(170, message.excluded, writeExcludedPrefixes);
  writer.messages(162, message.keyErasures, writeKeyErasure);
  if (message.erasureCount !== undefined) writer.presentInt64(152, message.erasureCount);
  if (message.uncomparedRevision !== undefined) writer.presentInt64(144, message.uncomparedRevision);
  writer.int64(136, message.forgottenRevision ?? 0);
  writer.int64(128, message.intactRevision ?? 0);
  writer.bigUint64(120, message.writtenBytes ?? 0n);
  writer.message(114, message.quotas, writeQuotaRules);
  writer.bytes(106, message.commitTimes ?? EMPTY);
  writer.bytes(98, message.auth);
  writer.packedBigUint64(90, message.pendingVoters);
  writer.message(82, message.timeline, writeTimelineState);
  writer.messages(74, message.appliedSequences, writeAppliedSequences);
  writer.int64(64, message.clusterVersion);
  writer.packedBigUint64(58, message.removed);
  writer.messages(50, message.members, writeMember);
  writer.messages(42, message.alarms, writeAlarmMember);
  writer.int64(32, message.leaseTimeMs);
  writer.int64(24, message.finishedCompactRevision);
  writer.int64(16, message.compactRevision);
  writer.int64(8, message.currentRevision);
}

export function readStateMeta(reader: Reader): StateMeta {
  let currentRevision = 0;
  let compactRevision = 0;
  let finishedCompactRevision = 0;
  let leaseTimeMs = 0;
  const alarms: AlarmMember[] = [];
  const members: Member[] = [];
  const removed: bigint[] = [];
  let clusterVersion = 0;
  const appliedSequences: AppliedSequences[] = [];
  const pendingVoters: bigint[] = [];
  let auth = EMPTY;
  let uncomparedRevision: number | undefined;
  let erasureCount: number | undefined;
  const keyErasures: KeyErasure[] = [];
  let excluded: ExcludedPrefixes | undefined;
  let timeline: TimelineState | undefined;
  let commitTimes = EMPTY;
  let quotas: QuotaRules | undefined;
  let writtenBytes = 0n;
  let intactRevision = 0;
  let forgottenRevision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) currentRevision = reader.int64();
    else if (tag === 16) compactRevision = reader.int64();
    else if (tag === 24) finishedCompactRevision = reader.int64();
    else if (tag === 32) leaseTimeMs = reader.int64();
    else if (tag === 42) alarms.push(reader.message(readAlarmMember));
    else if (tag === 50) members.push(reader.message(readMember));
    else if (tag === 58) reader.packed(removed, (reader) => reader.bigUint64());
    else if (tag === 56) removed.push(reader.bigUint64());
    else if (tag === 64) clusterVersion = reader.int64();
    else if (tag === 74) appliedSequences.push(reader.message(readAppliedSequences));
    else if (tag === 90) reader.packed(pendingVoters, (reader) => reader.bigUint64());
    else if (tag === 88) pendingVoters.push(reader.bigUint64());
    else if (tag === 98) auth = reader.bytes();
    else if (tag === 144) uncomparedRevision = reader.int64();
    else if (tag === 152) erasureCount = reader.int64();
    else if (tag === 162) keyErasures.push(reader.message(readKeyErasure));
    else if (tag === 170) excluded = reader.message(readExcludedPrefixes);
    else if (tag === 82) timeline = reader.message(readTimelineState);
    else if (tag === 106) commitTimes = reader.bytes();
    else if (tag === 114) quotas = reader.message(readQuotaRules);
    else if (tag === 120) writtenBytes = reader.bigUint64();
    else if (tag === 128) intactRevision = reader.int64();
    else if (tag === 136) forgottenRevision = reader.int64();
    else reader.skip(tag);
  }
  return timeline === undefined
    ? commitTimes === EMPTY
      ? quotas === undefined
        ? writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
        : writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  quotas,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
      : quotas === undefined
        ? writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
        : writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
    : commitTimes === EMPTY
      ? quotas === undefined
        ? writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
        : writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  quotas,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
      : quotas === undefined
        ? writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                }
        : writtenBytes === 0n
          ? intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  intactRevision,
                  forgottenRevision,
                }
          : intactRevision === 0
            ? forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  writtenBytes,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  forgottenRevision,
                }
            : forgottenRevision === 0
              ? {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  intactRevision,
                }
              : {
                  currentRevision,
                  compactRevision,
                  finishedCompactRevision,
                  leaseTimeMs,
                  alarms,
                  members,
                  removed,
                  clusterVersion,
                  appliedSequences,
                  pendingVoters,
                  auth,
                  uncomparedRevision,
                  erasureCount,
                  keyErasures,
                  excluded,
                  timeline,
                  commitTimes,
                  quotas,
                  writtenBytes,
                  intactRevision,
                  forgottenRevision,
                };
}

export const encodeStateMeta = /* @__PURE__ */ encoder(writeStateMeta);
export const decodeStateMeta = /* @__PURE__ */ decoder(readStateMeta);

/** The prefixes whose changes a member's change log does not keep. */
export interface ExcludedPrefixes {
  readonly prefixes: readonly ByteString[];
}

export function writeExcludedPrefixes(writer: Writer, message: ExcludedPrefixes): void {
  writer.bytesList(10, message.prefixes);
}

export function readExcludedPrefixes(reader: Reader): ExcludedPrefixes {
  const prefixes: ByteString[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) prefixes.push(reader.bytes());
    else reader.skip(tag);
  }
  return { prefixes };
}

export const encodeExcludedPrefixes = /* @__PURE__ */ encoder(writeExcludedPrefixes);
export const decodeExcludedPrefixes = /* @__PURE__ */ decoder(readExcludedPrefixes);

/** The facts about the past that a backup has in its appendix. The fields with the names of those in StateMeta have their meaning. */
export interface BackupHistory {
  /** It has no token key and no revoked tokens. */
  readonly auth: ByteString;
  readonly commitTimes: ByteString;
  readonly forgottenRevision: number;
  readonly uncomparedRevision: number;
  readonly keyErasures: readonly KeyErasure[];
  readonly excludedPrefixes: readonly ByteString[];
}

export function writeBackupHistory(writer: Writer, message: BackupHistory): void {
  writer.bytesList(50, message.excludedPrefixes);
  writer.messages(42, message.keyErasures, writeKeyErasure);
  writer.int64(32, message.uncomparedRevision);
  writer.int64(24, message.forgottenRevision);
  writer.bytes(18, message.commitTimes);
  writer.bytes(10, message.auth);
}

export function readBackupHistory(reader: Reader): BackupHistory {
  let auth = EMPTY;
  let commitTimes = EMPTY;
  let forgottenRevision = 0;
  let uncomparedRevision = 0;
  const keyErasures: KeyErasure[] = [];
  const excludedPrefixes: ByteString[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) auth = reader.bytes();
    else if (tag === 18) commitTimes = reader.bytes();
    else if (tag === 24) forgottenRevision = reader.int64();
    else if (tag === 32) uncomparedRevision = reader.int64();
    else if (tag === 42) keyErasures.push(reader.message(readKeyErasure));
    else if (tag === 50) excludedPrefixes.push(reader.bytes());
    else reader.skip(tag);
  }
  return { auth, commitTimes, forgottenRevision, uncomparedRevision, keyErasures, excludedPrefixes };
}

export const encodeBackupHistory = /* @__PURE__ */ encoder(writeBackupHistory);
export const decodeBackupHistory = /* @__PURE__ */ decoder(readBackupHistory);

/** No change log may keep the values of the matching keys that were replaced or deleted up to the revision. */
export interface KeyErasure {
  readonly pattern: ByteString;
  readonly revision: number;
  /** StateMeta.erasure_count after the last erasure with this pattern. */
  readonly count: number;
}

export function writeKeyErasure(writer: Writer, message: KeyErasure): void {
  writer.int64(24, message.count);
  writer.int64(16, message.revision);
  writer.bytes(10, message.pattern);
}

export function readKeyErasure(reader: Reader): KeyErasure {
  let pattern = EMPTY;
  let revision = 0;
  let count = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) pattern = reader.bytes();
    else if (tag === 16) revision = reader.int64();
    else if (tag === 24) count = reader.int64();
    else reader.skip(tag);
  }
  return { pattern, revision, count };
}

export const encodeKeyErasure = /* @__PURE__ */ encoder(writeKeyErasure);
export const decodeKeyErasure = /* @__PURE__ */ decoder(readKeyErasure);

export interface TimelineState {
  /** Newest first. While a timeline is pending, these are its ancestors. */
  readonly records: readonly TimelineRecord[];
  readonly pending: PendingTimeline | undefined;
  /** The ID of the timeline that began this Raft log. Empty while that timeline is pending. */
  readonly fingerprint: string;
  /** A random value that only members and archivers know. With it, an archiver can extend the chain of another. */
  readonly secret?: string;
}

export function writeTimelineState(writer: Writer, message: TimelineState): void {
  writer.text(34, message.secret ?? "");
  writer.text(26, message.fingerprint);
  writer.message(18, message.pending, writePendingTimeline);
  writer.messages(10, message.records, writeTimelineRecord);
}

export function readTimelineState(reader: Reader): TimelineState {
  const records: TimelineRecord[] = [];
  let pending: PendingTimeline | undefined;
  let fingerprint = "";
  let secret = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) records.push(reader.message(readTimelineRecord));
    else if (tag === 18) pending = reader.message(readPendingTimeline);
    else if (tag === 26) fingerprint = reader.text();
    else if (tag === 34) secret = reader.text();
    else reader.skip(tag);
  }
  return secret === "" ? { records, pending, fingerprint } : { records, pending, fingerprint, secret };
}

export const encodeTimelineState = /* @__PURE__ */ encoder(writeTimelineState);
export const decodeTimelineState = /* @__PURE__ */ decoder(readTimelineState);

/** What a restore knows about the timeline that the first leader of the restored cluster begins. */
export interface PendingTimeline {
  readonly reason: string;
  readonly forkRevision: number;
  /** The highest revision that is known to have been used, or 0 if the revisions continue without a jump. */
  readonly revisionKnown: number;
  /** Set if the backup had its history, which the timeline then continues. */
  readonly hasHistory?: boolean;
}

export function writePendingTimeline(writer: Writer, message: PendingTimeline): void {
  writer.bool(32, message.hasHistory ?? false);
  writer.int64(24, message.revisionKnown);
  writer.int64(16, message.forkRevision);
  writer.text(10, message.reason);
}

export function readPendingTimeline(reader: Reader): PendingTimeline {
  let reason = "";
  let forkRevision = 0;
  let revisionKnown = 0;
  let hasHistory = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) reason = reader.text();
    else if (tag === 16) forkRevision = reader.int64();
    else if (tag === 24) revisionKnown = reader.int64();
    else if (tag === 32) hasHistory = reader.bool();
    else reader.skip(tag);
  }
  return hasHistory === false
    ? { reason, forkRevision, revisionKnown }
    : { reason, forkRevision, revisionKnown, hasHistory };
}

export const encodePendingTimeline = /* @__PURE__ */ encoder(writePendingTimeline);
export const decodePendingTimeline = /* @__PURE__ */ decoder(readPendingTimeline);

export interface QuotaRules {
  /** In ascending order of prefix. */
  readonly rules: readonly QuotaRule[];
}

export function writeQuotaRules(writer: Writer, message: QuotaRules): void {
  writer.messages(10, message.rules, writeQuotaRule);
}

export function readQuotaRules(reader: Reader): QuotaRules {
  const rules: QuotaRule[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) rules.push(reader.message(readQuotaRule));
    else reader.skip(tag);
  }
  return { rules };
}

export const encodeQuotaRules = /* @__PURE__ */ encoder(writeQuotaRules);
export const decodeQuotaRules = /* @__PURE__ */ decoder(readQuotaRules);

/**
 * Records which proposals of a member's current incarnation have been applied, so that duplicates can be skipped.
 * Every sequence number up to last has been applied, except those in missing.
 */
export interface AppliedSequences {
  readonly proposer: bigint;
  readonly incarnationId: number;
  readonly last: number;
  /**
   * The first and last sequence number of each gap, in ascending order. A gap arises when a command is applied
   * before an earlier one. Only about the newest 1,000 gaps are kept.
   */
  readonly missing: readonly number[];
}

export function writeAppliedSequences(writer: Writer, message: AppliedSequences): void {
  writer.packedInt64(34, message.missing);
  writer.int64(24, message.last);
  writer.int64(16, message.incarnationId);
  writer.bigUint64(8, message.proposer);
}

export function readAppliedSequences(reader: Reader): AppliedSequences {
  let proposer = 0n;
  let incarnationId = 0;
  let last = 0;
  const missing: number[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) proposer = reader.bigUint64();
    else if (tag === 16) incarnationId = reader.int64();
    else if (tag === 24) last = reader.int64();
    else if (tag === 34) reader.packed(missing, (reader) => reader.int64());
    else reader.skip(tag);
  }
  return { proposer, incarnationId, last, missing };
}

export const encodeAppliedSequences = /* @__PURE__ */ encoder(writeAppliedSequences);
export const decodeAppliedSequences = /* @__PURE__ */ decoder(readAppliedSequences);

/** A lease. Its keys are recovered from the key records. */
export interface LeaseState {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The deadline on the lease clock. Not set for a floating lease. */
  readonly deadlineMs: number | undefined;
}

export function writeLeaseState(writer: Writer, message: LeaseState): void {
  if (message.deadlineMs !== undefined) writer.presentInt64(24, message.deadlineMs);
  writer.int64(16, message.ttlSeconds);
  writer.bigInt64(8, message.id);
}

export function readLeaseState(reader: Reader): LeaseState {
  let id = 0n;
  let ttlSeconds = 0;
  let deadlineMs: number | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else if (tag === 16) ttlSeconds = reader.int64();
    else if (tag === 24) deadlineMs = reader.int64();
    else reader.skip(tag);
  }
  return { id, ttlSeconds, deadlineMs };
}

export const encodeLeaseState = /* @__PURE__ */ encoder(writeLeaseState);
export const decodeLeaseState = /* @__PURE__ */ decoder(readLeaseState);

/** One change of one key, named by its revision (mod_revision) and its place within it (sub). */
export interface KeyRecord {
  readonly key: ByteString;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly value: ByteString;
  readonly lease: bigint;
  /** The key was deleted: version, create_revision, value and lease are unset. */
  readonly tombstone: boolean;
  /** Not set for a change that was restored from a backup without history. */
  readonly stamp?: StoredStamp | undefined;
  /**
   * How a put continues the puts before it (see src/history/streak.ts). It is set whenever the stamp is, so that all records
   * with stamps are decoded to objects of one shape.
   */
  readonly streak?: number | undefined;
  /** Set in a response from the change log if thinning has dropped the value. */
  readonly isThinned?: boolean;
  /** Set on an unchanged put while the run of the key's last real change can continue. */
  readonly lastChange?: LastChange | undefined;
  /** Set together with is_thinned if the value is missing because of History.Forget. */
  readonly isErased?: boolean;
}

export function writeKeyRecord(writer: Writer, message: KeyRecord): void {
  writer.bool(104, message.isErased ?? false);
  writer.message(98, message.lastChange, writeLastChange);
  writer.bool(88, message.isThinned ?? false);
  if (message.streak !== undefined) writer.presentInt64(80, message.streak);
  writer.message(74, message.stamp, writeStoredStamp);
  writer.bool(64, message.tombstone);
  writer.bigInt64(56, message.lease);
  writer.bytes(50, message.value);
  writer.int64(40, message.version);
  writer.int64(32, message.createRevision);
  writer.int64(24, message.sub);
  writer.int64(16, message.modRevision);
  writer.bytes(10, message.key);
}

export function readKeyRecord(reader: Reader): KeyRecord {
  let key = EMPTY;
  let modRevision = 0;
  let sub = 0;
  let createRevision = 0;
  let version = 0;
  let value = EMPTY;
  let lease = 0n;
  let tombstone = false;
  let stamp: StoredStamp | undefined;
  let streak: number | undefined;
  let isThinned = false;
  let lastChange: LastChange | undefined;
  let isErased = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 16) modRevision = reader.int64();
    else if (tag === 24) sub = reader.int64();
    else if (tag === 32) createRevision = reader.int64();
    else if (tag === 40) version = reader.int64();
    else if (tag === 50) value = reader.bytes();
    else if (tag === 56) lease = reader.bigInt64();
    else if (tag === 64) tombstone = reader.bool();
    else if (tag === 74) stamp = reader.message(readStoredStamp);
    else if (tag === 80) streak = reader.uint64();
    else if (tag === 88) isThinned = reader.bool();
    else if (tag === 98) lastChange = reader.message(readLastChange);
    else if (tag === 104) isErased = reader.bool();
    else reader.skip(tag);
  }
  return stamp === undefined
    ? streak === undefined
      ? isThinned === false
        ? lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone }
            : { key, modRevision, sub, createRevision, version, value, lease, tombstone, isErased }
          : isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, lastChange }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                lastChange,
                isErased,
              }
        : lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, isThinned }
            : { key, modRevision, sub, createRevision, version, value, lease, tombstone, isThinned, isErased }
          : isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                isThinned,
                lastChange,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                isThinned,
                lastChange,
                isErased,
              }
      : isThinned === false
        ? lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, streak }
            : { key, modRevision, sub, createRevision, version, value, lease, tombstone, streak, isErased }
          : isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, streak, lastChange }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                streak,
                lastChange,
                isErased,
              }
        : lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, streak, isThinned }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                streak,
                isThinned,
                isErased,
              }
          : isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                streak,
                isThinned,
                lastChange,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                streak,
                isThinned,
                lastChange,
                isErased,
              }
    : streak === undefined
      ? isThinned === false
        ? lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp }
            : { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, isErased }
          : isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, lastChange }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                lastChange,
                isErased,
              }
        : lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, isThinned }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                isThinned,
                isErased,
              }
          : isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                isThinned,
                lastChange,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                isThinned,
                lastChange,
                isErased,
              }
      : isThinned === false
        ? lastChange === undefined
          ? isErased === false
            ? { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp, streak }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                isErased,
              }
          : isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                lastChange,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                lastChange,
                isErased,
              }
        : lastChange === undefined
          ? isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                isThinned,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                isThinned,
                isErased,
              }
          : isErased === false
            ? {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                isThinned,
                lastChange,
              }
            : {
                key,
                modRevision,
                sub,
                createRevision,
                version,
                value,
                lease,
                tombstone,
                stamp,
                streak,
                isThinned,
                lastChange,
                isErased,
              };
}

export const encodeKeyRecord = /* @__PURE__ */ encoder(writeKeyRecord);
export const decodeKeyRecord = /* @__PURE__ */ decoder(readKeyRecord);

/** See src/history/streak.ts. */
export interface LastChange {
  readonly streak: number;
  readonly timeMs: number;
  readonly originHash: number;
  readonly authorHash: number;
}

export function writeLastChange(writer: Writer, message: LastChange): void {
  writer.int64(32, message.authorHash);
  writer.int64(24, message.originHash);
  writer.int64(16, message.timeMs);
  writer.int64(8, message.streak);
}

export function readLastChange(reader: Reader): LastChange {
  let streak = 0;
  let timeMs = 0;
  let originHash = 0;
  let authorHash = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) streak = reader.uint64();
    else if (tag === 16) timeMs = reader.int64();
    else if (tag === 24) originHash = reader.uint64();
    else if (tag === 32) authorHash = reader.uint64();
    else reader.skip(tag);
  }
  return { streak, timeMs, originHash, authorHash };
}

export const encodeLastChange = /* @__PURE__ */ encoder(writeLastChange);
export const decodeLastChange = /* @__PURE__ */ decoder(readLastChange);

/** A Stamp whose texts stay in UTF-8, as the store keeps them. */
export interface StoredStamp {
  readonly authorKind: number;
  readonly author: ByteString;
  readonly timeMs: number;
  readonly note: ByteString;
  readonly operation?: ByteString;
}

export function writeStoredStamp(writer: Writer, message: StoredStamp): void {
  writer.bytes(42, message.operation ?? EMPTY);
  writer.bytes(34, message.note);
  writer.int64(24, message.timeMs);
  writer.bytes(18, message.author);
  writer.int64(8, message.authorKind);
}

export function readStoredStamp(reader: Reader): StoredStamp {
  let authorKind = 0;
  let author = EMPTY;
  let timeMs = 0;
  let note = EMPTY;
  let operation = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) authorKind = reader.uint64();
    else if (tag === 18) author = reader.bytes();
    else if (tag === 24) timeMs = reader.int64();
    else if (tag === 34) note = reader.bytes();
    else if (tag === 42) operation = reader.bytes();
    else reader.skip(tag);
  }
  return operation === EMPTY
    ? { authorKind, author, timeMs, note }
    : { authorKind, author, timeMs, note, operation };
}

export const encodeStoredStamp = /* @__PURE__ */ encoder(writeStoredStamp);
export const decodeStoredStamp = /* @__PURE__ */ decoder(readStoredStamp);

/** All users, roles and permissions. */
export interface AuthRecords {
  readonly isEnabled: boolean;
  readonly revision: number;
  readonly tokenKey: ByteString;
  readonly users: readonly AuthUser[];
  readonly roles: readonly AuthRole[];
  /** Not set if users and roles have not changed since a backup without history was restored. */
  readonly history?: AuthHistory | undefined;
  /** Not set if no token has been revoked. */
  readonly revoked?: RevokedTokens | undefined;
}

export function writeAuthRecords(writer: Writer, message: AuthRecords): void {
  writer.message(58, message.revoked, writeRevokedTokens);
  writer.message(50, message.history, writeAuthHistory);
  writer.messages(42, message.roles, writeAuthRole);
  writer.messages(34, message.users, writeAuthUser);
  writer.bytes(26, message.tokenKey);
  writer.int64(16, message.revision);
  writer.bool(8, message.isEnabled);
}

export function readAuthRecords(reader: Reader): AuthRecords {
  let isEnabled = false;
  let revision = 0;
  let tokenKey = EMPTY;
  const users: AuthUser[] = [];
  const roles: AuthRole[] = [];
  let history: AuthHistory | undefined;
  let revoked: RevokedTokens | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) isEnabled = reader.bool();
    else if (tag === 16) revision = reader.uint64();
    else if (tag === 26) tokenKey = reader.bytes();
    else if (tag === 34) users.push(reader.message(readAuthUser));
    else if (tag === 42) roles.push(reader.message(readAuthRole));
    else if (tag === 50) history = reader.message(readAuthHistory);
    else if (tag === 58) revoked = reader.message(readRevokedTokens);
    else reader.skip(tag);
  }
  return history === undefined
    ? revoked === undefined
      ? { isEnabled, revision, tokenKey, users, roles }
      : { isEnabled, revision, tokenKey, users, roles, revoked }
    : revoked === undefined
      ? { isEnabled, revision, tokenKey, users, roles, history }
      : { isEnabled, revision, tokenKey, users, roles, history, revoked };
}

export const encodeAuthRecords = /* @__PURE__ */ encoder(writeAuthRecords);
export const decodeAuthRecords = /* @__PURE__ */ decoder(readAuthRecords);

export interface RevokedTokens {
  /** Oldest first. */
  readonly tokens: readonly RevokedToken[];
}

export function writeRevokedTokens(writer: Writer, message: RevokedTokens): void {
  writer.messages(10, message.tokens, writeRevokedToken);
}

export function readRevokedTokens(reader: Reader): RevokedTokens {
  const tokens: RevokedToken[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) tokens.push(reader.message(readRevokedToken));
    else reader.skip(tag);
  }
  return { tokens };
}

export const encodeRevokedTokens = /* @__PURE__ */ encoder(writeRevokedTokens);
export const decodeRevokedTokens = /* @__PURE__ */ decoder(readRevokedTokens);

/** The most recent changes to users and roles. */
export interface AuthHistory {
  /** Oldest first. */
  readonly changes: readonly AuthEntryChange[];
  /** The time up to which changes may be missing, or 0 if none is. */
  readonly startTimeMs: number;
}

export function writeAuthHistory(writer: Writer, message: AuthHistory): void {
  writer.int64(16, message.startTimeMs);
  writer.messages(10, message.changes, writeAuthEntryChange);
}

export function readAuthHistory(reader: Reader): AuthHistory {
  const changes: AuthEntryChange[] = [];
  let startTimeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) changes.push(reader.message(readAuthEntryChange));
    else if (tag === 16) startTimeMs = reader.int64();
    else reader.skip(tag);
  }
  return { changes, startTimeMs };
}

export const encodeAuthHistory = /* @__PURE__ */ encoder(writeAuthHistory);
export const decodeAuthHistory = /* @__PURE__ */ decoder(readAuthHistory);

/** A change to one user or one role. The state before a creation and after a removal is not set. */
export interface AuthEntryChange {
  readonly stamp: StoredStamp | undefined;
  /** The store's revision at the time of the change. */
  readonly revision: number;
  readonly userBefore: AuthUser | undefined;
  readonly userAfter: AuthUser | undefined;
  readonly roleBefore: AuthRole | undefined;
  readonly roleAfter: AuthRole | undefined;
  /** The users that lost the role when it was removed. */
  readonly holders: readonly string[];
  /** The grant revision of the role for each holder. Empty if all are 0. */
  readonly holderRevisions: readonly number[];
}

export function writeAuthEntryChange(writer: Writer, message: AuthEntryChange): void {
  writer.packedInt64(66, message.holderRevisions);
  writer.texts(58, message.holders);
  writer.message(50, message.roleAfter, writeAuthRole);
  writer.message(42, message.roleBefore, writeAuthRole);
  writer.message(34, message.userAfter, writeAuthUser);
  writer.message(26, message.userBefore, writeAuthUser);
  writer.int64(16, message.revision);
  writer.message(10, message.stamp, writeStoredStamp);
}

export function readAuthEntryChange(reader: Reader): AuthEntryChange {
  let stamp: StoredStamp | undefined;
  let revision = 0;
  let userBefore: AuthUser | undefined;
  let userAfter: AuthUser | undefined;
  let roleBefore: AuthRole | undefined;
  let roleAfter: AuthRole | undefined;
  const holders: string[] = [];
  const holderRevisions: number[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) stamp = reader.message(readStoredStamp);
    else if (tag === 16) revision = reader.int64();
    else if (tag === 26) userBefore = reader.message(readAuthUser);
    else if (tag === 34) userAfter = reader.message(readAuthUser);
    else if (tag === 42) roleBefore = reader.message(readAuthRole);
    else if (tag === 50) roleAfter = reader.message(readAuthRole);
    else if (tag === 58) holders.push(reader.text());
    else if (tag === 66) reader.packed(holderRevisions, (reader) => reader.int64());
    else if (tag === 64) holderRevisions.push(reader.int64());
    else reader.skip(tag);
  }
  return { stamp, revision, userBefore, userAfter, roleBefore, roleAfter, holders, holderRevisions };
}

export const encodeAuthEntryChange = /* @__PURE__ */ encoder(writeAuthEntryChange);
export const decodeAuthEntryChange = /* @__PURE__ */ decoder(readAuthEntryChange);

export interface AuthUser {
  readonly name: string;
  /**
   * The bcrypt hash of the password. Empty for a user that authenticates only with a client certificate. In the
   * AuthHistory, an expired hash is "expired:" and a number, which differs between the passwords of one user.
   */
  readonly passwordHash: string;
  /** The user's role names, in ascending order. */
  readonly roles: readonly string[];
  readonly hasNoPassword: boolean;
  /**
   * The oldest auth revision (a counter of changes to users and roles) whose tokens are still valid for this user.
   * It is set when the user is created, and raised when the password changes or authentication is disabled.
   */
  readonly since: number;
  /** The store's revision at which each role was granted, or 0 if that was before cluster version 9. Empty if all are 0. */
  readonly grantRevisions: readonly number[];
}

export function writeAuthUser(writer: Writer, message: AuthUser): void {
  writer.packedInt64(50, message.grantRevisions);
  writer.int64(40, message.since);
  writer.bool(32, message.hasNoPassword);
  writer.texts(26, message.roles);
  writer.text(18, message.passwordHash);
  writer.text(10, message.name);
}

export function readAuthUser(reader: Reader): AuthUser {
  let name = "";
  let passwordHash = "";
  const roles: string[] = [];
  let hasNoPassword = false;
  let since = 0;
  const grantRevisions: number[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) passwordHash = reader.text();
    else if (tag === 26) roles.push(reader.text());
    else if (tag === 32) hasNoPassword = reader.bool();
    else if (tag === 40) since = reader.uint64();
    else if (tag === 50) reader.packed(grantRevisions, (reader) => reader.int64());
    else if (tag === 48) grantRevisions.push(reader.int64());
    else reader.skip(tag);
  }
  return { name, passwordHash, roles, hasNoPassword, since, grantRevisions };
}

export const encodeAuthUser = /* @__PURE__ */ encoder(writeAuthUser);
export const decodeAuthUser = /* @__PURE__ */ decoder(readAuthUser);

export interface AuthRole {
  readonly name: string;
  /** The role's permissions, sorted by key. */
  readonly permissions: readonly Permission[];
  /**
   * For each permission, the store's revision since which the role may read its range. It is 0 if that was before cluster
   * version 9, and for a permission that only allows writes. Empty if all are 0.
   */
  readonly grantRevisions: readonly number[];
}

export function writeAuthRole(writer: Writer, message: AuthRole): void {
  writer.packedInt64(26, message.grantRevisions);
  writer.messages(18, message.permissions, writePermission);
  writer.text(10, message.name);
}

export function readAuthRole(reader: Reader): AuthRole {
  let name = "";
  const permissions: Permission[] = [];
  const grantRevisions: number[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) permissions.push(reader.message(readPermission));
    else if (tag === 26) reader.packed(grantRevisions, (reader) => reader.int64());
    else if (tag === 24) grantRevisions.push(reader.int64());
    else reader.skip(tag);
  }
  return { name, permissions, grantRevisions };
}

export const encodeAuthRole = /* @__PURE__ */ encoder(writeAuthRole);
export const decodeAuthRole = /* @__PURE__ */ decoder(readAuthRole);

/** Identifies the cluster and member that sent a response, with the store's revision and the Raft term. */
export interface ResponseHeader {
  clusterId: bigint;
  memberId: bigint;
  revision: number;
  raftTerm: number;
}

export function writeResponseHeader(writer: Writer, message: ResponseHeader): void {
  writer.int64(32, message.raftTerm);
  writer.int64(24, message.revision);
  writer.bigUint64(16, message.memberId);
  writer.bigUint64(8, message.clusterId);
}

export function readResponseHeader(reader: Reader): ResponseHeader {
  let clusterId = 0n;
  let memberId = 0n;
  let revision = 0;
  let raftTerm = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) clusterId = reader.bigUint64();
    else if (tag === 16) memberId = reader.bigUint64();
    else if (tag === 24) revision = reader.int64();
    else if (tag === 32) raftTerm = reader.uint64();
    else reader.skip(tag);
  }
  return { clusterId, memberId, revision, raftTerm };
}

export const encodeResponseHeader = /* @__PURE__ */ encoder(writeResponseHeader);
export const decodeResponseHeader = /* @__PURE__ */ decoder(readResponseHeader);

/** Reads one key, or the keys of [key, range_end), at a revision (0: the newest). */
export interface RangeRequest {
  key: ByteString;
  rangeEnd: ByteString;
  limit: number;
  revision: number;
  sortOrder: number;
  sortTarget: number;
  serializable: boolean;
  keysOnly: boolean;
  countOnly: boolean;
  minModRevision: number;
  maxModRevision: number;
  minCreateRevision: number;
  maxCreateRevision: number;
}

export function writeRangeRequest(writer: Writer, message: RangeRequest): void {
  writer.int64(104, message.maxCreateRevision);
  writer.int64(96, message.minCreateRevision);
  writer.int64(88, message.maxModRevision);
  writer.int64(80, message.minModRevision);
  writer.bool(72, message.countOnly);
  writer.bool(64, message.keysOnly);
  writer.bool(56, message.serializable);
  writer.int64(48, message.sortTarget);
  writer.int64(40, message.sortOrder);
  writer.int64(32, message.revision);
  writer.int64(24, message.limit);
  writer.bytes(18, message.rangeEnd);
  writer.bytes(10, message.key);
}

export function readRangeRequest(reader: Reader): RangeRequest {
  let key = EMPTY;
  let rangeEnd = EMPTY;
  let limit = 0;
  let revision = 0;
  let sortOrder = 0;
  let sortTarget = 0;
  let serializable = false;
  let keysOnly = false;
  let countOnly = false;
  let minModRevision = 0;
  let maxModRevision = 0;
  let minCreateRevision = 0;
  let maxCreateRevision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) rangeEnd = reader.bytes();
    else if (tag === 24) limit = reader.clampedInt64();
    else if (tag === 32) revision = reader.clampedInt64();
    else if (tag === 40) sortOrder = reader.int32();
    else if (tag === 48) sortTarget = reader.int32();
    else if (tag === 56) serializable = reader.bool();
    else if (tag === 64) keysOnly = reader.bool();
    else if (tag === 72) countOnly = reader.bool();
    else if (tag === 80) minModRevision = reader.clampedInt64();
    else if (tag === 88) maxModRevision = reader.clampedInt64();
    else if (tag === 96) minCreateRevision = reader.clampedInt64();
    else if (tag === 104) maxCreateRevision = reader.clampedInt64();
    else reader.skip(tag);
  }
  return {
    key,
    rangeEnd,
    limit,
    revision,
    sortOrder,
    sortTarget,
    serializable,
    keysOnly,
    countOnly,
    minModRevision,
    maxModRevision,
    minCreateRevision,
    maxCreateRevision,
  };
}

export const encodeRangeRequest = /* @__PURE__ */ encoder(writeRangeRequest);
export const decodeRangeRequest = /* @__PURE__ */ decoder(readRangeRequest);

/** Returns a RangeRequest with the given fields, and the default values for all others. */
export function createRangeRequest(fields: Partial<RangeRequest>): RangeRequest {
  return {
    key: EMPTY,
    rangeEnd: EMPTY,
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...fields,
  };
}

export const sortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export type SortOrder = (typeof sortOrder)[keyof typeof sortOrder];

export const sortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
export type SortTarget = (typeof sortTarget)[keyof typeof sortTarget];

/** The matching keys. count is the total in the range, regardless of the limit and the revision filters. */
export interface RangeResponse {
  header: ResponseHeader | undefined;
  kvs: KeyValue[];
  more: boolean;
  count: number;
}

export function writeRangeResponse(writer: Writer, message: RangeResponse): void {
  writer.int64(32, message.count);
  writer.bool(24, message.more);
  writer.messages(18, message.kvs, writeKeyValue);
  writer.message(10, message.header, writeResponseHeader);
}

export function readRangeResponse(reader: Reader): RangeResponse {
  let header: ResponseHeader | undefined;
  const kvs: KeyValue[] = [];
  let more = false;
  let count = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) kvs.push(reader.message(readKeyValue));
    else if (tag === 24) more = reader.bool();
    else if (tag === 32) count = reader.int64();
    else reader.skip(tag);
  }
  return { header, kvs, more, count };
}

export const encodeRangeResponse = /* @__PURE__ */ encoder(writeRangeResponse);
export const decodeRangeResponse = /* @__PURE__ */ decoder(readRangeResponse);

/** One chunk of a RangeStream. Merging all chunks gives the response of the equivalent Range call. */
export interface RangeStreamResponse {
  rangeResponse: RangeResponse;
}

export function writeRangeStreamResponse(writer: Writer, message: RangeStreamResponse): void {
  writer.message(10, message.rangeResponse, writeRangeResponse);
}

export function readRangeStreamResponse(reader: Reader): RangeStreamResponse {
  let rangeResponse: RangeResponse | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) rangeResponse = reader.message(readRangeResponse);
    else reader.skip(tag);
  }
  return { rangeResponse: rangeResponse ?? { header: undefined, kvs: [], more: false, count: 0 } };
}

export const encodeRangeStreamResponse = /* @__PURE__ */ encoder(writeRangeStreamResponse);
export const decodeRangeStreamResponse = /* @__PURE__ */ decoder(readRangeStreamResponse);

export const rangeStreamResponseTags = { rangeResponse: 10 } as const;

/** Writes one key; a lease of 0 detaches the key from the lease it had. */
export interface PutRequest {
  key: ByteString;
  value: ByteString;
  lease: bigint;
  prevKv: boolean;
  ignoreValue: boolean;
  ignoreLease: boolean;
}

export function writePutRequest(writer: Writer, message: PutRequest): void {
  writer.bool(48, message.ignoreLease);
  writer.bool(40, message.ignoreValue);
  writer.bool(32, message.prevKv);
  writer.bigInt64(24, message.lease);
  writer.bytes(18, message.value);
  writer.bytes(10, message.key);
}

export function readPutRequest(reader: Reader): PutRequest {
  let key = EMPTY;
  let value = EMPTY;
  let lease = 0n;
  let prevKv = false;
  let ignoreValue = false;
  let ignoreLease = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) value = reader.bytes();
    else if (tag === 24) lease = reader.bigInt64();
    else if (tag === 32) prevKv = reader.bool();
    else if (tag === 40) ignoreValue = reader.bool();
    else if (tag === 48) ignoreLease = reader.bool();
    else reader.skip(tag);
  }
  return { key, value, lease, prevKv, ignoreValue, ignoreLease };
}

export const encodePutRequest = /* @__PURE__ */ encoder(writePutRequest);
export const decodePutRequest = /* @__PURE__ */ decoder(readPutRequest);

/** prev_kv is set if it was requested and the key existed. */
export interface PutResponse {
  header: ResponseHeader | undefined;
  prevKv: KeyValue | undefined;
}

export function writePutResponse(writer: Writer, message: PutResponse): void {
  writer.message(18, message.prevKv, writeKeyValue);
  writer.message(10, message.header, writeResponseHeader);
}

export function readPutResponse(reader: Reader): PutResponse {
  let header: ResponseHeader | undefined;
  let prevKv: KeyValue | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) prevKv = reader.message(readKeyValue);
    else reader.skip(tag);
  }
  return { header, prevKv };
}

export const encodePutResponse = /* @__PURE__ */ encoder(writePutResponse);
export const decodePutResponse = /* @__PURE__ */ decoder(readPutResponse);

/** Removes one key or the keys of [key, range_end). */
export interface DeleteRangeRequest {
  key: ByteString;
  rangeEnd: ByteString;
  prevKv: boolean;
}

export function writeDeleteRangeRequest(writer: Writer, message: DeleteRangeRequest): void {
  writer.bool(24, message.prevKv);
  writer.bytes(18, message.rangeEnd);
  writer.bytes(10, message.key);
}

export function readDeleteRangeRequest(reader: Reader): DeleteRangeRequest {
  let key = EMPTY;
  let rangeEnd = EMPTY;
  let prevKv = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) rangeEnd = reader.bytes();
    else if (tag === 24) prevKv = reader.bool();
    else reader.skip(tag);
  }
  return { key, rangeEnd, prevKv };
}

export const encodeDeleteRangeRequest = /* @__PURE__ */ encoder(writeDeleteRangeRequest);
export const decodeDeleteRangeRequest = /* @__PURE__ */ decoder(readDeleteRangeRequest);

/** The number of deleted keys and, if requested, their previous values. */
export interface DeleteRangeResponse {
  header: ResponseHeader | undefined;
  deleted: number;
  prevKvs: KeyValue[];
}

export function writeDeleteRangeResponse(writer: Writer, message: DeleteRangeResponse): void {
  writer.messages(26, message.prevKvs, writeKeyValue);
  writer.int64(16, message.deleted);
  writer.message(10, message.header, writeResponseHeader);
}

export function readDeleteRangeResponse(reader: Reader): DeleteRangeResponse {
  let header: ResponseHeader | undefined;
  let deleted = 0;
  const prevKvs: KeyValue[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) deleted = reader.int64();
    else if (tag === 26) prevKvs.push(reader.message(readKeyValue));
    else reader.skip(tag);
  }
  return { header, deleted, prevKvs };
}

export const encodeDeleteRangeResponse = /* @__PURE__ */ encoder(writeDeleteRangeResponse);
export const decodeDeleteRangeResponse = /* @__PURE__ */ decoder(readDeleteRangeResponse);

/** One operation of a transaction. */
export type RequestOp =
  | { case: "range"; request: RangeRequest }
  | { case: "put"; request: PutRequest }
  | { case: "deleteRange"; request: DeleteRangeRequest }
  | { case: "txn"; request: TxnRequest }
  | { case: undefined };

export function writeRequestOp(writer: Writer, message: RequestOp): void {
  if (message.case === "range") writer.message(10, message.request, writeRangeRequest);
  else if (message.case === "put") writer.message(18, message.request, writePutRequest);
  else if (message.case === "deleteRange") writer.message(26, message.request, writeDeleteRangeRequest);
  else if (message.case === "txn") custom.writeNestedTxn(writer, 34, message.request, writeTxnRequest);
}

export function readRequestOp(reader: Reader): RequestOp {
  let request: RequestOp | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) request = { case: "range", request: reader.message(readRangeRequest) };
    else if (tag === 18) request = { case: "put", request: reader.message(readPutRequest) };
    else if (tag === 26) request = { case: "deleteRange", request: reader.message(readDeleteRangeRequest) };
    else if (tag === 34) request = { case: "txn", request: custom.readNestedTxn(reader, readTxnRequest) };
    else reader.skip(tag);
  }
  return request ?? { case: undefined };
}

export const encodeRequestOp = /* @__PURE__ */ encoder(writeRequestOp);
export const decodeRequestOp = /* @__PURE__ */ decoder(readRequestOp);

/** The result of the operation at the same position in the request. Its header holds only the revision. */
export type ResponseOp =
  | { case: "range"; response: RangeResponse }
  | { case: "put"; response: PutResponse }
  | { case: "deleteRange"; response: DeleteRangeResponse }
  | { case: "txn"; response: TxnResponse };

export function writeResponseOp(writer: Writer, message: ResponseOp): void {
  if (message.case === "range") writer.message(10, message.response, writeRangeResponse);
  else if (message.case === "put") writer.message(18, message.response, writePutResponse);
  else if (message.case === "deleteRange") writer.message(26, message.response, writeDeleteRangeResponse);
  else if (message.case === "txn") custom.writeNestedTxn(writer, 34, message.response, writeTxnResponse);
}

export function readResponseOp(reader: Reader): ResponseOp {
  let response: ResponseOp | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) response = { case: "range", response: reader.message(readRangeResponse) };
    else if (tag === 18) response = { case: "put", response: reader.message(readPutResponse) };
    else if (tag === 26)
      response = { case: "deleteRange", response: reader.message(readDeleteRangeResponse) };
    else if (tag === 34) response = { case: "txn", response: custom.readNestedTxn(reader, readTxnResponse) };
    else reader.skip(tag);
  }
  if (response === undefined)
    throw new DecodeError("a transaction response contains an operation of unknown kind");
  return response;
}

export const encodeResponseOp = /* @__PURE__ */ encoder(writeResponseOp);
export const decodeResponseOp = /* @__PURE__ */ decoder(readResponseOp);

export const responseOpTags = { range: 10, put: 18, deleteRange: 26, txn: 34 } as const;

/** The value to compare with. */
export type CompareUnion =
  | { case: "version"; value: number }
  | { case: "createRevision"; value: number }
  | { case: "modRevision"; value: number }
  | { case: "value"; value: ByteString }
  | { case: "lease"; value: bigint }
  | { case: undefined };

/** Compares a property of a key, or of every key in a range, with a constant. */
export interface Compare {
  result: number;
  target: number;
  key: ByteString;
  rangeEnd: ByteString;
  union: CompareUnion;
}

export function writeCompare(writer: Writer, message: Compare): void {
  writer.bytes(514, message.rangeEnd);
  if (message.union.case === "version") writer.presentInt64(32, message.union.value);
  else if (message.union.case === "createRevision") writer.presentInt64(40, message.union.value);
  else if (message.union.case === "modRevision") writer.presentInt64(48, message.union.value);
  else if (message.union.case === "value") writer.presentBytes(58, message.union.value);
  else if (message.union.case === "lease") writer.presentBigInt64(64, message.union.value);
  writer.bytes(26, message.key);
  writer.int64(16, message.target);
  writer.int64(8, message.result);
}

export function readCompare(reader: Reader): Compare {
  let result = 0;
  let target = 0;
  let key = EMPTY;
  let rangeEnd = EMPTY;
  let union: CompareUnion | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) result = reader.int32();
    else if (tag === 16) target = reader.int32();
    else if (tag === 26) key = reader.bytes();
    else if (tag === 514) rangeEnd = reader.bytes();
    else if (tag === 32) union = { case: "version", value: reader.clampedInt64() };
    else if (tag === 40) union = { case: "createRevision", value: reader.clampedInt64() };
    else if (tag === 48) union = { case: "modRevision", value: reader.clampedInt64() };
    else if (tag === 58) union = { case: "value", value: reader.bytes() };
    else if (tag === 64) union = { case: "lease", value: reader.bigInt64() };
    else reader.skip(tag);
  }
  return { result, target, key, rangeEnd, union: union ?? { case: undefined } };
}

export const encodeCompare = /* @__PURE__ */ encoder(writeCompare);
export const decodeCompare = /* @__PURE__ */ decoder(readCompare);

export const compareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export type CompareResult = (typeof compareResult)[keyof typeof compareResult];

export const compareTarget = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;
export type CompareTarget = (typeof compareTarget)[keyof typeof compareTarget];

/** Atomically runs the success operations if all compares are true, and the failure operations otherwise. */
export interface TxnRequest {
  compare: Compare[];
  success: RequestOp[];
  failure: RequestOp[];
}

export function writeTxnRequest(writer: Writer, message: TxnRequest): void {
  writer.messages(26, message.failure, writeRequestOp);
  writer.messages(18, message.success, writeRequestOp);
  writer.messages(10, message.compare, writeCompare);
}

export function readTxnRequest(reader: Reader): TxnRequest {
  const compare: Compare[] = [];
  const success: RequestOp[] = [];
  const failure: RequestOp[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) {
      custom.countTxnElement(reader, compare);
      compare.push(reader.message(readCompare));
    } else if (tag === 18) {
      custom.countTxnElement(reader, success);
      success.push(reader.message(readRequestOp));
    } else if (tag === 26) {
      custom.countTxnElement(reader, failure);
      failure.push(reader.message(readRequestOp));
    } else reader.skip(tag);
  }
  return { compare, success, failure };
}

export const encodeTxnRequest = /* @__PURE__ */ encoder(writeTxnRequest);
export const decodeTxnRequest = /* @__PURE__ */ decoder(readTxnRequest, custom.txnLimits);

/** Reports which branch ran, with the results of its operations. */
export interface TxnResponse {
  header: ResponseHeader | undefined;
  succeeded: boolean;
  responses: ResponseOp[];
}

export function writeTxnResponse(writer: Writer, message: TxnResponse): void {
  writer.messages(26, message.responses, writeResponseOp);
  writer.bool(16, message.succeeded);
  writer.message(10, message.header, writeResponseHeader);
}

export function readTxnResponse(reader: Reader): TxnResponse {
  let header: ResponseHeader | undefined;
  let succeeded = false;
  const responses: ResponseOp[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) succeeded = reader.bool();
    else if (tag === 26) responses.push(reader.message(readResponseOp));
    else reader.skip(tag);
  }
  return { header, succeeded, responses };
}

export const encodeTxnResponse = /* @__PURE__ */ encoder(writeTxnResponse);
export const decodeTxnResponse = /* @__PURE__ */ decoder(readTxnResponse);

export const txnResponseTags = { header: 10, succeeded: 16, responses: 26 } as const;

/** Discards history before a revision. If physical is set, the call waits until the space is reclaimable. */
export interface CompactionRequest {
  revision: number;
  physical: boolean;
}

export function writeCompactionRequest(writer: Writer, message: CompactionRequest): void {
  writer.bool(16, message.physical);
  writer.int64(8, message.revision);
}

export function readCompactionRequest(reader: Reader): CompactionRequest {
  let revision = 0;
  let physical = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) revision = reader.clampedInt64();
    else if (tag === 16) physical = reader.bool();
    else reader.skip(tag);
  }
  return { revision, physical };
}

export const encodeCompactionRequest = /* @__PURE__ */ encoder(writeCompactionRequest);
export const decodeCompactionRequest = /* @__PURE__ */ decoder(readCompactionRequest);

/** The header holds the current revision. */
export type CompactionResponse = HeaderOnlyResponse;
export const encodeCompactionResponse = encodeHeaderOnlyResponse;
export const decodeCompactionResponse = decodeHeaderOnlyResponse;

/** Requests a checksum of the whole backend. */
export type HashRequest = EmptyMessage;
export const encodeHashRequest = encodeEmptyMessage;
export const decodeHashRequest = decodeEmptyMessage;

/** Requests a checksum of all keys up to a revision (0: the newest). */
export interface HashKvRequest {
  revision: number;
}

export function writeHashKvRequest(writer: Writer, message: HashKvRequest): void {
  writer.int64(8, message.revision);
}

export function readHashKvRequest(reader: Reader): HashKvRequest {
  let revision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) revision = reader.clampedInt64();
    else reader.skip(tag);
  }
  return { revision };
}

export const encodeHashKvRequest = /* @__PURE__ */ encoder(writeHashKvRequest);
export const decodeHashKvRequest = /* @__PURE__ */ decoder(readHashKvRequest);

/** Hashes of two members are comparable if compact_revision and hash_revision are equal. */
export interface HashKvResponse {
  header: ResponseHeader | undefined;
  hash: number;
  compactRevision: number;
  hashRevision: number;
}

export function writeHashKvResponse(writer: Writer, message: HashKvResponse): void {
  writer.int64(32, message.hashRevision);
  writer.int64(24, message.compactRevision);
  writer.int64(16, message.hash);
  writer.message(10, message.header, writeResponseHeader);
}

export function readHashKvResponse(reader: Reader): HashKvResponse {
  let header: ResponseHeader | undefined;
  let hash = 0;
  let compactRevision = 0;
  let hashRevision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) hash = reader.uint32();
    else if (tag === 24) compactRevision = reader.int64();
    else if (tag === 32) hashRevision = reader.int64();
    else reader.skip(tag);
  }
  return { header, hash, compactRevision, hashRevision };
}

export const encodeHashKvResponse = /* @__PURE__ */ encoder(writeHashKvResponse);
export const decodeHashKvResponse = /* @__PURE__ */ decoder(readHashKvResponse);

/** Hashes are comparable only between members that store the same bytes. */
export interface HashResponse {
  header: ResponseHeader | undefined;
  hash: number;
}

export function writeHashResponse(writer: Writer, message: HashResponse): void {
  writer.int64(16, message.hash);
  writer.message(10, message.header, writeResponseHeader);
}

export function readHashResponse(reader: Reader): HashResponse {
  let header: ResponseHeader | undefined;
  let hash = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) hash = reader.uint32();
    else reader.skip(tag);
  }
  return { header, hash };
}

export const encodeHashResponse = /* @__PURE__ */ encoder(writeHashResponse);
export const decodeHashResponse = /* @__PURE__ */ decoder(readHashResponse);

/** Requests a copy of the backend. */
export type SnapshotRequest = EmptyMessage;
export const encodeSnapshotRequest = encodeEmptyMessage;
export const decodeSnapshotRequest = decodeEmptyMessage;

/** One chunk of the backup. The last chunk is the SHA-256 of the preceding chunks. The header is not set. */
export interface SnapshotResponse {
  header: ResponseHeader | undefined;
  remainingBytes: number;
  blob: Buffer;
  version: string;
}

export function writeSnapshotResponse(writer: Writer, message: SnapshotResponse): void {
  writer.text(34, message.version);
  writer.rawBytes(26, message.blob);
  writer.int64(16, message.remainingBytes);
  writer.message(10, message.header, writeResponseHeader);
}

export function readSnapshotResponse(reader: Reader): SnapshotResponse {
  let header: ResponseHeader | undefined;
  let remainingBytes = 0;
  let blob: Buffer = NO_BYTES;
  let version = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) remainingBytes = reader.uint64();
    else if (tag === 26) blob = reader.view();
    else if (tag === 34) version = reader.text();
    else reader.skip(tag);
  }
  return { header, remainingBytes, blob, version };
}

export const encodeSnapshotResponse = /* @__PURE__ */ encoder(writeSnapshotResponse);
export const decodeSnapshotResponse = /* @__PURE__ */ decoder(readSnapshotResponse);

/** A message from the client. One stream can carry many watchers. */
export type WatchRequest =
  | { case: "create"; request: WatchCreateRequest }
  | { case: "cancel"; watchId: number | bigint }
  | { case: "progress" }
  | { case: undefined };

export function writeWatchRequest(writer: Writer, message: WatchRequest): void {
  if (message.case === "create") writer.message(10, message.request, writeWatchCreateRequest);
  else if (message.case === "cancel") writer.message(18, message, writeWatchCancelRequest);
  else if (message.case === "progress") writer.message(26, message, writeEmptyMessage);
}

export function readWatchRequest(reader: Reader): WatchRequest {
  let requestUnion: WatchRequest | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) requestUnion = { case: "create", request: reader.message(readWatchCreateRequest) };
    else if (tag === 18) requestUnion = { case: "cancel", ...reader.message(readWatchCancelRequest) };
    else if (tag === 26) requestUnion = { case: "progress", ...reader.message(readEmptyMessage) };
    else reader.skip(tag);
  }
  return requestUnion ?? { case: undefined };
}

export const encodeWatchRequest = /* @__PURE__ */ encoder(writeWatchRequest);
export const decodeWatchRequest = /* @__PURE__ */ decoder(readWatchRequest);

/** Starts a watcher on [key, range_end) from start_revision (0: from now on). */
export interface WatchCreateRequest {
  key: ByteString;
  rangeEnd: ByteString;
  startRevision: number;
  progressNotify: boolean;
  filters: number[];
  prevKv: boolean;
  watchId: number | bigint;
  fragment: boolean;
}

export function writeWatchCreateRequest(writer: Writer, message: WatchCreateRequest): void {
  writer.bool(64, message.fragment);
  writer.anyInt64(56, message.watchId);
  writer.bool(48, message.prevKv);
  writer.packedInt64(42, message.filters);
  writer.bool(32, message.progressNotify);
  writer.int64(24, message.startRevision);
  writer.bytes(18, message.rangeEnd);
  writer.bytes(10, message.key);
}

export function readWatchCreateRequest(reader: Reader): WatchCreateRequest {
  let key = EMPTY;
  let rangeEnd = EMPTY;
  let startRevision = 0;
  let progressNotify = false;
  const filters: number[] = [];
  let prevKv = false;
  let watchId: number | bigint = 0;
  let fragment = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) key = reader.bytes();
    else if (tag === 18) rangeEnd = reader.bytes();
    else if (tag === 24) startRevision = reader.clampedInt64();
    else if (tag === 32) progressNotify = reader.bool();
    else if (tag === 42) reader.packed(filters, (reader) => reader.int32());
    else if (tag === 40) filters.push(reader.int32());
    else if (tag === 48) prevKv = reader.bool();
    else if (tag === 56) watchId = reader.anyInt64();
    else if (tag === 64) fragment = reader.bool();
    else reader.skip(tag);
  }
  return { key, rangeEnd, startRevision, progressNotify, filters, prevKv, watchId, fragment };
}

export const encodeWatchCreateRequest = /* @__PURE__ */ encoder(writeWatchCreateRequest);
export const decodeWatchCreateRequest = /* @__PURE__ */ decoder(readWatchCreateRequest);

export const watchFilter = { noPut: 0, noDelete: 1 } as const;
export type WatchFilter = (typeof watchFilter)[keyof typeof watchFilter];

/** Cancels one watcher. */
export interface WatchCancelRequest {
  watchId: number | bigint;
}

export function writeWatchCancelRequest(writer: Writer, message: WatchCancelRequest): void {
  writer.anyInt64(8, message.watchId);
}

export function readWatchCancelRequest(reader: Reader): WatchCancelRequest {
  let watchId: number | bigint = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) watchId = reader.anyInt64();
    else reader.skip(tag);
  }
  return { watchId };
}

export const encodeWatchCancelRequest = /* @__PURE__ */ encoder(writeWatchCancelRequest);
export const decodeWatchCancelRequest = /* @__PURE__ */ decoder(readWatchCancelRequest);

/** Requests the revision up to which all watchers of this stream have received their events. */
export type WatchProgressRequest = EmptyMessage;
export const encodeWatchProgressRequest = encodeEmptyMessage;
export const decodeWatchProgressRequest = decodeEmptyMessage;

/** Events of one watcher, or a notification that it was created or canceled. Fields 8 to 10 are unused. */
export interface WatchResponse {
  header: ResponseHeader | undefined;
  watchId: number | bigint;
  created: boolean;
  canceled: boolean;
  compactRevision: number;
  cancelReason: string;
  fragment: boolean;
  events: Event[];
}

export function writeWatchResponse(writer: Writer, message: WatchResponse): void {
  writer.messages(90, message.events, writeEvent);
  writer.bool(56, message.fragment);
  writer.text(50, message.cancelReason);
  writer.int64(40, message.compactRevision);
  writer.bool(32, message.canceled);
  writer.bool(24, message.created);
  writer.anyInt64(16, message.watchId);
  writer.message(10, message.header, writeResponseHeader);
}

export function readWatchResponse(reader: Reader): WatchResponse {
  let header: ResponseHeader | undefined;
  let watchId: number | bigint = 0;
  let created = false;
  let canceled = false;
  let compactRevision = 0;
  let cancelReason = "";
  let fragment = false;
  const events: Event[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) watchId = reader.anyInt64();
    else if (tag === 24) created = reader.bool();
    else if (tag === 32) canceled = reader.bool();
    else if (tag === 40) compactRevision = reader.int64();
    else if (tag === 50) cancelReason = reader.text();
    else if (tag === 56) fragment = reader.bool();
    else if (tag === 90) events.push(reader.message(readEvent));
    else reader.skip(tag);
  }
  return { header, watchId, created, canceled, compactRevision, cancelReason, fragment, events };
}

export const encodeWatchResponse = /* @__PURE__ */ encoder(writeWatchResponse);
export const decodeWatchResponse = /* @__PURE__ */ decoder(readWatchResponse);

export const watchResponseTags = {
  header: 10,
  watchId: 16,
  created: 24,
  canceled: 32,
  compactRevision: 40,
  cancelReason: 50,
  fragment: 56,
  events: 90,
} as const;

/** Grants a lease for TTL seconds. If ID is 0, the server chooses the ID. */
export interface LeaseGrantRequest {
  ttl: number;
  id: bigint;
}

export function writeLeaseGrantRequest(writer: Writer, message: LeaseGrantRequest): void {
  writer.bigInt64(16, message.id);
  writer.int64(8, message.ttl);
}

export function readLeaseGrantRequest(reader: Reader): LeaseGrantRequest {
  let ttl = 0;
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) ttl = reader.clampedInt64();
    else if (tag === 16) id = reader.bigInt64();
    else reader.skip(tag);
  }
  return { ttl, id };
}

export const encodeLeaseGrantRequest = /* @__PURE__ */ encoder(writeLeaseGrantRequest);
export const decodeLeaseGrantRequest = /* @__PURE__ */ decoder(readLeaseGrantRequest);

/** TTL may be larger than requested. error is never set. */
export interface LeaseGrantResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
  error: string;
}

export function writeLeaseGrantResponse(writer: Writer, message: LeaseGrantResponse): void {
  writer.text(34, message.error);
  writer.int64(24, message.ttl);
  writer.bigInt64(16, message.id);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaseGrantResponse(reader: Reader): LeaseGrantResponse {
  let header: ResponseHeader | undefined;
  let id = 0n;
  let ttl = 0;
  let error = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) id = reader.bigInt64();
    else if (tag === 24) ttl = reader.int64();
    else if (tag === 34) error = reader.text();
    else reader.skip(tag);
  }
  return { header, id, ttl, error };
}

export const encodeLeaseGrantResponse = /* @__PURE__ */ encoder(writeLeaseGrantResponse);
export const decodeLeaseGrantResponse = /* @__PURE__ */ decoder(readLeaseGrantResponse);

/** Revokes a lease and deletes its keys. */
export interface LeaseRevokeRequest {
  id: bigint;
}

export function writeLeaseRevokeRequest(writer: Writer, message: LeaseRevokeRequest): void {
  writer.bigInt64(8, message.id);
}

export function readLeaseRevokeRequest(reader: Reader): LeaseRevokeRequest {
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else reader.skip(tag);
  }
  return { id };
}

export const encodeLeaseRevokeRequest = /* @__PURE__ */ encoder(writeLeaseRevokeRequest);
export const decodeLeaseRevokeRequest = /* @__PURE__ */ decoder(readLeaseRevokeRequest);

/** The header holds the revision of the deletion. */
export type LeaseRevokeResponse = HeaderOnlyResponse;
export const encodeLeaseRevokeResponse = encodeHeaderOnlyResponse;
export const decodeLeaseRevokeResponse = decodeHeaderOnlyResponse;

/** Renews a lease. */
export interface LeaseKeepAliveRequest {
  id: bigint;
}

export function writeLeaseKeepAliveRequest(writer: Writer, message: LeaseKeepAliveRequest): void {
  writer.bigInt64(8, message.id);
}

export function readLeaseKeepAliveRequest(reader: Reader): LeaseKeepAliveRequest {
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else reader.skip(tag);
  }
  return { id };
}

export const encodeLeaseKeepAliveRequest = /* @__PURE__ */ encoder(writeLeaseKeepAliveRequest);
export const decodeLeaseKeepAliveRequest = /* @__PURE__ */ decoder(readLeaseKeepAliveRequest);

/** A TTL of 0 means that the lease does not exist. */
export interface LeaseKeepAliveResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
}

export function writeLeaseKeepAliveResponse(writer: Writer, message: LeaseKeepAliveResponse): void {
  writer.int64(24, message.ttl);
  writer.bigInt64(16, message.id);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaseKeepAliveResponse(reader: Reader): LeaseKeepAliveResponse {
  let header: ResponseHeader | undefined;
  let id = 0n;
  let ttl = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) id = reader.bigInt64();
    else if (tag === 24) ttl = reader.int64();
    else reader.skip(tag);
  }
  return { header, id, ttl };
}

export const encodeLeaseKeepAliveResponse = /* @__PURE__ */ encoder(writeLeaseKeepAliveResponse);
export const decodeLeaseKeepAliveResponse = /* @__PURE__ */ decoder(readLeaseKeepAliveResponse);

/** Requests the remaining TTL of a lease and, optionally, its keys. */
export interface LeaseTimeToLiveRequest {
  id: bigint;
  keys: boolean;
}

export function writeLeaseTimeToLiveRequest(writer: Writer, message: LeaseTimeToLiveRequest): void {
  writer.bool(16, message.keys);
  writer.bigInt64(8, message.id);
}

export function readLeaseTimeToLiveRequest(reader: Reader): LeaseTimeToLiveRequest {
  let id = 0n;
  let keys = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else if (tag === 16) keys = reader.bool();
    else reader.skip(tag);
  }
  return { id, keys };
}

export const encodeLeaseTimeToLiveRequest = /* @__PURE__ */ encoder(writeLeaseTimeToLiveRequest);
export const decodeLeaseTimeToLiveRequest = /* @__PURE__ */ decoder(readLeaseTimeToLiveRequest);

/** TTL is the remaining time in seconds, or -1 if the lease does not exist. grantedTTL is the original TTL. */
export interface LeaseTimeToLiveResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
  grantedTtl: number;
  keys: ByteString[];
}

export function writeLeaseTimeToLiveResponse(writer: Writer, message: LeaseTimeToLiveResponse): void {
  writer.bytesList(42, message.keys);
  writer.int64(32, message.grantedTtl);
  writer.int64(24, message.ttl);
  writer.bigInt64(16, message.id);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaseTimeToLiveResponse(reader: Reader): LeaseTimeToLiveResponse {
  let header: ResponseHeader | undefined;
  let id = 0n;
  let ttl = 0;
  let grantedTtl = 0;
  const keys: ByteString[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) id = reader.bigInt64();
    else if (tag === 24) ttl = reader.int64();
    else if (tag === 32) grantedTtl = reader.int64();
    else if (tag === 42) keys.push(reader.bytes());
    else reader.skip(tag);
  }
  return { header, id, ttl, grantedTtl, keys };
}

export const encodeLeaseTimeToLiveResponse = /* @__PURE__ */ encoder(writeLeaseTimeToLiveResponse);
export const decodeLeaseTimeToLiveResponse = /* @__PURE__ */ decoder(readLeaseTimeToLiveResponse);

/** Requests all leases. */
export type LeaseLeasesRequest = EmptyMessage;
export const encodeLeaseLeasesRequest = encodeEmptyMessage;
export const decodeLeaseLeasesRequest = decodeEmptyMessage;

/** One lease of a LeaseLeases response. */
export interface LeaseStatus {
  id: bigint;
}

export function writeLeaseStatus(writer: Writer, message: LeaseStatus): void {
  writer.bigInt64(8, message.id);
}

export function readLeaseStatus(reader: Reader): LeaseStatus {
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigInt64();
    else reader.skip(tag);
  }
  return { id };
}

export const encodeLeaseStatus = /* @__PURE__ */ encoder(writeLeaseStatus);
export const decodeLeaseStatus = /* @__PURE__ */ decoder(readLeaseStatus);

/** Leases in the order of their expiry. */
export interface LeaseLeasesResponse {
  header: ResponseHeader | undefined;
  leases: LeaseStatus[];
}

export function writeLeaseLeasesResponse(writer: Writer, message: LeaseLeasesResponse): void {
  writer.messages(18, message.leases, writeLeaseStatus);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaseLeasesResponse(reader: Reader): LeaseLeasesResponse {
  let header: ResponseHeader | undefined;
  const leases: LeaseStatus[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) leases.push(reader.message(readLeaseStatus));
    else reader.skip(tag);
  }
  return { header, leases };
}

export const encodeLeaseLeasesResponse = /* @__PURE__ */ encoder(writeLeaseLeasesResponse);
export const decodeLeaseLeasesResponse = /* @__PURE__ */ decoder(readLeaseLeasesResponse);

/** A member of the cluster; name and clientURLs are empty until the member has started. */
export interface Member {
  id: bigint;
  name: string;
  peerUrls: string[];
  clientUrls: string[];
  isLearner: boolean;
}

export function writeMember(writer: Writer, message: Member): void {
  writer.bool(40, message.isLearner);
  writer.texts(34, message.clientUrls);
  writer.texts(26, message.peerUrls);
  writer.text(18, message.name);
  writer.bigUint64(8, message.id);
}

export function readMember(reader: Reader): Member {
  let id = 0n;
  let name = "";
  const peerUrls: string[] = [];
  const clientUrls: string[] = [];
  let isLearner = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigUint64();
    else if (tag === 18) name = reader.text();
    else if (tag === 26) peerUrls.push(reader.text());
    else if (tag === 34) clientUrls.push(reader.text());
    else if (tag === 40) isLearner = reader.bool();
    else reader.skip(tag);
  }
  return { id, name, peerUrls, clientUrls, isLearner };
}

export const encodeMember = /* @__PURE__ */ encoder(writeMember);
export const decodeMember = /* @__PURE__ */ decoder(readMember);

/** Adds a voter or a learner. */
export interface MemberAddRequest {
  peerUrls: string[];
  isLearner: boolean;
}

export function writeMemberAddRequest(writer: Writer, message: MemberAddRequest): void {
  writer.bool(16, message.isLearner);
  writer.texts(10, message.peerUrls);
}

export function readMemberAddRequest(reader: Reader): MemberAddRequest {
  const peerUrls: string[] = [];
  let isLearner = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) peerUrls.push(reader.text());
    else if (tag === 16) isLearner = reader.bool();
    else reader.skip(tag);
  }
  return { peerUrls, isLearner };
}

export const encodeMemberAddRequest = /* @__PURE__ */ encoder(writeMemberAddRequest);
export const decodeMemberAddRequest = /* @__PURE__ */ decoder(readMemberAddRequest);

/** The new member, and the list of all members including it. */
export interface MemberAddResponse {
  header: ResponseHeader | undefined;
  member: Member | undefined;
  members: Member[];
}

export function writeMemberAddResponse(writer: Writer, message: MemberAddResponse): void {
  writer.messages(26, message.members, writeMember);
  writer.message(18, message.member, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberAddResponse(reader: Reader): MemberAddResponse {
  let header: ResponseHeader | undefined;
  let member: Member | undefined;
  const members: Member[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) member = reader.message(readMember);
    else if (tag === 26) members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return { header, member, members };
}

export const encodeMemberAddResponse = /* @__PURE__ */ encoder(writeMemberAddResponse);
export const decodeMemberAddResponse = /* @__PURE__ */ decoder(readMemberAddResponse);

/** Removes a member permanently. Its ID cannot be reused. */
export interface MemberRemoveRequest {
  id: bigint;
}

export function writeMemberRemoveRequest(writer: Writer, message: MemberRemoveRequest): void {
  writer.bigUint64(8, message.id);
}

export function readMemberRemoveRequest(reader: Reader): MemberRemoveRequest {
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigUint64();
    else reader.skip(tag);
  }
  return { id };
}

export const encodeMemberRemoveRequest = /* @__PURE__ */ encoder(writeMemberRemoveRequest);
export const decodeMemberRemoveRequest = /* @__PURE__ */ decoder(readMemberRemoveRequest);

/** The members that remain. */
export interface MemberRemoveResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export function writeMemberRemoveResponse(writer: Writer, message: MemberRemoveResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberRemoveResponse(reader: Reader): MemberRemoveResponse {
  let header: ResponseHeader | undefined;
  const members: Member[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return { header, members };
}

export const encodeMemberRemoveResponse = /* @__PURE__ */ encoder(writeMemberRemoveResponse);
export const decodeMemberRemoveResponse = /* @__PURE__ */ decoder(readMemberRemoveResponse);

/** Changes the peer URLs of a member. */
export interface MemberUpdateRequest {
  id: bigint;
  peerUrls: string[];
}

export function writeMemberUpdateRequest(writer: Writer, message: MemberUpdateRequest): void {
  writer.texts(18, message.peerUrls);
  writer.bigUint64(8, message.id);
}

export function readMemberUpdateRequest(reader: Reader): MemberUpdateRequest {
  let id = 0n;
  const peerUrls: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigUint64();
    else if (tag === 18) peerUrls.push(reader.text());
    else reader.skip(tag);
  }
  return { id, peerUrls };
}

export const encodeMemberUpdateRequest = /* @__PURE__ */ encoder(writeMemberUpdateRequest);
export const decodeMemberUpdateRequest = /* @__PURE__ */ decoder(readMemberUpdateRequest);

/** All members. */
export interface MemberUpdateResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export function writeMemberUpdateResponse(writer: Writer, message: MemberUpdateResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberUpdateResponse(reader: Reader): MemberUpdateResponse {
  let header: ResponseHeader | undefined;
  const members: Member[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return { header, members };
}

export const encodeMemberUpdateResponse = /* @__PURE__ */ encoder(writeMemberUpdateResponse);
export const decodeMemberUpdateResponse = /* @__PURE__ */ decoder(readMemberUpdateResponse);

/** If linearizable is set, the member confirms with a quorum that its list is current. */
export interface MemberListRequest {
  linearizable: boolean;
}

export function writeMemberListRequest(writer: Writer, message: MemberListRequest): void {
  writer.bool(8, message.linearizable);
}

export function readMemberListRequest(reader: Reader): MemberListRequest {
  let linearizable = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) linearizable = reader.bool();
    else reader.skip(tag);
  }
  return { linearizable };
}

export const encodeMemberListRequest = /* @__PURE__ */ encoder(writeMemberListRequest);
export const decodeMemberListRequest = /* @__PURE__ */ decoder(readMemberListRequest);

/** All members. The header holds no revision. */
export interface MemberListResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export function writeMemberListResponse(writer: Writer, message: MemberListResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberListResponse(reader: Reader): MemberListResponse {
  let header: ResponseHeader | undefined;
  const members: Member[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return { header, members };
}

export const encodeMemberListResponse = /* @__PURE__ */ encoder(writeMemberListResponse);
export const decodeMemberListResponse = /* @__PURE__ */ decoder(readMemberListResponse);

/** Promotes a learner that has caught up to a voting member. */
export interface MemberPromoteRequest {
  id: bigint;
}

export function writeMemberPromoteRequest(writer: Writer, message: MemberPromoteRequest): void {
  writer.bigUint64(8, message.id);
}

export function readMemberPromoteRequest(reader: Reader): MemberPromoteRequest {
  let id = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) id = reader.bigUint64();
    else reader.skip(tag);
  }
  return { id };
}

export const encodeMemberPromoteRequest = /* @__PURE__ */ encoder(writeMemberPromoteRequest);
export const decodeMemberPromoteRequest = /* @__PURE__ */ decoder(readMemberPromoteRequest);

/** All members. */
export interface MemberPromoteResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export function writeMemberPromoteResponse(writer: Writer, message: MemberPromoteResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberPromoteResponse(reader: Reader): MemberPromoteResponse {
  let header: ResponseHeader | undefined;
  const members: Member[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return { header, members };
}

export const encodeMemberPromoteResponse = /* @__PURE__ */ encoder(writeMemberPromoteResponse);
export const decodeMemberPromoteResponse = /* @__PURE__ */ decoder(readMemberPromoteResponse);

/** Returns the unused space in this member's backend to the file system. */
export type DefragmentRequest = EmptyMessage;
export const encodeDefragmentRequest = encodeEmptyMessage;
export const decodeDefragmentRequest = decodeEmptyMessage;

/** The header is not set. */
export type DefragmentResponse = HeaderOnlyResponse;
export const encodeDefragmentResponse = encodeHeaderOnlyResponse;
export const decodeDefragmentResponse = decodeHeaderOnlyResponse;

/** Transfers leadership to another voter. */
export interface MoveLeaderRequest {
  targetId: bigint;
}

export function writeMoveLeaderRequest(writer: Writer, message: MoveLeaderRequest): void {
  writer.bigUint64(8, message.targetId);
}

export function readMoveLeaderRequest(reader: Reader): MoveLeaderRequest {
  let targetId = 0n;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) targetId = reader.bigUint64();
    else reader.skip(tag);
  }
  return { targetId };
}

export const encodeMoveLeaderRequest = /* @__PURE__ */ encoder(writeMoveLeaderRequest);
export const decodeMoveLeaderRequest = /* @__PURE__ */ decoder(readMoveLeaderRequest);

/** The header is not set. */
export type MoveLeaderResponse = HeaderOnlyResponse;
export const encodeMoveLeaderResponse = encodeHeaderOnlyResponse;
export const decodeMoveLeaderResponse = decodeHeaderOnlyResponse;

/** The kinds of alarm that a member can raise. */
export const alarmType = { none: 0, noSpace: 1, corrupt: 2 } as const;
export type AlarmType = (typeof alarmType)[keyof typeof alarmType];

/** Reads, raises or clears alarms; NONE with GET means all of them. */
export interface AlarmRequest {
  action: number;
  memberId: bigint;
  alarm: number;
}

export function writeAlarmRequest(writer: Writer, message: AlarmRequest): void {
  writer.int64(24, message.alarm);
  writer.bigUint64(16, message.memberId);
  writer.int64(8, message.action);
}

export function readAlarmRequest(reader: Reader): AlarmRequest {
  let action = 0;
  let memberId = 0n;
  let alarm = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) action = reader.int32();
    else if (tag === 16) memberId = reader.bigUint64();
    else if (tag === 24) alarm = reader.int32();
    else reader.skip(tag);
  }
  return { action, memberId, alarm };
}

export const encodeAlarmRequest = /* @__PURE__ */ encoder(writeAlarmRequest);
export const decodeAlarmRequest = /* @__PURE__ */ decoder(readAlarmRequest);

export const alarmAction = { get: 0, activate: 1, deactivate: 2 } as const;
export type AlarmAction = (typeof alarmAction)[keyof typeof alarmAction];

/** An alarm and the member it was raised for. */
export interface AlarmMember {
  memberId: bigint;
  alarm: number;
}

export function writeAlarmMember(writer: Writer, message: AlarmMember): void {
  writer.int64(16, message.alarm);
  writer.bigUint64(8, message.memberId);
}

export function readAlarmMember(reader: Reader): AlarmMember {
  let memberId = 0n;
  let alarm = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) memberId = reader.bigUint64();
    else if (tag === 16) alarm = reader.int32();
    else reader.skip(tag);
  }
  return { memberId, alarm };
}

export const encodeAlarmMember = /* @__PURE__ */ encoder(writeAlarmMember);
export const decodeAlarmMember = /* @__PURE__ */ decoder(readAlarmMember);

/** The alarms that were found or changed. */
export interface AlarmResponse {
  header: ResponseHeader | undefined;
  alarms: AlarmMember[];
}

export function writeAlarmResponse(writer: Writer, message: AlarmResponse): void {
  writer.messages(18, message.alarms, writeAlarmMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAlarmResponse(reader: Reader): AlarmResponse {
  let header: ResponseHeader | undefined;
  const alarms: AlarmMember[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) alarms.push(reader.message(readAlarmMember));
    else reader.skip(tag);
  }
  return { header, alarms };
}

export const encodeAlarmResponse = /* @__PURE__ */ encoder(writeAlarmResponse);
export const decodeAlarmResponse = /* @__PURE__ */ decoder(readAlarmResponse);

/** Checks, starts or ends the downgrade of a cluster to an older version. */
export interface DowngradeRequest {
  action: number;
  version: string;
}

export function writeDowngradeRequest(writer: Writer, message: DowngradeRequest): void {
  writer.text(18, message.version);
  writer.int64(8, message.action);
}

export function readDowngradeRequest(reader: Reader): DowngradeRequest {
  let action = 0;
  let version = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) action = reader.int32();
    else if (tag === 18) version = reader.text();
    else reader.skip(tag);
  }
  return { action, version };
}

export const encodeDowngradeRequest = /* @__PURE__ */ encoder(writeDowngradeRequest);
export const decodeDowngradeRequest = /* @__PURE__ */ decoder(readDowngradeRequest);

export const downgradeAction = { validate: 0, enable: 1, cancel: 2 } as const;
export type DowngradeAction = (typeof downgradeAction)[keyof typeof downgradeAction];

/** version is the cluster version. */
export interface DowngradeResponse {
  header: ResponseHeader | undefined;
  version: string;
}

export function writeDowngradeResponse(writer: Writer, message: DowngradeResponse): void {
  writer.text(18, message.version);
  writer.message(10, message.header, writeResponseHeader);
}

export function readDowngradeResponse(reader: Reader): DowngradeResponse {
  let header: ResponseHeader | undefined;
  let version = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) version = reader.text();
    else reader.skip(tag);
  }
  return { header, version };
}

export const encodeDowngradeResponse = /* @__PURE__ */ encoder(writeDowngradeResponse);
export const decodeDowngradeResponse = /* @__PURE__ */ decoder(readDowngradeResponse);

/** Requests the status of this member. */
export type StatusRequest = EmptyMessage;
export const encodeStatusRequest = encodeEmptyMessage;
export const decodeStatusRequest = decodeEmptyMessage;

/** The member's version, database sizes in bytes, and position in the Raft log. */
export interface StatusResponse {
  header: ResponseHeader | undefined;
  version: string;
  dbSize: number;
  leader: bigint;
  raftIndex: number;
  raftTerm: number;
  raftAppliedIndex: number;
  errors: string[];
  dbSizeInUse: number;
  isLearner: boolean;
  storageVersion: string;
  dbSizeQuota: number;
  downgradeInfo: DowngradeInfo | undefined;
}

export function writeStatusResponse(writer: Writer, message: StatusResponse): void {
  writer.message(106, message.downgradeInfo, writeDowngradeInfo);
  writer.int64(96, message.dbSizeQuota);
  writer.text(90, message.storageVersion);
  writer.bool(80, message.isLearner);
  writer.int64(72, message.dbSizeInUse);
  writer.texts(66, message.errors);
  writer.int64(56, message.raftAppliedIndex);
  writer.int64(48, message.raftTerm);
  writer.int64(40, message.raftIndex);
  writer.bigUint64(32, message.leader);
  writer.int64(24, message.dbSize);
  writer.text(18, message.version);
  writer.message(10, message.header, writeResponseHeader);
}

export function readStatusResponse(reader: Reader): StatusResponse {
  let header: ResponseHeader | undefined;
  let version = "";
  let dbSize = 0;
  let leader = 0n;
  let raftIndex = 0;
  let raftTerm = 0;
  let raftAppliedIndex = 0;
  const errors: string[] = [];
  let dbSizeInUse = 0;
  let isLearner = false;
  let storageVersion = "";
  let dbSizeQuota = 0;
  let downgradeInfo: DowngradeInfo | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) version = reader.text();
    else if (tag === 24) dbSize = reader.int64();
    else if (tag === 32) leader = reader.bigUint64();
    else if (tag === 40) raftIndex = reader.uint64();
    else if (tag === 48) raftTerm = reader.uint64();
    else if (tag === 56) raftAppliedIndex = reader.uint64();
    else if (tag === 66) errors.push(reader.text());
    else if (tag === 72) dbSizeInUse = reader.int64();
    else if (tag === 80) isLearner = reader.bool();
    else if (tag === 90) storageVersion = reader.text();
    else if (tag === 96) dbSizeQuota = reader.int64();
    else if (tag === 106) downgradeInfo = reader.message(readDowngradeInfo);
    else reader.skip(tag);
  }
  return {
    header,
    version,
    dbSize,
    leader,
    raftIndex,
    raftTerm,
    raftAppliedIndex,
    errors,
    dbSizeInUse,
    isLearner,
    storageVersion,
    dbSizeQuota,
    downgradeInfo,
  };
}

export const encodeStatusResponse = /* @__PURE__ */ encoder(writeStatusResponse);
export const decodeStatusResponse = /* @__PURE__ */ decoder(readStatusResponse);

/** The downgrade in progress, if any. */
export interface DowngradeInfo {
  enabled: boolean;
  targetVersion: string;
}

export function writeDowngradeInfo(writer: Writer, message: DowngradeInfo): void {
  writer.text(18, message.targetVersion);
  writer.bool(8, message.enabled);
}

export function readDowngradeInfo(reader: Reader): DowngradeInfo {
  let enabled = false;
  let targetVersion = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) enabled = reader.bool();
    else if (tag === 18) targetVersion = reader.text();
    else reader.skip(tag);
  }
  return { enabled, targetVersion };
}

export const encodeDowngradeInfo = /* @__PURE__ */ encoder(writeDowngradeInfo);
export const decodeDowngradeInfo = /* @__PURE__ */ decoder(readDowngradeInfo);

/** Enables authentication. */
export type AuthEnableRequest = EmptyMessage;
export const encodeAuthEnableRequest = encodeEmptyMessage;
export const decodeAuthEnableRequest = decodeEmptyMessage;

export type AuthEnableResponse = HeaderOnlyResponse;
export const encodeAuthEnableResponse = encodeHeaderOnlyResponse;
export const decodeAuthEnableResponse = decodeHeaderOnlyResponse;

/** Disables authentication. */
export type AuthDisableRequest = EmptyMessage;
export const encodeAuthDisableRequest = encodeEmptyMessage;
export const decodeAuthDisableRequest = decodeEmptyMessage;

export type AuthDisableResponse = HeaderOnlyResponse;
export const encodeAuthDisableResponse = encodeHeaderOnlyResponse;
export const decodeAuthDisableResponse = decodeHeaderOnlyResponse;

/** Requests whether authentication is enabled. */
export type AuthStatusRequest = EmptyMessage;
export const encodeAuthStatusRequest = encodeEmptyMessage;
export const decodeAuthStatusRequest = decodeEmptyMessage;

/** authRevision counts the changes of users, roles and permissions. */
export interface AuthStatusResponse {
  header: ResponseHeader | undefined;
  enabled: boolean;
  authRevision: number;
}

export function writeAuthStatusResponse(writer: Writer, message: AuthStatusResponse): void {
  writer.int64(24, message.authRevision);
  writer.bool(16, message.enabled);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthStatusResponse(reader: Reader): AuthStatusResponse {
  let header: ResponseHeader | undefined;
  let enabled = false;
  let authRevision = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 16) enabled = reader.bool();
    else if (tag === 24) authRevision = reader.uint64();
    else reader.skip(tag);
  }
  return { header, enabled, authRevision };
}

export const encodeAuthStatusResponse = /* @__PURE__ */ encoder(writeAuthStatusResponse);
export const decodeAuthStatusResponse = /* @__PURE__ */ decoder(readAuthStatusResponse);

/** Exchanges a password for a token. */
export interface AuthenticateRequest {
  name: string;
  password: string;
}

export function writeAuthenticateRequest(writer: Writer, message: AuthenticateRequest): void {
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthenticateRequest(reader: Reader): AuthenticateRequest {
  let name = "";
  let password = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) password = reader.text();
    else reader.skip(tag);
  }
  return { name, password };
}

export const encodeAuthenticateRequest = /* @__PURE__ */ encoder(writeAuthenticateRequest);
export const decodeAuthenticateRequest = /* @__PURE__ */ decoder(readAuthenticateRequest);

/** The token goes into the metadata of later calls. */
export interface AuthenticateResponse {
  header: ResponseHeader | undefined;
  token: string;
}

export function writeAuthenticateResponse(writer: Writer, message: AuthenticateResponse): void {
  writer.text(18, message.token);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthenticateResponse(reader: Reader): AuthenticateResponse {
  let header: ResponseHeader | undefined;
  let token = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) token = reader.text();
    else reader.skip(tag);
  }
  return { header, token };
}

export const encodeAuthenticateResponse = /* @__PURE__ */ encoder(writeAuthenticateResponse);
export const decodeAuthenticateResponse = /* @__PURE__ */ decoder(readAuthenticateResponse);

/** Adds a user, with a password, its bcrypt hash, or neither. */
export interface AuthUserAddRequest {
  name: string;
  password: string;
  options: UserAddOptions | undefined;
  /** The bcrypt hash of the password, encoded as base64. */
  hashedPassword: string;
}

export function writeAuthUserAddRequest(writer: Writer, message: AuthUserAddRequest): void {
  writer.text(34, message.hashedPassword);
  writer.message(26, message.options, writeUserAddOptions);
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthUserAddRequest(reader: Reader): AuthUserAddRequest {
  let name = "";
  let password = "";
  let options: UserAddOptions | undefined;
  let hashedPassword = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) password = reader.text();
    else if (tag === 26) options = reader.message(readUserAddOptions);
    else if (tag === 34) hashedPassword = reader.text();
    else reader.skip(tag);
  }
  return { name, password, options, hashedPassword };
}

export const encodeAuthUserAddRequest = /* @__PURE__ */ encoder(writeAuthUserAddRequest);
export const decodeAuthUserAddRequest = /* @__PURE__ */ decoder(readAuthUserAddRequest);

export type AuthUserAddResponse = HeaderOnlyResponse;
export const encodeAuthUserAddResponse = encodeHeaderOnlyResponse;
export const decodeAuthUserAddResponse = decodeHeaderOnlyResponse;

/** Requests the roles of a user. */
export interface AuthUserGetRequest {
  name: string;
}

export function writeAuthUserGetRequest(writer: Writer, message: AuthUserGetRequest): void {
  writer.text(10, message.name);
}

export function readAuthUserGetRequest(reader: Reader): AuthUserGetRequest {
  let name = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else reader.skip(tag);
  }
  return { name };
}

export const encodeAuthUserGetRequest = /* @__PURE__ */ encoder(writeAuthUserGetRequest);
export const decodeAuthUserGetRequest = /* @__PURE__ */ decoder(readAuthUserGetRequest);

export interface AuthUserGetResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

export function writeAuthUserGetResponse(writer: Writer, message: AuthUserGetResponse): void {
  writer.texts(18, message.roles);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthUserGetResponse(reader: Reader): AuthUserGetResponse {
  let header: ResponseHeader | undefined;
  const roles: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) roles.push(reader.text());
    else reader.skip(tag);
  }
  return { header, roles };
}

export const encodeAuthUserGetResponse = /* @__PURE__ */ encoder(writeAuthUserGetResponse);
export const decodeAuthUserGetResponse = /* @__PURE__ */ decoder(readAuthUserGetResponse);

/** Removes a user. */
export interface AuthUserDeleteRequest {
  name: string;
}

export function writeAuthUserDeleteRequest(writer: Writer, message: AuthUserDeleteRequest): void {
  writer.text(10, message.name);
}

export function readAuthUserDeleteRequest(reader: Reader): AuthUserDeleteRequest {
  let name = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else reader.skip(tag);
  }
  return { name };
}

export const encodeAuthUserDeleteRequest = /* @__PURE__ */ encoder(writeAuthUserDeleteRequest);
export const decodeAuthUserDeleteRequest = /* @__PURE__ */ decoder(readAuthUserDeleteRequest);

export type AuthUserDeleteResponse = HeaderOnlyResponse;
export const encodeAuthUserDeleteResponse = encodeHeaderOnlyResponse;
export const decodeAuthUserDeleteResponse = decodeHeaderOnlyResponse;

/** Changes a password. The new password is given as plain text or as a bcrypt hash. */
export interface AuthUserChangePasswordRequest {
  name: string;
  password: string;
  hashedPassword: string;
}

export function writeAuthUserChangePasswordRequest(
  writer: Writer,
  message: AuthUserChangePasswordRequest,
): void {
  writer.text(26, message.hashedPassword);
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthUserChangePasswordRequest(reader: Reader): AuthUserChangePasswordRequest {
  let name = "";
  let password = "";
  let hashedPassword = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) password = reader.text();
    else if (tag === 26) hashedPassword = reader.text();
    else reader.skip(tag);
  }
  return { name, password, hashedPassword };
}

export const encodeAuthUserChangePasswordRequest = /* @__PURE__ */ encoder(
  writeAuthUserChangePasswordRequest,
);
export const decodeAuthUserChangePasswordRequest = /* @__PURE__ */ decoder(readAuthUserChangePasswordRequest);

export type AuthUserChangePasswordResponse = HeaderOnlyResponse;
export const encodeAuthUserChangePasswordResponse = encodeHeaderOnlyResponse;
export const decodeAuthUserChangePasswordResponse = decodeHeaderOnlyResponse;

/** Grants a role to a user. */
export interface AuthUserGrantRoleRequest {
  user: string;
  role: string;
}

export function writeAuthUserGrantRoleRequest(writer: Writer, message: AuthUserGrantRoleRequest): void {
  writer.text(18, message.role);
  writer.text(10, message.user);
}

export function readAuthUserGrantRoleRequest(reader: Reader): AuthUserGrantRoleRequest {
  let user = "";
  let role = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) user = reader.text();
    else if (tag === 18) role = reader.text();
    else reader.skip(tag);
  }
  return { user, role };
}

export const encodeAuthUserGrantRoleRequest = /* @__PURE__ */ encoder(writeAuthUserGrantRoleRequest);
export const decodeAuthUserGrantRoleRequest = /* @__PURE__ */ decoder(readAuthUserGrantRoleRequest);

export type AuthUserGrantRoleResponse = HeaderOnlyResponse;
export const encodeAuthUserGrantRoleResponse = encodeHeaderOnlyResponse;
export const decodeAuthUserGrantRoleResponse = decodeHeaderOnlyResponse;

/** Revokes a role from a user. */
export interface AuthUserRevokeRoleRequest {
  name: string;
  role: string;
}

export function writeAuthUserRevokeRoleRequest(writer: Writer, message: AuthUserRevokeRoleRequest): void {
  writer.text(18, message.role);
  writer.text(10, message.name);
}

export function readAuthUserRevokeRoleRequest(reader: Reader): AuthUserRevokeRoleRequest {
  let name = "";
  let role = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) role = reader.text();
    else reader.skip(tag);
  }
  return { name, role };
}

export const encodeAuthUserRevokeRoleRequest = /* @__PURE__ */ encoder(writeAuthUserRevokeRoleRequest);
export const decodeAuthUserRevokeRoleRequest = /* @__PURE__ */ decoder(readAuthUserRevokeRoleRequest);

export type AuthUserRevokeRoleResponse = HeaderOnlyResponse;
export const encodeAuthUserRevokeRoleResponse = encodeHeaderOnlyResponse;
export const decodeAuthUserRevokeRoleResponse = decodeHeaderOnlyResponse;

/** Adds a role without permissions. */
export interface AuthRoleAddRequest {
  name: string;
}

export function writeAuthRoleAddRequest(writer: Writer, message: AuthRoleAddRequest): void {
  writer.text(10, message.name);
}

export function readAuthRoleAddRequest(reader: Reader): AuthRoleAddRequest {
  let name = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else reader.skip(tag);
  }
  return { name };
}

export const encodeAuthRoleAddRequest = /* @__PURE__ */ encoder(writeAuthRoleAddRequest);
export const decodeAuthRoleAddRequest = /* @__PURE__ */ decoder(readAuthRoleAddRequest);

export type AuthRoleAddResponse = HeaderOnlyResponse;
export const encodeAuthRoleAddResponse = encodeHeaderOnlyResponse;
export const decodeAuthRoleAddResponse = decodeHeaderOnlyResponse;

/** Requests the permissions of a role. */
export interface AuthRoleGetRequest {
  role: string;
}

export function writeAuthRoleGetRequest(writer: Writer, message: AuthRoleGetRequest): void {
  writer.text(10, message.role);
}

export function readAuthRoleGetRequest(reader: Reader): AuthRoleGetRequest {
  let role = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) role = reader.text();
    else reader.skip(tag);
  }
  return { role };
}

export const encodeAuthRoleGetRequest = /* @__PURE__ */ encoder(writeAuthRoleGetRequest);
export const decodeAuthRoleGetRequest = /* @__PURE__ */ decoder(readAuthRoleGetRequest);

export interface AuthRoleGetResponse {
  header: ResponseHeader | undefined;
  perm: Permission[];
}

export function writeAuthRoleGetResponse(writer: Writer, message: AuthRoleGetResponse): void {
  writer.messages(18, message.perm, writePermission);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthRoleGetResponse(reader: Reader): AuthRoleGetResponse {
  let header: ResponseHeader | undefined;
  const perm: Permission[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) perm.push(reader.message(readPermission));
    else reader.skip(tag);
  }
  return { header, perm };
}

export const encodeAuthRoleGetResponse = /* @__PURE__ */ encoder(writeAuthRoleGetResponse);
export const decodeAuthRoleGetResponse = /* @__PURE__ */ decoder(readAuthRoleGetResponse);

/** Requests all users. */
export type AuthUserListRequest = EmptyMessage;
export const encodeAuthUserListRequest = encodeEmptyMessage;
export const decodeAuthUserListRequest = decodeEmptyMessage;

export interface AuthUserListResponse {
  header: ResponseHeader | undefined;
  users: string[];
}

export function writeAuthUserListResponse(writer: Writer, message: AuthUserListResponse): void {
  writer.texts(18, message.users);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthUserListResponse(reader: Reader): AuthUserListResponse {
  let header: ResponseHeader | undefined;
  const users: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) users.push(reader.text());
    else reader.skip(tag);
  }
  return { header, users };
}

export const encodeAuthUserListResponse = /* @__PURE__ */ encoder(writeAuthUserListResponse);
export const decodeAuthUserListResponse = /* @__PURE__ */ decoder(readAuthUserListResponse);

/** Requests all roles. */
export type AuthRoleListRequest = EmptyMessage;
export const encodeAuthRoleListRequest = encodeEmptyMessage;
export const decodeAuthRoleListRequest = decodeEmptyMessage;

export interface AuthRoleListResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

export function writeAuthRoleListResponse(writer: Writer, message: AuthRoleListResponse): void {
  writer.texts(18, message.roles);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthRoleListResponse(reader: Reader): AuthRoleListResponse {
  let header: ResponseHeader | undefined;
  const roles: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) header = reader.message(readResponseHeader);
    else if (tag === 18) roles.push(reader.text());
    else reader.skip(tag);
  }
  return { header, roles };
}

export const encodeAuthRoleListResponse = /* @__PURE__ */ encoder(writeAuthRoleListResponse);
export const decodeAuthRoleListResponse = /* @__PURE__ */ decoder(readAuthRoleListResponse);

/** Removes a role, and revokes it from all users. */
export interface AuthRoleDeleteRequest {
  role: string;
}

export function writeAuthRoleDeleteRequest(writer: Writer, message: AuthRoleDeleteRequest): void {
  writer.text(10, message.role);
}

export function readAuthRoleDeleteRequest(reader: Reader): AuthRoleDeleteRequest {
  let role = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) role = reader.text();
    else reader.skip(tag);
  }
  return { role };
}

export const encodeAuthRoleDeleteRequest = /* @__PURE__ */ encoder(writeAuthRoleDeleteRequest);
export const decodeAuthRoleDeleteRequest = /* @__PURE__ */ decoder(readAuthRoleDeleteRequest);

export type AuthRoleDeleteResponse = HeaderOnlyResponse;
export const encodeAuthRoleDeleteResponse = encodeHeaderOnlyResponse;
export const decodeAuthRoleDeleteResponse = decodeHeaderOnlyResponse;

/** Grants a role access to a key or a range of keys. */
export interface AuthRoleGrantPermissionRequest {
  name: string;
  perm: Permission | undefined;
}

export function writeAuthRoleGrantPermissionRequest(
  writer: Writer,
  message: AuthRoleGrantPermissionRequest,
): void {
  writer.message(18, message.perm, writePermission);
  writer.text(10, message.name);
}

export function readAuthRoleGrantPermissionRequest(reader: Reader): AuthRoleGrantPermissionRequest {
  let name = "";
  let perm: Permission | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) name = reader.text();
    else if (tag === 18) perm = reader.message(readPermission);
    else reader.skip(tag);
  }
  return { name, perm };
}

export const encodeAuthRoleGrantPermissionRequest = /* @__PURE__ */ encoder(
  writeAuthRoleGrantPermissionRequest,
);
export const decodeAuthRoleGrantPermissionRequest = /* @__PURE__ */ decoder(
  readAuthRoleGrantPermissionRequest,
);

export type AuthRoleGrantPermissionResponse = HeaderOnlyResponse;
export const encodeAuthRoleGrantPermissionResponse = encodeHeaderOnlyResponse;
export const decodeAuthRoleGrantPermissionResponse = decodeHeaderOnlyResponse;

/** Revokes the permission for exactly this range from a role. */
export interface AuthRoleRevokePermissionRequest {
  role: string;
  key: ByteString;
  rangeEnd: ByteString;
}

export function writeAuthRoleRevokePermissionRequest(
  writer: Writer,
  message: AuthRoleRevokePermissionRequest,
): void {
  writer.bytes(26, message.rangeEnd);
  writer.bytes(18, message.key);
  writer.text(10, message.role);
}

export function readAuthRoleRevokePermissionRequest(reader: Reader): AuthRoleRevokePermissionRequest {
  let role = "";
  let key = EMPTY;
  let rangeEnd = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) role = reader.text();
    else if (tag === 18) key = reader.bytes();
    else if (tag === 26) rangeEnd = reader.bytes();
    else reader.skip(tag);
  }
  return { role, key, rangeEnd };
}

export const encodeAuthRoleRevokePermissionRequest = /* @__PURE__ */ encoder(
  writeAuthRoleRevokePermissionRequest,
);
export const decodeAuthRoleRevokePermissionRequest = /* @__PURE__ */ decoder(
  readAuthRoleRevokePermissionRequest,
);

export type AuthRoleRevokePermissionResponse = HeaderOnlyResponse;
export const encodeAuthRoleRevokePermissionResponse = encodeHeaderOnlyResponse;
export const decodeAuthRoleRevokePermissionResponse = decodeHeaderOnlyResponse;

/** The path of each unary RPC, and the functions with which a client encodes its request and decodes its response. */
export const unaryMethods = {
  campaign: {
    path: "/v3electionpb.Election/Campaign",
    isRead: false,
    encode: encodeCampaignRequest,
    decode: decodeCampaignResponse,
  },
  proclaim: {
    path: "/v3electionpb.Election/Proclaim",
    isRead: false,
    encode: encodeProclaimRequest,
    decode: decodeProclaimResponse,
  },
  leader: {
    path: "/v3electionpb.Election/Leader",
    isRead: true,
    encode: encodeLeaderRequest,
    decode: decodeLeaderResponse,
  },
  resign: {
    path: "/v3electionpb.Election/Resign",
    isRead: false,
    encode: encodeResignRequest,
    decode: decodeResignResponse,
  },
  check: {
    path: "/grpc.health.v1.Health/Check",
    isRead: true,
    encode: encodeHealthCheckRequest,
    decode: decodeHealthCheckResponse,
  },
  list: {
    path: "/grpc.health.v1.Health/List",
    isRead: true,
    encode: encodeHealthListRequest,
    decode: decodeHealthListResponse,
  },
  lock: { path: "/v3lockpb.Lock/Lock", isRead: false, encode: encodeLockRequest, decode: decodeLockResponse },
  unlock: {
    path: "/v3lockpb.Lock/Unlock",
    isRead: false,
    encode: encodeUnlockRequest,
    decode: decodeUnlockResponse,
  },
  changes: {
    path: "/metastorepb.History/Changes",
    isRead: true,
    encode: encodeChangesRequest,
    decode: decodeChangesResponse,
  },
  readableRanges: {
    path: "/metastorepb.History/ReadableRanges",
    isRead: true,
    encode: encodeKeyInterval,
    decode: decodeReadableRangesResponse,
  },
  pastRange: {
    path: "/metastorepb.History/PastRange",
    isRead: true,
    encode: encodePastRangeRequest,
    decode: decodePastRangeResponse,
  },
  authChanges: {
    path: "/metastorepb.History/AuthChanges",
    isRead: true,
    encode: encodeEmptyMessage,
    decode: decodeAuthChangesResponse,
  },
  changeLogUsage: {
    path: "/metastorepb.History/ChangeLogUsage",
    isRead: true,
    encode: encodeEmptyMessage,
    decode: decodeChangeLogUsageResponse,
  },
  forget: {
    path: "/metastorepb.History/Forget",
    isRead: false,
    encode: encodeForgetRequest,
    decode: decodeForgetResponse,
  },
  commitTimes: {
    path: "/metastorepb.History/CommitTimes",
    isRead: true,
    encode: encodeCommitTimesRequest,
    decode: decodeCommitTimesResponse,
  },
  stamps: {
    path: "/metastorepb.History/Stamps",
    isRead: true,
    encode: encodeStampsRequest,
    decode: decodeStampsResponse,
  },
  timelines: {
    path: "/metastorepb.Timeline/Timelines",
    isRead: true,
    encode: encodeEmptyMessage,
    decode: decodeTimelinesResponse,
  },
  quotaSet: {
    path: "/metastorepb.Quota/QuotaSet",
    isRead: false,
    encode: encodeQuotaRule,
    decode: decodeQuotaChangeResponse,
  },
  quotaRemove: {
    path: "/metastorepb.Quota/QuotaRemove",
    isRead: false,
    encode: encodeQuotaRemoveRequest,
    decode: decodeQuotaChangeResponse,
  },
  quotaList: {
    path: "/metastorepb.Quota/QuotaList",
    isRead: true,
    encode: encodeEmptyMessage,
    decode: decodeQuotaListResponse,
  },
  archived: {
    path: "/metastorepb.Archive/Archived",
    isRead: true,
    encode: encodeEmptyMessage,
    decode: decodeHeaderOnlyResponse,
  },
  backupSaved: {
    path: "/metastorepb.Backup/BackupSaved",
    isRead: false,
    encode: encodeEmptyMessage,
    decode: decodeHeaderOnlyResponse,
  },
  range: {
    path: "/etcdserverpb.KV/Range",
    isRead: true,
    encode: encodeRangeRequest,
    decode: decodeRangeResponse,
  },
  put: { path: "/etcdserverpb.KV/Put", isRead: false, encode: encodePutRequest, decode: decodePutResponse },
  deleteRange: {
    path: "/etcdserverpb.KV/DeleteRange",
    isRead: false,
    encode: encodeDeleteRangeRequest,
    decode: decodeDeleteRangeResponse,
  },
  txn: { path: "/etcdserverpb.KV/Txn", isRead: false, encode: encodeTxnRequest, decode: decodeTxnResponse },
  compact: {
    path: "/etcdserverpb.KV/Compact",
    isRead: false,
    encode: encodeCompactionRequest,
    decode: decodeCompactionResponse,
  },
  leaseGrant: {
    path: "/etcdserverpb.Lease/LeaseGrant",
    isRead: false,
    encode: encodeLeaseGrantRequest,
    decode: decodeLeaseGrantResponse,
  },
  leaseRevoke: {
    path: "/etcdserverpb.Lease/LeaseRevoke",
    isRead: false,
    encode: encodeLeaseRevokeRequest,
    decode: decodeLeaseRevokeResponse,
  },
  leaseTimeToLive: {
    path: "/etcdserverpb.Lease/LeaseTimeToLive",
    isRead: true,
    encode: encodeLeaseTimeToLiveRequest,
    decode: decodeLeaseTimeToLiveResponse,
  },
  leaseLeases: {
    path: "/etcdserverpb.Lease/LeaseLeases",
    isRead: true,
    encode: encodeLeaseLeasesRequest,
    decode: decodeLeaseLeasesResponse,
  },
  memberAdd: {
    path: "/etcdserverpb.Cluster/MemberAdd",
    isRead: false,
    encode: encodeMemberAddRequest,
    decode: decodeMemberAddResponse,
  },
  memberRemove: {
    path: "/etcdserverpb.Cluster/MemberRemove",
    isRead: false,
    encode: encodeMemberRemoveRequest,
    decode: decodeMemberRemoveResponse,
  },
  memberUpdate: {
    path: "/etcdserverpb.Cluster/MemberUpdate",
    isRead: false,
    encode: encodeMemberUpdateRequest,
    decode: decodeMemberUpdateResponse,
  },
  memberList: {
    path: "/etcdserverpb.Cluster/MemberList",
    isRead: true,
    encode: encodeMemberListRequest,
    decode: decodeMemberListResponse,
  },
  memberPromote: {
    path: "/etcdserverpb.Cluster/MemberPromote",
    isRead: false,
    encode: encodeMemberPromoteRequest,
    decode: decodeMemberPromoteResponse,
  },
  alarm: {
    path: "/etcdserverpb.Maintenance/Alarm",
    isRead: false,
    encode: encodeAlarmRequest,
    decode: decodeAlarmResponse,
  },
  status: {
    path: "/etcdserverpb.Maintenance/Status",
    isRead: true,
    encode: encodeStatusRequest,
    decode: decodeStatusResponse,
  },
  defragment: {
    path: "/etcdserverpb.Maintenance/Defragment",
    isRead: false,
    encode: encodeDefragmentRequest,
    decode: decodeDefragmentResponse,
  },
  hash: {
    path: "/etcdserverpb.Maintenance/Hash",
    isRead: true,
    encode: encodeHashRequest,
    decode: decodeHashResponse,
  },
  hashKv: {
    path: "/etcdserverpb.Maintenance/HashKV",
    isRead: true,
    encode: encodeHashKvRequest,
    decode: decodeHashKvResponse,
  },
  moveLeader: {
    path: "/etcdserverpb.Maintenance/MoveLeader",
    isRead: false,
    encode: encodeMoveLeaderRequest,
    decode: decodeMoveLeaderResponse,
  },
  downgrade: {
    path: "/etcdserverpb.Maintenance/Downgrade",
    isRead: false,
    encode: encodeDowngradeRequest,
    decode: decodeDowngradeResponse,
  },
  authEnable: {
    path: "/etcdserverpb.Auth/AuthEnable",
    isRead: false,
    encode: encodeAuthEnableRequest,
    decode: decodeAuthEnableResponse,
  },
  authDisable: {
    path: "/etcdserverpb.Auth/AuthDisable",
    isRead: false,
    encode: encodeAuthDisableRequest,
    decode: decodeAuthDisableResponse,
  },
  authStatus: {
    path: "/etcdserverpb.Auth/AuthStatus",
    isRead: true,
    encode: encodeAuthStatusRequest,
    decode: decodeAuthStatusResponse,
  },
  authenticate: {
    path: "/etcdserverpb.Auth/Authenticate",
    isRead: false,
    encode: encodeAuthenticateRequest,
    decode: decodeAuthenticateResponse,
  },
  userAdd: {
    path: "/etcdserverpb.Auth/UserAdd",
    isRead: false,
    encode: encodeAuthUserAddRequest,
    decode: decodeAuthUserAddResponse,
  },
  userGet: {
    path: "/etcdserverpb.Auth/UserGet",
    isRead: true,
    encode: encodeAuthUserGetRequest,
    decode: decodeAuthUserGetResponse,
  },
  userList: {
    path: "/etcdserverpb.Auth/UserList",
    isRead: true,
    encode: encodeAuthUserListRequest,
    decode: decodeAuthUserListResponse,
  },
  userDelete: {
    path: "/etcdserverpb.Auth/UserDelete",
    isRead: false,
    encode: encodeAuthUserDeleteRequest,
    decode: decodeAuthUserDeleteResponse,
  },
  userChangePassword: {
    path: "/etcdserverpb.Auth/UserChangePassword",
    isRead: false,
    encode: encodeAuthUserChangePasswordRequest,
    decode: decodeAuthUserChangePasswordResponse,
  },
  userGrantRole: {
    path: "/etcdserverpb.Auth/UserGrantRole",
    isRead: false,
    encode: encodeAuthUserGrantRoleRequest,
    decode: decodeAuthUserGrantRoleResponse,
  },
  userRevokeRole: {
    path: "/etcdserverpb.Auth/UserRevokeRole",
    isRead: false,
    encode: encodeAuthUserRevokeRoleRequest,
    decode: decodeAuthUserRevokeRoleResponse,
  },
  roleAdd: {
    path: "/etcdserverpb.Auth/RoleAdd",
    isRead: false,
    encode: encodeAuthRoleAddRequest,
    decode: decodeAuthRoleAddResponse,
  },
  roleGet: {
    path: "/etcdserverpb.Auth/RoleGet",
    isRead: true,
    encode: encodeAuthRoleGetRequest,
    decode: decodeAuthRoleGetResponse,
  },
  roleList: {
    path: "/etcdserverpb.Auth/RoleList",
    isRead: true,
    encode: encodeAuthRoleListRequest,
    decode: decodeAuthRoleListResponse,
  },
  roleDelete: {
    path: "/etcdserverpb.Auth/RoleDelete",
    isRead: false,
    encode: encodeAuthRoleDeleteRequest,
    decode: decodeAuthRoleDeleteResponse,
  },
  roleGrantPermission: {
    path: "/etcdserverpb.Auth/RoleGrantPermission",
    isRead: false,
    encode: encodeAuthRoleGrantPermissionRequest,
    decode: decodeAuthRoleGrantPermissionResponse,
  },
  roleRevokePermission: {
    path: "/etcdserverpb.Auth/RoleRevokePermission",
    isRead: false,
    encode: encodeAuthRoleRevokePermissionRequest,
    decode: decodeAuthRoleRevokePermissionResponse,
  },
} as const;
