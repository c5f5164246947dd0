/** Leader election. The candidates form the same queue as the contenders for a lock, and each key has a value. */

import { isDeepStrictEqual } from "node:util";
import { type Bytes, checkBytes, prefix } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import {
  type CallOptions,
  callOptionKinds,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortOnReturn } from "../transport/abort.ts";
import { checkOptions, kinds } from "../validate.ts";
import { acquire, checkName, type LockOptions } from "./acquire.ts";
import { Lock } from "./lock.ts";
import { firstInQueue, type Queue, untilChanged } from "./queue-entry.ts";
import { retry, whileTemporary, withAnySignal } from "./retry.ts";

/** The leader of an {@link Election}, as any client sees it. */
export interface Leader {
  /** The value with which the leader campaigned, or that it has proclaimed since, decoded as UTF-8. */
  readonly value: string;
  /** The leader's fencing token, which equals the `revision` of its {@link Leadership}. */
  readonly revision: number;
  /** The leader's key, with its lease and the bytes of its value. */
  readonly kv: KeyValue;
}

/** Options of {@link Election.observe}. */
export interface ObserveOptions {
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal;
}

/**
 * An election, in which candidates become the leader in the order in which they campaigned. Create it with
 * {@link Namespace.election}. The object holds no resources and does not have to be closed.
 */
export class Election {
  readonly #queue: Queue;

  /** @internal Creates the object for the election called `name`. Applications call `client.election()` instead. */
  constructor(scope: Scope, name: string) {
    checkName("election", name);
    this.#queue = { scope, name, operation: "campaign", title: "the leadership" };
  }

  /**
   * Waits until this candidate is the leader. Waiting works as for {@link Namespace.lock}, except that a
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
  observe(options: ObserveOptions = {}): AsyncGenerator<Leader | undefined, void, undefined> {
    checkOptions("election.observe", options, { signal: kinds.signal });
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
    const { scope, name } = this.#queue;
    for (;;) {
      const state = await retry(this.#queue.scope.clock, whileTemporary, signal, () =>
        this.#read({ signal }),
      );
      const kv = state.leader?.kv;
      // A restored store can use the same revision for another leader, so the whole pair is compared.
      if (previous === undefined || !isDeepStrictEqual(kv?.message, previous.leader?.kv.message))
        return state;
      await untilChanged(scope, kv?.key ?? prefix(`${name}/`), { startRevision: state.revision + 1, signal });
    }
  }

  async #read(options: CallOptions): Promise<ElectionState> {
    const { scope, name } = this.#queue;
    const { kvs, header } = await scope.kv.range(prefix(`${name}/`), { ...options, ...firstInQueue });
    const [kv] = kvs;
    return {
      leader: kv && { value: kv.string(), revision: kv.createRevision, kv },
      revision: header.revision,
    };
  }
}

/** The leader of an election at a revision of the store. */
interface ElectionState {
  readonly leader: Leader | undefined;
  readonly revision: number;
}

/**
 * The leadership that {@link Election.campaign} has won. It is a {@link Lock} with a value, and has the same
 * signal, fencing token and fenced writes.
 */
export class Leadership extends Lock {
  /**
   * Changes the leader's value without a new election.
   *
   * @param value - The new value.
   * @param options - Timeout and cancellation.
   * @throws {@link LockLostError} if this candidate is no longer the leader.
   * @throws {@link MetaStoreError} if the call fails.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  async proclaim(value: Bytes, options: WriteCallOptions = {}): Promise<void> {
    checkOptions("proclaim", options, writeCallOptionKinds);
    await this.put(this.key, value, { ...options, ignoreLease: true });
  }

  /** Gives up the leadership, so that the next candidate leads. This is the same as {@link Lock.release}. */
  resign(): Promise<void> {
    return this.release();
  }
}
