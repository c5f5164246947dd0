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
  /** Estimated memory that `keys` takes. */
  keysBytes: number;
  /** Sequence number of the latest attachment to this lease, counted over all leases on this member. */
  lastAttachment: number;
  /** Increases with each lease, in the order in which this member learned of the leases. */
  readonly serial: number;
  /**
   * The leadership epoch in which the lease was granted or taken over (see `Lessor.promote`), or 0 if there
   * has been none.
   */
  epoch: number;
  /** Heap node that is due when the lease expires. */
  readonly expiry: HeapNode;
  /**
   * The expiry time that may be reported to clients. It excludes renewals after which no quorum has confirmed
   * this leader yet.
   */
  confirmedDueMs: number;
  /** Heap node that is due when a floating lease may have been idle long enough to be fixed. */
  readonly idle: HeapNode;
  /** Monotonic time of the last renewal. */
  renewedAtMs: number;
  /** True while a tick that fixes this lease has been proposed but not yet applied here. */
  isFixing: boolean;
  /** True once `dueForRevoke` has returned the lease. */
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
