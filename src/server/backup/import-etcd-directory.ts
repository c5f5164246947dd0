/**
 * Converts a data directory created by `etcdutl snapshot restore` on the first start, so that restore
 * procedures written for etcd keep working.
 */

import { join } from "node:path";
import { DecodeError, UsageError } from "../../lib/errors.ts";
import { isZero } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { decodeRestoredLog, type RestoredLog } from "../backup-format/index.ts";
import { newClusterOf } from "../bootstrap/index.ts";
import { assertClusterVersionKnown, encodeStateChunk } from "../state/index.ts";
import {
  blocksOf,
  DataDir,
  dataFormatOf,
  type EngineKind,
  etcdPathsIn,
  isAuxiliaryFile,
  type MemberPaths,
  usedByEtcd,
} from "../storage/index.ts";
import { createDigest } from "../util/sha256.ts";
import { BackupFile } from "./backup-file.ts";
import { findStoppedMembers, highestRevisionOf } from "./newer-data.ts";
import { BackupReader, type BackupReport, orphanWarning, readToEnd } from "./reader.ts";
import { initialStateOf, type NewMember, writeLog, writeSnapshot } from "./restore.ts";

export interface ImportOptions {
  readonly fs: Fs;
  readonly log: Logger;
  readonly path: string;
  /** The value of --wal-dir, where etcdutl may have written its log. */
  readonly walDir?: string | undefined;
  readonly engine: EngineKind;
}

/**
 * Converts a directory restored by etcdutl into a MetaStore data directory. The peer URLs are
 * kept, but the cluster and its members get new ids. etcd's files are moved aside or renamed, and are never modified or
 * deleted.
 *
 * @throws UsageError if the directory cannot be imported, for example because etcd has run on it.
 * @throws StorageFailure if the database is corrupt or the disk fails.
 */
export async function importEtcdDirectory(options: ImportOptions): Promise<void> {
  const { fs, log, path } = options;
  // Check before locking, so that no lock file is created in a directory that is rejected.
  const wal = await etcdLogDirectory(fs, path, options.walDir);
  const restored = await readUnusedLog(fs, path, wal);
  const directory = await DataDir.open(fs, path, "takeOver");
  try {
    // Another process may have completed the import in the meantime.
    if (directory.identity !== undefined) return;
    log.info("importing the data directory restored by etcdutl", { path });
    const database = await BackupFile.open(fs, etcdPathsIn(path).database);
    await convert(options, directory, restored, database, wal).finally(() => database.close());
    if (!(await fs.isSameFile(wal, etcdPathsIn(path).wal))) await setEtcdLogAside(fs, wal);
    log.info(
      "imported the data directory restored by etcdutl; the original files are kept as member.etcd* and can be deleted",
      {
        path,
      },
    );
  } catch (error) {
    // Report the original error, even if the cleanup fails too.
    await directory.discard().catch(() => undefined);
    throw error;
  } finally {
    await directory.close();
  }
}

async function convert(
  { fs, log, path, engine }: ImportOptions,
  directory: DataDir,
  restored: RestoredLog,
  database: BackupFile,
  wal: string,
): Promise<void> {
  const checked = await BackupReader.ofDatabase(database);
  assertClusterVersionKnown(checked.meta.clusterVersion);
  if (checked.header.metadata.index !== restored.members.length)
    throw usedByEtcd(path, "the etcd database and the write-ahead log are at different Raft indexes");
  const { currentRevision } = checked.meta;
  if (currentRevision > limits.restoredRevisionMax) {
    throw new UsageError(
      `${path} was restored with revision ${currentRevision}, which exceeds the maximum of ${limits.restoredRevisionMax}`,
      "Restore again with a smaller --bump-revision.",
    );
  }
  const { digest, orphans, lastWriteRevision } = await digestOf(checked);
  for (const orphan of orphans) log.warn(orphanWarning(orphan));
  const { identity, members } = clusterOf(restored, digest);
  const reader = await BackupReader.ofDatabase(database);
  // etcdutl changes the log index and perhaps the revision, but not the keys.
  const { lastOrigin, meta } = reader;
  const parent = lastOrigin && lastWriteRevision <= lastOrigin.revision ? lastOrigin : undefined;
  // A backup of etcd that was restored without --bump-revision is a move to MetaStore, whose clients resume their watches, unless a
  // member on this host has already gone further. Anything else is a recovery. A bump marks all revisions as compacted.
  const revisionSeen = highestRevisionOf(await findStoppedMembers(fs, path));
  const isMove =
    parent === undefined && meta.compactRevision < currentRevision && revisionSeen <= currentRevision;
  const revisionKnown = isMove ? 0 : Math.max(parent?.revision ?? 1, revisionSeen);
  const plan: NewMember = { identity, ...initialStateOf(reader, members, { revisionKnown, parent }) };
  const populate = async (paths: MemberPaths): Promise<void> => {
    await writeSnapshot(fs, paths, plan, reader);
    await writeLog(fs, paths, plan);
    // Check again, because MetaStore's lock does not stop etcd from starting on the directory.
    await readUnusedLog(fs, path, wal);
  };
  await directory.initialize(identity, engine, populate, dataFormatOf(plan.meta.clusterVersion));
}

/**
 * Derives new cluster and member ids for a data directory imported from etcdutl, using a hash of the restored
 * data. etcdutl's own ids depend only on the flags. With those ids, members restored from different backups
 * could join the same cluster.
 */
function clusterOf(
  { clusterId, memberId, members }: RestoredLog,
  digest: string,
): ReturnType<typeof newClusterOf> {
  const self = members.find(({ id }) => id === memberId)!;
  return newClusterOf({ self, members, token: `etcdutl-${clusterId.toString(16)}-${digest}` });
}

/**
 * Validates the database that etcdutl restored from a backup, and returns a hash of its decoded contents. The
 * file itself is not hashed, because its bytes differ between members restored from the same backup.
 */
async function digestOf(
  reader: BackupReader,
): Promise<{ digest: string; orphans: BackupReport["orphans"]; lastWriteRevision: number }> {
  const digest = createDigest();
  const meta = { ...reader.meta, members: [], removed: [] };
  digest.update(encodeStateChunk({ meta, leases: [], records: [] }));
  let lastWriteRevision = 0;
  const chunks = reader.chunks(({ modRevision }) => {
    lastWriteRevision = modRevision;
  });
  const { orphans } = await readToEnd(chunks, (chunk) => digest.update(chunk));
  return { digest: Buffer.from(digest.finish()).toString("hex"), orphans, lastWriteRevision };
}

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
async function readUnusedLog(fs: Fs, path: string, wal = etcdPathsIn(path).wal): Promise<RestoredLog> {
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
async function etcdLogDirectory(fs: Fs, path: string, walDir: string | undefined): Promise<string> {
  return walDir !== undefined && (await logFilesIn(fs, walDir)).length > 0 ? walDir : etcdPathsIn(path).wal;
}

/**
 * Adds the suffix ".etcd" to each of etcd's files in --wal-dir, so that MetaStore can use the directory for
 * its own WAL.
 */
async function setEtcdLogAside(fs: Fs, walDir: string): Promise<void> {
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
