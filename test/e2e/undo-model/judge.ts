/** Compares what `undo --all` wrote and reported with the rules in `src/undo/DESIGN.md`. */

import assert from "node:assert/strict";
import { countFields, type Report } from "../undo/judge.ts";
import {
  type Change,
  commandOrigin,
  expiryOrigin,
  isReal,
  isSame,
  JOB_PREFIX,
  type Model,
  type State,
} from "./model.ts";
import { needsThinnedValue, type Result } from "./site.ts";

export interface RevertReport extends Report {
  readonly fromRevision: number;
  readonly toRevision: number;
  readonly periodEdges?: readonly { readonly flag: string; readonly from: number; readonly to: number }[];
  readonly authors: readonly { readonly author: string; readonly keys: number }[];
  readonly changes: readonly (Report["changes"][number] & { readonly keptAuthors?: readonly string[] })[];
}

export interface Evidence {
  /** True if the selection is one entry of a list, which other entries can overlap. */
  readonly isEntry?: boolean;
  readonly model: Model;
  /** The selected changes, which all precede the command. */
  readonly selected: ReadonlySet<Change>;
  /** The changes that only --since leaves out, although they are in its second. */
  readonly doubtful: readonly Change[];
  readonly startRevision: number;
  /** The leases that were alive before the command, and those that were alive after it. */
  readonly leases: readonly [ReadonlySet<string>, ReadonlySet<string>];
  count(what: string): void;
}

/** The selected changes of a key that are undone together. */
interface Run {
  readonly wanted: State | undefined;
  readonly result: State | undefined;
  /** True if the key still has the result. */
  readonly isStanding: boolean;
  readonly authors: readonly string[];
  /** The authors of each possible run that has the same wanted state. */
  readonly possibleAuthors?: readonly (readonly string[])[];
  /** The state before the first selected change. It differs from `wanted` if another change has ended an earlier run. */
  readonly initial: State | undefined;
}

export function judgeRevert(result: Result<RevertReport>, evidence: Evidence): void {
  const { exitCode, json: report } = result;
  const { model, selected, startRevision } = evidence;
  const later = model.changes.filter(({ revision }) => revision > startRevision);
  const writes = later.filter((change) => model.originOf(change) === commandOrigin);
  if (needsThinnedValue(result)) {
    assert.deepEqual(writes, [], "the writes of a command that lacks a value");
    judgeThinned(result.stderr, evidence);
    return;
  }
  const keys = new Set([...selected].map(({ key }) => key));
  const actions = new Map(report?.changes.map(({ key, action }) => [key, action]));
  for (const key of [...writes.map(({ key }) => key), ...actions.keys()])
    assert.ok(keys.has(key), `${key} is not selected`);
  if (keys.size === 0) {
    assert.equal(exitCode, 3, "the exit code without a selected change");
    return;
  }
  const runs = new Map(
    [...keys].map((key) => [key, judgeKey(key, actions.get(key) ?? "unchanged", evidence)]),
  );

  const actionOf = (key: string) => actions.get(key) ?? "unchanged";
  for (const [action, field] of Object.entries(countFields))
    assert.equal(
      report[field],
      [...keys].filter((key) => actionOf(key) === action).length,
      `the count ${field}`,
    );
  const partial = writes
    .map(({ key }) => key)
    .filter((key) => !isSame(runs.get(key)!.wanted, runs.get(key)!.initial));
  for (const { key } of writes) {
    const { keptAuthors } = report.changes.find((each) => each.key === key)!;
    assert.equal(keptAuthors !== undefined, partial.includes(key), `whether ${key} is only partly restored`);
  }
  // Commit times have steps of a second, so the command may doubt a change in the second of --since, and then exits with 6.
  const edge = report.periodEdges?.find(({ flag }) => flag === "since");
  const isNamed = ({ revision }: Change) =>
    edge !== undefined && revision >= edge.from && revision <= edge.to;
  assert.ok(edge === undefined || evidence.doubtful.some(isNamed), "no change is in the second of --since");
  assert.equal(
    exitCode,
    edge || report.conflicts + report.leased + partial.length > 0 ? 6 : 0,
    "the exit code",
  );
  assert.deepEqual(
    [report.fromRevision, report.toRevision, report.revision],
    [[...selected][0]!.revision, [...selected].at(-1)!.revision, writes.at(-1)?.revision ?? null],
    "the revisions in the report",
  );
  // The authors are those of the plan, which may have had keys that were changed before they could be written.
  const isQuiet = later.length === writes.length && evidence.leases[0].size === evidence.leases[1].size;
  for (const author of new Set([...selected].map((change) => model.originOf(change).author))) {
    if (author === expiryOrigin.author) continue;
    const shares = writes.map(({ key }) =>
      runs.get(key)!.possibleAuthors!.map((each) => each.includes(author)),
    );
    const written = shares.filter((share) => share.every(Boolean)).length;
    const writtenMax = shares.filter((share) => share.some(Boolean)).length;
    const planned = report.authors.find((each) => each.author === author)?.keys ?? 0;
    assert.ok(
      planned >= written && (!isQuiet || planned <= writtenMax),
      `${planned} keys of ${author}, but ${written} writes`,
    );
  }
  const ages = writes.flatMap(({ key }) => runs.get(key)!.wanted?.createRevision ?? []);
  assert.deepEqual(
    ages,
    ages.toSorted((left, right) => left - right),
    "the order of the writes",
  );
  if (writes[0]?.revision !== writes.at(-1)?.revision) evidence.count("revert: several transactions");
}

