/** Leader election. The candidates form the same queue as the contenders for a lock, and each key has a value. */

import { isDeepStrictEqual } from "node:util";
import { Emitter } from "../emitter.ts";
import { closedError, isRejection, MetaStoreError } from "../errors.ts";
import { ConflictError } from "../keys/errors.ts";
import { commitIf } from "../keys/write.ts";
import { type Bytes, checkBytes, prefix } from "../kv/key.ts";
import type { Header, KeyValue } from "../kv/key-value.ts";
import { op } from "../kv/txn.ts";
import {
  type CallOptions,
  callOptionKinds,
  sharedDeadline,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortOnReturn, pause, unlessAborted } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { acquire, type CampaignOptions, campaignOptionKinds, checkName } from "./acquire.ts";
import { LockLostError } from "./errors.ts";
import { runFenced } from "./fenced-kv.ts";
import { type LeaseOptions, leaseOptionKinds } from "./lease.ts";
import { Lock } from "./lock.ts";
import { firstInQueue, type Queue, type QueueEntry, untilChanged } from "./queue-entry.ts";
import { retry, whileTemporary, withAnySignal } from "./retry.ts";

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
export interface ElectionRunOptions extends LeaseOptions {
  /**
   * The value that other clients see while this candidate leads, such as its address.
   *
   * @defaultValue An empty string
   */
  readonly value?: Bytes | undefined;
  /** Aborting this signal ends the candidacy in the same way as closing the client. */
  readonly signal?: AbortSignal | undefined;
}

/** The events of an {@link Election}, with the arguments of their listeners. */
export interface ElectionEvents {
  /**
   * A call of this object keeps trying after a failure, such as a lost connection. If the leadership or the place
   * in the queue was lost, the error is a {@link LockLostError}.
   */
  retry: [error: MetaStoreError];
}

/**
 * An election, in which candidates become the leader in the order in which they campaigned. Create it with
 * {@link Namespace.election}. The object holds no resources and does not have to be closed.
 *
 * The object is an `EventEmitter` with the events in {@link ElectionEvents}.
 */
export class Election extends Emitter<ElectionEvents> {
  readonly #queue: Queue;

  /** @internal Creates the object for the election called `name`. Applications call `client.election()` instead. */
  constructor(scope: Scope, name: string) {
    super();
    checkName("election", name);
    let reported: MetaStoreError | undefined;
    const onRetry = (error: MetaStoreError): void => {
      // A waiting candidate has two watches, and a lost connection gives both the same error.
      if (error !== reported) this.emitSafely("retry", error);
      reported = error;
    };
    this.#queue = { scope, name, operation: "campaign", title: "the leadership", onRetry };
  }

  /**
   * Campaigns, and calls a function each time that this candidate becomes the leader. The function should work
   * until the signal of its leadership is aborted. The candidate resigns when the function has returned.
   *
   * The candidate then campaigns again if it had lost the leadership, or if the function threw a
   * {@link MetaStoreError} that reports an outage. The event `retry` gives the reason.
   *
   * Closing the client and aborting `options.signal` both abort the signal of the leadership. The candidate stays
   * the leader until the function has returned, and its fenced writes keep working until then.
   *
   * @param callback - The leader's work. It may end by throwing the reason of the signal, an `AbortError`, or an
   *   error that has one of them as its `cause`.
   * @param options - The leader's value, the TTL of its lease, and cancellation.
   * @returns A promise that resolves after a shutdown, or if the function returns while the candidate still leads.
   * @throws Any other error of the function, after the candidate has resigned.
   * @throws {@link MetaStoreError} if the server rejects the campaign, or the client was already closed.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example
   * ```ts
   * const election = client.election("migrator").on("retry", (error) => console.error(error.message));
   * await election.run(
   *   async (leadership) => {
   *     await leadership.put("schema-version", "2");
   *   },
   *   { value: "host-1" },
   * );
   * ```
   */
  async run(callback: (leadership: Leadership) => unknown, options: ElectionRunOptions = {}): Promise<void> {
    checkArgument("election.run", "the first argument", callback, kinds.callback);
    checkOptions("election.run", options, { ...leaseOptionKinds, value: kinds.bytes, signal: kinds.signal });
    checkBytes("election.run", "value", options.value ?? "");
    const { scope, name, onRetry } = this.#queue;
    if (scope.closing.aborted)
      throw closedError().with({ operation: "election.run", key: scope.fullKey(name) });
    await withAnySignal([scope.closing, options.signal], async (stop) => {
      for (let round = 1; !stop.aborted; round++) {
        const failure = await this.#leadOnce(callback, options, stop);
        if (failure === undefined || stop.aborted) return;
        onRetry(failure);
        await pause(scope.clock, backoffMs(round), stop);
      }
    });
  }

