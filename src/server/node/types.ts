/**
 * What a `MemberNode` is built from, and the types that it shares with its callers. The clock, the disk and the
 * network are passed in, so that tests can simulate them.
 */

import type { AlarmMember, LeaseGrantResponse, LeaseTimeToLiveResponse, Member } from "../../codec/index.ts";
import type { Pending } from "../../lib/async/pending.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { Caller } from "../auth/index.ts";
import type { Config } from "../config/index.ts";
import type { KvReader, WatchHubContract } from "../mvcc/index.ts";
import type { ConfChange, Entry, HardState, SnapshotMetadata } from "../raft/index.ts";
import type {
  ApplyResults,
  Authorizer,
  Command,
  CommitTimeReader,
  StateMachine,
  StateView,
} from "../state/index.ts";
import type { DiskActivity, MemberIdentity } from "../storage/index.ts";
import type { WatchHub } from "../watch/index.ts";
import type { DurableState } from "./durable-state.ts";
import type { MemberAdded } from "./membership/member-changes.ts";
import type { Peer, PeerNetwork } from "./peer-network.ts";
import type { LogWriter } from "./raft-loop.ts";
import type { SnapshotLog, SnapshotStore } from "./snapshots/snapshotter.ts";

export type { ApplyResults };

/** The server's whole configuration, and two sizes that have no flag and that only tests change. */
export interface NodeSettings extends Config {
  /** Number of bytes by which the Raft log must normally grow before the next snapshot. */
  readonly snapshotLogBytesMin?: number;
  /** Maximum size of the entries in one Raft append message, in bytes. A single larger entry is still sent. */
  readonly appendBytesMax?: number;
}

/** The process around a member. */
export interface NodeEnvironment {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
  /** The logger for Raft's own messages, such as the steps of an election. Defaults to `log`. */
  readonly raftLog?: Logger | undefined;
  readonly network: PeerNetwork;
  readonly watchHub: WatchHub;
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  readonly observer?: NodeObserver;
  readonly failpoints?: NodeFailpoints | undefined;
  /** Called once after a fatal error, such as a bug or a failed disk write. The process must then exit. */
  readonly onFatal: (error: Error) => void;
}

/** Fault injection for tests (see `failpoints/`). Each function can delay the step that follows it. */
export interface NodeFailpoints {
  readonly beforeApply?: (entries: readonly Entry[]) => Promise<void> | undefined;
  /** While the returned promise is pending, the Raft loop also ignores ticks. */
  readonly beforeReady?: () => Promise<void> | undefined;
  readonly beforeDefragment?: () => Promise<void>;
  readonly beforeRenewal?: () => Promise<void>;
}

/** The write-ahead log, as a member uses it. */
export type MemberWal = LogWriter & SnapshotLog;

/** A member's opened data directory. */
export interface NodeStorage {
  readonly identity: MemberIdentity;
  readonly state: StateMachine;
  /** Saves the state machine to RocksDB. Undefined with the memory engine. */
  readonly durable: DurableState | undefined;
  readonly wal: MemberWal;
  readonly snapshots: SnapshotStore;
  /** The operations in flight on the WAL, the snapshot files and the database. */
  readonly diskActivity: DiskActivity;
}

/** The Raft state on disk at startup. The node must not keep it, because it holds megabytes of entries. */
export interface RecoveredState {
  readonly hardState: HardState;
  /** The newest snapshot that the WAL records, or undefined if there is none. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** The log entries after that snapshot. */
  readonly entries: readonly Entry[];
}

/** The point from which a member starts. */
export interface NodeStart {
  readonly recovered: RecoveredState;
  /**
   * The first entries of a new cluster's log, identical on all its members. Undefined when joining a cluster,
   * and ignored if the member already has a log entry or a snapshot.
   */
  readonly bootstrap: readonly ConfChange[] | undefined;
  /** The peers to contact until the Raft log provides the membership. */
  readonly initialPeers: readonly Peer[];
}

/** Lets the member check whether the client that requested a write is still waiting for the response. */
export interface ClientCall {
  /**
   * True once the client has cancelled its request or the request has timed out. From then on, the member
   * does not propose the client's write to Raft, not even as a retry.
   */
  readonly isAbandoned: boolean;
}

/** The member as the API services see it. Its methods report expected failures as RequestError. */
export interface ServerNode {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly name: string;
  readonly term: number;
  /** The id of the current leader, or 0n if there is none. */
  readonly leaderId: bigint;
  readonly isLearner: boolean;
  /** Set while this member's disk makes no progress. */
  readonly diskStall: DiskStall | undefined;
  /** The Raft commit index. */
  readonly raftIndex: number;
  readonly appliedIndex: number;
  /** The cluster version that all members support (see storage/cluster-version.ts). */
  readonly clusterVersion: number;
  readonly kv: KvReader;
  readonly commitTimes: CommitTimeReader;
  /** Checks permissions against the users and roles in this member's applied state. */
  readonly authorizer: Authorizer;
  readonly watchHub: WatchHubContract;
  readonly quotaBytes: number;

