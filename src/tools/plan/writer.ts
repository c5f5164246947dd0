/**
 * Writes a plan, one transaction at a time. Each write requires that its key is still in the state that the plan
 * has for it. If a condition fails, the changed keys are skipped and the others are sent again. Because of these
 * conditions, a transaction with an unknown outcome can be sent again too.
 */

import { setTimeout as sleep } from "node:timers/promises";
import {
  type Compare,
  compare,
  type MetaStoreClient,
  MetaStoreError,
  op,
  type RequestOp,
  type TxnResult,
} from "../../client/index.ts";
import { assert } from "../../lib/assert.ts";
import { toBytes } from "../../lib/bytes.ts";
import { isTooLarge } from "../cli/errors/error-report.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import { parseLeaseId } from "../cli/input/lease-id.ts";
import { quotedKey } from "../cli/output/escape.ts";
import { inBatches } from "./batches.ts";
import { describeDiscontinuity } from "./discontinuity.ts";
import type { Journal, Outcome } from "./journal.ts";
import { findTransaction } from "./lost-response.ts";
import { inputError } from "./origin.ts";
import { actionFor, type NumberedStep, type PlanBase, type Step, sizeBytesOf } from "./plan.ts";
import { baseOf, findDeletions, readBase, readKeys } from "./reads.ts";
import { filter, SortedList } from "./spill-file.ts";

/** The writer tests whether the server accepts the largest put, unless no put exceeds this many bytes. */
const SMALL_STEP_BYTES = 1_024;
const RETRY_DELAY_MS = 200;

export interface WriterOptions {
  /** The note of each transaction. */
  readonly note: string;
  readonly operation?: string | undefined;
  /** How long the writer retries a transaction after its first temporary failure. */
  readonly retryMs: number;
  /** Stops the writer after the transaction in flight. */
  readonly stop: AbortSignal;
  /** Cancels the requests in flight. */
  readonly cancel: AbortSignal;
  /** True if the plan has waited for a confirmation or was resumed. Its keys are then checked again. */
  readonly isStale?: boolean;
  /** If true, the keys whose outcome cannot be found out are written again. */
  readonly repeatsUnknown?: boolean;
  /** If true and a quota rejects a put, the deletions are still made. For an undo, they are what frees the space. */
  readonly deletesAtFullQuota?: boolean;
  /** Called with each transaction as it is sent. */
  readonly onSend?: (steps: readonly Step[], result: Promise<TxnResult>) => void;
  /** Called with the number of keys that were written since the last call. */
  readonly onProgress?: (count: number) => void;
}

/**
 * Writes the open steps of a plan. The journal is exact whether this resolves or rejects.
 * @throws The reason of `options.stop`, or the error of a request that failed for good.
 */
export function writePlan(store: MetaStoreClient, journal: Journal, options: WriterOptions): Promise<void> {
  return new Writer(store, journal, options).run();
}

class Writer {
  readonly #store: MetaStoreClient;
  readonly #journal: Journal;
  readonly #options: WriterOptions;
  readonly #callOptions: { readonly signal: AbortSignal };
  /** The highest revision that the cluster is known to have reached. */
  #revision: number;

  constructor(store: MetaStoreClient, journal: Journal, options: WriterOptions) {
    this.#store = store;
    this.#journal = journal;
    this.#options = options;
    this.#callOptions = { signal: options.cancel };
    this.#revision = journal.reached.revision;
  }

