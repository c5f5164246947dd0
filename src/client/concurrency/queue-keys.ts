/**
 * Names the queue keys of a lease that locks and campaigns share, and deletes those that a restore brings back.
 *
 * A key that was released after a backup exists again in the restored store. It would block its queue for as
 * long as the lease is renewed. Each key therefore has the form `NAME/LEASE_ID-TOKEN-NUMBER`. The random token
 * distinguishes it from the keys that the application attaches to the lease, and the number is never reused.
 * Released keys can thus be recognized without remembering them.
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
   * The start of the generated part of each lock or election key: `LEASE_ID-TOKEN-`, where the token is
   * random. Undefined until the first key name is generated.
   */
  #stem: string | undefined;
  /**
   * The lock and election keys that are still in use on this lease. Only the part after the last "/" is
   * stored.
   */
  readonly #inUse = new Set<string>();
  #count = 0;

  /**
   * @param scope - Access to the store without a key prefix, because the lease can be used in any namespace.
   */
  constructor(scope: Scope, leaseId: bigint) {
    this.#scope = scope;
    this.#leaseId = leaseId;
  }

  /** Generates the part after the last "/" of a new lock or election key, and records that key as in use. */
  reserve(): string {
    this.#stem ??= `${this.#leaseId.toString(16)}-${secretBytes(4).toString("hex")}-`;
    this.#count += 1;
    const segment = `${this.#stem}${this.#count}`;
    this.#inUse.add(segment);
    return segment;
  }

  /**
   * Records that a lock or election key is no longer in use, so that it is deleted if a restore brings it
   * back.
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
