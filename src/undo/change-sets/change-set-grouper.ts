/**
 * Groups changes into change sets while they are read, newest first.
 *
 * An operation is complete once the search has passed the revision in its ID, and a guessed set once the search has passed its
 * first change by more than the longest pause, or has found that it deletes what its author has just written. Sets come out in the order of their first changes.
 *
 * A revision is a set of its own if it has no author, or if kube-apiserver made it for one of its many users. Pauses do not
 * separate the actions of different people there, so such revisions would otherwise form one endless set.
 */

import {
  type Change,
  isRoutine,
  isUnchanged,
  namesIn,
  patternOf,
  startRevisionOf,
} from "../../history/index.ts";
import { isUnwantedRoutine, routineNameOf } from "../../kubernetes/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { type BusyRun, BusyRuns } from "./busy-runs.ts";
import {
  type ChangeSet,
  changeCountOf,
  checkText,
  isKubernetesWrite,
  isLeaseTraffic,
  joinsSet,
  originOf,
  PAUSE_MS_MAX,
} from "./change-set.ts";
import { entryId } from "./id.ts";
import { OpenSet } from "./open-set.ts";
import type { Selection } from "./selection.ts";
import { SetIds } from "./set-ids.ts";
import { type KeyMemory, type NamedChange, Tally } from "./tally.ts";
import { originTagOf, parseUndone, UndoneChanges } from "./undone.ts";

export class ChangeSetGrouper {
  readonly busy = new BusyRuns();
  /** The caller adds the writes of undos to this, before it adds the changes that they may have taken back. */
  readonly undone = new UndoneChanges();
  /** The caller reads the owner of each operation into this, before it adds the operation's changes. */
  readonly ids: SetIds;
  /** The number of changes that are in no set, because their revisions changed only keys with leases or routine keys of Kubernetes. */
  leasedCount = 0;
  /** Whether `leasedCount` includes routine changes of Kubernetes. */
  hasLeftOutKubernetes = false;
  readonly #selection: Selection;
  readonly #names: readonly string[];
  /** The sets that get no more changes. Each waits here until the sets that began later are complete. */
  #closed: ChangeSet[] = [];
  /** The open set of each origin. */
  readonly #open = new Map<string, OpenSet>();
  readonly #memory: KeyMemory = { bytes: 0 };
  #revision = Number.POSITIVE_INFINITY;
  #time: string | undefined;
  #current: Tally | undefined;
  /** The last added change, which `#current` lacks. Most revisions have only one, which joins its set without a tally of its own. */
  #held: NamedChange | undefined;
  /** The first writes of runs in the current revision, if it has no author. Such a revision is listed as a whole or not at all. */
  #folded: Change[] = [];
  /** The stamp of the last joined revision. Consecutive revisions often share that object. */
  #last: { readonly stamp: JsonStamp; readonly origin: string } | undefined;
  /** What becomes of the current revision, by its changes so far. */
  #role: "leftOut" | "single" | "joined" = "leftOut";

  constructor(selection: Selection) {
    this.ids = new SetIds(selection);
    this.#selection = selection;
    this.#names = namesIn(selection.scope);
  }

