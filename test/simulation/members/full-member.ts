/**
 * Assembles a complete production member (storage, Raft, state machine, leases and watches) on a simulated
 * disk, network and clock. Wrappers around its log and state report everything it does to the invariant
 * checks.
 */

import { UsageError } from "../../../src/lib/errors.ts";
import type { LogFields, Logger } from "../../../src/lib/logger.ts";
import type { ClusterStart } from "../../../src/server/bootstrap/cluster-bootstrap.ts";
import { assertOwnDataDir } from "../../../src/server/bootstrap/data-dir-checks.ts";
import { assertForceable, forceNewCluster } from "../../../src/server/bootstrap/force-new-cluster.ts";
import {
  type MemberState,
  type MemberStorage,
  openMemberStorage,
} from "../../../src/server/bootstrap/open-storage.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import { Lessor } from "../../../src/server/lease/index.ts";
import { Store } from "../../../src/server/mvcc/index.ts";
import {
  ClusterVersionMonitor,
  CorruptionCheck,
  DurableState,
  type IdentityInfo,
  type MemberNode,
  type NodeSettings,
  type RecoveredState,
  unknownIdentityInfo,
} from "../../../src/server/node/index.ts";
import type { ClusterMembers } from "../../../src/server/peer/index.ts";
import {
  clusterVersionKnown,
  recoverMembership,
  type StateMachine,
} from "../../../src/server/state/index.ts";
import {
  type DiskDatabase,
  DiskEngine,
  type KeyPage,
  type MemberIdentity,
  MemoryEngine,
  type VersionedRecord,
} from "../../../src/server/storage/index.ts";
import { pathsIn } from "../../../src/server/storage/member-paths.ts";
import { WatchHub, watchCatchUpLimits } from "../../../src/server/watch/index.ts";
import type { SimFs } from "../environment/disk.ts";
import type { SimDiskDatabase } from "../environment/disk-database.ts";
import type { SimNetwork } from "../environment/network.ts";
import type { SimProcess } from "../environment/process.ts";
import { CLUSTER_ID, type FoundingMembers, idAt } from "../flags.ts";
import { type CheckedChanges, checkChangeQuery } from "../invariants/change-queries.ts";
import { EventLoopMeter } from "../invariants/event-loop-meter.ts";
import { GoldenHistory } from "../invariants/golden-history.ts";
import { RaftInvariants, type Voters } from "../invariants/raft-invariants.ts";
import type { ViolationRecorder } from "../invariants/violation.ts";
import type { Random } from "../random.ts";
import type { SimulationSettings } from "../settings.ts";
import { ClientConnections } from "../workload/client-connections.ts";
import { ObservedLog, ObservedState, type Observers } from "./observers.ts";
import type { ClientSide, Seams } from "./seams.ts";
import { createSimNode, inMemory } from "./state-member.ts";

/** Cache size of the disk engine. It is small so that most reads go to the database. */
const DISK_CACHE_BYTES = 4_096;

/** Follows a start with --force-new-cluster, and supplies the checks for the timeline that it begins. */
export interface ForcedStart {
  /** Called before the recovery changes anything, with the revision of the state that was found on disk. */
  accepted(revision: number): GoldenHistory;
  /** Called with the log that the recovery has written. */
  written(log: RecoveredState): RaftInvariants;
  /** Called if the member rejects the flag. */
  rejected(): void;
}

export interface FullMemberOptions {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly fs: SimFs;
  /** The database of the disk engine, or undefined for the memory engine. */
  readonly database: SimDiskDatabase | undefined;
  readonly random: Random;
  readonly log: Logger;
  readonly network: SimNetwork;
  readonly settings: SimulationSettings;
  readonly seams: Seams;
  readonly invariants: RaftInvariants;
  readonly golden: GoldenHistory;
  readonly violationRecorder: ViolationRecorder;
  readonly flags: InitialMembers;
  readonly foundingMembers: FoundingMembers;
  /** Set if the member starts with --force-new-cluster. */
  readonly forced: ForcedStart | undefined;
  /**
   * Called when the member has accepted its data directory and is about to contact its peers. May throw to
   * prevent the start.
   */
  readonly onOpened: (identity: MemberIdentity) => void;
  /** The newest cluster version that its build supports. An older build never raises the version or meets a newer one. */
  readonly versionKnown: number;
  readonly nowMs: () => number;
  readonly onFatal: (error: Error) => void;
}

/** Timeout per URL when a starting member queries the membership or checks for a running copy of itself. */
const QUERY_TIMEOUT_MS = 1_000;
const DATA_DIR = "/data";
/**
 * Keys per time slice of a read when the greedy client is enabled. It is low so that many reads span several
 * slices.
 */
