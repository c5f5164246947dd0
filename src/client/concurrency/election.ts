/** Leader election. The candidates form the same queue as the contenders for a lock, and each key has a value. */

import { isDeepStrictEqual } from "node:util";
import { closedError, isRejection, MetaStoreError } from "../errors.ts";
import type { FollowOptions } from "../follow/follow.ts";
import { ConflictError } from "../keys/errors.ts";
import { commitIf } from "../keys/write.ts";
import { type Bytes, checkBytes, prefix } from "../kv/key.ts";
import type { Header, KeyValue } from "../kv/key-value.ts";
import { op } from "../kv/txn.ts";
import {
  type CallOptions,
  callOptionKinds,
  NO_OPERATION,
  type RetryOptions,
  retryOptionKinds,
  sharedDeadline,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortOnReturn, pause, unlessAborted } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { acquire, checkName, type LockOptions, lockOptionKinds } from "./acquire.ts";
import { LockLostError } from "./errors.ts";
import { runFenced } from "./fenced-kv.ts";
import { type LeaseOptions, leaseOptionKinds } from "./lease.ts";
import { Lock } from "./lock.ts";
import { firstInQueue, type Queue, type QueueEntry, untilChanged } from "./queue-entry.ts";
import { retry, whileTemporary, withAnySignal } from "./retry.ts";

/** The warning for a function that only starts a timer or a scheduler, which then runs on every candidate. */
const idleLeaderText =
  'election.run: the function returned immediately, so this candidate resigns and the next one leads; if the function has started a timer or a scheduler, await once(leadership.signal, "abort") from node:events and then stop that work';

/** The leader of an {@link Election}, as any client sees it. */
export interface Leader {
  /** The value with which the leader campaigned, or that it has proclaimed since, decoded as UTF-8. */
  readonly value: string;
  /** The leader's fencing token, which equals the `token` of its {@link Leadership}. */
  readonly token: number;
  /** The leader's key, with its lease and the bytes of its value. */
  readonly kv: KeyValue;
}

/** Options of {@link Election.run}. */
export interface ElectionRunOptions extends LeaseOptions, RetryOptions {
  /**
   * The value that other clients see while this candidate leads, such as its address.
   *
   * @defaultValue An empty string
   */
  readonly value?: Bytes | undefined;
  /** Aborting this signal ends the candidacy in the same way as closing the client. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * An election, in which candidates become the leader in the order in which they campaigned. Create it with
 * {@link Namespace.election}. The object holds no resources and does not have to be closed.
 */
export class Election {
  readonly #scope: Scope;
  readonly #name: string;

  /** @internal Creates the object for the election called `name`. Applications call `client.election()` instead. */
  constructor(scope: Scope, name: string) {
    checkName("election", name);
    this.#scope = scope;
    this.#name = name;
  }

  /** Returns the queue as one call of this object uses it. */
  #queueFor(operation: Queue["operation"], options: RetryOptions): Queue {
    const reportRetry = this.#scope.parts.warnings.retryListener(operation, options);
    let reported: MetaStoreError | undefined;
    const onRetry = (error: MetaStoreError): void => {
      // A waiting candidate has two watches, and a lost connection gives both the same error.
      if (error !== reported) reportRetry(error);
      reported = error;
    };
    return { scope: this.#scope, name: this.#name, operation, title: "the leadership", onRetry };
  }

  /**
   * Campaigns, and calls a function each time that this candidate becomes the leader. The function should work
   * until the signal of its leadership is aborted. The candidate resigns when the function has returned, so a function
   * that starts a timer must wait for that signal. A function that returns immediately causes a process warning.
   *
   * The candidate then campaigns again if it had lost the leadership, or if the function threw a
   * {@link MetaStoreError} that reports an outage. `onRetry` receives the reason.
   *
   * Closing the client and aborting `options.signal` both abort the signal of the leadership. The candidate stays
   * the leader until the function has returned, and its fenced writes keep working until then.
   *
   * @param callback - The leader's work. It may end by throwing the reason of the signal, an `AbortError`, or an
   *   error that has one of them as its `cause`.
   * @param options - The leader's value, the TTL of its lease, the listener for retries, and cancellation.
   * @returns A promise that resolves after a shutdown, or if the function returns while the candidate still leads.
   * @throws Any other error of the function, after the candidate has resigned.
   * @throws {@link MetaStoreError} if the server rejects the campaign, or the client was already closed.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example
   * ```ts
   * await client.election("migrator").run(
   *   async (leadership) => {
   *     await leadership.put("schema-version", "2");
   *   },
   *   { value: "host-1", onRetry: (error) => console.error(error.message) },
   * );
   * ```
   */
  async run(callback: (leadership: Leadership) => unknown, options: ElectionRunOptions = {}): Promise<void> {
    checkArgument("election.run", "the first argument", callback, kinds.callback);
    checkOptions("election.run", options, {
      ...leaseOptionKinds,
      ...retryOptionKinds,
      value: kinds.bytes,
      signal: kinds.signal,
    });
    checkBytes("election.run", "value", options.value ?? "");
    const queue = this.#queueFor("election.run", options);
    const { scope, name, onRetry } = queue;
    if (scope.closing.aborted)
      throw closedError().with({ operation: "election.run", key: scope.fullKey(name) });
    await withAnySignal([scope.closing, options.signal], async (stop) => {
      for (let round = 1; !stop.aborted; round++) {
        const failure = await this.#leadOnce(queue, callback, options, stop);
        if (failure === undefined || stop.aborted) return;
        onRetry(failure);
        await pause(scope.clock, backoffMs(round), stop);
      }
    });
  }

