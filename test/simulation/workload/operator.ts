import type { InitialMembers } from "../../../src/server/config/sections/members.ts";
import type { MemberIdentity } from "../../../src/server/storage/index.ts";
import { flagsOf, peerUrlOf } from "../flags.ts";
import type { Caretaker, Disk, Place } from "../members/cluster.ts";
import type { ClientSide } from "../members/seams.ts";
import type { Random } from "../random.ts";
import type { World } from "../simulation.ts";

export const mistakes = [
  "disks lost",
  "directories swapped",
  "directories copied",
  "old copies started",
  "wrong flags at a restart",
] as const;
export type Mistake = (typeof mistakes)[number];

/** By what the member says when it refuses, the operator knows what to do. */
const refusals = {
  startedBefore: /has already been bootstrapped, and the data directory does not hold its data/,
  directoryOfOther: /is the data directory of .*, but the flags describe/,
  runsElsewhere: /is already running at .* is a copy of its data directory/,
  olderCopy: /this member has lost entries of its log/,
} as const;

/** What is answered to a change that has been made. */
const doneBefore: ReadonlySet<string> = new Set([
  ...["memberNotFound", "memberExists", "memberNotLearner", "peerUrlExists"],
]);

const CALL_TIMEOUT_MS = 9_000;
const RETRY_MS = 500;
/** Until the operator looks at a member that serves nobody. */
const LOOK_MS = 2_000;

/** Somebody who gets it wrong now and then, reads what the member says, and does what docs/operations/troubleshooting.md tells. */
export class Operator implements Caretaker {
  readonly #world: World;
  readonly #random: Random;
  /** What is not put right yet: one mistake at a time, or a majority might forget. */
  #wrong:
    | { readonly mistake: Mistake; readonly places: readonly Place[]; readonly disks?: readonly Disk[] }
    | undefined;

  #isFirstWrong = false;
  /** Of members and leaders, by others. */
  changesUnderWay = 0;

