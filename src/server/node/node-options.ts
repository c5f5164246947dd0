/**
 * Defines what the caller must supply to create a running member. The disk and the network are passed in, so
 * that tests can simulate them.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { WatchHubContract } from "../mvcc/index.ts";
import type { ConfChange, Entry, HardState, SnapshotMetadata } from "../raft/index.ts";
import type { StateMachine } from "../state/index.ts";
import type { DiskActivity } from "../storage/index.ts";
import type { DurableState } from "./durable-state.ts";
import type { Peer, PeerNetwork } from "./peer-network.ts";
import type { LogWriter } from "./raft-loop.ts";
import type { SnapshotLog, SnapshotStore } from "./snapshots/snapshotter.ts";
import type { StoreCapacity } from "./store-capacity.ts";
import type { NodeObserver } from "./types.ts";

/** The configuration, dependencies and recovered data from which a `MemberNode` is built. */
export interface NodeOptions {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly name: string;
  /**
   * The first entries of a new cluster's log, identical on all its members. Undefined when joining a cluster,
   * and ignored if the member already has a log entry or a snapshot.
   */
  readonly bootstrap: readonly ConfChange[] | undefined;
  /** The transport to the other members. A member without peers may omit it. */
  readonly network?: PeerNetwork;
  /** The peers to contact at startup, until the Raft log provides the membership. */
  readonly initialPeers?: readonly Peer[];
  /** Generates the id for a new member. */
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  readonly reconfiguration: {
    /** Whether to reject membership changes that would cause a loss of quorum (`--strict-reconfig-check`). */
    readonly isStrict: boolean;
    readonly learnersMax: number;
  };
  readonly isPreVote: boolean;
  /**
   * Whether a starting member skips most of its first election timeout, so that a leader is elected sooner.
   */
  readonly isElectionTickAdvanced: boolean;
  /**
   * Number of applied entries to keep for followers that lag slightly (`--snapshot-catchup-entries`). Fewer
   * are kept if they are large, and a single-member cluster does not use this setting.
   */
  readonly catchUpEntries: number;
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * The logger for Raft's own messages, such as the steps of an election. Defaults to the member's general
   * logger.
   */
  readonly raftLog?: Logger;
  readonly prng: Prng;
  readonly state: StateMachine;
  /**
   * Saves the state machine to RocksDB. Set only if the member uses the disk storage engine, in which case
   * the state machine has already been recovered from disk.
   */
  readonly durable?: DurableState;
  readonly watchHub: WatchHubContract;
  /** Called after a snapshot from the leader has replaced the store's contents. */
  readonly onRestored: () => void;
  readonly wal: LogWriter & SnapshotLog;
  readonly snapshots: SnapshotStore;
  /** The operations in flight on the WAL, the snapshot files and the database. */
  readonly diskActivity: DiskActivity;
  /**
   * The Raft state recovered from disk at startup: the hard state, the newest snapshot and the log entries
   * after that snapshot.
   */
  readonly recovered: {
    readonly hardState: HardState;
    readonly entries: readonly Entry[];
    /** The newest snapshot that the WAL records, or undefined if there is none. */
    readonly snapshot: SnapshotMetadata | undefined;
  };
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly requestSizeBytesMax: number;
  readonly quotaBytes: number;
  /**
   * Number of log entries that must normally be applied between snapshots (`--snapshot-count`). Fewer are
   * enough if they add up to `appliedLogBytesMax` bytes.
   */
  readonly snapshotEntriesMin: number;
  /** Number of bytes by which the Raft log must normally grow before the next snapshot. The minimum does not
   * apply at startup, or once the log has reached its maximum size. */
  readonly snapshotLogBytesMin: number;
  /** Maximum size of the entries in one Raft append message, in bytes. The default is 1 MiB. A single larger entry is still sent. */
  readonly appendBytesMax?: number;
  /**
   * Maximum size in bytes of the applied Raft log entries that are kept in memory. More are kept if a
   * follower needs them to catch up after receiving a snapshot. Defaults to `limits.appliedLogBytesMax`.
   */
  readonly appliedLogBytesMax?: number;
  /**
   * Size limits for the store, the in-memory Raft log and proposals, derived from the available memory (see
   * `config/memory-budget.ts`). If omitted, only the built-in limits apply.
   */
  readonly memory?: StoreCapacity & { readonly catchUpLogBytes: number; readonly proposalBytes: number };
  /** Called once after a fatal error, such as a bug or a failed disk write. The process must then exit. */
  readonly onFatal: (error: Error) => void;
  /** A command that takes longer than this to apply is counted and logged (`--warning-apply-duration`). */
  readonly slowApplyMs: number;
  readonly observer?: NodeObserver;
  // Failpoints (see `failpoints/`). Each can delay the step that follows it.
  readonly beforeApply?: (entries: readonly Entry[]) => Promise<void> | undefined;
  readonly beforeReady?: () => Promise<void> | undefined;
  readonly beforeDefragment?: () => Promise<void>;
  readonly beforeRenewal?: () => Promise<void>;
}