  /** Campaigns, runs the callback and resigns. Returns the failure that calls for another campaign, if any. */
  async #leadOnce(
    queue: Queue,
    callback: (leadership: Leadership) => unknown,
    options: ElectionRunOptions,
    stop: AbortSignal,
  ): Promise<MetaStoreError | undefined> {
    let entry: QueueEntry;
    try {
      entry = await acquire(queue, options.value ?? "", options);
    } catch (error) {
      if (error instanceof MetaStoreError && !isRejection(error)) return error;
      throw error;
    }
    const { signal } = entry;
    let wasAborted = true;
    const lead = async (): Promise<void> => {
      let hasWaited = false;
      const nextIteration = setImmediate(() => {
        hasWaited = true;
      });
      try {
        await callback(new Leadership(entry));
        if (!hasWaited) this.#scope.parts.warnings.emitOnce("METASTORE_IDLE_LEADER", idleLeaderText);
      } finally {
        clearImmediate(nextIteration);
        wasAborted = signal.aborted;
      }
    };
    try {
      await entry.runAndLeave(lead, options.signal);
      return undefined;
    } catch (error) {
      // After a loss, any error may be its consequence, such as another system's rejection of the fencing token.
      if (entry.isLost && isAbortion(error)) return signal.reason;
      if (entry.isLost) {
        return new LockLostError("election.run", this.#scope.fullKey(this.#name), {
          ...entry.loss!,
          cause: error,
        });
      }
      if (wasAborted && isAbortion(error)) return undefined;
      if (error instanceof MetaStoreError && whileTemporary(error) && !stop.aborted) return error;
      throw error;
    }
  }

  /**
   * Waits until this candidate is the leader. Prefer {@link Election.run | run}, which also resigns and campaigns
   * again.
   *
   * Waiting works as for {@link Namespace.lock}, except that a
   * campaign also waits if the cluster is unreachable when it begins. To detect a wrong address at startup, call
   * {@link MetaStoreClient.ready} first.
   *
   * @param value - The value that other clients see while this candidate leads, such as its address.
   * @param options - The lease, the maximum time to wait, and cancellation.
   * @returns The leadership, which lasts until the leader resigns or loses it.
   * @throws {@link LockTimeoutError} if `waitMs` passes first.
   * @throws {@link LeaseLostError} if the lease given in `lease` is lost.
   * @throws {@link MetaStoreError} if the candidate cannot join the election, or if the key before its own has
   *   no lease. The `code` is `"CANCELLED"` if the signal is aborted or the client is closed.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async campaign(value: Bytes, options: LockOptions = {}): Promise<Leadership> {
    checkBytes("campaign", "the value", value);
    checkOptions("campaign", options, lockOptionKinds);
    return new Leadership(await acquire(this.#queueFor("campaign", options), value, options));
  }

  /**
   * Reads the current leader.
   *
   * @param options - Timeout and cancellation.
   * @returns The leader, or undefined if there is no candidate.
   * @throws {@link MetaStoreError} if the call fails.
   * @throws TypeError if an option is unknown or has the wrong type.
   */
  async leader(options: CallOptions = {}): Promise<Leader | undefined> {
    checkOptions("election.leader", options, callOptionKinds);
    return this.#scope.run("election.leader", this.#name, async () => (await this.#read(options)).leader);
  }

  /**
   * Yields the current leader, and then the leader again whenever it or its value has changed. `undefined`
   * means that there is no leader. Each step reads the latest state, so a short-lived state can be skipped.
   *
   * The iteration continues through compactions, outages and restores. It ends when the loop is left, the signal is
   * aborted or the client is closed.
   *
   * @param options - The listener for retries, and cancellation.
   * @returns The successive leaders.
   * @throws {@link MetaStoreError} from the iterator if the server rejects the read or the watch.
   * @throws TypeError if an option is unknown or has the wrong type.
   */
  observe(options: FollowOptions = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    checkOptions("election.observe", options, { ...retryOptionKinds, signal: kinds.signal });
    this.#scope.assertOutsideAtomic("election.observe");
    const onRetry = this.#scope.parts.warnings.retryListener("election.observe", options);
    return abortOnReturn((returned) =>
      this.#observe([this.#scope.closing, options.signal, returned], onRetry),
    );
  }

  async *#observe(
    stops: (AbortSignal | undefined)[],
    onRetry: Queue["onRetry"],
  ): AsyncGenerator<Leader | undefined, void, undefined> {
    let state: ElectionState | undefined;
    for (;;) {
      const previous = state;
      try {
        state = await this.#scope.run("election.observe", this.#name, () =>
          withAnySignal(stops, (signal) => this.#readChanged(previous, signal, onRetry)),
        );
      } catch (error) {
        if (stops.some((signal) => signal?.aborted)) return;
        throw error;
      }
      yield state.leader;
    }
  }

  /**
   * Waits until the leader of the election differs from the one in `previous`, and returns the new state. It
   * reads before it watches, because the store may have been restored from a backup while the application was
   * handling the previous state.
   */
  async #readChanged(
    previous: ElectionState | undefined,
    signal: AbortSignal,
    onRetry: Queue["onRetry"],
  ): Promise<ElectionState> {
    const scope = this.#scope;
    for (;;) {
      const state = await retry(scope.clock, whileTemporary, signal, () => this.#read({ signal }), onRetry);
      const kv = state.leader?.kv;
      // A restored store can use the same revision for another leader, so the whole pair is compared.
      if (previous === undefined || !isDeepStrictEqual(kv?.message, previous.leader?.kv.message))
        return state;
      await untilChanged(
        scope,
        kv?.key ?? prefix(`${this.#name}/`),
        { startRevision: state.header.revision + 1, timelineId: state.header.timelineId, signal },
        onRetry,
      );
    }
  }

  async #read(options: CallOptions): Promise<ElectionState> {
    const { kvs, header } = await this.#scope.kv.range(prefix(`${this.#name}/`), {
      ...options,
      ...firstInQueue,
    });
    const [kv] = kvs;
    return {
      leader: kv && { value: kv.string(), token: kv.createRevision, kv },
      header,
    };
  }
}

