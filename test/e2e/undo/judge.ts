/** Compares what a command wrote and reported with the history. It uses none of the planner's code. */

import { limits } from "../../../src/lib/limits.ts";
import type { Change, Content, History } from "./history.ts";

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
  return keys.flatMap((key) => {
    const problem = problemOfWrites(history.byCommand(key), evidence);
    return problem === undefined ? [] : [`${problem}: ${key} ${history.describe(key)}`];
  });
}

function problemOfWrites([write, repeated]: readonly Change[], evidence: Evidence): string | undefined {
  if (write === undefined) return undefined;
  const { history, goalOf, plannedRevision } = evidence;
  const { key, revision, content } = write;
  const goal = goalOf(key);
  const before = history.stateAt(key, revision - 1);
  if (repeated !== undefined) return "a key was written twice";
  if (goal === undefined || goal.isMoot) return "a key outside the request was written";
  if (before?.hasLease || content?.hasLease || goal.wanted?.hasLease) return "a leased key was touched";
  if (content?.value !== goal.wanted?.value) return "a wrong value was written";
  if (content?.value === before?.value) return "an unchanged key was written";
  const seenAt = goal.seenAt ?? plannedRevision;
  // No condition of a transaction can detect that an absent key was created and deleted again.
  const isAbsentAgain = before === undefined && history.stateAt(key, seenAt) === undefined;
  const wasAbsentInPlan = goal.seenAt === undefined && statesInPlan(key, evidence).includes(undefined);
  if (isAbsentAgain || (before === undefined && wasAbsentInPlan)) return undefined;
  return history.byOthers(key, seenAt, revision).length > 0 ? "a concurrent write was lost" : undefined;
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
  const codes = [report.conflicts > 0 || isOpen ? 6 : 0, ...(isInterrupted ? [130] : [])];
  if (!codes.includes(exitCode!)) problems.push(`the exit code is ${exitCode}, not ${codes.join(" or ")}`);
  if (report.pending > 0 && !isInterrupted) problems.push("the command stopped without a reason");
  return problems;
}

function isTrue(action: keyof typeof countFields | undefined, key: string, evidence: Evidence): boolean {
  const { history, goalOf, startRevision, uncertainKeys } = evidence;
  const goal = goalOf(key);
  const [write] = history.byCommand(key);
  if (goal === undefined || goal.isMoot) return action === undefined;
  if (action === "unknown") return uncertainKeys.has(key) && (evidence.isInterrupted || evidence.isCompacted);
  const isWanted = (state: Content | undefined): boolean => state?.value === goal.wanted?.value;
  if (write !== undefined) {
    const existed = history.stateAt(key, write.revision - 1) !== undefined;
    return action === (write.content === undefined ? "delete" : existed ? "overwrite" : "create");
  }
  if (writeActions.includes(action)) return isImitated(key, evidence);
  if (action === undefined) return statesInPlan(key, evidence).some(isWanted);
  const states = history.statesIn(key, startRevision);
  if (action === "unchanged") return states.some(isWanted);
  if (action === "leased") return [goal.wanted, ...states].some((state) => state?.hasLease);
  if (action === "conflict" && goal.isAdded && evidence.isCompacted) return true;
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
