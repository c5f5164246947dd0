/**
 * A simulated operator that makes mistakes with data directories and flags. It checks that members either
 * reject each mistake with a specific error or are unharmed by it.
 */

import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import type { MemberIdentity } from "../../../src/server/storage/index.ts";
import { flagsOf, peerUrlOf } from "../flags.ts";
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
  directoryOfOther: /is the data directory of .*, but the flags describe/,
  runsElsewhere: /is already running at .* is a copy of its data directory/,
  olderCopy: /this member has lost entries of its log/,
} as const;

/** Error codes which mean that a retried membership change has already been made. */
const doneBefore: ReadonlySet<string> = new Set([
  ...["memberNotFound", "memberExists", "memberNotLearner", "peerUrlExists"],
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
  readonly #world: Simulation;
  readonly #random: Random;
  /**
   * The mistake that is not repaired yet. There is at most one, because otherwise a majority could lose its
   * data.
   */
  #unrepaired:
    | { readonly mistake: Mistake; readonly places: readonly Host[]; readonly disks?: readonly Disk[] }
    | undefined;

  #isFirstWrong = false;
  /** Number of membership changes and leadership transfers that the nemesis has in flight. */
  changesInFlight = 0;

  constructor(world: Simulation, random: Random) {
    this.#world = world;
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
    const named = this.#world.cluster.namedIds();
    if (this.#unrepaired?.places.every(({ id }) => !named.includes(id))) this.#unrepaired = undefined;
  }

  makeMistake(mistake: Mistake): void {
    // Without strict reconfiguration checks, a removal could coincide with a disk loss and leave only one of
    // three members.
    const isUnguarded = !this.#world.settings.isStrictReconfiguration && this.changesInFlight > 0;
    if (this.isBusy || isUnguarded) return;
    const places = this.#random.shuffled(this.#eligibleHosts());
    const [place, other] = places;
    if (place === undefined || other === undefined) return;
    switch (mistake) {
      case "disks lost":
        // With flags that list only itself, the member would form its own cluster until a peer connects
        // (src/server/peer/admission/admission.ts).
        if (place.flags.members.length === 1) return;
        this.#begin(mistake, [place]);
        this.#loseDisk(place);
        return;
      case "directories swapped":
        this.#begin(mistake, [place, other]);
        this.#swap(place, other);
        return;
      case "directories copied":
        this.#begin(mistake, [place]);
        this.#copy(place);
        return;
      case "old copies started":
        this.#restoreBackup(places);
        return;
      case "wrong flags at a restart": {
        this.#begin(mistake, [place]);
        const disk = this.#world.cluster.hold(place);
        const flags = this.#wrongFlags(place, other);
        this.#after(this.#random.around(500), () => this.#world.cluster.startOn(place, disk, flags));
      }
    }
  }

  /**
   * Returns the flags for a member's first start. They are sometimes wrong, which can make the member
   * bootstrap a different cluster.
   */
  firstFlags(flags: InitialMembers): InitialMembers {
    const { settings, isHealed } = this.#world;
    if (!settings.faults.includes("operator mistake") || isHealed || this.#isFirstWrong) return flags;
    if (flags.members.length < 3 || !this.#random.chance(0.3)) return flags;
    // At most one member gets wrong flags, so that the others can form the cluster.
    this.#isFirstWrong = true;
    this.#world.counts.add("wrong flags at a first start");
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
    const { cluster } = this.#world;
    const ids = cluster.namedIds();
    const named = ids.map((id) => cluster.host(id));
    const voters = this.#voters();
    const isEligible = (place: Host | undefined): place is Host =>
      place?.member?.client !== undefined &&
      !place.member.process.isPaused &&
      named.every(
        (each) => each?.member?.node?.members().find(({ id }) => id === place.id)?.name === `m${place.id}`,
      );
    return voters.length < 3 ? [] : named.filter(isEligible);
  }

  /**
   * Returns the voters according to the member with the highest applied index, which includes changes that
   * others have not applied yet.
   */
  #voters(): bigint[] {
    const nodes = this.#world.cluster.members().flatMap(({ node }) => node ?? []);
    const [newest] = nodes.sort((left, right) => right.appliedIndex - left.appliedIndex);
    const members = newest?.members() ?? [];
    return members.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  #begin(mistake: Mistake, places: readonly Host[], disks: readonly Disk[] = []): void {
    this.#world.counts.add(mistake);
    this.#unrepaired = { mistake, places, disks };
  }

  /**
   * Restarts a member on an empty disk. Half of the time the other members lose power too, so the member
   * cannot query them when it starts.
   */
  #loseDisk(place: Host): void {
    const { cluster, counts } = this.#world;
    const voters = this.#voters();
    const disk = cluster.hold(place);
    if (this.#random.chance(0.5)) {
      counts.add("disks lost in a power cut");
      for (const member of cluster.members()) {
        if (this.#random.chance(0.8)) cluster.crash(member, "dropped", 500 + this.#random.around(2_000));
      }
    }
    this.#after(this.#random.around(500), () => {
      const isSafe = this.#world.canDoWithout(place.id, voters);
      if (isSafe) this.#world.forget(place.id);
      else {
        counts.add("disks found again");
        this.#unrepaired = undefined;
      }
      cluster.startOn(place, isSafe ? undefined : disk);
    });
  }

  #swap(left: Host, right: Host): void {
    const { cluster } = this.#world;
    const disks = [cluster.hold(left), cluster.hold(right)] as const;
    this.#unrepaired = { ...this.#unrepaired!, disks };
    this.#after(this.#random.around(500), () => {
      cluster.startOn(left, disks[1]);
      cluster.startOn(right, disks[0]);
    });
  }

  /** Starts an additional process on a copy of a running member's data directory. */
  #copy(place: Host): void {
    const { cluster, tripwire } = this.#world;
    const { member } = place;
    const pauses = member!.process.pauses;
    const onOpened = (): void => {
      const isStill = !member!.process.isKilled && member!.process.pauses === pauses;
      if (isStill)
        tripwire.fail(
          "a member runs only once",
          `a copy of the data directory of member ${place.id} was allowed to start`,
        );
      throw new Error("the operator stopped the copy");
    };
    cluster.startCopy(place, onOpened).then(
      () => {},
      (error: Error) => {
        this.#unrepaired = undefined;
        if (startErrors.runsElsewhere.test(error.message)) this.#world.counts.add("rejected: a copy");
      },
    );
  }

  /**
   * Starts a member on an earlier copy of its data directory. If there is no copy yet, makes copies for the
   * next time.
   */
  #restoreBackup(places: readonly Host[]): void {
    const saved = places.find(({ backup }) => backup !== undefined);
    if (saved?.backup !== undefined) this.#startOldCopy(saved, saved.backup);
    else for (const place of places) this.#world.cluster.backUp(place);
  }

  /**
   * Starts a member on an old copy, but only if the other members hold everything that the copy lacks. Only a
   * leader could detect the rollback.
   */
  #startOldCopy(place: Host, backup: Disk): void {
    const { cluster } = this.#world;
    this.#begin("old copies started", [place]);
    const voters = this.#voters();
    const disk = cluster.hold(place);
    this.#after(this.#random.around(1_000), () => {
      const isSafe = this.#world.canDoWithout(place.id, voters);
      if (isSafe) this.#world.forget(place.id);
      else this.#world.counts.add("old copies not needed");
      cluster.startOn(place, isSafe ? backup : disk);
    });
  }

  #wrongFlags({ id, flags }: Host, other: Host): InitialMembers {
    const ids = this.#world.cluster.namedIds();
    return this.#random.pick([
      { ...flags, token: "other" },
      flagsOf(id, [id], "new"),
      flagsOf(id, ids, flags.state === "new" ? "existing" : "new"),
      flagsOf(other.id, ids, "new"),
      flagsOf(other.id, ids, "existing"),
    ]);
  }

  opened(place: Host, { memberId }: MemberIdentity): void {
    if (place.isStray) {
      this.#world.counts.add("members that made another cluster");
      this.#after(this.#random.around(NOTICE_MS), () => {
        this.#world.cluster.hold(place);
        this.#world.cluster.startOn(place, undefined);
      });
      return;
    }
    if (memberId === place.id) return;
    const detail = `the directory of member ${memberId} is started as member ${place.id}`;
    this.#world.tripwire.fail("a data directory is used only by its own member", detail);
  }

  serves(place: Host): void {
    const { tripwire } = this.#world;
    if (place.isStray)
      tripwire.guard(() =>
        tripwire.fail("a member with wrong flags serves no clients", `member ${place.id} serves`),
      );
    if (this.#unrepaired?.places.includes(place) !== true) return;
    if (this.#unrepaired.mistake === "disks lost") {
      const detail = `member ${place.id} lost its data but serves clients`;
      tripwire.guard(() => tripwire.fail("a member that lost its data never serves", detail));
    }
    // Either the old copy has caught up, or the wrong flags were ignored.
    this.#unrepaired = undefined;
  }

  ended(place: Host, { name, message }: Error): boolean {
    const wrong = this.#unrepaired?.places.includes(place) === true ? this.#unrepaired : undefined;
    const { cluster, counts } = this.#world;
    if (
      name === "StorageFailure" &&
      wrong?.mistake === "old copies started" &&
      startErrors.olderCopy.test(message)
    ) {
      counts.add("rejected: an older copy");
      this.#replace(place);
      return true;
    }
    if (name !== "UsageError") return false;
    if (startErrors.startedBefore.test(message)) {
      if (wrong?.mistake !== "disks lost") return false;
      counts.add("rejected: lost its data");
      this.#replace(place);
      return true;
    }
    if (startErrors.directoryOfOther.test(message)) {
      if (wrong === undefined) return false;
      counts.add("rejected: another member's directory");
      this.#putBack(place);
      return true;
    }
    // A member on its own disk has no running duplicate, so that error would be a bug.
    if (place.member?.node !== undefined || startErrors.runsElsewhere.test(message)) return false;
    counts.add("rejected: wrong flags");
    // Restart with correct, current flags on the same disk. Whatever the failed start left there must not
    // matter.
    const disk = cluster.hold(place);
    this.#after(RETRY_MS, () => {
      if (place.flags.state === "existing") place.flags = flagsOf(place.id, cluster.namedIds(), "existing");
      cluster.startOn(place, disk);
    });
    return true;
  }

  #putBack(place: Host): void {
    const { cluster } = this.#world;
    const { places, disks = [] } = this.#unrepaired!;
    const disk = cluster.hold(place);
    if (disks.length === 0) {
      this.#after(RETRY_MS, () => cluster.startOn(place, disk));
      return;
    }
    if (!places.every(({ isHeld }) => isHeld)) return;
    this.#after(RETRY_MS, () => {
      for (const [i, each] of places.entries()) cluster.startOn(each, disks[i]);
      this.#unrepaired = undefined;
    });
  }

  /**
   * Replaces a member like `metastore member replace`: removes it, adds a learner, and promotes the learner
   * once it has caught up.
   */
  #replace(place: Host): void {
    const { cluster, counts } = this.#world;
    cluster.hold(place);
    const id = cluster.takeId();
    const promote = (): void => {
      cluster.startNamed();
      if (!this.#world.isHealed) this.#retryUntilDone((node) => node.memberPromote(id));
    };
    this.#retryUntilDone(
      (node) => node.memberRemove(place.id),
      () => {
        counts.add("members replaced");
        place.isRemoved = true;
        this.#unrepaired = undefined;
        if (!this.#world.isHealed)
          this.#retryUntilDone((node) => node.memberAdd([peerUrlOf(id)], true), promote);
      },
    );
  }

  /**
   * Retries a membership change until it succeeds. An attempt without a response may have succeeded, so an
   * "already done" error counts as success.
   */
  #retryUntilDone(work: (node: ClientSide) => Promise<unknown>, then = (): void => {}): void {
    const { transport } = this.#world;
    const again = (): void => this.#after(RETRY_MS, () => this.#retryUntilDone(work, then));
    const member = transport.pick(this.#random);
    if (member === undefined) {
      again();
      return;
    }
    void transport.call(member, work, CALL_TIMEOUT_MS).then((outcome) => {
      const isDone = outcome.kind === "refused" && doneBefore.has(outcome.error.code);
      if (outcome.kind === "answered" || isDone) then();
      else again();
    });
  }

  #after(delayMs: number, work: () => void): void {
    this.#world.time.after(delayMs, "operator", work);
  }
}
