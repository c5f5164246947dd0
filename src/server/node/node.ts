/**
 * A running cluster member. `MemberNode` creates the components and is the one context that they share. It also starts
 * and stops them, and handles the events that concern several of them. See DESIGN.md.
 */

import { AssertionError } from "../../lib/assert.ts";
import { type Clock, type Timer, yieldToEventLoop } from "../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../lib/errors.ts";
import { stopOnException } from "../../lib/exceptions/fatal-origin.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { type Metrics, noMetrics, type Series } from "../../lib/metrics/metrics.ts";
import type { Prng } from "../../lib/prng.ts";
import { type ChangeLog, Upkeep } from "../change-log/index.ts";
import type { Store } from "../mvcc/index.ts";
import { type Entry, MemoryLog, type RawNode } from "../raft/index.ts";
import type { Authorizer, CommitTimeReader, StateMachine } from "../state/index.ts";
import type { DiskActivity } from "../storage/index.ts";
import { andThen, type MaybePromise } from "../util/maybe-promise.ts";
import type { WatchHub } from "../watch/index.ts";
import { Applier } from "./applier.ts";
import { ArchiveFeed } from "./archive/archive-feed.ts";
import { DiskFailover } from "./disk/disk-failover.ts";
import { DiskProgress } from "./disk/disk-progress.ts";
import type { DurableState } from "./durable-state.ts";
import { CommitTimeProposer } from "./leader/commit-time-proposer.ts";
import { FastElection } from "./leader/fast-election.ts";
import { LeaderForwarding } from "./leader/leader-forwarding.ts";
import { LeaderTransfer } from "./leader/leader-transfer.ts";
import { LeaseManager } from "./leader/lease-manager.ts";
import { NoQuorumWarning } from "./leader/no-quorum-warning.ts";
import { PeerRpc } from "./leader/peer-rpc.ts";
import type { AutoCompactor } from "./maintenance/auto-compactor.ts";
import { Defragmenter } from "./maintenance/defragmenter.ts";
import { Eraser } from "./maintenance/eraser.ts";
import { HashExpirer } from "./maintenance/hash-expirer.ts";
import type { QuotaMonitor } from "./maintenance/quota-monitor.ts";
import { WriteThrottle } from "./maintenance/write-throttle.ts";
import { ClusterVersionUpgrade } from "./membership/cluster-version-upgrade.ts";
import { removedError } from "./membership/fatal-errors.ts";
import { IdentityChecks } from "./membership/identity-checks.ts";
import { LearnerAutoPromotion } from "./membership/learner-auto-promotion.ts";
import { MemberChanges } from "./membership/member-changes.ts";
import { OperationSupport } from "./membership/operation-support.ts";
import { createPeerHandler } from "./peer-handler.ts";
import type { PeerNetwork } from "./peer-network.ts";
import { ForwardedProposals } from "./proposals/forwarded-proposals.ts";
import { incarnationIdAt } from "./proposals/incarnation-id.ts";
import { PendingProposals } from "./proposals/pending-proposals.ts";
import { Proposer } from "./proposals/proposer.ts";
import { PrefixQuotas } from "./quotas/prefix-quotas.ts";
import { RaftLoop } from "./raft-loop.ts";
import { ReadIndexQueue } from "./read-index.ts";
import { SnapshotTransfer } from "./snapshots/snapshot-transfer.ts";
import { type SnapshotStore, Snapshotter } from "./snapshots/snapshotter.ts";
import { catchUp, createRaft, isPristineRaftState, publishAttributes } from "./startup.ts";
import { waitForCapacity } from "./store-capacity.ts";
import type {
  DiskStall,
  MemberWal,
  NodeEnvironment,
  NodeFailpoints,
  NodeSettings,
  NodeStart,
  NodeStorage,
} from "./types.ts";

/** Interval between scans for proposals that have timed out or were lost. */
const PENDING_SCAN_MS = 250;

/** The methods of the store that run on the stack of a connection. */
const storeReads = ["range", "readTxn", "lastChange", "changeAt", "hashKv"] as const;

/**
 * One member of a cluster. Each component holds the node, and calls its siblings through it. A component's constructor
 * must not use a sibling that is created after it.
 */
