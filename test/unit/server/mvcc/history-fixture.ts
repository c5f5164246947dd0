/** Fixtures for tests of reads at past revisions: random writes, and stores that count what they read. */

import assert from "node:assert/strict";
import type { TxnRequest } from "../../../../src/codec/index.ts";
import type { Prng } from "../../../../src/lib/prng.ts";
import {
  DiskEngine,
  type DiskIterator,
  type DiskRange,
  MemoryEngine,
} from "../../../../src/server/storage/index.ts";
import { KeyHistory } from "../../../../src/server/storage/key-history.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { op, StoreDriver, txnOf, yieldControl } from "./store-fixture.ts";

export const keyOf = (index: number): string => `k${String(index).padStart(6, "0")}`;

/** A database that counts the iterators that were opened, the calls of getMany() and the entries that were read. */
export class MeteredDatabase extends SimDiskDatabase {
  iterators = 0;
  lookups = 0;
  entries = 0;

  override getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    this.lookups++;
    this.entries += keys.length;
    return super.getMany(keys);
  }

  override iterate(range: DiskRange): DiskIterator {
    const iterator = super.iterate(range);
    this.iterators++;
    return {
      next: async (countMax, sizeBytesMax) => {
        const pairs = await iterator.next(countMax, sizeBytesMax);
        this.entries += pairs.length;
        return pairs;
      },
      close: () => iterator.close(),
    };
  }
}

export interface MeteredStore {
  readonly driver: StoreDriver;
  readonly database: MeteredDatabase;
  /** Writes the disk engine's buffered records to its database. */
  flush(): Promise<void>;
  /** Runs `action`, and returns how many key histories (memory) or database entries (disk) it read. */
  visitsOf(action: () => unknown): Promise<number>;
}

export async function openMetered(
  kind: "memory" | "disk",
  seed = 1,
  partBytesMax = 1 << 22,
  cacheSizeBytes = 0,
): Promise<MeteredStore> {
  const database = new MeteredDatabase({ seed });
  const onFailure = (error: Error) => assert.fail(error);
  const engine =
    kind === "memory"
      ? new MemoryEngine(50)
      : await DiskEngine.open({ database, cacheSizeBytes, partBytesMax, yieldControl, onFailure });
  return {
    driver: new StoreDriver(engine, { deletesPerSliceMax: 50 }),
    database,
    flush: async () => (engine instanceof DiskEngine ? engine.sync() : undefined),
    visitsOf: async (action) => {
      const { newest } = KeyHistory.prototype;
      let visits = -database.entries;
      KeyHistory.prototype.newest = function (revision) {
        visits++;
        return newest.call(this, revision);
      };
      try {
        await action();
      } finally {
        KeyHistory.prototype.newest = newest;
      }
      return visits + database.entries;
    },
  };
}

/** Returns a transaction that puts the keys with the numbers from `from` up to but excluding `to`. */
export function putsOf(from: number, to: number, value = "v"): TxnRequest {
  return txnOf({ success: Array.from({ length: to - from }, (_, i) => op.put(keyOf(from + i), value)) });
}

/** Returns a transaction of puts and range deletes among `keyCount` keys. It may change a key repeatedly. */
export function randomWrite(prng: Prng, keyCount: number): TxnRequest {
  const near = prng.below(keyCount);
  const success = Array.from({ length: 1 + prng.below(4) }, () => {
    const from = prng.below(2) === 0 ? near : prng.below(keyCount);
    const to = from + 1 + prng.below(keyCount / 10);
    if (prng.below(3) === 0) return [op.del(keyOf(from), keyOf(to))];
    return putsOf(from, to, `v${prng.below(1_000_000)}`).success;
  });
  return txnOf({ success: success.flat() });
}
