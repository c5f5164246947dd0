/** Helpers for reading bbolt files from memory in tests. */

import type { FsFile } from "../../../../../src/lib/fs/fs.ts";
import type { BoltReader } from "../../../../../src/server/backup-format/bolt/index.ts";

/** Wraps bytes as a readable file. */
export function sourceOf(bytes: Buffer): Pick<FsFile, "read"> {
  return { read: async (target, position) => bytes.copy(target, 0, Math.min(position, bytes.length)) };
}

export async function pairsIn(reader: BoltReader, bucket: string): Promise<[key: string, value: string][]> {
  const found: [string, string][] = [];
  for await (const pairs of reader.entries(bucket))
    for (const { key, value } of pairs) found.push([key.toString("latin1"), value.toString("latin1")]);
  return found;
}