  /** Campaigns, runs the callback and resigns. Returns the failure that calls for another campaign, if any. */
  async #leadOnce(
    callback: (leadership: Leadership) => unknown,
    options: ElectionRunOptions,
    stop: AbortSignal,
  ): Promise<MetaStoreError | undefined> {
    let entry: QueueEntry;
    try {
      entry = await acquire({ ...this.#queue, operation: "election.run" }, options.value ?? "", options);
    } catch (error) {
      if (error instanceof MetaStoreError && !isRejection(error)) return error;
      throw error;
    }
    const { signal } = entry;
    let wasAborted = true;
    const lead = async (): Promise<void> => {
      try {
        await callback(new Leadership(entry));
      } finally {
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
        const { scope, name } = this.#queue;
        return new LockLostError("election.run", scope.fullKey(name), { ...entry.loss!, cause: error });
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
  async campaign(value: Bytes, options: CampaignOptions = {}): Promise<Leadership> {
    checkBytes("campaign", "the value", value);
    checkOptions("campaign", options, campaignOptionKinds);
    return new Leadership(await acquire(this.#queue, value, options));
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
    const { scope, name } = this.#queue;
    return scope.run("election.leader", name, async () => (await this.#read(options)).leader);
  }

  /**
   * Yields the current leader, and then the leader again whenever it or its value has changed. `undefined`
   * means that there is no leader. Each step reads the latest state, so a short-lived state can be skipped.
   *
   * The iteration continues through compactions, outages and restores. It ends when the loop is left, the signal is
   * aborted or the client is closed.
   *
   * @param options - Cancellation.
   * @returns The successive leaders.
   * @throws {@link MetaStoreError} from the iterator if the server rejects the read or the watch.
   * @throws TypeError if an option is unknown or has the wrong type.
   */
  observe(options: Pick<CallOptions, "signal"> = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    checkOptions("election.observe", options, { signal: kinds.signal });
    this.#queue.scope.assertOutsideAtomic("election.observe");
    return abortOnReturn((returned) => this.#observe([this.#queue.scope.closing, options.signal, returned]));
  }

  async *#observe(stops: (AbortSignal | undefined)[]): AsyncGenerator<Leader | undefined, void, undefined> {
    const { scope, name } = this.#queue;
    let state: ElectionState | undefined;
    for (;;) {
      const previous = state;
      try {
        state = await scope.run("election.observe", name, () =>
          withAnySignal(stops, (signal) => this.#readChanged(previous, signal)),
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
  async #readChanged(previous: ElectionState | undefined, signal: AbortSignal): Promise<ElectionState> {
    const { scope, name, onRetry } = this.#queue;
    for (;;) {
      const state = await retry(scope.clock, whileTemporary, signal, () => this.#read({ signal }), onRetry);
      const kv = state.leader?.kv;
      // A restored store can use the same revision for another leader, so the whole pair is compared.
      if (previous === undefined || !isDeepStrictEqual(kv?.message, previous.leader?.kv.message))
        return state;
      await untilChanged(
        scope,
        kv?.key ?? prefix(`${name}/`),
        { startRevision: state.header.revision + 1, timelineId: state.header.timelineId, signal },
        onRetry,
      );
    }
  }

  async #read(options: CallOptions): Promise<ElectionState> {
    const { scope, name } = this.#queue;
    const { kvs, header } = await scope.kv.range(prefix(`${name}/`), { ...options, ...firstInQueue });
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
          const writeOptions = { ...callOptions(), note: options.note };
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
