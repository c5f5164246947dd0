/**
 * Plans and applies a rollback. The plan is the difference from a *base* revision, the present when the rollback
 * began, to the target revision. Both are fixed, so the plan can be read again instead of being held in memory.
 *
 * Each write requires that its key is still as it was at the base revision. A resumed rollback uses the same two
 * revisions, and therefore skips the keys that another client has changed since the first attempt began. One change
 * is not detected: a key that another client creates and deletes again during the current attempt.
 */

import {
  type Compare,
  compare,
  type Difference,
  type KeyTarget,
  type KeyValue,
  type MetaStoreClient,
  type MetaStoreError,
  op,
  type RequestOp,
} from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { currentRevision } from "./points.ts";

/** Default maximum number of keys in a transaction. An atomic rollback needs one more comparison for its range. */
export const stepsPerTxnDefault = limits.txnOpsMax - 1;
/** Upper bound of the encoded size of one step besides its key and value, in bytes. */
const stepOverheadBytes = 64;
/** Bytes of a request that are reserved for its header and for the comparison of the range. */
const txnReservedBytes = 16 * 1024;
/** Maximum number of leases whose existence is remembered. */
const leasesCachedMax = 10_000;

/**
 * What a rollback does with a key.
 *
 * - `put`, `delete`: the rollback writes the key.
 * - `leaseGone`: the key had a lease that no longer exists. Without that lease it would never expire, so it is skipped.
 * - `conflict`: another client has changed the key since the base revision, so it is skipped.
 */
export type Action = "put" | "delete" | "leaseGone" | "conflict";

/** One key of the plan. `before` is its state at the base revision, and `after` its state at the target. */
export interface Step extends Difference {
  readonly action: Action;
}

export interface RollbackOptions {
  readonly target: KeyTarget;
  /** The revision to restore. */
  readonly to: number;
  /** The base revision of an earlier attempt that this one resumes. */
  readonly base?: number | undefined;
  readonly stepsPerTxn?: number | undefined;
}

export class Rollback {
  readonly to: number;
  readonly base: number;
  /** The revision of the latest transaction that this rollback is known to have committed. */
  committedRevision: number | undefined;
  readonly #client: MetaStoreClient;
  readonly #target: KeyTarget;
  readonly #stepsPerTxn: number;
  /** The store's revision when this attempt began. It is later than `base` only if the rollback is resumed. */
  readonly #start: number;
  /** Keys that were created and then deleted between `base` and `#start`, in Latin-1. */
  readonly #shortLivedKeys = new Set<string>();
  readonly #leaseExists = new Map<bigint, boolean>();

  private constructor(client: MetaStoreClient, options: RollbackOptions, start: number) {
    this.#client = client;
    this.#target = options.target;
    this.#stepsPerTxn = options.stepsPerTxn ?? stepsPerTxnDefault;
    this.#start = start;
    this.to = options.to;
    this.base = options.base ?? start;
  }

