/**
 * Manages the members of a simulated cluster: creates their disks and processes, crashes and restarts them,
 * and judges whether a member's exit is expected.
 */

import { type Logger, silentLogger } from "../../../src/lib/logger.ts";
import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import { clusterVersionBaseline, clusterVersionKnown } from "../../../src/server/state/index.ts";
import type { MemberIdentity } from "../../../src/server/storage/index.ts";
import type { Storage } from "../../support/harness/storages.ts";
import { type CrashMode, SimFs } from "../environment/disk.ts";
import { SimDiskDatabase } from "../environment/disk-database.ts";
import { lateByMs } from "../environment/latency.ts";
import type { SimNetwork } from "../environment/network.ts";
import { SimProcess } from "../environment/process.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FaultCounts } from "../fault-counts.ts";
import { CLUSTER_ID, FoundingMembers, flagsOf, idAt } from "../flags.ts";
import { InvariantViolation, type ViolationRecorder } from "../invariants/violation.ts";
import { Random } from "../random.ts";
import type { SimulationSettings } from "../settings.ts";
import { type ForcedStart, FullMember } from "./full-member.ts";
import type { Observers } from "./observers.ts";
import type { Seams } from "./seams.ts";

/** The storage that holds a member's data directory. */
export interface Disk {
  readonly fs: SimFs;
  readonly database: SimDiskDatabase | undefined;
}

/** The host of a member: the disk and the configuration that persist across its incarnations. */
export interface Host {
  readonly id: bigint;
  fs: SimFs;
  database: SimDiskDatabase | undefined;
  runs: number;
  /** The highest cluster version that the installed build supports. */
  versionKnown: number;
  member: FullMember | undefined;
  /** The bootstrap flags with which the member is started. */
  flags: InitialMembers;
  isRemoved: boolean;
  /** Whether a disk fault was injected, which makes a storage failure an expected exit. */
  isDiskFailing: boolean;
  /** Whether the operator has stopped the member. It stays down until the operator starts it. */
  isHeld: boolean;
  /**
   * Whether wrong flags made the member bootstrap a different cluster, in which it is the only running
   * member.
   */
  isStray: boolean;
  /** A copy of the data directory, made by the operator. */
  backup: Disk | undefined;
  /** The checks of the timeline to which the member's data belongs. */
  observers: Observers;
  /** Set while the member's flags include --force-new-cluster. */
  forced: ForcedStart | undefined;
  /** Whether a forced recovery has continued without the member. Clients no longer reach it. */
  isLost: boolean;
}

/** Hooks through which the simulated operator follows and influences the lifecycle of members. */
export interface OperatorHooks {
  /** Returns the flags to use for a member's first start, which may differ from the correct ones. */
  firstFlags(flags: InitialMembers): InitialMembers;
  /** Called when a member exits with an error. Returns true if the operator handles the exit. */
  ended(host: Host, error: Error): boolean;
  /** Called when a member has accepted its data directory and is about to contact its peers. */
  opened(host: Host, identity: MemberIdentity): void;
  serves(host: Host): void;
}

export interface ClusterOptions {
  readonly seed: number;
  readonly storage: Storage;
  readonly time: VirtualTime;
  readonly network: SimNetwork;
  readonly counts: FaultCounts;
  readonly settings: SimulationSettings;
  readonly observers: Observers;
  readonly violationRecorder: ViolationRecorder;
  readonly seams: Seams;
  readonly onTrace: ((line: string) => void) | undefined;
  /** Ids of the founding members. */
  readonly founders: readonly bigint[];
  readonly operatorHooks: OperatorHooks;
}

