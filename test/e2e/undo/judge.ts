/** Compares what a command wrote and reported with the history. It uses none of the planner's code. */

import { limits } from "../../../src/lib/limits.ts";
import { type Change, type Content, type History, isSame } from "./history.ts";

/** What the user has asked for one key. */
export interface Goal {
  readonly wanted: Content | undefined;
  /** The revision of the state that the user saw. Undefined if that is the state that the plan shows. */
  readonly seenAt?: number | undefined;
  /** True if the key needs no write whatever its state, because the reverted revisions cancel out. */
  readonly isMoot?: boolean;
  /** True if the user added the key to an export. After a compaction, it looks like a key that was deleted since. */
  readonly isAdded?: boolean;
}

/** What the test knows about a command and its resumptions. */
export interface Evidence {
  /** "import", "rollback" or "undo". */
  readonly command: string;
  readonly history: History;
  /** Returns undefined for a key that the command must leave alone. */
  readonly goalOf: (key: string) => Goal | undefined;
  /** Every key that exists at some time or is in the input. */
  readonly keys: readonly string[];
  /** The plan was made between these two revisions. */
  readonly startRevision: number;
  readonly plannedRevision: number;
  /** The keys of the transactions whose outcome the command was not told. */
  readonly uncertainKeys: ReadonlySet<string>;
  /** False if the history cannot tell the command who wrote a version, as on etcd or after a compaction. */
  readonly hasAuthors: boolean;
  readonly isCompacted: boolean;
  readonly isInterrupted: boolean;
  /** The revision at which the last resumption began. Undefined for the first run. */
  readonly resumedRevision: number | undefined;
  readonly hasChangeLog: boolean;
  readonly stderr: string;
}

export interface Report extends Readonly<Record<(typeof countFields)[keyof typeof countFields], number>> {
  readonly changes: readonly { readonly action: keyof typeof countFields; readonly key: string }[];
  readonly atomic: boolean;
  readonly revision: number | null;
  /** The file from which the command can be resumed. */
  readonly plan?: string;
}

export const countFields = {
  create: "created",
  overwrite: "overwritten",
  delete: "deleted",
  unchanged: "unchanged",
  leased: "leased",
  conflict: "conflicts",
  unknown: "unknown",
  pending: "pending",
} as const;

const writeActions: readonly (string | undefined)[] = ["create", "overwrite", "delete"];

/** Returns the writes of the command that it must not have made. */
export function judgeWrites(evidence: Evidence): string[] {
  const { history, keys } = evidence;
  const problems = keys.flatMap((key) => {
    const problem = problemOfWrites(history.byCommand(key), evidence);
    return problem === undefined ? [] : [`${problem}: ${key} ${history.describe(key)}`];
  });
  return evidence.command === "import" ? problems : [...problems, ...judgeOrder(evidence)];
}

/** A rollback or an undo puts its keys in the order in which they were created. */
function judgeOrder({ history, keys, goalOf }: Evidence): string[] {
  const createRevisionOf = ({ key }: Change): number => goalOf(key)?.wanted?.createRevision ?? 0;
  const puts = keys
    .flatMap((key) => history.byCommand(key).filter(({ content }) => content !== undefined))
    .sort(
      (left, right) => createRevisionOf(left) - createRevisionOf(right) || left.revision - right.revision,
    );
  const late = puts.find(({ revision }, index) => revision > (puts[index + 1]?.revision ?? revision));
  return late === undefined ? [] : [`a key was written after a newer one: ${late.key}`];
}

/** Returns true if a key's leases forbid the write, by the table in `src/undo/DESIGN.md`. The server rejects an ended lease. */
function isLeased(wanted: Content | undefined, now: Content | undefined, { command }: Evidence): boolean {
  if (command === "import" || wanted === undefined) return Boolean(wanted?.hasLease || now?.hasLease);
  if (!wanted.hasLease || !now?.hasLease) return false;
  return now.lease !== wanted.lease && now.createRevision !== wanted.createRevision;
}

