/** Lists every RPC of the API with its streaming kind and the access that it requires. */

import type { MethodHandler } from "../transport/transport.ts";

export type MethodKind = MethodHandler["kind"];

/**
 * Who may call an RPC when authentication is enabled.
 * - "anyone": no credentials are needed.
 * - "user": any authenticated user, or any name in a client certificate.
 * - "root": users with the root role.
 * - "request": the RPC's handler checks the permission, which can depend on the request's content.
 */
export type RpcAccess = "anyone" | "user" | "root" | "request";

/** One RPC of the published API. */
export interface RpcRow {
  readonly path: string;
  readonly kind: MethodKind;
  readonly access: RpcAccess;
}

type ServiceRow = readonly [method: string, kind: MethodKind, access: RpcAccess];

/** Every service and method in proto/. A test compares this table with the proto files. */
const services: Readonly<Record<string, readonly ServiceRow[]>> = {
  "etcdserverpb.KV": [
    ["Range", "unary", "request"],
    ["RangeStream", "serverStream", "request"],
    ["Put", "unary", "request"],
    ["DeleteRange", "unary", "request"],
    ["Txn", "unary", "request"],
    ["Compact", "unary", "root"],
  ],
  "etcdserverpb.Watch": [["Watch", "duplex", "request"]],
  "etcdserverpb.Lease": [
    ["LeaseGrant", "unary", "request"],
    ["LeaseRevoke", "unary", "request"],
    ["LeaseKeepAlive", "duplex", "request"],
    ["LeaseTimeToLive", "unary", "user"],
    ["LeaseLeases", "unary", "request"],
  ],
  "etcdserverpb.Cluster": [
    ["MemberAdd", "unary", "root"],
    ["MemberRemove", "unary", "root"],
    ["MemberUpdate", "unary", "root"],
    ["MemberList", "unary", "user"],
    ["MemberPromote", "unary", "root"],
  ],
  "etcdserverpb.Maintenance": [
    ["Alarm", "unary", "request"],
    ["Status", "unary", "user"],
    ["Defragment", "unary", "root"],
    ["Hash", "unary", "root"],
    ["HashKV", "unary", "root"],
    ["Snapshot", "serverStream", "root"],
    ["MoveLeader", "unary", "root"],
    ["Downgrade", "unary", "root"],
  ],
  "etcdserverpb.Auth": [
    ["AuthEnable", "unary", "root"],
    ["AuthDisable", "unary", "root"],
    ["AuthStatus", "unary", "anyone"],
    ["Authenticate", "unary", "anyone"],
    ["UserAdd", "unary", "root"],
    ["UserGet", "unary", "request"],
    ["UserList", "unary", "root"],
    ["UserDelete", "unary", "root"],
    ["UserChangePassword", "unary", "root"],
    ["UserGrantRole", "unary", "root"],
    ["UserRevokeRole", "unary", "root"],
    ["RoleAdd", "unary", "root"],
    ["RoleGet", "unary", "request"],
    ["RoleList", "unary", "root"],
    ["RoleDelete", "unary", "root"],
    ["RoleGrantPermission", "unary", "root"],
    ["RoleRevokePermission", "unary", "root"],
  ],
  "v3lockpb.Lock": [
    ["Lock", "unary", "request"],
    ["Unlock", "unary", "request"],
  ],
  "v3electionpb.Election": [
    ["Campaign", "unary", "request"],
    ["Proclaim", "unary", "request"],
    ["Leader", "unary", "request"],
    ["Observe", "serverStream", "request"],
    ["Resign", "unary", "request"],
  ],
  "metastorepb.History": [["CommitTimes", "unary", "user"]],
  "grpc.health.v1.Health": [
    ["Check", "unary", "anyone"],
    ["List", "unary", "anyone"],
    ["Watch", "serverStream", "anyone"],
  ],
};

export const rpcTable: readonly RpcRow[] = Object.entries(services).flatMap(([service, rows]) =>
  rows.map(([method, kind, access]) => ({ path: `/${service}/${method}`, kind, access })),
);
