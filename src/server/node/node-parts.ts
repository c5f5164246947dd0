/**
 * The wiring of a running member. Read this file to see how Raft, the log, the state machine and the peer
 * transport work together.
 */

import { andThen, type MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Clock } from "../../lib/clock.ts";
import { stopOnException } from "../../lib/exceptions/fatal-origin.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { type Entry, entryType, type HardState, MemoryLog, RawNode, type Snapshot } from "../raft/index.ts";
import type { CommandId, StateExtent, StateMachine } from "../state/index.ts";
import { Applier } from "./applier.ts";
import { DiskFailover } from "./disk/disk-failover.ts";
import { DiskProgress } from "./disk/disk-progress.ts";
import type { DurableState } from "./durable-state.ts";
import { CommitTimeProposer } from "./leader/commit-time-proposer.ts";
import { FastElection } from "./leader/fast-election.ts";
import { LeaderOperations } from "./leader/leader-operations.ts";
import { NoQuorumWarning } from "./leader/no-quorum-warning.ts";
import { isDiskFastOn, wallClockOf } from "./leader/peer-rpc.ts";
import { ClusterVersionUpgrade } from "./membership/cluster-version-upgrade.ts";
import { IdentityChecks } from "./membership/identity-checks.ts";
import type { NodeOptions } from "./node-options.ts";
import { noPeers, type PeerNetwork } from "./peer-network.ts";
import { ForwardedProposals, INCARNATION_JUMP_MAX } from "./proposals/forwarded-proposals.ts";
import { incarnationIdAt } from "./proposals/incarnation-id.ts";
import { PendingProposals } from "./proposals/pending-proposals.ts";
import { Proposer } from "./proposals/proposer.ts";
import { RaftLoop } from "./raft-loop.ts";
import { decodeOwnReads, encodeReadContext } from "./read-context.ts";
import { ReadIndexQueue } from "./read-index.ts";
import { SnapshotTransfer } from "./snapshots/snapshot-transfer.ts";
import { type SnapshotStore, Snapshotter } from "./snapshots/snapshotter.ts";
import { assertReceivable, waitForCapacity } from "./store-capacity.ts";
import type { ServerNode } from "./types.ts";

const APPLY_BYTES_MAX = 1_048_576;
const APPEND_BYTES_MAX = 1_048_576;
const INFLIGHT_BYTES_MAX = 64 * 1_048_576;

/**
 * The callbacks from a member's components into `MemberNode`. None is called while the components are being
 * constructed.
 */
export interface NodeHost extends Pick<ServerNode, "propose" | "readBarrier"> {
  /**
   * Proposes a command like `propose`, but rejects with `notLeader` instead of forwarding it to another
   * member.
   */
  readonly proposeAsLeader: ServerNode["propose"];
  /** Returns whether the member has stopped or failed. */
  isEnded(): boolean;
  isSuspended(): boolean;
  fail(error: Error): void;
  leaderChanged(): void;
  membersChanged(): void;
  emptyEntryApplied(entry: Entry): void;
  snapshotInstalled(): void;
  storeGrown(): void;
}

/**
 * Creates the components of a member and connects them to each other.
 *
 * The components mostly call each other through callbacks that this file defines. To follow a call such as
 * `sink.applyCommitted` or `sink.resolve` to its target, search for its name here.
 */
export class NodeParts {
  readonly network: PeerNetwork;
  readonly electionTicks: number;
  /**
   * Timeout for Raft proposals, linearizable reads and requests that only the leader can execute, in
   * milliseconds.
   */
  readonly timeoutMs: number;
  readonly identityInfo: IdentityChecks;
  readonly raw: RawNode;
  readonly raftLoop: RaftLoop;
  readonly diskProgress: DiskProgress;
  readonly diskFailover: DiskFailover;
  readonly applier: Applier;
  readonly proposals: PendingProposals;
  readonly proposer: Proposer;
  readonly commitTimeProposer: CommitTimeProposer;
  readonly forwarded: ForwardedProposals;
  readonly reads: ReadIndexQueue;
  readonly leaderOperations: LeaderOperations;
  /**
   * Starts an early election when the leader's process appears to have exited. Undefined if pre-vote is
   * disabled, because a false alarm would then depose a healthy leader.
   */
  readonly fastElection: FastElection | undefined;
  readonly noQuorumWarning: NoQuorumWarning;
  readonly versionUpgrade: ClusterVersionUpgrade;
  readonly snapshotter: Snapshotter;
  readonly snapshotTransfer: SnapshotTransfer;
  leasesGrantedTotal = 0;
  leasesRevokedTotal = 0;