function problemOfWrites([write, repeated]: readonly Change[], evidence: Evidence): string | undefined {
  if (write === undefined) return undefined;
  const { history, goalOf, plannedRevision } = evidence;
  const { key, revision, content } = write;
  const goal = goalOf(key);
  const before = history.stateAt(key, revision - 1);
  if (repeated !== undefined) return "a key was written twice";
  if (goal === undefined || goal.isMoot) return "a key outside the request was written";
  if (isLeased(goal.wanted, before, evidence)) return "a leased key was touched";
  if ((content?.lease ?? 0n) !== (goal.wanted?.lease ?? 0n)) return "a wrong lease was attached";
  if (content?.value !== goal.wanted?.value) return "a wrong value was written";
  if (isSame(content, before)) return "an unchanged key was written";
  const seenAt = goal.seenAt ?? plannedRevision;
  // No condition of a transaction can detect that an absent key was created and deleted again.
  const isAbsentAgain = before === undefined && history.stateAt(key, seenAt) === undefined;
  const wasAbsentInPlan = goal.seenAt === undefined && statesInPlan(key, evidence).includes(undefined);
  if (isAbsentAgain || (before === undefined && wasAbsentInPlan)) return undefined;
  // While an undo plans, a key that has the bad value again is no conflict. Afterwards, every change is one.
  const isBadValue = evidence.command === "undo" && isSame(before, history.stateAt(key, seenAt));
  const lost = history.byOthers(key, isBadValue ? plannedRevision : seenAt, revision);
  return lost.length > 0 ? "a concurrent write was lost" : undefined;
}

/** Returns the statements of a report and its exit code that the history contradicts. */
export function judgeReport(report: Report, exitCode: number | null, evidence: Evidence): string[] {
  const { history, keys, isInterrupted } = evidence;
  const problems: string[] = [];
  const actions = new Map(report.changes.map(({ key, action }) => [key, action]));
  if (actions.size !== report.changes.length) problems.push("a key is listed twice");
  for (const key of new Set([...keys, ...actions.keys()])) {
    const action = actions.get(key);
    if (!isTrue(action, key, evidence))
      problems.push(`the report wrongly says "${action ?? "nothing"}": ${key} ${history.describe(key)}`);
  }
  let total = 0;
  for (const [action, field] of Object.entries(countFields)) {
    const listed = report.changes.filter((change) => change.action === action).length;
    total += report[field];
    // The keys that were already unchanged in the plan are counted, but not listed.
    if (action === "unchanged" ? report[field] < listed : report[field] !== listed)
      problems.push(`the report counts ${report[field]} as ${field}, but lists ${listed}`);
  }
  const [totalMin, totalMax] = totalRange(evidence);
  if (total < totalMin || total > totalMax)
    problems.push(`the report counts ${total} keys, but the request has ${totalMin} to ${totalMax}`);
  problems.push(...judgeRevisions(report, evidence));
  const isOpen = report.pending + report.unknown > 0;
  if (isOpen !== (report.plan !== undefined)) problems.push("the plan is kept if and only if keys remain");
  const skipped = report.conflicts + (evidence.command === "import" ? 0 : report.leased);
  const codes = [
    ...(skipped > 0 || isOpen ? [6] : codesForLeases(report, evidence)),
    ...(isInterrupted ? [130] : []),
  ];
  if (!codes.includes(exitCode!)) problems.push(`the exit code is ${exitCode}, not ${codes.join(" or ")}`);
  if (report.pending > 0 && !isInterrupted && !mayBeCarriedOut(report, evidence))
    problems.push("the command stopped without a reason");
  return problems;
}

/** Returns the possible exit codes without a conflict. An import fails if it has skipped a key with a lease and another value. */
function codesForLeases({ changes }: Report, evidence: Evidence): number[] {
  const differences = changes
    .filter(({ action }) => action === "leased")
    .map(({ key }) => {
      const wanted = evidence.goalOf(key)?.wanted;
      return statesInPlan(key, evidence).map((now) => Boolean(wanted && now && wanted.value !== now.value));
    });
  if (differences.some((states) => !states.includes(false))) return [6];
  return differences.flat().includes(true) ? [0, 6] : [0];
}

/**
 * Returns true if a resumption may stop because someone else may have done its work: another client has created a key as
 * planned, and a compaction hides which keys were deleted on purpose afterwards.
 */
function mayBeCarriedOut({ changes }: Report, evidence: Evidence): boolean {
  const { history, goalOf, keys, startRevision, resumedRevision } = evidence;
  if (resumedRevision === undefined || !evidence.isCompacted || evidence.hasChangeLog) return false;
  const hasWritten = keys.some((key) =>
    history.byCommand(key).some(({ revision }) => revision > resumedRevision),
  );
  if (hasWritten || !/has already created keys as planned.*--force/.test(evidence.stderr)) return false;
  const isCreatedAsPlanned = (key: string): boolean => {
    const last = history.byOthers(key, startRevision).at(-1)?.content;
    const wasAbsent = statesInPlan(key, evidence).includes(undefined);
    return wasAbsent && last !== undefined && last.value === goalOf(key)?.wanted?.value;
  };
  const open = changes.filter(({ action }) => action === "pending" || action === "unknown");
  return open.some(({ key }) => isCreatedAsPlanned(key));
}