  /** The runs whose writes are in no set. */
  get foldedRuns(): BusyRun[] {
    return this.busy.runs.filter(({ key }) => !this.#names.includes(key));
  }

  /**
   * Adds the next older change. It needs its `before`, but not its values.
   * @param standsAlone - Whether the caller has found that the revision is a set of its own, as a change by kube-apiserver is.
   */
  add(change: NamedChange, standsAlone = false): void {
    this.skip(change);
    if (isUnchanged(change)) return;
    const { key, stamp } = change;
    const joins = !standsAlone && !isRoutine(change) && joinsSet(change);
    if (joins) this.#role = stamp.authorKind === undefined ? "single" : "joined";
    else if (this.#role === "leftOut" && !isRoutine(change) && (standsAlone || this.#isListedAlone(change)))
      this.#role = "single";
    if (!this.busy.absorb(change)) {
      this.#hold(change);
      if (joins && this.#role === "joined" && !stamp.operation) this.#openSetOf(stamp).note(change);
    }
    // A user who names a busy key is looking for one of its versions.
    else if (this.#names.includes(key)) this.#closeVersion(change);
    else if (stamp.authorKind === undefined && !isRoutine(change)) this.#folded.push(change);
  }

  /** Advances the search to a change without adding it. */
  skip(change: Change): void {
    if (change.revision !== this.#revision) this.#startRevision(change);
  }

  /** Counts the next older change as a routine change of Kubernetes. */
  fold(change: Change): void {
    this.skip(change);
    this.leasedCount++;
    this.hasLeftOutKubernetes = true;
  }

  /** Adds a set that the caller has found itself. It is returned once the search has passed its first change. */
  addSet(set: ChangeSet): void {
    this.#closed.push(set);
  }

  /** States that the last added revision has no more changes. */
  endRevision(): void {
    if (this.#held !== undefined) for (const change of this.#folded) this.#hold(change);
    this.#folded = [];
    const held = this.#held;
    const current = this.#current;
    const role = this.#role;
    this.#held = undefined;
    this.#current = undefined;
    this.#role = "leftOut";
    if (held === undefined) return;
    if (role === "joined") {
      this.#join(held, current);
      return;
    }
    const tally = this.#count(held, current);
    if (role === "single") this.#close([tally]);
    else {
      tally.release();
      this.leasedCount += changeCountOf(tally);
      this.hasLeftOutKubernetes ||= tally.sample.some(({ key }) => routineNameOf(key) !== undefined);
    }
  }

  /** Removes and returns the sets that no further change can extend or precede. */
  takeComplete(): ChangeSet[] {
    this.#closeEnded();
    let newestOpen = this.#revision;
    for (const { tallies } of this.#open.values())
      newestOpen = Math.max(newestOpen, tallies.at(-1)?.from ?? 0);
    const complete = this.#closed.filter(({ from }) => from > newestOpen);
    this.#closed = this.#closed.filter(({ from }) => from <= newestOpen);
    return newestFirst(complete);
  }

  /**
   * Returns the sets that `takeComplete` has not returned yet. More changes may be added afterwards.
   * @param isPartial - Whether older changes remain unread.
   */
  remaining(isPartial: boolean): ChangeSet[] {
    return newestFirst([
      ...this.#closed,
      ...[...this.#open.values()].flatMap(({ tallies }) => this.#toChangeSet(tallies, isPartial) ?? []),
    ]);
  }

  #startRevision({ revision, stamp: { time, undoes } }: Change): void {
    this.endRevision();
    this.#revision = revision;
    if (undoes !== undefined) this.#closeAtUndo(undoes);
    // Times advance in steps of about a second, so most revisions cannot end a guessed set.
    if (time === this.#time && time !== undefined) return;
    this.#time = time;
    this.#closeEnded();
  }

  #hold(change: NamedChange): void {
    if (this.#held !== undefined) this.#current = this.#count(this.#held, this.#current);
    this.#held = change;
  }

  #originOf(stamp: JsonStamp): string {
    if (this.#last?.stamp !== stamp)
      this.#last = { stamp, origin: originOf(stamp, this.#selection.scope.isByNote) };
    return this.#last.origin;
  }

  #openSetOf(stamp: JsonStamp): OpenSet {
    const origin = this.#originOf(stamp);
    const set = this.#open.get(origin) ?? new OpenSet();
    this.#open.set(origin, set);
    return set;
  }

  #closeEnded(): void {
    const timeMs = Date.parse(this.#time ?? "");
    // An unknown time makes the pause NaN. Each revision is then a set of its own.
    this.#closeWhere(({ operation, time = "" }) =>
      operation
        ? this.#revision <= startRevisionOf(operation)
        : !(Math.abs(Date.parse(time) - timeMs) <= PAUSE_MS_MAX),
    );
  }

  /** What an author writes after the undo of a mistake is a new action, even without a pause. */
  #closeAtUndo(undoes: string): void {
    const tags = parseUndone(undoes).parts.map(({ originTag }) => originTag);
    this.#closeWhere((stamp) => !stamp.operation && tags.includes(originTagOf(stamp)));
  }

  /** @param hasEnded - Gets the stamp of an open set's oldest change. */
  #closeWhere(hasEnded: (stamp: JsonStamp) => boolean): void {
    for (const [origin, { tallies }] of this.#open) {
      const oldest = tallies.at(-1);
      if (oldest === undefined || !hasEnded(oldest.stamp)) continue;
      this.#open.delete(origin);
      this.#close(tallies);
    }
  }

  #isListedAlone(change: Change): boolean {
    const isLeaseOrEvent = isKubernetesWrite(change) && routineNameOf(change.key) !== undefined;
    return isLeaseOrEvent ? !isUnwantedRoutine(change.key, this.#names) : !isLeaseTraffic(change);
  }

  #count(change: NamedChange, tally = new Tally(change, this.#memory)): Tally {
    tally.add(change, this.undone.undoOf(change));
    return tally;
  }

  /** Adds a revision to the open set of its origin. `others` has all of its changes but the last. */
  #join(last: NamedChange, others: Tally | undefined): void {
    const set = this.#openSetOf(last.stamp);
    const { later, continued } = set.endRevision();
    this.#close(later);
    if (continued !== undefined && others !== undefined) {
      others.release();
      continued.addOlder(others);
    }
    const tally = this.#count(last, continued ?? others);
    if (continued === undefined) set.tallies.push(tally);
  }

  #close(tallies: readonly Tally[]): void {
    const set = this.#toChangeSet(tallies, false);
    if (set !== undefined) this.#closed.push(set);
    for (const tally of tallies) tally.release();
  }

  #closeVersion(change: NamedChange): void {
    const tally = this.#count(change);
    const id = entryId(tally, checkText(tally.check, tally.stamp), { match: [patternOf(change.key)] });
    this.#closed.push({ id, ...tally.describe(), isPartial: false });
    tally.release();
  }

  #toChangeSet([newest, ...older]: readonly Tally[], isPartial: boolean): ChangeSet | undefined {
    if (newest === undefined) return undefined;
    const tally = Tally.sumOf([newest, ...older]);
    const set = { ...tally.describe(), isPartial };
    return { id: this.ids.idOf(set, tally.check), ...set };
  }
}

function newestFirst(sets: ChangeSet[]): ChangeSet[] {
  return sets.sort((left, right) => right.from - left.from);
}