  readonly #options: Omit<NodeOptions, "recovered">;
  readonly #host: NodeHost;
  readonly #memberId: bigint;
  readonly #state: StateMachine;
  readonly #clock: Clock;
  readonly #log: Logger;
  /**
   * Random number that distinguishes this process's ReadIndex requests from those that the member sent before
   * a restart.
   */
  readonly #readNonce: number;

  /**
   * Creates the member's components. The argument `recovered` holds the Raft log that was read at startup. Do
   * not capture it in a closure, because that would keep megabytes of entries in memory.
   */
  constructor(options: Omit<NodeOptions, "recovered">, recovered: NodeOptions["recovered"], host: NodeHost) {
    const { memberId, clock, log, state } = options;
    this.#options = options;
    this.#host = host;
    this.#memberId = memberId;
    this.#state = state;
    this.#clock = clock;
    this.#log = log;
    this.network = options.network ?? noPeers;
    this.#readNonce = options.prng.below(0x1_0000_0000);
    this.timeoutMs = 5_000 + 2 * options.electionMs;
    this.electionTicks = Math.max(2, Math.floor(options.electionMs / options.heartbeatMs));

    const stable = new MemoryLog(() => this.#currentSnapshot());
    if (recovered.snapshot !== undefined) stable.reset(recovered.snapshot.index, recovered.snapshot.term);
    stable.append(recovered.entries);
    const isConnected = (peer: bigint): boolean => this.network.connectedSinceMs(peer) !== undefined;
    this.identityInfo = new IdentityChecks({ memberId, state, log: stable, recovered });
    this.raw = this.#newRaft(stable, recovered.hardState);
    this.proposals = new PendingProposals(clock, {
      timeoutMs: this.timeoutMs,
      retryAfterMs: options.electionMs / 2,
      countMax: limits.proposalsInFlightMax,
      sizeBytesMax: options.memory?.proposalBytes ?? limits.proposalBytesInFlightMax,
    });
    const earlier = { memberId, applied: state.incarnationOf(memberId), entries: recovered.entries };
    const incarnation = { proposer: memberId, incarnationId: incarnationIdAt(clock.wallMs(), earlier) };
    this.proposer = this.#newProposer(incarnation);
    this.commitTimeProposer = this.#newCommitTimeProposer();
    this.forwarded = this.#newForwarded();
    this.applier = this.#newApplier(incarnation);
    this.reads = this.#newReads();
    this.leaderOperations = this.#newLeaderOperations();
    if (options.isPreVote) this.fastElection = this.#newFastElection();
    this.noQuorumWarning = new NoQuorumWarning({
      memberId,
      clock,
      log,
      isConnected,
      members: () => state.membership.list(),
      hasLeader: () => this.raw.leader !== 0n,
    });
    this.versionUpgrade = new ClusterVersionUpgrade({
      memberId,
      raw: this.raw,
      state,
      versionKnown: (member) => this.network.versionKnown(member),
      propose: (version) => this.#host.proposeAsLeader({ kind: "clusterVersion", version }),
    });
    this.snapshotter = this.#newSnapshotter();
    this.snapshotTransfer = this.#newSnapshotTransfer();
    this.raftLoop = this.#newRaftLoop(stable, recovered);
    const { heartbeatMs, electionMs } = options;
    this.diskProgress = new DiskProgress({
      raftLoop: this.raftLoop,
      activity: options.diskActivity,
      appliedIndex: () => state.appliedIndex,
      log,
      heartbeatMs,
      electionMs,
    });
    this.diskFailover = new DiskFailover({
      memberId,
      raw: this.raw,
      progress: this.diskProgress,
      log,
      heartbeatMs,
      electionMs,
      ask: (peer, question, timeoutMs) => isDiskFastOn(this.network, peer, question, timeoutMs),
      transferTo: (peer) => this.leaderOperations.moveTo(peer),
    });
  }

  #newRaft(stableLog: MemoryLog, hardState: HardState): RawNode {
    const { log, raftLog = log, prng, isPreVote } = this.#options;
    const { index: appliedIndex, confState } = this.#state.position;
    const raw = new RawNode({
      id: this.#memberId,
      electionTicks: this.electionTicks,
      stableLog,
      // The disk engine may have applied entries beyond the last commit index that reached the WAL.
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
    // Proposals and peers call Raft from the stack of a connection, where an exception would only close it.
    return stopOnException(
      raw,
      (error) => this.#host.fail(error),
      () => true,
    );
  }

  #newProposer(incarnation: Omit<CommandId, "sequence">): Proposer {
    return new Proposer({
      raw: this.raw,
      proposals: this.proposals,
      incarnation,
      requestSizeBytesMax: this.#options.requestSizeBytesMax,
      appliedIndex: () => this.#state.appliedIndex,
      lastAppliedSequence: (current) => this.#state.lastSequenceOf(current),
      isAuthenticated: () => this.#state.authorizer.users.isEnabled,
      beforeWrite: () => this.commitTimeProposer.beforeWrite(),
      wake: () => this.raftLoop.wake(),
      isEnded: () => this.#host.isEnded(),
      isSuspended: () => this.#host.isSuspended(),
    });
  }

  #newCommitTimeProposer(): CommitTimeProposer {
    return new CommitTimeProposer({
      memberId: this.#memberId,
      clock: this.#clock,
      raw: this.raw,
      state: this.#state,
      wallClockOf: (peer, timeoutMs) => wallClockOf(this.network, peer, timeoutMs),
      wake: () => this.raftLoop.wake(),
    });
  }

