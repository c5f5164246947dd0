/**
 * Defines the commands, such as put and lease grant, that Raft log entries carry. Each kind has a row in
 * commands/command-table.ts, which defines its encoding and its behaviour.
 */

import type {
  AlarmMember,
  AlarmRequest,
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  HeaderOnlyResponse,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  PutRequest,
  PutResponse,
  TxnRequest,
  TxnResponse,
} from "../../codec/index.ts";
import type { AuthChange } from "../auth/index.ts";

/**
 * An operation that is replicated through the Raft log and applied by the state machine.
 *
 * Times in lease commands are not wall-clock times. They come from a replicated counter of elapsed
 * milliseconds, which the current leader advances (see `lease/DESIGN.md`).
 */
export type Command =
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | { readonly kind: "compaction"; readonly request: CompactionRequest }
  | { readonly kind: "leaseGrant"; readonly id: bigint; readonly ttl: number; readonly leaseTimeMs: number }
  | { readonly kind: "leaseRevoke"; readonly request: LeaseRevokeRequest }
  /**
   * A command that advances the cluster-wide millisecond counter against which lease deadlines are measured.
   * It also makes all members store the lease deadlines that are listed in its `fixed` field.
   */
  | {
      readonly kind: "leaseTick";
      readonly leaseTimeMs: number;
      readonly fixed: readonly { readonly id: bigint; readonly deadlineMs: number }[];
    }
  /**
   * A command that removes the deadlines of the given leases from the replicated state. From then on, only
   * the leader tracks those deadlines, in memory. After a leader change, these leases start again with their
   * full TTL.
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
  /**
   * A command that raises the cluster version. The features of the new version are enabled from this log
   * entry on.
   */
  | { readonly kind: "clusterVersion"; readonly version: number }
  /**
   * A command that sets the commit time of the revisions that follow it, in milliseconds since the Unix epoch.
   * Only the leader proposes it. It has no command id.
   */
  | { readonly kind: "commitTime"; readonly timeMs: number };

/**
 * Uniquely identifies a command in the Raft log. It is used to find the waiting caller and to detect
 * duplicates. It consists of the proposing member's id, a number that changes whenever that member restarts,
 * and a sequence number. The last two are non-negative safe integers.
 */
export interface CommandId {
  readonly proposer: bigint;
  readonly incarnationId: number;
  readonly sequence: number;
}

export type CommandKind = Command["kind"];

export type CommandOf<K extends CommandKind> = Extract<Command, { kind: K }>;

/**
 * Maps each kind of Raft command to the result of applying it. The response header in a result contains only
 * the revision; the API layer adds the other header fields.
 */
export interface ApplyResults {
  put: PutResponse;
  deleteRange: DeleteRangeResponse;
  txn: TxnResponse;
  compaction: CompactionResponse;
  leaseGrant: LeaseGrantResponse;
  leaseRevoke: LeaseRevokeResponse;
  leaseTick: undefined;
  leaseFloat: undefined;
  /**
   * The alarms that an Alarm request raised or cleared. If the request only lists alarms, these are the
   * active alarms that match it.
   */
  alarm: AlarmMember[];
  memberAttributes: undefined;
  auth: HeaderOnlyResponse;
  clusterVersion: undefined;
  commitTime: undefined;
}
