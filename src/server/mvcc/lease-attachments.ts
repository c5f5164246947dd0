/** Rebuilds the mapping between keys and leases when the key-value store is restored from a snapshot. */

import { EMPTY } from "../../lib/bytes.ts";
import { SortedMap } from "../util/sorted-map.ts";
import type { RecordPage } from "./range/pagination.ts";
import type { LeaseDirectory } from "./types.ts";

/**
 * Collects the lease id of each key while a snapshot is being loaded. This avoids a scan of all keys after the load,
 * which would block the event loop.
 */
export class LeaseAttachments {
  /** A Map would intern every key that is looked up in it. `storage/key-table.ts` explains the cost. */
  readonly #leases = new SortedMap<bigint>();

  follow(records: RecordPage): void {
    for (const { key, lease } of records) {
      if (lease !== 0n) this.#leases.set(key, lease);
      else if (this.#leases.size > 0) this.#leases.delete(key);
    }
  }

  attach(directory: LeaseDirectory): void {
    for (const cursor = this.#leases.seek(EMPTY); !cursor.isDone; cursor.advance())
      directory.attach(cursor.value, cursor.key);
  }
}
