/**
 * Finds the changes to users and roles that an undo has taken back. Each change has both states of its user or role, so these are
 * the changes since the state that the undo has restored.
 */

import type { AuthChange, Entry } from "../../history/index.ts";
import { isSame, withGrants } from "./auth-changes.ts";

/** One change of a user or role, or all that one undo has made to it. */
interface Transition {
  readonly before: Entry | undefined;
  after: Entry | undefined;
  /** For a user, these include the removal of a role that the user had. */
  readonly changes: AuthChange[];
  /** The operation, if it is an undo. */
  readonly undo: string | undefined;
}

/** Consecutive transitions of one user or role. The last is an undo that has restored the state from before the first. */
interface Reversal {
  readonly name: string;
  readonly transitions: readonly Transition[];
}

/** Returns the changes that are taken back by an undo which is still in effect. */
export function undoneAmong(changes: readonly AuthChange[]): Set<AuthChange> {
  return new Set(
    reversalsIn(changes).flatMap(({ name, transitions }) =>
      transitions
        // An undo in the middle has only taken back some of the same changes earlier.
        .filter(({ undo }, index) => index === 0 || undo === undefined)
        .flatMap((transition) => transition.changes.filter((change) => change.name === name)),
    ),
  );
}

/** Leaves out each undo together with what it has taken back, unless one of those changes is selected. They are no conflict. */
export function withoutReversals(
  changes: readonly AuthChange[],
  selected: ReadonlySet<AuthChange>,
): AuthChange[] {
  const cancelled = new Set(
    reversalsIn(changes).flatMap(({ name, transitions }) => {
      const all = transitions.flatMap((transition) => transition.changes);
      return all.some((change) => selected.has(change)) ? [] : all.filter((change) => change.name === name);
    }),
  );
  return changes.filter((change) => !cancelled.has(change));
}

/** Searches newest first, so that an undo that has been undone takes nothing back. */
function reversalsIn(changes: readonly AuthChange[]): Reversal[] {
  const reversals: Reversal[] = [];
  for (const [name, remaining] of transitionsByName(changes)) {
    for (let last = remaining.pop(); last !== undefined; last = remaining.pop()) {
      const { undo, after } = last;
      const start = undo === undefined ? -1 : remaining.findLastIndex(({ before }) => isSame(before, after));
      if (start >= 0) reversals.push({ name, transitions: [...remaining.splice(start), last] });
    }
  }
  return reversals;
}

function transitionsByName(changes: readonly AuthChange[]): Map<string, Transition[]> {
  const byName = new Map<string, Transition[]>();
  for (const change of changes) {
    const undo = change.stamp.undoes === undefined ? undefined : change.stamp.operation;
    const add = (name: string, before: Entry | undefined, after: Entry | undefined): void => {
      const transitions = byName.get(name) ?? [];
      byName.set(name, transitions);
      const last = transitions.at(-1);
      if (undo !== undefined && last?.undo === undo) {
        last.after = after;
        last.changes.push(change);
      } else transitions.push({ before, after, changes: [change], undo });
    };
    add(change.name, change.before, change.after);
    for (const holder of change.holders) {
      const user = byName.get(holder)?.at(-1)?.after;
      if (user !== undefined) add(holder, user, withGrants(user, [], [change.name]));
    }
  }
  return byName;
}
