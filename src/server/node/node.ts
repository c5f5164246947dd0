import type { AlarmMember, LeaseGrantResponse, LeaseTimeToLiveResponse, Member } from "../../codec/index.ts";
import { andThen, type MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Pending } from "../../lib/async/pending.ts";
import { type Clock, type Timer, yieldToEventLoop } from "../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import { type Caller, memberItself } from "../auth/index.ts";
import type { ContentHash, KvReader, WatchHubContract } from "../mvcc/index.ts";
import {
  type ConfChange,
  type Entry,
  entryType,
  type HardState,
  MemoryLog,
  RawNode,
  role,
  type Snapshot,
  type SnapshotMetadata,
} from "../raft/index.ts";
import type { Authorizer, Command, CommandId, StateExtent, StateMachine } from "../state/index.ts";
import { Applier } from "./applier.ts";
import type { DurableState } from "./durable-state.ts";
import { DiskStallDetector } from "./leader/disk-stall-detector.ts";
import { FastElection } from "./leader/fast-election.ts";
import { LeaderOperations } from "./leader/leader-operations.ts";
import { NoQuorumWarning } from "./leader/no-quorum-warning.ts";
import { handlePeerCall, hashOf } from "./leader/peer-rpc.ts";
import { ClusterVersionUpgrade } from "./membership/cluster-version-upgrade.ts";
import { removedError, stopError } from "./membership/fatal-errors.ts";
import { IdentityChecks } from "./membership/identity-checks.ts";
import { noPeers, type Peer, type PeerHandler, type PeerNetwork } from "./peer-network.ts";
import { ForwardedProposals, INCARNATION_JUMP_MAX } from "./proposals/forwarded-proposals.ts";
import { incarnationIdAt } from "./proposals/incarnation-id.ts";
import { PendingProposals } from "./proposals/pending-proposals.ts";
import { Proposer } from "./proposals/proposer.ts";
import { type LogWriter, RaftLoop } from "./raft-loop.ts";
import { decodeOwnReads, encodeReadContext } from "./read-context.ts";
import { ReadIndexQueue } from "./read-index.ts";
import { SnapshotTransfer } from "./snapshots/snapshot-transfer.ts";
import { type SnapshotLog, type SnapshotStore, Snapshotter } from "./snapshots/snapshotter.ts";
import { assertReceivable, type StoreCapacity, waitForCapacity } from "./store-capacity.ts";
import type { ApplyResults, ClientCall, MemberAdded, NodeObserver, NodeStats, ServerNode } from "./types.ts";

export interface NodeOptions {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly name: string;
  /** The first entries of a new cluster's log, the same on all its members; undefined on a restart and a join. */
  readonly bootstrap: readonly ConfChange[] | undefined;
  /** The way to other members; left out by one that is alone. */
  readonly network?: PeerNetwork;
  /** Whom to reach until the log tells who the members are. */
  readonly initialPeers?: readonly Peer[];
  /** The id of a member that is added now. */
  readonly newMemberId: (peerUrls: readonly string[]) => bigint;
  readonly reconfiguration: {
    /** Flag --strict-reconfig-check. */
    readonly isStrict: boolean;
    readonly learnersMax: number;
  };
  readonly isPreVote: boolean;
  /** Spares a member that starts most of its first election timeout. */
  readonly isElectionTickAdvanced: boolean;
  /** Applied entries kept for members that are a little behind (flag --snapshot-catchup-entries). */
  readonly catchUpEntries: number;
  readonly clock: Clock;
  readonly log: Logger;
  /** Where raft tells each step of an election; `log` when left out. */
  readonly raftLog?: Logger;
  readonly prng: Prng;
  readonly state: StateMachine;
  /** Where the state's records are on disk: `state` is what was recovered from there. */
  readonly durable?: DurableState;
  readonly watchHub: WatchHubContract;
  /** The store has other content than before: that of a snapshot from another member. */
  readonly onRestored: () => void;
  readonly wal: LogWriter & SnapshotLog;
  readonly snapshots: SnapshotStore;
  /** The log as it was found on disk; entries behind `snapshot`. */
  readonly recovered: {
    readonly hardState: HardState;
    readonly entries: readonly Entry[];
    /** The newest that the log has a mark of; undefined: it has taken none yet. */
    readonly snapshot: SnapshotMetadata | undefined;
  };
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly requestSizeBytesMax: number;
  readonly quotaBytes: number;
  /** Entries between snapshots, at least (flag --snapshot-count), and bytes of their commands, at least. */
  readonly snapshotEntriesMin: number;
  readonly snapshotLogBytesMin: number;
  /** Maximum size of the entries in one append message, in bytes. The default is 1 MiB. */
  readonly appendBytesMax?: number;
  /** limits.appliedLogBytesMax when left out. */
  readonly appliedLogBytesMax?: number;
  /** The limits that follow from the available memory (`config/memory-budget.ts`). Memory is unlimited if left out. */
  readonly memory?: StoreCapacity & { readonly catchUpLogBytes: number; readonly proposalBytes: number };
  /** A failure that this member must not outlive: a bug, a broken disk. Called once. */
  readonly onFatal: (error: Error) => void;
  /** A command that takes longer to apply is counted and logged (flag --warning-apply-duration). */
  readonly slowApplyMs: number;
  readonly observer?: NodeObserver;
  /** Where faults are planted in a member that runs (failpoints/): what comes next waits, or fails. */
  readonly beforeApply?: (entries: readonly Entry[]) => Promise<void> | undefined;
  readonly beforeReady?: () => Promise<void> | undefined;
  readonly beforeDefragment?: () => Promise<void>;
  readonly beforeRenewal?: () => Promise<void>;
}

