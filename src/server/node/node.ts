/**
 * A running cluster member. `MemberNode` is what the API services and the server's lifecycle code call. It delegates to
 * the components that `node-parts.ts` creates, and reacts to changes of leader and membership. See DESIGN.md.
 */

import type { AlarmMember, LeaseGrantResponse, LeaseTimeToLiveResponse, Member } from "../../codec/index.ts";
import { AssertionError } from "../../lib/assert.ts";
import type { Pending } from "../../lib/async/pending.ts";
import { type Clock, type Timer, yieldToEventLoop } from "../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../lib/errors.ts";
import { stopOnException } from "../../lib/exceptions/fatal-origin.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Caller } from "../auth/index.ts";
import type { ContentHash, KvReader, WatchHubContract } from "../mvcc/index.ts";
import type { Entry, RawNode } from "../raft/index.ts";
import type { Authorizer, Command, CommitTimeReader, StateMachine } from "../state/index.ts";
import { hashOf, statusReportOf, wallClockOf } from "./leader/peer-rpc.ts";
import { removedError } from "./membership/fatal-errors.ts";
import type { IdentityChecks } from "./membership/identity-checks.ts";
import type { NodeOptions } from "./node-options.ts";
import { type NodeHost, NodeParts } from "./node-parts.ts";
import { createPeerHandler } from "./peer-handler.ts";
import { isPristineRaftState, Startup } from "./startup.ts";
import type { ApplyResults, ClientCall, DiskStall, MemberAdded, NodeStats, ServerNode } from "./types.ts";

/** Interval between scans for proposals that have timed out or were lost. */
const PENDING_SCAN_MS = 250;

/** The methods of the store that run on the stack of a connection. */
const storeReads = ["range", "readTxn", "lastChange", "changeAt", "hashKv"] as const;

/** One member of a cluster. The code of this class runs on a single thread. */
export class MemberNode implements ServerNode {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly name: string;
  readonly watchHub: WatchHubContract;
  readonly quotaBytes: number;
  /**
   * Information about this member's data, which members compare when they connect in order to detect lost or foreign
   * data.
   */
  readonly identityInfo: IdentityChecks;
  quotaRejections = 0;
  /** Called each time that a request does not fit in the storage quota (see `fitsQuota`). */
  onQuotaRejected: () => void = () => {};
  /** Called after applying entries that made the store larger. */
  onGrown: () => void = () => {};
  /** Creates this member's status report. The report includes metrics, which the node does not have itself. */
  createStatusReport: () => Promise<Uint8Array> = async () => new Uint8Array(0);

  readonly #options: Omit<NodeOptions, "recovered">;
  /** Whether the member started with neither log entries nor a snapshot. */
  readonly #isNew: boolean;
  /** Whether the member started from a snapshot. */
  readonly #isRestored: boolean;
  readonly #state: StateMachine;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #host: NodeHost;
  readonly #parts: NodeParts;
  readonly #raw: RawNode;
  readonly #startup: Startup;
  #timers: Timer[] = [];
  #leaderId = 0n;
  #leaderSinceMs = 0;
  #failure: Error | undefined;
  #isStopped = false;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;
  #leaderChanges = 0;
  #defragmentations = 0;

