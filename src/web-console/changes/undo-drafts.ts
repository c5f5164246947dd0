/**
 * Keeps what the user has chosen in the plan of an undo, until that undo has ended or the user discards it. The drafts live outside
 * the component tree, so that they survive a stop, another view and a new sign-in.
 */

import { askBeforeLeaving } from "../leaving.ts";
import { SharedState } from "../shared-state.ts";
import type { Subject } from "./subject.tsx";

export interface UndoDraft {
  readonly user: string | undefined;
  readonly subject: Subject;
  readonly overwrites?: boolean;
  readonly merges?: boolean;
  readonly leftOutKeys: ReadonlySet<string>;
  /** Absent while the undo has its default note. */
  readonly note?: string;
}

type Target = Pick<UndoDraft, "user" | "subject">;

/** The drafts that have input. */
export const undoDrafts = new SharedState<readonly UndoDraft[]>([]);

askBeforeLeaving(() => undoDrafts.value.length > 0);

/** Returns whether a draft has keys that are left out, or a note. An option alone is visible, and set again with one click. */
export function hasInput({ leftOutKeys, note }: UndoDraft): boolean {
  return leftOutKeys.size > 0 || note !== undefined;
}

export function idOfSubject({ id, choice }: Subject): string | undefined {
  return id ?? choice.runs?.map((run) => run.id).join();
}

/** Returns whether two drafts are those of one user for the same changes. */
export function isSameUndo(left: Target, right: Target): boolean {
  return left.user === right.user && idOfSubject(left.subject) === idOfSubject(right.subject);
}

/** Returns whether two drafts are those of one user for parts of one change set, as lists with different filters show it. */
function isOfSameSet(left: Target, right: Target): boolean {
  const [first, second] = [left.subject.set, right.subject.set];
  if (left.user !== right.user || first === undefined || second === undefined) return false;
  const isSameOrigin = first.stamp.author === second.stamp.author && first.stamp.note === second.stamp.note;
  return isSameOrigin && first.from <= second.to && second.from <= first.to;
}

/** Returns the draft that is kept for a user and some changes. A new one starts with the input for other parts of the same set. */
export function draftFor(target: Target): UndoDraft {
  const kept = undoDrafts.value.find((each) => isSameUndo(each, target));
  if (kept !== undefined) return { ...kept, ...target };
  const related = undoDrafts.value.filter((each) => isOfSameSet(each, target));
  const leftOutKeys = new Set(related.flatMap((each) => [...each.leftOutKeys]));
  return { ...related.at(-1), leftOutKeys, ...target };
}

export function keepDraft(draft: UndoDraft): void {
  discardDraft(draft);
  if (hasInput(draft)) undoDrafts.set([...undoDrafts.value, draft]);
}

export function discardDraft(target: Target): void {
  undoDrafts.set(undoDrafts.value.filter((each) => !isSameUndo(each, target)));
}
