/**
 * Plans and writes the revert of one revision. The plan holds its values, so a compaction cannot strand it, and
 * each write is conditional on the state in the plan. DESIGN.md explains how the outcome of a write is determined.
 */

import { decideKeyAction, type KeyAction } from "../../lib/rest/key-action.ts";
import type { HistoryChange, KeyChange } from "../../lib/rest/types.ts";
import { ApiError, hasCode } from "../api.ts";
import { type Bytes, keyOf } from "../keys/model/bytes.ts";
import { readHistory, transact, valueIn } from "../keys/requests.ts";
import { readRevision } from "./requests.ts";

/** Limits on a plan that the page holds in memory. The size covers the keys and the values to restore. */
export const PLAN_KEYS_MAX = 10_000;
export const PLAN_BYTES_MAX = 32_000_000;

/** Limits on one transaction, which fit a member's default limits. Lower limits are found by trial. */
const BATCH_KEYS_MAX = 128;
const BATCH_BYTES_MAX = 1_500_000;
/** Allowance for the encoding of one comparison and one operation, in bytes. */
const OPERATION_BYTES = 64;
const PAGE_CHANGES = 1_000;

/** The plan exceeds `PLAN_KEYS_MAX` or `PLAN_BYTES_MAX`. */
export class PlanTooLargeError extends Error {
  override readonly name = "PlanTooLargeError";
}

/** One key of a plan. */
export interface Item {
  readonly key: Bytes;
  /** The value to restore, or null if the key did not exist before the revision. */
  readonly wanted: Bytes | null;
  /** The key's modification revision after the reverted revision, or 0 if that deleted the key. */
  readonly modRevision: number;
  /** `tooLarge` means that the member rejects even a transaction with only this key. */
  action: KeyAction | "tooLarge";
  /** The later change that causes a conflict, without its value, if it is known. */
  later?: HistoryChange | undefined;
  /** Absent until the write has been sent. */
  outcome?: "applied" | "unknown" | undefined;
}

/** A transaction that was sent without being confirmed. */
interface Attempt {
  readonly batch: readonly Item[];
  /** A revision from before the transaction was first sent. */
  readonly afterRevision: number;
  /** True if a copy of the transaction may still be on its way. */
  readonly mayArrive: boolean;
}

export function isWrite({ action }: Item): boolean {
  return action === "create" || action === "overwrite" || action === "delete";
}

function contentOf(change: HistoryChange | undefined) {
  if (change?.type !== "put") return undefined;
  return { value: valueIn(change), hasLease: change.lease !== undefined, modRevision: change.revision };
}

function toItem({ change, previous, latest, ...key }: KeyChange): Item {
  const wanted = contentOf(previous);
  const modRevision = change.type === "put" ? change.revision : 0;
  const seen = { modRevision, isSuperseded: latest !== undefined };
  const { value, valueB64, ...later } = latest ?? change;
  return {
    key: keyOf(key),
    wanted: wanted?.value ?? null,
    modRevision,
    action: decideKeyAction({ wanted, seen, current: contentOf(latest ?? change) }),
    later: latest && later,
  };
}

async function readItems(revision: number, prefix: Bytes): Promise<Map<Bytes, Item>> {
  const items = new Map<Bytes, Item>();
  let bytes = 0;
  for (let offset: number | undefined = 0; offset !== undefined; ) {
    const page = await readRevision(revision, prefix, offset, PAGE_CHANGES);
    for (const item of page.changes.map(toItem)) {
      items.set(item.key, item);
      bytes += item.key.length + (item.wanted?.length ?? 0);
    }
    if (items.size > PLAN_KEYS_MAX || bytes > PLAN_BYTES_MAX) throw new PlanTooLargeError();
    offset = page.next;
  }
  return items;
}

const isTooLarge = (error: unknown) => hasCode(error, "too-many-ops") || hasCode(error, "request-too-large");

export class Revert {
  readonly items: readonly Item[];
  /** The revisions that the revert has created. */
  readonly revisions: number[] = [];
  readonly #revision: number;
  readonly #prefix: Bytes;
  readonly #user: string | undefined;
  #batchKeysMax = BATCH_KEYS_MAX;
  #attempt: Attempt | undefined;

  private constructor(revision: number, prefix: Bytes, user: string | undefined, items: readonly Item[]) {
    this.#revision = revision;
    this.#prefix = prefix;
    this.#user = user;
    this.items = items;
  }

