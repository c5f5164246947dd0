/**
 * Tracks the leases that have an unapplied revocation in the leader's log.
 *
 * The leader decides about a lease from its applied state, but the resulting command takes effect at the end of
 * its log. The entries in between may revoke the lease and grant a new one with the same id. An id can pass to
 * a new lease only through a revocation, so a command reaches the intended lease if no revocation is pending.
 */

import { entryType } from "../../raft/index.ts";
import { decodeCommandEntry, hasCommandKind } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/**
 * Reads each log entry at most once, and only on demand. An instance is valid for one term as leader, during
 * which the log only grows.
 */
export class PendingRevocations {
  readonly #node: MemberNode;
  /** The index of each lease's last revocation, by lease id, in ascending order of index. */
  readonly #indexes = new Map<bigint, number>();
  #scannedIndex = 0;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** Returns whether a revocation of the lease is pending. The result is valid until the log grows. */
  has(id: bigint): boolean {
    const { appliedIndex } = this.#node.state;
    for (const [lease, index] of this.#indexes) {
      if (index > appliedIndex) break;
      this.#indexes.delete(lease);
    }
    for (const { type, index, data } of this.#node.raft.entriesAfter(
      Math.max(appliedIndex, this.#scannedIndex),
    )) {
      this.#scannedIndex = index;
      if (type !== entryType.normal || !hasCommandKind(data, "leaseRevoke")) continue;
      const command = decodeCommandEntry(data)?.command;
      if (command?.kind !== "leaseRevoke") continue;
      this.#indexes.delete(command.request.id);
      this.#indexes.set(command.request.id, index);
    }
    return this.#indexes.has(id);
  }
}
