/** Paths and codecs of the gRPC methods that the client calls, except those of the Auth service. */

import * as codec from "../../codec/index.ts";

/**
 * Describes a unary gRPC method, including its URL path and the functions that encode its request and decode
 * its response.
 */
export interface UnaryMethod<Request, Response> {
  readonly path: string;
  /** True if the method changes nothing, so that it is safe to retry. */
  readonly isRead: boolean;
  readonly encode: (request: Request) => Buffer;
  readonly decode: (bytes: Buffer) => Response;
}

function unary<Request, Response>(
  path: string,
  isRead: boolean,
  encode: (request: Request) => Buffer,
  decode: (bytes: Buffer) => Response,
): UnaryMethod<Request, Response> {
  return { path: `/etcdserverpb.${path}`, isRead, encode, decode };
}

const noBytes = Buffer.alloc(0);
/** Encodes a request without fields, which is an empty message. */
const encodeEmpty = (_request: undefined): Buffer => noBytes;

/** The standard gRPC health check. Every running member responds to it without authentication. */
export const healthPath = "/grpc.health.v1.Health/Check";
export const watchPath = "/etcdserverpb.Watch/Watch";
export const snapshotPath = "/etcdserverpb.Maintenance/Snapshot";
export const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";

export const methods = {
  range: unary("KV/Range", true, codec.encodeRangeRequest, codec.decodeRangeResponse),
  put: unary("KV/Put", false, codec.encodePutRequest, codec.decodePutResponse),
  deleteRange: unary(
    "KV/DeleteRange",
    false,
    codec.encodeDeleteRangeRequest,
    codec.decodeDeleteRangeResponse,
  ),
  txn: unary("KV/Txn", false, codec.encodeTxnRequest, codec.decodeTxnResponse),
  compact: unary("KV/Compact", false, codec.encodeCompactionRequest, codec.decodeCompactionResponse),
  leaseGrant: unary("Lease/LeaseGrant", false, codec.encodeLeaseGrantRequest, codec.decodeLeaseGrantResponse),
  leaseRevoke: unary(
    "Lease/LeaseRevoke",
    false,
    codec.encodeLeaseRevokeRequest,
    codec.decodeLeaseRevokeResponse,
  ),
  leaseTimeToLive: unary(
    "Lease/LeaseTimeToLive",
    true,
    codec.encodeLeaseTimeToLiveRequest,
    codec.decodeLeaseTimeToLiveResponse,
  ),
  leaseLeases: unary("Lease/LeaseLeases", true, encodeEmpty, codec.decodeLeaseLeasesResponse),
  memberList: unary(
    "Cluster/MemberList",
    true,
    codec.encodeMemberListRequest,
    codec.decodeMemberListResponse,
  ),
  memberAdd: unary("Cluster/MemberAdd", false, codec.encodeMemberAddRequest, codec.decodeMemberAddResponse),
  memberRemove: unary(
    "Cluster/MemberRemove",
    false,
    codec.encodeMemberRemoveRequest,
    codec.decodeMemberRemoveResponse,
  ),
  memberUpdate: unary(
    "Cluster/MemberUpdate",
    false,
    codec.encodeMemberUpdateRequest,
    codec.decodeMemberUpdateResponse,
  ),
  memberPromote: unary(
    "Cluster/MemberPromote",
    false,
    codec.encodeMemberPromoteRequest,
    codec.decodeMemberPromoteResponse,
  ),
  alarm: unary("Maintenance/Alarm", false, codec.encodeAlarmRequest, codec.decodeAlarmResponse),
  status: unary("Maintenance/Status", true, encodeEmpty, codec.decodeStatusResponse),
  hashKv: unary("Maintenance/HashKV", true, codec.encodeHashKvRequest, codec.decodeHashKvResponse),
  moveLeader: unary(
    "Maintenance/MoveLeader",
    false,
    codec.encodeMoveLeaderRequest,
    codec.decodeHeaderOnlyResponse,
  ),
  defragment: unary("Maintenance/Defragment", false, encodeEmpty, codec.decodeHeaderOnlyResponse),
  commitTimes: {
    path: "/metastorepb.History/CommitTimes",
    isRead: true,
    encode: codec.encodeCommitTimesRequest,
    decode: codec.decodeCommitTimesResponse,
  },
} as const;
