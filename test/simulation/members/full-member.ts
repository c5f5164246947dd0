import { RequestError, UsageError } from "../../../src/lib/errors.ts";
import type { LogFields, Logger } from "../../../src/lib/logger.ts";
import type { ClusterStart } from "../../../src/server/bootstrap/cluster-bootstrap.ts";
import { assertOwnDataDir } from "../../../src/server/bootstrap/data-dir-checks.ts";
import {
  type MemberState,
  type MemberStorage,
  openMemberStorage,
} from "../../../src/server/bootstrap/open-storage.ts";
import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import { Lessor } from "../../../src/server/lease/index.ts";
import { Store } from "../../../src/server/mvcc/index.ts";
import {
  ClusterVersionMonitor,
  CorruptionCheck,
  DurableState,
  type IdentityInfo,
  MemberNode,
  unknownIdentityInfo,
} from "../../../src/server/node/index.ts";
import type { ClusterMembers } from "../../../src/server/peer/index.ts";
import type { SnapshotMetadata } from "../../../src/server/raft/index.ts";
import {
  type Command,
  clusterVersionKnown,
  type LogPosition,
  recoverMembership,
  StateMachine,
  type StateRestore,
} from "../../../src/server/state/index.ts";
import {
  DiskEngine,
  type KeyPage,
  type MemberIdentity,
  MemoryEngine,
  type PrefetchRequest,
  type VersionedRecord,
} from "../../../src/server/storage/index.ts";
import { pathsIn } from "../../../src/server/storage/member-paths.ts";
import { WatchHub, watchCatchUpLimits } from "../../../src/server/watch/index.ts";
import type { SimFs } from "../environment/disk.ts";
import type { SimDiskDatabase } from "../environment/disk-database.ts";
import type { SimNetwork } from "../environment/network.ts";
import type { SimProcess } from "../environment/process.ts";
import { CLUSTER_ID, type FirstMembers, idAt } from "../flags.ts";
import { TurnMeter } from "../invariants/event-loop-meter.ts";
import { GoldenHistory } from "../invariants/golden-history.ts";
import { readBesideRestore } from "../invariants/overtaken-reads.ts";
import { RaftInvariants, type Voters } from "../invariants/raft-invariants.ts";
import type { Tripwire } from "../invariants/violation.ts";
import { hashText, hashValue, type Random } from "../random.ts";
import type { WorldSettings } from "../settings.ts";
import { ClientConnections } from "../workload/client-connections.ts";
import type { ClientSide, MemberLog, Seams } from "./seams.ts";
import { inMemory } from "./state-member.ts";

/** So little that most reads ask the disk. */
const DISK_CACHE_BYTES = 4_096;

export interface WorldMemberOptions {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly fs: SimFs;
  /** Where the records are; undefined: in memory. */
  readonly database: SimDiskDatabase | undefined;
  readonly random: Random;
  readonly log: Logger;
  readonly network: SimNetwork;
  readonly settings: WorldSettings;
  readonly seams: Seams;
  readonly invariants: RaftInvariants;
  readonly golden: GoldenHistory;
  readonly tripwire: Tripwire;
  readonly flags: InitialMembers;
  readonly firstMembers: FirstMembers;
  /** Its directory is its own, and it is about to speak; throws what must keep it from that. */
  readonly onOpened: (identity: MemberIdentity) => void;
  /** The newest cluster version that its build supports. An older build never raises the version or meets a newer one. */
  readonly versionKnown: number;
  readonly nowMs: () => number;
  readonly onFatal: (error: Error) => void;
}

/** For each URL that is asked who the members are, or whether a copy runs there. */
const ASK_TIMEOUT_MS = 1_000;
const DATA_DIR = "/data";
/** Where clients are greedy long reads are those of more keys than this, so that there are many. */
const KEYS_PER_TURN = 2;
/** What a change of any size goes on with: a page of them, and the value that goes beyond it. */
const PAGE_BYTES_MAX = 2_700_000;
const KEYS_PER_PAGE = 8;
const APPLIED_LOG_BYTES_MAX = 4_000_000;
/** What may come behind that while a snapshot is written, on a slow disk. */
const LATE_LOG_BYTES_MAX = 20_000_000;
/** Any number of members agrees on it, so that it can be far lower than in the server. */
export const TXN_KEYS_MAX = 1_000;
const COMPARISON_TIMES = { contentMs: 1_900, compactionMs: 700 };

