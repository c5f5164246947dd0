/**
 * Decides what an import, a rollback, a revert or a mirror does with one key. The CLI's planner and the web
 * console share this rule, so that both protect the same keys.
 */

/**
 * What happens to one key.
 *
 * - `create`, `overwrite`, `delete`: the key is written, on the condition that it is still in its current state.
 * - `unchanged`: the key already has the wanted state.
 * - `leased`: the key is skipped, because it has a lease now or in the wanted state. Such a key belongs to a
 *   running process, for example as a lock or a registration.
 * - `conflict`: the key is skipped, because it was changed after the state that the user saw.
 */
export type KeyAction = "create" | "overwrite" | "delete" | "unchanged" | "leased" | "conflict";

/** The content of a key that exists. */
export interface KeyContent {
  /** The value, in any lossless encoding that is the same for all states of the key. */
  readonly value: string;
  readonly hasLease: boolean;
}

/** The three states from which the action for a key follows. */
export interface KeyStates {
  /** The state to establish, or undefined if the key should not exist. */
  readonly wanted: KeyContent | undefined;
  /** The state that the user saw. For a revert, that is the state after the reverted revisions. */
  readonly seen: {
    /** The key's modification revision, or 0 if the key did not exist. */
    readonly modRevision: number;
    /**
     * True if the history has a later change of the key. Only the history shows that a key was created and
     * then deleted again.
     */
    readonly isSuperseded?: boolean;
  };
  /** The state in the store, or undefined if the key does not exist. */
  readonly current: (KeyContent & { readonly modRevision: number }) | undefined;
}

/** Returns what to do with a key. A key that needs no write is never a conflict. */
export function decideKeyAction({ wanted, seen, current }: KeyStates): KeyAction {
  if (wanted?.value === current?.value && wanted?.hasLease === current?.hasLease) return "unchanged";
  if (wanted?.hasLease || current?.hasLease) return "leased";
  if (seen.isSuperseded || seen.modRevision !== (current?.modRevision ?? 0)) return "conflict";
  if (wanted === undefined) return "delete";
  return current === undefined ? "create" : "overwrite";
}
