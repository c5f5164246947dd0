// Generated from proto/ by scripts/generate-codecs.js (npm run generate). Do not edit.
import { EMPTY } from "../../lib/bytes.ts";
import type * as api from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";
import { readKeyValue, writeKeyValue } from "./key-value-codec.ts";

export function writeCampaignRequest(writer: Writer, message: api.CampaignRequest): void {
  writer.bytes(26, message.value);
  writer.bigInt64(16, message.lease);
  writer.bytes(10, message.name);
}

export function readCampaignRequest(reader: Reader): api.CampaignRequest {
  const message: api.CampaignRequest = { name: EMPTY, lease: 0n, value: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.bytes();
    else if (tag === 16) message.lease = reader.bigInt64();
    else if (tag === 26) message.value = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeCampaignRequest = encoder(writeCampaignRequest);
export const decodeCampaignRequest = decoder(readCampaignRequest);

export function writeCampaignResponse(writer: Writer, message: api.CampaignResponse): void {
  writer.message(18, message.leader, writeLeaderKey);
  writer.message(10, message.header, writeResponseHeader);
}

export function readCampaignResponse(reader: Reader): api.CampaignResponse {
  const message: api.CampaignResponse = { header: undefined, leader: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return message;
}

export const encodeCampaignResponse = encoder(writeCampaignResponse);
export const decodeCampaignResponse = decoder(readCampaignResponse);

export function writeProclaimRequest(writer: Writer, message: api.ProclaimRequest): void {
  writer.bytes(18, message.value);
  writer.message(10, message.leader, writeLeaderKey);
}

export function readProclaimRequest(reader: Reader): api.ProclaimRequest {
  const message: api.ProclaimRequest = { leader: undefined, value: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.leader = reader.message(readLeaderKey);
    else if (tag === 18) message.value = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeProclaimRequest = encoder(writeProclaimRequest);
export const decodeProclaimRequest = decoder(readProclaimRequest);

export function writeLeaderRequest(writer: Writer, message: api.LeaderRequest): void {
  writer.bytes(10, message.name);
}

export function readLeaderRequest(reader: Reader): api.LeaderRequest {
  const message: api.LeaderRequest = { name: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLeaderRequest = encoder(writeLeaderRequest);
export const decodeLeaderRequest = decoder(readLeaderRequest);

export function writeLeaderResponse(writer: Writer, message: api.LeaderResponse): void {
  writer.message(18, message.kv, writeKeyValue);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLeaderResponse(reader: Reader): api.LeaderResponse {
  const message: api.LeaderResponse = { header: undefined, kv: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.kv = reader.message(readKeyValue);
    else reader.skip(tag);
  }
  return message;
}

export const encodeLeaderResponse = encoder(writeLeaderResponse);
export const decodeLeaderResponse = decoder(readLeaderResponse);

export function writeResignRequest(writer: Writer, message: api.ResignRequest): void {
  writer.message(10, message.leader, writeLeaderKey);
}

export function readResignRequest(reader: Reader): api.ResignRequest {
  const message: api.ResignRequest = { leader: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.leader = reader.message(readLeaderKey);
    else reader.skip(tag);
  }
  return message;
}

export const encodeResignRequest = encoder(writeResignRequest);
export const decodeResignRequest = decoder(readResignRequest);

export function writeMemberAddRequest(writer: Writer, message: api.MemberAddRequest): void {
  writer.bool(16, message.isLearner);
  writer.texts(10, message.peerUrls);
}

export function readMemberAddRequest(reader: Reader): api.MemberAddRequest {
  const message: api.MemberAddRequest = { peerUrls: [], isLearner: false };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.peerUrls.push(reader.text());
    else if (tag === 16) message.isLearner = reader.bool();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberAddRequest = encoder(writeMemberAddRequest);
export const decodeMemberAddRequest = decoder(readMemberAddRequest);

export function writeMemberAddResponse(writer: Writer, message: api.MemberAddResponse): void {
  writer.messages(26, message.members, writeMember);
  writer.message(18, message.member, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberAddResponse(reader: Reader): api.MemberAddResponse {
  const message: api.MemberAddResponse = { header: undefined, member: undefined, members: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.member = reader.message(readMember);
    else if (tag === 26) message.members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberAddResponse = encoder(writeMemberAddResponse);
export const decodeMemberAddResponse = decoder(readMemberAddResponse);

export function writeMemberRemoveRequest(writer: Writer, message: api.MemberRemoveRequest): void {
  writer.bigUint64(8, message.id);
}

export function readMemberRemoveRequest(reader: Reader): api.MemberRemoveRequest {
  const message: api.MemberRemoveRequest = { id: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.id = reader.bigUint64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberRemoveRequest = encoder(writeMemberRemoveRequest);
export const decodeMemberRemoveRequest = decoder(readMemberRemoveRequest);

export function writeMemberRemoveResponse(writer: Writer, message: api.MemberRemoveResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberRemoveResponse(reader: Reader): api.MemberRemoveResponse {
  const message: api.MemberRemoveResponse = { header: undefined, members: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberRemoveResponse = encoder(writeMemberRemoveResponse);
export const decodeMemberRemoveResponse = decoder(readMemberRemoveResponse);

export function writeMemberUpdateRequest(writer: Writer, message: api.MemberUpdateRequest): void {
  writer.texts(18, message.peerUrls);
  writer.bigUint64(8, message.id);
}

export function readMemberUpdateRequest(reader: Reader): api.MemberUpdateRequest {
  const message: api.MemberUpdateRequest = { id: 0n, peerUrls: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.id = reader.bigUint64();
    else if (tag === 18) message.peerUrls.push(reader.text());
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberUpdateRequest = encoder(writeMemberUpdateRequest);
export const decodeMemberUpdateRequest = decoder(readMemberUpdateRequest);

export function writeMemberUpdateResponse(writer: Writer, message: api.MemberUpdateResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberUpdateResponse(reader: Reader): api.MemberUpdateResponse {
  const message: api.MemberUpdateResponse = { header: undefined, members: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberUpdateResponse = encoder(writeMemberUpdateResponse);
export const decodeMemberUpdateResponse = decoder(readMemberUpdateResponse);

export function writeMemberListRequest(writer: Writer, message: api.MemberListRequest): void {
  writer.bool(8, message.linearizable);
}

export function readMemberListRequest(reader: Reader): api.MemberListRequest {
  const message: api.MemberListRequest = { linearizable: false };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.linearizable = reader.bool();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberListRequest = encoder(writeMemberListRequest);
export const decodeMemberListRequest = decoder(readMemberListRequest);

export function writeMemberListResponse(writer: Writer, message: api.MemberListResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberListResponse(reader: Reader): api.MemberListResponse {
  const message: api.MemberListResponse = { header: undefined, members: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberListResponse = encoder(writeMemberListResponse);
export const decodeMemberListResponse = decoder(readMemberListResponse);

export function writeMemberPromoteRequest(writer: Writer, message: api.MemberPromoteRequest): void {
  writer.bigUint64(8, message.id);
}

export function readMemberPromoteRequest(reader: Reader): api.MemberPromoteRequest {
  const message: api.MemberPromoteRequest = { id: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.id = reader.bigUint64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberPromoteRequest = encoder(writeMemberPromoteRequest);
export const decodeMemberPromoteRequest = decoder(readMemberPromoteRequest);

export function writeMemberPromoteResponse(writer: Writer, message: api.MemberPromoteResponse): void {
  writer.messages(18, message.members, writeMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readMemberPromoteResponse(reader: Reader): api.MemberPromoteResponse {
  const message: api.MemberPromoteResponse = { header: undefined, members: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.members.push(reader.message(readMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeMemberPromoteResponse = encoder(writeMemberPromoteResponse);
export const decodeMemberPromoteResponse = decoder(readMemberPromoteResponse);

export function writeAlarmRequest(writer: Writer, message: api.AlarmRequest): void {
  writer.int64(24, message.alarm);
  writer.bigUint64(16, message.memberId);
  writer.int64(8, message.action);
}

export function readAlarmRequest(reader: Reader): api.AlarmRequest {
  const message: api.AlarmRequest = { action: 0, memberId: 0n, alarm: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.action = reader.int32();
    else if (tag === 16) message.memberId = reader.bigUint64();
    else if (tag === 24) message.alarm = reader.int32();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAlarmRequest = encoder(writeAlarmRequest);
export const decodeAlarmRequest = decoder(readAlarmRequest);

export function writeAlarmResponse(writer: Writer, message: api.AlarmResponse): void {
  writer.messages(18, message.alarms, writeAlarmMember);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAlarmResponse(reader: Reader): api.AlarmResponse {
  const message: api.AlarmResponse = { header: undefined, alarms: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.alarms.push(reader.message(readAlarmMember));
    else reader.skip(tag);
  }
  return message;
}

export const encodeAlarmResponse = encoder(writeAlarmResponse);
export const decodeAlarmResponse = decoder(readAlarmResponse);

export function writeStatusResponse(writer: Writer, message: api.StatusResponse): void {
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

export function readStatusResponse(reader: Reader): api.StatusResponse {
  const message: api.StatusResponse = {
    header: undefined,
    version: "",
    dbSize: 0,
    leader: 0n,
    raftIndex: 0,
    raftTerm: 0,
    raftAppliedIndex: 0,
    errors: [],
    dbSizeInUse: 0,
    isLearner: false,
    storageVersion: "",
    dbSizeQuota: 0,
    downgradeInfo: undefined,
  };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.version = reader.text();
    else if (tag === 24) message.dbSize = reader.int64();
    else if (tag === 32) message.leader = reader.bigUint64();
    else if (tag === 40) message.raftIndex = reader.uint64();
    else if (tag === 48) message.raftTerm = reader.uint64();
    else if (tag === 56) message.raftAppliedIndex = reader.uint64();
    else if (tag === 66) message.errors.push(reader.text());
    else if (tag === 72) message.dbSizeInUse = reader.int64();
    else if (tag === 80) message.isLearner = reader.bool();
    else if (tag === 90) message.storageVersion = reader.text();
    else if (tag === 96) message.dbSizeQuota = reader.int64();
    else if (tag === 106) message.downgradeInfo = reader.message(readDowngradeInfo);
    else reader.skip(tag);
  }
  return message;
}

export const encodeStatusResponse = encoder(writeStatusResponse);
export const decodeStatusResponse = decoder(readStatusResponse);

export function writeHashResponse(writer: Writer, message: api.HashResponse): void {
  writer.int64(16, message.hash);
  writer.message(10, message.header, writeResponseHeader);
}

export function readHashResponse(reader: Reader): api.HashResponse {
  const message: api.HashResponse = { header: undefined, hash: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 16) message.hash = reader.uint32();
    else reader.skip(tag);
  }
  return message;
}

export const encodeHashResponse = encoder(writeHashResponse);
export const decodeHashResponse = decoder(readHashResponse);

export function writeHashKvRequest(writer: Writer, message: api.HashKvRequest): void {
  writer.int64(8, message.revision);
}

export function readHashKvRequest(reader: Reader): api.HashKvRequest {
  const message: api.HashKvRequest = { revision: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.revision = reader.clampedInt64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeHashKvRequest = encoder(writeHashKvRequest);
export const decodeHashKvRequest = decoder(readHashKvRequest);

export function writeHashKvResponse(writer: Writer, message: api.HashKvResponse): void {
  writer.int64(32, message.hashRevision);
  writer.int64(24, message.compactRevision);
  writer.int64(16, message.hash);
  writer.message(10, message.header, writeResponseHeader);
}

export function readHashKvResponse(reader: Reader): api.HashKvResponse {
  const message: api.HashKvResponse = { header: undefined, hash: 0, compactRevision: 0, hashRevision: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 16) message.hash = reader.uint32();
    else if (tag === 24) message.compactRevision = reader.int64();
    else if (tag === 32) message.hashRevision = reader.int64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeHashKvResponse = encoder(writeHashKvResponse);
export const decodeHashKvResponse = decoder(readHashKvResponse);

export function writeSnapshotResponse(writer: Writer, message: api.SnapshotResponse): void {
  writer.text(34, message.version);
  writer.rawBytes(26, message.blob);
  writer.int64(16, message.remainingBytes);
  writer.message(10, message.header, writeResponseHeader);
}

export function readSnapshotResponse(reader: Reader): api.SnapshotResponse {
  const message: api.SnapshotResponse = {
    header: undefined,
    remainingBytes: 0,
    blob: Buffer.alloc(0),
    version: "",
  };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 16) message.remainingBytes = reader.uint64();
    else if (tag === 26) message.blob = reader.view();
    else if (tag === 34) message.version = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeSnapshotResponse = encoder(writeSnapshotResponse);
export const decodeSnapshotResponse = decoder(readSnapshotResponse);

export function writeMoveLeaderRequest(writer: Writer, message: api.MoveLeaderRequest): void {
  writer.bigUint64(8, message.targetId);
}

export function readMoveLeaderRequest(reader: Reader): api.MoveLeaderRequest {
  const message: api.MoveLeaderRequest = { targetId: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.targetId = reader.bigUint64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMoveLeaderRequest = encoder(writeMoveLeaderRequest);
export const decodeMoveLeaderRequest = decoder(readMoveLeaderRequest);

export function writeDowngradeRequest(writer: Writer, message: api.DowngradeRequest): void {
  writer.text(18, message.version);
  writer.int64(8, message.action);
}

export function readDowngradeRequest(reader: Reader): api.DowngradeRequest {
  const message: api.DowngradeRequest = { action: 0, version: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.action = reader.int32();
    else if (tag === 18) message.version = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeDowngradeRequest = encoder(writeDowngradeRequest);
export const decodeDowngradeRequest = decoder(readDowngradeRequest);

export function writeDowngradeResponse(writer: Writer, message: api.DowngradeResponse): void {
  writer.text(18, message.version);
  writer.message(10, message.header, writeResponseHeader);
}

export function readDowngradeResponse(reader: Reader): api.DowngradeResponse {
  const message: api.DowngradeResponse = { header: undefined, version: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.version = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeDowngradeResponse = encoder(writeDowngradeResponse);
export const decodeDowngradeResponse = decoder(readDowngradeResponse);

export function writeAuthStatusResponse(writer: Writer, message: api.AuthStatusResponse): void {
  writer.int64(24, message.authRevision);
  writer.bool(16, message.enabled);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthStatusResponse(reader: Reader): api.AuthStatusResponse {
  const message: api.AuthStatusResponse = { header: undefined, enabled: false, authRevision: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 16) message.enabled = reader.bool();
    else if (tag === 24) message.authRevision = reader.uint64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthStatusResponse = encoder(writeAuthStatusResponse);
export const decodeAuthStatusResponse = decoder(readAuthStatusResponse);

export function writeAuthenticateRequest(writer: Writer, message: api.AuthenticateRequest): void {
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthenticateRequest(reader: Reader): api.AuthenticateRequest {
  const message: api.AuthenticateRequest = { name: "", password: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else if (tag === 18) message.password = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthenticateRequest = encoder(writeAuthenticateRequest);
export const decodeAuthenticateRequest = decoder(readAuthenticateRequest);

export function writeAuthenticateResponse(writer: Writer, message: api.AuthenticateResponse): void {
  writer.text(18, message.token);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthenticateResponse(reader: Reader): api.AuthenticateResponse {
  const message: api.AuthenticateResponse = { header: undefined, token: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.token = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthenticateResponse = encoder(writeAuthenticateResponse);
export const decodeAuthenticateResponse = decoder(readAuthenticateResponse);

export function writeAuthUserAddRequest(writer: Writer, message: api.AuthUserAddRequest): void {
  writer.text(34, message.hashedPassword);
  writer.message(26, message.options, writeUserAddOptions);
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthUserAddRequest(reader: Reader): api.AuthUserAddRequest {
  const message: api.AuthUserAddRequest = { name: "", password: "", options: undefined, hashedPassword: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else if (tag === 18) message.password = reader.text();
    else if (tag === 26) message.options = reader.message(readUserAddOptions);
    else if (tag === 34) message.hashedPassword = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserAddRequest = encoder(writeAuthUserAddRequest);
export const decodeAuthUserAddRequest = decoder(readAuthUserAddRequest);

export function writeAuthUserGetRequest(writer: Writer, message: api.AuthUserGetRequest): void {
  writer.text(10, message.name);
}

export function readAuthUserGetRequest(reader: Reader): api.AuthUserGetRequest {
  const message: api.AuthUserGetRequest = { name: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserGetRequest = encoder(writeAuthUserGetRequest);
export const decodeAuthUserGetRequest = decoder(readAuthUserGetRequest);

export function writeAuthUserGetResponse(writer: Writer, message: api.AuthUserGetResponse): void {
  writer.texts(18, message.roles);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthUserGetResponse(reader: Reader): api.AuthUserGetResponse {
  const message: api.AuthUserGetResponse = { header: undefined, roles: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.roles.push(reader.text());
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserGetResponse = encoder(writeAuthUserGetResponse);
export const decodeAuthUserGetResponse = decoder(readAuthUserGetResponse);

export function writeAuthUserListResponse(writer: Writer, message: api.AuthUserListResponse): void {
  writer.texts(18, message.users);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthUserListResponse(reader: Reader): api.AuthUserListResponse {
  const message: api.AuthUserListResponse = { header: undefined, users: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.users.push(reader.text());
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserListResponse = encoder(writeAuthUserListResponse);
export const decodeAuthUserListResponse = decoder(readAuthUserListResponse);

export function writeAuthUserDeleteRequest(writer: Writer, message: api.AuthUserDeleteRequest): void {
  writer.text(10, message.name);
}

export function readAuthUserDeleteRequest(reader: Reader): api.AuthUserDeleteRequest {
  const message: api.AuthUserDeleteRequest = { name: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserDeleteRequest = encoder(writeAuthUserDeleteRequest);
export const decodeAuthUserDeleteRequest = decoder(readAuthUserDeleteRequest);

export function writeAuthUserChangePasswordRequest(
  writer: Writer,
  message: api.AuthUserChangePasswordRequest,
): void {
  writer.text(26, message.hashedPassword);
  writer.text(18, message.password);
  writer.text(10, message.name);
}

export function readAuthUserChangePasswordRequest(reader: Reader): api.AuthUserChangePasswordRequest {
  const message: api.AuthUserChangePasswordRequest = { name: "", password: "", hashedPassword: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else if (tag === 18) message.password = reader.text();
    else if (tag === 26) message.hashedPassword = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserChangePasswordRequest = encoder(writeAuthUserChangePasswordRequest);
export const decodeAuthUserChangePasswordRequest = decoder(readAuthUserChangePasswordRequest);

export function writeAuthUserGrantRoleRequest(writer: Writer, message: api.AuthUserGrantRoleRequest): void {
  writer.text(18, message.role);
  writer.text(10, message.user);
}

export function readAuthUserGrantRoleRequest(reader: Reader): api.AuthUserGrantRoleRequest {
  const message: api.AuthUserGrantRoleRequest = { user: "", role: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.user = reader.text();
    else if (tag === 18) message.role = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserGrantRoleRequest = encoder(writeAuthUserGrantRoleRequest);
export const decodeAuthUserGrantRoleRequest = decoder(readAuthUserGrantRoleRequest);

export function writeAuthUserRevokeRoleRequest(writer: Writer, message: api.AuthUserRevokeRoleRequest): void {
  writer.text(18, message.role);
  writer.text(10, message.name);
}

export function readAuthUserRevokeRoleRequest(reader: Reader): api.AuthUserRevokeRoleRequest {
  const message: api.AuthUserRevokeRoleRequest = { name: "", role: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else if (tag === 18) message.role = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthUserRevokeRoleRequest = encoder(writeAuthUserRevokeRoleRequest);
export const decodeAuthUserRevokeRoleRequest = decoder(readAuthUserRevokeRoleRequest);

export function writeAuthRoleAddRequest(writer: Writer, message: api.AuthRoleAddRequest): void {
  writer.text(10, message.name);
}

export function readAuthRoleAddRequest(reader: Reader): api.AuthRoleAddRequest {
  const message: api.AuthRoleAddRequest = { name: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleAddRequest = encoder(writeAuthRoleAddRequest);
export const decodeAuthRoleAddRequest = decoder(readAuthRoleAddRequest);

export function writeAuthRoleGetRequest(writer: Writer, message: api.AuthRoleGetRequest): void {
  writer.text(10, message.role);
}

export function readAuthRoleGetRequest(reader: Reader): api.AuthRoleGetRequest {
  const message: api.AuthRoleGetRequest = { role: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.role = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleGetRequest = encoder(writeAuthRoleGetRequest);
export const decodeAuthRoleGetRequest = decoder(readAuthRoleGetRequest);

export function writeAuthRoleGetResponse(writer: Writer, message: api.AuthRoleGetResponse): void {
  writer.messages(18, message.perm, writePermission);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthRoleGetResponse(reader: Reader): api.AuthRoleGetResponse {
  const message: api.AuthRoleGetResponse = { header: undefined, perm: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.perm.push(reader.message(readPermission));
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleGetResponse = encoder(writeAuthRoleGetResponse);
export const decodeAuthRoleGetResponse = decoder(readAuthRoleGetResponse);

export function writeAuthRoleListResponse(writer: Writer, message: api.AuthRoleListResponse): void {
  writer.texts(18, message.roles);
  writer.message(10, message.header, writeResponseHeader);
}

export function readAuthRoleListResponse(reader: Reader): api.AuthRoleListResponse {
  const message: api.AuthRoleListResponse = { header: undefined, roles: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.roles.push(reader.text());
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleListResponse = encoder(writeAuthRoleListResponse);
export const decodeAuthRoleListResponse = decoder(readAuthRoleListResponse);

export function writeAuthRoleDeleteRequest(writer: Writer, message: api.AuthRoleDeleteRequest): void {
  writer.text(10, message.role);
}

export function readAuthRoleDeleteRequest(reader: Reader): api.AuthRoleDeleteRequest {
  const message: api.AuthRoleDeleteRequest = { role: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.role = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleDeleteRequest = encoder(writeAuthRoleDeleteRequest);
export const decodeAuthRoleDeleteRequest = decoder(readAuthRoleDeleteRequest);

export function writeAuthRoleGrantPermissionRequest(
  writer: Writer,
  message: api.AuthRoleGrantPermissionRequest,
): void {
  writer.message(18, message.perm, writePermission);
  writer.text(10, message.name);
}

export function readAuthRoleGrantPermissionRequest(reader: Reader): api.AuthRoleGrantPermissionRequest {
  const message: api.AuthRoleGrantPermissionRequest = { name: "", perm: undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.text();
    else if (tag === 18) message.perm = reader.message(readPermission);
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleGrantPermissionRequest = encoder(writeAuthRoleGrantPermissionRequest);
export const decodeAuthRoleGrantPermissionRequest = decoder(readAuthRoleGrantPermissionRequest);

export function writeAuthRoleRevokePermissionRequest(
  writer: Writer,
  message: api.AuthRoleRevokePermissionRequest,
): void {
  writer.bytes(26, message.rangeEnd);
  writer.bytes(18, message.key);
  writer.text(10, message.role);
}

export function readAuthRoleRevokePermissionRequest(reader: Reader): api.AuthRoleRevokePermissionRequest {
  const message: api.AuthRoleRevokePermissionRequest = { role: "", key: EMPTY, rangeEnd: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.role = reader.text();
    else if (tag === 18) message.key = reader.bytes();
    else if (tag === 26) message.rangeEnd = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAuthRoleRevokePermissionRequest = encoder(writeAuthRoleRevokePermissionRequest);
export const decodeAuthRoleRevokePermissionRequest = decoder(readAuthRoleRevokePermissionRequest);

export function writeLockRequest(writer: Writer, message: api.LockRequest): void {
  writer.bigInt64(16, message.lease);
  writer.bytes(10, message.name);
}

export function readLockRequest(reader: Reader): api.LockRequest {
  const message: api.LockRequest = { name: EMPTY, lease: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.bytes();
    else if (tag === 16) message.lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLockRequest = encoder(writeLockRequest);
export const decodeLockRequest = decoder(readLockRequest);

export function writeLockResponse(writer: Writer, message: api.LockResponse): void {
  writer.bytes(18, message.key);
  writer.message(10, message.header, writeResponseHeader);
}

export function readLockResponse(reader: Reader): api.LockResponse {
  const message: api.LockResponse = { header: undefined, key: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.header = reader.message(readResponseHeader);
    else if (tag === 18) message.key = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLockResponse = encoder(writeLockResponse);
export const decodeLockResponse = decoder(readLockResponse);

export function writeUnlockRequest(writer: Writer, message: api.UnlockRequest): void {
  writer.bytes(10, message.key);
}

export function readUnlockRequest(reader: Reader): api.UnlockRequest {
  const message: api.UnlockRequest = { key: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.key = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodeUnlockRequest = encoder(writeUnlockRequest);
export const decodeUnlockRequest = decoder(readUnlockRequest);

export function writeLeaderKey(writer: Writer, message: api.LeaderKey): void {
  writer.bigInt64(32, message.lease);
  writer.int64(24, message.rev);
  writer.bytes(18, message.key);
  writer.bytes(10, message.name);
}

export function readLeaderKey(reader: Reader): api.LeaderKey {
  const message: api.LeaderKey = { name: EMPTY, key: EMPTY, rev: 0, lease: 0n };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 10) message.name = reader.bytes();
    else if (tag === 18) message.key = reader.bytes();
    else if (tag === 24) message.rev = reader.int64();
    else if (tag === 32) message.lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return message;
}

export const encodeLeaderKey = encoder(writeLeaderKey);
export const decodeLeaderKey = decoder(readLeaderKey);

export function writeMember(writer: Writer, message: api.Member): void {
  writer.bool(40, message.isLearner);
  writer.texts(34, message.clientUrls);
  writer.texts(26, message.peerUrls);
  writer.text(18, message.name);
  writer.bigUint64(8, message.id);
}

export function readMember(reader: Reader): api.Member {
  const message: api.Member = { id: 0n, name: "", peerUrls: [], clientUrls: [], isLearner: false };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.id = reader.bigUint64();
    else if (tag === 18) message.name = reader.text();
    else if (tag === 26) message.peerUrls.push(reader.text());
    else if (tag === 34) message.clientUrls.push(reader.text());
    else if (tag === 40) message.isLearner = reader.bool();
    else reader.skip(tag);
  }
  return message;
}

export const encodeMember = encoder(writeMember);
export const decodeMember = decoder(readMember);

export function writeAlarmMember(writer: Writer, message: api.AlarmMember): void {
  writer.int64(16, message.alarm);
  writer.bigUint64(8, message.memberId);
}

export function readAlarmMember(reader: Reader): api.AlarmMember {
  const message: api.AlarmMember = { memberId: 0n, alarm: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.memberId = reader.bigUint64();
    else if (tag === 16) message.alarm = reader.int32();
    else reader.skip(tag);
  }
  return message;
}

export const encodeAlarmMember = encoder(writeAlarmMember);
export const decodeAlarmMember = decoder(readAlarmMember);

export function writeDowngradeInfo(writer: Writer, message: api.DowngradeInfo): void {
  writer.text(18, message.targetVersion);
  writer.bool(8, message.enabled);
}

export function readDowngradeInfo(reader: Reader): api.DowngradeInfo {
  const message: api.DowngradeInfo = { enabled: false, targetVersion: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.enabled = reader.bool();
    else if (tag === 18) message.targetVersion = reader.text();
    else reader.skip(tag);
  }
  return message;
}

export const encodeDowngradeInfo = encoder(writeDowngradeInfo);
export const decodeDowngradeInfo = decoder(readDowngradeInfo);

export function writeUserAddOptions(writer: Writer, message: api.UserAddOptions): void {
  writer.bool(8, message.noPassword);
}

export function readUserAddOptions(reader: Reader): api.UserAddOptions {
  const message: api.UserAddOptions = { noPassword: false };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.noPassword = reader.bool();
    else reader.skip(tag);
  }
  return message;
}

export const encodeUserAddOptions = encoder(writeUserAddOptions);
export const decodeUserAddOptions = decoder(readUserAddOptions);

export function writePermission(writer: Writer, message: api.Permission): void {
  writer.bytes(26, message.rangeEnd);
  writer.bytes(18, message.key);
  writer.int64(8, message.permType);
}

export function readPermission(reader: Reader): api.Permission {
  const message: api.Permission = { permType: 0, key: EMPTY, rangeEnd: EMPTY };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 8) message.permType = reader.int32();
    else if (tag === 18) message.key = reader.bytes();
    else if (tag === 26) message.rangeEnd = reader.bytes();
    else reader.skip(tag);
  }
  return message;
}

export const encodePermission = encoder(writePermission);
export const decodePermission = decoder(readPermission);