  /**
   * Proposes a command and resolves with its result once it is durable on a quorum and applied here. Rejects
   * with `requestTooLarge`, `tooManyRequests`, `noLeader`, `leaderChanged`, `stopped`, a timeout (the outcome
   * is unknown), or the error from applying it. A command that only the leader may propose can also fail with
   * `notLeader`.
   * @param caller - The user whose permissions are checked when the command is applied. May be undefined
   *   while authentication is disabled.
   */
  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]>;
  /**
   * Proposes a command through Raft and returns a `Pending`, a lightweight substitute for a promise of the
   * result. Errors that are known immediately, such as `requestTooLarge`, `tooManyRequests` and `stopped`,
   * are thrown synchronously.
   */
  submitCommand<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Pending<ApplyResults[K]>;
  /**
   * Resolves once this member has applied the log up to a commit index that the leader has confirmed (Raft's
   * ReadIndex). A local read after that is linearizable.
   */
  readBarrier(): Promise<void>;
  /** Size of the stored data, in bytes: keys with their history, leases and alarms. */
  readonly usedBytes: number;
  /** The part of `usedBytes` that counts against the storage quota. */
  readonly chargedBytes: number;
  /**
   * How full the member is, where 1 means full. It is the used fraction of the storage quota, or the fraction
   * of the member's memory budget that leases take, whichever is larger.
   */
  readonly quotaUsedRatio: number;
  /**
   * Returns whether a write that adds `costBytes` bytes fits in the storage quota. It also returns false if
   * the leases have used up the member's memory budget. It always returns true if `costBytes` is 0 or the
   * quota is unlimited.
   */
  fitsQuota(costBytes: number): boolean;
  /** Number of requests that were rejected because they did not fit in the storage quota. */
  readonly quotaRejections: number;
  alarms(): AlarmMember[];
  members(): Member[];
  /**
   * Fetches the encoded status and metrics of a member, which may be this member. No leader is needed. Rejects with
   * `timeout` if the member does not respond in time, and with `timeoutConnectionLost` if it is not connected or
   * runs a release without this call.
   */
  statusReportOf(member: bigint, timeoutMs: number): Promise<Uint8Array>;
  /**
   * Fetches another member's wall-clock time, in milliseconds since the Unix epoch. Rejects like `statusReportOf`.
   */
  wallMsOf(member: bigint, timeoutMs: number): Promise<number>;
  /** Returns whether this member has a connection to the given other member. */
  isConnectedTo(peer: bigint): boolean;
  /**
   * Adds a member, and resolves with the member list once the leader has applied the change.
   *
   * Adding, removing, updating or promoting a member can fail like any Raft proposal. It can also fail with
   * one of these errors from `lib/errors.ts`: `memberNotFound`, `memberExists`, `peerUrlExists`,
   * `learnerTooMany`, `learnerNotReady`, `memberNotLearner`, `memberNotEnoughStarted`, `memberChangeUnderWay`
   * or `unhealthy`. Removing the leader can also fail with `leaderTransferTimeout`.
   */
  memberAdd(peerUrls: readonly string[], isLearner: boolean, call?: ClientCall): Promise<MemberAdded>;
  memberRemove(id: bigint, call?: ClientCall): Promise<Member[]>;
  memberUpdate(id: bigint, peerUrls: readonly string[], call?: ClientCall): Promise<Member[]>;
  memberPromote(id: bigint, call?: ClientCall): Promise<Member[]>;
  /**
   * Transfers leadership to `target`. Rejects with `notLeader`, `badLeaderTransferee` or
   * `leaderTransferTimeout`.
   */
  moveLeader(target: bigint): Promise<void>;

  /** Grants a lease. If `id` is 0n, the member generates an id. */
  leaseGrant(id: bigint, ttl: number, caller?: Caller, call?: ClientCall): Promise<LeaseGrantResponse>;
  /** Renews a lease and resolves with its TTL in seconds, or with 0 if the lease does not exist. */
  leaseRenew(id: bigint): Promise<number>;
  /**
   * Returns a lease's remaining time. The response has no header, and its `ttl` is -1 if the lease does not
   * exist.
   */
  leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse>;
  leases(): Promise<bigint[]>;
  readonly leaseCount: number;
  /**
   * Resolves once this member has finished removing the old key versions that the latest compaction discards.
   */
  compactionFinished(): Promise<void>;
  /**
   * Opens a point-in-time, read-only copy of the applied state, for a backup. Compaction does not remove the
   * key-value records in this copy until the caller closes it.
   */
  openView(): { readonly metadata: SnapshotMetadata; readonly state: StateView };
  /**
   * Defragments the database to reclaim unused disk space. If the member keeps its data in memory, this only
   * waits for any running compaction.
   */
  defragment(): Promise<void>;
}

/** A period in which a member's disk has made no progress. */
export interface DiskStall {
  readonly durationMs: number;
  /** The operation that does not complete, such as "read of db". Clients see it, so it names no directory. */
  readonly operation: string;
}

/** Receives a member's events for metrics. Durations are in milliseconds. */
export interface NodeObserver {
  /**
   * Called after the state machine has applied a Raft command. `succeeded` is false if it rejected the
   * command. Not called for duplicate or outdated commands, because those are skipped.
   */
  applied(kind: Command["kind"], succeeded: boolean, durationMs: number): void;
  /** Called after the keys that a batch of Raft commands needs have been loaded from disk into memory. */
  loaded(durationMs: number): void;
  leaseGranted(ttlSeconds: number): void;
  /**
   * Called once a snapshot that this member has taken is durable and the files that it replaces are removed.
   */
  snapshotSaved(durationMs: number): void;
  defragmented(durationMs: number): void;
}

/** Counters since the process started, and current activity, for metrics. */
export interface NodeStats {
  readonly proposalsPending: number;
  readonly proposalsFailed: number;
  readonly readIndexesFailed: number;
  readonly readIndexesSlow: number;
  readonly leaderChanges: number;
  readonly slowApplies: number;
  readonly leasesGranted: number;
  readonly leasesRenewed: number;
  readonly leasesRevoked: number;
  readonly leasesExpired: number;
  readonly learnersPromoted: number;
  readonly isDefragmenting: boolean;
  readonly isInstallingSnapshot: boolean;
}
