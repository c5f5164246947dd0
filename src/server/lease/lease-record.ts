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
 * A lease in the lessor's memory. The fields after `serial` are used only by the leader and are valid for one
 * leadership epoch.
 */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  deadlineMs: number | undefined;
  /** The attached keys. The set is created when the first key is attached. */
  keys: Set<ByteString> | undefined;
  /** Estimated memory that the attached keys take, in bytes. */
  keysBytes: number;
  /** Sequence number of the latest attachment to this lease, counted over all leases on this member. */
  lastAttachment: number;
  /**
   * Local sequence number of the lease. It increases in the order in which this member learned of the leases.
   */
  readonly serial: number;
  /**
   * The leadership epoch (count of `Lessor.promote` calls) in which this member started tracking the lease's
   * expiry, or 0 if it never has.
   */
  epoch: number;
  /** Heap node that is due when the lease expires. */
  readonly expiry: HeapNode;
  /**
   * The lease's expiry time as reported to clients. It excludes renewals after which no quorum has confirmed
   * this leader yet.
   */
  confirmedDueMs: number;
  /**
   * Heap node that is due when a floating lease may have gone without renewal for so long that its deadline
   * must be written to the Raft log.
   */
  readonly idle: HeapNode;
  /** Monotonic time of the last renewal. */
  renewedAtMs: number;
  /**
   * True while a leaseTick command that replicates this lease's deadline has been proposed but not yet
   * applied here.
   */
  isFixing: boolean;
  /** True once the lease has expired and `dueForRevoke` has returned it for revocation. */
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
