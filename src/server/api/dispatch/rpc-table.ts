/**
 * Lists every RPC of the API with the rules that apply before its handler runs: who may call it, which members
 * serve it, and how its request is decoded. The handlers' types derive from this table.
 */

import * as codec from "../../../codec/index.ts";
import type { CallPolicy } from "../request-guard.ts";
import type { CallContext, DuplexStream, ServerStream, UnaryHandler } from "../transport/transport.ts";

export type MethodKind = "unary" | "serverStream" | "duplex";

type Decode<Request> = (bytes: Buffer, limits: codec.DecodeLimits) => Request;

/** The rules of one RPC. */
export interface Rpc<Kind extends MethodKind = MethodKind, Request = object | undefined> extends CallPolicy {
  readonly kind: Kind;
  readonly decode: Decode<Request>;
  /** The field of the request that should name an existing user. The audit log hides a password in it. */
  readonly userField?: string;
}

/** The decoder of a request that has no fields. */
const noFields = (): undefined => undefined;

function unary<Request>(
  access: Exclude<CallPolicy["access"], "eachRequest">,
  decode: Decode<Request>,
  servedBy: CallPolicy["servedBy"] = "voters",
): Rpc<"unary", Request> {
  return { kind: "unary", access, decode, servedBy };
}

function serverStream<Request>(...row: Parameters<typeof unary<Request>>): Rpc<"serverStream", Request> {
  return { ...unary(...row), kind: "serverStream" };
}

/**
 * As in etcd, a bidirectional stream opens without credentials. clientv3 renews an expired token only if the
 * rejection is the response to one of its requests.
 */
function duplex<Request>(decode: Decode<Request>): Rpc<"duplex", Request> {
  return { kind: "duplex", access: "eachRequest", decode, servedBy: "voters" };
}

/** Marks an RPC that an operator needs after the loss of the quorum. It must not change anything. */
function withLocalLogin<Row extends Rpc>(row: Row): Row {
  return { ...row, acceptsLocalLogin: true };
}

function namingUser<Request>(
  userField: keyof Request & string,
  row: Rpc<"unary", Request>,
): Rpc<"unary", Request> {
  return { ...row, userField };
}

