import * as codec from "../../../src/codec/index.ts";

/** A codec with its message type erased, so that tests can iterate over all codecs. */
export interface CodecUnderTest {
  encode(message: object): Buffer;
  decode(bytes: Uint8Array): object;
}

function row<T extends object>(
  encode: (message: T) => Buffer,
  decode: (bytes: Uint8Array) => T,
): CodecUnderTest {
  return { encode: (message) => encode(message as T), decode };
}

/** Every codec of src/codec, by the full protobuf name of its message. */
export const codecsUnderTest: Readonly<Record<string, CodecUnderTest>> = {
  "mvccpb.KeyValue": row(codec.encodeKeyValue, codec.decodeKeyValue),
  "mvccpb.Event": row(codec.encodeEvent, codec.decodeEvent),
  "etcdserverpb.RangeRequest": row(codec.encodeRangeRequest, codec.decodeRangeRequest),
  "etcdserverpb.RangeResponse": row(codec.encodeRangeResponse, codec.decodeRangeResponse),
  "etcdserverpb.RangeStreamResponse": row(codec.encodeRangeStreamResponse, codec.decodeRangeStreamResponse),
  "etcdserverpb.PutRequest": row(codec.encodePutRequest, codec.decodePutRequest),
  "etcdserverpb.PutResponse": row(codec.encodePutResponse, codec.decodePutResponse),
  "etcdserverpb.DeleteRangeRequest": row(codec.encodeDeleteRangeRequest, codec.decodeDeleteRangeRequest),
  "etcdserverpb.DeleteRangeResponse": row(codec.encodeDeleteRangeResponse, codec.decodeDeleteRangeResponse),
  "etcdserverpb.TxnRequest": row(codec.encodeTxnRequest, (bytes) => codec.decodeTxnRequest(bytes)),
  "etcdserverpb.TxnResponse": row(codec.encodeTxnResponse, codec.decodeTxnResponse),
  "etcdserverpb.CompactionRequest": row(codec.encodeCompactionRequest, codec.decodeCompactionRequest),
  "etcdserverpb.CompactionResponse": row(codec.encodeCompactionResponse, codec.decodeCompactionResponse),
  "etcdserverpb.WatchRequest": row(codec.encodeWatchRequest, codec.decodeWatchRequest),
  "etcdserverpb.WatchResponse": row<codec.WatchResponse>(
    (message) => codec.encodeWatchResponse(message),
    codec.decodeWatchResponse,
  ),
  "etcdserverpb.LeaseGrantRequest": row(codec.encodeLeaseGrantRequest, codec.decodeLeaseGrantRequest),
  "etcdserverpb.LeaseGrantResponse": row(codec.encodeLeaseGrantResponse, codec.decodeLeaseGrantResponse),
  "etcdserverpb.LeaseRevokeRequest": row(codec.encodeLeaseRevokeRequest, codec.decodeLeaseRevokeRequest),
  "etcdserverpb.LeaseRevokeResponse": row(codec.encodeLeaseRevokeResponse, codec.decodeLeaseRevokeResponse),
  "etcdserverpb.LeaseKeepAliveRequest": row(
    codec.encodeLeaseKeepAliveRequest,
    codec.decodeLeaseKeepAliveRequest,
  ),
  "etcdserverpb.LeaseKeepAliveResponse": row(
    codec.encodeLeaseKeepAliveResponse,
    codec.decodeLeaseKeepAliveResponse,
  ),
  "etcdserverpb.LeaseTimeToLiveRequest": row(
    codec.encodeLeaseTimeToLiveRequest,
    codec.decodeLeaseTimeToLiveRequest,
  ),
  "etcdserverpb.LeaseTimeToLiveResponse": row(
    codec.encodeLeaseTimeToLiveResponse,
    codec.decodeLeaseTimeToLiveResponse,
  ),
  "etcdserverpb.LeaseLeasesRequest": row(codec.encodeEmptyMessage, codec.decodeEmptyMessage),
  "etcdserverpb.LeaseLeasesResponse": row(codec.encodeLeaseLeasesResponse, codec.decodeLeaseLeasesResponse),
  "etcdserverpb.Member": row(codec.encodeMember, codec.decodeMember),
  "etcdserverpb.MemberListRequest": row(codec.encodeMemberListRequest, codec.decodeMemberListRequest),
  "etcdserverpb.MemberListResponse": row(codec.encodeMemberListResponse, codec.decodeMemberListResponse),
  "etcdserverpb.MemberAddRequest": row(codec.encodeMemberAddRequest, codec.decodeMemberAddRequest),
  "etcdserverpb.MemberAddResponse": row(codec.encodeMemberAddResponse, codec.decodeMemberAddResponse),
  "etcdserverpb.MemberRemoveRequest": row(codec.encodeMemberRemoveRequest, codec.decodeMemberRemoveRequest),
  "etcdserverpb.MemberRemoveResponse": row(
    codec.encodeMemberRemoveResponse,
    codec.decodeMemberRemoveResponse,
  ),
  "etcdserverpb.MemberUpdateRequest": row(codec.encodeMemberUpdateRequest, codec.decodeMemberUpdateRequest),
  "etcdserverpb.MemberUpdateResponse": row(
    codec.encodeMemberUpdateResponse,
    codec.decodeMemberUpdateResponse,
  ),
  "etcdserverpb.MemberPromoteRequest": row(
    codec.encodeMemberPromoteRequest,
    codec.decodeMemberPromoteRequest,
  ),
  "etcdserverpb.MemberPromoteResponse": row(
    codec.encodeMemberPromoteResponse,
    codec.decodeMemberPromoteResponse,
  ),
  "etcdserverpb.MoveLeaderRequest": row(codec.encodeMoveLeaderRequest, codec.decodeMoveLeaderRequest),
  "etcdserverpb.AlarmRequest": row(codec.encodeAlarmRequest, codec.decodeAlarmRequest),
  "etcdserverpb.AlarmMember": row(codec.encodeAlarmMember, codec.decodeAlarmMember),
  "etcdserverpb.AlarmResponse": row(codec.encodeAlarmResponse, codec.decodeAlarmResponse),
  "etcdserverpb.StatusRequest": row(codec.encodeEmptyMessage, codec.decodeEmptyMessage),
  "etcdserverpb.StatusResponse": row(codec.encodeStatusResponse, codec.decodeStatusResponse),
  "etcdserverpb.HashRequest": row(codec.encodeEmptyMessage, codec.decodeEmptyMessage),
  "etcdserverpb.HashResponse": row(codec.encodeHashResponse, codec.decodeHashResponse),
  "etcdserverpb.HashKVRequest": row(codec.encodeHashKvRequest, codec.decodeHashKvRequest),
  "etcdserverpb.HashKVResponse": row(codec.encodeHashKvResponse, codec.decodeHashKvResponse),
  "etcdserverpb.SnapshotRequest": row(codec.encodeEmptyMessage, codec.decodeEmptyMessage),
  "etcdserverpb.SnapshotResponse": row(codec.encodeSnapshotResponse, codec.decodeSnapshotResponse),
  "etcdserverpb.DefragmentRequest": row(codec.encodeEmptyMessage, codec.decodeEmptyMessage),
  "etcdserverpb.DefragmentResponse": row(codec.encodeHeaderOnlyResponse, codec.decodeHeaderOnlyResponse),
  "etcdserverpb.DowngradeRequest": row(codec.encodeDowngradeRequest, codec.decodeDowngradeRequest),
  "etcdserverpb.DowngradeResponse": row(codec.encodeDowngradeResponse, codec.decodeDowngradeResponse),
  "etcdserverpb.MoveLeaderResponse": row(codec.encodeHeaderOnlyResponse, codec.decodeHeaderOnlyResponse),
  "v3lockpb.LockRequest": row(codec.encodeLockRequest, codec.decodeLockRequest),
  "v3lockpb.LockResponse": row(codec.encodeLockResponse, codec.decodeLockResponse),
  "v3lockpb.UnlockRequest": row(codec.encodeUnlockRequest, codec.decodeUnlockRequest),
  "v3lockpb.UnlockResponse": row(codec.encodeHeaderOnlyResponse, codec.decodeHeaderOnlyResponse),
  "v3electionpb.CampaignRequest": row(codec.encodeCampaignRequest, codec.decodeCampaignRequest),
  "v3electionpb.CampaignResponse": row(codec.encodeCampaignResponse, codec.decodeCampaignResponse),
  "v3electionpb.ProclaimRequest": row(codec.encodeProclaimRequest, codec.decodeProclaimRequest),
  "v3electionpb.ProclaimResponse": row(codec.encodeHeaderOnlyResponse, codec.decodeHeaderOnlyResponse),
  "v3electionpb.LeaderRequest": row(codec.encodeLeaderRequest, codec.decodeLeaderRequest),
  "v3electionpb.LeaderResponse": row(codec.encodeLeaderResponse, codec.decodeLeaderResponse),
  "v3electionpb.ResignRequest": row(codec.encodeResignRequest, codec.decodeResignRequest),
  "v3electionpb.ResignResponse": row(codec.encodeHeaderOnlyResponse, codec.decodeHeaderOnlyResponse),
  "authpb.Permission": row(codec.encodePermission, codec.decodePermission),
  "etcdserverpb.AuthStatusResponse": row(codec.encodeAuthStatusResponse, codec.decodeAuthStatusResponse),
  "etcdserverpb.AuthenticateRequest": row(codec.encodeAuthenticateRequest, codec.decodeAuthenticateRequest),
  "etcdserverpb.AuthenticateResponse": row(
    codec.encodeAuthenticateResponse,
    codec.decodeAuthenticateResponse,
  ),
  "etcdserverpb.AuthUserAddRequest": row(codec.encodeAuthUserAddRequest, codec.decodeAuthUserAddRequest),
  "etcdserverpb.AuthUserGetRequest": row(codec.encodeAuthUserGetRequest, codec.decodeAuthUserGetRequest),
  "etcdserverpb.AuthUserGetResponse": row(codec.encodeAuthUserGetResponse, codec.decodeAuthUserGetResponse),
  "etcdserverpb.AuthUserListResponse": row(
    codec.encodeAuthUserListResponse,
    codec.decodeAuthUserListResponse,
  ),
  "etcdserverpb.AuthUserDeleteRequest": row(
    codec.encodeAuthUserDeleteRequest,
    codec.decodeAuthUserDeleteRequest,
  ),
  "etcdserverpb.AuthUserChangePasswordRequest": row(
    codec.encodeAuthUserChangePasswordRequest,
    codec.decodeAuthUserChangePasswordRequest,
  ),
  "etcdserverpb.AuthUserGrantRoleRequest": row(
    codec.encodeAuthUserGrantRoleRequest,
    codec.decodeAuthUserGrantRoleRequest,
  ),
  "etcdserverpb.AuthUserRevokeRoleRequest": row(
    codec.encodeAuthUserRevokeRoleRequest,
    codec.decodeAuthUserRevokeRoleRequest,
  ),
  "etcdserverpb.AuthRoleAddRequest": row(codec.encodeAuthRoleAddRequest, codec.decodeAuthRoleAddRequest),
  "etcdserverpb.AuthRoleGetRequest": row(codec.encodeAuthRoleGetRequest, codec.decodeAuthRoleGetRequest),
  "etcdserverpb.AuthRoleGetResponse": row(codec.encodeAuthRoleGetResponse, codec.decodeAuthRoleGetResponse),
  "etcdserverpb.AuthRoleListResponse": row(
    codec.encodeAuthRoleListResponse,
    codec.decodeAuthRoleListResponse,
  ),
  "etcdserverpb.AuthRoleDeleteRequest": row(
    codec.encodeAuthRoleDeleteRequest,
    codec.decodeAuthRoleDeleteRequest,
  ),
  "etcdserverpb.AuthRoleGrantPermissionRequest": row(
    codec.encodeAuthRoleGrantPermissionRequest,
    codec.decodeAuthRoleGrantPermissionRequest,
  ),
  "etcdserverpb.AuthRoleRevokePermissionRequest": row(
    codec.encodeAuthRoleRevokePermissionRequest,
    codec.decodeAuthRoleRevokePermissionRequest,
  ),
  "grpc.health.v1.HealthCheckRequest": row(codec.encodeHealthCheckRequest, codec.decodeHealthCheckRequest),
  "grpc.health.v1.HealthCheckResponse": row(codec.encodeHealthCheckResponse, codec.decodeHealthCheckResponse),
};
