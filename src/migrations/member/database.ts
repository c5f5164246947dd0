/** Reads and converts the root entry of a RocksDB database. All other entries of earlier releases are valid today. */

import { limits } from "../../lib/limits.ts";
import { type DiskDatabase, openRocksDatabase, rootFormat, rootKey } from "../../server/storage/index.ts";
import { upgradeChunk } from "../state/index.ts";

/** The formats from before large values were stored once. 2 and 3 marked a command that was written in part. */
const formatsToday = new Map<number, number>([
  [1, rootFormat.whole],
  [2, rootFormat.inParts],
  [3, rootFormat.inParts],
]);

interface Root {
  readonly format: number;
  /** In base64, a line of JSON with the applied index, followed by a snapshot chunk with the metadata. */
  readonly side: string;
}

/** Returns the applied index and the chunk with the metadata, or undefined if the database has applied nothing. Changes nothing. */
export function readHead(path: string): Promise<{ index: number; chunk: Uint8Array } | undefined> {
  return withRoot(path, true, async (root) => {
    const { line, chunk } = split(root);
    return line.length === 0 ? undefined : { index: JSON.parse(line.toString()).index, chunk };
  });
}

/** Converts a database in place, so `path` must be a copy. */
export async function upgradeRoot(path: string): Promise<void> {
  await withRoot(path, false, (root, database) => {
    const { line, chunk } = split(root);
    const side = Buffer.concat([line, upgradeChunk(chunk)]).toString("base64");
    const value = JSON.stringify({ ...root, format: formatsToday.get(root.format) ?? root.format, side });
    return database.write([{ key: rootKey, value: Buffer.from(value) }], { isSynced: true });
  });
}

function split(root: Root): { line: Buffer; chunk: Buffer } {
  const side = Buffer.from(root.side, "base64");
  const end = side.indexOf("\n") + 1;
  return { line: side.subarray(0, end), chunk: side.subarray(end) };
}

async function withRoot<T>(
  path: string,
  isReadOnly: boolean,
  use: (root: Root, database: DiskDatabase) => Promise<T>,
): Promise<T | undefined> {
  const sizeBytes = limits.storageCacheBytesMin;
  const database = await openRocksDatabase({
    path,
    cacheSizeBytes: sizeBytes,
    writeBufferSizeBytes: sizeBytes,
    isReadOnly,
  });
  try {
    const [bytes] = await database.getMany([rootKey]);
    return bytes && (await use(JSON.parse(bytes.toString()), database));
  } finally {
    await database.close();
  }
}
