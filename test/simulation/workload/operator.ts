/**
 * A simulated operator that makes mistakes with data directories and flags. It checks that members either
 * reject each mistake with a specific error or are unharmed by it.
 */

import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import type { MemberIdentity } from "../../../src/server/storage/index.ts";
import { flagsOf, idAt, peerUrlOf } from "../flags.ts";
import type { Disk, Host, OperatorHooks } from "../members/cluster.ts";
import type { ClientSide } from "../members/seams.ts";
import type { Random } from "../random.ts";
import type { Simulation } from "../simulation.ts";

export const mistakes = [
  "disks lost",
  "directories swapped",
  "directories copied",
  "old copies started",
  "wrong flags at a restart",
] as const;
export type Mistake = (typeof mistakes)[number];

/** The errors by which the operator recognizes each mistake. */
const startErrors = {
  startedBefore: /has already been bootstrapped, and the data directory does not hold its data/,
  removed: /this member was removed/,
  directoryOfOther: /is the data directory of .*, but the flags describe/,
  runsElsewhere: /is already running at .* is a copy of its data directory/,
  olderCopy: /this member has lost entries of its log/,
} as const;

/** Error codes which mean that a retried membership change has already been made. */
const doneBefore: ReadonlySet<string> = new Set([
  "memberNotFound",
  "memberExists",
  "memberNotLearner",
  "peerUrlExists",
]);

const CALL_TIMEOUT_MS = 9_000;
const RETRY_MS = 500;
/** Mean time until the operator notices a member that has formed a different cluster. */
const NOTICE_MS = 2_000;

/**
 * Makes occasional mistakes, reads the member's error, and repairs the mistake as
 * docs/operations/troubleshooting.md describes.
 */
