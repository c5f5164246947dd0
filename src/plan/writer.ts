/**
 * Writes a plan, one transaction at a time. Each write requires that its key is still in the state that the plan
 * has for it. If a condition fails, the changed keys are skipped and the others are sent again. Because of these
 * conditions, a transaction with an unknown outcome can be sent again too. Steps that depend on each other are left to
 * a {@link StepPolicy}.
 */

import {
  type ClusterPoint,
  type Committed,
  hasLease,
  type KeyCondition,
  NO_LEASE,
  UndoError,
  type UndoStore,
  type Version,
  type WriteLabel,
} from "../history/index.ts";
import { assert } from "../lib/assert.ts";
import { inBatches } from "./batches.ts";
import { describeDiscontinuity } from "./discontinuity.ts";
import type { Journal, Outcome } from "./journal.ts";
import { filter } from "./lists.ts";
import { findTransaction } from "./lost-response.ts";
import { type NumberedStep, type Step, sizeBytesOf } from "./plan.ts";
import { findDeletions, readVersions } from "./reads.ts";

/** The writer tests whether the server accepts the largest put, unless no put exceeds this many bytes. */
const SMALL_STEP_BYTES = 1_024;
const RETRY_DELAY_MS = 200;

/** The server rejects one key of a plan as too large. The error of the request is the `cause`. */
export class OversizedStepError extends Error {
  readonly step: Step;

  constructor(step: Step, cause: unknown) {
    super(`a value of ${step.after?.length ?? 0} bytes is too large for the server`, { cause });
    this.step = step;
  }
}

/** Keeps another program from reversing the writes of a plan. The writer repeats each call after a temporary failure. */
export interface WriteGuard {
  /** Called before the first new transaction. */
  before(): Promise<void>;
  /** Sends a transaction, and can add a condition to it. */
  commit(send: (condition?: KeyCondition) => Promise<Committed>): Promise<Committed>;
  /** Called after the last transaction. */
  after(): Promise<void>;
}

/** Decides about the steps that are only safe together with others. */
export interface StepPolicy {
  /** Returns the group of each step that belongs in one transaction with others, by the step's index. A group has ascending indexes. */
  groups(): Promise<ReadonlyMap<number, readonly NumberedStep[]>>;
  /**
   * Plans the open steps again for the present state, and records the result in the journal.
   * @param failed - The steps whose conditions have failed.
   * @returns Those of them that the policy does not cover.
   */
  replan(failed: readonly NumberedStep[]): Promise<readonly NumberedStep[]>;
}

export interface WriterOptions extends WriteLabel {
  /** How long the writer retries a transaction after its first temporary failure. */
  readonly retryMs: number;
  /** Stops the writer after the transaction in flight. */
  readonly stop: AbortSignal;
  /** True if the plan has waited for a confirmation or was resumed. Its keys are then checked again. */
  readonly isStale?: boolean;
  /** If true, the keys whose outcome cannot be found out are written again. */
  readonly repeatsUnknown?: boolean;
  /** If true and a quota rejects a put, the deletions are still made. For an undo, they are what frees the space. */
  readonly deletesAtFullQuota?: boolean;
  /** Called with the number of keys that were written since the last call. */
  readonly onProgress?: (count: number) => void;
}

/**
 * Writes the open steps of a plan. The journal is exact whether this resolves or rejects.
 * @throws The reason of `options.stop`, or the error of a request that failed for good.
 */
export async function writeSteps(
  store: UndoStore,
  journal: Journal,
  options: WriterOptions,
  guard?: WriteGuard,
  policy?: StepPolicy,
): Promise<void> {
  assert(
    guard !== undefined || journal.plan.controllerManager === undefined,
    "a plan that a controller manager can reverse has no guard",
  );
  await new Writer(store, journal, options, guard, policy).run();
}

class Writer {
  readonly #store: UndoStore;
  readonly #journal: Journal;
  readonly #options: WriterOptions;
  readonly #guard: WriteGuard | undefined;
  readonly #policy: StepPolicy | undefined;
  /** The highest revision that the cluster is known to have reached. */
  #revision: number;

  constructor(
    store: UndoStore,
    journal: Journal,
    options: WriterOptions,
    guard: WriteGuard | undefined,
    policy: StepPolicy | undefined,
  ) {
    this.#store = store;
    this.#journal = journal;
    this.#options = options;
    this.#revision = journal.reached.revision;
    this.#guard = guard;
    this.#policy = policy;
  }