const KEYS_PER_SLICE = 2;
/**
 * Maximum number of bytes that a change of any size may load at a time: one page, plus the value that
 * overflows it.
 */
const PAGE_BYTES_MAX = 2_700_000;
const KEYS_PER_PAGE = 8;
const APPLIED_LOG_BYTES_MAX = 4_000_000;
/** Allowance for log growth while a snapshot is being written to a slow disk, in bytes. */
const LATE_LOG_BYTES_MAX = 20_000_000;
/**
 * Maximum number of keys that a transaction may examine. Any value works if all members share it, so it is
 * far lower than in the server.
 */
export const TXN_KEYS_MAX = 1_000;

/** One incarnation of a production member, instrumented for the invariant checks. */
export class FullMember {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly fs: SimFs;
  readonly database: SimDiskDatabase | undefined;
  readonly connections: ClientConnections;
  readonly eventLoop: EventLoopMeter;
  readonly #options: FullMemberOptions;
  #running:
    | {
        readonly node: MemberNode;
        readonly client: ClientSide;
        readonly state: StateMachine;
        readonly storage: MemberStorage;
        readonly versions: ClusterVersionMonitor;
        readonly comparison: CorruptionCheck;
      }
    | undefined;
  #observed: ObservedState | undefined;
  #observers: Observers;
  /**
   * Records of the revision being written. They are collected here because the store's listeners receive no
   * record list for a large change.
   */
  #appended: VersionedRecord[] = [];
  #isServing = false;
  /** Number of times that a snapshot has replaced the member's state. */
  restores = 0;
  #isStopping = false;
  /** Called when a compaction starts removing a batch of records from the disk. */
  onCompactionBatch: () => void = () => {};
  /** Callbacks of pending client calls, invoked when the process is killed. */
  readonly waiting = new Set<() => void>();

  constructor(options: FullMemberOptions) {
    this.#options = options;
    this.#observers = options;
    this.id = options.id;
    this.process = options.process;
    this.fs = options.fs;
    this.database = options.database;
    this.connections = new ClientConnections(options.fs, options.process.clock, options.log);
    this.eventLoop = new EventLoopMeter(this.#deletesPerSliceMax, options.violationRecorder);
  }

  get #hasGreedyClient(): boolean {
    return this.#options.settings.faults.includes("greedy client");
  }

