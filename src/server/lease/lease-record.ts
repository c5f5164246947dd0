/**
 * The data types of a lease: the fields that are replicated through Raft, and the fields that a member keeps
 * only in memory.
 */

import type { ByteString } from "../../lib/bytes.ts";
import type { HeapNode } from "./expiry-heap.ts";
import { NOT_IN_HEAP } from "./expiry-heap.ts";

/**
 * The replicated state of one lease, as stored in a snapshot.
 *
 * `deadlineMs` is the expiry time, measured on a replicated millisecond counter that only leaders advance. If
 * it is undefined, only the leader knows when the lease expires, and a new leader gives the lease its full
 * TTL again.
 */
export interface LeaseRecord {
  readonly id: bigint;
  /** The granted time to live. */
  readonly ttlSeconds: number;
  readonly deadlineMs: number | undefined;
}

/**
 * All replicated lease state. Attached keys are not included, because they are rebuilt from the store with
 * `Lessor.attach`.
 */
export interface LeaseSnapshot {
  readonly leaseTimeMs: number;
  readonly leases: Iterable<LeaseRecord>;
}

/**
 * The in-memory state of a lease. The fields that track its expiry are used only by the leader, and are reset each
 * time this member becomes leader.
 */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  deadlineMs: number | undefined;
  /** The keys attached to this lease, or undefined if no key has been attached yet. */
  keys: Set<ByteString> | undefined;
  /** Estimated memory that the attached keys take, in bytes. */
  keysBytes: number;
  /**
   * A number that increases whenever a key is attached to this lease. The authorization code compares it with
   * an earlier value to detect that the lease has gained keys.
   */
  lastAttachment: number;
  /**
   * The position of this lease in the order in which this member learned of its leases. It is not replicated.
   */
  readonly serial: number;
  /**
   * Identifies the period of leadership in which this member last tracked this lease's expiry, or 0 if it never has.
   * The member numbers its periods as leader from 1.
   */
  epoch: number;
  /** The lease's entry in the leader's priority queue of expiry times. */
  readonly expiry: HeapNode;
  /**
   * The lease's expiry time as reported to clients. After a renewal, this time advances only once a quorum
   * has confirmed that this member is still the leader.
   */
  confirmedDueMs: number;
  /**
   * Schedules the leader's next check of whether clients are still renewing this lease. If they have stopped, the
   * leader replicates the lease's expiry time, so that a leader change does not restart its TTL.
   */
  readonly idle: HeapNode;
  /**
   * When the lease was last renewed or granted, on the monotonic clock. If this member became leader after
   * that, it is the time at which it became leader.
   */
  renewedAtMs: number;
  /**
   * True while a command that writes this lease's deadline to the Raft log is proposed but not yet applied
   * here.
   */
  isFixing: boolean;
  /** True once the lease has expired and the leader has selected it for revocation. */
  isExpiring: boolean;
}

export function createLease(record: LeaseRecord, serial: number): Lease {
  return {
    id: record.id,
    ttlSeconds: record.ttlSeconds,
    deadlineMs: record.deadlineMs,
    keys: undefined,
    keysBytes: 0,
    lastAttachment: 0,
    serial,
    epoch: 0,
    confirmedDueMs: 0,
    expiry: { id: record.id, dueMs: 0, heapIndex: NOT_IN_HEAP },
    idle: { id: record.id, dueMs: 0, heapIndex: NOT_IN_HEAP },
    renewedAtMs: 0,
    isFixing: false,
    isExpiring: false,
  };
}

export function recordOf({ id, ttlSeconds, deadlineMs }: Lease): LeaseRecord {
  return { id, ttlSeconds, deadlineMs };
}
