/** The data types of a lease: the replicated record, and the lessor's in-memory state around it. */

import type { ByteString } from "../../lib/bytes.ts";
import type { HeapNode } from "./expiry-heap.ts";
import { NOT_IN_HEAP } from "./expiry-heap.ts";

/**
 * The replicated state of one lease, as stored in a snapshot.
 *
 * `deadlineMs` is a time on the lease clock. If it is undefined the lease is floating: only the leader's
 * memory records its renewals, and a new leader gives it the full TTL.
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
 * A lease as a member holds it in memory. The fields after `serial` are used only by the leader, and are
 * reset each time this member becomes leader.
 */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  deadlineMs: number | undefined;
  /** The attached keys. The set is created when the first key is attached. */
  keys: Set<ByteString> | undefined;
  /** Estimated memory that the attached keys take, in bytes. */
  keysBytes: number;
  /**
   * The value that a member-wide counter of key attachments had when a key was last attached to this lease.
   */
  lastAttachment: number;
  /**
   * Local sequence number of the lease. It increases in the order in which this member learned of the leases.
   */
  readonly serial: number;
  /**
   * The leadership period in which this member last started to track the lease's expiry, or 0 if it never
   * has. Periods are numbered from 1, one for each time this member becomes leader.
   */
  epoch: number;
  /** The lease's entry in the leader's priority queue of expiry times. */
  readonly expiry: HeapNode;
  /**
   * The lease's expiry time as reported to clients. A renewal counts only once a quorum has confirmed that
   * this member is still the leader.
   */
  confirmedDueMs: number;
  /**
   * The timer entry that tells the leader when to check whether this lease is still being renewed. If it is
   * not, the leader writes the lease's deadline to the Raft log.
   */
  readonly idle: HeapNode;
  /**
   * Monotonic time of the lease's last renewal, of its grant, or at which this member became leader,
   * whichever is latest.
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
