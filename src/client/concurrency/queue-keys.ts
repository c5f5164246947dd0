/**
 * Names the keys of locks and elections that share one lease, and cleans them up after a restore from a backup.
 *
 * A restore can bring back the key of a lock that was already released. That key would block other clients for as
 * long as the lease is renewed. Each key therefore has the form `NAME/LEASE_ID-RANDOM-COUNTER`, which
 * distinguishes it from the application's own keys on the lease. After a reconnection, the client deletes the keys
 * of this form that it no longer uses.
 */

import { secretBytes } from "../../lib/secure-random.ts";
import type { Scope } from "../scope.ts";

/**
 * Names and tracks the keys that `lock()` and `campaign()` create with one lease that the application
 * supplied.
 */
export class QueueKeys {
  readonly #scope: Scope;
  readonly #leaseId: bigint;
  /**
   * The text `LEASE_ID-RANDOM-`, which identifies the lock and election keys that this object has named. Undefined
   * until it names the first key.
   */
  #stem: string | undefined;
  /** The last path segment of each lock or election key that uses this lease and has not been released. */
  readonly #inUse = new Set<string>();
  #count = 0;

  /**
   * Creates the tracker for the lock and election keys of one lease.
   *
   * @param scope - Makes the KV and lease calls. It must add no key prefix, because the lease's keys can have any
   *   prefix.
   */
  constructor(scope: Scope, leaseId: bigint) {
    this.#scope = scope;
    this.#leaseId = leaseId;
  }

  /** Generates a unique last path segment for a new lock or election key, and records it as in use. */
  reserve(): string {
    this.#stem ??= `${this.#leaseId.toString(16)}-${secretBytes(4).toString("hex")}-`;
    this.#count += 1;
    const segment = `${this.#stem}${this.#count}`;
    this.#inUse.add(segment);
    return segment;
  }

  /**
   * Marks a lock or election key as released. If a restore from a backup brings the key back, the client deletes
   * it.
   */
  release(key: string): void {
    this.#inUse.delete(lastSegment(key));
  }

  /**
   * Deletes the lock and election keys that this client has released but that are still attached to the
   * lease, for example after a restore from a backup.
   */
  async deleteReleased(signal: AbortSignal): Promise<void> {
    if (this.#stem === undefined) return;
    const status = await this.#scope.leases.timeToLive(this.#leaseId, { keys: true, signal });
    for (const key of status?.keys ?? []) {
      const segment = lastSegment(key.toString());
      if (segment.startsWith(this.#stem) && !this.#inUse.has(segment))
        await this.#scope.kv.delete(key, { signal });
    }
  }
}

function lastSegment(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1);
}