  constructor(world: World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  get isBusy(): boolean {
    return this.#wrong !== undefined;
  }

  /** Nobody may be left to tell a member that it was removed meanwhile: it is stopped. */
  stopRemoved(): void {
    const named = this.#world.cluster.namedIds();
    if (this.#wrong?.places.every(({ id }) => !named.includes(id))) this.#wrong = undefined;
  }

  blunder(mistake: Mistake): void {
    // Members that look at nothing may remove one while another loses its disk: of three one would be left.
    const isUnguarded = !this.#world.settings.isStrictReconfiguration && this.changesUnderWay > 0;
    if (this.isBusy || isUnguarded) return;
    const places = this.#random.shuffled(this.#sure());
    const [place, other] = places;
    if (place === undefined || other === undefined) return;
    switch (mistake) {
      case "disks lost":
        // By flags that name it alone it would be a cluster of its own until another member comes to it (peer/admission/admission.ts).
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

  /** What a member is started with for the first time: with some of them it makes another cluster. */
  firstFlags(flags: InitialMembers): InitialMembers {
    const { settings, isAtPeace } = this.#world;
    if (!settings.faults.includes("operator mistake") || isAtPeace || this.#isFirstWrong) return flags;
    if (flags.members.length < 3 || !this.#random.chance(0.3)) return flags;
    // One at most: the others form the cluster meanwhile.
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
   * Members that serve, in a cluster that can do without any of them: all others know that it has served. Where one has not
   * heard of that yet, nobody could tell who has lost its data.
   */
  #sure(): Place[] {
    const { cluster } = this.#world;
    const ids = cluster.namedIds();
    const named = ids.map((id) => cluster.place(id));
    const voters = this.#voters();
    const isSure = (place: Place | undefined): place is Place =>
      place?.member?.client !== undefined &&
      !place.member.process.isPaused &&
      named.every(
        (each) => each?.member?.node?.members().find(({ id }) => id === place.id)?.name === `m${place.id}`,
      );
    return voters.length < 3 ? [] : named.filter(isSure);
  }

  /** As who has applied most knows them: a change that the others have not heard of counts. */
  #voters(): bigint[] {
    const nodes = this.#world.cluster.members().flatMap(({ node }) => node ?? []);
    const [newest] = nodes.sort((left, right) => right.appliedIndex - left.appliedIndex);
    const members = newest?.members() ?? [];
    return members.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  #begin(mistake: Mistake, places: readonly Place[], disks: readonly Disk[] = []): void {
    this.#world.counts.add(mistake);
    this.#wrong = { mistake, places, disks };
  }

  /** As often as not the power fails too, for the others, which come back later: nobody can be asked at the start. */
  #loseDisk(place: Place): void {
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
        this.#wrong = undefined;
      }
      cluster.startOn(place, isSafe ? undefined : disk);
    });
  }

  #swap(left: Place, right: Place): void {
    const { cluster } = this.#world;
    const disks = [cluster.hold(left), cluster.hold(right)] as const;
    this.#wrong = { ...this.#wrong!, disks };
    this.#after(this.#random.around(500), () => {
      cluster.startOn(left, disks[1]);
      cluster.startOn(right, disks[0]);
    });
  }

  /** A further member is made of the directory of one that runs. */
  #copy(place: Place): void {
    const { cluster, tripwire } = this.#world;
    const { member } = place;
    const pauses = member!.process.pauses;
    const onOpened = (): void => {
      const isStill = !member!.process.isKilled && member!.process.pauses === pauses;
      if (isStill)
        tripwire.fail("a member runs once", `a copy of the directory of member ${place.id} is started`);
      throw new Error("the operator has noticed");
    };
    cluster.startCopy(place, onOpened).then(
      () => {},
      (error: Error) => {
        this.#wrong = undefined;
        if (refusals.runsElsewhere.test(error.message)) this.#world.counts.add("refused: a copy");
      },
    );
  }

  /** The backup is one by cp: made today, it is an older copy the next time. */
  #restoreBackup(places: readonly Place[]): void {
    const saved = places.find(({ backup }) => backup !== undefined);
    if (saved?.backup !== undefined) this.#startOldCopy(saved, saved.backup);
    else for (const place of places) this.#world.cluster.backUp(place);
  }

  /** Only while the others have all that it has forgotten: nobody but a leader could tell. */
  #startOldCopy(place: Place, backup: Disk): void {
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

  #wrongFlags({ id, flags }: Place, other: Place): InitialMembers {
    const ids = this.#world.cluster.namedIds();
    return this.#random.pick([
      { ...flags, token: "other" },
      flagsOf(id, [id], "new"),
      flagsOf(id, ids, flags.state === "new" ? "existing" : "new"),
      flagsOf(other.id, ids, "new"),
      flagsOf(other.id, ids, "existing"),
    ]);
  }

  opened(place: Place, { memberId }: MemberIdentity): void {
    if (place.isStray) {
      this.#world.counts.add("members that made another cluster");
      this.#after(this.#random.around(LOOK_MS), () => {
        this.#world.cluster.hold(place);
        this.#world.cluster.startOn(place, undefined);
      });
      return;
    }
    if (memberId === place.id) return;
    const detail = `the directory of member ${memberId} is started as member ${place.id}`;
    this.#world.tripwire.fail("a directory is its member's", detail);
  }

  serves(place: Place): void {
    const { tripwire } = this.#world;
    if (place.isStray)
      tripwire.guard(() => tripwire.fail("wrong flags serve nobody", `member ${place.id} serves`));
    if (this.#wrong?.places.includes(place) !== true) return;
    if (this.#wrong.mistake === "disks lost") {
      const detail = `member ${place.id} has lost its data, and serves`;
      tripwire.guard(() => tripwire.fail("who has forgotten is replaced", detail));
    }
    // An older copy has caught up, or the flags do not count.
    this.#wrong = undefined;
  }

  ended(place: Place, { name, message }: Error): boolean {
    const wrong = this.#wrong?.places.includes(place) === true ? this.#wrong : undefined;
    const { cluster, counts } = this.#world;
    if (
      name === "StorageFailure" &&
      wrong?.mistake === "old copies started" &&
      refusals.olderCopy.test(message)
    ) {
      counts.add("refused: an older copy");
      this.#replace(place);
      return true;
    }
    if (name !== "UsageError") return false;
    if (refusals.startedBefore.test(message)) {
      if (wrong?.mistake !== "disks lost") return false;
      counts.add("refused: lost its data");
      this.#replace(place);
      return true;
    }
    if (refusals.directoryOfOther.test(message)) {
      if (wrong === undefined) return false;
      counts.add("refused: another's directory");
      this.#putBack(place);
      return true;
    }
    // Nothing runs beside a member whose disk is where it belongs.
    if (place.member?.node !== undefined || refusals.runsElsewhere.test(message)) return false;
    counts.add("refused: wrong flags");
    // It is started as the members are by now, on the same disk: what a start with other flags has left must not matter.
    const disk = cluster.hold(place);
    this.#after(RETRY_MS, () => {
      if (place.flags.state === "existing") place.flags = flagsOf(place.id, cluster.namedIds(), "existing");
      cluster.startOn(place, disk);
    });
    return true;
  }

  #putBack(place: Place): void {
    const { cluster } = this.#world;
    const { places, disks = [] } = this.#wrong!;
    const disk = cluster.hold(place);
    if (disks.length === 0) {
      this.#after(RETRY_MS, () => cluster.startOn(place, disk));
      return;
    }
    if (!places.every(({ isHeld }) => isHeld)) return;
    this.#after(RETRY_MS, () => {
      for (const [i, each] of places.entries()) cluster.startOn(each, disks[i]);
      this.#wrong = undefined;
    });
  }

  /** metastore member replace: out with it, and a new one in, which votes once it has caught up. */
  #replace(place: Place): void {
    const { cluster, counts } = this.#world;
    cluster.hold(place);
    const id = cluster.takeId();
    const promote = (): void => {
      cluster.startNamed();
      if (!this.#world.isAtPeace) this.#askUntilDone((node) => node.memberPromote(id));
    };
    this.#askUntilDone(
      (node) => node.memberRemove(place.id),
      () => {
        counts.add("members replaced");
        place.isRemoved = true;
        this.#wrong = undefined;
        if (!this.#world.isAtPeace)
          this.#askUntilDone((node) => node.memberAdd([peerUrlOf(id)], true), promote);
      },
    );
  }

  /** What nobody has answered may have been done: then it is refused the next time. */
  #askUntilDone(work: (node: ClientSide) => Promise<unknown>, then = (): void => {}): void {
    const { door } = this.#world;
    const again = (): void => this.#after(RETRY_MS, () => this.#askUntilDone(work, then));
    const asked = door.pick(this.#random);
    if (asked === undefined) {
      again();
      return;
    }
    void door.call(asked, work, CALL_TIMEOUT_MS).then((outcome) => {
      const isDone = outcome.kind === "refused" && doneBefore.has(outcome.error.code);
      if (outcome.kind === "answered" || isDone) then();
      else again();
    });
  }

  #after(delayMs: number, work: () => void): void {
    this.#world.time.after(delayMs, "operator", work);
  }
}
