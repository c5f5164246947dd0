/**
 * Finds, for each key, the state that a revert should restore and the state that the mistake left behind.
 *
 * A **run** is a sequence of selected changes to one key, in which each change starts from the result of the one before. If
 * someone else wrote the key in between, a new run begins. Only the last run counts, because that other write has already
 * replaced whatever the earlier runs did.
 */

import { type Change, isSameState, type Version } from "./change.ts";

/** A change that the planner has to know about. */
export interface KeyEvent extends Omit<Change, "stamp"> {
  /**
   * - `selected`: a change to undo.
   * - `deletion`: a deletion by a client. A later put shows in the key's current state, but a later deletion may not.
   * - `expiry`: a deletion by the cluster, at the end of a lease.
   */
  readonly kind: "selected" | "deletion" | "expiry";
  /** The author as the user should see it, or undefined if it is unknown. */
  readonly author: string | undefined;
  /** True if the change that wrote `before` matches the selection too. */
  readonly isBeforeSelected?: boolean;
}

export interface Run {
  readonly key: string;
  /** The state before the run. */
  readonly wanted: Version | undefined;
  /**
   * True if `wanted` is itself the result of a selected change. The run would include that change if it could be read, so it lies
   * before the readable history or in a gap.
   */
  readonly isWantedSelected: boolean;
  readonly authors: Set<string>;
  /** The state after the run. */
  result: Version | undefined;
  /** The last deletion after the run. */
  laterDeletion: KeyEvent | undefined;
}

/**
 * Yields the last run of each key that has one.
 *
 * @param events - Ordered by key, and then by revision. A deletion may be present twice, first as `selected`.
 */
export function* lastRuns(events: Iterable<KeyEvent>): Generator<Run> {
  let run: Run | undefined;
  let previous: KeyEvent | undefined;
  for (const event of events) {
    const isSameKey = event.key === previous?.key;
    if (isSameKey && event.revision === previous?.revision) continue;
    if (!isSameKey && run !== undefined) yield run;
    run = withEvent(isSameKey ? run : undefined, event);
    previous = event;
  }
  if (run !== undefined) yield run;
}

/** Returns the last run of a key after one more event. */
function withEvent(run: Run | undefined, event: KeyEvent): Run | undefined {
  if (run !== undefined && continues(run, event)) {
    run.result = event.after;
    run.laterDeletion = undefined;
    if (event.kind === "selected" && event.author !== undefined) run.authors.add(event.author);
    return run;
  }
  if (event.kind === "selected") return startRun(event);
  if (run !== undefined) run.laterDeletion = event;
  return run;
}

function continues(run: Run, { kind, before }: KeyEvent): boolean {
  // An expiry can continue a run, because it follows from the lease that the run attached. Another client's deletion cannot.
  return kind !== "deletion" && !wasDeletedAgain(run) && isSameState(run.result, before);
}

function startRun({ key, before, after, author, isBeforeSelected = false }: KeyEvent): Run {
  return {
    key,
    wanted: before,
    isWantedSelected: isBeforeSelected,
    authors: new Set(author === undefined ? [] : [author]),
    result: after,
    laterDeletion: undefined,
  };
}

/**
 * Returns whether a run left its key missing, and someone has since created the key and deleted it again. The key then looks
 * untouched, but its absence is that person's decision.
 *
 * The exception is a deletion of the very state that the run removed. That happens if the mistake was undone, and that undo was
 * undone in turn. It only repeats the mistake, so the key may be restored.
 */
export function wasDeletedAgain({ result, laterDeletion, wanted }: Run): boolean {
  return result === undefined && laterDeletion !== undefined && !isSameState(laterDeletion.before, wanted);
}