const APPLY_BYTES_MAX = 1_048_576;
const APPEND_BYTES_MAX = 1_048_576;
const INFLIGHT_BYTES_MAX = 64 * 1_048_576;
const UNANSWERED_SCAN_MS = 250;
/** Of the entries that the start of a new cluster makes; whoever stands for election does so in a later one. */
const BOOTSTRAP_TERM = 1;

/**
 * Whether a member with no snapshot, or one, at that term has restored nothing and has been in no leader's or candidate's term:
 * without its data directory it would be the same member.
 */
export function isPristineRaftState(hasSnapshot: boolean, term: number): boolean {
  return !hasSnapshot && term <= BOOTSTRAP_TERM;
}

/** Ticks of the first election timeout that are left for a leader to be heard of. */
const TICKS_LEFT_AT_START = 2;

/**
 * One member: proposals and reads go in, raft and the log decide, applied state comes out (DESIGN.md). Everything
 * runs on one thread; only the disk and the other members are waited for.
 */
export class MemberNode implements ServerNode {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly name: string;
  readonly watchHub: WatchHubContract;
  readonly quotaBytes: number;
  /** What other members are told of the past. */
  readonly identityInfo: IdentityChecks;
  quotaRejections = 0;
  /** Called at each of them. */
  onQuotaRejected: () => void = () => {};
  /** Called after applying entries that made the store larger. */
  onGrown: () => void = () => {};

  readonly #options: Omit<NodeOptions, "recovered">;
  /** Its log has never had an entry. */
  readonly #isNew: boolean;
  /** Its log begins with a snapshot. */
  readonly #isRestored: boolean;
  readonly #state: StateMachine;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #network: PeerNetwork;
  readonly #raw: RawNode;
  readonly #consensus: RaftLoop;
  readonly #diskStall: DiskStallDetector;
  readonly #applier: Applier;
  readonly #proposals: PendingProposals;
  readonly #proposer: Proposer;
  readonly #forwarded: ForwardedProposals;
  readonly #reads: ReadIndexQueue;
  readonly #leadership: LeaderOperations;
  /** Without pre-vote, wrong news would depose a leader. */
  readonly #leaderLoss: FastElection | undefined;
  readonly #quorumNotice: NoQuorumWarning;
  readonly #versions: ClusterVersionUpgrade;
  readonly #snapshotter: Snapshotter;
  readonly #exchange: SnapshotTransfer;
  readonly #electionTicks: number;
  readonly #timeoutMs: number;
  /** Tells the reads of this run from those of the one before, whose waiters are gone. */
  readonly #readNonce: number;
  #timers: Timer[] = [];
  #leaderId = 0n;
  #leaderSinceMs = 0;
  #failure: Error | undefined;
  #isStopped = false;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;
  #leaderChanges = 0;
  #leasesGranted = 0;
  #leasesRevoked = 0;
  #defragmentations = 0;

