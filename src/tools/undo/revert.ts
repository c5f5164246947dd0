/** Makes the plan of `revert`, which undoes the selected changes and keeps all others. */

import type { ByteString } from "../../lib/bytes.ts";
import type { Gap, Span } from "../../lib/change-log/index.ts";
import { inBatches, readBase, readKeys, SortedList, SpilledList, type SpillFile } from "../plan/index.ts";
import { type Change, NO_LEASE, toVersion, type Version } from "./change.ts";
import { excludedError, gapError, type PastReader } from "./past-reader.ts";
import type { Selection } from "./selection.ts";
import { authorsOf, planUndo, type Undo, type UndoPlan } from "./undo-plan.ts";

/** A selected change, or another deletion. The current state reveals every other put, but not every other deletion. */
interface Event extends Pick<Change, "key" | "before" | "after"> {
  readonly kind: "selected" | "deletion" | "expiry";
  readonly authors: readonly string[];
}

/** An event with a key that sorts by the event's key, and then by its revision. */
interface SortedEvent {
  readonly key: ByteString;
  readonly event: Event;
}

/** The last selected changes of a key, each of which continues from the result of the one before. */
interface Run {
  readonly key: ByteString;
  readonly wanted: Version | undefined;
  result: Version | undefined;
  /** True if the result is that the key is missing, but another value has been created and deleted since. */
  isSuperseded: boolean;
  authors: readonly string[];
}

/**
 * Returns the plan, and the first and the last selected revision. Returns undefined if no change is selected.
 * `start` is the gap before the history, if the selection may reach into it.
 *
 * @throws CommandError (exit code 8) if the selection reaches into another gap, or into an excluded prefix.
 */
export async function planRevert(
  pastReader: PastReader,
  selection: Selection,
  spillFile: SpillFile,
): Promise<(UndoPlan & Span & { readonly start: Gap | undefined }) | undefined> {
  const { client } = pastReader;
  const { keys } = selection;
  const period = await pastReader.periodOf(selection);
  const base = { ...(await readBase(client, keys.ranges[0]!)), revision: period.latest };
  const events = new SortedList<SortedEvent>(spillFile);
  const add = ({ key, revision, before, after, stamp }: Change, kind: Event["kind"]): void => {
    const event = { key, before, after, kind, authors: kind === "selected" ? authorsOf(stamp) : [] };
    events.push(
      { key: sortKeyOf(key, revision), event },
      (before?.value.length ?? 0) + (after?.value.length ?? 0),
    );
  };

  let [from, to] = [Number.POSITIVE_INFINITY, 0];
  let mayBeMissing = false;
  /** The revision of the oldest version that a selected change has replaced, and that passes the filters itself. */
  let oldestReplaced = Number.POSITIVE_INFINITY;
  const gaps: Gap[] = [];
  const selected = { ...period, ...selection.filters, keys, hasPrevious: true };
  for await (const { changes, gap, excluded } of pastReader.readChanges(selected)) {
    if (excluded.length > 0) throw excludedError(excluded[0]!);
    for (const change of changes.filter((each) => selection.includes(each, period))) {
      add(change, "selected");
      [from, to] = [Math.min(from, change.revision), Math.max(to, change.revision)];
      mayBeMissing ||= change.after?.lease !== NO_LEASE;
      const { before, beforeStamp: stamp } = change;
      if (stamp !== undefined && selection.includes({ after: before, stamp }, period))
        oldestReplaced = Math.min(oldestReplaced, before!.modRevision);
    }
    if (gap !== undefined) gaps.push(gap);
  }
  // A selection without a start means the changes that are still kept, unless that would restore a value that it selects.
  const isStartOpen = !selection.hasStart && to > 0 && oldestReplaced >= from;
  if (gaps.some(({ isStart }) => !(isStart && isStartOpen))) throw gapError(gaps);
  if (gaps.length > 0) pastReader.reportStart(gaps[0]!);
  if (to === 0) return undefined;

  const states = new SpilledList<Pick<Undo, "current">>(spillFile);
  await inBatches(
    lastRuns(events),
    ({ key, wanted, result }) => key.length + Math.max(wanted?.value.length ?? 0, result?.value.length ?? 0),
    async (batch) => {
      for (const kv of await readKeys(client, batch)) states.push({ current: toVersion(kv?.message) });
    },
  );
  // The deletions are read after the states, because a missing key may have been deleted in the meantime.
  if (mayBeMissing) {
    const { revision } = await readBase(client, keys.ranges[0]!);
    const deletions = { keys, from, to: revision, only: "delete", hasPrevious: true } as const;
    // A gap after the period is harmless: the keys are still in the state that the user saw, which permits the write.
    for await (const { changes } of pastReader.readChanges(deletions))
      for (const change of changes) add(change, change.stamp.authorKind === "server" ? "expiry" : "deletion");
  }

  let unchanged = 0;
  function* undos(): Generator<Undo> {
    const runs = lastRuns(events);
    for (const { current } of states) {
      const { key, wanted, result, isSuperseded, authors }: Run = runs.next().value;
      if (isSame(wanted, result)) unchanged++;
      else yield { key, wanted, current, isConflict: isSuperseded || !isSame(current, result), authors };
    }
  }
  const planned = await planUndo(client, spillFile, base, undos());
  planned.plan.counts.unchanged += unchanged;
  return { ...planned, from, to, start: gaps[0] };
}

/** Escapes the zero bytes of a key, so that two of them can separate it from the revision. */
function sortKeyOf(key: ByteString, revision: number): ByteString {
  return `${key.replaceAll("\0", "\0\x01")}\0\0${String(revision).padStart(16, "0")}` as ByteString;
}

/** Yields the last run of each key. */
function* lastRuns(events: Iterable<SortedEvent>): Generator<Run> {
  let run: Run | undefined;
  let lastSortKey: ByteString | undefined;
  for (const { key: sortKey, event } of events) {
    // A selected deletion is read again with the other deletions.
    if (sortKey === lastSortKey) continue;
    lastSortKey = sortKey;
    const { key, before, after, kind, authors } = event;
    if (run !== undefined && run.key !== key) {
      yield run;
      run = undefined;
    }
    const isContinued = run !== undefined && !run.isSuperseded && isSame(run.result, before);
    if (kind === "selected" && !isContinued)
      run = { key, wanted: before, result: after, isSuperseded: false, authors };
    else if (run === undefined) continue;
    // The expiry of a lease that a selected change attached is a consequence of that change.
    else if (kind !== "deletion" && isContinued) {
      run.result = after;
      run.authors = [...new Set([...run.authors, ...authors])];
    } else if (run.result === undefined) run.isSuperseded = !isSame(before, run.wanted);
  }
  if (run !== undefined) yield run;
}

function isSame(left: Version | undefined, right: Version | undefined): boolean {
  return left?.value === right?.value && left?.lease === right?.lease;
}
