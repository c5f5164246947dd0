/** Corrupts the data of a stopped member that uses RocksDB. */

import assert from "node:assert/strict";
import type { DiskOperation } from "../../../src/server/storage/disk/database.ts";
import { openRocksDatabase } from "../../../src/server/storage/disk/rocks/rocks-database.ts";

/**
 * Replaces text in the stored values through RocksDB, so that all checksums stay valid, as after a memory
 * fault or a bug.
 */
export async function replaceOnDisk(path: string, from: string, to: string): Promise<void> {
  const database = await openRocksDatabase({ path, cacheSizeBytes: 1 << 20, writeBufferSizeBytes: 1 << 20 });
  const all = database.iterate({ start: Buffer.alloc(1), end: Buffer.alloc(8, 0xff) });
  const changed: DiskOperation[] = [];
  for (let pairs = await all.next(1_000); pairs.length > 0; pairs = await all.next(1_000)) {
    for (const { key, value } of pairs) {
      const text = value.toString("latin1");
      if (text.includes(from)) changed.push({ key, value: Buffer.from(text.replace(from, to), "latin1") });
    }
  }
  assert.ok(changed.length > 0, "the database must contain the value to replace");
  await database.write(changed, { isSynced: true });
  await database.close();
}