  async run(): Promise<void> {
    const journal = this.#journal;
    const write = (batch: readonly NumberedStep[]) => this.#retrying(() => this.#write(batch));
    if (journal.sent) await this.#retrying(() => this.#settle(this.#sentSteps()));
    if (this.#options.repeatsUnknown) journal.reopenUnknown();
    await this.#retrying(async () => this.#guard?.before());
    if (this.#options.isStale) await this.#retrying(() => this.#skipStale());
    if (journal.sent) await inBatches(this.#store.failureOf, this.#sentSteps(), sizeBytesOf, write);
    // What a step depends on can change without a failed condition, and a part of the plan may have been left out.
    if (this.#options.isStale || journal.plan.controllerManager)
      await this.#retrying(async () => this.#policy?.replan([]));
    const groups = await this.#retrying(async () => (await this.#policy?.groups()) ?? new Map());
    try {
      await this.#retrying(() => this.#assertLargestFits());
      await inBatches(
        this.#store.failureOf,
        inGroups(journal.openSteps(), groups),
        sizeBytesOf,
        write,
        journal.plan.batchCountMax,
        (left, right) => groups.has(left.index) && groups.get(left.index) === groups.get(right.index),
      );
    } catch (error) {
      // A transaction with an unknown outcome must be settled before another is sent, which `resume` does.
      if (
        this.#options.deletesAtFullQuota &&
        this.#store.failureOf(error).kind === "quota" &&
        journal.sent === undefined
      )
        await inBatches(
          this.#store.failureOf,
          filter(journal.openSteps(), ({ action }) => action === "delete"),
          sizeBytesOf,
          write,
        );
      throw error;
    }
    await this.#retrying(async () => this.#guard?.after());
  }

  #commit(steps: readonly NumberedStep[]): Promise<Committed> {
    const send = (condition?: KeyCondition) => this.#store.commit(steps, this.#options, condition);
    return this.#guard ? this.#guard.commit(send) : send();
  }

  #sentSteps(): NumberedStep[] {
    const indexes = new Set(this.#journal.sent?.indexes);
    return [...filter(this.#journal.openSteps(), ({ index }) => indexes.has(index))];
  }

  async #retrying<T>(work: () => Promise<T>): Promise<T> {
    const { stop, retryMs } = this.#options;
    let deadlineMs: number | undefined;
    for (;;) {
      try {
        return await work();
      } catch (error) {
        deadlineMs ??= performance.now() + retryMs;
        if (
          this.#store.failureOf(error).kind !== "temporary" ||
          stop.aborted ||
          performance.now() >= deadlineMs
        )
          throw error;
        await new Promise((resolve) => {
          setTimeout(resolve, RETRY_DELAY_MS);
        });
      }
    }
  }

  /** Writes the open steps of a batch. Each round that does not end the loop skips a key, or uses up one of its new plans. */
  async #write(batch: readonly NumberedStep[]): Promise<void> {
    const journal = this.#journal;
    for (;;) {
      const steps = batch.filter((step) => journal.isOpen(step)).map((step) => journal.latest(step));
      const isRepeated = journal.sent !== undefined;
      if (steps.length === 0 || (isRepeated && (await this.#settle(steps)))) return;
      this.#options.stop.throwIfAborted();
      const result = await this.#send(steps);
      if (result) this.#advanceTo(result.point);
      if (result && !result.foundRevisions) return this.#confirm(steps, result.point.revision);
      const changed =
        result && steps.filter((step, index) => step.modRevision !== result.foundRevisions?.[index]);
      // An earlier attempt may have been applied just before this one, and may have made its conditions fail. A browser repeats
      // a request without saying so.
      const mayBeOwn = isRepeated || (Boolean(this.#options.operation) && changed?.length === steps.length);
      if (mayBeOwn && (await this.#settle(steps, isRepeated))) return;
      journal.record({});
      if (changed) await this.#skip((await this.#policy?.replan(changed)) ?? changed);
      else await this.#skipEndedLeases(steps);
    }
  }

  /** Sends a transaction. Returns undefined if the server rejected it because a lease to attach has ended. */
  async #send(steps: readonly NumberedStep[]): Promise<Committed | undefined> {
    const journal = this.#journal;
    const isRepeated = journal.sent !== undefined;
    try {
      if (!isRepeated)
        journal.record({ sent: { indexes: steps.map(({ index }) => index), since: this.#revision } });
      return await this.#commit(steps);
    } catch (error) {
      const { kind, isUnknown } = this.#store.failureOf(error);
      if (kind === "leaseEnded") return undefined;
      // A server that rejects the size of this attempt has also rejected the earlier one.
      if (!isUnknown && (!isRepeated || kind === "tooMany" || kind === "tooLarge")) journal.record({});
      throw error;
    }
  }

  #confirm(steps: readonly NumberedStep[], revision: number): void {
    this.#journal.record({ outcomes: steps.map(({ index, action }) => [index, action]), revision });
    this.#options.onProgress?.(steps.length);
  }

  /** Looks up the outcome of the transaction in flight. Returns false if it has not been applied so far. */
  async #settle(steps: readonly NumberedStep[], isResponseLost = true): Promise<boolean> {
    const [first] = steps;
    const { sent } = this.#journal;
    assert(first !== undefined && sent !== undefined, "no transaction of the plan is in flight");
    const now = await this.#readRevision(first);
    const lost = { steps, since: sent.since, now, label: this.#options };
    const found = await findTransaction(this.#store, lost);
    if (found === "absent" || (found === "compacted" && !isResponseLost)) return false;
    // Sending it again could bring back keys that it created and that another client has deleted since.
    if (found === "compacted")
      this.#journal.record({ outcomes: steps.map(({ index }) => [index, "unknown"]) });
    else this.#confirm(steps, found);
    return true;
  }

  async #readRevision({ key }: Step): Promise<number> {
    this.#advanceTo(await this.#store.now(key));
    return this.#revision;
  }

  /** @throws UndoError if the cluster may have lost what the writer has read or written. */
  #advanceTo(now: ClusterPoint): void {
    const change = describeDiscontinuity({ ...this.#journal.plan.base, revision: this.#revision }, now);
    if (change !== undefined) {
      const message = `the cluster ${change}, and may lack the keys that were written`;
      throw new UndoError({ kind: "discontinuity" }, message);
    }
    this.#revision = now.revision;
  }

  /** Records why each of some keys, which another client has changed, is not written. */
  async #skip(steps: readonly NumberedStep[]): Promise<void> {
    const states = await readVersions(this.#store, steps);
    const outcomes = steps.map(
      (step, position) => [step.index, outcomeOfSkipped(step, states[position])] as const,
    );
    const { sent } = this.#journal;
    const isUnaffected = sent !== undefined && !steps.some(({ index }) => sent.indexes.includes(index));
    this.#journal.record(isUnaffected ? { outcomes, sent } : { outcomes });
  }

  async #skipEndedLeases(steps: readonly NumberedStep[]): Promise<void> {
    for (const { index, lease = NO_LEASE } of steps) {
      if (lease === NO_LEASE || lease === "current") continue;
      if (!(await this.#store.isAlive(lease))) this.#journal.record({ outcomes: [[index, "leased"]] });
    }
  }

  /** Checks the cluster's timeline, and skips the keys to create that another client has created and deleted again. */
  async #skipStale(): Promise<void> {
    const { plan } = this.#journal;
    const [first] = this.#journal.openSteps();
    if (first === undefined) return;
    const to = await this.#readRevision(first);
    const creations = plan.lists.sortedList<NumberedStep>();
    for (const step of this.#journal.openSteps())
      if (step.action === "create") creations.push(step, step.after?.length);
    const wasDeleted = await findDeletions(this.#store, plan.lists, creations, {
      from: plan.base.revision + 1,
      to,
    });
    if (wasDeleted !== undefined) {
      const deleted = filter(creations, ({ key }) => wasDeleted(key));
      await inBatches(this.#store.failureOf, deleted, sizeBytesOf, (batch) => this.#skip(batch));
    } else if (!this.#options.repeatsUnknown) {
      // Without the history, the keys are still in the state that the user saw, which permits the write.
      await inBatches(this.#store.failureOf, creations, sizeBytesOf, (batch) =>
        this.#assertNotCarriedOut(batch),
      );
    }
  }

  /** Throws if another run has made one of these creations. The keys that are missing have then probably been deleted on purpose. */
  async #assertNotCarriedOut(creations: readonly NumberedStep[]): Promise<void> {
    const states = await readVersions(this.#store, creations);
    const done = creations.find(({ after }, index) => states[index]?.value === after);
    if (done === undefined) return;
    const message =
      "another command has already created keys as planned, and the history no longer shows which keys were deleted afterwards";
    throw new UndoError({ kind: "carriedOut", key: done.key }, message);
  }

  /** Sends the largest put with a condition that is never true, so that its size cannot stop the plan midway. */
  async #assertLargestFits(): Promise<void> {
    if (this.#journal.plan.largestWriteBytes <= SMALL_STEP_BYTES) return;
    let largest: Step | undefined;
    for (const step of this.#journal.openSteps()) {
      if (sizeBytesOf(step) > (largest === undefined ? SMALL_STEP_BYTES : sizeBytesOf(largest)))
        largest = step;
    }
    if (largest === undefined) return;
    try {
      await this.#store.commit([{ ...largest, modRevision: Number.MAX_SAFE_INTEGER }], this.#options);
    } catch (error) {
      throw this.#store.failureOf(error).kind === "tooLarge" ? new OversizedStepError(largest, error) : error;
    }
  }
}

/** Yields each group at the position of its last step, because whatever its steps depend on precedes that. */
function* inGroups(
  steps: Iterable<NumberedStep>,
  groups: ReadonlyMap<number, readonly NumberedStep[]>,
): Generator<NumberedStep> {
  for (const step of steps) {
    const group = groups.get(step.index) ?? [step];
    if (group.at(-1)?.index === step.index) yield* group;
  }
}

/** Returns the outcome of a key that another client has changed. As in a plan, only a fully restored key counts as unchanged. */
function outcomeOfSkipped({ after, lease, keptAuthors }: Step, current: Version | undefined): Outcome {
  const hasWantedLease =
    current === undefined || lease === "current" || current.lease === (lease ?? NO_LEASE);
  if (current?.value === after && hasWantedLease) return keptAuthors ? "conflict" : "unchanged";
  return lease === undefined && hasLease(current) ? "leased" : "conflict";
}
