import { type ByteString, compare } from "../../lib/bytes.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { inspectBackup } from "./reader.ts";

/** A key of a backup, without its value: all values together may not fit into memory. */
export type ListedKey = Pick<VersionedRecord, "key" | "createRevision" | "modRevision" | "version" | "lease">;

/** The keys with this prefix that are there at the backup's revision, in byte order. Throws as BackupReader does. */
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
