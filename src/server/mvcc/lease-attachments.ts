/** Rebuilds the mapping between keys and leases when the key-value store is restored from a snapshot. */

import type { ByteString } from "../../lib/bytes.ts";
import type { RecordPage } from "./range/pagination.ts";
import type { LeaseDirectory } from "./types.ts";

/**
 * Collects the lease id of each key while a snapshot is being loaded. This avoids a scan of all keys after the load,
 * which would block the event loop.
 */
export class LeaseAttachments {
  readonly #leases = new Map<ByteString, bigint>();

  follow(records: RecordPage): void {
    for (const { key, lease } of records) {
      if (lease !== 0n) this.#leases.set(key, lease);
      else if (this.#leases.size > 0) this.#leases.delete(key);
    }
  }

  attach(directory: LeaseDirectory): void {
    for (const [key, lease] of this.#leases) directory.attach(lease, key);
  }
}