/** One run of a production member, from its disk on, with everything it does under observation. */
export class WorldMember {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly fs: SimFs;
  readonly database: SimDiskDatabase | undefined;
  readonly connections: ClientConnections;
  readonly turns: TurnMeter;
  readonly #options: WorldMemberOptions;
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
  /** Of the revision that is being written: of a large change the store's listeners get no list. */
  #appended: VersionedRecord[] = [];
  #isServing = false;
  /** How often a snapshot has taken the place of its state. */
  restores = 0;
  #isStopping = false;
  /** A compaction has begun to remove records from its disk. */
  onBite: () => void = () => {};
  /** Calls of clients that wait here; told when the process is gone. */
  readonly waiting = new Set<() => void>();

  constructor(options: WorldMemberOptions) {
    this.#options = options;
    this.#observers = options;
    this.id = options.id;
    this.process = options.process;
    this.fs = options.fs;
    this.database = options.database;
    this.connections = new ClientConnections(options.fs, options.process.clock, options.log);
    this.turns = new TurnMeter(this.#deletesPerSliceMax, options.tripwire);
  }

  get #isAskedTooMuch(): boolean {
    return this.#options.settings.faults.includes("greedy client");
  }

  get #deletesPerSliceMax(): number {
    return this.database !== undefined && this.#isAskedTooMuch ? KEYS_PER_PAGE : 1;
  }

  /** Undefined: more than it ever has. */
  get keysPerSlice(): number | undefined {
    return this.database === undefined && this.#isAskedTooMuch ? KEYS_PER_TURN : undefined;
  }

  /** Undefined until its disk is read. */
  get node(): MemberNode | undefined {
    return this.#running?.node;
  }

  get state(): StateMachine | undefined {
    return this.#running?.state;
  }

  /** What clients may call: undefined until it has caught up, and when it is down. */
  get client(): ClientSide | undefined {
    return this.#isServing && !this.process.isKilled ? this.#running?.client : undefined;
  }

  /** Brings everything up; resolves when it serves, which takes a quorum. Rejects with UsageError as the server does. */
  async start(): Promise<void> {
    const { id, process, fs, random, log, settings, seams, flags, firstMembers } = this.#options;
    const { clock } = process;
    let node: MemberNode | undefined;
    let begin: ClusterStart | undefined;
    const decide = (): Promise<ClusterStart> => firstMembers.decide(flags, this.#ask);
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
      openState: () => this.#openState(onFailure),
      clock,
      log,
      segmentBytes: settings.segmentBytes,
      onSync: () => {},
      onFailure,
    });
    const { opened, snapshots, identity, durable } = storage;
    // Nobody here knows what another cluster is to hold.
    if (identity.clusterId !== CLUSTER_ID) this.#observers = this.#ofOtherCluster();
    const state = storage.state as ObservedState;
    state.observers = this.#observers;
    const { store } = state;
    const found = { hardState: opened.hardState, entries: opened.entries, snapshot: opened.snapshotRecord };
    // As in the server: what it is told of its beginning counts until its log has begun.
    const isEmpty = found.snapshot === undefined && found.entries.length === 0;
    if (isEmpty) begin ??= await decide();
    const self = seams.self?.(flags.self) ?? flags.self;
    const logged = recoverMembership(state, opened.entries, opened.hardState.commit);
    await assertOwnDataDir(DATA_DIR, self, identity, logged, seams.ask?.(this.#ask) ?? this.#ask);
    this.#options.onOpened(identity);
    const { invariants, golden, tripwire } = this.#observers;
    const recovered = seams.recovered?.(found) ?? found;
    const appliedIndex = state.appliedIndex;
    invariants.started(id, found, appliedIndex, {
      voters: () => [this.#voters(), this.#votersBefore],
      // One that applies its own removal leads no more while the rest of the batch is applied.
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
    store.onCommit((revision, records) => {
      tripwire.guard(() => golden.committed(id, revision, this.#appended, this.#options.nowMs()));
      this.#appended = [];
      notify(revision, records);
    });
    const observedLog = new ObservedLog(opened.wal, id, this.#observers);
    const log2 = seams.log?.(observedLog) ?? observedLog;
    const { versionKnown, network } = this.#options;
    const past = (): IdentityInfo =>
      node === undefined ? unknownIdentityInfo : (seams.past?.(node.identityInfo) ?? node.identityInfo);
    const plainNetwork = network.connect(
      identity.memberId,
      process,
      (peer) => node?.isRemoved(peer) ?? false,
      { versionKnown, clusterVersion: () => state.clusterVersion },
      {
        url: flags.self.peerUrls[0]!,
        clusterId: identity.clusterId,
        members: () => node?.members() ?? [],
        past,
        hasLeaderContact: () => node?.hasLeaderContact ?? false,
      },
    );
    node = new MemberNode({
      ...identity,
      name: flags.self.name,
      bootstrap: begin?.kind === "bootstrap" ? begin.changes : undefined,
      network: seams.network?.(plainNetwork, id) ?? plainNetwork,
      initialPeers: begin === undefined || begin.kind === "restart" ? [] : begin.members,
      newMemberId: idAt,
      reconfiguration: { isStrict: settings.isStrictReconfiguration, learnersMax: settings.learnersMax },
      isPreVote: settings.isPreVote,
      isElectionTickAdvanced: settings.isElectionTickAdvanced,
      catchUpEntries: settings.catchUpEntries,
      appendBytesMax: settings.appendBytesMax,
      clock,
      log,
      prng: random,
      state,
      ...(durable === undefined ? {} : { durable }),
      watchHub,
      onRestored: () => {
        this.restores++;
        tripwire.guard(() => invariants.installed(id, observedLog.lastMark!));
        state.startAt(observedLog.lastMark!.index);
        watchHub.storeReplaced();
      },
      wal: log2,
      snapshots,
      recovered,
      heartbeatMs: settings.heartbeatMs,
      electionMs: settings.electionMs,
      requestSizeBytesMax: 1_572_864,
      quotaBytes: Number.MAX_SAFE_INTEGER,
      snapshotEntriesMin: settings.snapshotEntriesMin,
      snapshotLogBytesMin: settings.snapshotLogBytesMin,
      ...(this.#isAskedTooMuch ? { appliedLogBytesMax: APPLIED_LOG_BYTES_MAX } : {}),
      slowApplyMs: 1_000,
      onFatal: this.#options.onFatal,
    });
    const versions = new ClusterVersionMonitor(node, {
      clock,
      log,
      recordVersion: (version) => storage.markVersion(version),
    });
    const differ = (text: string, fields?: LogFields): void =>
      tripwire.fail("members that are compared hold the same", `${text} ${JSON.stringify(fields)}`);
    const comparison = new CorruptionCheck(node, clock, { ...log, error: differ });
    this.#running = { node, client: seams.client?.(node) ?? node, state, storage, versions, comparison };
    await node.start();
    if (versionKnown === clusterVersionKnown) versions.start();
    if (settings.isCompared) comparison.start(COMPARISON_TIMES);
    this.#isServing = true;
    await node.publish([`http://m${id}:2379`]);
  }

  readonly #ask = async (urls: readonly string[]): Promise<ClusterMembers> => {
    const { network, id, process } = this.#options;
    for (const url of urls) {
      const answer = await network.ask(id, process, url, ASK_TIMEOUT_MS).catch(() => undefined);
      if (answer !== undefined) return answer;
    }
    throw new UsageError("no member of the cluster could be asked", "Start one.");
  };

  #ofOtherCluster(): Observers {
    const { tripwire, flags } = this.#options;
    const founders = flags.state === "new" ? flags.members.length : 0;
    return {
      tripwire,
      invariants: new RaftInvariants(founders, tripwire),
      golden: new GoldenHistory(tripwire),
    };
  }

  /** The state without content, under observation. */
  async #openState(onFailure: (failure: Error) => void): Promise<MemberState> {
    const { id, process, seams } = this.#options;
    const { database } = this;
    const lessor = seams.lessor?.(new Lessor()) ?? new Lessor();
    const yieldControl = (): Promise<void> => {
      this.turns.turnEnds();
      return new Promise((resolve) => process.clock.defer(resolve));
    };
    const disk =
      database === undefined
        ? undefined
        : await DiskEngine.open({
            database,
            cacheSizeBytes: DISK_CACHE_BYTES,
            // Of the same transactions one member loads all at once, and another does not.
            partBytesMax: id % 2n === 0n ? 1 : 1_000,
            yieldControl,
            onFailure,
          });
    const engine = disk ?? new MemoryEngine(this.keysPerSlice);
    const { append, page } = engine;
    engine.append = (records) => {
      append.call(engine, records);
      this.#appended.push(...records);
      // On disk each bite is loaded, which ends the turn.
      if (disk === undefined) this.turns.appended(records);
    };
    if (disk !== undefined) {
      const { compactStep } = disk;
      disk.compactStep = (revision, recordsMax) => {
        // Behind this turn's work: who compacts knows of the bite by then.
        queueMicrotask(() => this.onBite());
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
    const state = new ObservedState(store, lessor, id, this.#observers, this.turns);
    this.#observed = state;
    seams.state?.(state);
    if (disk === undefined) return inMemory(state);
    const durable = new DurableState(state, disk);
    durable.recover();
    return { state, durable, close: () => disk.close() };
  }

  /** Whatever a request deletes, it has to fit in memory. */
  #bounded(page: KeyPage): KeyPage {
    const sizeBytes = page.records.reduce((sum, { value }) => sum + value.length, 0);
    if (sizeBytes > PAGE_BYTES_MAX) {
      const { tripwire } = this.#options;
      const detail = `member ${this.id} has loaded ${sizeBytes} bytes at once`;
      tripwire.guard(() => tripwire.fail("a change of any size fits in memory", detail));
    }
    return page;
  }

  /** To be called after every event of the world. */
  observe(): void {
    const node = this.node;
    if (node === undefined || this.process.isKilled || !this.process.takeHasRun()) return;
    const { invariants } = this.#observers;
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
      // A snapshot on its way into the state is committed already.
      if (applied === node.raftIndex) this.#checkVoters(node);
    }
    this.#ledTermBefore = node.leaderId === this.id ? node.term : undefined;
  }

  /** By a command of the log or by a snapshot. */
  #checkBuild({ clusterVersion }: MemberNode): void {
    const { versionKnown, tripwire } = this.#options;
    if (clusterVersion <= versionKnown) return;
    tripwire.fail(
      "no build meets what it does not know",
      `member ${this.id}: ${clusterVersion}, knows ${versionKnown}`,
    );
  }

  #checkVoters({ voters }: MemberNode): void {
    const sorted = (ids: readonly bigint[]): string => ids.map(String).sort().join();
    const known = this.#voters().incoming;
    if (sorted(voters) === sorted(known)) return;
    this.#options.tripwire.fail(
      "a member counts the votes of the voters that it knows",
      `member ${this.id} counts ${sorted(voters)}, knows ${sorted(known)}`,
    );
  }

  #voters(): Voters {
    const voters = this.node?.members().filter(({ isLearner }) => !isLearner) ?? [];
    return { incoming: voters.map((member) => member.id), outgoing: [] };
  }

  #appliedSeen = -1;
  #ledTermBefore: number | undefined;
  #votersBefore: Voters = { incoming: [], outgoing: [] };

  /** As SIGTERM does: hands leadership over, answers what waits, closes its files. */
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

  /** By how much its log is longer than the next start should have to read. */
  get logBytesTooMany(): number {
    const { wal, snapshots } = pathsIn(`${DATA_DIR}/member`);
    const dueBytes = Math.max(APPLIED_LOG_BYTES_MAX, 2 * this.fs.bytesIn(snapshots));
    return this.fs.bytesIn(wal) - dueBytes - LATE_LOG_BYTES_MAX;
  }

  /** Names of snapshots that are not whole. */
  async snapshotDrafts(): Promise<string[]> {
    const names = await this.fs.readDirectory(pathsIn(`${DATA_DIR}/member`).snapshots);
    return names.filter((name) => name.endsWith(".tmp"));
  }

  kill(): void {
    // It may have committed and told so in the very event in which it ends.
    this.observe();
    this.#isServing = false;
    this.process.kill();
    this.fs.crash();
    this.database?.crash();
    for (const gone of [...this.waiting]) gone();
    this.waiting.clear();
  }
}

type Observers = Pick<WorldMemberOptions, "invariants" | "golden" | "tripwire">;

/** Tells the invariants what is written and what is durable. */
class ObservedLog implements MemberLog {
  readonly #inner: MemberLog;
  readonly #id: bigint;
  readonly #observers: Observers;
  lastMark: SnapshotMetadata | undefined;

  constructor(inner: MemberLog, id: bigint, observers: Observers) {
    this.#inner = inner;
    this.#id = id;
    this.#observers = observers;
  }

  append(batch: Parameters<MemberLog["append"]>[0], done: () => void): void {
    const { invariants, tripwire } = this.#observers;
    tripwire.guard(() => invariants.writes(this.#id, batch));
    this.#inner.append(batch, () => {
      tripwire.guard(() => invariants.durable(this.#id, batch));
      done();
    });
  }

  async appendSnapshotRecord(metadata: SnapshotMetadata): Promise<void> {
    const { invariants, tripwire } = this.#observers;
    tripwire.guard(() => invariants.installs(this.#id, metadata));
    await this.#inner.appendSnapshotRecord(metadata);
    this.lastMark = metadata;
  }

  release(index: number): void {
    this.#inner.release(index);
  }
}

/** Tells the invariants what applying each entry came to: a hash of answer, revision and lease time. */
class ObservedState extends StateMachine {
  readonly #id: bigint;
  readonly #turns: TurnMeter;
  observers: Observers;
  #next = 1;

  constructor(store: Store, lessor: Lessor, id: bigint, observers: Observers, turns: TurnMeter) {
    super(store, lessor);
    this.#turns = turns;
    this.#id = id;
    this.observers = observers;
  }

  startAt(index: number): void {
    this.#next = index + 1;
  }

  /** All up to there is over; what was no command, or one that had been applied before, is not seen otherwise. */
  reached(index: number): void {
    while (this.#next <= index) this.#applied(0);
  }

  override beginEntry(place: LogPosition): void {
    this.reached(place.index - 1);
    super.beginEntry(place);
  }

  /** Every member gives the whole answer, also where nobody waits for it: they are compared. */
  override prefetchRequests(command: Command): readonly PrefetchRequest[] {
    return super.prefetchRequests(command);
  }

  override apply(command: Command, _isAwaited?: boolean, isLoaded?: boolean): unknown {
    this.#turns.commandBegins();
    try {
      const answer = super.apply(command, true, isLoaded);
      if (answer instanceof Promise) return answer.then((value) => this.#answered(value));
      return this.#answered(answer);
    } catch (error) {
      if (error instanceof RequestError) this.#answered(error.code);
      throw error;
    }
  }

  override beginRestore(): StateRestore {
    const restore = super.beginRestore();
    const finish: StateRestore["finish"] = (place) => {
      readBesideRestore(this.store, this.observers);
      restore.finish(place);
    };
    return { ...restore, finish };
  }

  #answered<T>(answer: T): T {
    const { store, lessor } = this;
    const rest = `${store.currentRevision} ${store.compactRevision} ${lessor.leaseTimeMs} ${lessor.size}`;
    this.#applied(hashValue(answer, hashText(rest)));
    return answer;
  }

  #applied(answer: number): void {
    const { invariants, tripwire } = this.observers;
    const index = this.#next++;
    tripwire.guard(() => invariants.applies(this.#id, index, answer));
  }
}