  constructor(given: NodeOptions) {
    // `options` lives as long as the member, so it must not include the megabytes of recovered log entries.
    const { recovered, ...options } = given;
    this.#isRestored = recovered.snapshot !== undefined;
    this.#isNew = !this.#isRestored && recovered.entries.length === 0;
    this.#options = options;
    this.memberId = options.memberId;
    this.clusterId = options.clusterId;
    this.name = options.name;
    this.watchHub = options.watchHub;
    this.quotaBytes = options.quotaBytes;
    this.#state = options.state;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#host = this.#newHost();
    this.#parts = new NodeParts(options, recovered, this.#host);
    this.#raw = this.#parts.raw;
    this.identityInfo = this.#parts.identityInfo;
    this.#startup = new Startup(options, this.#parts, this.#host);
    // A failed assertion means that the stored state is inconsistent, even if it is a connection that finds it.
    const isAssertion = (error: Error): boolean => error instanceof AssertionError;
    stopOnException(this.#state.store, this.#host.fail, isAssertion, storeReads);
    stopOnException(this.#parts.snapshotTransfer, this.#host.fail, isAssertion, ["receive"]);
  }

  #newHost(): NodeHost {
    return {
      propose: (command, caller, call) => this.propose(command, caller, call),
      proposeAsLeader: (command, caller, call) => this.#proposeAsLeader(command, caller, call),
      readBarrier: () => this.readBarrier(),
      isEnded: () => this.#isEnded,
      isSuspended: () => this.#isSuspended,
      fail: (error) => this.fail(error),
      leaderChanged: () => this.#leaderChanged(),
      membersChanged: () => this.#membersChanged(),
      emptyEntryApplied: (entry) => this.#emptyEntryApplied(entry),
      snapshotInstalled: () => this.#snapshotInstalled(),
      storeGrown: () => this.onGrown(),
    };
  }

  get term(): number {
    return this.#raw.term;
  }

  get leaderId(): bigint {
    return this.#raw.leader;
  }

  /** The voters in the current Raft configuration. */
  get voters(): readonly bigint[] {
    return this.#raw.confState.voters;
  }

  get isLearner(): boolean {
    return this.#state.membership.get(this.memberId)?.isLearner ?? false;
  }

  get diskStall(): DiskStall | undefined {
    return this.#parts.diskProgress.stall;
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
    return Math.max(this.chargedBytes / this.quotaBytes, this.#state.leaseBytes / storeBytes);
  }

  /**
   * Number of bytes that count against the storage quota.
   *
   * After a compaction at the current revision, the remaining tombstones (deletion markers) are not counted.
   * They cannot be removed until another write succeeds, so counting them could block writes forever.
   */
  get chargedBytes(): number {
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

  get commitTimes(): CommitTimeReader {
    return this.#state.commitTimes;
  }

  get authorizer(): Authorizer {
    return this.#state.authorizer;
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
    await this.#preferFatalError(this.#startup.publish(clientUrls));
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
    if (this.#isEnded) throw new RequestError("stopped");
    const { bootstrap, heartbeatMs, initialPeers } = this.#options;
    if (bootstrap !== undefined && this.#isNew) this.#raw.bootstrap(bootstrap);
    this.#parts.network.setPeers(initialPeers ?? []);
    if (this.#state.membership.size > 0) this.#membersChanged();
    const suspend = (durationMs: number): void => this.#suspend(durationMs);
    const host = { ...this.#host, suspend, statusReport: () => this.createStatusReport() };
    this.#parts.network.start(createPeerHandler(this.#options, this.#parts, host));
    this.#timers = [
      this.#clock.every(heartbeatMs, () => this.#tick()),
      this.#clock.every(PENDING_SCAN_MS, () => this.#scanPendingProposals()),
    ];
    await this.#startup.catchUp();
  }

  /** Whether this member leads, or has heard from its leader within the election timeout. */
  get hasLeaderContact(): boolean {
    return this.#raw.isInLease;
  }

  /**
   * Whether this member has no snapshot and is still in the Raft term in which it was bootstrapped. Deleting
   * the data directory of such a member loses nothing.
   */
  get isPristine(): boolean {
    return isPristineRaftState(this.#isRestored, this.#raw.term);
  }

  /**
   * Transfers leadership if this member leads and another voter is connected. Call this before stopping. Never rejects.
   */
  async resign(timeoutMs: number): Promise<void> {
    if (this.#isEnded) return;
    try {
      await this.#parts.leaderOperations.transferAway(timeoutMs);
    } catch (error) {
      this.#log.warn("failed to transfer leadership", { error });
    }
  }

  /** Resolves once all pending proposals have completed and their responses are produced, or after `msMax`. */
  async drainProposals(msMax: number): Promise<void> {
    await this.#parts.proposals.drain(msMax);
    await yieldToEventLoop(this.#clock);
  }

  /**
   * Stops the member. Pending and future proposals and linearizable reads are rejected with `stopped`. The
   * caller must close the WAL afterwards.
   */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
    this.#parts.fastElection?.stop();
    this.#parts.leaderOperations.leases.stop();
    this.#parts.reads.stop();
    this.#parts.proposals.rejectAll(new RequestError("stopped"));
    this.#parts.raftLoop.stop();
    this.#parts.applier.stop();
    await this.#parts.raftLoop.settled();
    await this.#parts.snapshotter.stop();
  }

  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    return this.#parts.proposer.propose(command, false, caller, call) as Promise<ApplyResults[K]>;
  }

  submitCommand<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Pending<ApplyResults[K]> {
    return this.#parts.proposer.submitCommand(command, false, caller, call) as Pending<ApplyResults[K]>;
  }

  readBarrier(): Promise<void> {
    return this.#isSuspended
      ? Promise.reject(new RequestError("noLeader"))
      : this.#parts.reads.waitForReadIndex();
  }

  fitsQuota(costBytes: number): boolean {
    if (costBytes === 0 || this.quotaBytes === Number.POSITIVE_INFINITY) return true;
    const isAdmitted = this.chargedBytes + costBytes < this.quotaBytes && this.quotaUsedRatio < 1;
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

  /** Returns whether the id belongs to a removed member. */
  isRemoved(id: bigint): boolean {
    return this.#state.membership.isRemoved(id);
  }

  /** Proposes a newer cluster version if this member leads and all members support it. */
  raiseClusterVersion(): void {
    this.#parts.versionUpgrade.proposeIfSupported();
  }

  memberAdd(peerUrls: readonly string[], isLearner: boolean, call?: ClientCall): Promise<MemberAdded> {
    return this.#parts.leaderOperations.add(peerUrls, isLearner, call);
  }

  memberRemove(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#parts.leaderOperations.remove(id, call);
  }

  memberUpdate(id: bigint, peerUrls: readonly string[], call?: ClientCall): Promise<Member[]> {
    return this.#parts.leaderOperations.update(id, peerUrls, call);
  }

  memberPromote(id: bigint, call?: ClientCall): Promise<Member[]> {
    return this.#parts.leaderOperations.promote(id, call);
  }

  moveLeader(target: bigint): Promise<void> {
    return this.#parts.leaderOperations.moveTo(target);
  }

  leaseGrant(id: bigint, ttl: number, caller?: Caller, call?: ClientCall): Promise<LeaseGrantResponse> {
    return this.#parts.leaderOperations.leases.grant(id, ttl, caller, call);
  }

  leaseRenew(id: bigint): Promise<number> {
    return this.#parts.leaderOperations.renewLease(id);
  }

  leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    return this.#parts.leaderOperations.leaseTimeToLive(id, keys);
  }

  leases(): Promise<bigint[]> {
    return this.#parts.leaderOperations.leases.leases();
  }

  /** Moves lease time forward on the leader, for tests (see `LeaseManager.skipTime`). */
  skipLeaseTime(durationMs: number): Promise<void> {
    return this.#parts.leaderOperations.leases.skipTime(durationMs);
  }

  get leaseCount(): number {
    return this.#state.lessor.size;
  }

  /**
   * Fetches another member's HashKV result, computed after it has applied everything that is committed now.
   * Rejects if that member returns an error, or if the call fails or times out.
   */
  hashOf(member: bigint, revision: number, timeoutMs: number): Promise<ContentHash> {
    return hashOf(this.#parts.network, member, revision, timeoutMs);
  }

  statusReportOf(member: bigint, timeoutMs: number): Promise<Uint8Array> {
    return member === this.memberId
      ? this.createStatusReport()
      : statusReportOf(this.#parts.network, member, timeoutMs);
  }

  wallMsOf(member: bigint, timeoutMs: number): Promise<number> {
    return wallClockOf(this.#parts.network, member, timeoutMs);
  }

  isConnectedTo(peer: bigint): boolean {
    return this.#parts.network.connectedSinceMs(peer) !== undefined;
  }

  compactionFinished(): Promise<void> {
    return this.#state.store.compactionFinished();
  }

  openView() {
    return { metadata: this.#state.position, state: this.#state.openView() };
  }

  /**
   * Waits for a running compaction, then defragments the disk engine. With the memory engine, it only waits
   * for the compaction.
   */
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
      proposalsPending: this.#parts.proposals.pending,
      proposalsFailed: this.#parts.proposals.failedTotal,
      readIndexesFailed: this.#parts.reads.failedTotal,
      readIndexesSlow: this.#parts.reads.slowTotal,
      leaderChanges: this.#leaderChanges,
      slowApplies: this.#parts.applier.slowTotal,
      leasesGranted: this.#parts.leasesGrantedTotal,
      leasesRenewed: this.#parts.leaderOperations.leases.renewedTotal,
      leasesRevoked: this.#parts.leasesRevokedTotal,
      leasesExpired: this.#parts.leaderOperations.leases.expiredTotal,
      learnersPromoted: this.#parts.leaderOperations.promotedTotal,
      isDefragmenting: this.#defragmentations > 0,
      isInstallingSnapshot: this.#parts.raftLoop.isInstalling,
    };
  }

  /**
   * Stops the member after a fatal error. Rejects the pending proposals and linearizable reads, and calls
   * `onFatal` once.
   */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#parts.raftLoop.stop();
    this.#parts.applier.stop();
    this.#parts.proposals.rejectAll(new RequestError("stopped"));
    this.#parts.reads.stop();
    this.#options.onFatal(error);
  }

  get #isEnded(): boolean {
    return this.#isStopped || this.#failure !== undefined;
  }

  get #isSuspended(): boolean {
    return this.#clock.nowMs() < this.#suspendedUntilMs;
  }

  /**
   * Makes this member reject proposals and linearizable reads for the given time, or until it restarts. It is
   * called as a precaution when an unknown peer reports that this member's data is outdated.
   */
  #suspend(durationMs: number): void {
    if (!this.#isSuspended) {
      this.#log.error(
        "rejecting requests because this member's data may be outdated: an unknown peer reports cluster members that are missing from this member's Raft log. " +
          "If the data directory was lost or rolled back, stop this member and replace it. Otherwise stop or block that peer",
      );
    }
    this.#suspendedUntilMs = this.#clock.nowMs() + durationMs;
  }

  #proposeAsLeader<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    return this.#parts.proposer.propose(command, true, caller, call) as Promise<ApplyResults[K]>;
  }

  #tick(): void {
    this.#parts.raftLoop.tick();
    this.#parts.noQuorumWarning.tick();
    this.#parts.leaderOperations.tick();
    this.#parts.commitTimeProposer.tick();
    if (this.#parts.proposals.hasQueued) this.#parts.raftLoop.wake();
    if (this.#isEnded) return;
    this.#parts.diskProgress.tick();
    this.#parts.diskFailover.tick();
  }

  /**
   * Fails the proposals that have timed out. On a follower, also queues for re-proposal those that may never
   * have reached the leader.
   */
  #scanPendingProposals(): void {
    this.#parts.proposals.expire((sinceMs) => this.#timeoutReason(sinceMs));
    if (this.#raw.leader === 0n || this.#raw.isLeader) return;
    this.#parts.proposals.requeueLost(this.#raw.term);
    if (this.#parts.proposals.hasQueued) this.#parts.raftLoop.wake();
  }

  /**
   * Called when an empty log entry is applied, normally the one that a new Raft leader appends at the start
   * of its term. Entries of earlier terms are ignored. If this member is the leader, it becomes responsible
   * for expiring leases. In any role, the member resends its pending proposals from earlier terms if that is
   * safe.
   */
  #emptyEntryApplied(entry: Entry): void {
    if (entry.term !== this.#raw.term) return;
    if (this.#raw.isLeader) this.#parts.leaderOperations.leases.promote(entry.term);
    this.#requeueFromEarlierTerms();
  }

  #requeueFromEarlierTerms(): void {
    this.#parts.proposals.requeueFromEarlierTerms(this.#raw.term);
    if (this.#parts.proposals.hasQueued) this.#parts.raftLoop.wake();
  }

  #membersChanged(): void {
    const members = this.#state.membership.list();
    this.#parts.network.setPeers(members.filter(({ id }) => id !== this.memberId));
    if (this.#state.membership.isRemoved(this.memberId)) {
      // Delay the exit. This member may have been the leader, and the others must learn that the change is committed.
      this.#clock.after(this.#options.electionMs, () => this.#removed());
    }
  }

  #removed(): void {
    if (!this.#isEnded) this.fail(removedError());
  }

  #snapshotInstalled(): void {
    this.#options.durable?.scheduleWrite();
    this.#membersChanged();
    this.#options.onRestored();
    this.#parts.reads.completeRoundIfApplied();
    // A snapshot of the current term contains the first entry of that term (see #emptyEntryApplied).
    if (this.#state.position.term === this.#raw.term) this.#requeueFromEarlierTerms();
  }

  #leaderChanged(): void {
    // Lease deadlines that were kept in memory are void even if this member wins the next election.
    if (!this.#raw.isLeader) this.#parts.leaderOperations.leases.demote();
    if (this.#raw.leader === this.#leaderId) return;
    this.#leaderId = this.#raw.leader;
    if (this.#leaderId === 0n) this.#log.info("lost the leader");
    else {
      this.#leaderChanges++;
      this.#leaderSinceMs = this.#clock.nowMs();
      this.#log.info("leader elected", { name: this.#nameOf(this.#leaderId), term: this.#raw.term });
    }
    this.#parts.reads.leaderChanged();
    this.#parts.leaderOperations.leaderChanged();
  }

  /** Returns a member's name, or its id if it has not published a name yet. */
  #nameOf(id: bigint): string {
    if (id === this.memberId) return this.#options.name;
    return this.#state.membership.get(id)?.name || id.toString(16);
  }

  /**
   * Chooses the error for a proposal that was made at `sinceMs` and has timed out. Like etcd, it distinguishes a leader
   * failure, a lost connection and a plain timeout.
   */
  #timeoutReason(sinceMs: number): ErrorName {
    const lostMs = this.#leaderSinceMs - 2 * this.#options.electionMs;
    if (this.#leaderChanges > 1 && sinceMs > lostMs && sinceMs < this.#leaderSinceMs)
      return "timeoutLeaderFailed";
    const leader = this.#raw.leader;
    if (leader === 0n) return "timeoutConnectionLost";
    if (leader === this.memberId) return "timeout";
    const connectedMs = this.#parts.network.connectedSinceMs(leader);
    return connectedMs === undefined || connectedMs > sinceMs ? "timeoutConnectionLost" : "timeout";
  }
}
