/**
 * Reads what the planner needs to revert a selection, and stores its plan. The rules are in `undo/planner.ts`. The changes and
 * the current keys pass through a temporary file if they are too many for memory.
 */

import type { Gap, Span } from "../../change-log/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import {
  ChangeSetFilter,
  hasLease,
  isRestorableObject,
  isSameState,
  isUnwantedRoutine,
  type KeyEvent,
  lastRuns,
  originOf,
  PAUSE_MS_MAX,
  type Present,
  planRevert as planSteps,
  type RevertOptions,
  type Run,
} from "../../undo/index.ts";
import { inBatches, readBase, readKeys, SortedList, SpilledList, type SpillFile } from "../plan/index.ts";
import { type Change, toVersion } from "./change.ts";
import { keysIn, rangeOfKey } from "./key-set.ts";
import { hasDeletionTimestamp } from "./namespace-value.ts";
import { excludedError } from "./omissions.ts";
import type { PastReader } from "./past-reader.ts";
import type { Period, Selection } from "./selection.ts";
import { NamespaceSelection } from "./selection-arguments.ts";
import { authorOf, LeaseReader, type UndoPlan, UndoPlanBuilder } from "./undo-plan.ts";

export interface PlanOptions extends RevertOptions {
  /** Revisions directly before a change set, in which it may have begun. */
  readonly precedingGap?: Gap | undefined;
}

export interface RevertPlan extends UndoPlan {
  /** The first and the last selected revision, or undefined if no change is selected. */
  readonly span: Span | undefined;
  /** The parts of the selected period that could not be read, newest first. */
  readonly gaps: readonly Gap[];
}

/** @throws CommandError (exit code 8) if the selection reaches into a prefix that the change log excludes. */
export async function planRevert(
  pastReader: PastReader,
  selection: Selection,
  spillFile: SpillFile,
  options: PlanOptions = { overwritesConflicts: false },
): Promise<RevertPlan> {
  const period = await pastReader.periodOf(selection);
  const base = { ...(await readBase(pastReader.client, selection.keys.ranges[0])), revision: period.latest };
  const facts = new RevertFacts(pastReader, selection, spillFile);
  await facts.readSelected(period, options.precedingGap);
  // An object that was already terminating when its namespace was deleted is not a part of that mistake.
  if (!(selection instanceof NamespaceSelection)) await facts.readDeletionSteps();
  await facts.readPresent();
  // The deletions are read after the keys, because a missing key may have been deleted in the meantime.
  await facts.readDeletions();

  const builder = new UndoPlanBuilder(spillFile, base);
  for (const step of planSteps(facts.events(), facts.present(), options)) builder.add(step);
  return { ...builder.finish(), span: facts.span, gaps: facts.gaps };
}

class RevertFacts {
  span: Span | undefined;
  readonly gaps: Gap[] = [];
  readonly #pastReader: PastReader;
  readonly #selection: Selection;
  readonly #changeSet: ChangeSetFilter | undefined;
  readonly #events: SortedList<{ readonly key: ByteString; readonly event: KeyEvent }>;
  /** The current state of the key of each run, in the order of the runs. */
  readonly #states: SpilledList<{ readonly current: ReturnType<Present["currentOf"]> }>;
  readonly #leases: LeaseReader;
  /** False while every key has a later put or none, so that no deletion can matter. */
  #needsDeletions = false;

  constructor(pastReader: PastReader, selection: Selection, spillFile: SpillFile) {
    this.#pastReader = pastReader;
    this.#selection = selection;
    this.#changeSet = selection.changeSetStamp && new ChangeSetFilter(selection.changeSetStamp);
    this.#events = new SortedList(spillFile);
    this.#states = new SpilledList(spillFile);
    this.#leases = new LeaseReader(pastReader.client);
  }

  async readSelected(period: Period, precedingGap: Gap | undefined): Promise<void> {
    const selection = this.#selection;
    const query = { ...period, ...selection.filters, keys: selection.keys, hasPrevious: true };
    for await (const { changes, gap, excluded } of this.#pastReader.readChanges(query)) {
      for (const prefix of excluded) this.#acceptExcluded(prefix);
      for (const change of changes) {
        if (!selection.includes(change, period) || this.#changeSet?.accept(change) === false) continue;
        this.#add(
          change,
          "selected",
          this.#isBeforeSelected(change, period) || this.#followsUnreadPart(change, precedingGap),
        );
        // The changes arrive newest first.
        this.span = { from: change.revision, to: this.span?.to ?? change.revision };
        this.#needsDeletions ||= change.after === undefined || hasLease(change.after);
      }
      if (gap !== undefined) this.gaps.push(gap);
    }
  }

  /**
   * Extends the removal of a Kubernetes object back to the change that marked the object for deletion. Kubernetes would delete a
   * marked version again.
   */
  async readDeletionSteps(): Promise<void> {
    const marked: [key: ByteString, revision: number][] = [];
    for (const { key, wanted, result } of lastRuns(this.events())) {
      if (result !== undefined || wanted === undefined || !isRestorableObject(key)) continue;
      if (hasDeletionTimestamp(wanted.value as ByteString))
        marked.push([key as ByteString, wanted.modRevision]);
    }
    for (const [key, revision] of marked) await this.#readBackToMark(key, revision);
  }

