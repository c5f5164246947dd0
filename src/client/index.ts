/**
 * The public API of the client library. Everything exported here appears in docs/reference/client-api and
 * needs a doc comment.
 */
export type { Compare, Member, RequestOp, StatusResponse, TxnRequest, TxnResponse } from "../codec/index.ts";
export type { AuthClient, GrantedPermission, PermissionType } from "./auth.ts";
export { connect, MetaStoreClient } from "./client.ts";
export type { AddedMember, ClusterClient, MemberList } from "./cluster.ts";
export { CompactedError, MetaStoreError, type Outcome, type StatusName } from "./errors.ts";
export { allKeys, type Bytes, between, fromKey, KeyRange, type KeyTarget, prefix } from "./kv/key.ts";
export { type Header, KeyValue } from "./kv/key-value.ts";
export type { KvClient } from "./kv/kv.ts";
export type { DeleteOptions, PutOptions, RangeOptions } from "./kv/requests.ts";
export type { DeleteResult, OperationResult, PutResult, RangeResult, TxnResult } from "./kv/results.ts";
export { type Comparison, compare, op, TxnBuilder } from "./kv/txn.ts";
export type { LeaseKeeper } from "./lease/keep-alive.ts";
export type { LeaseClient, LeaseStatus } from "./lease/lease.ts";
export type {
  Alarm,
  EndpointHealth,
  EndpointStatus,
  MaintenanceClient,
  MemberCallOptions,
} from "./maintenance.ts";
export type { CallOptions, ConnectOptions, TlsOptions } from "./options.ts";
export type { SnapshotDownload } from "./snapshot-download.ts";
export { type Endpoint, parseEndpoints } from "./transport/endpoint.ts";
export type { WatchEvent } from "./watch/watch-event.ts";
export type { Watcher, WatchOptions } from "./watch/watcher.ts";
