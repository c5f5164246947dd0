/**
 * Checks that an etcd data directory is fresh from `etcdutl snapshot restore`, the only kind that MetaStore
 * can import.
 */

import { join } from "node:path";
import { DecodeError } from "../../lib/errors.ts";
import { isZero } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { decodeRestoredLog, type RestoredLog } from "../backup-format/index.ts";
import { blocksOf, etcdPathsIn, isAuxiliaryFile, usedByEtcd } from "../storage/index.ts";
import { BackupFile } from "./backup-file.ts";

const FIRST_SEGMENT = "0000000000000000-0000000000000000.wal";
const SPARE_SEGMENT = "0.tmp";
/**
 * Maximum number of bytes to read from the write-ahead log when importing an etcd data directory. The log
 * that `etcdutl snapshot restore` writes is far smaller.
 */
const LOG_BYTES_MAX = 1 << 20;

/**
 * Reads the WAL of a data directory that `etcdutl snapshot restore` created, and checks that etcd has never
 * run on the directory. Once etcd has run, the WAL may hold acknowledged writes that the database file lacks.
 *
 * @param wal - The directory of etcd's log, as `etcdLogDirectory` returns it.
 * @throws UsageError for any other etcd data directory, and StorageFailure on a disk error while reading the
 *   WAL file.
 */
export async function readUnusedLog(fs: Fs, path: string, wal = etcdPathsIn(path).wal): Promise<RestoredLog> {
  const names = await logFilesIn(fs, wal);
  if (names.length === 0) throw usedByEtcd(path, `no WAL was found in ${wal}`);
  // A running etcd preallocates its next segment here, even while it waits for a quorum and has written
  // nothing.
  if ((await withoutFailedSpare(fs, wal, names)).join() !== FIRST_SEGMENT)
    throw usedByEtcd(
      path,
      "the WAL directory has unexpected files, probably because etcd is running on it or has run on it",
    );
  const file = await BackupFile.open(fs, join(wal, FIRST_SEGMENT));
  try {
    const start = Buffer.alloc(Math.min(file.sizeBytes, LOG_BYTES_MAX));
    await file.read(start, 0);
    const log = decodeRestoredLog(start);
    if (!(await isZeroFrom(file, log.sizeBytes)))
      throw usedByEtcd(
        path,
        "the WAL has data that a restore does not write, probably because etcd has run on this data directory",
      );
    return log;
  } catch (error) {
    throw error instanceof DecodeError ? usedByEtcd(path, error.message) : error;
  } finally {
    await file.close();
  }
}

/** Returns the directory of etcd's log: `walDir` (--wal-dir) if it holds files, otherwise the default. */
export async function etcdLogDirectory(fs: Fs, path: string, walDir: string | undefined): Promise<string> {
  return walDir !== undefined && (await logFilesIn(fs, walDir)).length > 0 ? walDir : etcdPathsIn(path).wal;
}

/**
 * Adds the suffix ".etcd" to each of etcd's files in --wal-dir, so that MetaStore can use the directory for
 * its own WAL.
 */
export async function setEtcdLogAside(fs: Fs, walDir: string): Promise<void> {
  for (const name of await logFilesIn(fs, walDir))
    await fs.rename(join(walDir, name), join(walDir, `${name}.etcd`));
  await fs.syncDirectory(walDir);
}

async function logFilesIn(fs: Fs, wal: string): Promise<string[]> {
  const names = (await fs.stat(wal)) === undefined ? [] : await fs.readDirectory(wal);
  return names.filter((name) => !isAuxiliaryFile(name));
}

/**
 * Filters a listing of etcd's WAL directory. It drops the partly preallocated file "0.tmp", which etcdutl
 * leaves behind when the disk is nearly full.
 */
async function withoutFailedSpare(fs: Fs, wal: string, names: string[]): Promise<string[]> {
  const spare = await fs.stat(join(wal, SPARE_SEGMENT));
  const first = await fs.stat(join(wal, FIRST_SEGMENT));
  const hasFailed = spare !== undefined && first !== undefined && spare.sizeBytes < first.sizeBytes;
  return hasFailed ? names.filter((name) => name !== SPARE_SEGMENT) : names;
}

async function isZeroFrom(file: BackupFile, start: number): Promise<boolean> {
  let position = 0;
  for await (const block of blocksOf(file, file.sizeBytes)) {
    if (!isZero(block, Math.min(block.length, Math.max(0, start - position)), block.length)) return false;
    position += block.length;
  }
  return true;
}
