/**
 * Data types of the Raft core, modelled on the `raftpb` package of etcd-io/raft. Indexes and terms are
 * numbers below 2^53, and member ids are bigints. An Entry is never modified once it is in a log.
 */
export const entryType = { normal: 0, confChange: 1, confChangeV2: 2 } as const;
export type EntryType = (typeof entryType)[keyof typeof entryType];

export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/**
 * The Raft state that a member persists: its term, its vote and its commit index. All fields are zero for a
 * new member.
 */
export interface HardState {
  readonly term: number;
  readonly vote: bigint;
  readonly commit: number;
}

export const emptyHardState: HardState = { term: 0, vote: 0n, commit: 0 };

export interface ConfState {
  readonly voters: readonly bigint[];
  readonly learners: readonly bigint[];
  readonly votersOutgoing: readonly bigint[];
  readonly learnersNext: readonly bigint[];
  readonly autoLeave: boolean;
}

export const emptyConfState: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

export interface SnapshotMetadata {
  readonly confState: ConfState;
  readonly index: number;
  readonly term: number;
}

/**
 * A snapshot of the state machine up to a log entry. In the server `data` is empty, because the content is
 * transferred outside Raft (see node/DESIGN.md).
 */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

export const role = {
  follower: "follower",
  preCandidate: "preCandidate",
  candidate: "candidate",
  leader: "leader",
} as const;
export type Role = (typeof role)[keyof typeof role];

/** The current leader and this member's role. This state is not persisted. */
export interface SoftState {
  readonly leader: bigint;
  readonly role: Role;
}

/**
 * The result of a read index request. The reads identified by `context` are linearizable once `index` is
 * applied.
 */
export interface ReadState {
  readonly index: number;
  readonly context: Uint8Array;
}

/** Placeholder member id that means "no leader" or "no vote". */
export const NONE = 0n;
/**
 * Reserved ids that Raft uses in place of a member id to address the local log writer (MsgStorageAppend) and
 * the local state machine (MsgStorageApply).
 */
export const LOCAL_APPEND = 0xffff_ffff_ffff_ffffn;
export const LOCAL_APPLY = 0xffff_ffff_ffff_fffen;

export const messageType = {
  hup: 0,
  beat: 1,
  prop: 2,
  app: 3,
  appResp: 4,
  vote: 5,
  voteResp: 6,
  snap: 7,
  heartbeat: 8,
  heartbeatResp: 9,
  unreachable: 10,
  snapStatus: 11,
  checkQuorum: 12,
  transferLeader: 13,
  timeoutNow: 14,
  readIndex: 15,
  readIndexResp: 16,
  preVote: 17,
  preVoteResp: 18,
  storageAppend: 19,
  storageAppendResp: 20,
  storageApply: 21,
  storageApplyResp: 22,
  forgetLeader: 23,
} as const;
export type MessageType = (typeof messageType)[keyof typeof messageType];

/** An immutable Raft message. Which fields are meaningful depends on its type. */
export interface Message {
  readonly type: MessageType;
  readonly to: bigint;
  readonly from: bigint;
  /**
   * The term in which the message was sent, or the proposed term for a pre-vote. It is 0 for proposals, read
   * index requests and most local messages.
   */
  readonly term: number;
  readonly logTerm: number;
  readonly index: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
  readonly reject: boolean;
  readonly rejectHint: number;
  /** On a read index request, the term that its sender was in after the read began. It is 0 if another member passed the request on. */
  readonly readTerm: number;
  /**
   * Extra data of a Raft message, usually empty. Vote requests caused by a leadership transfer carry the text
   * "CampaignTransfer". Heartbeats and their responses carry the sequence number of the newest ReadIndex
   * request being confirmed, if any.
   */
  readonly context: Uint8Array;
  /** The hard state to persist. Set on a storageAppend if the term, vote or commit index changed. */
  readonly hardState: HardState | undefined;
  readonly snapshot: Snapshot | undefined;
  /**
   * The responses to deliver once this storage request (MsgStorageAppend or MsgStorageApply) has been carried
   * out. Empty for all other message types.
   */
  readonly responses: readonly Message[];
}

/**
 * A batch of work that the Raft core passes to its caller, like etcd's Ready. The caller always handles
 * `softState` and `readStates`. The rest depends on the `asyncStorageWrites` option:
 *
 * - If it is off, the caller persists `hardState`, `snapshot` and `entries`, sends `messages`, applies
 *   `committedEntries`, and calls `advance()`.
 * - If it is on, `messages` also holds the local work: at most one request to append to the log and one to
 *   apply entries. After completing such a request, the caller delivers the responses attached to it.
 */
export interface Ready {
  readonly softState: SoftState | undefined;
  readonly readStates: readonly ReadState[];
  readonly messages: readonly Message[];
  /** The hard state to persist. Set if the term, vote or commit index changed since the last Ready. */
  readonly hardState: HardState | undefined;
  /** New log entries to persist, in order. */
  readonly entries: readonly Entry[];
  /** A snapshot from the leader, which must be installed before `entries` are persisted. */
  readonly snapshot: Snapshot | undefined;
  /** Committed entries to apply to the state machine. */
  readonly committedEntries: readonly Entry[];
  /**
   * True if there are new entries, or if the term or vote changed. With synchronous storage writes, the
   * caller must then sync them to disk before it sends the messages.
   */
  readonly mustSync: boolean;
}