export class MemberNode {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly settings: NodeSettings;
  readonly electionTicks: number;
  /** Timeout for proposals, linearizable reads and requests that only the leader can execute. */
  readonly requestTimeoutMs: number;

  readonly clock: Clock;
  readonly prng: Prng;
  readonly timelineSecret: string;
  readonly log: Logger;
  readonly network: PeerNetwork;
  readonly watchHub: WatchHub;
  readonly newMemberId: NodeEnvironment["newMemberId"];
  readonly metrics: Metrics;
  readonly failpoints: NodeFailpoints | undefined;

  readonly state: StateMachine;
  readonly durable: DurableState | undefined;
  readonly wal: MemberWal;
  readonly committedLog: NodeStorage["committedLog"];
  readonly snapshots: SnapshotStore;
  readonly diskActivity: DiskActivity;
  readonly changeLog: ChangeLog;

  /** The durable part of the Raft log that is kept in memory. */
  readonly stableLog: MemoryLog;
  readonly raft: RawNode;
  readonly raftLoop: RaftLoop;
  readonly proposer: Proposer;
  readonly proposals: PendingProposals;
  readonly prefixQuotas: PrefixQuotas;
  readonly forwarded: ForwardedProposals;
  readonly applier: Applier;
  readonly reads: ReadIndexQueue;
  readonly leases: LeaseManager;
  readonly members: MemberChanges;
  readonly leaderTransfer: LeaderTransfer;
  readonly forwarding: LeaderForwarding;
  readonly peerRpc: PeerRpc;
  readonly commitTimeProposer: CommitTimeProposer;
  readonly fastElection: FastElection;
  readonly versionUpgrade: ClusterVersionUpgrade;
  readonly operationSupport: OperationSupport;
  readonly identityInfo: IdentityChecks;
  readonly snapshotter: Snapshotter;
  readonly snapshotTransfer: SnapshotTransfer;
  readonly archiveFeed = new ArchiveFeed(this);
  readonly defragmenter: Defragmenter;
  readonly eraser = new Eraser(this);
  readonly writeThrottle: WriteThrottle;
  readonly diskProgress: DiskProgress;
  readonly diskFailover: DiskFailover;
  readonly changeLogUpkeep: Upkeep;
  readonly #hashExpirer: HashExpirer = new HashExpirer(this);
  readonly #autoPromotion: LearnerAutoPromotion;
  readonly #noQuorumWarning: NoQuorumWarning;
  /** Set once the member's background tasks have started. */
  quotaMonitor: QuotaMonitor | undefined;
  autoCompactor: AutoCompactor | undefined;

  /** Number of requests that were rejected because they did not fit in the storage quota. */
  quotaRejections = 0;
  /** Creates this member's status report. The report includes metrics, which the node does not have itself. */
  createStatusReport: () => Promise<Uint8Array> = async () => new Uint8Array(0);

  readonly #onFatal: (error: Error) => void;
  readonly #bootstrap: NodeStart["bootstrap"];
  readonly #initialPeers: NodeStart["initialPeers"];
  /** Whether the member started from a snapshot. */
  readonly #isRestored: boolean;
  readonly #recoveredCommitIndex: number;
  #timers: Timer[] = [];
  #leaderId = 0n;
  #leaderSinceMs = 0;
  #failure: Error | undefined;
  #isStopped = false;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;
  readonly #leaderChanges: Series;