/** Returns whether a key is a lock whose holder is gone, or a heartbeat or registration that its owner has written again. */
function mayNeedNothing(
  key: string,
  { initial, wanted }: Run,
  { model, selected, leases }: Evidence,
): boolean {
  const hasLostHolder = hasLease(wanted) && !leases[1].has(wanted!.lease);
  if (key.startsWith("locks/")) return hasLostHolder;
  const changes = model.changesOf(key);
  const version = changes.find(({ revision }) => revision === initial?.modRevision);
  const owner =
    version && (hasLease(initial) || key.startsWith(JOB_PREFIX)) && model.originOf(version).author;
  return changes
    .slice(changes.findLastIndex((change) => selected.has(change)) + 1)
    .some(
      (change) =>
        change.after &&
        (model.originOf(change).author === owner || (hasLostHolder && hasLease(change.after))),
    );
}

/** The command may fail only by naming a key whose selected changes begin within a loop. */
function judgeThinned(stderr: string, { model, selected, count }: Evidence): void {
  const revisions = new Set([...selected].map(({ revision }) => revision));
  const isCause = ({ key, before }: Change) =>
    stderr.includes(key) &&
    model.mayBeThinned(key, before?.modRevision) &&
    !revisions.has(before!.modRevision);
  assert.ok([...selected].some(isCause), `no value from within a loop is needed: ${stderr}`);
  count("revert: names a thinned key");
}

function judgeKey(key: string, action: string, evidence: Evidence): Run {
  const { model, selected, startRevision, leases } = evidence;
  const all = model.changesOf(key).filter(isReal);
  const check = (isTrue: boolean, problem: string): void => {
    if (isTrue) return;
    const lines = all.map((change) => {
      const { revision, after } = change;
      const state = after ? `${after.value} (lease ${after.lease})` : "deleted";
      return `${revision} ${model.originOf(change).author}${selected.has(change) ? " SELECTED" : ""}: ${state}`;
    });
    assert.fail(
      `${problem}: ${key} is reported as "${action}", after revision ${startRevision}\n${lines.join("\n")}`,
    );
  };
  const [write, second] = all.filter(
    (each) => each.revision > startRevision && model.originOf(each) === commandOrigin,
  );
  const changes = all.filter(({ revision }) => revision < (write?.revision ?? Number.POSITIVE_INFINITY));
  // The command may have seen the key after any of the changes that were made while it ran.
  const first = changes.findLastIndex(({ revision }) => revision <= startRevision);
  const views = changes.slice(first).map((_, index) => changes.slice(0, first + index + 1));
  const actionsIn = (view: readonly Change[]) =>
    lastRuns(view, evidence).flatMap((run) =>
      leases.flatMap((alive) => actionsFor(run, view.at(-1)!, alive)),
    );
  const allowed = views.flatMap((view) => [...actionsIn(view), ...skipsFor(view, evidence)]);
  const runs = lastRuns(changes, evidence);
  const run = runs.find(({ wanted }) => isSame(wanted, write?.after)) ?? runs[0]!;
  // The wanted lease can end between the plan and its write.
  const hasEnded = ({ wanted }: Run) => wanted && leases[0].has(wanted.lease) && !leases[1].has(wanted.lease);
  if (allowed.includes("create") && runs.some(hasEnded)) allowed.push("leased");
  if (runs.some((each) => mayNeedNothing(key, each, evidence))) allowed.push("unchanged");
  const last = changes.at(-1)!;
  evidence.count(`revert: ${action}${views.length > 1 ? ", with a concurrent write" : ""}`);

  if (write === undefined) {
    const isRaced =
      action === "conflict" || (action === "leased" && views.some((view) => hasLease(view.at(-1)!.after)));
    check(!["create", "overwrite", "delete"].includes(action), "the key was not written");
    check(
      allowed.includes(action) || (views.length > 1 && isRaced),
      `the rules require ${[...new Set(allowed)].join(" or ")}`,
    );
    return run;
  }
  const isUndoable =
    last.after === undefined || changes.some((each) => selected.has(each) && isSame(each.after, last.after));
  check(isUndoable, "the acknowledged write of another author was lost");
  check(second === undefined, "the key was written twice");
  check(isSame(write.after, run.wanted), `the state to restore is ${JSON.stringify(run.wanted)}`);
  // No condition of a transaction can detect that a missing key was created and deleted again.
  const permitted = write.before === undefined ? allowed : actionsIn(changes);
  const made = write.after === undefined ? "delete" : write.before === undefined ? "create" : "overwrite";
  check(permitted.includes(made), `the rules require ${[...new Set(permitted)].join(" or ")}`);
  check(action === made, `the write was a ${made}`);
  if (!selected.has(last))
    evidence.count(
      `revert: ${made} after ${model.originOf(last) === expiryOrigin ? "an expiry" : "a repeated mistake"}`,
    );
  if (hasLease(write.before) || hasLease(write.after)) evidence.count(`revert: ${made} with a lease`);
  // If two readings of a key's history give the same write, the plan may name the authors of either.
  const alike = runs.filter(({ wanted }) => isSame(wanted, run.wanted));
  return { ...run, possibleAuthors: alike.map(({ authors }) => authors) };
}