  /**
   * Reads what `revision` changed under `prefix`, and decides what to do with each key.
   * @throws PlanTooLargeError
   */
  static async plan(revision: number, prefix: Bytes, user: string | undefined): Promise<Revert> {
    return new Revert(revision, prefix, user, [...(await readItems(revision, prefix)).values()]);
  }

  /** The keys that are yet to be sent. */
  get remaining(): Item[] {
    return this.items.filter((item) => isWrite(item) && item.outcome === undefined);
  }

  /** True if a write was applied or may have been. The note must not change from then on. */
  get hasStarted(): boolean {
    return this.items.some(({ outcome }) => outcome !== undefined);
  }

  /** True if a transaction has an unknown outcome that the next `write` can determine. */
  get isUnconfirmed(): boolean {
    return this.#attempt !== undefined;
  }

  get isOneTransaction(): boolean {
    return this.#nextBatch().length === this.remaining.length;
  }

  /**
   * Writes the remaining keys. After an error, the items still say what is known, and another call continues.
   *
   * @param shouldContinue - Called before each transaction.
   * @returns "replanned" if the plan changed before its first write, so that the user must confirm it again.
   */
  async write(note: string, shouldContinue: () => boolean): Promise<"finished" | "replanned" | "stopped"> {
    if ((await this.#skipSuperseded()) && !this.hasStarted) return "replanned";
    let failure: unknown;
    for (;;) {
      const batch = this.#attempt?.batch ?? this.#nextBatch();
      if (batch.length === 0) return "finished";
      if (failure === undefined && !shouldContinue()) return "stopped";
      const { revision, changed } = await readChanged(batch);
      // The history is read second. If a key has changed, no copy of the attempt can be applied after that read.
      if (this.#attempt !== undefined && (await this.#settle(this.#attempt, note, changed.length > 0))) {
        failure = undefined;
        continue;
      }
      if (changed.length > 0) {
        for (const item of changed) item.action = "conflict";
      } else if (failure === undefined) {
        failure = await this.#send(batch, revision, note);
        continue;
      } else if (isTooLarge(failure) && this.#attempt === undefined) {
        if (batch.length === 1) batch[0]!.action = "tooLarge";
        else {
          const wasOneTransaction = this.isOneTransaction;
          this.#batchKeysMax = Math.ceil(batch.length / 2);
          failure = undefined;
          if (!wasOneTransaction) continue;
        }
      } else throw failure;
      failure = undefined;
      if (this.hasStarted) continue;
      await this.#skipSuperseded();
      return "replanned";
    }
  }

  #nextBatch(): Item[] {
    let bytes = 0;
    return this.remaining.slice(0, this.#batchKeysMax).filter(({ key, wanted }, at) => {
      bytes += 2 * key.length + (wanted?.length ?? 0) + OPERATION_BYTES;
      return at === 0 || bytes <= BATCH_BYTES_MAX;
    });
  }