  constructor(settings: NodeSettings, environment: NodeEnvironment, storage: NodeStorage, start: NodeStart) {
    const { memberId, clusterId } = storage.identity;
    const { hardState, snapshot, entries } = start.recovered;
    this.memberId = memberId;
    this.clusterId = clusterId;
    this.settings = settings;
    this.electionTicks = Math.max(2, Math.floor(settings.electionTimeoutMs / settings.heartbeatIntervalMs));
    this.requestTimeoutMs = 5_000 + 2 * settings.electionTimeoutMs;
    this.clock = environment.clock;
    this.prng = environment.prng;
    this.timelineSecret = environment.timelineSecret ?? "";
    this.log = environment.log;
    this.network = environment.network;
    this.watchHub = environment.watchHub;
    this.newMemberId = environment.newMemberId;
    this.metrics = environment.metrics ?? noMetrics;
    this.failpoints = environment.failpoints;
    this.#onFatal = environment.onFatal;
    this.state = storage.state;
    this.durable = storage.durable;
    this.wal = storage.wal;
    this.committedLog = storage.committedLog;
    this.snapshots = storage.snapshots;
    this.diskActivity = storage.diskActivity;
    this.changeLog = storage.changeLog;
    this.#isRestored = snapshot !== undefined;
    this.#recoveredCommitIndex = hardState.commit;
    this.#bootstrap = this.#isRestored || entries.length > 0 ? undefined : start.bootstrap;
    this.#initialPeers = start.initialPeers;

    this.reads = new ReadIndexQueue(this);
    this.stableLog = this.#createStableLog();
    if (snapshot !== undefined) this.stableLog.reset(snapshot.index, snapshot.term);
    this.stableLog.append(entries);
    this.identityInfo = new IdentityChecks(this, start.recovered);
    this.raft = createRaft(this, hardState, environment.raftLog ?? this.log);
    this.raftLoop = new RaftLoop(this, start.recovered);
    const earlier = { memberId, applied: this.state.incarnationOf(memberId), entries };
    this.proposer = new Proposer(this, incarnationIdAt(this.clock.wallMs(), earlier));
    this.proposals = new PendingProposals(
      this.clock,
      {
        timeoutMs: this.requestTimeoutMs,
        retryAfterMs: settings.electionTimeoutMs / 2,
        countMax: limits.proposalsInFlightMax,
        sizeBytesMax: settings.memory.proposalBytes,
      },
      this.metrics,
    );
    this.prefixQuotas = new PrefixQuotas(this);
    this.applier = new Applier(this);
    this.leases = new LeaseManager(this);
    this.snapshotter = new Snapshotter(this);
    this.diskProgress = new DiskProgress(this);
    this.#noQuorumWarning = new NoQuorumWarning(this);
    this.forwarded = new ForwardedProposals(this);
    this.members = new MemberChanges(this);
    this.leaderTransfer = new LeaderTransfer(this);
    this.forwarding = new LeaderForwarding(this);
    this.peerRpc = new PeerRpc(this);
    this.changeLogUpkeep = new Upkeep(this.changeLog, this.peerRpc, this.metrics);
    this.commitTimeProposer = new CommitTimeProposer(this);
    this.fastElection = new FastElection(this);
    this.versionUpgrade = new ClusterVersionUpgrade(this);
    this.operationSupport = new OperationSupport(this);
    this.snapshotTransfer = new SnapshotTransfer(this);
    this.diskFailover = new DiskFailover(this);
    this.#autoPromotion = new LearnerAutoPromotion(this);
    this.defragmenter = new Defragmenter(this);
    this.writeThrottle = new WriteThrottle(this);
    this.#leaderChanges = this.metrics.counter(
      "etcd_server_leader_changes_seen_total",
      "Number of leader changes that this member has observed.",
    );
    this.#stopOnExceptions();
  }

  #createStableLog(): MemoryLog {
    // Raft needs only a snapshot's metadata. `SnapshotTransfer` sends the data.
    return new MemoryLog(() => ({ metadata: this.state.position, data: new Uint8Array(0) }));
  }

  /** Connections call Raft and the store from their own stack, where an exception would only close the connection. */
  #stopOnExceptions(): void {
    const fail = (error: Error): void => this.fail(error);
    stopOnException(this.raft, fail, () => true);
    // A failed assertion means that the stored state is inconsistent.
    const isAssertion = (error: Error): boolean => error instanceof AssertionError;
    stopOnException(this.state.store, fail, isAssertion, storeReads);
    stopOnException(this.snapshotTransfer, fail, isAssertion, ["receive"]);
  }

  get name(): string {
    return this.settings.name;
  }

  get quotaBytes(): number {
    return this.settings.quotaBytes;
  }

  get term(): number {
    return this.raft.term;
  }

  /** The id of the current leader, or 0n if there is none. */
  get leaderId(): bigint {
    return this.raft.leader;
  }

  get isLearner(): boolean {
    return this.state.membership.get(this.memberId)?.isLearner ?? false;
  }

  get diskStall(): DiskStall | undefined {
    return this.diskProgress.stall;
  }

  /** The Raft commit index. */
  get raftIndex(): number {
    return this.raft.committed;
  }

  get appliedIndex(): number {
    return this.state.appliedIndex;
  }

  /** Size of the stored data, in bytes: keys with their history, leases and alarms. */
  get usedBytes(): number {
    return this.state.sizeBytes;
  }

  /** The used fraction of the storage quota, or `leaseUsedRatio` if that is larger. */
  get quotaUsedRatio(): number {
    return Math.max(this.chargedBytes / this.quotaBytes, this.leaseUsedRatio);
  }

  /** The used fraction of the memory for leases and their attached keys. */
  get leaseUsedRatio(): number {
    return this.state.leaseBytes / Math.min(this.settings.memory.storeBytes, limits.leaseBytesMax);
  }

  /**
   * Number of bytes that count against the storage quota.
   *
   * After a compaction at the current revision, the remaining tombstones (deletion markers) are not counted.
   * They cannot be removed until another write succeeds, so counting them could block writes forever.
   */
  get chargedBytes(): number {
    const { store } = this.state;
    if (store.finishedCompactRevision < store.currentRevision) return this.usedBytes;
    const { sizeBytes, sizeInUseBytes } = store.stats();
    return this.usedBytes - (sizeBytes - sizeInUseBytes);
  }

  get clusterVersion(): number {
    return this.state.clusterVersion;
  }

  get kv(): Store {
    return this.state.store;
  }

  get commitTimes(): CommitTimeReader {
    return this.state.commitTimes;
  }

  get authorizer(): Authorizer {
    return this.state.authorizer;
  }

  /**
   * Starts the member. Resolves once there is a leader and the committed log is applied, however long that takes.
   * Rejects with the fatal error if the member fails, or with `stopped`.
   */
  async start(): Promise<void> {
    await this.#preferFatalError(this.#startAndCatchUp());
  }

  /**
   * Publishes this member's name and client URLs through the Raft log. If this member is a learner that is to
   * be promoted automatically, also waits for the promotion, for at most the request timeout. Rejects if the
   * member fails or stops.
   */
  async publish(clientUrls: readonly string[]): Promise<void> {
    await this.#preferFatalError(publishAttributes(this, clientUrls));
  }

  /**
   * Awaits `work`. If it fails after the member has had a fatal error, rejects with that fatal error, which
   * is the real cause.
   */
  async #preferFatalError(work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      throw this.#failure ?? error;
    }
  }

  async #startAndCatchUp(): Promise<void> {
    // If the member was stopped while its storage was being opened, nothing would cancel the timers.
    if (this.isEnded) throw new RequestError("stopped");
    if (this.#bootstrap !== undefined) this.raft.bootstrap(this.#bootstrap);
    // A new change log starts where the member's own store does, and not after a snapshot from the leader.
    void this.changeLog.open();
    this.network.setPeers(this.#initialPeers);
    if (this.state.membership.size > 0) this.membersChanged();
    this.network.start(createPeerHandler(this));
    this.#timers = [
      this.clock.every(this.settings.heartbeatIntervalMs, () => this.#tick()),
      this.clock.every(PENDING_SCAN_MS, () => this.#scanPendingProposals()),
    ];
    await catchUp(this);
    if (this.isEnded) return;
    this.changeLogUpkeep.start();
    this.eraser.start();
  }

  /** Whether this member leads, or has heard from its leader within the election timeout. */
  get hasLeaderContact(): boolean {
    return this.raft.isInLease;
  }

  /**
   * Whether this member has no snapshot and is still in the Raft term in which it was bootstrapped. Deleting
   * the data directory of such a member loses nothing.
   */
  get isPristine(): boolean {
    return isPristineRaftState(this.#isRestored, this.raft.term);
  }

  /**
   * Transfers leadership if this member leads and another voter is connected. Call this before stopping. Never rejects.
   */
  async resign(timeoutMs: number): Promise<void> {
    if (this.isEnded) return;
    try {
      await this.leaderTransfer.transferAway(timeoutMs);
    } catch (error) {
      this.log.warn("failed to transfer leadership", { error });
    }
  }

  /** Resolves once all pending proposals have completed and their responses are produced, or after `msMax`. */
  async drainProposals(msMax: number): Promise<void> {
    await this.proposals.drain(msMax);
    await yieldToEventLoop(this.clock);
  }

  /**
   * Stops the member. Pending and future proposals and linearizable reads are rejected with `stopped`. The
   * caller must close the WAL afterwards.
   */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
    this.changeLogUpkeep.stop();
    this.eraser.stop();
    this.fastElection.stop();
    this.leases.stop();
    this.archiveFeed.stop();
    this.reads.stop();
    this.prefixQuotas.tick();
    this.proposals.rejectAll(new RequestError("stopped"));
    this.raftLoop.stop();
    this.applier.stop();
    await this.raftLoop.settled();
    await this.snapshotter.stop();
  }

  /**
   * Returns whether a write that adds `costBytes` bytes fits in the storage quota. It also returns false if the leases
   * have used up the member's memory budget.
   */
  fitsQuota(costBytes: number): boolean {
    if (costBytes === 0 || this.quotaBytes === Number.POSITIVE_INFINITY) return true;
    const isAdmitted = this.chargedBytes + costBytes < this.quotaBytes && this.quotaUsedRatio < 1;
    if (!isAdmitted) {
      this.quotaRejections++;
      this.quotaMonitor?.onQuotaRejected();
    }
    return isAdmitted;
  }

  /**
   * Stops the member after a fatal error. Rejects the pending proposals and linearizable reads, and calls
   * `onFatal` once.
   */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.raftLoop.stop();
    this.applier.stop();
    this.proposals.rejectAll(new RequestError("stopped"));
    this.reads.stop();
    this.archiveFeed.stop();
    this.#onFatal(error);
  }

  /** Whether the member has stopped or failed. */
  get isEnded(): boolean {
    return this.#isStopped || this.#failure !== undefined;
  }

  get isSuspended(): boolean {
    return this.clock.nowMs() < this.#suspendedUntilMs;
  }

  /**
   * Makes this member reject proposals and linearizable reads for the given time, or until it restarts. It is
   * called as a precaution when an unknown peer reports that this member's data is outdated.
   */
  suspend(durationMs: number): void {
    if (!this.isSuspended) {
      this.log.error(
        "rejecting requests because this member's data may be outdated: an unknown peer reports cluster members that are missing from this member's Raft log. " +
          "If the data directory was lost or rolled back, stop this member and replace it. Otherwise stop or block that peer",
      );
    }
    this.#suspendedUntilMs = this.clock.nowMs() + durationMs;
  }

  #tick(): void {
    this.raftLoop.tick();
    this.#noQuorumWarning.tick();
    this.#autoPromotion.promoteCaughtUp();
    this.commitTimeProposer.tick();
    this.#hashExpirer.proposeIfDue();
    this.prefixQuotas.tick();
    if (this.proposals.hasQueued) this.raftLoop.wake();
    if (this.isEnded) return;
    this.diskProgress.tick();
    this.diskFailover.tick();
  }

  /**
   * Fails the proposals that have timed out. On a follower, also queues for re-proposal those that may never
   * have reached the leader.
   */
  #scanPendingProposals(): void {
    this.proposals.expire((sinceMs) => this.#timeoutReason(sinceMs));
    if (this.raft.leader === 0n || this.raft.isLeader) return;
    this.proposals.requeueLost(this.raft.term);
    if (this.proposals.hasQueued) this.raftLoop.wake();
  }

  /**
   * Applies committed entries. If this returns a promise, the Raft loop waits for it before the next call.
   */
  applyCommitted(entries: readonly Entry[]): MaybePromise<void> {
    const held = this.failpoints?.beforeApply?.(entries);
    return held === undefined
      ? this.#applyWithinCapacity(entries)
      : held.then(() => this.#applyWithinCapacity(entries));
  }

  #applyWithinCapacity(entries: readonly Entry[]): MaybePromise<void> {
    if (this.durable !== undefined) return this.#apply(entries);
    const replayBytesMax = this.appliedIndex < this.#recoveredCommitIndex ? this.quotaBytes : undefined;
    return andThen(waitForCapacity(this.state, this.settings.memory, replayBytesMax), () =>
      this.isEnded ? undefined : this.#apply(entries),
    );
  }

  #apply(entries: readonly Entry[]): MaybePromise<void> {
    const bytesBefore = this.state.sizeBytes;
    return andThen(this.applier.applyEntries(entries), () => {
      this.reads.completeRoundIfApplied();
      this.snapshotter.onEntriesApplied(entries);
      this.archiveFeed.onEntriesApplied(entries);
      this.commitTimeProposer.afterApply();
      this.#hashExpirer.proposeIfDue();
      if (this.state.sizeBytes <= bytesBefore) return;
      this.autoCompactor?.compactNearQuota();
      // A replay has fitted before, and no peer may have the changes that an abandoned save would lose.
      if (this.appliedIndex > this.#recoveredCommitIndex) this.writeThrottle.onGrown();
      this.quotaMonitor?.onGrown();
    });
  }

  /**
   * Called when an empty log entry is applied, normally the one that a new Raft leader appends at the start
   * of its term. Entries of earlier terms are ignored. If this member is the leader, it becomes responsible
   * for expiring leases. In any role, the member resends its pending proposals from earlier terms if that is
   * safe.
   */
  emptyEntryApplied(entry: Entry): void {
    if (entry.term !== this.raft.term) return;
    if (this.raft.isLeader) this.leases.promote(entry.term);
    this.#requeueFromEarlierTerms();
  }

  #requeueFromEarlierTerms(): void {
    this.proposals.requeueFromEarlierTerms(this.raft.term);
    if (this.proposals.hasQueued) this.raftLoop.wake();
  }

  membersChanged(): void {
    const members = this.state.membership.list();
    this.network.setPeers(members.filter(({ id }) => id !== this.memberId));
    if (this.state.membership.isRemoved(this.memberId)) {
      // Delay the exit. This member may have been the leader, and the others must learn that the change is committed.
      this.clock.after(this.settings.electionTimeoutMs, () => this.#removed());
    }
  }

  #removed(): void {
    if (!this.isEnded) this.fail(removedError());
  }

  /** Called synchronously after a snapshot from the leader has replaced the state. */
  snapshotInstalled(): void {
    this.durable?.scheduleWrite();
    this.membersChanged();
    this.watchHub.storeReplaced();
    this.reads.completeRoundIfApplied();
    // A snapshot of the current term contains the first entry of that term (see emptyEntryApplied).
    if (this.state.position.term === this.raft.term) this.#requeueFromEarlierTerms();
  }

  /** Called when this member's Raft role or its leader has changed. */
  leaderChanged(): void {
    if (!this.raft.isLeader) {
      // Lease deadlines that were kept in memory are void even if this member wins the next election.
      this.leases.demote();
      this.forwarded.clearCache();
    }
    if (this.raft.leader === this.#leaderId) return;
    this.#leaderId = this.raft.leader;
    if (this.#leaderId === 0n) this.log.info("lost the leader");
    else {
      this.#leaderChanges.value++;
      this.#leaderSinceMs = this.clock.nowMs();
      this.log.info("leader elected", { name: this.#nameOf(this.#leaderId), term: this.raft.term });
    }
    this.reads.leaderChanged();
    this.forwarding.leaderChanged();
  }

  /** Returns a member's name, or its id if it has not published a name yet. */
  #nameOf(id: bigint): string {
    if (id === this.memberId) return this.name;
    return this.state.membership.get(id)?.name || id.toString(16);
  }

  /**
   * Chooses the error for a proposal that was made at `sinceMs` and has timed out. Like etcd, it distinguishes a leader
   * failure, a lost connection and a plain timeout.
   */
  #timeoutReason(sinceMs: number): ErrorName {
    const lostMs = this.#leaderSinceMs - 2 * this.settings.electionTimeoutMs;
    if (this.#leaderChanges.value > 1 && sinceMs > lostMs && sinceMs < this.#leaderSinceMs)
      return "timeoutLeaderFailed";
    const leader = this.raft.leader;
    if (leader === 0n) return "timeoutConnectionLost";
    if (leader === this.memberId) return "timeout";
    const connectedMs = this.network.connectedSinceMs(leader);
    return connectedMs === undefined || connectedMs > sinceMs ? "timeoutConnectionLost" : "timeout";
  }
}
