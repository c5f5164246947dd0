/**
 * The messages of the etcd v3 API as the server and the client represent them. They are defined in proto/.
 *
 * Field names are in camelCase. Unless noted otherwise, bytes are byte strings and 64-bit ids are bigints.
 * Integers that stay below 2^53 (revisions, counts, TTLs, terms) are numbers. A scalar field that was not
 * sent has its proto3 default value.
 */

import type { ByteString } from "../lib/bytes.ts";

export interface ResponseHeader {
  clusterId: bigint;
  memberId: bigint;
  revision: number;
  raftTerm: number;
}

export interface KeyValue {
  key: ByteString;
  createRevision: number;
  modRevision: number;
  version: number;
  value: ByteString;
  lease: bigint;
}

export const eventType = { put: 0, delete: 1 } as const;
export type EventType = (typeof eventType)[keyof typeof eventType];

export interface Event {
  type: EventType;
  kv: KeyValue;
  prevKv: KeyValue | undefined;
}

export const sortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export const sortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;

export interface RangeRequest {
  key: ByteString;
  rangeEnd: ByteString;
  limit: number;
  revision: number;
  /**
   * Order in which to sort the results: none, ascending or descending. Unknown values are decoded and then
   * rejected by request validation.
   */
  sortOrder: number;
  /**
   * Field by which to sort the results, such as the key or the version. Unknown values are decoded and then
   * rejected by request validation.
   */
  sortTarget: number;
  serializable: boolean;
  keysOnly: boolean;
  countOnly: boolean;
  minModRevision: number;
  maxModRevision: number;
  minCreateRevision: number;
  maxCreateRevision: number;
}

export interface RangeResponse {
  header: ResponseHeader | undefined;
  kvs: KeyValue[];
  more: boolean;
  count: number;
}

/**
 * One chunk of a KV.RangeStream response. Merging all chunks gives the response of the equivalent Range call.
 */
export interface RangeStreamResponse {
  rangeResponse: RangeResponse;
}

export interface PutRequest {
  key: ByteString;
  value: ByteString;
  lease: bigint;
  prevKv: boolean;
  ignoreValue: boolean;
  ignoreLease: boolean;
}

export interface PutResponse {
  header: ResponseHeader | undefined;
  prevKv: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  key: ByteString;
  rangeEnd: ByteString;
  prevKv: boolean;
}

export interface DeleteRangeResponse {
  header: ResponseHeader | undefined;
  deleted: number;
  prevKvs: KeyValue[];
}

export const compareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export const compareTarget = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;

/** The value that a transaction's Compare tests against. `case` names the oneof field that was set. */
export type CompareUnion =
  | { case: "version" | "createRevision" | "modRevision"; value: number }
  | { case: "value"; value: ByteString }
  | { case: "lease"; value: bigint }
  | { case: undefined };

export interface Compare {
  result: number;
  target: number;
  key: ByteString;
  rangeEnd: ByteString;
  union: CompareUnion;
}

export type RequestOp =
  | { case: "range"; request: RangeRequest }
  | { case: "put"; request: PutRequest }
  | { case: "deleteRange"; request: DeleteRangeRequest }
  | { case: "txn"; request: TxnRequest }
  | { case: undefined };

export type ResponseOp =
  | { case: "range"; response: RangeResponse }
  | { case: "put"; response: PutResponse }
  | { case: "deleteRange"; response: DeleteRangeResponse }
  | { case: "txn"; response: TxnResponse };

export interface TxnRequest {
  compare: Compare[];
  success: RequestOp[];
  failure: RequestOp[];
}

export interface TxnResponse {
  header: ResponseHeader | undefined;
  succeeded: boolean;
  responses: ResponseOp[];
}

export interface CompactionRequest {
  revision: number;
  physical: boolean;
}

export interface CompactionResponse {
  header: ResponseHeader | undefined;
}

export const watchFilter = { noPut: 0, noDelete: 1 } as const;

/** The id of a watcher. Clients may choose any int64, so ids outside the safe integer range are bigints. */
export type WatchId = number | bigint;