  #newForwarded(): ForwardedProposals {
    return new ForwardedProposals({
      memberId: this.#memberId,
      clock: this.#clock,
      log: this.#log,
      isLeader: () => this.raw.isLeader,
      isMember: (id) => this.#state.membership.get(id) !== undefined,
      incarnationOf: (member) => this.#state.incarnationOf(member),
      isPending: (id) => this.proposer.isPending(id),
    });
  }

  #newApplier(incarnation: Omit<CommandId, "sequence">): Applier {
    const { observer, slowApplyMs } = this.#options;
    return new Applier({
      state: this.#state,
      clock: this.#clock,
      log: this.#log,
      incarnation,
      slowMs: slowApplyMs,
      observer,
      sink: {
        matches: (sequence, data) => this.proposals.matches(sequence, data),
        cachedCommand: (sequence) => this.proposals.cachedCommand(sequence),
        takeForwardedCommand: (data) => this.forwarded.take(data),
        resolve: (sequence, result) => this.proposals.resolve(sequence, result),
        reject: (sequence, error) => this.proposals.reject(sequence, error),
        confChange: (change) => this.raw.applyConfChange(change),
        membersChanged: () => this.#host.membersChanged(),
        emptyEntry: (entry) => this.#host.emptyEntryApplied(entry),
        leaseGranted: (ttlSeconds) => {
          this.leasesGrantedTotal++;
          observer?.leaseGranted(ttlSeconds);
        },
        leaseRevoked: (id) => {
          this.leasesRevokedTotal++;
          this.leaderOperations.leases.revokeApplied(id);
        },
        outdated: () => this.#beginIncarnation(),
        onBatchApplied: () => this.#batchApplied(),
      },
    });
  }

  #newReads(): ReadIndexQueue {
    return new ReadIndexQueue({
      clock: this.#clock,
      requestReadIndex: (context) => this.raw.readIndex(encodeReadContext(this.#readNonce, context)),
      appliedIndex: () => this.#state.appliedIndex,
      wake: () => this.raftLoop.wake(),
      timeoutMs: this.timeoutMs,
    });
  }

  #newLeaderOperations(): LeaderOperations {
    const { reconfiguration, newMemberId, heartbeatMs, requestSizeBytesMax } = this.#options;
    return new LeaderOperations({
      memberId: this.#memberId,
      state: this.#state,
      clock: this.#clock,
      log: this.#log,
      raw: this.raw,
      network: this.network,
      proposer: this.proposer,
      reconfiguration,
      newMemberId,
      heartbeatMs,
      requestSizeBytesMax,
      electionTicks: this.electionTicks,
      timeoutMs: this.timeoutMs,
      propose: (command, caller, call) => this.#host.propose(command, caller, call),
      proposeAsLeader: (command, caller, call) => this.#host.proposeAsLeader(command, caller, call),
      readBarrier: () => this.#host.readBarrier(),
      wake: () => this.raftLoop.wake(),
      isEnded: () => this.#host.isEnded(),
      isDiskBlocked: () => this.diskProgress.isBlocked,
      beforeRenewal: this.#options.beforeRenewal,
    });
  }

  #newFastElection(): FastElection {
    return new FastElection({
      memberId: this.#memberId,
      raw: this.raw,
      clock: this.#clock,
      wake: () => this.raftLoop.wake(),
      slotMs: this.#options.heartbeatMs,
    });
  }

  get #appliedLogBytesMax(): number {
    return this.#options.appliedLogBytesMax ?? limits.appliedLogBytesMax;
  }

  /**
   * Creates the snapshotter. With the disk engine, a snapshot syncs the engine instead of writing a snapshot
   * file.
   */
  #newSnapshotter(): Snapshotter {
    const { durable, snapshots, wal, snapshotEntriesMin, snapshotLogBytesMin, observer, memory } =
      this.#options;
    return new Snapshotter({
      clock: this.#clock,
      log: this.#log,
      wal,
      appliedLogBytesMax: this.#appliedLogBytesMax,
      store: durable === undefined ? snapshots : syncedStore(durable, snapshots),
      entriesMin: snapshotEntriesMin,
      logBytesMin: snapshotLogBytesMin,
      logBytesMax: memory === undefined ? undefined : memory.storeBytes / 2,
      open: (earlier) => (durable === undefined ? this.#openState(earlier) : this.#positionOnly()),
      onSaved: (durationMs) => observer?.snapshotSaved(durationMs),
      onFailure: (error) => this.#host.fail(error),
    });
  }

  #newSnapshotTransfer(): SnapshotTransfer {
    const { snapshots, wal, durable, memory } = this.#options;
    return new SnapshotTransfer({
      log: this.#log,
      network: this.network,
      state: this.#state,
      store: snapshots,
      wal,
      snapshotter: this.snapshotter,
      open: () => this.#openState(),
      committed: () => this.raw.committed,
      term: () => this.raw.term,
      validateMessage: (message) => this.raw.validateMessage(message),
      step: (message) => this.raftLoop.receive([message]),
      onRestored: () => this.#host.snapshotInstalled(),
      sync: () => durable?.sync() ?? Promise.resolve(),
      checkSize: (sizeBytes) => {
        if (memory !== undefined && durable === undefined) assertReceivable(sizeBytes, memory);
      },
    });
  }

  #newRaftLoop(stable: MemoryLog, { hardState, entries }: NodeOptions["recovered"]): RaftLoop {
    const { wal, catchUpEntries, beforeApply, beforeReady, memory, durable } = this.#options;
    const applyNow = (committed: readonly Entry[]): MaybePromise<void> => {
      const bytesBefore = this.#state.sizeBytes;
      return andThen(this.applier.applyEntries(committed), () => {
        this.reads.completeRoundIfApplied();
        this.snapshotter.onEntriesApplied(committed);
        this.commitTimeProposer.afterApply();
        if (this.#state.sizeBytes > bytesBefore) this.#host.storeGrown();
      });
    };
    const apply = (committed: readonly Entry[]): MaybePromise<void> =>
      memory === undefined || durable !== undefined
        ? applyNow(committed)
        : andThen(waitForCapacity(this.#state, memory), () =>
            this.#host.isEnded() ? undefined : applyNow(committed),
          );
    return new RaftLoop({
      raw: this.raw,
      stable,
      writer: wal,
      clock: this.#clock,
      memberId: this.#memberId,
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
        readIndexConfirmed: (states) =>
          this.reads.onReadIndexConfirmed(decodeOwnReads(this.#readNonce, states)),
        leaderChanged: () => this.#host.leaderChanged(),
        beforeCycle: () => this.#beforeCycle(),
        beforeReady,
        beforeForwarded: () => this.commitTimeProposer.beforeWrite(),
        send: (messages) => this.network.send(messages),
        sendSnapshot: (message) => this.snapshotTransfer.send(message),
        install: (metadata) => this.snapshotTransfer.install(metadata),
      },
      onFailure: (error) => this.#host.fail(error),
    });
  }

  #beforeCycle(): void {
    this.proposer.proposeQueued();
    this.reads.startNextRound();
  }

  /**
   * Asks the disk engine to persist the changes that were just applied, and completes the linearizable reads
   * that waited for them.
   */
  #batchApplied(): void {
    this.#options.durable?.scheduleWrite();
    this.reads.completeRoundIfApplied();
  }

  /**
   * Gives this process a higher id with which to tag its proposals, after the state machine has skipped one of them
   * as outdated.
   *
   * The id must increase at every restart. It is normally the process's start time, so it can be too low if the
   * system clock was set back. A random offset keeps the next restart from picking the same id.
   */
  #beginIncarnation(): void {
    const incarnationId =
      this.#state.incarnationOf(this.#memberId) + 1 + this.#options.prng.below(INCARNATION_JUMP_MAX);
    const incarnation = { proposer: this.#memberId, incarnationId };
    this.applier.beginIncarnation(incarnation);
    this.proposer.beginIncarnation(incarnation);
  }

  #openState(earlier?: StateExtent) {
    return { metadata: this.#state.position, state: this.#state.openSnapshot(earlier) };
  }

  /**
   * Returns a Raft snapshot that has an index and a term but no data. It is used with the RocksDB storage
   * engine, which already keeps the data on disk.
   */
  #positionOnly() {
    return { metadata: this.#state.position, state: { chunks: [], close: () => {} } };
  }

  /**
   * Returns a Raft snapshot with only metadata, for a follower that is far behind. The snapshot's data is
   * transferred separately.
   */
  #currentSnapshot(): Snapshot {
    return { metadata: this.#state.position, data: new Uint8Array(0) };
  }
}

/** Returns the snapshot store for the disk engine. Writing a snapshot only makes the engine's state durable. */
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
