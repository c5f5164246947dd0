/**
 * What a `MemberNode` is built from, and the types that it shares with its callers. The clock, the disk and the
 * network are passed in, so that tests can simulate them.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics/metrics.ts";
import type { Prng } from "../../lib/prng.ts";
import type { ChangeLog } from "../change-log/index.ts";
import type { Config } from "../config/index.ts";
import type { ConfChange, Entry, HardState, SnapshotMetadata } from "../raft/index.ts";
import type { ApplyResults, StateMachine } from "../state/index.ts";
import type { DiskActivity, MemberIdentity, Wal } from "../storage/index.ts";
import type { WatchHub } from "../watch/index.ts";
import type { DurableState } from "./durable-state.ts";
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
  /** The secret for a timeline that this member begins. A simulation has none, so that it stays deterministic. */
  readonly timelineSecret?: string;
  readonly log: Logger;
  /** The logger for Raft's own messages, such as the steps of an election. Defaults to `log`. */
  readonly raftLog?: Logger | undefined;
  readonly network: PeerNetwork;
  readonly watchHub: WatchHub;
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  readonly metrics?: Metrics;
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
  /** Reads the entries that the in-memory log has dropped. */
  readonly committedLog: Pick<Wal, "readCommitted">;
  readonly snapshots: SnapshotStore;
  /** The operations in flight on the WAL, the snapshot files and the database. */
  readonly diskActivity: DiskActivity;
  readonly changeLog: ChangeLog;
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

/** A period in which a member's disk has made no progress. */
export interface DiskStall {
  readonly durationMs: number;
  /** The operation that does not complete, such as "read of db". Clients see it, so it names no directory. */
  readonly operation: string;
}
