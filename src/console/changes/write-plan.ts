/**
 * Writes a plan in transactions: first the puts in the order of `writeRankOf`, and then the deletions. Each key is written on the
 * condition that it is still as the plan showed it. A key that has changed is kept, and the other keys are still written.
 */

import { hasLease, isSameState, isWrite, NO_LEASE, type UndoStep, writeRankOf } from "../../undo/index.ts";
import { hasCode } from "../api.ts";
import { transact } from "../keys/requests.ts";
import { drain, isTooLarge } from "./batches.ts";
import { deletionsOf } from "./read-plan.ts";
import { aliveLeasesOf, toVersion } from "./requests.ts";

/** What has happened to the writes of a plan. The writes that are in none of the lists and counts have not been made. */
export interface Outcome {
  readonly restored: UndoStep[];
  /** The keys that someone changed after the plan was read. */
  readonly changed: UndoStep[];
  /** The keys whose lease ended after the plan was read. */
  readonly expired: UndoStep[];
  /** The number of keys in a transaction that may or may not have been applied. */
  unknownCount: number;
  /** The reason why the undo ended early, unless the user stopped it. */
  error?: unknown;
}

export function isQuotaError(error: unknown): boolean {
  return hasCode(error, "no-space") || hasCode(error, "quota-exceeded");
}

export class PlanWriter {
  readonly #outcome: Outcome = { restored: [], changed: [], expired: [], unknownCount: 0 };
  readonly #note: string;
  readonly #signal: AbortSignal;
  readonly #onProgress: (restoredCount: number) => void;

  /** @param signal - Stops the undo after the current transaction. */
  constructor(note: string, signal: AbortSignal, onProgress: (restoredCount: number) => void) {
    this.#note = note;
    this.#signal = signal;
    this.#onProgress = onProgress;
  }

  /** Writes the steps of a plan that was read after `revision`. It reports a failure in its result. */
  async write(steps: readonly UndoStep[], revision: number): Promise<Outcome> {
    try {
      const writes = await this.#withoutDeletedAgain(
        steps.filter(({ action }) => isWrite(action)),
        revision,
      );
      const puts = writes
        .filter(({ wanted }) => wanted !== undefined)
        .sort((left, right) => writeRankOf(left) - writeRankOf(right));
      await this.#writeAll(puts).catch((error) => {
        if (!isQuotaError(error)) throw error;
      });
      await this.#writeAll(writes.filter(({ wanted }) => wanted === undefined));
      // If a quota has rejected puts, the deletions may have freed space for them.
      await this.#writeAll(puts);
    } catch (error) {
      if (error !== this.#signal.reason) this.#outcome.error = error;
    }
    return this.#outcome;
  }

  /** Keeps the missing keys that were created and deleted again while the user read the plan. A condition cannot detect that. */
  async #withoutDeletedAgain(writes: readonly UndoStep[], revision: number): Promise<UndoStep[]> {
    const missing = new Set(writes.filter(({ action }) => action === "create").map(({ key }) => key));
    const deleted = new Set<string>();
    for await (const { key } of deletionsOf(missing, revision + 1, this.#signal)) deleted.add(key);
    for (const step of writes) if (deleted.has(step.key)) this.#outcome.changed.push(step);
    return writes.filter(({ key }) => !deleted.has(key));
  }

  #writeAll(queue: UndoStep[]): Promise<void> {
    return drain(queue, sizeOf, async (batch) => {
      this.#signal.throwIfAborted();
      try {
        return await this.#writeBatch(batch);
      } catch (error) {
        if (hasCode(error, "lease-not-found")) return await this.#withoutExpired(batch, error);
        // Any other rejection can belong to a copy that the browser has resent after the first one was applied.
        if (!isQuotaError(error) && !isTooLarge(error)) this.#outcome.unknownCount = batch.length;
        throw error;
      } finally {
        this.#onProgress(this.#outcome.restored.length);
      }
    });
  }

  /** Sends one transaction. If a key has changed, nothing is written, and the result has the steps that can still be made. */
  async #writeBatch(batch: readonly UndoStep[]): Promise<UndoStep[]> {
    const { restored, changed } = this.#outcome;
    const { succeeded, results } = await transact(
      {
        if: batch.map(({ key, current }) => ({ keyB64: btoa(key), mod: current?.modRevision ?? 0 })),
        then: batch.map(operationOf),
        else: batch.map(({ key }) => ({ get: { keyB64: btoa(key) } })),
      },
      this.#note,
    );
    const remaining: UndoStep[] = [];
    for (const [index, step] of batch.entries()) {
      const found = toVersion(results[index]?.get?.kvs[0]);
      // A resent copy finds the keys that the first copy has restored.
      if (succeeded || isSameState(found, step.wanted)) restored.push(step);
      else if (found?.modRevision === step.current?.modRevision) remaining.push(step);
      else changed.push(step);
    }
    return remaining;
  }

  async #withoutExpired(batch: readonly UndoStep[], error: unknown): Promise<UndoStep[]> {
    const leaseOf = ({ wanted }: UndoStep) => wanted?.lease ?? NO_LEASE;
    const alive = await aliveLeasesOf(batch.map(leaseOf), this.#signal);
    const expired = batch.filter((step) => hasLease(step.wanted) && !alive.has(leaseOf(step)));
    if (expired.length === 0) throw error;
    this.#outcome.expired.push(...expired);
    return batch.filter((step) => !expired.includes(step));
  }
}

function operationOf({ key, wanted }: UndoStep): object {
  const keyB64 = btoa(key);
  if (wanted === undefined) return { delete: { keyB64 } };
  return { put: { keyB64, valueB64: btoa(wanted.value), lease: wanted.lease } };
}

/** A transaction names each key three times, and returns the current values if it fails. */
function sizeOf({ key, wanted, current }: UndoStep): number {
  return 3 * key.length + Math.max(wanted?.value.length ?? 0, current?.value.length ?? 0);
}