/** Returns the reasons for skipping a key that the later changes of others permit, although the key's state alone would not. */
function skipsFor(changes: readonly Change[], { model, selected, isEntry }: Evidence): string[] {
  const later = changes.slice(changes.findLastIndex((change) => selected.has(change)) + 1);
  const [next] = later;
  if (next === undefined || model.originOf(next) === expiryOrigin) return [];
  const initial = changes.find((change) => selected.has(change))?.before;
  const isInitial = isSame(later.at(-1)?.after, initial);
  // An overlapping entry may have reversed the chosen one. `undo-intent` checks which entries overlap.
  return isEntry === true && isInitial && !isSame(next.before, initial) ? ["conflict"] : [];
}

/**
 * Returns the last run in the changes of one key. If the key has returned to the result after an undo, or between two selected changes,
 * the run depends on what belongs together. Both runs are then returned, and `undo-intent` checks the choice between them.
 */
function lastRuns(changes: readonly Change[], { model, selected }: Evidence): Run[] {
  const start = changes.findIndex((change) => selected.has(change));
  const initial = changes[start]!.before;
  let hasUndo = false;
  const isContinued = ({ revision }: Change) =>
    changes.some((each) => selected.has(each) && each.revision > revision);
  let runs: Run[] = [{ initial, wanted: initial, result: initial, isStanding: true, authors: [] }];
  let hasOtherWrite = false;
  for (const change of changes.slice(start)) {
    const { before, after } = change;
    const origin = model.originOf(change);
    if (selected.has(change)) hasUndo = false;
    runs = runs.flatMap((run) => {
      if (selected.has(change) || (origin === expiryOrigin && run.isStanding)) {
        const { wanted, authors } = run.isStanding ? run : { wanted: before, authors: [] };
        const continued = {
          initial,
          wanted,
          result: after,
          isStanding: true,
          authors: [...new Set([...authors, origin.author])],
        };
        // The expiry can end a write of another client, even if that has only repeated the mistake.
        return !selected.has(change) && hasOtherWrite
          ? [continued, { ...run, isStanding: false }]
          : continued;
      }
      // A return to the result is a conflict too, unless the changes since then have been undone.
      hasUndo ||= origin === commandOrigin;
      const isBack = isSame(after, run.result);
      const isOpen = isBack && (hasUndo || isContinued(change));
      return (isOpen ? [true, false] : [false]).map((isStanding) => ({ ...run, isStanding }));
    });
    hasOtherWrite = !selected.has(change) && (hasOtherWrite || origin !== expiryOrigin);
    runs = [...new Map(runs.map((run) => [JSON.stringify(run), run])).values()];
  }
  return runs;
}

/** Returns the true reasons for skipping a key whose last change is `last`, or else the write. */
function actionsFor(
  { initial, wanted, result, isStanding }: Run,
  last: Change,
  alive: ReadonlySet<string>,
): string[] {
  const now = last.after;
  if (isSame(wanted, result) || isSame(wanted, now))
    return [isSame(wanted, initial) || isSame(now, initial) || hasLease(now) ? "unchanged" : "conflict"];
  const hasNewHolder =
    hasLease(now) && now!.lease !== wanted?.lease && now!.createRevision !== wanted?.createRevision;
  const isLeased =
    wanted === undefined
      ? hasLease(now)
      : last.key.startsWith("locks/") || (hasLease(wanted) && (!alive.has(wanted.lease) || hasNewHolder));
  // An owner that has registered the wanted value again needs no help.
  if (isLeased && hasLease(now) && now!.value === wanted?.value) return ["unchanged"];
  const reasons = [...(isLeased ? ["leased"] : []), ...(isStanding ? [] : ["conflict"])];
  if (reasons.length > 0) return isSame(now, initial) ? ["unchanged"] : reasons;
  return [wanted === undefined ? "delete" : now === undefined ? "create" : "overwrite"];
}

function hasLease(state: State | undefined): boolean {
  return state !== undefined && state.lease !== "0";
}
