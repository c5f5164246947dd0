/**
 * A cluster of production members that a test controls step by step, to reproduce one specific order of
 * events.
 */

import type { ChangeLogSettings } from "../../../src/history/change-files/index.ts";
import { TimeSlices } from "../../../src/lib/async/time-slices.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import { RequestError } from "../../../src/lib/errors.ts";
import type { Fs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { type MemberStorage, openMemberStorage } from "../../../src/server/bootstrap/open-storage.ts";
import type { MemberNode, MemberWal, PeerHandler, PeerNetwork } from "../../../src/server/node/index.ts";
import type { Admission } from "../../../src/server/peer/admission/admission.ts";
import { confChangeType, type Message } from "../../../src/server/raft/index.ts";
import {
  clusterVersionKnown,
  encodePeerUrls,
  type StateMachine,
  type StateSnapshot,
} from "../../../src/server/state/index.ts";
import { SimClock } from "../environment/clock.ts";
import { type CrashMode, SimFs } from "../environment/disk.ts";
import { SimDiskDatabase } from "../environment/disk-database.ts";
import { createAdmission, shakeHands } from "../environment/handshake.ts";
import { createSimNode, memberStateOver, type NodeChanges } from "./state-member.ts";

const CLUSTER_ID = 0xc1n;
const MESSAGE_MS = 1;

/** Overrides for one start of a member. */
export interface StartChanges {
  readonly node?: NodeChanges;
  readonly log?: (log: MemberWal) => MemberWal;
  readonly fs?: (fs: Fs) => Fs;
  /** Turns the change log on. */
  readonly changeLog?: ChangeLogSettings;
}

/** A member of a scripted cluster. Its disk persists across restarts. */
export class ScriptedMember {
  readonly id: bigint;
  fs: SimFs;
  database: SimDiskDatabase | undefined;
  handler: PeerHandler | undefined;
  /** The admission module of the current process. */
  admission!: Admission;
  failures: Error[] = [];
  /** Returns the promise that each disk operation waits for. */
  diskDelay: () => Promise<void> = () => Promise.resolve();
  /** Returns the promise that each database operation waits for. */
  databaseDelay: (operation: string) => Promise<void> = () => Promise.resolve();
  /** Whether the member has caught up and serves clients. */
  isServing = false;
  /** Number of the current incarnation, or 0 while the member is down. */
  run = 0;
  runs = 0;
  /** How far the member's wall clock is ahead of the cluster's. */
  clockSkewMs = 0;
  /** The part of the elapsed time that counts as the member's own work. For the rest, it was idle. */
  workMs = 0;
  #running: { readonly node: MemberNode; readonly storage: MemberStorage } | undefined;
  /** The timers and messages that are queued while the process is paused (as by SIGSTOP). */
  #stopped: { readonly timers: Map<object, () => void>; readonly messages: (() => void)[] } | undefined;
  #diskHeld: { readonly until: Promise<void>; readonly release: () => void } | undefined;

  constructor(id: bigint, hasDatabase: boolean) {
    this.id = id;
    this.fs = new SimFs(this.diskOptions());
    if (hasDatabase) this.database = new SimDiskDatabase(this.databaseOptions(Number(id)));
  }

  get node(): MemberNode {
    if (this.#running === undefined) throw new Error(`member ${this.id} is not running`);
    return this.#running.node;
  }

  get state(): StateMachine {
    if (this.#running === undefined) throw new Error(`member ${this.id} is not running`);
    return this.#running.storage.state;
  }

  get isRunning(): boolean {
    return this.run > 0 && this.#running !== undefined;
  }

  get isLeader(): boolean {
    return this.isRunning && this.node.leaderId === this.id;
  }

  diskOptions() {
    return { seed: Number(this.id) + this.runs, delay: () => this.#diskHeld?.until ?? this.diskDelay() };
  }

  databaseOptions(seed: number) {
    return { seed, delay: (operation: string) => this.databaseDelay(operation) };
  }

  began(running: { readonly node: MemberNode; readonly storage: MemberStorage } | undefined): void {
    this.#running = running;
  }

  /** Stalls all new disk operations until `releaseDisk()` is called or the member is killed. */
  holdDisk(): void {
    let release = (): void => {};
    const until = new Promise<void>((resolve) => {
      release = resolve;
    });
    this.#diskHeld = { until, release };
  }

  releaseDisk(): void {
    this.#diskHeld?.release();
    this.#diskHeld = undefined;
  }

  forgetDisk(): void {
    this.#diskHeld = undefined;
  }

  pause(): void {
    this.#stopped = { timers: new Map(), messages: [] };
  }

  /**
   * Resumes the process. Runs the due timers, then `first`, and then the queued messages from other members.
   */
  resume(first: () => void = () => {}): void {
    const stopped = this.#stopped;
    this.#stopped = undefined;
    for (const run of stopped?.timers.values() ?? []) run();
    first();
    for (const run of stopped?.messages ?? []) run();
  }

  /**
   * Runs a timer callback, or queues it while paused. A timer is queued only once, however long the pause
   * lasts.
   */
  runTimer(timer: object, work: () => void): void {
    if (this.#stopped === undefined) work();
    else if (!this.#stopped.timers.has(timer)) this.#stopped.timers.set(timer, work);
  }

  take(work: () => void): void {
    if (this.#stopped === undefined) work();
    else this.#stopped.messages.push(work);
  }
}

const pairOf = (from: ScriptedMember, to: ScriptedMember): string =>
  `${from.id}.${from.run} ${to.id}.${to.run}`;

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export function urlOf(id: bigint): string {
  return `http://127.0.0.1:${2380 + Number(id)}`;
}

/**
 * Production members on simulated disks, without random faults. The test decides which messages are
 * delivered, which disks stall, which processes pause and how time advances. The simulator
 * (test/simulation/simulation.ts) makes such choices at random.
 */
export class ScriptedCluster {
  readonly clock = new SimClock();
  readonly members: ScriptedMember[] = [];
  /** Decides whether a message is delivered. */
  passes: (from: bigint, to: bigint, message: Message) => boolean = () => true;
  /** Decides whether the link between two members is lost, which drops both messages and calls. */
  isCut: (from: bigint, to: bigint) => boolean = () => false;
  onSend: (from: bigint, message: Message) => void = () => {};
  /** Time by which the clock advances between event-loop iterations. Larger steps make long tests faster. */
  stepMs = 1;
  readonly #founders: readonly bigint[];
  /** Pairs of processes that have completed a handshake. */
  readonly #connected = new Set<string>();
  /** Pairs of processes whose handshake was rejected. */
  readonly #rejected = new Set<string>();
  readonly #changes: (id: bigint) => StartChanges & { readonly hasDatabase?: boolean };

  constructor(
    founders: readonly bigint[],
    changes: (id: bigint) => StartChanges & { readonly hasDatabase?: boolean } = () => ({}),
  ) {
    this.#founders = founders;
    this.#changes = changes;
  }

  /** Starts the founding members and waits until all of them serve clients. */
  async begin(): Promise<void> {
    for (const id of this.#founders) await this.start(id);
    await this.until(() => this.members.every(({ isServing }) => isServing));
    await this.pass(500);
  }

  member(id: bigint): ScriptedMember {
    const member = this.members.find((each) => each.id === id);
    if (member === undefined) throw new Error(`there is no member ${id}`);
    return member;
  }

  get leader(): ScriptedMember {
    const leader = this.members.find(({ isLeader }) => isLeader);
    if (leader === undefined) throw new Error("the cluster has no leader");
    return leader;
  }

  get followers(): ScriptedMember[] {
    return this.members.filter(({ isLeader }) => !isLeader);
  }

  /**
   * Starts a member. Resolves once its data directory is loaded; it serves clients later, when it reaches a
   * quorum.
   */
  async start(id: bigint, changed: StartChanges = {}): Promise<ScriptedMember> {
    const changes = { ...this.#changes(id), ...changed };
    let member = this.members.find((each) => each.id === id);
    if (member === undefined) {
      member = new ScriptedMember(id, changes.hasDatabase ?? false);
      this.members.push(member);
    }
    const run = ++member.runs;
    member.run = run;
    member.isServing = false;
    member.failures = [];
    const clock = this.#clockOf(member, run);
    const storage = await this.#openStorage(member, clock, changes);
    const node = this.#createNode(member, clock, storage, changes);
    member.began({ node, storage });
    const started = member;
    node.start().then(
      () => {
        started.isServing = started.run === run;
      },
      (error: Error) => started.failures.push(error),
    );
    return member;
  }

  #openStorage(
    member: ScriptedMember,
    clock: Clock,
    { fs, changeLog }: StartChanges,
  ): Promise<MemberStorage> {
    const { id, database } = member;
    const onFailure = (failure: Error): void => member.node.fail(failure);
    return openMemberStorage({
      fs: fs?.(member.fs) ?? member.fs,
      ...(changeLog && { changeLog }),
      path: "/data",
      identify: async () => ({ clusterId: CLUSTER_ID, memberId: id }),
      engine: database === undefined ? "memory" : "rocksdb",
      openState: (path, _engine, activity) =>
        memberStateOver(database && activity.watchDatabase(database, path), clock, onFailure),
      clock,
      log: silentLogger,
      segmentBytes: 16_384,
      onFailure,
    });
  }

  #createNode(
    member: ScriptedMember,
    clock: Clock,
    storage: MemberStorage,
    { log, node: changed }: StartChanges,
  ): MemberNode {
    const { opened } = storage;
    const { id } = member;
    const isNew = opened.snapshotRecord === undefined && opened.entries.length === 0;
    const isFounder = this.#founders.includes(id);
    const known = isFounder ? this.#founders : this.members.map((each) => each.id);
    return createSimNode(storage, {
      bootstrap:
        isNew && isFounder
          ? this.#founders.map((nodeId) => ({
              type: confChangeType.addNode,
              nodeId,
              context: encodePeerUrls([urlOf(nodeId)]),
            }))
          : undefined,
      network: this.#networkOf(member, member.run),
      initialPeers: known
        .filter((peer) => peer !== id)
        .map((peer) => ({ id: peer, peerUrls: [urlOf(peer)] })),
      newMemberId: ([url = ""]) => BigInt(Number(new URL(url).port) - 2380),
      clock,
      prng: createPrng(Number(id) * 100 + member.run),
      wal: log?.(opened.wal) ?? opened.wal,
      onFatal: (error) => member.failures.push(error),
      ...changed,
      settings: {
        name: `m${id}`,
        isStrictReconfig: false,
        learnersMax: 5,
        isElectionTickAdvanced: false,
        snapshotCount: 1e9,
        snapshotLogBytesMin: 1e12,
        slowApplyMs: 1e9,
        ...changed?.settings,
      },
    });
  }

  /** Returns a clock whose timers stop firing when this incarnation ends. */
  #clockOf(member: ScriptedMember, run: number): Clock {
    const { clock } = this;
    const live = (work: () => void): void => {
      if (member.run === run) work();
    };
    const timers: Omit<Clock, "timeSlices"> = {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs() + member.clockSkewMs,
      idleMs: () => clock.nowMs() - member.workMs,
      after: (delayMs, fn) => clock.after(delayMs, () => live(() => member.runTimer(fn, fn))),
      every: (periodMs, fn) => clock.every(periodMs, () => live(() => member.runTimer(fn, fn))),
      defer: (fn) => clock.defer(() => live(() => member.runTimer(fn, fn))),
    };
    return { ...timers, timeSlices: new TimeSlices(timers) };
  }

  #networkOf(from: ScriptedMember, run: number): PeerNetwork {
    const isLive = (): boolean => from.run === run;
    from.admission = this.#admissionOf(from);
    return {
      start: (handler) => {
        from.handler = handler;
      },
      setPeers: (peers) => void from.admission.setPeers(peers.map(({ id }) => id)),
      send: (messages) => {
        if (!isLive()) return;
        for (const message of messages) {
          this.onSend(from.id, message);
          this.clock.after(MESSAGE_MS, () => this.#deliver(from.id, message));
        }
      },
      sendSnapshot: (message, state) => void this.#carry(from, message, state),
      callPeer: (to, method, body, timeoutMs) =>
        new Promise((resolve, reject) => {
          const handler = this.members.find((each) => each.id === to && each.run > 0)?.handler;
          if (handler === undefined) {
            reject(new RequestError("timeoutConnectionLost"));
            return;
          }
          this.clock.after(timeoutMs, () => reject(new RequestError("timeout")));
          if (this.isCut(from.id, to)) return;
          this.member(to).take(() => handler.handleCall(from.id, method, body).then(resolve, reject));
        }),
      connectedSinceMs: (to) => {
        const peer = this.members.find((each) => each.id === to && each.run > 0);
        return peer === undefined ||
          (this.#rejected.has(pairOf(from, peer)) && !this.#connected.has(pairOf(from, peer)))
          ? undefined
          : 0;
      },
      versionKnown: () => clusterVersionKnown,
      close: async () => {},
    };
  }

  #deliver(from: bigint, message: Message): void {
    const target = this.members.find(({ id, run }) => id === message.to && run > 0);
    if (target === undefined || this.isCut(from, message.to) || !this.passes(from, message.to, message))
      return;
    if (!this.#connect(this.member(from), target)) return;
    target.take(() => target.handler?.receive([message]));
  }

  /**
   * Performs the handshake between two processes before their first message, as the real transport does.
   * Returns whether they are connected.
   */
  #connect(from: ScriptedMember, to: ScriptedMember): boolean {
    const pair = pairOf(from, to);
    if (!from.isRunning || this.#connected.has(pair)) return true;
    if (to.handler === undefined) return false;
    const isAdmitted = shakeHands(from, to, ({ handler }, reason) => handler?.mustStop(reason));
    for (const each of [pair, pairOf(to, from)]) (isAdmitted ? this.#connected : this.#rejected).add(each);
    return isAdmitted;
  }

  #admissionOf(member: ScriptedMember): Admission {
    const { id, run } = member;
    return createAdmission({
      id,
      clusterId: CLUSTER_ID,
      process: `${id}-${run}`,
      clock: this.clock,
      versionKnown: clusterVersionKnown,
      isConnected: (peer) =>
        this.members.some((each) => each.id === peer && this.#connected.has(pairOf(member, each))),
      status: () => {
        const { node } = member;
        return {
          members: () => node.state.membership.list(),
          isRemoved: (peer) => node.identityInfo.isRemoved(peer),
          identityInfo: node.identityInfo,
          clusterVersion: node.clusterVersion,
          isHealthy: true,
          hasLeaderContact: node.hasLeaderContact,
        };
      },
    });
  }

  async #carry(from: ScriptedMember, message: Message, state: StateSnapshot): Promise<void> {
    const chunks = await chunksOf(state);
    const target = this.members.find(({ id, run }) => id === message.to && run > 0);
    const isSent =
      target?.handler !== undefined && this.passes(from.id, message.to, message)
        ? target.handler.receiveSnapshot(message, later(chunks)).then(
            () => true,
            () => false,
          )
        : false;
    from.handler?.snapshotSent(message.to, await isSent);
  }

  /** Replaces the member's disk with an empty one. */
  loseDisk(id: bigint): void {
    const member = this.member(id);
    member.fs = new SimFs(member.diskOptions());
    if (member.database !== undefined)
      member.database = new SimDiskDatabase(member.databaseOptions(member.runs));
  }

  /** Kills the member immediately. `mode` decides what happens to its unsynced data (see `CrashMode`). */
  kill(id: bigint, mode: CrashMode): void {
    const member = this.member(id);
    member.run = 0;
    member.handler = undefined;
    member.began(undefined);
    member.forgetDisk();
    member.fs = member.fs.reboot(mode, member.diskOptions());
    member.database = member.database?.reboot(mode, member.databaseOptions(member.runs));
  }

  async pass(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += this.stepMs) await this.#step();
  }

  /** Advances time until the condition holds. Throws on timeout. */
  async until(condition: () => boolean, timeoutMs = 20_000): Promise<void> {
    for (let passedMs = 0; !condition(); passedMs += this.stepMs) {
      if (passedMs >= timeoutMs) throw new Error(`condition not met within ${timeoutMs} ms: ${condition}`);
      await this.#step();
    }
  }

  /** Advances time until `work` settles, and returns its result. */
  async settle<T>(work: Promise<T>, timeoutMs = 20_000): Promise<T> {
    let isSettled = false;
    const settled = (): void => {
      isSettled = true;
    };
    work.then(settled, settled);
    await this.until(() => isSettled, timeoutMs);
    return work;
  }

  async #step(): Promise<void> {
    this.clock.advance(this.stepMs);
    await nextIteration();
    await nextIteration();
  }
}

export function put({ node }: ScriptedMember, key: string, value = "v") {
  const request = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return node.proposer.propose({
    kind: "put",
    request: { ...request, key: fromUtf8(key), value: fromUtf8(value) },
  });
}

/** Returns the member's local key-value pairs in the range ["a", "z"). */
export async function keyValues({ state }: ScriptedMember) {
  const request = { limit: 0, revision: 0, sortOrder: 0, sortTarget: 0, serializable: true, keysOnly: false };
  const bounds = { minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 };
  const interval = { key: fromUtf8("a"), rangeEnd: fromUtf8("z"), countOnly: false };
  return (await state.store.range({ ...interval, ...request, ...bounds })).kvs;
}

/** Reads all chunks of a snapshot and closes it. */
export async function chunksOf({ chunks, close }: StateSnapshot): Promise<Uint8Array[]> {
  const copies: Uint8Array[] = [];
  try {
    for await (const chunk of chunks) copies.push(new Uint8Array(chunk));
  } finally {
    close();
  }
  return copies;
}

export async function* later(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}
