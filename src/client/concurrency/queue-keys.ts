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

/** The queue keys of one shared lease. */
export class QueueKeys {
  readonly #scope: Scope;
  readonly #leaseId: bigint;
  /** The text that the last segment of each key starts with. Undefined until the first key is reserved. */
  #stem: string | undefined;
  /** The last segments of the keys that are reserved and not yet released. */
  readonly #inUse = new Set<string>();
  #count = 0;

  /** @param scope - A scope without a prefix, because the lease can be used in any namespace. */
  constructor(scope: Scope, leaseId: bigint) {
    this.#scope = scope;
    this.#leaseId = leaseId;
  }

  /** Returns the last segment of a new key. */
  reserve(): string {
    this.#stem ??= `${this.#leaseId.toString(16)}-${secretBytes(4).toString("hex")}-`;
    this.#count += 1;
    const segment = `${this.#stem}${this.#count}`;
    this.#inUse.add(segment);
    return segment;
  }

  /** Records that a key must no longer exist. */
  release(key: string): void {
    this.#inUse.delete(lastSegment(key));
  }

  /** Deletes the released keys that are attached to the lease. */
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
