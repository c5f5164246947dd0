/**
 * Runs one deterministic simulation of a whole cluster: a fault phase, a healing phase with liveness checks,
 * and a final check of the clients' histories. See README.md in this directory.
 */

import { RequestError, StorageFailure } from "../../src/lib/errors.ts";
import { describeTimeline } from "../../src/lib/timeline.ts";
import { clusterVersionKnown } from "../../src/server/state/index.ts";
import {
  checkLeases,
  checkStoreHistory,
  checkWatches,
  countEvents,
  describeViolations,
  type LeaseHistory,
  Replay,
  type Violation,
} from "../support/checkers/index.ts";
import type { Storage } from "../support/harness/storages.ts";
import { LATE_MS_MAX } from "./environment/latency.ts";
import { SimNetwork } from "./environment/network.ts";
import { VirtualTime } from "./environment/virtual-time.ts";
import { FaultCounts } from "./fault-counts.ts";
import { ForcedRecovery } from "./faults/forced-recovery.ts";
import { Nemesis } from "./faults/nemesis.ts";
import { flagsOf } from "./flags.ts";
import { checkOldWatches, joinHistories, type ParentTimeline } from "./invariants/forked-timeline.ts";
import { GoldenHistory } from "./invariants/golden-history.ts";
import { LivenessChecks } from "./invariants/liveness-checks.ts";
import { RaftInvariants } from "./invariants/raft-invariants.ts";
import { InvariantViolation, ViolationRecorder } from "./invariants/violation.ts";
import { Cluster } from "./members/cluster.ts";
import type { FullMember } from "./members/full-member.ts";
import type { Observers } from "./members/observers.ts";
import type { Seams } from "./members/seams.ts";
import { digestOf } from "./members/state-member.ts";
import { Random, TraceHash } from "./random.ts";
import { drawSimulationSettings, type FaultKind, type SimulationSettings } from "./settings.ts";
import { ClientTransport } from "./workload/client-transport.ts";
import { GreedyClient } from "./workload/greedy-client.ts";
import { CALL_TIMEOUT_MS, KvClient, perform, type Recorder, recorded } from "./workload/kv-client.ts";
import { LeaseClient } from "./workload/lease-client.ts";
import { Operator } from "./workload/operator.ts";
import { WatchClient } from "./workload/watch-client.ts";

export interface SimulationOptions {
  readonly seed: number;
  /** Duration of the fault phase, in virtual milliseconds. The later phases take about half a minute more. */
  readonly safetyMs: number;
  readonly members?: number | undefined;
  /** The faults to inject. Drawn from the seed by default. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** Whether disks, messages and event loops suffer latency spikes. Drawn from the seed by default. */
  readonly isHarsh?: boolean | undefined;
  /** Number of lease clients. Drawn from the seed by default. */
  readonly leaseholders?: number | undefined;
  /** The members' engine. Defaults to memory. */
  readonly storage?: Storage | undefined;
  readonly seams?: Seams;
  /** Called with every event and every log line of the members. */
  readonly onTrace?: ((line: string) => void) | undefined;
}

export interface SimulationOutcome {
  readonly seed: number;
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly events: number;
  readonly counts: FaultCounts;
}

/** Maximum time for a write to succeed after healing. The members must then converge within `CONVERGE_MS`. */
const RECOVER_MS = 20_000;
const CONVERGE_MS = 10_000;
const CHANGES_MS = 3_000;
const CHANGE_QUERY_MS = 2_000;
const LIVENESS_CHECKS_MS = 60_000;
/**
 * Allowed delay from a lease's expiry to the deletion of its key. It covers the expiry scan, the revocation,
 * and a new leader that restarts the TTL.
 */
const LEASE_BOUND_MS = 5_000;
const LEASE_TTL_MS_MAX = 5_000;

const BURST_CLIENTS = 150;
const BURST_CLIENT_FIRST = 1_000;

/**
 * Runs production members, clients and fault injection in one process, under a single order of events. The
 * run is a pure function of the options.
 *
 * @throws InvariantViolation if a safety or liveness check fails.
 */
export async function runSimulation(run: SimulationOptions): Promise<SimulationOutcome> {
  // Continue in a microtask, whatever the caller's context. `drainMicrotasks()` relies on that.
  await Promise.resolve();
  return await new Simulation(run).run();
}

