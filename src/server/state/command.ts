/**
 * Defines the commands, such as put and lease grant, that Raft log entries carry. command-codec.ts defines
 * their binary encoding.
 */

import type {
  AlarmRequest,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from "../../codec/index.ts";
import type { AuthChange } from "../auth/index.ts";

/**
 * An operation that is replicated through the Raft log and applied by the state machine.
 *
 * Lease times are readings of the replicated lease clock (see `lease/DESIGN.md`). They count the milliseconds
 * that leaders have measured, and are never wall-clock times.
 */
export type Command =
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | { readonly kind: "compaction"; readonly request: CompactionRequest }
  | { readonly kind: "leaseGrant"; readonly id: bigint; readonly ttl: number; readonly leaseTimeMs: number }
  | { readonly kind: "leaseRevoke"; readonly request: LeaseRevokeRequest }
  /**
   * Advances the replicated clock on which lease deadlines are measured, and stores the deadlines of the
   * leases listed in `fixed`.
   */
  | {
      readonly kind: "leaseTick";
      readonly leaseTimeMs: number;
      readonly fixed: readonly { readonly id: bigint; readonly deadlineMs: number }[];
    }
  /**
   * Makes leases floating: their deadlines are kept only in the leader's memory, and a new leader grants them
   * their full TTL.
   */
  | { readonly kind: "leaseFloat"; readonly ids: readonly bigint[] }
  | { readonly kind: "alarm"; readonly request: AlarmRequest }
  | {
      readonly kind: "memberAttributes";
      readonly memberId: bigint;
      readonly name: string;
      readonly clientUrls: readonly string[];
    }
  | { readonly kind: "auth"; readonly change: AuthChange }
  /** Raises the cluster version. Its commands and rules apply from this entry on. */
  | { readonly kind: "clusterVersion"; readonly version: number };
