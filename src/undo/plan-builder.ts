/** Turns the steps of an undo or a rollback into a plan that can be shown and written. */

import {
  type ClusterPoint,
  hasLease,
  NO_LEASE,
  newOperationId,
  type UndoStore,
  type Version,
} from "../history/index.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { isWrite, type List, type Lists, Plan, type Step } from "../plan/index.ts";
import { formatUndone, type Undone } from "./change-sets/undone.ts";
import type { KeyStep, Leases } from "./key-rules/planner.ts";

export interface BuiltPlan {
  readonly plan: Plan;
  /** The number of keys to write for each author whose changes are taken back. */
  readonly authors: ReadonlyMap<string, number>;
  /** The operation for the writer, with what it takes back. It is undefined for etcd. */
  readonly operation: string | undefined;
}

/** Collects steps in any order, and returns a plan that has them in the order of their ranks. */
export class PlanBuilder {
  /** True once a step has been added, even one that needs no write. */
  hasSteps = false;
  readonly #plan: Plan;
  readonly #authors = new Map<string, number>();
  readonly #ranked: List<{ readonly key: ByteString; readonly step: Step }>;

  constructor(lists: Lists, base: ClusterPoint) {
    this.#plan = new Plan(lists, base);
    this.#ranked = lists.sortedList();
  }

  /** By default, keys are written in the order in which they were created, because whatever a key depends on is usually older. */
  add(undoStep: KeyStep, rank = undoStep.wanted?.createRevision ?? 0): void {
    const { wanted, current, authors, ...rest } = unlessErased(undoStep);
    this.hasSteps = true;
    if (rest.action === "unchanged") {
      this.#plan.counts.unchanged++;
      return;
    }
    const step: Step = {
      ...rest,
      modRevision: current?.modRevision ?? 0,
      before: current?.value,
      after: wanted?.value,
      lease: hasLease(wanted) || hasLease(current) ? wanted?.lease : undefined,
    };
    const key = String(rank).padStart(16, "0") as ByteString;
    this.#ranked.push(
      { key, step },
      step.key.length + (step.before?.length ?? 0) + (step.after?.length ?? 0),
    );
    if (isWrite(step.action))
      for (const author of authors) this.#authors.set(author, (this.#authors.get(author) ?? 0) + 1);
  }

  finish(undone: Undone): BuiltPlan {
    for (const { step } of this.#ranked) this.#plan.addStep(step);
    const id = newOperationId(this.#plan.base);
    return { plan: this.#plan, authors: this.#authors, operation: id && `${id}:${formatUndone(undone)}` };
  }
}

/** Skips a key whose wanted value has been erased, whichever rule has chosen that version. */
function unlessErased(step: KeyStep): KeyStep {
  const { key, action, wanted, current } = step;
  if (!wanted?.isErased || action === "unchanged") return step;
  const state =
    current === undefined
      ? "stays deleted"
      : step.laterAuthors === undefined
        ? "keeps its current value"
        : "keeps the value of a later change";
  const remark = `the earlier value has been erased with "compact --forget", so the key ${state}`;
  return { key, action: "kept", wanted: current, current, authors: [], remark, isLoss: true };
}

/** Finds out which leases are alive, with one request for each lease. */
export class LeaseReader implements Leases {
  readonly #store: UndoStore;
  readonly #isAlive = new Map<string, boolean>();

  constructor(store: UndoStore) {
    this.#store = store;
  }

  /** Looks up the lease of a version, if it has one. */
  async read(version: Version | undefined): Promise<void> {
    const lease = version?.lease ?? NO_LEASE;
    if (lease !== NO_LEASE && !this.#isAlive.has(lease))
      this.#isAlive.set(lease, await this.#store.isAlive(lease));
  }

  isAlive(lease: string): boolean {
    return this.#isAlive.get(lease) === true;
  }
}
