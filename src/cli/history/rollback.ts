/**
 * Restores a range of keys to an earlier revision, for `rollback`. The changes to make are the difference
 * between that revision and the *base* revision, which is the store's revision when the rollback began.
 * `rollback --resume` continues an interrupted rollback with the same two revisions.
 *
 * Each write requires that its key is unchanged since the base revision, so that other clients' changes are
 * not overwritten. This check misses a key that another client creates and deletes again while the command
 * runs.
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

/**
 * Default maximum number of keys that `rollback` writes in one transaction. It is one below the server's
 * default limit, because a single-transaction rollback adds a comparison that checks the whole key range.
 */
export const stepsPerTxnDefault = limits.txnOpsMax - 1;
/**
 * Upper bound of the bytes that each key adds to a rollback transaction, besides the key and value
 * themselves.
 */
const stepOverheadBytes = 64;
/**
 * Bytes that `rollback` leaves free in each transaction, for the request header and for the comparison that
 * checks the whole key range for concurrent writes.
 */
const txnReservedBytes = 16 * 1024;
/** Maximum number of leases for which `rollback` caches whether they still exist. */
const leasesCachedMax = 10_000;

/**
 * What a rollback does with a key.
 *
 * - `put`, `delete`: the rollback writes the key.
 * - `leaseGone`: the key is skipped, because its lease no longer exists and it would never expire without
 *   one.
 * - `conflict`: the key is skipped, because another client has changed it since the rollback began.
 */
export type Action = "put" | "delete" | "leaseGone" | "conflict";

/**
 * One key of a rollback and the action for it. `before` is the state to be replaced, and `after` is the older
 * state to restore.
 */
export interface Step extends Difference {
  readonly action: Action;
}

export interface RollbackOptions {
  readonly target: KeyTarget;
  /** The revision to restore. */
  readonly to: number;
  /** Set by `rollback --resume`: the store's revision when the interrupted rollback first began. */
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
  /**
   * The store's revision when this run of `rollback` started. With `--resume`, this is the start of the
   * resuming run, not of the interrupted one.
   */
  readonly #start: number;
  /**
   * The keys, as Latin-1 strings, that `rollback --resume` skips because they were created and deleted again
   * after the interrupted rollback began. Another client may have deleted them on purpose after they were
   * restored.
   */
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
   * Prepares a rollback, and reads the store's current revision as its starting point. Nothing is written.
   * @throws UsageError if a revision in `options` does not exist yet.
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
    for await (const { type, kv, previous } of client.changes(options.target, revisions)) {
      if (type === "delete" && (!previous || previous.createRevision > rollback.base))
        rollback.#shortLivedKeys.add(kv.key.toString("latin1"));
    }
    return rollback;
  }

  /**
   * Yields, in key order, each key that the rollback has to restore, delete or skip. When an interrupted
   * rollback is resumed, keys that are already in the desired state are left out.
   */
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

  /**
   * Yields the keys that the rollback has to write, in groups that each form one transaction. A key that the
   * rollback skips is yielded as a group of its own.
   */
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
   * Applies a whole rollback in one transaction. Returns false, having written nothing, if a key that now
   * exists in the rollback's key range was written since this command started, if a key to be overwritten or
   * deleted no longer exists, or if the lease of a key to be restored has ended.
   */
  async applyAtomically(steps: readonly Step[]): Promise<boolean> {
    const isRangeUnchanged = compare.modRevision(this.#target).lessThan(this.#start + 1);
    return (await this.#commit(steps, isRangeUnchanged)) === "applied";
  }

  /**
   * Applies one transaction of a rollback that needs several, and yields each key with the action taken. If a
   * concurrent change or an ended lease makes it fail, the keys are retried one by one. A key that turns out
   * to be in the desired state already is not yielded.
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
