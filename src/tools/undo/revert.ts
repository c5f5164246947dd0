/** Makes the plan of `revert`, which undoes the selected changes and keeps all others. */

import type { ByteString } from "../../lib/bytes.ts";
import {
  inBatches,
  merged,
  readBase,
  readKeys,
  SortedList,
  SpilledList,
  type SpillFile,
} from "../plan/index.ts";
import { type Change, type Gap, NO_LEASE, type Span, toVersion, type Version } from "./change-source.ts";
import type { PastReader } from "./past-reader.ts";
import type { Selection } from "./selection.ts";
import { authorsOf, planUndo, type Undo, type UndoPlan } from "./undo-plan.ts";

/** A selected change, or another deletion. The current state reveals every other put, but not every other deletion. */
interface Event extends Pick<Change, "key" | "before" | "after"> {
  readonly kind: "selected" | "deletion" | "expiry";
  readonly authors: readonly string[];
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
 * @throws CommandError (exit code 8) if the selection reaches into a gap.
 */
export async function planRevert(
  pastReader: PastReader,
  selection: Selection,
  spillFile: SpillFile,
): Promise<(UndoPlan & Span) | undefined> {
  const { client } = pastReader;
  const { keys } = selection;
  const period = await pastReader.periodOf(selection);
  const base = { ...(await readBase(client, keys.ranges[0]!)), revision: period.latest };
  let [from, to] = [Number.POSITIVE_INFINITY, 0];
  let mayBeMissing = false;
  const newList = (isSelected: (change: Change) => boolean) => () => {
    const events = new SortedList<Event>(spillFile);
    const add = (changes: readonly Change[]): void => {
      for (const change of changes) {
        const { key, before, after, revision, stamp } = change;
        const bytes = (before?.value.length ?? 0) + (after?.value.length ?? 0);
        if (isSelected(change)) {
          events.push({ key, before, after, kind: "selected", authors: authorsOf(stamp) }, bytes);
          [from, to] = [Math.min(from, revision), Math.max(to, revision)];
          mayBeMissing ||= after?.lease !== NO_LEASE;
        } else if (after === undefined) {
          const kind = stamp.authorKind === "server" ? "expiry" : "deletion";
          events.push({ key, before, after, kind, authors: [] }, bytes);
        }
      }
    };
    return { events, add };
  };

  const gaps: Gap[] = [];
  const parts: SortedList<Event>[] = [];
  const query = { ...period, keys, onGap: (gap: Gap) => void gaps.push(gap) };
  for await (const { events } of pastReader.readChanges(
    query,
    newList((change) => selection.includes(change, period)),
  ))
    parts.unshift(events.closed());
  // A time may reach back further than the archive, but what the cluster has just compacted may be part of the mistake.
  const isStartOpen =
    selection.revisions === undefined && (pastReader.hasArchive || !selection.hasStart) && to > 0;
  if (gaps.some(({ isStart }) => !(isStart && isStartOpen))) throw pastReader.gapError(gaps);
  if (gaps.length > 0) pastReader.reportStart(gaps[0]!);
  if (to === 0) return undefined;

  const states = new SpilledList<Pick<Undo, "current">>(spillFile);
  await inBatches(
    lastRuns(merged(parts)),
    ({ key, wanted, result }) => key.length + Math.max(wanted?.value.length ?? 0, result?.value.length ?? 0),
    async (batch) => {
      for (const kv of await readKeys(client, batch)) states.push({ current: toVersion(kv?.message) });
    },
  );
  // The deletions are read after the states, because a missing key may have been deleted while the archive was read.
  if (mayBeMissing) {
    const count = parts.length;
    const { revision } = await readBase(client, keys.ranges[0]!);
    // After a gap, the keys are still in the state that the user saw, which permits the write.
    const later = {
      keys,
      from: period.to + 1,
      to: revision,
      isDeletionRequired: true,
      onGap: () => undefined,
    };
    for await (const { events } of pastReader.readChanges(
      later,
      newList(() => false),
    ))
      parts.splice(count, 0, events.closed());
  }

  let unchanged = 0;
  function* undos(): Generator<Undo> {
    const runs = lastRuns(merged(parts));
    for (const { current } of states) {
      const { key, wanted, result, isSuperseded, authors }: Run = runs.next().value;
      if (isSame(wanted, result)) unchanged++;
      else yield { key, wanted, current, isConflict: isSuperseded || !isSame(current, result), authors };
    }
  }
  const planned = await planUndo(client, spillFile, base, undos());
  planned.plan.counts.unchanged += unchanged;
  return { ...planned, from, to };
}

/** Yields the last run of each key. The events must be sorted by key, and then by revision. */
function* lastRuns(events: Iterable<Event>): Generator<Run> {
  let run: Run | undefined;
  for (const { key, before, after, kind, authors } of events) {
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