  async run(): Promise<void> {
    const journal = this.#journal;
    const write = (batch: readonly NumberedStep[]) => this.#retrying(() => this.#write(batch));
    if (journal.sent) await this.#retrying(() => this.#settle(this.#sentSteps()));
    if (this.#options.repeatsUnknown) journal.reopenUnknown();
    if (this.#options.isStale) await this.#retrying(() => this.#skipStale());
    if (journal.sent) await inBatches(this.#sentSteps(), sizeBytesOf, write);
    try {
      await this.#retrying(() => this.#assertLargestFits());
      await inBatches(journal.openSteps(), sizeBytesOf, write);
    } catch (error) {
      // A transaction with an unknown outcome must be settled before another is sent, which `resume` does.
      if (this.#options.deletesAtFullQuota && isQuotaError(error) && journal.sent === undefined)
        await inBatches(
          filter(journal.openSteps(), ({ action }) => action === "delete"),
          sizeBytesOf,
          write,
        );
      throw error;
    }
  }

  #sentSteps(): NumberedStep[] {
    const indexes = new Set(this.#journal.sent?.indexes);
    return [...filter(this.#journal.openSteps(), ({ index }) => indexes.has(index))];
  }

  async #retrying(work: () => Promise<unknown>): Promise<void> {
    const { stop, retryMs } = this.#options;
    let deadlineMs: number | undefined;
    for (;;) {
      try {
        return void (await work());
      } catch (error) {
        deadlineMs ??= performance.now() + retryMs;
        if (!isTemporary(error) || stop.aborted || performance.now() >= deadlineMs) throw error;
        await sleep(RETRY_DELAY_MS);
      }
    }
  }

  /** Writes the open steps of a batch. Each round that does not end the loop skips at least one key. */
  async #write(batch: readonly NumberedStep[]): Promise<void> {
    const journal = this.#journal;
    for (;;) {
      const steps = batch.filter((step) => journal.isOpen(step));
      const isRepeated = journal.sent !== undefined;
      if (steps.length === 0 || (isRepeated && (await this.#settle(steps)))) return;
      this.#options.stop.throwIfAborted();
      const result = await this.#send(steps);
      if (result) this.#advanceTo(baseOf(result.header));
      if (result?.succeeded) return this.#confirm(steps, result.header.revision);
      // The earlier attempt may have been applied just before this one, and may have made its conditions fail.
      if (isRepeated && (await this.#settle(steps))) return;
      journal.record({});
      if (result === undefined) await this.#skipEndedLeases(steps);
      else await this.#skip(steps.filter((step, index) => step.modRevision !== modRevisionIn(result, index)));
    }
  }

  /** Sends a transaction. Returns undefined if the server rejected it because a lease to attach has ended. */
  async #send(steps: readonly NumberedStep[]): Promise<TxnResult | undefined> {
    const journal = this.#journal;
    const isRepeated = journal.sent !== undefined;
    try {
      if (!isRepeated)
        journal.record({ sent: { indexes: steps.map(({ index }) => index), since: this.#revision } });
      const committed = this.#commit(steps);
      this.#options.onSend?.(steps, committed);
      return await committed;
    } catch (caught) {
      const error = caught as MetaStoreError;
      if (error.etcdCode === "leaseNotFound") return undefined;
      // A server that rejects the size of this attempt has also rejected the earlier one.
      const isOversized = error.etcdCode === "tooManyOps" || isTooLarge(error);
      if (error.outcome !== "unknown" && (!isRepeated || isOversized)) journal.record({});
      throw error;
    }
  }

  #commit(steps: readonly Step[]): Promise<TxnResult> {
    const conditions: Compare[] = [];
    const writes: RequestOp[] = [];
    const reads: RequestOp[] = [];
    for (const { action, key: name, modRevision, after, lease = "0" } of steps) {
      const key = toBytes(name);
      const options =
        lease === "current" ? { keepLease: action === "overwrite" } : { lease: parseLeaseId(lease) };
      // Only a put attaches a lease, so this condition also excludes a lease that is newer than the plan.
      conditions.push(compare.revision(key).equals(modRevision));
      writes.push(after === undefined ? op.delete(key) : op.put(key, toBytes(after), options));
      reads.push(op.get(key, { keysOnly: true }));
    }
    const callOptions = {
      ...this.#callOptions,
      note: this.#options.note,
      operation: this.#options.operation,
    };
    return this.#store.txn({ if: conditions, then: writes, else: reads }, callOptions);
  }

  #confirm(steps: readonly NumberedStep[], revision: number): void {
    this.#journal.record({ outcomes: steps.map(({ index, action }) => [index, action]), revision });
    this.#options.onProgress?.(steps.length);
  }

  /** Looks up the outcome of the transaction in flight. Returns false if it has not been applied so far. */
  async #settle(steps: readonly NumberedStep[]): Promise<boolean> {
    const [first] = steps;
    const { sent } = this.#journal;
    assert(first !== undefined && sent !== undefined, "no transaction of the plan is in flight");
    const now = await this.#readRevision(first);
    const lost = { steps, since: sent.since, now, note: this.#options.note };
    const found = await findTransaction(this.#store, lost, this.#callOptions);
    if (found === "absent") return false;
    // Sending it again could bring back keys that it created and that another client has deleted since.
    if (found === "compacted")
      this.#journal.record({ outcomes: steps.map(({ index }) => [index, "unknown"]) });
    else this.#confirm(steps, found);
    return true;
  }

  async #readRevision({ key }: Step): Promise<number> {
    this.#advanceTo(await readBase(this.#store, toBytes(key), this.#callOptions));
    return this.#revision;
  }

  /** @throws CommandError (exit code 6) if the cluster may have lost what the writer has read or written. */
  #advanceTo(now: PlanBase): void {
    const change = describeDiscontinuity({ ...this.#journal.plan.base, revision: this.#revision }, now);
    if (change !== undefined) {
      const message = `the cluster ${change}, and may lack the keys that were written`;
      const hint = "check the keys, and run the original command again to make a new plan";
      throw new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, hint);
    }
    this.#revision = now.revision;
  }

  /** Records why each of some keys, which another client has changed, is not written. */
  async #skip(steps: readonly NumberedStep[]): Promise<void> {
    const states = await readKeys(this.#store, steps, this.#callOptions);
    const outcomes = steps.map(({ index, key, after, lease, modRevision }, position): [number, Outcome] => {
      const wanted = after === undefined ? undefined : { value: after, hasLease: false };
      const seen = { modRevision, isSuperseded: true };
      return [index, actionFor({ key, wanted, lease, seen, current: states[position] })];
    });
    const { sent } = this.#journal;
    const isUnaffected = sent !== undefined && !steps.some(({ index }) => sent.indexes.includes(index));
    this.#journal.record(isUnaffected ? { outcomes, sent } : { outcomes });
  }

  async #skipEndedLeases(steps: readonly NumberedStep[]): Promise<void> {
    for (const { index, lease = "0" } of steps) {
      if (lease === "0" || lease === "current") continue;
      if ((await this.#store.leases.timeToLive(parseLeaseId(lease), this.#callOptions)) === undefined)
        this.#journal.record({ outcomes: [[index, "leased"]] });
    }
  }

  /** Checks the cluster's timeline, and skips the keys to create that another client has created and deleted again. */
  async #skipStale(): Promise<void> {
    const { plan } = this.#journal;
    const [first] = this.#journal.openSteps();
    if (first === undefined) return;
    const to = await this.#readRevision(first);
    const creations = new SortedList<NumberedStep>(plan.spillFile);
    for (const step of this.#journal.openSteps())
      if (step.action === "create") creations.push(step, step.after?.length);
    const options = { ...this.#callOptions, from: plan.base.revision + 1, to };
    const wasDeleted = await findDeletions(this.#store, plan.spillFile, creations, options).catch(
      async (error: MetaStoreError) => {
        if (error.etcdCode !== "compacted" && error.code !== "PERMISSION_DENIED") throw error;
        if (!this.#options.repeatsUnknown)
          await inBatches(creations, sizeBytesOf, (batch) => this.#assertNotCarriedOut(batch));
        // Without the history, the keys are still in the state that the user saw, which permits the write.
        return () => false;
      },
    );
    const deleted = filter(creations, ({ key }) => wasDeleted(key));
    await inBatches(deleted, sizeBytesOf, (batch) => this.#skip(batch));
  }

  /** Throws if another run has made one of these creations. The keys that are missing have then probably been deleted on purpose. */
  async #assertNotCarriedOut(creations: readonly NumberedStep[]): Promise<void> {
    const states = await readKeys(this.#store, creations, this.#callOptions);
    const done = creations.find(({ after }, index) => states[index]?.message.value === after);
    if (done === undefined) return;
    throw new CommandError(
      "CONDITION_FAILED",
      exitCode.conditionFailed,
      `another command has already created ${quotedKey(toBytes(done.key))} as planned, and the history no longer shows which keys were deleted afterwards`,
      "if that command has finished the work, delete the plan's file; otherwise add --force to the next command",
    );
  }

  /** Sends the largest put with a condition that is never true, so that its size cannot stop the plan midway. */
  async #assertLargestFits(): Promise<void> {
    let largest: Step | undefined;
    for (const step of this.#journal.openSteps()) {
      if (sizeBytesOf(step) > (largest === undefined ? SMALL_STEP_BYTES : sizeBytesOf(largest)))
        largest = step;
    }
    if (largest === undefined) return;
    const { key, after = "", origin } = largest;
    await this.#commit([{ ...largest, modRevision: Number.MAX_SAFE_INTEGER }]).catch(
      (error: MetaStoreError) => {
        if (!isTooLarge(error))
          throw error.outcome === "unknown" ? error.with({ outcome: "not-applied" }) : error;
        const problem = `key ${quotedKey(toBytes(key))} with its value of ${after.length} bytes is too large for the server`;
        const hint = "raise the server's --max-request-bytes";
        if (origin === undefined) throw new ExplainedError(error, { message: problem, hint });
        throw inputError(origin, problem, `shorten the value, or ${hint}`);
      },
    );
  }
}

export function isQuotaError(error: unknown): boolean {
  return (
    error instanceof MetaStoreError && (error.etcdCode === "noSpace" || error.etcdCode === "quotaExceeded")
  );
}

function isTemporary(error: unknown): boolean {
  if (!(error instanceof MetaStoreError)) return false;
  return error.retryable || error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED";
}

function modRevisionIn({ responses }: TxnResult, index: number): number {
  const response = responses[index];
  return (response?.type === "get" && response.kvs[0]?.revision) || 0;
}