function isTrue(action: keyof typeof countFields | undefined, key: string, evidence: Evidence): boolean {
  const { history, goalOf, startRevision, uncertainKeys } = evidence;
  const goal = goalOf(key);
  const [write] = history.byCommand(key);
  if (goal === undefined || goal.isMoot) return action === undefined;
  // An interrupted command may stop waiting while the test still holds its transaction. How long it waited is not checked.
  if (action === "unknown") return uncertainKeys.has(key) && (evidence.isInterrupted || evidence.isCompacted);
  const { wanted } = goal;
  const isImport = evidence.command === "import";
  const isWanted = (state: Content | undefined): boolean =>
    isImport ? state?.value === wanted?.value : isSame(state, wanted);
  const isSkipped = (state: Content | undefined): boolean =>
    isLeased(wanted, state, evidence) || history.endedLeases.has(wanted?.lease);
  // An owner that has registered the wanted value again needs no help.
  const isDone = (state: Content | undefined): boolean =>
    isWanted(state) || (state?.hasLease === true && state.value === wanted?.value && isSkipped(state));
  if (write !== undefined) {
    const existed = history.stateAt(key, write.revision - 1) !== undefined;
    return action === (write.content === undefined ? "delete" : existed ? "overwrite" : "create");
  }
  if (writeActions.includes(action)) return isImitated(key, evidence);
  if (action === undefined) return statesInPlan(key, evidence).some(isDone);
  const states = history.statesIn(key, startRevision);
  if (action === "unchanged") return states.some(isDone);
  const concurrent = history.byOthers(key, startRevision);
  if (action === "leased")
    return states.some(isSkipped) || concurrent.some(({ content }) => content?.hasLease);
  if (action === "conflict" && goal.isAdded && evidence.isCompacted) return true;
  const bad = evidence.command === "undo" ? history.stateAt(key, goal.seenAt) : undefined;
  if (action === "conflict" && bad !== undefined) return concurrent.length > 0 || !isSame(states[0], bad);
  if (action === "conflict") return history.byOthers(key, goal.seenAt ?? startRevision).length > 0;
  return !statesInPlan(key, evidence).every(isWanted);
}

/**
 * Returns true if another client made the very write whose outcome the command was not told. Without authors,
 * the command cannot tell that write from its own.
 */
function isImitated(key: string, evidence: Evidence): boolean {
  const { history, goalOf, plannedRevision, uncertainKeys, hasAuthors } = evidence;
  const isWanted = ({ content }: Change): boolean => content?.value === goalOf(key)?.wanted?.value;
  return !hasAuthors && uncertainKeys.has(key) && history.byOthers(key, plannedRevision).some(isWanted);
}

function statesInPlan(key: string, { history, startRevision, plannedRevision }: Evidence) {
  return history.statesIn(key, startRevision, plannedRevision);
}

/** Returns the bounds of the number of keys in a report. They differ only if keys changed during the planning. */
function totalRange(evidence: Evidence): readonly [min: number, max: number] {
  let [min, max] = [0, 0];
  for (const key of evidence.keys) {
    const goal = evidence.goalOf(key);
    if (goal === undefined) continue;
    const isNamed = goal.wanted !== undefined || goal.isMoot !== undefined;
    const states = statesInPlan(key, evidence);
    if (isNamed || states.every(Boolean)) min++;
    if (isNamed || states.some(Boolean)) max++;
  }
  return [min, max];
}

function judgeRevisions(report: Report, evidence: Evidence): string[] {
  const { history, keys } = evidence;
  const writes = keys.flatMap((key) => history.byCommand(key));
  const revisions = new Set(writes.map(({ revision }) => revision));
  const problems: string[] = [];
  if (report.atomic && revisions.size > 1) problems.push("the report wrongly says atomic");
  if (report.changes.length <= limits.txnOpsMax && revisions.size > 1)
    problems.push(`a plan that fits in one transaction was written in ${revisions.size}`);
  const confirmed = report.changes.filter(({ action }) => writeActions.includes(action));
  const own = confirmed.map(({ key }) => history.byCommand(key)[0]?.revision);
  const latest = own.length === 0 ? null : Math.max(...own.map(Number));
  if (!own.includes(undefined) && report.revision !== latest)
    problems.push(`the report's revision is ${report.revision}, not ${latest}`);
  return problems;
}