  get #deletesPerSliceMax(): number {
    return this.database !== undefined && this.#hasGreedyClient ? KEYS_PER_PAGE : 1;
  }

  /**
   * Keys that a read processes per time slice. Undefined selects the default, which exceeds the number of
   * keys in a simulation.
   */
  get keysPerStep(): number | undefined {
    return this.database === undefined && this.#hasGreedyClient ? KEYS_PER_SLICE : undefined;
  }

  /** The member's node, or undefined until its data directory is loaded. */
  get node(): MemberNode | undefined {
    return this.#running?.node;
  }

  get state(): StateMachine | undefined {
    return this.#running?.state;
  }

  /** The API for clients, or undefined while the member is catching up or down. */
  get client(): ClientSide | undefined {
    return this.#isServing && !this.process.isKilled ? this.#running?.client : undefined;
  }

  /**
   * Starts the member and resolves once it serves clients, which requires a quorum. Rejects with `UsageError`
   * in the same cases as the server.
   */
  async start(): Promise<void> {
    const { id, process, fs, random, log, settings, seams, flags, foundingMembers } = this.#options;
    const { clock } = process;
    let node: MemberNode | undefined;
    let begin: ClusterStart | undefined;
    const decide = (): Promise<ClusterStart> => foundingMembers.decide(flags, this.#fetchMembers);
    const onFailure = (failure: Error): void =>
      node === undefined ? this.#options.onFatal(failure) : node.fail(failure);
    const storage = await openMemberStorage({
      fs: seams.fs?.(fs) ?? fs,
      path: DATA_DIR,
      identify: async () => {
        begin = await decide();
        return begin.identity;
      },
      engine: this.database === undefined ? "memory" : "rocksdb",
      openState: (path, _engine, activity) =>
        this.#openState(this.database && activity.watchDatabase(this.database, path), onFailure),
      clock,
      log,
      segmentBytes: settings.segmentBytes,
      changeLog: defaultConfig().changeLog,
      onFailure,
    });
    const { opened, identity } = storage;
    // A member of a different cluster must not be checked against this cluster's history.
    if (identity.clusterId !== CLUSTER_ID) this.#observers = this.#ofOtherCluster();
    const state = storage.state as ObservedState;
    state.observers = this.#observers;
    const { store } = state;
    let found: RecoveredState = {
      hardState: opened.hardState,
      entries: opened.entries,
      snapshot: opened.snapshotRecord,
    };
    // As in the server, the bootstrap flags apply as long as the log is empty.
    const isEmpty = found.snapshot === undefined && found.entries.length === 0;
    if (isEmpty) begin ??= await decide();
    const self = seams.self?.(flags.self) ?? flags.self;
    const logged = recoverMembership(state, opened.entries, opened.hardState.commit);
    await assertOwnDataDir(
      DATA_DIR,
      self,
      identity,
      logged,
      seams.fetchMembers?.(this.#fetchMembers) ?? this.#fetchMembers,
    );
    this.#options.onOpened(identity);
    store.onCommit((revision) => {
      const { golden, violationRecorder } = this.#observers;
      violationRecorder.guard(() => golden.committed(id, revision, this.#appended, this.#options.nowMs()));
      this.#appended = [];
    });
    if (this.#options.forced !== undefined) found = await this.#force(storage, this.#options.forced);
    const { invariants, violationRecorder } = this.#observers;
    const recovered = seams.recovered?.(found) ?? found;
    const appliedIndex = state.appliedIndex;
    invariants.started(id, found, appliedIndex, {
      voters: () => [this.#voters(), this.#votersBefore],
      // A leader that applies its own removal is no longer the leader while it applies the rest of the batch.
      leaderTerm: () => (node?.leaderId === id ? node.term : this.#ledTermBefore),
    });
    state.startAt(appliedIndex);
    const watchHub = new WatchHub({
      source: store.watchSource,
      clock,
      prng: random,
      progressIntervalMs: settings.watchProgressMs,
      catchUp: { ...watchCatchUpLimits, ...settings.watchCatchUp },
    });
    const notify = seams.notify?.(watchHub.notify, () => store.compactRevision) ?? watchHub.notify;
    store.onCommit(notify);
    const observedLog = new ObservedLog(opened.wal, id, this.#observers);
    const log2 = seams.log?.(observedLog) ?? observedLog;
    const { versionKnown, network } = this.#options;
    const identityInfo = (): IdentityInfo =>
      node === undefined
        ? unknownIdentityInfo
        : (seams.identityInfo?.(node.identityInfo) ?? node.identityInfo);
    const plainNetwork = network.connect(
      identity.memberId,
      process,
      (peer) => node?.identityInfo.isRemoved(peer) ?? false,
      { versionKnown, clusterVersion: () => node?.versionUpgrade.requiredVersion ?? state.clusterVersion },
      {
        url: flags.self.peerUrls[0]!,
        clusterId: identity.clusterId,
        members: () => node?.state.membership.list() ?? [],
        identityInfo,
        hasLeaderContact: () => node?.hasLeaderContact ?? false,
      },
    );
    const storeReplaced = watchHub.storeReplaced.bind(watchHub);
    watchHub.storeReplaced = () => {
      this.restores++;
      violationRecorder.guard(() => invariants.installed(id, observedLog.lastSnapshot!));
      state.startAt(observedLog.lastSnapshot!.index);
      storeReplaced();
    };
    node = createSimNode(storage, {
      settings: this.#nodeSettings(),
      bootstrap: begin?.kind === "bootstrap" ? begin.changes : undefined,
      network: seams.network?.(plainNetwork, id) ?? plainNetwork,
      initialPeers: begin === undefined || begin.kind === "restart" ? [] : begin.members,
      newMemberId: idAt,
      clock,
      log,
      prng: random,
      watchHub,
      wal: log2,
      recovered,
      onFatal: this.#options.onFatal,
    });
    const versions = new ClusterVersionMonitor(node, (version) => storage.markVersion(version));
    const differ = (text: string, fields?: LogFields): void =>
      violationRecorder.fail("the corruption check finds no mismatch", `${text} ${JSON.stringify(fields)}`);
    const comparison = new CorruptionCheck(node, { ...log, error: differ });
    this.#running = { node, client: seams.client?.(node) ?? node, state, storage, versions, comparison };
    await node.start();
    if (versionKnown === clusterVersionKnown) versions.start();
    if (settings.isCompared) comparison.start();
    this.#isServing = true;
    await node.publish([`http://m${id}:2379`]);
  }

  /** Runs the steps of --force-new-cluster as the server does, and returns the log with which the member starts. */
  async #force(storage: MemberStorage, forced: ForcedStart): Promise<RecoveredState> {
    const { process, random, log } = this.#options;
    const state = storage.state as ObservedState;
    await assertForceable(storage, this.#fetchMembers);
    this.#observers = { ...this.#observers, golden: forced.accepted(state.store.currentRevision) };
    state.observers = this.#observers;
    // A disk failure kills the process.
    const failure = new Promise<Error>(() => {});
    const written = await forceNewCluster({ storage, failure, clock: process.clock, prng: random, log });
    const recovered = { ...written, snapshot: storage.opened.snapshotRecord };
    this.#observers = { ...this.#observers, invariants: forced.written(recovered) };
    state.observers = this.#observers;
    return recovered;
  }

  #nodeSettings(): Partial<NodeSettings> {
    const { settings, flags } = this.#options;
    const { memory } = defaultConfig();
    return {
      name: flags.self.name,
      isStrictReconfig: settings.isStrictReconfiguration,
      learnersMax: settings.learnersMax,
      isPreVote: settings.isPreVote,
      isElectionTickAdvanced: settings.isElectionTickAdvanced,
      snapshotCatchUpEntries: settings.catchUpEntries,
      appendBytesMax: settings.appendBytesMax,
      heartbeatIntervalMs: settings.heartbeatMs,
      electionTimeoutMs: settings.electionMs,
      snapshotCount: settings.snapshotEntriesMin,
      snapshotLogBytesMin: settings.snapshotLogBytesMin,
      memory: this.#hasGreedyClient ? { ...memory, appliedLogBytes: APPLIED_LOG_BYTES_MAX } : memory,
      slowApplyMs: 1_000,
      corruptionChecks: { isAtStart: false, contentMs: 1_900, compactionMs: 700 },
    };
  }

  readonly #fetchMembers = async (urls: readonly string[]): Promise<ClusterMembers> => {
    const { network, id, process } = this.#options;
    for (const url of urls) {
      const result = await network.fetchMembers(id, process, url, QUERY_TIMEOUT_MS).catch(() => undefined);
      if (result !== undefined) return result;
    }
    throw new UsageError("no member of the cluster responded", "Start one.");
  };

  #ofOtherCluster(): Observers {
    const { violationRecorder, flags } = this.#options;
    const founders = flags.state === "new" ? flags.members.length : 0;
    return {
      violationRecorder,
      invariants: new RaftInvariants(founders, violationRecorder),
      golden: new GoldenHistory(violationRecorder),
    };
  }

  /** Creates the member's instrumented state machine on its engine. */
  async #openState(
    database: DiskDatabase | undefined,
    onFailure: (failure: Error) => void,
  ): Promise<MemberState> {
    const { id, process, seams } = this.#options;
    const lessor = seams.lessor?.(new Lessor()) ?? new Lessor();
    const yieldControl = (): Promise<void> => {
      this.eventLoop.iterationEnds();
      return new Promise((resolve) => process.clock.defer(resolve));
    };
    const disk =
      database === undefined
        ? undefined
        : await DiskEngine.open({
            database,
            cacheSizeBytes: DISK_CACHE_BYTES,
            // Vary the size, so that some members load a transaction's keys in one step and others in
            // several.
            partBytesMax: id % 2n === 0n ? 1 : 1_000,
            yieldControl,
            onFailure,
          });
    const engine = disk ?? new MemoryEngine(this.keysPerStep);
    const { append, page } = engine;
    engine.append = (records) => {
      append.call(engine, records);
      this.#appended.push(...records);
      // The disk engine loads each batch asynchronously, so it always yields.
      if (disk === undefined) this.eventLoop.appended(records);
    };
    if (disk !== undefined) {
      const { compactStep } = disk;
      disk.compactStep = (revision, recordsMax) => {
        // Notify after the current synchronous work, when the compactor has registered this batch.
        queueMicrotask(() => this.onCompactionBatch());
        return compactStep.call(disk, revision, recordsMax);
      };
    }
    engine.page = (interval, limit) => this.#bounded(page.call(engine, interval, limit));
    const store = new Store({
      engine,
      leases: lessor,
      yieldControl,
      deletesPerSliceMax: this.#deletesPerSliceMax,
      txnKeysMax: TXN_KEYS_MAX,
    });
    const state = new ObservedState(store, lessor, id, this.#observers, this.eventLoop);
    this.#observed = state;
    seams.state?.(state);
    if (disk === undefined) return inMemory(state);
    const durable = new DurableState(state, disk);
    durable.recover();
    return { state, durable, close: () => disk.close() };
  }

  /** Checks that a page of keys fits in memory, however much the request deletes. */
  #bounded(page: KeyPage): KeyPage {
    const sizeBytes = page.records.reduce((sum, { value }) => sum + value.length, 0);
    if (sizeBytes > PAGE_BYTES_MAX) {
      const { violationRecorder } = this.#options;
      const detail = `member ${this.id} loaded ${sizeBytes} bytes in one page`;
      violationRecorder.guard(() => violationRecorder.fail("a change of any size fits in memory", detail));
    }
    return page;
  }

  /** Checks one query for changes against the history of the member's timeline. The member must be serving. */
  checkChanges(random: Random): Promise<CheckedChanges> {
    return checkChangeQuery(this.id, this.#running!.storage.changeLog, this.#observers, random);
  }

  /** Reports the member's current state to the invariant checks. Call this after every simulation event. */
  observe(): void {
    const node = this.node;
    if (node === undefined || this.process.isKilled || !this.process.takeHasRun()) return;
    const { invariants, golden } = this.#observers;
    if (this.#isServing) golden.serves(this.id, node.state.timelines.id);
    invariants.knowsCommit(this.id, node.raftIndex);
    this.#checkBuild(node);
    if (node.leaderId === this.id) {
      invariants.leads(this.id, node.term);
      invariants.leaderCommits(this.id, node.raftIndex);
    }
    const applied = node.appliedIndex;
    if (applied !== this.#appliedSeen) {
      this.#appliedSeen = applied;
      this.#observed?.reached(applied);
      this.#votersBefore = this.#voters();
      // Compare only when caught up, because a snapshot that is still being installed already counts as
      // committed.
      if (applied === node.raftIndex) this.#checkVoters(node);
    }
    this.#ledTermBefore = node.leaderId === this.id ? node.term : undefined;
  }

  /**
   * Checks that neither a log entry nor a snapshot has raised the cluster version beyond what the member's
   * build supports.
   */
  #checkBuild({ clusterVersion }: MemberNode): void {
    const { versionKnown, violationRecorder } = this.#options;
    if (clusterVersion <= versionKnown) return;
    violationRecorder.fail(
      "the build supports the cluster version",
      `member ${this.id} is at cluster version ${clusterVersion}, but supports only ${versionKnown}`,
    );
  }

  #checkVoters({ raft }: MemberNode): void {
    const { voters } = raft.confState;
    const sorted = (ids: readonly bigint[]): string => ids.map(String).sort().join();
    const known = this.#voters().incoming;
    if (sorted(voters) === sorted(known)) return;
    this.#options.violationRecorder.fail(
      "Raft's voters match the membership",
      `member ${this.id} has Raft voters ${sorted(voters)}, but its membership has ${sorted(known)}`,
    );
  }

  #voters(): Voters {
    const voters = this.node?.state.membership.list().filter(({ isLearner }) => !isLearner) ?? [];
    return { incoming: voters.map((member) => member.id), outgoing: [] };
  }

  #appliedSeen = -1;
  #ledTermBefore: number | undefined;
  #votersBefore: Voters = { incoming: [], outgoing: [] };

  /**
   * Shuts down gracefully, as on SIGTERM: transfers leadership, settles pending requests and closes the
   * files.
   */
  async stop(): Promise<void> {
    const running = this.#running;
    this.#isServing = false;
    if (running === undefined || this.#isStopping) return;
    this.#isStopping = true;
    running.versions.stop();
    running.comparison.stop();
    await running.node.resign(500);
    await running.node.stop();
    await running.storage.close();
  }

  /** Number of bytes by which the WAL exceeds the amount that a restart should have to replay. */
  get excessLogBytes(): number {
    const { wal, snapshots } = pathsIn(`${DATA_DIR}/member`);
    const dueBytes = Math.max(APPLIED_LOG_BYTES_MAX, 2 * this.fs.bytesIn(snapshots));
    return this.fs.bytesIn(wal) - dueBytes - LATE_LOG_BYTES_MAX;
  }

  /** Returns the file names of incomplete snapshots. */
  async partialSnapshots(): Promise<string[]> {
    const names = await this.fs.readDirectory(pathsIn(`${DATA_DIR}/member`).snapshots);
    return names.filter((name) => name.endsWith(".tmp"));
  }

  kill(): void {
    // The member may have committed entries, and announced that, in the same event in which it dies.
    this.observe();
    this.#isServing = false;
    this.process.kill();
    this.fs.crash();
    this.database?.crash();
    for (const gone of [...this.waiting]) gone();
    this.waiting.clear();
  }
}
