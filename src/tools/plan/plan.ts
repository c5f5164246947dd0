/**
 * The plans of `import`, `rollback`, `revert` and `mirror`. A plan lists each key that differs from its wanted state, with
 * its values. Writing the plan therefore needs no history. The steps of an undo are chosen by `undo/planner.ts`.
 */

import type { KeyValue } from "../../client/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { limits } from "../../lib/limits.ts";
import { hexId } from "../../lib/text/format.ts";
import type { TimelinePoint } from "../../lib/timeline.ts";
import { isWrite, type KeyAction, type UndoStep } from "../../undo/index.ts";
import { BATCH_BYTES } from "./batches.ts";
import type { Origin } from "./origin.ts";
import { SpilledList, type SpillFile } from "./spill-file.ts";

export { isWrite, type KeyAction };

/** Upper bound of the bytes that a key adds to a transaction, besides the key and the value themselves. */
const STEP_OVERHEAD_BYTES = 64;

/** The content of a key that exists. */
export interface KeyContent {
  /** The value, in any lossless encoding that is the same for all states of the key. */
  readonly value: string;
  readonly hasLease: boolean;
}

interface SeenState {
  /** The key's modification revision, or 0 if the key did not exist. */
  readonly modRevision: number;
  /** True if the history has a later change. Only the history shows that a key was created and deleted again. */
  readonly isSuperseded?: boolean;
}

/** A key that may have to change. */
export interface Candidate {
  readonly key: ByteString;
  /** The state to establish, or undefined if the key should not exist. */
  readonly wanted: KeyContent | undefined;
  readonly current: KeyValue | undefined;
  /** The state that the user saw. The default is `current`, which the plan shows. */
  readonly seen?: SeenState | undefined;
  /**
   * Permits a put of a key that has a lease. It is the ID of the lease to attach in hexadecimal, or "current" if
   * the key keeps the lease that it has.
   */
  readonly lease?: string | undefined;
  /** The place in the input of an import, for error messages. */
  readonly origin?: Origin | undefined;
}

/** A key of a plan, which is either written or skipped. */
export interface Step
  extends Pick<Candidate, "key" | "lease" | "origin">,
    Pick<UndoStep, "laterAuthor" | "isWantedSelected"> {
  readonly action: KeyAction;
  /** The key's modification revision when the plan was made, or 0 if it did not exist. The write requires it. */
  readonly modRevision: number;
  /** The value when the plan was made. */
  readonly before: ByteString | undefined;
  /** The wanted value, or undefined for a deletion. */
  readonly after: ByteString | undefined;
}

/** A step and its position in the plan. */
export interface NumberedStep extends Step {
  readonly index: number;
}

/** The cluster for which a plan is made, and its timeline and revision when the planning began. */
export type PlanBase = TimelinePoint<string>;

export class Plan implements Iterable<NumberedStep> {
  readonly spillFile: SpillFile;
  readonly base: PlanBase;
  readonly counts: Record<KeyAction, number> = {
    create: 0,
    overwrite: 0,
    delete: 0,
    unchanged: 0,
    leased: 0,
    conflict: 0,
  };
  /** Number of steps. Keys that already have their wanted state are only counted. */
  length = 0;
  readonly #puts: SpilledList<Step>;
  readonly #deletions: SpilledList<Step>;
  #writeBytes = 0;

  constructor(spillFile: SpillFile, base: PlanBase) {
    this.spillFile = spillFile;
    this.base = base;
    this.#puts = new SpilledList(spillFile);
    this.#deletions = new SpilledList(spillFile);
  }

  get writeCount(): number {
    return this.counts.create + this.counts.overwrite + this.counts.delete;
  }

  /** True if a server with the default limits accepts all writes in one transaction. */
  get fitsOneTransaction(): boolean {
    return this.writeCount <= 1 || (this.writeCount <= limits.txnOpsMax && this.#writeBytes <= BATCH_BYTES);
  }

  /** Decides what happens to a key, and returns the action. Keys are written in the order in which they are added. */
  add(candidate: Candidate): KeyAction {
    const { key, wanted, current, lease, origin } = candidate;
    const action = actionFor(candidate);
    const [before, after] = [current?.message.value, wanted?.value as ByteString | undefined];
    if (action === "unchanged") this.counts.unchanged++;
    else this.addStep({ action, key, modRevision: current?.revision ?? 0, before, after, lease, origin });
    return action;
  }

  addStep(step: Step): void {
    (step.after === undefined ? this.#deletions : this.#puts).push(step);
    this.counts[step.action]++;
    this.length++;
    if (isWrite(step.action)) this.#writeBytes += sizeBytesOf(step);
  }

  /** Yields the puts and then the deletions, so that an interrupted move leaves two copies instead of none. */
  *[Symbol.iterator](): Generator<NumberedStep> {
    let index = 0;
    for (const list of [this.#puts, this.#deletions]) {
      for (const step of list) yield { ...step, index: index++ };
    }
  }
}

/** Returns what to do with a key. A key that needs no write is never a conflict. */
export function actionFor({ wanted, current, seen, lease }: Candidate): KeyAction {
  if (hasWantedState({ wanted, current, lease })) return "unchanged";
  if (lease === undefined && (wanted?.hasLease || contentOf(current)?.hasLease)) return "leased";
  if (seen && (seen.isSuperseded || seen.modRevision !== (current?.revision ?? 0))) return "conflict";
  if (wanted === undefined) return "delete";
  return current === undefined ? "create" : "overwrite";
}

function hasWantedState({
  wanted,
  current,
  lease,
}: Pick<Candidate, "wanted" | "current" | "lease">): boolean {
  if (wanted === undefined || current === undefined) return wanted === current;
  if (wanted.value !== current.message.value) return false;
  // A key with another lease than the one to attach is overwritten.
  return lease === undefined
    ? wanted.hasLease === (current.lease !== 0n)
    : lease === "current" || lease === hexId(current.lease);
}

export function contentOf(kv: KeyValue | undefined): KeyContent | undefined {
  return kv && { value: kv.message.value, hasLease: kv.lease !== 0n };
}

/** Estimates the bytes that a step adds to a transaction. The key is in the comparison and in both branches. */
export function sizeBytesOf({ key, after }: Pick<Step, "key" | "after">): number {
  return STEP_OVERHEAD_BYTES + 3 * key.length + (after?.length ?? 0);
}
