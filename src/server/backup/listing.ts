/** Lists the keys in a backup without restoring it. */

import { type ByteString, compare } from "../../lib/bytes.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { inspectBackup } from "./reader.ts";

/** A key in a backup. The value is omitted because all values together may not fit in memory. */
export type ListedKey = Pick<VersionedRecord, "key" | "createRevision" | "modRevision" | "version" | "lease">;

/**
 * Returns the keys with `prefix` that exist at the backup's revision, in byte order. Throws StorageFailure if
 * the backup is corrupt.
 */
export async function listBackup(
  file: BackupFile,
  prefix: ByteString,
): Promise<{ readonly revision: number; readonly keys: readonly ListedKey[] }> {
  const alive = new Map<ByteString, ListedKey>();
  const { revision } = await inspectBackup(
    file,
    ({ key, createRevision, modRevision, version, lease, tombstone }) => {
      if (tombstone) alive.delete(key);
      else if (key.startsWith(prefix)) alive.set(key, { key, createRevision, modRevision, version, lease });
    },
  );
  return { revision, keys: [...alive.values()].sort((left, right) => compare(left.key, right.key)) };
}