export interface WatchCreateRequest {
  key: ByteString;
  rangeEnd: ByteString;
  startRevision: number;
  progressNotify: boolean;
  filters: number[];
  prevKv: boolean;
  watchId: WatchId;
  fragment: boolean;
}

export type WatchRequest =
  | { case: "create"; request: WatchCreateRequest }
  | { case: "cancel"; watchId: WatchId }
  | { case: "progress" }
  | { case: undefined };

export interface WatchResponse {
  header: ResponseHeader | undefined;
  watchId: WatchId;
  created: boolean;
  canceled: boolean;
  compactRevision: number;
  cancelReason: string;
  fragment: boolean;
  events: Event[];
}

export interface LeaseGrantRequest {
  ttl: number;
  id: bigint;
}

export interface LeaseGrantResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
  error: string;
}

export interface LeaseRevokeRequest {
  id: bigint;
}

export interface LeaseRevokeResponse {
  header: ResponseHeader | undefined;
}

export interface LeaseKeepAliveRequest {
  id: bigint;
}

export interface LeaseKeepAliveResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
}

export interface LeaseTimeToLiveRequest {
  id: bigint;
  keys: boolean;
}

export interface LeaseTimeToLiveResponse {
  header: ResponseHeader | undefined;
  id: bigint;
  ttl: number;
  grantedTtl: number;
  keys: ByteString[];
}

export interface LeaseLeasesResponse {
  header: ResponseHeader | undefined;
  leases: { id: bigint }[];
}

export interface Member {
  id: bigint;
  name: string;
  peerUrls: string[];
  clientUrls: string[];
  isLearner: boolean;
}

export interface MemberListRequest {
  linearizable: boolean;
}

export interface MemberListResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export interface MemberAddRequest {
  peerUrls: string[];
  isLearner: boolean;
}

export interface MemberAddResponse {
  header: ResponseHeader | undefined;
  member: Member | undefined;
  members: Member[];
}

export interface MemberRemoveRequest {
  id: bigint;
}

export type MemberPromoteRequest = MemberRemoveRequest;

export interface MemberUpdateRequest {
  id: bigint;
  peerUrls: string[];
}

export type MemberRemoveResponse = MemberListResponse;
export type MemberUpdateResponse = MemberListResponse;
export type MemberPromoteResponse = MemberListResponse;

export const alarmType = { none: 0, noSpace: 1, corrupt: 2 } as const;
export const alarmAction = { get: 0, activate: 1, deactivate: 2 } as const;

export interface AlarmRequest {
  action: number;
  memberId: bigint;
  alarm: number;
}

export interface AlarmMember {
  memberId: bigint;
  alarm: number;
}

export interface AlarmResponse {
  header: ResponseHeader | undefined;
  alarms: AlarmMember[];
}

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

export interface DowngradeInfo {
  enabled: boolean;
  targetVersion: string;
}

export const downgradeAction = { validate: 0, enable: 1, cancel: 2 } as const;

export interface DowngradeRequest {
  action: number;
  version: string;
}

export interface DowngradeResponse {
  header: ResponseHeader | undefined;
  version: string;
}

export interface HashResponse {
  header: ResponseHeader | undefined;
  hash: number;
}

export interface HashKvRequest {
  revision: number;
}

export interface HashKvResponse {
  header: ResponseHeader | undefined;
  hash: number;
  compactRevision: number;
  hashRevision: number;
}

/** One chunk of a streamed backup. The server never sets `header`. */
export interface SnapshotResponse {
  header: ResponseHeader | undefined;
  remainingBytes: number;
  /**
   * The next piece of the backup file that is being streamed. To avoid a copy, a decoded value shares memory
   * with the protobuf message it came from.
   */
  blob: Buffer;
  version: string;
}

export interface MoveLeaderRequest {
  targetId: bigint;
}

/** A response whose only field is the header, such as DefragmentResponse. */
export interface HeaderOnlyResponse {
  header: ResponseHeader | undefined;
}

