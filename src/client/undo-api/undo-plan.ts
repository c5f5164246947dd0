/** The options, the plan and the result of an undo, as an application sees them. */

import type { Bytes, KeyRange } from "../kv/key.ts";
import type { CallOptions, WriteCallOptions } from "../options.ts";

/**
 * Options of {@link Namespace.previewUndo}. The timeout applies to each request.
 *
 * @experimental
 */
export interface UndoOptions extends CallOptions {
  /**
   * If true, a key is restored even if that discards a later change.
   *
   * @defaultValue false
   */
  readonly overwrite?: boolean | undefined;
  /**
   * If true, a key whose later changes are to other fields of a JSON object, or to other lines of a text, keeps those changes and
   * loses only the selected ones. An array is one field. `overwrite` then applies only to the keys that cannot be merged.
   *
   * @defaultValue false
   */
  readonly merge?: boolean | undefined;
  /**
   * Limits the undo to the keys under this prefix. A string must end in a separator, as in `"config/"`.
   *
   * @defaultValue All keys of the namespace that the user may read
   */
  readonly prefix?: Bytes | KeyRange | undefined;
  /**
   * Maximum size of the plan, which is held in memory, in bytes. It counts the values before and after each change, the current
   * values, and about 600 bytes for each key. `metastore undo` has no such limit.
   *
   * @defaultValue 64 MiB
   */
  readonly maxBytes?: number | undefined;
}

/**
 * What an undo does to a key.
 *
 * - `"create"`, `"overwrite"`, `"delete"`: the key is written.
 * - `"unchanged"`: the key already has the wanted state.
 * - `"conflict"`: the key is skipped, because it has a later change.
 * - `"leased"`: the key is skipped, because the write could release a lock, or bring back a key whose lease has ended.
 * - `"kept"`: the key is skipped, because its earlier value has been erased, or it holds a Kubernetes object that cannot be restored safely. `remark` has the reason.
 *
 * @experimental
 */
export type UndoAction = "create" | "overwrite" | "delete" | "unchanged" | "conflict" | "leased" | "kept";

/**
 * One key of an {@link UndoPlan}.
 *
 * @experimental
 */
export interface UndoStep {
  /** The key without the namespace's prefix, decoded as UTF-8. */
  readonly key: string;
  /** What the plan does to the key. */
  readonly action: UndoAction;
  /** The value when the plan was made, or undefined if the key did not exist. */
  readonly before: Buffer | undefined;
  /** The value to restore, or undefined if the key is to be deleted. */
  readonly after: Buffer | undefined;
  /** The authors of the later changes that the ID does not select. A write discards these changes, and a conflict keeps them. */
  readonly laterAuthors: readonly string[];
  /** The authors that changed the key between two selected changes. The key gets their value, unless `overwrite` is set. */
  readonly keptAuthors: readonly string[];
  /** Why a Kubernetes object is kept as it is, what to check after its write, or whose changes a merge keeps. */
  readonly remark?: string;
  /** `"possible"` if the option `merge` would make the step complete, and `"planned"` if `after` is the result of a merge. */
  readonly merge?: "possible" | "planned";
  /** True if every selected change of the key is taken back, or a controller of Kubernetes makes up for it. */
  readonly isComplete: boolean;
}

/**
 * The fields that a plan and its result share.
 *
 * @experimental
 */
export interface UndoSummary {
  /**
   * True if every selected change is taken back. It is false if related changes are left, and `caveats` then names them. Examples
   * are the writes of another author with the ID of the operation, and its changes to users and roles, which only root can see.
   */
  readonly isComplete: boolean;
  /** What else a person should know about the plan, in the sentences of `metastore undo`. Their wording can change in any release. */
  readonly caveats: readonly string[];
  /** The IDs of nearby change sets with the same author and note. They may belong to the same work, but are not undone. */
  readonly neighbourIds: readonly string[];
  /** True if revisions around the selected ones cannot be read, so that `laterAuthors` and `neighbourIds` may lack entries. */
  readonly hasGaps: boolean;
}

/**
 * What an undo would write. {@link Namespace.previewUndo} returns it.
 *
 * @experimental
 */
export interface UndoPlan extends UndoSummary {
  /** The keys that do not have the wanted state, in the order in which they are written. */
  readonly steps: readonly UndoStep[];
  /**
   * Writes the plan as a new operation. A key that has changed since the preview is skipped as a conflict, even with `overwrite`.
   * A plan of up to 128 keys and about 1.5 MB is one transaction, and a larger one is not atomic.
   *
   * **Skipped keys are not an error here, so check `isComplete` of the result.** {@link Namespace.undo} throws instead.
   *
   * @param options - The note, the timeout of each request, and cancellation. The default note names the undone revisions.
   * @returns What has happened to each key.
   * @throws {@link OutcomeUnknownError} if the call fails or is cancelled after keys may have been written. A further call continues
   *   the plan. After any other error, nothing was written.
   * @throws {@link UndoRejectedError} if the plan is stale, or if Kubernetes' controller manager has to be stopped first.
   * @throws TypeError if another call of this method is in flight.
   */
  apply(options?: WriteCallOptions): Promise<UndoResult>;
}

/**
 * What an undo has written.
 *
 * @experimental
 */
export interface UndoResult extends UndoSummary {
  /** The ID that takes this undo back. It is undefined if nothing was written. */
  readonly undoId: string | undefined;
  /** The steps of the plan, with their outcomes. */
  readonly steps: readonly AppliedUndoStep[];
}

/**
 * One key of an {@link UndoResult}.
 *
 * @experimental
 */
export interface AppliedUndoStep extends UndoStep {
  /** What has happened to the key. It differs from `action` if the key or its lease has changed since the preview. */
  readonly outcome: UndoAction;
}
