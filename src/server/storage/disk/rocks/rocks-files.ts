/** Checks the files of a RocksDB database for the kinds of damage that RocksDB itself handles badly. */

import { join } from "node:path";
import { errorCode, StorageFailure } from "../../../../lib/errors.ts";
import { readWhole } from "../../../../lib/fs/file-operations.ts";
import type { Fs } from "../../../../lib/fs/fs.ts";
import { recoveryHint } from "../../recovery-hint.ts";
import { readFailure } from "./rocks-binding.ts";

// A MANIFEST and RocksDB's write-ahead log have the format of LevelDB's log. It consists of blocks of records, and
// each record starts with a checksum (4 bytes), the length of its data (2 bytes) and its type (1 byte).
const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const RECORD_TYPE_MAX = 4;

export const corruptionHint = (): string =>
  `The database files are corrupt or incomplete. If they were copied or moved, put the complete set back. Otherwise check the disk for errors. ${recoveryHint()}`;

/**
 * Returns whether `path` holds a RocksDB database. Changes nothing.
 *
 * @throws StorageFailure if there are tables but no file CURRENT, because RocksDB would start a new database and
 *   delete the tables. Also thrown if a record in the MANIFEST has an invalid type, because RocksDB reads some such
 *   files in an endless loop.
 */
export async function holdsRocksDatabase(fs: Fs, path: string): Promise<boolean> {
  const read = (name: string): Promise<Buffer> =>
    readWhole(fs, join(path, name)).catch((error: unknown) => Promise.reject(readFailure(path, error)));
  const names = await fs.readDirectory(path).catch((error: unknown): string[] => {
    if (errorCode(error) === "ENOENT") return [];
    throw readFailure(path, error);
  });
  if (!names.includes("CURRENT")) {
    if (!names.some((name) => name.endsWith(".sst"))) return false;
    throw new StorageFailure(
      `the database in ${path} has table files, but its file CURRENT is missing`,
      corruptionHint(),
    );
  }
  const manifest = (await read("CURRENT")).toString("latin1").trimEnd();
  const offset = names.includes(manifest) ? invalidRecordIn(await read(manifest)) : undefined;
  if (offset === undefined) return true;
  throw new StorageFailure(
    `cannot open the database in ${path}: ${manifest} has a corrupt record at byte ${offset}`,
    corruptionHint(),
  );
}

/**
 * Returns whether one of RocksDB's own write-ahead logs in `path` is unreadable, or has a record of an invalid
 * type. RocksDB reads some such files in an endless loop.
 */
export async function hasCorruptLog(fs: Fs, path: string): Promise<boolean> {
  for (const name of await fs.readDirectory(path)) {
    if (!/^\d+\.log$/.test(name)) continue;
    const log = await readWhole(fs, join(path, name)).catch(() => undefined);
    if (log === undefined || invalidRecordIn(log) !== undefined) return true;
  }
  return false;
}

/** Returns the offset of the first record whose type is invalid, if there is one. */
function invalidRecordIn(file: Buffer): number | undefined {
  for (let block = 0; block < file.length; block += BLOCK_BYTES) {
    const end = Math.min(block + BLOCK_BYTES, file.length);
    for (let at = block; at + HEADER_BYTES <= end; at += HEADER_BYTES + file.readUInt16LE(at + 4)) {
      const type = file[at + 6]!;
      // Zeros are the part of the last write that did not reach the disk.
      if (type === 0) break;
      if (type > RECORD_TYPE_MAX) return at;
    }
  }
  return undefined;
}
