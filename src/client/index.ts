/**
 * A Node.js client for MetaStore and any other server that implements the etcd v3 API. {@link connect} returns a
 * {@link MetaStoreClient}, whose methods the following pages describe by task.
 *
 * Whatever is marked as experimental may change in any minor release.
 *
 * @packageDocumentation
 */

// This is the entry point of the module for the rest of src/, and of the API reference. The package exports every type
// in it, so that an application can name whatever a signature uses. src/index.ts selects the values.

export { type ErrorName, UsageError } from "../lib/errors.ts";
export type { TimelineRecord } from "../lib/timeline.ts";
export type { AuthClient, AuthStatus, GrantedPermission, PermissionType } from "./auth.ts";
export { connect, MetaStoreClient } from "./client.ts";
export type {
  AddedMember,
  ClusterClient,
  Member,
  MemberAddOptions,
  MemberList,
  MemberListOptions,
} from "./cluster.ts";
export type { LockOptions } from "./concurrency/acquire.ts";
export type { AtomicOptions } from "./concurrency/atomic.ts";
export type {
  Election,
  ElectionRunOptions,
  Leader,
  Leadership,
} from "./concurrency/election.ts";
export { LeaseLostError, LockLostError, LockTimeoutError } from "./concurrency/errors.ts";
export type { Lease, LeaseOptions } from "./concurrency/lease.ts";
export type { Lock } from "./concurrency/lock.ts";
export type { Session, SessionEvents, SessionOptions } from "./concurrency/session.ts";
export type {
  Transaction,
  TransactionListOptions,
  TransactionView,
} from "./concurrency/transaction.ts";
export type { CallMessage, RetryMessage } from "./diagnostics.ts";
export {
  CompactedError,
  type FailureReason,
  MetaStoreError,
  type MetaStoreErrorFields,
  NotFoundError,
  type Outcome,
  OutcomeUnknownError,
  type StatusName,
} from "./errors.ts";
export type {
  FollowOptions,
  KeyChange,
  Synced,
  ValueChange,
  ValueDelete,
  ValuePut,
  ViewFollowOptions,
} from "./follow/follow.ts";
export type { Mirror, MirrorEvents, MirrorOptions } from "./follow/mirror.ts";
export type { ChangesOptions } from "./history-api/changes.ts";
export type { Difference, DiffOptions } from "./history-api/diff.ts";
export type {
  HistoryChange,
  HistoryCompacted,
  HistoryGap,
  HistoryOptions,
  HistoryThinned,
} from "./history-api/history.ts";
export type { Stamp } from "./history-api/stamps.ts";
export {
  type Codec,
  type Entry,
  type InvalidValueOptions,
  type JsonOptions,
  json,
  type SchemaResult,
  type StandardSchema,
  text,
} from "./keys/codec.ts";
export type { OldestRevision } from "./keys/commit-times.ts";
export { ConflictError, ExistsError, InvalidValueError } from "./keys/errors.ts";
export type { AsyncList, Listing, ListOptions } from "./keys/list.ts";
export type { Page } from "./keys/pager.ts";
/** @internal */
export { thinnedError } from "./keys/past-range.ts";
export type { GetOptions } from "./keys/read.ts";
export type { UpdateOptions, View, ViewGetOptions, ViewListOptions } from "./keys/view.ts";
export type { ConditionOptions, CreateOptions, Deleted, WriteOptions, Written } from "./keys/write.ts";
export { allKeys, type Bytes, between, fromKey, KeyRange, type KeyTarget, prefix } from "./kv/key.ts";
export { type Header, KeyValue } from "./kv/key-value.ts";
export type { KvClient } from "./kv/kv.ts";
export type { Compare, RequestOp } from "./kv/messages.ts";
export type {
  AttachableLease,
  CompactOptions,
  DeleteOptions,
  PutLeaseOptions,
  PutOptions,
  RangeOptions,
  SortOptions,
} from "./kv/requests.ts";
export type {
  CompactResult,
  DeleteResult,
  OperationResult,
  PutResult,
  RangeResult,
  TxnResult,
} from "./kv/results.ts";
export { type Comparison, compare, op, type Txn } from "./kv/txn.ts";
export type { LeaseKeepAlive, LeaseKeepAliveEvents } from "./lease/keep-alive.ts";
export type {
  LeaseClient,
  LeaseGrantOptions,
  LeaseGrantResult,
  LeaseStatus,
  TimeToLiveOptions,
} from "./lease/lease.ts";
export type {
  Alarm,
  DowngradeInfo,
  EndpointHealth,
  EndpointStatus,
  HashKvResponse,
  KnownAlarm,
  MaintenanceClient,
  MemberCallOptions,
  StatusResponse,
} from "./maintenance.ts";
export type { Namespace, Operation } from "./namespace.ts";
export type {
  CallOptions,
  ConnectionEvent,
  ConnectOptions,
  RetryOptions,
  TlsOptions,
  User,
  WriteCallOptions,
} from "./options.ts";
export type { Quota, QuotaClient, QuotaLimits, QuotaList, QuotaUsage } from "./quotas.ts";
export type { SnapshotDownload } from "./snapshot-download.ts";
/** @internal */
export { type Endpoint, parseEndpoints } from "./transport/endpoint.ts";
/** @internal */
export { ClientStore, failureOf, pointOf } from "./undo-api/client-store.ts";
export { UndoIncompleteError, UndoRejectedError } from "./undo-api/errors.ts";
export type { OperationOptions } from "./undo-api/operation.ts";
/** @internal */
export { readKeys } from "./undo-api/plan-requests.ts";
export type {
  AppliedUndoStep,
  UndoAction,
  UndoOptions,
  UndoPlan,
  UndoResult,
  UndoStep,
  UndoSummary,
} from "./undo-api/undo-plan.ts";
/** @internal */
export type { RawWatch } from "./watch/raw-watch.ts";
export type { WatchEvent } from "./watch/watch-event.ts";
export type { Watcher, WatcherEvents, WatchOptions } from "./watch/watcher.ts";