  /**
   * Skips the keys that have changed since the plan was read, and returns true if there are any. Unlike a
   * transaction's comparison, this also finds a key that was created and deleted again.
   */
  async #skipSuperseded(): Promise<boolean> {
    const current = await readItems(this.#revision, this.#prefix).catch((error) =>
      hasCode(error, "revision-compacted") ? undefined : Promise.reject(error),
    );
    if (current === undefined) return false;
    let hasChanged = false;
    for (const item of this.items) {
      if (item.outcome !== undefined || !(isWrite(item) || item.action === "conflict")) continue;
      const now = current.get(item.key);
      // A cluster that was restored from a backup can have other changes at the same revision.
      const isSameChange = now?.wanted === item.wanted && now.modRevision === item.modRevision;
      if (isSameChange && isWrite(now)) continue;
      hasChanged ||= isWrite(item);
      Object.assign(item, isSameChange ? now : { action: "conflict" });
    }
    return hasChanged;
  }

  /** Sends a transaction. Returns its error, or undefined if it was applied. */
  async #send(batch: readonly Item[], afterRevision: number, note: string): Promise<unknown> {
    const conditions = batch.map(({ key, modRevision }) => ({ keyB64: btoa(key), mod: modRevision }));
    const operations = batch.map(({ key, wanted }) =>
      wanted === null
        ? { delete: { keyB64: btoa(key) } }
        : { put: { keyB64: btoa(key), valueB64: btoa(wanted) } },
    );
    try {
      // biome-ignore lint/suspicious/noThenProperty: the name is part of the REST API.
      const { revision } = await transact({ if: conditions, then: operations }, note);
      this.revisions.push(revision);
      this.#endAttempt(batch, "applied");
      return undefined;
    } catch (error) {
      // The browser may have sent an earlier copy. Only a lasting reason for the rejection applies to that too.
      const isLasting =
        error instanceof ApiError &&
        error.problem.outcome === undefined &&
        ![412, 429, 503].includes(error.problem.status);
      this.#attempt = {
        batch,
        afterRevision: this.#attempt?.afterRevision ?? afterRevision,
        mayArrive: !isLasting || this.#attempt !== undefined,
      };
      for (const item of batch) item.outcome = "unknown";
      return error;
    }
  }

  #endAttempt(batch: readonly Item[], outcome: Item["outcome"]): void {
    for (const item of batch) item.outcome = outcome;
    this.#attempt = undefined;
  }

  /** Determines the outcome of an attempt. Returns true if its keys must not be sent again. */
  async #settle(attempt: Attempt, note: string, hasChanged: boolean): Promise<boolean> {
    const found = await this.#findRevision(attempt, note);
    if (typeof found === "number") {
      this.revisions.push(found);
      this.#endAttempt(attempt.batch, "applied");
      return true;
    }
    if (found === "compacted" && hasChanged) {
      this.#endAttempt(attempt.batch, "unknown");
      return true;
    }
    if (hasChanged || !attempt.mayArrive) this.#endAttempt(attempt.batch, undefined);
    return false;
  }

  /** Searches the history of one key of an attempt for a revision with exactly its author, note and changes. */
  async #findRevision(
    { batch, afterRevision }: Attempt,
    note: string,
  ): Promise<number | "compacted" | undefined> {
    const { key, modRevision } = batch.reduce((best, each) =>
      each.key.length < best.key.length ? each : best,
    );
    const later: HistoryChange[] = [];
    for (let before: number | undefined; ; ) {
      const { changes, next, compactRevision = 0 } = await readHistory(key, before, PAGE_CHANGES);
      later.push(...changes.filter(({ revision }) => revision > afterRevision));
      if (compactRevision > afterRevision) return "compacted";
      if (next === undefined || next <= afterRevision) break;
      before = next;
    }
    // The comparison holds only until the key's next change or, if it requires an absent key, at each creation.
    const candidates = modRevision === 0 ? later.filter(({ version }) => version === 1) : later.slice(-1);
    for (const { revision, authorKind, author, note: theirNote = "" } of candidates) {
      if (authorKind !== undefined && theirNote !== note) continue;
      if (authorKind === "user" && author !== this.#user) continue;
      if (await this.#isBatch(revision, batch)) return revision;
    }
    return undefined;
  }

  async #isBatch(revision: number, batch: readonly Item[]): Promise<boolean> {
    let count = 0;
    for (let offset: number | undefined = 0; offset !== undefined; ) {
      const page = await readRevision(revision, this.#prefix, offset, batch.length);
      for (const { change, ...key } of page.changes) {
        const item = batch[count++];
        if (keyOf(key) !== item?.key || (contentOf(change)?.value ?? null) !== item.wanted) return false;
      }
      offset = page.next;
    }
    return count === batch.length;
  }
}

/** Returns the items whose keys are no longer as the plan expects, and the revision at which they were read. */
async function readChanged(batch: readonly Item[]): Promise<{ revision: number; changed: Item[] }> {
  const reads = batch.map(({ key }) => ({ get: { keyB64: btoa(key), keysOnly: true } }));
  try {
    // biome-ignore lint/suspicious/noThenProperty: the name is part of the REST API.
    const { revision, results } = await transact({ then: reads });
    const changed = batch.filter(
      ({ modRevision }, at) => (results[at]!.get!.kvs[0]?.modRevision ?? 0) !== modRevision,
    );
    return { revision, changed };
  } catch (error) {
    if (!isTooLarge(error) || batch.length === 1) throw error;
    const first = await readChanged(batch.slice(0, batch.length >> 1));
    const second = await readChanged(batch.slice(batch.length >> 1));
    return { revision: first.revision, changed: [...first.changed, ...second.changed] };
  }
}