  constructor(given: NodeOptions) {
    // What was found in the log is megabytes, and not kept beside the log: every closure here holds `options`.
    const { recovered, ...options } = given;
    const { memberId, clock, log, state } = options;
    this.#isRestored = recovered.snapshot !== undefined;
    this.#isNew = !this.#isRestored && recovered.entries.length === 0;
    this.#options = options;
    this.memberId = memberId;
    this.clusterId = options.clusterId;
    this.name = options.name;
    this.watchHub = options.watchHub;
    this.quotaBytes = options.quotaBytes;
    this.#state = state;
    this.#clock = clock;
    this.#log = log;
    this.#network = options.network ?? noPeers;
    this.#readNonce = options.prng.below(0x1_0000_0000);
    this.#timeoutMs = 5_000 + 2 * options.electionMs;
    this.#electionTicks = Math.max(2, Math.floor(options.electionMs / options.heartbeatMs));

    const stable = new MemoryLog(() => this.#snapshotNow());
    if (recovered.snapshot !== undefined) stable.reset(recovered.snapshot.index, recovered.snapshot.term);
    stable.append(recovered.entries);
    const isConnected = (peer: bigint): boolean => this.#network.connectedSinceMs(peer) !== undefined;
    this.identityInfo = new IdentityChecks({ memberId, state, log: stable, recovered });
    this.#raw = this.#newRaft(stable, recovered.hardState);
    this.#diskStall = new DiskStallDetector(this.#raw, this.#electionTicks);
    this.#proposals = new PendingProposals(clock, {
      timeoutMs: this.#timeoutMs,
      retryAfterMs: options.electionMs / 2,
      countMax: limits.proposalsInFlightMax,
      sizeBytesMax: options.memory?.proposalBytes ?? limits.proposalBytesInFlightMax,
    });
    const earlierRuns = { memberId, applied: state.incarnationOf(memberId), entries: recovered.entries };
    const run = { proposer: memberId, incarnationId: incarnationIdAt(clock.wallMs(), earlierRuns) };
    this.#proposer = this.#newProposer(run);
    this.#forwarded = this.#newForwarded();
    this.#applier = this.#newApplier(run);
    this.#reads = this.#newReads();
    this.#leadership = this.#newLeadership();
    if (options.isPreVote) this.#leaderLoss = this.#newLeaderLoss();
    this.#quorumNotice = new NoQuorumWarning({
      ...{ memberId, clock, log, isConnected },
      members: () => state.membership.list(),
      hasLeader: () => this.#raw.leader !== 0n,
    });
    this.#versions = new ClusterVersionUpgrade({
      ...{ memberId, raw: this.#raw, state },
      versionKnown: (member) => this.#network.versionKnown(member),
      propose: (version) => this.#proposeAsLeader({ kind: "clusterVersion", version }),
    });
    this.#snapshotter = this.#newSnapshotter();
    this.#exchange = this.#newExchange();
    this.#consensus = this.#newConsensus(stable, recovered);
  }

  // ---- The parts, and what each is told of the others.

  #newRaft(stableLog: MemoryLog, hardState: HardState): RawNode {
    const { log, raftLog = log, prng, isPreVote } = this.#options;
    const { index: appliedIndex, confState } = this.#state.position;
    return new RawNode({
      id: this.memberId,
      electionTicks: this.#electionTicks,
      stableLog,
      // The engine may have applied what the log did not yet know to be committed when it was last written.
      hardState: { ...hardState, commit: Math.max(hardState.commit, appliedIndex) },
      confState,
      applied: appliedIndex,
      applyBytesMax: APPLY_BYTES_MAX,
      uncommittedBytesMax: limits.proposalBytesInFlightMax,
      maxSizePerMessage: this.#options.appendBytesMax ?? APPEND_BYTES_MAX,
      inflightBytesMax: INFLIGHT_BYTES_MAX,
      preVote: isPreVote,
      checkQuorum: true,
      prng,
      log: raftLog,
    });
  }

  #newProposer(run: Omit<CommandId, "sequence">): Proposer {
    return new Proposer({
      raw: this.#raw,
      proposals: this.#proposals,
      incarnation: run,
      requestSizeBytesMax: this.#options.requestSizeBytesMax,
      appliedIndex: () => this.#state.appliedIndex,
      lastAppliedSequence: (current) => this.#state.lastSequenceOf(current),
      isAuthenticated: () => this.#state.authorizer.users.isEnabled,
      wake: () => this.#consensus.wake(),
      isEnded: () => this.#isEnded,
      isSuspended: () => this.#isSuspended,
    });
  }

  #newForwarded(): ForwardedProposals {
    return new ForwardedProposals({
      ...{ memberId: this.memberId, clock: this.#clock, log: this.#log },
      isLeader: () => this.#raw.isLeader,
      isMember: (id) => this.#state.membership.get(id) !== undefined,
      incarnationOf: (member) => this.#state.incarnationOf(member),
      isPending: (id) => this.#proposer.isPending(id),
    });
  }

  #newApplier(run: Omit<CommandId, "sequence">): Applier {
    const { observer, slowApplyMs } = this.#options;
    return new Applier({
      ...{
        state: this.#state,
        clock: this.#clock,
        log: this.#log,
        incarnation: run,
        slowMs: slowApplyMs,
        observer,
      },
      sink: {
        matches: (sequence, data) => this.#proposals.matches(sequence, data),
        cachedCommand: (sequence) => this.#proposals.cachedCommand(sequence),
        takeForwardedCommand: (data) => this.#forwarded.take(data),
        resolve: (sequence, answer) => this.#proposals.resolve(sequence, answer),
        reject: (sequence, error) => this.#proposals.reject(sequence, error),
        confChange: (change) => this.#raw.applyConfChange(change),
        membersChanged: () => this.#membersChanged(),
        emptyEntry: (entry) => this.#appliedEmpty(entry),
        leaseGranted: (ttlSeconds) => {
          this.#leasesGranted++;
          observer?.leaseGranted(ttlSeconds);
        },
        leaseRevoked: (id) => {
          this.#leasesRevoked++;
          this.#leadership.leases.revokeApplied(id);
        },
        outdated: () => this.#beginRun(),
        applied: () => this.#stateApplied(),
      },
    });
  }

  #newReads(): ReadIndexQueue {
    return new ReadIndexQueue({
      clock: this.#clock,
      requestReadIndex: (context) => this.#raw.readIndex(encodeReadContext(this.#readNonce, context)),
      appliedIndex: () => this.#state.appliedIndex,
      wake: () => this.#consensus.wake(),
      timeoutMs: this.#timeoutMs,
    });
  }

  #newLeadership(): LeaderOperations {
    const { reconfiguration, newMemberId, heartbeatMs, requestSizeBytesMax } = this.#options;
    return new LeaderOperations({
      ...{ memberId: this.memberId, state: this.#state, clock: this.#clock, log: this.#log },
      ...{ raw: this.#raw, network: this.#network, proposer: this.#proposer },
      ...{ reconfiguration, newMemberId, heartbeatMs, requestSizeBytesMax },
      electionTicks: this.#electionTicks,
      timeoutMs: this.#timeoutMs,
      propose: (command, caller, call) => this.propose(command, caller, call),
      proposeAsLeader: (command, caller, call) => this.#proposeAsLeader(command, caller, call),
      readBarrier: () => this.readBarrier(),
      wake: () => this.#consensus.wake(),
      isEnded: () => this.#isEnded,
      beforeRenewal: this.#options.beforeRenewal,
    });
  }

  #newLeaderLoss(): FastElection {
    return new FastElection({
      ...{ memberId: this.memberId, raw: this.#raw, clock: this.#clock },
      wake: () => this.#consensus.wake(),
      slotMs: this.#options.heartbeatMs,
    });
  }

  get #appliedLogBytesMax(): number {
    return this.#options.appliedLogBytesMax ?? limits.appliedLogBytesMax;
  }

  /** An engine on disk has the state already: a snapshot is a mark in the log, once that is durable. */
  #newSnapshotter(): Snapshotter {
    const { durable, snapshots, wal, snapshotEntriesMin, snapshotLogBytesMin, observer, memory } =
      this.#options;
    return new Snapshotter({
      ...{ clock: this.#clock, log: this.#log, wal, appliedLogBytesMax: this.#appliedLogBytesMax },
      store: durable === undefined ? snapshots : syncedStore(durable, snapshots),
      entriesMin: snapshotEntriesMin,
      logBytesMin: snapshotLogBytesMin,
      logBytesMax: memory === undefined ? undefined : memory.storeBytes / 2,
      open: (earlier) => (durable === undefined ? this.#openState(earlier) : this.#positionOnly()),
      onSaved: (durationMs) => observer?.snapshotSaved(durationMs),
      onFailure: (error) => this.fail(error),
    });
  }

  #newExchange(): SnapshotTransfer {
    const { snapshots, wal, durable, memory } = this.#options;
    return new SnapshotTransfer({
      ...{ log: this.#log, network: this.#network, state: this.#state, store: snapshots, wal },
      snapshotter: this.#snapshotter,
      open: () => this.#openState(),
      committed: () => this.#raw.committed,
      term: () => this.#raw.term,
      validateMessage: (message) => this.#raw.objectionTo(message),
      step: (message) => this.#consensus.receive([message]),
      onRestored: () => this.#restored(),
      sync: () => durable?.sync() ?? Promise.resolve(),
      checkSize: (sizeBytes) => {
        if (memory !== undefined && durable === undefined) assertReceivable(sizeBytes, memory);
      },
    });
  }

  #newConsensus(stable: MemoryLog, { hardState, entries }: NodeOptions["recovered"]): RaftLoop {
    const { wal, catchUpEntries, beforeApply, beforeReady, memory, durable } = this.#options;
    const applyNow = (committed: readonly Entry[]): MaybePromise<void> => {
      const bytesBefore = this.usedBytes;
      return andThen(this.#applier.applyEntries(committed), () => {
        this.#reads.applied();
        this.#snapshotter.applied(committed);
        if (this.usedBytes > bytesBefore) this.onGrown();
      });
    };
    const apply = (committed: readonly Entry[]): MaybePromise<void> =>
      memory === undefined || durable !== undefined
        ? applyNow(committed)
        : andThen(waitForCapacity(this.#state, memory), () =>
            this.#isEnded ? undefined : applyNow(committed),
          );
    return new RaftLoop({
      ...{ raw: this.#raw, stable, writer: wal, clock: this.#clock, memberId: this.memberId },
      durableCommit: hardState.commit,
      changeIndex: entries.findLast(({ type }) => type !== entryType.normal)?.index ?? 0,
      entriesKept: () => (this.#state.membership.size > 1 ? catchUpEntries : 0),
      appliedLogBytesMax: this.#appliedLogBytesMax,
      catchUpLogBytesMax: memory?.catchUpLogBytes,
      sink: {
        applyCommitted:
          beforeApply === undefined
            ? apply
            : (committed) => andThen(beforeApply(committed), () => apply(committed)),
        readIndexConfirmed: (states) => this.#reads.confirmed(decodeOwnReads(this.#readNonce, states)),
        leaderChanged: () => this.#leaderChanged(),
        beforeCycle: () => this.#beforeTurn(),
        beforeReady,
        send: (messages) => this.#network.send(messages),
        sendSnapshot: (message) => this.#exchange.send(message),
        install: (metadata) => this.#exchange.install(metadata),
      },
      onFailure: (error) => this.fail(error),
    });
  }

  // ---- The member as services see it.

  get term(): number {
    return this.#raw.term;
  }

  get leaderId(): bigint {
    return this.#raw.leader;
  }

  /** Whose votes and acknowledgements this member counts. */
  get voters(): readonly bigint[] {
    return this.#raw.confState.voters;
  }

  get isLearner(): boolean {
    return this.#state.membership.get(this.memberId)?.isLearner ?? false;
  }

  get raftIndex(): number {
    return this.#raw.committed;
  }

  get appliedIndex(): number {
    return this.#state.appliedIndex;
  }

  get usedBytes(): number {
    return this.#state.sizeBytes;
  }

  get quotaUsedRatio(): number {
    const storeBytes = this.#options.memory?.storeBytes ?? Number.POSITIVE_INFINITY;
    return Math.max(this.#chargedBytes / this.quotaBytes, this.#state.leaseBytes / storeBytes);
  }

  /**
   * The bytes that count against the quota. A compaction keeps the tombstones of its own revision, and only a later write
   * makes them removable. They are excluded until that write, or deleting many small keys could block writes forever.
   */
  get #chargedBytes(): number {
    const { store } = this.#state;
    if (store.finishedCompactRevision < store.currentRevision) return this.usedBytes;
    const { sizeBytes, sizeInUseBytes } = store.stats();
    return this.usedBytes - (sizeBytes - sizeInUseBytes);
  }

  get clusterVersion(): number {
    return this.#state.clusterVersion;
  }

  get kv(): KvReader {
    return this.#state.store;
  }

  get authorizer(): Authorizer {
    return this.#state.authorizer;
  }

  /**
   * Resolves once this member leads or follows a leader and has applied what the log held, however long it takes
   * until there is one. Rejects with its failure, and with stopped.
   */
  async start(): Promise<void> {
    await this.#unlessFailed(this.#begin());
  }

  /**
   * Tells the others, through the log, this member's name and where clients reach it. One that is to vote gets its vote then,
   * and serves as a voter from the start if that does not take long. Rejects as start() does.
   */
  async publish(clientUrls: readonly string[]): Promise<void> {
    const { memberId, name } = this;
    await this.#unlessFailed(this.#holdFirstCommand());
    await this.#unlessFailed(
      this.#untilAnswered(() => this.propose({ kind: "memberAttributes", memberId, name, clientUrls })),
    );
    const endMs = this.#clock.nowMs() + this.#timeoutMs;
    while (this.#state.membership.isPendingVoter(memberId) && !this.#isEnded && this.#clock.nowMs() < endMs) {
      await this.#delay(this.#options.heartbeatMs);
    }
  }

  /**
   * Whoever is known to have served has had its cluster's first command on its disk, the one that tells the cluster from others
   * (IdentityInfo.fingerprintOnDisk): nothing is applied before. In a new cluster it is a transaction that does nothing.
   */
  async #holdFirstCommand(): Promise<void> {
    if (!this.#state.isBeforeFirstCommand) return;
    const request = { compare: [], success: [], failure: [] };
    await this.#untilAnswered(async () => void (await this.propose({ kind: "txn", request }, memberItself)));
  }

  /** The failure that ended the member says more than the refusals that it led to. */
  async #unlessFailed(work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      throw this.#failure ?? error;
    }
  }

  /** Does it again while there is no leader to do it, or it is lost. */
  async #untilAnswered(work: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        await work();
        return;
      } catch (error) {
        const isFinal = !(error instanceof RequestError) || error.kind !== "unavailable" || this.#isEnded;
        if (isFinal) throw error;
        await this.#delay(this.#options.heartbeatMs);
      }
    }
  }

  async #begin(): Promise<void> {
    // Told to end while its storage was opened: nobody would cancel the timers.
    if (this.#isEnded) throw new RequestError("stopped");
    const { bootstrap, heartbeatMs, initialPeers } = this.#options;
    if (bootstrap !== undefined && this.#isNew) this.#raw.bootstrap(bootstrap);
    this.#network.setPeers(initialPeers ?? []);
    if (this.#state.membership.size > 0) this.#membersChanged();
    this.#network.start(this.#handler());
    this.#timers = [
      this.#clock.every(heartbeatMs, () => this.#tick()),
      this.#clock.every(UNANSWERED_SCAN_MS, () => this.#lookAtUnanswered()),
    ];
    // What the log holds is applied first; then a lone voter need not wait for an election timeout. Where applying takes
    // time, a change among it may bring in others.
    this.#consensus.runCycle();
    while (this.#isAlone() && this.#raw.leader === 0n && !this.#isEnded) {
      if (this.#raw.role === role.follower && this.#state.appliedIndex >= this.#raw.committed)
        this.#raw.campaign();
      await this.#nextTurn();
    }
    if (this.#raw.leader === 0n && this.#options.isElectionTickAdvanced) {
      for (let i = TICKS_LEFT_AT_START; i < this.#electionTicks; i++) this.#raw.tick();
    }
    await this.#untilAnswered(() => this.readBarrier());
    this.#snapshotter.started();
  }

  /** The only voter there is. */
  #isAlone(): boolean {
    const { voters, votersOutgoing } = this.#raw.confState;
    return voters.length === 1 && votersOutgoing.length === 0 && voters[0] === this.memberId;
  }

  /** Whether this member leads, or has heard from its leader within the election timeout. */
  get hasLeaderContact(): boolean {
    return this.#raw.isInLease;
  }

  /** See isPristineRaftState. */
  get isPristine(): boolean {
    return isPristineRaftState(this.#isRestored, this.#raw.term);
  }

  /** Before this member goes: hands leadership over, if it has it and somebody can take it. Never rejects. */
  async resign(timeoutMs: number): Promise<void> {
    if (this.#isEnded) return;
    try {
      await this.#leadership.transferAway(timeoutMs);
    } catch (error) {
      this.#log.warn("leadership could not be handed over", { error });
    }
  }

  /** Resolves when all commands that were given to this member are answered, and their answers made; or after `msMax`. */
  async drainProposals(msMax: number): Promise<void> {
    await this.#proposals.drain(msMax);
    await yieldToEventLoop(this.#clock);
  }

  /** Answers all that waits with "server stopped" and takes nothing more. The log is the caller's to close. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
    this.#leaderLoss?.stop();
    this.#leadership.leases.stop();
    this.#reads.stop();
    this.#proposals.rejectAll(new RequestError("stopped"));
    this.#consensus.stop();
    this.#applier.stop();
    await this.#consensus.settled();
    await this.#snapshotter.stop();
  }

  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    return this.#proposer.propose(command, false, caller, call) as Promise<ApplyResults[K]>;
  }

  submitCommand<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Pending<ApplyResults[K]> {
    return this.#proposer.submitCommand(command, false, caller, call) as Pending<ApplyResults[K]>;
  }

  readBarrier(): Promise<void> {
    return this.#isSuspended ? Promise.reject(new RequestError("noLeader")) : this.#reads.waitForReadIndex();
  }

  fitsQuota(costBytes: number): boolean {
    if (costBytes === 0 || this.quotaBytes === Number.POSITIVE_INFINITY) return true;
    const isAdmitted = this.#chargedBytes + costBytes < this.quotaBytes && this.quotaUsedRatio < 1;
    if (!isAdmitted) {
      this.quotaRejections++;
      this.onQuotaRejected();
    }
    return isAdmitted;
  }

  alarms(): AlarmMember[] {
    return this.#state.alarms.list();
  }

  members(): Member[] {
    return this.#state.membership.list();
  }

  /** Whether the id was a member's that has been removed. */
  isRemoved(id: bigint): boolean {
    return this.#state.membership.isRemoved(id);
  }

  /** On the leader: lets the cluster version go up where all members know a newer one. */
  raiseClusterVersion(): void {
    this.#versions.proposeIfSupported();
  }

  memberAdd(peerUrls: readonly string[], isLearner: boolean, call?: ClientCall): Promise<MemberAdded> {
    return this.#leadership.add(peerUrls, isLearner, call);
  }

  memberRemove(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#leadership.remove(id, call);
  }

  memberUpdate(id: bigint, peerUrls: readonly string[], call?: ClientCall): Promise<Member[]> {
    return this.#leadership.update(id, peerUrls, call);
  }

  memberPromote(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#leadership.promote(id, call);
  }

  moveLeader(target: bigint): Promise<void> {
    return this.#leadership.moveTo(target);
  }

  leaseGrant(id: bigint, ttl: number, caller?: Caller, call?: ClientCall): Promise<LeaseGrantResponse> {
    return this.#leadership.leases.grant(id, ttl, caller, call);
  }

  leaseRenew(id: bigint): Promise<number> {
    return this.#leadership.renewLease(id);
  }

  leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    return this.#leadership.leaseTimeToLive(id, keys);
  }

  leases(): Promise<bigint[]> {
    return this.#leadership.leases.leases();
  }

  get leaseCount(): number {
    return this.#state.lessor.size;
  }

  /** HashKV of another member, once it has applied what is committed now. Rejects with what it answers, and with timeouts. */
  hashOf(member: bigint, revision: number, timeoutMs: number): Promise<ContentHash> {
    return hashOf(this.#network, member, revision, timeoutMs);
  }

  async #hashWhenApplied(revision: number): Promise<ContentHash> {
    await this.readBarrier();
    return await this.kv.hashKv(revision);
  }

  compactionFinished(): Promise<void> {
    return this.#state.store.compactionFinished();
  }

  openView() {
    return { metadata: this.#state.position, state: this.#state.openView() };
  }

  /** The memory engine frees what compaction removes at once; what is left to wait for is that removal. */
  async defragment(): Promise<void> {
    const startMs = this.#clock.nowMs();
    this.#defragmentations++;
    try {
      await this.#options.beforeDefragment?.();
      await this.#state.store.compactionFinished();
      await this.#options.durable?.defragment();
    } finally {
      this.#defragmentations--;
    }
    this.#options.observer?.defragmented(this.#clock.nowMs() - startMs);
  }

  stats(): NodeStats {
    return {
      proposalsPending: this.#proposals.pending,
      proposalsFailed: this.#proposals.failedTotal,
      readIndexesFailed: this.#reads.failedTotal,
      readIndexesSlow: this.#reads.slowTotal,
      leaderChanges: this.#leaderChanges,
      slowApplies: this.#applier.slowTotal,
      leasesGranted: this.#leasesGranted,
      leasesRenewed: this.#leadership.leases.renewedTotal,
      leasesRevoked: this.#leasesRevoked,
      leasesExpired: this.#leadership.leases.expiredTotal,
      learnersPromoted: this.#leadership.promotedTotal,
      isDefragmenting: this.#defragmentations > 0,
      isInstallingSnapshot: this.#consensus.isInstalling,
    };
  }

  /** This member must not go on: nothing is answered from now on, and onFatal is told. */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#consensus.stop();
    this.#applier.stop();
    this.#proposals.rejectAll(new RequestError("stopped"));
    this.#reads.stop();
    this.#options.onFatal(error);
  }

  /**
   * It leads, or is connected with its leader: it is a member, whatever one peer says. That one may have gone on alone, behind a
   * wall (--force-new-cluster). A leader closes its connections with whom it has removed.
   */
  get #isWithLeader(): boolean {
    const { leader, isLeader } = this.#raw;
    return isLeader || (leader !== 0n && this.#network.connectedSinceMs(leader) !== undefined);
  }

  get #isEnded(): boolean {
    return this.#isStopped || this.#failure !== undefined;
  }

  get #isSuspended(): boolean {
    return this.#clock.nowMs() < this.#suspendedUntilMs;
  }

  /** Rejects proposals and linearizable reads for the given time. Nothing about a suspension is stored. */
  #suspend(durationMs: number): void {
    if (!this.#isSuspended) {
      this.#log.error(
        "rejecting requests while an unknown peer reports that the cluster has grown beyond this data directory; if the " +
          "directory was lost or rolled back, stop this member and replace it; otherwise stop the sender or block it",
      );
    }
    this.#suspendedUntilMs = this.#clock.nowMs() + durationMs;
  }

  #proposeAsLeader<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    return this.#proposer.propose(command, true, caller, call) as Promise<ApplyResults[K]>;
  }

  #handler(): PeerHandler {
    const work = {
      ...this.#leadership.rpcHandlers,
      hashKv: (revision: number) => this.#hashWhenApplied(revision),
    };
    const itself = () => ({
      ...{ id: this.memberId, name: this.#options.name },
      peerUrls: this.#state.membership.get(this.memberId)?.peerUrls ?? [],
    });
    return {
      receive: (messages) => this.#consensus.receive(this.#forwarded.filterMessages(messages)),
      receiveSnapshot: (message, chunks, contentBytes) =>
        this.#exchange.receive(message, chunks, contentBytes),
      unreachable: (peer) => {
        this.#raw.reportUnreachable(peer);
        this.#consensus.wake();
      },
      gone: (peer) => this.#leaderLoss?.onPeerGone(peer),
      snapshotSent: (peer, succeeded) => {
        this.#raw.reportSnapshot(peer, succeeded);
        this.#consensus.wake();
      },
      handleCall: (_from, method, body) => handlePeerCall(work, method, body),
      mustStop: (reason) => {
        if (reason.kind === "suspended") return this.#suspend(reason.durationMs);
        const isRefuted = reason.kind === "removed" && this.#isWithLeader;
        if (!isRefuted && !this.#isEnded) this.fail(stopError(reason, itself()));
      },
    };
  }

  #tick(): void {
    this.#consensus.tick();
    this.#quorumNotice.tick();
    this.#leadership.tick();
    if (this.#proposals.hasQueued) this.#consensus.wake();
    if (this.#diskStall.tick(this.#consensus.ticksWithoutWrite)) void this.#leaveToOthers();
  }

  /**
   * A leader whose disk hangs still replicates, so nobody misses it; but whoever asks it, and all lease holders, wait for it. Where
   * the others commit without its disk, one of them can lead. Never rejects.
   */
  async #leaveToOthers(): Promise<void> {
    const durationMs = this.#consensus.ticksWithoutWrite * this.#options.heartbeatMs;
    this.#log.warn("the disk does not answer: another member is asked to lead", { durationMs });
    await this.resign(this.#options.electionMs);
  }

  #lookAtUnanswered(): void {
    this.#proposals.expire((sinceMs) => this.#timeoutReason(sinceMs));
    if (this.#raw.leader === 0n || this.#raw.isLeader) return;
    this.#proposals.requeueLost(this.#raw.term);
    if (this.#proposals.hasQueued) this.#consensus.wake();
  }

  #beforeTurn(): void {
    this.#proposer.proposeQueued();
    this.#reads.startNextRound();
  }

  /**
   * The first entry of a term: everything before it is applied, so its leader may count lease time, and is given what it does
   * not have.
   */
  #appliedEmpty(entry: Entry): void {
    if (entry.term !== this.#raw.term) return;
    if (this.#raw.isLeader) this.#leadership.leases.promote(entry.term);
    this.#repeatLost();
  }

  #repeatLost(): void {
    this.#proposals.requeueFromEarlierTerms(this.#raw.term);
    if (this.#proposals.hasQueued) this.#consensus.wake();
  }

  /**
   * The clock went back since the run before this one: the state would take none of this one's commands. The next start may
   * find the same, so the run is drawn, and no command of the one passes for one of the other.
   */
  #beginRun(): void {
    const incarnationId =
      this.#state.incarnationOf(this.memberId) + 1 + this.#options.prng.below(INCARNATION_JUMP_MAX);
    const run = { proposer: this.memberId, incarnationId };
    this.#applier.beginIncarnation(run);
    this.#proposer.beginIncarnation(run);
  }

  #membersChanged(): void {
    const members = this.#state.membership.list();
    this.#network.setPeers(members.filter(({ id }) => id !== this.memberId));
    if (this.#state.membership.isRemoved(this.memberId)) {
      // Others must learn first that the change is committed: this member may have been the leader.
      this.#clock.after(this.#options.electionMs, () => this.#removed());
    }
  }

  #removed(): void {
    if (!this.#isEnded) this.fail(removedError());
  }

  #openState(earlier?: StateExtent) {
    return { metadata: this.#state.position, state: this.#state.openSnapshot(earlier) };
  }

  /** For a mark in the log: the state itself is with the engine. */
  #positionOnly() {
    return { metadata: this.#state.position, state: { chunks: [], close: () => {} } };
  }

  /** Part of what was committed has been applied: the engine may write it down, and reads that waited for it may go. */
  #stateApplied(): void {
    this.#options.durable?.applied();
    this.#reads.applied();
  }

  /** What raft can promise a member that is far behind: the state as it is applied now. */
  #snapshotNow(): Snapshot {
    return { metadata: this.#state.position, data: new Uint8Array(0) };
  }

  #restored(): void {
    this.#options.durable?.applied();
    this.#membersChanged();
    this.#options.onRestored();
    this.#reads.applied();
    // It holds the first entry of the term: see #appliedEmpty.
    if (this.#state.position.term === this.#raw.term) this.#repeatLost();
  }

  #leaderChanged(): void {
    // A leader that candidates and wins again has lost what it counted in memory.
    if (!this.#raw.isLeader) this.#leadership.leases.demote();
    if (this.#raw.leader === this.#leaderId) return;
    this.#leaderId = this.#raw.leader;
    if (this.#leaderId === 0n) this.#log.info("there is no leader");
    else {
      this.#leaderChanges++;
      this.#leaderSinceMs = this.#clock.nowMs();
      this.#log.info("there is a leader", { name: this.#nameOf(this.#leaderId), term: this.#raw.term });
    }
    this.#reads.leaderChanged();
    this.#leadership.leaderChanged();
  }

  /** Members tell their names when they serve for the first time: until then it is the id. */
  #nameOf(id: bigint): string {
    if (id === this.memberId) return this.#options.name;
    return this.#state.membership.get(id)?.name || id.toString(16);
  }

  /** Why a command got no answer, as etcd tells its clients (errors.md section 1). */
  #timeoutReason(sinceMs: number): ErrorName {
    const lostMs = this.#leaderSinceMs - 2 * this.#options.electionMs;
    if (this.#leaderChanges > 1 && sinceMs > lostMs && sinceMs < this.#leaderSinceMs)
      return "timeoutLeaderFailed";
    const leader = this.#raw.leader;
    if (leader === 0n) return "timeoutConnectionLost";
    if (leader === this.memberId) return "timeout";
    const connectedMs = this.#network.connectedSinceMs(leader);
    return connectedMs === undefined || connectedMs > sinceMs ? "timeoutConnectionLost" : "timeout";
  }

  #nextTurn(): Promise<void> {
    this.#consensus.wake();
    return this.#delay(1);
  }

  #delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(delayMs, resolve));
  }
}

/** Snapshots of a state that an engine keeps on disk: it need only be made durable there. */
function syncedStore(durable: DurableState, files: SnapshotStore): SnapshotStore {
  return {
    write: async () => {
      await durable.sync();
      return 0;
    },
    open: (metadata) => files.open(metadata),
    removeBefore: (index, throttle) => files.removeBefore(index, throttle),
  };
}