  async #readBackToMark(key: ByteString, to: number): Promise<void> {
    const query = {
      keys: keysIn(rangeOfKey(toBytes(key))),
      from: 1,
      to,
      hasPrevious: true,
      expectedCount: 1,
    };
    for await (const { changes, gap } of this.#pastReader.readChanges(query)) {
      for (const change of changes) {
        this.#add(change, "selected");
        if (change.before === undefined || !hasDeletionTimestamp(change.before.value)) return;
      }
      if (gap === undefined) continue;
      if (!this.gaps.some(({ from }) => from === gap.from)) this.gaps.push(gap);
      return;
    }
  }

  /** Reads the current state of each key that has a run, and whether the lease to restore is alive. */
  async readPresent(): Promise<void> {
    const sizeBytesOf = ({ key, wanted, result }: Run) =>
      key.length + Math.max(wanted?.value.length ?? 0, result?.value.length ?? 0);
    await inBatches(lastRuns(this.events()), sizeBytesOf, (runs) => this.#readStates(runs));
  }

  async readDeletions(): Promise<void> {
    if (this.span === undefined || !this.#needsDeletions) return;
    const { keys } = this.#selection;
    const { revision } = await readBase(this.#pastReader.client, keys.ranges[0]);
    const query = { keys, from: this.span.from, to: revision, only: "delete", hasPrevious: true } as const;
    // A gap here is harmless: the keys are still in the state that the user sees in the plan, which permits the write.
    for await (const { changes } of this.#pastReader.readChanges(query))
      for (const change of changes)
        this.#add(change, change.stamp.authorKind === "server" ? "expiry" : "deletion");
  }

  /** Yields the events by key, and then by revision. */
  *events(): Generator<KeyEvent> {
    for (const { event } of this.#events) {
      const isOutsideSet =
        event.kind === "selected" && this.#changeSet?.hasRevision(event.revision) === false;
      if (!isOutsideSet) yield event;
    }
  }

  present(): Present {
    const states = this.#states[Symbol.iterator]();
    return { currentOf: () => states.next().value?.current, isAlive: this.#leases.isAlive };
  }

  /** Kubernetes' leases and events are usually excluded. They would otherwise block every undo that has no prefix. */
  #acceptExcluded(prefix: ByteString): void {
    // The letter completes the prefix to a key.
    if (!isUnwantedRoutine(`${prefix}x`, this.#selection.keys.patterns)) throw excludedError(prefix);
    this.#pastReader.reportExcluded(prefix);
  }

  #add(
    { key, revision, before, after, stamp }: Change,
    kind: KeyEvent["kind"],
    isBeforeSelected = false,
  ): void {
    const event = { key, revision, before, after, kind, author: authorOf(stamp), isBeforeSelected };
    const valueBytes = (before?.value.length ?? 0) + (after?.value.length ?? 0);
    this.#events.push({ key: sortKeyOf(key, revision), event }, valueBytes);
  }

  /** Returns whether the version that a change replaced was written by a change that the selection matches. */
  #isBeforeSelected({ before, beforeStamp: stamp }: Change, period: Period): boolean {
    if (before === undefined || stamp === undefined || before.modRevision < period.from) return false;
    // A change set leaves out its author's leases on purpose.
    if (this.#changeSet !== undefined && hasLease(before)) return false;
    return this.#selection.includes({ after: before, stamp }, period);
  }

  /** Returns whether a change has replaced a version that its change set wrote in a gap, before the set's first readable revision. */
  #followsUnreadPart({ before, beforeStamp }: Change, gap: Gap | undefined): boolean {
    const first = this.#selection.changeSetStamp;
    if (gap === undefined || before === undefined || first === undefined || beforeStamp === undefined)
      return false;
    if (before.modRevision > gap.to || originOf(beforeStamp) !== originOf(first)) return false;
    // Without a note, only the time distinguishes the set from its author's earlier work.
    return (
      first.note !== undefined ||
      Date.parse(first.time ?? "") - Date.parse(beforeStamp.time ?? "") <= PAUSE_MS_MAX
    );
  }

  async #readStates(runs: readonly Run[]): Promise<void> {
    const { client } = this.#pastReader;
    const kvs = await readKeys(client, runs as readonly (Run & { key: ByteString })[]);
    // The author of a key matters only if the key may be a conflict.
    const changed = kvs.flatMap((kv, index) =>
      kv && !isSameState(toVersion(kv.message), runs[index]?.result) ? kv : [],
    );
    const stamps = await this.#pastReader.stampsOf(changed);
    const authors = new Map(changed.map((kv, index) => [kv, authorOf(stamps[index])]));
    for (const { wanted } of runs) await this.#leases.read(wanted);
    for (const kv of kvs) {
      const version = toVersion(kv?.message);
      this.#states.push({ current: version && { ...version, author: kv && authors.get(kv) } });
      this.#needsDeletions ||= kv === undefined;
    }
  }
}

/** Returns a text that sorts by key and then by revision. The zero bytes of the key are escaped, so that two can end it. */
function sortKeyOf(key: ByteString, revision: number): ByteString {
  return `${key.replaceAll("\0", "\0\x01")}\0\0${String(revision).padStart(16, "0")}` as ByteString;
}