  /**
   * Determines the revisions of a rollback. Nothing is written.
   * @throws UsageError if a revision does not exist yet.
   */
  static async open(client: MetaStoreClient, options: RollbackOptions): Promise<Rollback> {
    const start = await currentRevision(client, options.target);
    const latest = Math.max(options.to, options.base ?? 0);
    if (latest > start)
      throw new UsageError(
        `revision ${latest} does not exist yet`,
        `specify revision ${start} or an earlier one`,
      );
    const rollback = new Rollback(client, options, start);
    // A key that the first attempt restored and another client then deleted looks as if it had not been restored yet.
    const revisions = { from: rollback.base + 1, to: rollback.#start, previous: true };
    await client.deletions(options.target, revisions, ({ kv, previous }) => {
      if (!previous || previous.createRevision > rollback.base)
        rollback.#shortLivedKeys.add(kv.key.toString("latin1"));
    });
    return rollback;
  }

  /** Reads the plan in key order. Keys that an earlier attempt has already rolled back are left out. */
  async *steps(onProgress: (keys: number) => void = () => undefined): AsyncGenerator<Step, void, undefined> {
    const readAtStart = this.#start === this.base ? undefined : this.#readerAt(this.#start);
    for await (const difference of this.#client.diff(this.#target, {
      from: this.base,
      to: this.to,
      onProgress,
    })) {
      const { key, before, after } = difference;
      const current = readAtStart ? await readAtStart(key) : before;
      if (isSameState(current, after)) continue;
      let action: Action = after ? "put" : "delete";
      if (current?.modRevision !== before?.modRevision || this.#shortLivedKeys.has(key.toString("latin1")))
        action = "conflict";
      else if (after && !(await this.#isLeaseUsable(after.lease))) action = "leaseGone";
      yield { ...difference, action };
    }
  }

  /** Groups the writes of the plan into transactions. Each skipped key is a group of its own. */
  async *groups(onProgress?: (keys: number) => void): AsyncGenerator<readonly Step[], void, undefined> {
    let group: Step[] = [];
    let groupBytes = 0;
    for await (const step of this.steps(onProgress)) {
      if (!isWrite(step)) {
        yield [step];
        continue;
      }
      const bytes = stepOverheadBytes + 2 * step.key.length + (step.after?.message.value.length ?? 0);
      const isFull =
        group.length === this.#stepsPerTxn ||
        groupBytes + bytes > limits.requestSizeBytesMax - txnReservedBytes;
      if (isFull && group.length > 0) {
        yield group;
        [group, groupBytes] = [[], 0];
      }
      group.push(step);
      groupBytes += bytes;
    }
    if (group.length > 0) yield group;
  }

  /**
   * Applies the only transaction of a plan. Returns false, having written nothing, if a key that exists in the
   * range was written since this attempt began, if a key of the plan was deleted, or if a lease of the plan has ended.
   */
  async applyAtomically(steps: readonly Step[]): Promise<boolean> {
    const isRangeUnchanged = compare.modRevision(this.#target).lessThan(this.#start + 1);
    return (await this.#commit(steps, isRangeUnchanged)) === "applied";
  }

  /**
   * Applies one of several transactions, and yields each step with the action that was taken. After a conflict, the
   * steps are retried one by one, and a key that already has its target state is not yielded.
   */
  async *apply(steps: readonly Step[]): AsyncGenerator<Step, void, undefined> {
    const result = await this.#commit(steps);
    const first = steps[0]!;
    if (result === "applied") yield* steps;
    else if (steps.length > 1) for (const step of steps) yield* this.apply([step]);
    else if (!isSameState(await this.#client.get(first.key), first.after)) yield { ...first, action: result };
  }

  async #commit(
    steps: readonly Step[],
    ...conditions: Compare[]
  ): Promise<"applied" | "conflict" | "leaseGone"> {
    const unchanged = steps.map(({ key, before }) =>
      compare.modRevision(key).equals(before?.modRevision ?? 0),
    );
    const txn = this.#client.txn().if(...conditions, ...unchanged);
    try {
      const { succeeded, header } = await txn.do(...steps.map(toOperation)).commit();
      if (!succeeded) return "conflict";
      this.committedRevision = header.revision;
      return "applied";
    } catch (error) {
      if ((error as MetaStoreError).etcdCode === "leaseNotFound") return "leaseGone";
      throw error;
    }
  }

  /** Returns a function that looks up keys at a revision. It must be called with ascending keys. */
  #readerAt(revision: number): (key: Buffer) => Promise<KeyValue | undefined> {
    const listing = this.#client.list(this.#target, { revision })[Symbol.asyncIterator]();
    let next: IteratorResult<KeyValue> | undefined;
    return async (key) => {
      while (!next || (!next.done && next.value.key.compare(key) < 0)) next = await listing.next();
      return !next.done && next.value.key.equals(key) ? next.value : undefined;
    };
  }

  async #isLeaseUsable(lease: bigint): Promise<boolean> {
    if (lease === 0n) return true;
    const exists =
      this.#leaseExists.get(lease) ?? (await this.#client.leases.timeToLive(lease)) !== undefined;
    if (this.#leaseExists.size === leasesCachedMax) this.#leaseExists.clear();
    this.#leaseExists.set(lease, exists);
    return exists;
  }
}

export function isWrite({ action }: Step): boolean {
  return action === "put" || action === "delete";
}

function toOperation({ key, after }: Step): RequestOp {
  return after ? op.put(key, after.value, { lease: after.lease }) : op.delete(key);
}

function isSameState(left: KeyValue | undefined, right: KeyValue | undefined): boolean {
  return left?.message.value === right?.message.value && left?.lease === right?.lease;
}
