/**
 * The plans of `import`, `rollback`, `undo` and `mirror`. A plan lists each key that differs from its wanted state, with
 * its values. Writing the plan therefore needs no history.
 */

import type { ClusterPoint, ConditionalWrite } from "../history/index.ts";
import { holdsObject } from "../kubernetes/index.ts";
import type { Gap } from "../lib/api/change-query.ts";
import { limits } from "../lib/limits.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { BATCH_BYTES } from "./batches.ts";
import type { List, Lists } from "./lists.ts";

/** Upper bound of the bytes that a key adds to a transaction, besides the key and the value themselves. */
const STEP_OVERHEAD_BYTES = 64;

/** The start of the remark of a merge. Saved plans contain it. */
const MERGE_REMARK = "merged with the changes by ";

/**
 * What happens to one key.
 *
 * - `create`, `overwrite`, `delete`: the key is written, on the condition that it is still in its current state.
 * - `unchanged`: the key already has the wanted state.
 * - `leased`: the key is skipped, because the rules for leases forbid the write.
 * - `conflict`: the key is skipped, because it has a later change.
 * - `kept`: the key is skipped, because the policy for Kubernetes' objects forbids the write, or its wanted value has been erased.
 */
export type KeyAction = "create" | "overwrite" | "delete" | "unchanged" | "leased" | "conflict" | "kept";

/** What the user has to know about a step besides its values. */
export interface StepRemarks {
  /** The authors of the later changes that were not chosen. A write discards these changes, and a conflict keeps them. */
  readonly laterAuthors?: readonly string[] | undefined;
  /**
   * The authors that changed the key between two chosen changes. The write restores their state, so the chosen changes before
   * theirs are not taken back.
   */
  readonly keptAuthors?: readonly string[] | undefined;
  /** True if the value to restore is itself the result of a chosen change, which can no longer be read. */
  readonly isWantedSelected?: boolean | undefined;
  /**
   * Why a key is kept as it is, what to check after its write, or whose changes a merge keeps. It can contain names,
   * so escape it for display.
   */
  readonly remark?: string | undefined;
  /** True if no controller will make up for what the remark describes. */
  readonly isLoss?: boolean | undefined;
}

/** A key of a plan, which is either written or skipped. */
export interface Step extends ConditionalWrite, StepRemarks {
  readonly action: KeyAction;
  /** The value when the plan was made. */
  readonly before: ByteString | undefined;
  /** The line or the file in the input of an import, for error messages. */
  readonly origin?: number | string | undefined;
}

/** A step and its position in the plan. */
export interface NumberedStep extends Step {
  readonly index: number;
}

/** The cluster whose controller manager has to be stopped while a plan is written. */
export interface ControllerManagerNeed {
  /** The start of the cluster's keys, such as `/registry/`. */
  readonly prefix: ByteString;
}

/** A caveat that the user has to accept before the plan is written. */
export interface ConsentNeed {
  readonly kind: string;
  readonly sentence: string;
  /** The changes that cannot be read, if that is the reason. */
  readonly gap?: Gap | undefined;
}

export class Plan implements Iterable<NumberedStep> {
  readonly lists: Lists;
  /** The point at which the planning began. */
  readonly base: ClusterPoint;
  readonly counts: Record<KeyAction, number> = {
    create: 0,
    overwrite: 0,
    delete: 0,
    unchanged: 0,
    leased: 0,
    conflict: 0,
    kept: 0,
  };
  /** Number of steps. Keys that already have their wanted state are only counted. */
  length = 0;
  /** The bytes that the largest write adds to a transaction. */
  largestWriteBytes = 0;
  /** Set if a running kube-controller-manager could delete the restored objects again. */
  controllerManager: ControllerManagerNeed | undefined;
  /** True for an undo and a rollback, to which the policy for Kubernetes applies. */
  isUndo = false;
  /** A saved plan has none, because it is saved only once it has been accepted. */
  consentNeeds: readonly ConsentNeed[] = [];
  readonly #puts: List<Step>;
  readonly #deletions: List<Step>;
  #writeBytes = 0;
  #createsObject = false;
  #writesObject = false;

  constructor(lists: Lists, base: ClusterPoint) {
    this.lists = lists;
    this.base = base;
    this.#puts = lists.list();
    this.#deletions = lists.list();
  }

  get writeCount(): number {
    return this.counts.create + this.counts.overwrite + this.counts.delete;
  }

  /** False if taking the plan back would have to delete Kubernetes objects, which no undo does. */
  get isReversible(): boolean {
    return !this.#createsObject && this.controllerManager === undefined;
  }

  /** True if the policy for Kubernetes has approved writes of the plan, which can then depend on each other. */
  get restoresObjects(): boolean {
    return this.isUndo && this.#writesObject;
  }

  /** The default limit of writes in a transaction. The guard on the controller manager's Lease uses one of the conditions. */
  get batchCountMax(): number {
    return limits.txnOpsMax - (this.controllerManager ? 1 : 0);
  }

  /** True if a server with the default limits accepts all writes in one transaction. */
  get fitsOneTransaction(): boolean {
    return this.writeCount <= 1 || (this.writeCount <= this.batchCountMax && this.#writeBytes <= BATCH_BYTES);
  }

  /** Returns a copy of the plan with other steps. */
  withSteps(steps: Iterable<Step>, lists = this.lists): Plan {
    const plan = new Plan(lists, this.base);
    plan.counts.unchanged = this.counts.unchanged;
    plan.controllerManager = this.controllerManager;
    plan.isUndo = this.isUndo;
    plan.consentNeeds = this.consentNeeds;
    for (const step of steps) plan.addStep(step);
    return plan;
  }

  /** Keys are written in the order in which they are added. */
  addStep(step: Step): void {
    (step.after === undefined ? this.#deletions : this.#puts).push(step);
    this.counts[step.action]++;
    this.length++;
    const isObject = isWrite(step.action) && holdsObject(step.key, step.after);
    this.#writesObject ||= isObject;
    this.#createsObject ||= isObject && step.action === "create";
    const writeBytes = isWrite(step.action) ? sizeBytesOf(step) : 0;
    this.#writeBytes += writeBytes;
    this.largestWriteBytes = Math.max(this.largestWriteBytes, writeBytes);
  }

  /** Yields the puts and then the deletions, so that an interrupted move leaves two copies instead of none. */
  *[Symbol.iterator](): Generator<NumberedStep> {
    let index = 0;
    for (const list of [this.#puts, this.#deletions]) {
      for (const step of list) yield { ...step, index: index++ };
    }
  }
}

/** Estimates the bytes that a step adds to a transaction. The key is in the comparison and in both branches. */
export function sizeBytesOf({ key, after }: Pick<Step, "key" | "after">): number {
  return STEP_OVERHEAD_BYTES + 3 * key.length + (after?.length ?? 0);
}

/** Returns whether a step deletes a key, or discards a change that was not chosen. A plan shows these steps first. */
export function isHarmful({ action, laterAuthors }: Step): boolean {
  return action === "delete" || (isWrite(action) && laterAuthors !== undefined);
}

export function mergeRemark(authors: readonly string[]): string {
  return MERGE_REMARK + authors.join(" and ");
}

/** Returns whether a step writes a value that keeps the changes of others to other fields or lines. */
export function isMerge({ remark }: StepRemarks): boolean {
  return remark?.startsWith(MERGE_REMARK) === true;
}

export function isWrite(action: string): action is "create" | "overwrite" | "delete" {
  return action === "create" || action === "overwrite" || action === "delete";
}