/** Every service and method in proto/. A test compares this table with the proto files. */
const services = {
  "etcdserverpb.KV": {
    // A learner serves only serializable ranges (see `Operations.range`).
    Range: unary("user", codec.decodeRangeRequest, "members"),
    RangeStream: serverStream("user", codec.decodeRangeRequest),
    Put: unary("user", codec.decodePutRequest),
    DeleteRange: unary("user", codec.decodeDeleteRangeRequest),
    Txn: unary("user", codec.decodeTxnRequest),
    Compact: unary("root", codec.decodeCompactionRequest),
  },
  "etcdserverpb.Watch": { Watch: duplex(codec.decodeWatchRequest) },
  "etcdserverpb.Lease": {
    LeaseGrant: unary("user", codec.decodeLeaseGrantRequest),
    LeaseRevoke: unary("user", codec.decodeLeaseRevokeRequest),
    LeaseKeepAlive: duplex(codec.decodeLeaseKeepAliveRequest),
    LeaseTimeToLive: unary("user", codec.decodeLeaseTimeToLiveRequest),
    LeaseLeases: unary("user", noFields),
  },
  "etcdserverpb.Cluster": {
    MemberAdd: unary("root", codec.decodeMemberAddRequest),
    MemberRemove: unary("root", codec.decodeMemberRemoveRequest),
    MemberUpdate: unary("root", codec.decodeMemberUpdateRequest),
    MemberList: withLocalLogin(unary("user", codec.decodeMemberListRequest)),
    MemberPromote: unary("root", codec.decodeMemberPromoteRequest),
  },
  "etcdserverpb.Maintenance": {
    Alarm: { ...unary("user", codec.decodeAlarmRequest), isHealthProbe: true },
    Status: withLocalLogin(unary("user", noFields, "members")),
    Defragment: unary("root", noFields),
    Hash: unary("root", noFields),
    HashKV: unary("root", codec.decodeHashKvRequest),
    Snapshot: withLocalLogin(serverStream("root", noFields, "members")),
    MoveLeader: unary("root", codec.decodeMoveLeaderRequest),
    Downgrade: unary("root", codec.decodeDowngradeRequest),
  },
  "etcdserverpb.Auth": {
    AuthEnable: unary("root", noFields),
    AuthDisable: unary("root", noFields),
    AuthStatus: unary("anyone", noFields),
    Authenticate: namingUser("name", withLocalLogin(unary("anyone", codec.decodeAuthenticateRequest))),
    UserAdd: unary("root", codec.decodeAuthUserAddRequest),
    UserGet: namingUser("name", unary("user", codec.decodeAuthUserGetRequest)),
    UserList: unary("root", noFields),
    UserDelete: namingUser("name", unary("root", codec.decodeAuthUserDeleteRequest)),
    UserChangePassword: namingUser("name", unary("root", codec.decodeAuthUserChangePasswordRequest)),
    UserGrantRole: namingUser("user", unary("root", codec.decodeAuthUserGrantRoleRequest)),
    UserRevokeRole: namingUser("name", unary("root", codec.decodeAuthUserRevokeRoleRequest)),
    RoleAdd: unary("root", codec.decodeAuthRoleAddRequest),
    RoleGet: unary("user", codec.decodeAuthRoleGetRequest),
    RoleList: unary("root", noFields),
    RoleDelete: unary("root", codec.decodeAuthRoleDeleteRequest),
    RoleGrantPermission: unary("root", codec.decodeAuthRoleGrantPermissionRequest),
    RoleRevokePermission: unary("root", codec.decodeAuthRoleRevokePermissionRequest),
  },
  "v3lockpb.Lock": {
    Lock: unary("user", codec.decodeLockRequest),
    Unlock: unary("user", codec.decodeUnlockRequest),
  },
  "v3electionpb.Election": {
    Campaign: unary("user", codec.decodeCampaignRequest),
    Proclaim: unary("user", codec.decodeProclaimRequest),
    Leader: unary("user", codec.decodeLeaderRequest),
    Observe: serverStream("user", codec.decodeLeaderRequest),
    Resign: unary("user", codec.decodeResignRequest),
  },
  "metastorepb.History": {
    Changes: unary("user", codec.decodeChangesRequest),
    ReadableRanges: unary("user", codec.decodeKeyInterval),
    PastRange: unary("user", codec.decodePastRangeRequest),
    ChangeLogUsage: unary("root", noFields),
    AuthChanges: unary("root", noFields),
    Forget: unary("root", codec.decodeForgetRequest),
    CommitTimes: unary("user", codec.decodeCommitTimesRequest),
    Stamps: unary("user", codec.decodeStampsRequest),
  },
  "metastorepb.Timeline": { Timelines: withLocalLogin(unary("user", noFields, "members")) },
  "metastorepb.Quota": {
    QuotaSet: unary("root", codec.decodeQuotaRule),
    QuotaRemove: unary("root", codec.decodeQuotaRemoveRequest),
    QuotaList: unary("user", noFields),
  },
  "metastorepb.Archive": {
    Follow: serverStream("root", codec.decodeFollowRequest),
    Archived: unary("root", noFields),
  },
  "metastorepb.Backup": { BackupSaved: unary("root", noFields) },
  "grpc.health.v1.Health": {
    Check: unary("anyone", codec.decodeHealthCheckRequest, "always"),
    List: unary("anyone", noFields, "always"),
    Watch: serverStream("anyone", codec.decodeHealthCheckRequest, "always"),
  },
} satisfies Record<string, Record<string, Rpc>>;

type Services = typeof services;
export type ServiceName = keyof Services;

/** The path of an RPC, such as "/etcdserverpb.KV/Range". */
export type RpcPath = { [Name in ServiceName]: `/${Name}/${keyof Services[Name] & string}` }[ServiceName];

/** The handler of each kind of RPC. It runs only after the call has passed the RPC's rules. */
export interface HandlerKinds<Request> {
  readonly unary: (request: Request, call: CallContext) => ReturnType<UnaryHandler>;
  readonly serverStream: (request: Request, stream: ServerStream) => void;
  readonly duplex: (stream: DuplexStream, decode: (bytes: Buffer) => Request) => void;
}

/** The handlers that a service must supply, by method name. */
export type Handlers<Name extends ServiceName> = {
  readonly [Method in keyof Services[Name]]: Services[Name][Method] extends Rpc<infer Kind, infer Request>
    ? HandlerKinds<Request>[Kind]
    : never;
};

export interface RpcRow extends Rpc {
  readonly path: RpcPath;
  readonly service: ServiceName;
  readonly method: string;
}

export const rpcTable = Object.entries(services).flatMap(([service, rpcs]) =>
  Object.entries<Rpc>(rpcs).map(([method, rpc]) => ({
    ...rpc,
    service,
    method,
    path: `/${service}/${method}` as RpcPath,
  })),
) as readonly RpcRow[];

export const rpcByPath = Object.fromEntries(rpcTable.map((row) => [row.path, row])) as Readonly<
  Record<RpcPath, RpcRow>
>;
