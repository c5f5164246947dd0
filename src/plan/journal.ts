/** Records what has happened to each step of a plan. Reports are made from it, and a resumed plan replays it. */

import type { ClusterPoint } from "../history/index.ts";
import type { Span } from "../lib/api/change-query.ts";
import { splitOperation } from "../lib/api/stamp.ts";
import { countText } from "../lib/text/format.ts";
import {
  isWrite,
  type KeyAction,
  type NumberedStep,
  type Plan,
  type Step,
  type StepRemarks,
} from "./plan.ts";
import { type Writes, withRevision } from "./writes.ts";

/**
 * What happened to a key: an action, or one of the following.
 *
 * - `pending`: the key has certainly not been written yet.
 * - `unknown`: the key was in a transaction that may have been applied.
 */
export type Outcome = KeyAction | "pending" | "unknown";

/** The outcomes by their codes. "pending" has the code 0, so that a new journal needs no initialization. */
const outcomes: readonly Outcome[] = [
  "pending",
  "create",
  "overwrite",
  "delete",
  "unchanged",
  "leased",
  "conflict",
  "unknown",
  "kept",
];

/** Returns the outcome with a code. An invalid code is "unknown", because that makes no claim about the key. */
function outcomeOf(code: number | undefined): Outcome {
  return (code === undefined ? undefined : outcomes[code]) ?? "unknown";
}

/** A transaction that was sent, and whose outcome is not known yet. */
export interface Sent {
  /** The positions of its steps in the plan. */
  readonly indexes: readonly number[];
  /** A revision that the cluster had reached before the transaction was first sent. */
  readonly since: number;
}

/** One change of the journal. An entry without `sent` also says that no transaction is in flight. */
export interface JournalEntry {
  readonly sent?: Sent;
  readonly outcomes?: readonly (readonly [index: number, outcome: Outcome])[];
  /** The revision at which the keys in `outcomes` were written. */
  readonly revision?: number;
  /** The modification revisions that steps require from now on, instead of those in the plan. */
  readonly conditions?: readonly (readonly [index: number, modRevision: number])[];
}

/** What replaces a part of a step after the plan was made again. */
export interface Amendment extends StepRemarks {
  /** Set if the step is no longer written. */
  readonly action?: "unchanged" | "conflict" | "kept";
}

export class Journal {
  readonly plan: Plan;
  /** The transaction that may have been applied, or may still be applied. */
  sent: Sent | undefined;
  /** The revision of the latest confirmed write. */
  revision: number | undefined;
  /** The revisions of the confirmed writes. */
  revisions: readonly Span[] = [];
  /** Number of confirmed transactions. */
  transactions = 0;
  /** Called with each entry after it has taken effect. */
  onEntry: (entry: JournalEntry) => void = () => undefined;
  /** The outcome of each step that the plan would write, as a position in `outcomes`. */
  readonly #codes: Uint8Array;
  readonly #conditions = new Map<number, number>();
  readonly #amendments = new Map<number, Amendment>();

  constructor(plan: Plan) {
    this.plan = plan;
    this.#codes = new Uint8Array(plan.length);
  }

  /** The latest point that the plan's cluster is known to have reached. */
  get reached(): ClusterPoint {
    const { base } = this.plan;
    return { ...base, revision: Math.max(base.revision, this.revision ?? 0, this.sent?.since ?? 0) };
  }

  /** Applies an entry, and passes it to `onEntry`. */
  record(entry: JournalEntry): void {
    const { sent, revision } = entry;
    this.sent = sent;
    for (const [index, outcome] of entry.outcomes ?? []) this.#codes[index] = outcomes.indexOf(outcome);
    for (const [index, modRevision] of entry.conditions ?? []) this.#conditions.set(index, modRevision);
    if (revision !== undefined) {
      this.revisions = withRevision(this.revisions, revision);
      this.revision = revision;
      this.transactions++;
    }
    this.onEntry(entry);
  }

  /** Changes an open step. That is not passed to `onEntry`, because a resumed plan is made again for the state of that time. */
  amend(index: number, amendment: Amendment): void {
    this.#amendments.set(index, amendment);
    if (amendment.action !== undefined) this.#codes[index] = outcomes.indexOf(amendment.action);
  }

  /** Returns a step with its present condition and remarks. */
  latest(step: NumberedStep): NumberedStep {
    const [modRevision, amendment] = [this.#conditions.get(step.index), this.#amendments.get(step.index)];
    if (modRevision === undefined && amendment === undefined) return step;
    return { ...step, ...amendment, modRevision: modRevision ?? step.modRevision };
  }

  /** Makes the steps with an unknown outcome open again. */
  reopenUnknown(): void {
    const reopened: [number, Outcome][] = [];
    for (const [index, code] of this.#codes.entries())
      if (outcomes[code] === "unknown") reopened.push([index, "pending"]);
    this.record({ outcomes: reopened, ...(this.sent && { sent: this.sent }) });
  }

  /** Returns whether a step still has to be written. That includes the steps of the transaction in flight. */
  isOpen({ action, index }: NumberedStep): boolean {
    return isWrite(action) && outcomeOf(this.#codes[index]) === "pending";
  }

  *openSteps(): Generator<NumberedStep> {
    for (const step of this.plan) if (this.isOpen(step)) yield this.latest(step);
  }

  /** Yields each step of the plan with what has happened to it. */
  *results(): Generator<readonly [NumberedStep, Outcome]> {
    const inFlight = new Set(this.sent?.indexes);
    for (const step of this.plan) {
      const outcome = isWrite(step.action) ? outcomeOf(this.#codes[step.index]) : step.action;
      yield [this.latest(step), inFlight.has(step.index) ? "unknown" : outcome];
    }
  }

  /** Returns the number of keys with each outcome. */
  counts(): Record<Outcome, number> {
    const counts = { ...this.plan.counts, create: 0, overwrite: 0, delete: 0, pending: 0, unknown: 0 };
    for (const code of this.#codes) counts[outcomeOf(code)]++;
    // The skipped steps and the steps in flight also have the code of "pending".
    const skippedCount = this.plan.length - this.plan.writeCount;
    const inFlightCount = this.sent?.indexes.length ?? 0;
    counts.pending -= skippedCount + inFlightCount;
    counts.unknown += inFlightCount;
    return counts;
  }
}

/**
 * Returns what a plan has written, for the ID that undoes it.
 * @param label - The operation as it was passed to the writer.
 */
export function writesOf(journal: Journal, label: string | undefined): Writes {
  const { create, overwrite, delete: deleted, unknown } = journal.counts();
  const { operation } = splitOperation(label);
  return {
    operation,
    revisions: journal.revisions,
    keyCount: create + overwrite + deleted,
    isOpen: unknown > 0,
  };
}

/** Returns whether a step with this outcome takes back every chosen change of its key, or leaves that to a controller. */
export function isRestored({ keptAuthors, isWantedSelected, isLoss }: Step, outcome: Outcome): boolean {
  const isDone = isWrite(outcome) || outcome === "unchanged" || outcome === "kept";
  return isDone && !keptAuthors && !isWantedSelected && !isLoss;
}

/** Returns the message for the keys whose outcome is `unknown`. */
export function unknownOutcomeText(keyCount: number): string {
  return `the outcome of writing ${countText(keyCount, "key")} is unknown, because the history has been compacted`;
}