/** A message without fields, such as StatusRequest or LeaseLeasesRequest. */
export type EmptyMessage = Readonly<Record<never, never>>;

/** The values of the enum grpc.health.v1.HealthCheckResponse.ServingStatus. */
export const servingStatus = { unknown: 0, serving: 1, notServing: 2, serviceUnknown: 3 } as const;

/** A request of the gRPC health checking protocol. An empty `service` refers to the whole server. */
export interface HealthCheckRequest {
  service: string;
}

export interface HealthCheckResponse {
  /** Health of the gRPC service, such as SERVING or NOT_SERVING, as its protobuf enum number. */
  status: number;
}

export interface HealthListResponse {
  /** The health of each service, by service name. */
  statuses: Map<string, HealthCheckResponse>;
}

/** A request to acquire a named lock. If `lease` is 0, the server grants a lease for the lock. */
export interface LockRequest {
  name: ByteString;
  lease: bigint;
}

export interface LockResponse {
  header: ResponseHeader | undefined;
  /** The key that represents ownership of the lock. The holder passes it to Unlock. */
  key: ByteString;
}

export interface UnlockRequest {
  key: ByteString;
}

/** Identifies the winner of an election for as long as it remains the leader. */
export interface LeaderKey {
  name: ByteString;
  key: ByteString;
  /** Revision at which the election leader's key was created. */
  rev: number;
  lease: bigint;
}

export interface CampaignRequest {
  name: ByteString;
  lease: bigint;
  value: ByteString;
}

export interface CampaignResponse {
  header: ResponseHeader | undefined;
  leader: LeaderKey | undefined;
}

export interface ProclaimRequest {
  leader: LeaderKey | undefined;
  value: ByteString;
}

export interface LeaderRequest {
  name: ByteString;
}

export interface LeaderResponse {
  header: ResponseHeader | undefined;
  kv: KeyValue | undefined;
}

export interface ResignRequest {
  leader: LeaderKey | undefined;
}

/** The values of the enum authpb.Permission.Type. */
export const permissionType = { read: 0, write: 1, readWrite: 2 } as const;

/**
 * Grants access to the keys in [key, rangeEnd). An empty `rangeEnd` means only `key`, and a single zero byte
 * means all keys from `key` on.
 */
export interface Permission {
  /** Type of access that the permission grants: read (0), write (1) or both (2). */
  permType: number;
  key: ByteString;
  rangeEnd: ByteString;
}

export interface AuthStatusResponse {
  header: ResponseHeader | undefined;
  enabled: boolean;
  authRevision: number;
}

export interface AuthenticateResponse {
  header: ResponseHeader | undefined;
  token: string;
}

export type AuthenticateRequest = { name: string; password: string };
export type AuthUserGetRequest = { name: string };
export type AuthUserDeleteRequest = { name: string };
export type AuthUserChangePasswordRequest = { name: string; password: string; hashedPassword: string };
export type AuthUserGrantRoleRequest = { user: string; role: string };
export type AuthUserRevokeRoleRequest = { name: string; role: string };
export type AuthRoleAddRequest = { name: string };
export type AuthRoleGetRequest = { role: string };
export type AuthRoleDeleteRequest = { role: string };
export type AuthRoleListResponse = AuthUserGetResponse;
export type UserAddOptions = { noPassword: boolean };

export interface AuthUserAddRequest {
  name: string;
  password: string;
  options: UserAddOptions | undefined;
  /** The bcrypt hash of the password, encoded as base64. */
  hashedPassword: string;
}

export interface AuthUserGetResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

export interface AuthUserListResponse {
  header: ResponseHeader | undefined;
  users: string[];
}

export interface AuthRoleGetResponse {
  header: ResponseHeader | undefined;
  perm: Permission[];
}

export interface AuthRoleGrantPermissionRequest {
  name: string;
  perm: Permission | undefined;
}

export interface AuthRoleRevokePermissionRequest {
  role: string;
  key: ByteString;
  rangeEnd: ByteString;
}