export class Operator implements OperatorHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  /**
   * The mistake that is not repaired yet. There is at most one, because otherwise a majority could lose its
   * data.
   */
  #unrepaired:
    | { readonly mistake: Mistake; readonly hosts: readonly Host[]; readonly disks?: readonly Disk[] }
    | undefined;

  #isFirstWrong = false;
  /** Number of membership changes and leadership transfers that the nemesis has in flight. */
  changesInFlight = 0;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
  }

  get isBusy(): boolean {
    return this.#unrepaired !== undefined;
  }

  /**
   * Drops the current mistake if its members have been removed meanwhile. No peer may be left to notify them
   * of the removal.
   */
  stopRemoved(): void {
    const named = this.#simulation.cluster.namedIds();
    if (this.#unrepaired?.hosts.every(({ id }) => !named.includes(id))) this.#unrepaired = undefined;
  }

  makeMistake(mistake: Mistake): void {
    // Without strict reconfiguration checks, a removal could coincide with a disk loss and leave only one of
    // three members.
    const isUnguarded = !this.#simulation.settings.isStrictReconfiguration && this.changesInFlight > 0;
    if (this.isBusy || isUnguarded) return;
    const hosts = this.#random.shuffled(this.#eligibleHosts());
    const [host, other] = hosts;
    if (host === undefined || other === undefined) return;
    switch (mistake) {
      case "disks lost":
        // With flags that list only itself, the member would form its own cluster until a peer connects
        // (src/server/peer/admission/admission.ts).
        if (host.flags.members.length === 1) return;
        this.#begin(mistake, [host]);
        this.#loseDisk(host);
        return;
      case "directories swapped":
        this.#begin(mistake, [host, other]);
        this.#swap(host, other);
        return;
      case "directories copied":
        this.#begin(mistake, [host]);
        this.#copy(host);
        return;
      case "old copies started":
        this.#restoreBackup(hosts);
        return;
      case "wrong flags at a restart": {
        this.#begin(mistake, [host]);
        const disk = this.#simulation.cluster.hold(host);
        const flags = this.#wrongFlags(host, other);
        this.#after(this.#random.around(500), () => this.#simulation.cluster.startOn(host, disk, flags));
      }
    }
  }

  /**
   * Returns the flags for a member's first start. They are sometimes wrong, which can make the member
   * bootstrap a different cluster.
   */
  firstFlags(flags: InitialMembers): InitialMembers {
    const { settings, isHealed } = this.#simulation;
    if (!settings.faults.includes("operator mistake") || isHealed || this.#isFirstWrong) return flags;
    if (flags.members.length < 3 || !this.#random.chance(0.3)) return flags;
    // At most one member gets wrong flags, so that the others can form the cluster.
    this.#isFirstWrong = true;
    this.#simulation.counts.add("wrong flags at a first start");
    const others = flags.members.filter((member) => member !== flags.self);
    const members = [flags.self, ...others.slice(1)];
    const state = flags.state === "new" ? "existing" : "new";
    return this.#random.pick([
      { ...flags, token: "other" },
      { ...flags, state },
      { ...flags, members },
      { ...flags, state, members },
    ]);
  }

  /**
   * Returns the members on which a mistake is detectable: they are serving, and all members know that they
   * have served. Otherwise a lost disk would look like a first start. Returns none if there are fewer than
   * three voters.
   */
  #eligibleHosts(): Host[] {
    const { cluster } = this.#simulation;
    const ids = cluster.namedIds();
    const named = ids.map((id) => cluster.host(id));
    const voters = this.#voters();
    const isEligible = (host: Host | undefined): host is Host =>
      host?.member?.client !== undefined &&
      !host.member.process.isPaused &&
      named.every(
        (each) =>
          each?.member?.node?.state.membership.list().find(({ id }) => id === host.id)?.name ===
          `m${host.id}`,
      );
    return voters.length < 3 ? [] : named.filter(isEligible);
  }

  /**
   * Returns the voters according to the member with the highest applied index, which includes changes that
   * others have not applied yet.
   */
  #voters(): bigint[] {
    const nodes = this.#simulation.cluster.members().flatMap(({ node }) => node ?? []);
    const [newest] = nodes.sort((left, right) => right.appliedIndex - left.appliedIndex);
    const members = newest?.state.membership.list() ?? [];
    return members.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  #begin(mistake: Mistake, hosts: readonly Host[], disks: readonly Disk[] = []): void {
    this.#simulation.counts.add(mistake);
    this.#unrepaired = { mistake, hosts, disks };
  }

  /**
   * Restarts a member on an empty disk. Half of the time the other members lose power too, so the member
   * cannot query them when it starts.
   */
  #loseDisk(host: Host): void {
    const { cluster, counts } = this.#simulation;
    const voters = this.#voters();
    const disk = cluster.hold(host);
    if (this.#random.chance(0.5)) {
      counts.add("disks lost in a power cut");
      for (const member of cluster.members()) {
        if (this.#random.chance(0.8)) cluster.crash(member, "dropped", 500 + this.#random.around(2_000));
      }
    }
    this.#after(this.#random.around(500), () => {
      const isSafe = this.#simulation.canDoWithout(host.id, voters);
      if (isSafe) this.#simulation.forget(host.id);
      else {
        counts.add("disks found again");
        this.#unrepaired = undefined;
      }
      cluster.startOn(host, isSafe ? undefined : disk);
    });
  }

  #swap(left: Host, right: Host): void {
    const { cluster } = this.#simulation;
    const disks = [cluster.hold(left), cluster.hold(right)] as const;
    this.#unrepaired = { ...this.#unrepaired!, disks };
    this.#after(this.#random.around(500), () => {
      cluster.startOn(left, disks[1]);
      cluster.startOn(right, disks[0]);
    });
  }

  /** Starts an additional process on a copy of a running member's data directory. */
  #copy(host: Host): void {
    const { cluster, violationRecorder } = this.#simulation;
    const { member } = host;
    const pauses = member!.process.pauses;
    const onOpened = (): void => {
      const isStill = !member!.process.isKilled && member!.process.pauses === pauses;
      if (isStill)
        violationRecorder.fail(
          "a member runs only once",
          `a copy of the data directory of member ${host.id} was allowed to start`,
        );
      throw new Error("the operator stopped the copy");
    };
    cluster.startCopy(host, onOpened).then(
      () => {},
      (error: Error) => {
        this.#unrepaired = undefined;
        if (startErrors.runsElsewhere.test(error.message)) this.#simulation.counts.add("rejected: a copy");
      },
    );
  }

  /**
   * Starts a member on an earlier copy of its data directory. If there is no copy yet, makes copies for the
   * next time.
   */
  #restoreBackup(hosts: readonly Host[]): void {
    const saved = hosts.find(({ backup }) => backup !== undefined);
    if (saved?.backup !== undefined) this.#startOldCopy(saved, saved.backup);
    else for (const host of hosts) this.#simulation.cluster.backUp(host);
  }

  /**
   * Starts a member on an old copy, but only if the other members hold everything that the copy lacks. Only a
   * leader could detect the rollback.
   */
  #startOldCopy(host: Host, backup: Disk): void {
    const { cluster } = this.#simulation;
    this.#begin("old copies started", [host]);
    const voters = this.#voters();
    const disk = cluster.hold(host);
    this.#after(this.#random.around(1_000), () => {
      const isSafe = this.#simulation.canDoWithout(host.id, voters);
      if (isSafe) this.#simulation.forget(host.id);
      else this.#simulation.counts.add("old copies not needed");
      cluster.startOn(host, isSafe ? backup : disk);
    });
  }

  #wrongFlags({ id, flags }: Host, other: Host): InitialMembers {
    const ids = this.#simulation.cluster.namedIds();
    return this.#random.pick([
      { ...flags, token: "other" },
      flagsOf(id, [id], "new"),
      flagsOf(id, ids, flags.state === "new" ? "existing" : "new"),
      flagsOf(other.id, ids, "new"),
      flagsOf(other.id, ids, "existing"),
    ]);
  }

  opened(host: Host, { memberId }: MemberIdentity): void {
    if (host.isStray) {
      this.#simulation.counts.add("members that made another cluster");
      this.#after(this.#random.around(NOTICE_MS), () => {
        this.#simulation.cluster.hold(host);
        this.#simulation.cluster.startOn(host, undefined);
      });
      return;
    }
    if (memberId === host.id) return;
    const detail = `the directory of member ${memberId} is started as member ${host.id}`;
    this.#simulation.violationRecorder.fail("a data directory is used only by its own member", detail);
  }

  serves(host: Host): void {
    const { violationRecorder } = this.#simulation;
    if (host.isStray)
      violationRecorder.guard(() =>
        violationRecorder.fail("a member with wrong flags serves no clients", `member ${host.id} serves`),
      );
    if (this.#unrepaired?.hosts.includes(host) !== true) return;
    if (this.#unrepaired.mistake === "disks lost") {
      const detail = `member ${host.id} lost its data but serves clients`;
      violationRecorder.guard(() =>
        violationRecorder.fail("a member that lost its data never serves", detail),
      );
    }
    // Either the old copy has caught up, or the wrong flags were ignored.
    this.#unrepaired = undefined;
  }

  ended(host: Host, { name, message }: Error): boolean {
    const wrong = this.#unrepaired?.hosts.includes(host) === true ? this.#unrepaired : undefined;
    const { cluster, counts } = this.#simulation;
    if (
      name === "StorageFailure" &&
      wrong?.mistake === "old copies started" &&
      startErrors.olderCopy.test(message)
    ) {
      counts.add("rejected: an older copy");
      this.#replace(host);
      return true;
    }
    if (name !== "UsageError") return false;
    // After a forced recovery, the survivor's flags still list the lost members, which may have removed it.
    const isRemovedByLostMembers =
      wrong?.mistake === "disks lost" &&
      startErrors.removed.test(message) &&
      host.flags.members.some(({ peerUrls }) => cluster.host(idAt(peerUrls))?.isLost);
    if (startErrors.startedBefore.test(message) || isRemovedByLostMembers) {
      if (wrong?.mistake !== "disks lost") return false;
      counts.add("rejected: lost its data");
      this.#replace(host);
      return true;
    }
    if (startErrors.directoryOfOther.test(message)) {
      if (wrong === undefined) return false;
      counts.add("rejected: another member's directory");
      this.#putBack(host);
      return true;
    }
    // A member on its own disk has no running duplicate, so that error would be a bug.
    if (host.member?.node !== undefined || startErrors.runsElsewhere.test(message)) return false;
    counts.add("rejected: wrong flags");
    // Restart with correct, current flags on the same disk. Whatever the failed start left there must not
    // matter.
    const disk = cluster.hold(host);
    this.#after(RETRY_MS, () => {
      if (host.flags.state === "existing") host.flags = flagsOf(host.id, cluster.namedIds(), "existing");
      cluster.startOn(host, disk);
    });
    return true;
  }

  #putBack(host: Host): void {
    const { cluster } = this.#simulation;
    const { hosts, disks = [] } = this.#unrepaired!;
    const disk = cluster.hold(host);
    if (disks.length === 0) {
      this.#after(RETRY_MS, () => cluster.startOn(host, disk));
      return;
    }
    if (!hosts.every(({ isHeld }) => isHeld)) return;
    this.#after(RETRY_MS, () => {
      for (const [i, each] of hosts.entries()) cluster.startOn(each, disks[i]);
      this.#unrepaired = undefined;
    });
  }

  /**
   * Replaces a member like `metastore member replace`: removes it, adds a learner, and promotes the learner
   * once it has caught up.
   */
  #replace(host: Host): void {
    const { cluster, counts } = this.#simulation;
    cluster.hold(host);
    const id = cluster.takeId();
    const promote = (): void => {
      cluster.startNamed();
      if (!this.#simulation.isHealed) this.#retryUntilDone((node) => node.members.promote(id));
    };
    this.#retryUntilDone(
      (node) => node.members.remove(host.id),
      () => {
        counts.add("members replaced");
        host.isRemoved = true;
        this.#unrepaired = undefined;
        if (!this.#simulation.isHealed)
          this.#retryUntilDone((node) => node.members.add([peerUrlOf(id)], true), promote);
      },
    );
  }

  /**
   * Retries a membership change until it succeeds. An attempt without a response may have succeeded, so an
   * "already done" error counts as success.
   */
  #retryUntilDone(work: (node: ClientSide) => Promise<unknown>, then = (): void => {}): void {
    const { transport } = this.#simulation;
    const again = (): void => this.#after(RETRY_MS, () => this.#retryUntilDone(work, then));
    const member = transport.pick(this.#random);
    if (member === undefined) {
      again();
      return;
    }
    void transport.call(member, work, CALL_TIMEOUT_MS).then((outcome) => {
      const isDone = outcome.kind === "rejected" && doneBefore.has(outcome.error.code);
      if (outcome.kind === "completed" || isDone) then();
      else again();
    });
  }

  #after(delayMs: number, work: () => void): void {
    this.#simulation.time.after(delayMs, "operator", work);
  }
}