/** The members of a simulation, with their disks and processes. Includes members that are down or removed. */
export class Cluster {
  readonly #options: ClusterOptions;
  readonly #hosts = new Map<bigint, Host>();
  readonly #foundingMembers: FoundingMembers;
  #nextId: bigint;
  /** The checks of the current timeline. */
  observers: Observers;
  /** The time at which the last disk operation that began before the healing ends. */
  slowDisksUntilMs = 0;
  readonly #slowness = new WeakMap<SimFs | SimDiskDatabase, number>();
  #failures = 0;
  #isHealed = false;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.observers = options.observers;
    this.#foundingMembers = new FoundingMembers(options.founders);
    this.#nextId = BigInt(options.founders.length + 1);
  }

  /** Allocates the id for a new member, which also names its new host. */
  takeId(): bigint {
    return this.#nextId++;
  }

  /** Returns the members that have a live process and belong to this cluster. */
  members(): FullMember[] {
    return [...this.#hosts.values()].flatMap(({ member, isStray, isLost }) =>
      member === undefined || member.process.isKilled || isStray || isLost ? [] : [member],
    );
  }

  host(id: bigint): Host | undefined {
    return this.#hosts.get(id);
  }

  /** Returns the hosts of all members that were ever started, except the removed ones. */
  hosts(): Host[] {
    return [...this.#hosts.values()].filter(({ isRemoved }) => !isRemoved);
  }

  /** Returns the ids of all members that were ever started, except the removed ones. */
  ids(): bigint[] {
    return this.hosts().map(({ id }) => id);
  }

  observe(): void {
    for (const { member } of this.#hosts.values()) member?.observe();
  }

  /** Returns the members in the most recent membership. */
  namedMembers(): FullMember[] {
    return this.namedIds().flatMap((id) => this.#hosts.get(id)?.member ?? []);
  }

  /**
   * Starts members that are in the membership but were never started. This happens when the response to a
   * member addition is lost.
   */
  startNamed(): void {
    const ids = this.namedIds();
    for (const id of ids) if (!this.#hosts.has(id)) this.add(flagsOf(id, ids, "existing"));
  }

  namedIds(): bigint[] {
    const running = this.members().filter((member) => member.node !== undefined);
    const newest = running.sort((left, right) => right.node!.appliedIndex - left.node!.appliedIndex)[0];
    return newest?.node?.state.membership.list().map((member) => member.id) ?? [];
  }

  /** Adds and starts a member with an empty disk, unless `startNamed()` has already done so. */
  add(flags: InitialMembers): void {
    const id = idAt(flags.self.peerUrls);
    if (this.#hosts.has(id)) return;
    const host: Host = {
      id,
      flags,
      runs: 0,
      versionKnown: clusterVersionBaseline,
      member: undefined,
      backup: undefined,
      isRemoved: false,
      isDiskFailing: false,
      isHeld: false,
      isStray: false,
      observers: this.observers,
      forced: undefined,
      isLost: false,
      ...this.#emptyDisk(id, 0),
    };
    this.#hosts.set(id, host);
    this.#start(host, this.#options.operatorHooks.firstFlags(flags));
  }

  #emptyDisk(id: bigint, run: number): Disk {
    const { storage } = this.#options;
    const isOnDisk = storage === "rocksdb" || (storage === "mixed" && id % 2n === 0n);
    const options = this.#databaseOptions(id, run, () => this.#hosts.get(id)?.database);
    return {
      fs: this.#createDisk(id, run, (fsOptions) => new SimFs(fsOptions)),
      database: isOnDisk ? new SimDiskDatabase(options) : undefined,
    };
  }

  /**
   * Stops a member on the operator's behalf and returns its disk. The member stays down until `startOn()` is
   * called.
   */
  hold(host: Host): Disk {
    host.isHeld = true;
    host.member?.kill();
    return { fs: host.member?.fs ?? host.fs, database: host.member?.database ?? host.database };
  }

  /** Starts a member that `hold()` stopped, on `disk` or on an empty disk. */
  startOn(host: Host, disk: Disk | undefined, flags = host.flags, mode: CrashMode = "clean"): void {
    const { id, runs } = host;
    const found = disk === undefined ? this.#emptyDisk(id, runs) : this.#rebooted(host, disk, mode);
    Object.assign(host, { ...found, isDiskFailing: found.fs.isShort, isHeld: false, isStray: false });
    this.#start(host, flags);
  }

  /**
   * Starts a second process on a copy of the member's current data directory, with the flags of a new member.
   */
  startCopy({ id, member, versionKnown }: Host, onOpened: () => void): Promise<void> {
    const disk = copyOf(member!, this.#copies);
    const run = this.#copies++;
    const host = this.takeId();
    const flags = flagsOf(host, [id, host], "existing");
    return this.#process(id, `copy${run} of m${id}`, disk, flags, versionKnown, onOpened, () => {}).start();
  }

  #copies = 0;

  /** Copies the member's data directory while the member is running, as `cp` would. */
  backUp(host: Host): void {
    if (host.member !== undefined) host.backup = copyOf(host.member, host.runs);
  }

  /**
   * Kills the member immediately and restarts it after `downMs`. `mode` decides what happens to its unsynced
   * data.
   */
  crash(member: FullMember, mode: CrashMode, downMs: number): void {
    const host = this.#hosts.get(member.id)!;
    if (host.member !== member || member.process.isKilled) return;
    member.kill();
    this.#rebootLater(host, member, mode, downMs);
  }

  /** Stops the member gracefully and restarts it after `downMs`. */
  restart(member: FullMember, downMs: number): void {
    const host = this.#hosts.get(member.id)!;
    member.process.run(() => {
      member.stop().then(
        () => this.crash(member, "clean", downMs),
        (error: Error) => this.#died(host, member, error),
      );
    });
  }

  failDisk(member: FullMember, code: string): void {
    this.#hosts.get(member.id)!.isDiskFailing = true;
    this.#failures++;
    if (member.database !== undefined && this.#failures % 2 === 0) member.database.failNext();
    else member.fs.failNext(code);
  }

  /** Fills the member's disk so that only `freeBytes` remain. */
  fillDisk({ id, fs }: FullMember, freeBytes: number): void {
    this.#hosts.get(id)!.isDiskFailing = true;
    fs.capacityBytes = fs.usedBytes + freeBytes;
  }

  /** Makes other processes use up all file descriptors on the member's host. */
  takeDescriptors({ id, fs }: FullMember): void {
    this.#hosts.get(id)!.isDiskFailing = true;
    fs.isWithoutDescriptors = true;
  }

  endShortage(id: bigint): void {
    this.#hosts.get(id)?.fs.endShortage();
  }

  slowDisk(member: FullMember, factor: number): void {
    this.#slowness.set(member.fs, factor);
    if (member.database !== undefined) this.#slowness.set(member.database, factor);
  }

  #rebootLater(host: Host, member: FullMember, mode: CrashMode, downMs: number): void {
    this.#options.time.after(downMs, `start m${host.id}`, () => {
      if (host.member !== member || host.isRemoved || host.isHeld) return;
      Object.assign(host, this.#rebooted(host, member, mode));
      host.isDiskFailing = host.fs.isShort;
      this.#start(host);
    });
  }

  #rebooted({ id, runs }: Host, { fs, database }: Disk, mode: CrashMode): Disk {
    const options = this.#databaseOptions(id, runs, () => this.#hosts.get(id)?.database);
    return {
      fs: this.#createDisk(id, runs, (fsOptions) => fs.reboot(mode, fsOptions)),
      database: database?.reboot(mode, options),
    };
  }

  #createDisk(
    id: bigint,
    run: number,
    create: (options: ConstructorParameters<typeof SimFs>[0]) => SimFs,
  ): SimFs {
    const random = new Random(this.#options.seed, `disk ${id} ${run}`);
    const fs: SimFs = create({
      seed: random.below(0x4000_0000),
      delay: () => this.#diskTime(id, random, fs),
    });
    if (this.#isHealed) fs.endShortage();
    return fs;
  }

  #databaseOptions(
    id: bigint,
    run: number,
    database: () => SimDiskDatabase | undefined,
  ): ConstructorParameters<typeof SimDiskDatabase>[0] {
    const random = new Random(this.#options.seed, `database ${id} ${run}`);
    return {
      seed: random.below(0x4000_0000),
      // Most reads are served from the page cache.
      delay: (operation) =>
        this.#diskTime(id, random, database(), operation === "getMany" || operation === "next" ? 0.1 : 1),
    };
  }

  /** Resolves after the simulated latency of one disk operation. */
  #diskTime(id: bigint, random: Random, disk: SimFs | SimDiskDatabase | undefined, share = 1): Promise<void> {
    const { time, settings } = this.#options;
    const factor = this.#isHealed ? 0.1 : ((disk && this.#slowness.get(disk)) ?? 1);
    const process = this.#hosts.get(id)?.member?.process;
    const lateMs = this.#isHealed ? 0 : lateByMs(random, settings.latencySpikes?.diskRate);
    const delayMs = random.around(settings.diskMs * factor * share) + lateMs;
    if (!this.#isHealed) this.slowDisksUntilMs = Math.max(this.slowDisksUntilMs, time.nowMs + delayMs);
    return new Promise((resolve) => {
      if (process === undefined) time.after(delayMs, "disk", resolve);
      else process.post(delayMs, "disk", resolve);
    });
  }

  #start(host: Host, flags = host.flags): void {
    const { counts, operatorHooks } = this.#options;
    host.versionKnown = this.#nextBuild(host);
    const name = `m${host.id}.${host.runs++}`;
    const onOpened = (identity: MemberIdentity): void => {
      host.isStray = identity.clusterId !== CLUSTER_ID;
      operatorHooks.opened(host, identity);
    };
    const onFatal = (error: Error): void => this.#died(host, member, error);
    const member: FullMember = this.#process(
      host.id,
      name,
      host,
      flags,
      host.versionKnown,
      onOpened,
      onFatal,
    );
    host.member = member;
    member.start().then(
      () => {
        counts.add("members up");
        operatorHooks.serves(host);
      },
      (error: Error) => this.#died(host, member, error),
    );
  }

  #process(
    id: bigint,
    name: string,
    { fs, database }: Disk,
    flags: InitialMembers,
    versionKnown: number,
    onOpened: (identity: MemberIdentity) => void,
    onFatal: (error: Error) => void,
  ): FullMember {
    const { time, network, settings, seams, onTrace, seed } = this.#options;
    const { observers, forced } = this.#hosts.get(id)!;
    const random = new Random(seed, `member ${name}`);
    const { driftMax, latencySpikes } = settings;
    const rate = this.#isHealed ? 1 : 1 + driftMax * (2 * random.fraction() - 1);
    const clock = { offsetMs: random.below(1_000_000), rate };
    const schedulingFaults =
      latencySpikes === undefined || this.#isHealed
        ? undefined
        : { random: new Random(seed, `unrest of ${name}`), ...latencySpikes };
    const process = new SimProcess(time, name, clock, schedulingFaults);
    return new FullMember({
      id,
      process,
      fs,
      database,
      random,
      settings,
      network,
      flags,
      foundingMembers: this.#foundingMembers,
      ...observers,
      forced,
      seams,
      versionKnown,
      onOpened,
      onFatal,
      log: onTrace === undefined ? silentLogger : traceLog(onTrace, () => `${time.nowMs} ${name}`),
      nowMs: () => time.nowMs,
    });
  }

  /**
   * Chooses the build for a member's next start. Members are never downgraded, and none uses the old build
   * once the cluster version has been raised.
   */
  #nextBuild({ id, runs, versionKnown }: Host): number {
    const { seed, settings } = this.#options;
    const isAgreed = this.members().some(
      (member) => (member.state?.clusterVersion ?? 0) > clusterVersionBaseline,
    );
    if (!settings.isUpgraded || this.#isHealed || versionKnown > clusterVersionBaseline || isAgreed)
      return clusterVersionKnown;
    return new Random(seed, `build ${id} ${runs}`).chance(runs === 0 ? 0.2 : 0.6)
      ? clusterVersionKnown
      : clusterVersionBaseline;
  }

  /** Handles a member's fatal error. An exit that no injected fault explains is an invariant violation. */
  #died(host: Host, member: FullMember, error: Error): void {
    if (host.member !== member || member.process.isKilled) return;
    if (error instanceof InvariantViolation) return;
    if (error.name === "UsageError" && /permanently removed/.test(error.message)) {
      this.#options.counts.add("members gone after removal");
      host.isRemoved = true;
      member.kill();
      return;
    }
    if (error.name === "RequestError" && (error as { code?: string }).code === "stopped") return;
    if (host.forced !== undefined && /this member is not part of the cluster/.test(error.message)) {
      host.forced.rejected();
      return;
    }
    if (host.isLost && error.name === "UsageError" && member.node === undefined) {
      // The member had not joined yet, and the members in its flags are gone.
      this.hold(host);
      return;
    }
    if (this.#options.operatorHooks.ended(host, error)) return;
    // A failed snapshot must not be fatal. The log holds the same data, so the snapshot can wait until
    // resources are available.
    const isForSnapshot = /snapshot.*(?:ENOSPC|EMFILE)/s.test(error.message);
    if (error.name === "StorageFailure" && host.isDiskFailing && !isForSnapshot) {
      this.#options.counts.add("members stopped by disk failures");
      member.kill();
      // The next process may find data in the page cache that never reached the disk.
      const random = new Random(this.#options.seed, `failed disk ${host.id} ${host.runs}`);
      this.#rebootLater(host, member, random.pick(["clean", "dropped", "torn"]), 1_000);
      return;
    }
    this.#options.violationRecorder.first ??= new InvariantViolation(
      "members do not fail",
      `member ${host.id}: ${error.stack ?? error.message}`,
    );
  }

  /**
   * Ends all faults: resets the clock rates, speeds up the disks, resumes paused members and restarts stopped
   * ones. Members on the old build are upgraded.
   */
  heal(): void {
    this.#isHealed = true;
    for (const host of this.#hosts.values()) {
      const { member } = host;
      host.fs.endShortage();
      if (member === undefined || host.isRemoved || host.isHeld) continue;
      member.process.setRate(1);
      member.process.stopSchedulingFaults();
      if (member.process.isPaused) member.process.resume();
      if (member.process.isKilled) this.#rebootLater(host, member, "dropped", HEAL_RESTART_MS);
      else if (host.versionKnown < clusterVersionKnown) this.crash(member, "clean", HEAL_RESTART_MS);
    }
  }

  describe(): string {
    return [...this.#hosts.values()]
      .map(({ id, member, isRemoved }) => {
        if (isRemoved || member === undefined) return `  member ${id}: removed`;
        const { node, process } = member;
        const state = process.isKilled ? "down" : process.isPaused ? "paused" : "up";
        if (node === undefined) return `  member ${id}: ${state}, reading its disk`;
        const members = node.state.membership
          .list()
          .map((other) => `${other.id}${other.isLearner ? "l" : ""}`);
        return (
          `  member ${id}: ${state}, leader ${node.leaderId} in term ${node.term}, committed ${node.raftIndex}, ` +
          `applied ${node.appliedIndex}, members ${members}, ${member.client === undefined ? "not serving" : "serving"}`
        );
      })
      .join("\n");
  }
}

const HEAL_RESTART_MS = 100;

function copyOf({ fs, database }: Disk, seed: number): Disk {
  return { fs: fs.copy({ seed }), database: database?.copy({ seed }) };
}

function traceLog(onTrace: (line: string) => void, where: () => string): Logger {
  const line =
    (level: string) =>
    (message: string, fields: unknown = {}): void => {
      const text = JSON.stringify(fields, (_, value) => (typeof value === "bigint" ? String(value) : value));
      onTrace(`${where()} ${level}: ${message} ${text}`);
    };
  return { debug: line("debug"), info: line("info"), warn: line("warn"), error: line("error") };
}
