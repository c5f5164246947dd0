/**
 * Gives a snapshot a consistent picture of all leases while the member continues to grant and revoke leases.
 */

import { RequestError } from "../../lib/errors.ts";
import type { Lease, LeaseRecord, LeaseSnapshot } from "./lease-record.ts";
import { recordOf } from "./lease-record.ts";

/**
 * A snapshot of all leases that can be read gradually while the leases continue to change. To avoid copying
 * every lease up front, an unread lease is copied only just before it changes.
 *
 * Close the snapshot after use to stop this copying.
 */
export class LeaseView implements LeaseSnapshot {
  readonly leaseTimeMs: number;
  /** Number of leases that existed when this snapshot of the leases was taken. */
  readonly count: number;
  /**
   * The leases as they were when this lease snapshot was taken. They can be iterated only once. Iteration
   * throws "leaderChanged" if a Raft snapshot has replaced the member's state in the meantime.
   */
  readonly leases: Iterable<LeaseRecord>;
  readonly #leases: ReadonlyMap<bigint, Lease>;
  readonly #lastSerial: number;
  readonly #onClose: (view: LeaseView) => void;
  /**
   * Serial number of the last lease that iteration over this snapshot has reached. Leases are numbered and
   * iterated in order of creation.
   */
  #readSerial = 0;
  /**
   * The old state of leases that changed or were revoked after this snapshot was taken, by each lease's serial
   * number.
   */
  readonly #saved = new Map<number, LeaseRecord>();
  #isReplaced = false;

  /**
   * Takes a copy-on-write snapshot of the leases.
   *
   * @param leases - The member's current leases, in order of creation.
   * @param moment - The replicated time against which leases expire, and the serial number of the newest lease.
   */
  constructor(
    leases: ReadonlyMap<bigint, Lease>,
    moment: { readonly leaseTimeMs: number; readonly lastSerial: number },
    onClose: (view: LeaseView) => void,
  ) {
    this.#leases = leases;
    this.count = leases.size;
    this.leaseTimeMs = moment.leaseTimeMs;
    this.#lastSerial = moment.lastSerial;
    this.#onClose = onClose;
    this.leases = this.#read();
  }

  /**
   * Copies a lease before it is changed or revoked, so that this snapshot still returns its old state. Does
   * nothing if the lease has already been read or copied, or is newer than the snapshot.
   */
  save(lease: Lease): void {
    const { serial } = lease;
    if (serial <= this.#readSerial || serial > this.#lastSerial || this.#saved.has(serial)) return;
    this.#saved.set(serial, recordOf(lease));
  }

  /** Makes further reading of the leases fail, because a Raft snapshot has replaced them all. */
  invalidate(): void {
    this.#isReplaced = true;
  }

  close(): void {
    this.#onClose(this);
  }

  *#read(): Generator<LeaseRecord> {
    this.#check();
    // A Map iterator keeps insertion order, visits entries added later and skips deleted entries.
    for (const lease of this.#leases.values()) {
      const { serial } = lease;
      if (serial > this.#lastSerial) break;
      this.#readSerial = serial;
      const saved = this.#saved.get(serial);
      this.#saved.delete(serial);
      yield saved ?? recordOf(lease);
      this.#check();
    }
    this.#readSerial = this.#lastSerial;
    for (const revoked of this.#saved.values()) {
      yield revoked;
      this.#check();
    }
  }

  #check(): void {
    if (this.#isReplaced) throw new RequestError("leaderChanged");
  }
}