export class Simulation {
  readonly settings: SimulationSettings;
  readonly time: VirtualTime;
  readonly counts = new FaultCounts();
  readonly network: SimNetwork;
  readonly transport: ClientTransport;
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly #run: SimulationOptions;
  readonly #trace = new TraceHash();
  readonly violationRecorder = new ViolationRecorder();
  /** What the clients saw before the forced recovery, if there was one. */
  #parent: ParentTimeline | undefined;
  readonly #recorder: Recorder = { operations: [], serializable: [] };
  readonly #clients: KvClient[] = [];
  readonly #watchers: WatchClient[] = [];
  readonly #leaseholders: LeaseClient[] = [];
  readonly #greedyClient: GreedyClient;
  #bursts = 0;
  #isHealed = false;
  #isOver = false;
  #isClosing = false;
  #healedAtMs = 0;

  constructor(run: SimulationOptions) {
    this.#run = run;
    const { seed } = run;
    const random = new Random(seed, "settings");
    this.settings = drawSimulationSettings(random, run.members, run.faults, run.isHarsh, run.leaseholders);
    this.time = new VirtualTime(this.#trace, run.onTrace);
    this.network = new SimNetwork(this.time, new Random(seed, "network"), this.settings.network, this.counts);
    const founders = Array.from({ length: this.settings.members }, (_, i) => BigInt(i + 1));
    this.network.onSend = (from, message) => {
      // A member that bootstrapped a different cluster by mistake sends with an id that is unknown here.
      const invariants = this.cluster.host(from)?.observers.invariants;
      this.violationRecorder.guard(() => invariants?.sent(from, message));
    };
    this.transport = new ClientTransport(this.time, new Random(seed, "door"), () => this.cluster.members());
    this.#greedyClient = new GreedyClient({
      transport: this.transport,
      time: this.time,
      recorder: this.#recorder,
      violationRecorder: this.violationRecorder,
      counts: this.counts,
      random: new Random(seed, "greedy client"),
    });
    this.operator = new Operator(this, new Random(seed, "operator"));
    this.cluster = new Cluster({
      seed,
      storage: run.storage ?? "memory",
      founders,
      time: this.time,
      network: this.network,
      counts: this.counts,
      settings: this.settings,
      observers: {
        invariants: new RaftInvariants(founders.length, this.violationRecorder),
        golden: new GoldenHistory(this.violationRecorder),
        violationRecorder: this.violationRecorder,
      },
      violationRecorder: this.violationRecorder,
      seams: run.seams ?? {},
      operatorHooks: this.operator,
      onTrace: run.onTrace,
    });
    const flags = founders.map((id) => flagsOf(id, founders, "new"));
    for (const each of flags) this.cluster.add(each);
  }

  get #invariants(): RaftInvariants {
    return this.cluster.observers.invariants;
  }

  get #golden(): GoldenHistory {
    return this.cluster.observers.golden;
  }

  /** Records that a member has lost data that it had written. */
  forget(id: bigint): void {
    this.#invariants.forgotten(id);
    this.network.forget(id);
  }

  canDoWithout(id: bigint, voters: readonly bigint[]): boolean {
    return this.#invariants.canDoWithout(id, voters);
  }

  get isHealed(): boolean {
    return this.#isHealed;
  }

  async run(): Promise<SimulationOutcome> {
    const { seed, safetyMs } = this.#run;
    this.#startClients();
    const nemesis = new Nemesis(this, new Random(seed, "nemesis"));
    nemesis.start();
    this.#compareHashesPeriodically();
    this.#queryChangesPeriodically(new Random(seed, "change queries"));
    if (this.settings.faults.includes("forced recovery"))
      await new ForcedRecovery(this, nemesis, new Random(seed, "forced recovery")).run(safetyMs);
    await this.runUntil(safetyMs);
    await this.#heal();
    await this.#check();
    this.counts.add("operations checked", this.#recorder.operations.length);
    this.counts.add("serializable reads checked", this.#recorder.serializable.length);
    this.counts.add("revisions", this.#golden.log.length);
    this.counts.add("entries committed", this.#invariants.committedMax);
    this.counts.add("leaders", this.#invariants.leadersSeen);
    this.counts.add("hashes compared", this.#golden.hashesCompared);
    return {
      seed,
      traceHash: this.#trace.hex,
      virtualMs: this.time.nowMs,
      events: this.time.eventsRun,
      counts: this.counts,
    };
  }

  async runUntil(untilMs: number, isDone: () => boolean = () => false): Promise<void> {
    while (!isDone() && this.time.step(untilMs)) {
      // Let all the promise callbacks that the event triggered run.
      await drainMicrotasks();
      this.cluster.observe();
      if (this.violationRecorder.first !== undefined) throw this.violationRecorder.first;
    }
  }

  // ---- Clients.

  #startClients(): void {
    const { seed } = this.#run;
    const { clients, watchers, leaseholders, keys, thinkMs } = this.settings;
    const common = {
      transport: this.transport,
      time: this.time,
      recorder: this.#recorder,
      isOver: () => this.#isOver,
    };
    for (let id = 1; id <= clients; id++) {
      this.#clients.push(
        new KvClient({ ...common, id, random: new Random(seed, `kv ${id}`), keys, thinkMs }),
      );
    }
    for (let id = 1; id <= watchers; id++) {
      const random = new Random(seed, `watch ${id}`);
      const startRevision = random.pick([0, 1, 5, 100]);
      const isOver = (): boolean => this.#isClosing;
      this.#watchers.push(new WatchClient({ ...common, isOver, id, random, startRevision }));
    }
    for (let id = 1; id <= leaseholders; id++) {
      this.#leaseholders.push(new LeaseClient({ ...common, id, random: new Random(seed, `lease ${id}`) }));
    }
    if (this.settings.faults.includes("greedy client")) this.#track(this.#greedyClient.begin());
    for (const client of [...this.#clients, ...this.#watchers, ...this.#leaseholders])
      this.#track(client.run());
  }

  /**
   * Issues additional writes from concurrent clients, for example so that a member that misses them needs a
   * snapshot.
   */
  burst(writes: number, clients = BURST_CLIENTS): void {
    const burst = ++this.#bursts;
    const random = new Random(this.#run.seed, `burst ${this.time.nowMs}`);
    const context = { transport: this.transport, time: this.time, recorder: this.#recorder };
    const write = async (client: number): Promise<void> => {
      for (let i = 0; i < writes / clients && !this.#isHealed; i++) {
        const put = {
          kind: "put" as const,
          key: `b${random.below(4)}`,
          value: `${client}.${burst}.${i}`,
          lease: "",
        };
        await recorded(context, client, random, { kind: "txn", compares: [], success: [put], failure: [] });
        await this.transport.sleep(1);
      }
    };
    for (let i = 0; i < clients; i++) this.#track(write(BURST_CLIENT_FIRST + i));
  }

  sendGreedyRequest(): void {
    this.#track(this.#greedyClient.send());
  }

  #track(work: Promise<void>): void {
    work.catch((error: Error) => {
      this.violationRecorder.first ??= new InvariantViolation(
        "clients do not fail",
        error.stack ?? error.message,
      );
    });
  }

  /** Periodically checks that members have the same KV hash at the same revision. */
  #compareHashesPeriodically(): void {
    this.time.after(2_000, "hash", () => {
      if (this.#isClosing) return;
      const states = this.cluster
        .members()
        .flatMap(({ id, process, client, state }) =>
          client === undefined || state === undefined || process.isPaused ? [] : [{ id, process, state }],
        );
      // Use a revision that all members have reached, and skip members that have compacted it.
      const revision = Math.min(...states.map(({ state }) => state.store.currentRevision));
      for (const { id, process, state } of states) {
        if (state.store.compactRevision > revision || state.isReleased) continue;
        const isRemembered = state.store.compactionHashes.some((hash) => hash.revision === revision);
        const work = state.store.hashKv(revision).then((found) => {
          if (!process.isKilled) this.#golden.hashed(id, { ...found, isRemembered });
        });
        this.#track(work.catch(ignoreInterruption));
      }
      this.#compareHashesPeriodically();
    });
  }

  /** Periodically checks the changes that one of the members returns from its store and its change log. */
  #queryChangesPeriodically(random: Random): void {
    this.time.after(CHANGE_QUERY_MS, "change query", () => {
      if (this.#isClosing) return;
      const members = this.cluster
        .members()
        .filter(
          ({ client, process, state }) => client !== undefined && !process.isPaused && !state?.isReleased,
        );
      if (members.length > 0) {
        const work = random.pick(members).checkChanges(random);
        const counted = work.then(({ compactedChanges, gaps }) => {
          this.counts.add("compacted changes checked", compactedChanges);
          this.counts.add("gaps named by queries", gaps);
        });
        this.#track(counted.catch(ignoreInterruption));
      }
      this.#queryChangesPeriodically(random);
    });
  }

  // ---- Healing.

  async #heal(): Promise<void> {
    this.#isHealed = true;
    this.network.setBlocked(() => false);
    this.network.isDisturbed = false;
    this.cluster.heal();
    this.#startNamedPeriodically();
    // Wait for the latency spikes in progress to end.
    if (this.settings.latencySpikes !== undefined) await this.runUntil(this.time.nowMs + LATE_MS_MAX);
    // On a slow network, the greedy client's megabytes of data can stay in flight for a minute.
    if (this.settings.faults.includes("greedy client")) await this.runUntil(this.network.busyUntilMs);
    await this.#untilWriteSucceeds();
    this.operator.stopRemoved();
    this.#healedAtMs = this.time.nowMs;
    for (const watcher of this.#watchers) watcher.settle();
    await this.runUntil(this.time.nowMs + RECOVER_MS, () => !this.operator.isBusy);
    if (this.operator.isBusy) {
      this.violationRecorder.fail(
        "operator mistakes can be repaired",
        `not within ${RECOVER_MS} ms\n${this.cluster.describe()}`,
      );
    }
    // One operation of a slow disk can take seconds, during which its member cannot respond promptly.
    if (this.cluster.slowDisksUntilMs > this.time.nowMs) await this.runUntil(this.cluster.slowDisksUntilMs);
    await this.#untilAllServe();
    await this.#changeMembersConcurrently();
    await this.#checkHttp();
    await this.#runLivenessChecks();
    await this.runUntil(this.time.nowMs + LEASE_TTL_MS_MAX * 1.2 + LEASE_BOUND_MS + 1_000);
    const checks = Promise.all(this.#leaseholders.map((client) => client.checkAllKeys()));
    this.#track(checks.then(() => {}));
    let isChecked = false;
    void checks.then(() => {
      isChecked = true;
    });
    await this.runUntil(this.time.nowMs + CALL_TIMEOUT_MS, () => isChecked);
    this.#isOver = true;
    await this.runUntil(this.time.nowMs + CALL_TIMEOUT_MS + 1_000, () => this.transport.open === 0);
    await this.#untilEqual();
  }

  #startNamedPeriodically(): void {
    if (this.#isClosing) return;
    this.cluster.startNamed();
    this.time.after(1_000, "operator", () => this.#startNamedPeriodically());
  }

  async #untilWriteSucceeds(): Promise<void> {
    const untilMs = this.time.nowMs + RECOVER_MS;
    const random = new Random(this.#run.seed, "peace");
    let isWritten = false;
    const tryOnce = async (): Promise<void> => {
      const member = this.transport.pick(random);
      if (member === undefined) return;
      const request = { kind: "range" as const, key: "k0", rangeEnd: "", revision: 0 };
      const put = { kind: "put" as const, key: "peace", value: `peace.${this.time.nowMs}`, lease: "" };
      const write = { kind: "txn" as const, compares: [], success: [put], failure: [] };
      const callMs = this.time.nowMs;
      const wrote = await this.transport.call(member, (node) => perform(node, write), CALL_TIMEOUT_MS);
      const response = wrote.kind === "completed" ? wrote.value : undefined;
      const returnMs = response === undefined ? Number.POSITIVE_INFINITY : this.time.nowMs;
      this.#recorder.operations.push({ client: 0, callMs, returnMs, request: write, response });
      const read = await this.transport.call(member, (node) => perform(node, request), CALL_TIMEOUT_MS);
      isWritten ||= response !== undefined && read.kind === "completed";
    };
    while (!isWritten) {
      if (this.time.nowMs >= untilMs) {
        this.violationRecorder.fail(
          "liveness after healing",
          `no write succeeds within ${RECOVER_MS} ms\n${this.cluster.describe()}`,
        );
      }
      this.#track(tryOnce());
      await this.runUntil(this.time.nowMs + 1_000, () => isWritten);
    }
  }

  /** Runs before leadership is moved, because a new leader would hide a member that rejects the present one. */
  async #untilAllServe(): Promise<void> {
    const allServe = (): boolean => this.cluster.namedMembers().every(({ client }) => client !== undefined);
    await this.runUntil(this.time.nowMs + RECOVER_MS, allServe);
    if (!allServe())
      this.violationRecorder.fail(
        "every member follows the leader",
        `not within ${RECOVER_MS} ms\n${this.cluster.describe()}`,
      );
  }

  /**
   * Checks that two concurrent membership changes both get a prompt response. Raft allows one at a time, so
   * the second must not be left waiting.
   */
  async #changeMembersConcurrently(): Promise<void> {
    const leader = this.cluster.members().find(({ id, client }) => client?.leaderId === id);
    const self = leader?.client?.state.membership.list().find(({ id }) => id === leader.id);
    if (leader === undefined || self === undefined) return;
    let responses = 0;
    const changes = [1, 2].map(async () => {
      await this.transport.call(
        leader,
        (node) => node.members.update(self.id, self.peerUrls),
        CALL_TIMEOUT_MS,
      );
      responses++;
    });
    this.#track(Promise.all(changes).then(() => {}));
    await this.runUntil(this.time.nowMs + CHANGES_MS, () => responses === changes.length);
    if (responses < changes.length)
      this.violationRecorder.fail(
        "membership changes get a response",
        `${responses} of ${changes.length} within ${CHANGES_MS} ms`,
      );
  }

  async #runLivenessChecks(): Promise<void> {
    const common = {
      transport: this.transport,
      time: this.time,
      recorder: this.#recorder,
      violationRecorder: this.violationRecorder,
    };
    const livenessChecks = new LivenessChecks({ ...common, random: new Random(this.#run.seed, "trials") });
    let isDone = false;
    const work = livenessChecks.run(this.cluster.members());
    this.#track(
      work.then(() => {
        isDone = true;
      }),
    );
    await this.runUntil(this.time.nowMs + LIVENESS_CHECKS_MS, () => isDone);
    if (!isDone)
      this.violationRecorder.fail(
        "liveness checks finish after healing",
        `not within ${LIVENESS_CHECKS_MS} ms`,
      );
  }

  /**
   * Checks that every member serves HTTP, even if loading the HTTP code failed earlier for lack of file
   * descriptors.
   */
  async #checkHttp(): Promise<void> {
    for (const { id, client, connections } of this.cluster.members()) {
      if (client === undefined) continue;
      let isServed = false;
      void connections.requestHttp().then((result) => {
        isServed = result;
      });
      await drainMicrotasks();
      if (!isServed) this.violationRecorder.fail("HTTP is served after healing", `not by member ${id}`);
    }
  }

  /** Checks that the files of interrupted snapshots are removed. */
  async #untilNoPartialSnapshots(): Promise<void> {
    const untilMs = this.time.nowMs + CONVERGE_MS;
    let drafts: readonly string[] = [];
    let isClean = false;
    const check = async (): Promise<void> => {
      const lists = this.cluster.namedMembers().map((member) => member.partialSnapshots());
      drafts = (await Promise.all(lists)).flat();
      isClean = drafts.length === 0;
    };
    while (!isClean && this.time.nowMs < untilMs) {
      this.#track(check());
      await this.runUntil(this.time.nowMs + 500, () => isClean);
    }
    if (!isClean) this.violationRecorder.fail("no partial snapshot remains", String(drafts));
  }

  async #untilEqual(): Promise<void> {
    const untilMs = this.time.nowMs + CONVERGE_MS;
    let isEqual = false;
    await this.runUntil(untilMs, () => {
      const nodes = this.cluster.namedMembers().map((member) => member.node);
      isEqual = nodes.every(
        (node) =>
          node !== undefined &&
          node.appliedIndex === nodes[0]!.appliedIndex &&
          node.appliedIndex === node.raftIndex &&
          node.clusterVersion === clusterVersionKnown,
      );
      return isEqual && this.cluster.namedMembers().every((member) => member.client !== undefined);
    });
    if (!isEqual) {
      this.violationRecorder.fail(
        "all members converge",
        `not within ${CONVERGE_MS} ms\n${this.cluster.describe()}`,
      );
    }
    await this.#compareStates(this.cluster.namedMembers());
    this.#checkLogs();
    await this.#untilNoPartialSnapshots();
  }

  /**
   * Checks that the WALs are bounded. Skipped with failing disks, because a snapshot that ran out of space is
   * retried only a minute later.
   */
  #checkLogs(): void {
    const { faults } = this.settings;
    if (!faults.includes("greedy client") || faults.includes("failing disk")) return;
    for (const { id, excessLogBytes } of this.cluster.namedMembers()) {
      if (excessLogBytes <= 0) continue;
      this.violationRecorder.fail(
        "a log stays short",
        `the WAL of member ${id} is ${excessLogBytes} bytes too large`,
      );
    }
  }

  /**
   * Checks that the members have equal states. All digests start at the same instant, and virtual time
   * advances until they finish.
   */
  async #compareStates(members: readonly FullMember[]): Promise<void> {
    const works = members.map(async ({ state }) => {
      const list = state!.membership.list().map(({ id, isLearner }) => `${id}${isLearner ? "l" : ""}`);
      const timelines = state!.timelines.records.map(describeTimeline);
      return `${await digestOf(state!)} members ${list} timelines ${timelines}`;
    });
    let digests: readonly string[] | undefined;
    this.#track(
      Promise.all(works).then((found) => {
        digests = found;
      }),
    );
    await drainMicrotasks();
    await this.runUntil(this.time.nowMs + CONVERGE_MS, () => digests !== undefined);
    const other = digests?.findIndex((digest) => digest !== digests![0]) ?? 0;
    if (other < 0) return;
    const detail = `members ${members[0]!.id} and ${members[other]!.id}:\n${digests?.[0]}\n${digests?.[other]}`;
    this.violationRecorder.fail("converged members have equal states", detail);
  }

  // ---- History checks.

  async #check(): Promise<void> {
    // Let watches receive the events in flight. With a slow disk, they catch up on history in small batches.
    await this.runUntil(this.time.nowMs + 2_000);
    await this.runUntil(this.time.nowMs + CONVERGE_MS, () =>
      this.#watchers.every((watcher) => watcher.nextRevision > this.#golden.lastRevision),
    );
    this.#isClosing = true;
    for (const watcher of this.#watchers) watcher.finish(this.#golden.lastRevision);
    this.#checkClients(this.#healedAtMs);
  }

  /**
   * Checks what the clients saw before a forced recovery, and continues with the checks of the new timeline. Call
   * this before any client has reached the recovered member.
   */
  beginTimeline(observers: Observers, forkRevision: number): void {
    this.#checkClients(Number.POSITIVE_INFINITY);
    const operations = this.#recorder.operations.splice(0);
    this.counts.add("operations checked", operations.length);
    this.counts.add("serializable reads checked", this.#recorder.serializable.splice(0).length);
    for (const watcher of this.#watchers) watcher.restartHistory();
    // A recovery can lose grants, renewals and revocations, so the guarantees of a lease end with its timeline.
    for (const { leases } of this.#leaseholders) leases.length = 0;
    this.#parent = { operations, forkRevision, endMs: this.time.nowMs };
    this.cluster.observers = observers;
  }

  /** @param quietFromMs - The time from which there were no faults. */
  #checkClients(quietFromMs: number): void {
    const { deletedAtMs, jump } = this.#golden;
    const seen = {
      ...this.#recorder,
      watches: this.#watchers.map((watcher) => watcher.history),
      log: this.#golden.log,
    };
    const parent = this.#parent;
    const history = parent === undefined ? seen : joinHistories(parent, jump!, seen);
    const { watches, log } = history;
    const leases: LeaseHistory[] = this.#leaseholders.flatMap((client) => client.histories(deletedAtMs));
    const rateMax = 1 + 2 * this.settings.driftMax;
    // The search covers only the first operations, which the check of the parent timeline has searched.
    const verdict = checkStoreHistory(history, { rateMax, ...(parent && { searchedMax: 0 }) });
    const violations: Violation[] = [
      ...(parent === undefined ? [] : checkOldWatches(seen.watches, jump!)),
      ...verdict.violations,
      ...checkWatches(watches, verdict.replay ?? new Replay(log)),
      ...checkLeases(leases, {
        driftMax: rateMax - 1,
        quietFromMs,
        boundMs: LEASE_BOUND_MS,
      }),
    ];
    this.counts.add("watch events checked", countEvents(watches));
    this.counts.add("leases checked", leases.length);
    this.counts.add("operations searched", verdict.operationsSearched);
    if (violations.length > 0) {
      throw new InvariantViolation(violations[0]!.guarantee, `\n${describeViolations(violations)}`);
    }
    if (verdict.kind !== "linearizable")
      throw new InvariantViolation("linearizability", "the checker could not reach a verdict");
  }
}

/**
 * Ignores the expected failures of a hash computation or a query (compaction, shutdown or a disk failure), and
 * rethrows all others.
 */
function ignoreInterruption(error: unknown): void {
  const code = error instanceof RequestError ? error.code : undefined;
  const isInterrupted = code === "compacted" || code === "stopped" || code === "leaderChanged";
  if (!isInterrupted && !(error instanceof StorageFailure)) throw error;
}

/**
 * Resolves once the microtask queue is empty. Called from a microtask, `process.nextTick` fires only after
 * all other microtasks. This avoids a real event-loop iteration, which costs more than most simulated events.
 */
function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