/** Returns true if `error` or one of its causes reports that work was aborted or has lost its lock. */
function isAbortion(error: unknown): boolean {
  const seen = new Set<unknown>();
  for (let link = error; link && !seen.has(link); link = (link as Error).cause) {
    if (link instanceof LockLostError || (link as Error).name === "AbortError") return true;
    if (link instanceof MetaStoreError && link.code === "CANCELLED") return true;
    seen.add(link);
  }
  return false;
}

/** The leader of an election at a revision of the store. */
interface ElectionState {
  readonly leader: Leader | undefined;
  readonly header: Header;
}

/**
 * The leadership that {@link Election.run} or {@link Election.campaign} has won. It is a {@link Lock} with a value, and has the same
 * signal, fencing token and fenced writes.
 */
export class Leadership extends Lock {
  readonly #entry: QueueEntry;
  /** The latest known mod revision of the leader's key. */
  #valueRevision: number;
  /** Resolves when all calls of `proclaim()` so far have ended. */
  #proclamation: Promise<unknown> = Promise.resolve();

  /** @internal Wraps an election key that has reached the front of its queue. */
  constructor(entry: QueueEntry) {
    super(entry);
    this.#entry = entry;
    this.#valueRevision = entry.revision;
  }

  /**
   * Changes the leader's value without a new election. Calls are applied in order. A value never replaces that of
   * a later call, even if its own call has failed with an unknown outcome.
   *
   * @param value - The new value.
   * @param options - Timeout and cancellation.
   * @throws {@link LockLostError} if this candidate is no longer the leader.
   * @throws {@link MetaStoreError} if the call fails.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async proclaim(value: Bytes, options: WriteCallOptions = {}): Promise<void> {
    checkOptions("proclaim", options, writeCallOptionKinds);
    checkBytes("proclaim", "the value", value);
    const callOptions = sharedDeadline(options, this.#entry.queue.scope.parts);
    const put = op.put(this.key, value, { keepLease: true });
    const previous = this.#proclamation;
    const proclamation = runFenced(this.#entry, "proclaim", this.key, async (scope) => {
      // If the signal is aborted, the request below reports it.
      await unlessAborted(previous, options.signal).catch(() => undefined);
      for (;;) {
        try {
          // The condition makes the server reject this request if it arrives after a later one.
          const writeOptions = { ...callOptions(), note: options.note, operation: NO_OPERATION };
          const { header } = await commitIf(
            scope,
            "proclaim",
            this.key,
            this.#valueRevision,
            put,
            writeOptions,
          );
          this.#valueRevision = header.revision;
          return;
        } catch (error) {
          if (!(error instanceof ConflictError)) throw error;
          this.#valueRevision = error.revision;
        }
      }
    });
    this.#proclamation = proclamation.catch(() => previous);
    await proclamation;
  }

  /** Gives up the leadership, so that the next candidate leads. This is the same as {@link Lock.release}. */
  resign(): Promise<void> {
    return this.release();
  }
}
