/**
 * Pauses kube-controller-manager by holding its Lease. The leader exits when it cannot renew the Lease, and every instance then waits
 * until the Lease is released or is no longer renewed. A pause therefore ends by itself if this process is killed.
 */

import { type Committed, type KeyCondition, randomText, type UndoStore } from "../../history/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import {
  hasFailedGuard,
  type LeaseGuard,
  managerError,
  RENEWAL_MS,
  systemTime,
  type Time,
} from "./controller-manager.ts";
import {
  exitDelayMs,
  leaseKeyOf,
  leaseValueWith,
  type ManagerLease,
  managerDurationSeconds,
  microTime,
  PAUSE_EXTRA_SECONDS,
  PAUSE_HOLDER,
  readLease,
} from "./controller-manager-lease.ts";

const LABEL = { note: "pause of kube-controller-manager" };

/** Use it only after `checkControllerManager` has found the state "running", and always call `release`. */
export class ControllerPause implements LeaseGuard {
  readonly #store: UndoStore;
  readonly #key: ByteString;
  readonly #time: Time;
  readonly #identity = PAUSE_HOLDER + randomText();
  readonly #ended = new AbortController();
  /** The Lease before the pause. */
  #taken: ManagerLease | undefined;
  #hasLeaderExited = false;
  /** Renewals and transactions take turns, because a renewal changes the revision that a transaction requires. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(store: UndoStore, prefix: ByteString, time = systemTime) {
    this.#store = store;
    this.#key = leaseKeyOf(prefix);
    this.#time = time;
  }

  /**
   * Takes the Lease, and resolves once the leader has exited.
   * @param onTaken - Called with the time to wait, and the time after which a pause that is not renewed ends.
   * @throws UndoError if the Lease is lost or released in the meantime.
   */
  async begin(onTaken: (delayMs: number, expiryMs: number) => void): Promise<void> {
    const taken = await this.#inTurn(() => this.#take());
    void this.#keepRenewing();
    onTaken(exitDelayMs(taken), 1_000 * pauseSeconds(taken));
    await this.#time.sleep(exitDelayMs(taken), this.#ended.signal);
    if (this.#ended.signal.aborted) throw managerError("lost");
    this.#hasLeaderExited = true;
  }

  commit(send: (guard: KeyCondition) => Promise<Committed>): Promise<Committed> {
    return this.#inTurn(async () => (await this.#whileHeld(send)) ?? Promise.reject(managerError("lost")));
  }

  /** Ends the pause. Returns false if it did not hold the Lease. */
  release(): Promise<boolean> {
    this.#ended.abort();
    return this.#inTurn(() =>
      this.#update((lease) =>
        // A leader that may still run gets its Lease back. Otherwise a standby could lead at the same time, or the leader could
        // acquire the Lease again, which would look like a restart.
        this.#taken && !this.#hasLeaderExited
          ? this.#taken.value
          : leaseValueWith(lease, { holderIdentity: "", leaseDurationSeconds: 1 }),
      ),
    );
  }

  async #take(): Promise<ManagerLease> {
    for (;;) {
      const lease = await readLease(this.#store, this.#key);
      if (lease === undefined) throw managerError("unreadable");
      this.#taken = lease;
      const fields = { holderIdentity: this.#identity, leaseDurationSeconds: pauseSeconds(lease) };
      const { foundRevisions } = await this.#put(lease, leaseValueWith(lease, fields));
      if (foundRevisions === undefined) return lease;
    }
  }

  /** The managers only notice that `renewTime` changes. It continues their time, because this host's clock may differ. */
  async #keepRenewing(): Promise<void> {
    const { signal } = this.#ended;
    const renewed = (lease: ManagerLease) => {
      const lastMs = Date.parse(lease.spec.renewTime ?? "") || this.#time.wallMs();
      return leaseValueWith(lease, { renewTime: microTime(lastMs + RENEWAL_MS) });
    };
    for (;;) {
      await this.#time.sleep(RENEWAL_MS, signal);
      if (signal.aborted) return;
      // The next round repeats a failed renewal. If the Lease expires first, the guard stops the writes.
      const isHeld = await this.#inTurn(() => this.#update(renewed)).catch(() => true);
      if (!isHeld) this.#ended.abort();
    }
  }

  /** Returns false if the Lease has another holder. */
  async #update(change: (lease: ManagerLease) => ByteString): Promise<boolean> {
    return (await this.#whileHeld((lease) => this.#put(lease, change(lease)))) !== undefined;
  }

  /** Returns undefined if the Lease has another holder. A renewal that had timed out can still change the Lease's revision. */
  async #whileHeld(send: (lease: ManagerLease) => Promise<Committed>): Promise<Committed | undefined> {
    for (;;) {
      const lease = await readLease(this.#store, this.#key);
      if (lease?.spec.holderIdentity !== this.#identity) return undefined;
      const result = await send(lease);
      if (!hasFailedGuard(result, lease)) return result;
    }
  }

  #put({ key, modRevision }: KeyCondition, after: ByteString): Promise<Committed> {
    return this.#store.commit([{ key, modRevision, after }], LABEL);
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => undefined);
    return result;
  }
}

function pauseSeconds(lease: ManagerLease): number {
  return managerDurationSeconds(lease) + PAUSE_EXTRA_SECONDS;
}
