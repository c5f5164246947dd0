import { UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { createDigest } from "../../lib/hash/sha256.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import type { RestoredLog } from "../backup-format/index.ts";
import { dataFormatOf, newClusterOf } from "../bootstrap/index.ts";
import { assertClusterVersionKnown, encodeStateChunk } from "../state/index.ts";
import { DataDir, type EngineKind, etcdPathsIn, type MemberPaths, usedByEtcd } from "../storage/index.ts";
import { BackupFile } from "./backup-file.ts";
import { readUnusedLog } from "./etcdutl-directory.ts";
import { BackupReader, type BackupReport, orphanWarning, readToEnd } from "./reader.ts";
import { beginningOf, type NewMember, writeLog, writeSnapshot } from "./restore.ts";

export interface TakeOverOptions {
  readonly fs: Fs;
  readonly log: Logger;
  readonly path: string;
  readonly engine: EngineKind;
}

/**
 * Makes a member's directory of one that `etcdutl snapshot restore` has made, as a restore of ours would have: with the members
 * that etcdutl was told of, and the revisions as it left them. Throws UsageError for any other directory of etcd's,
 * StorageFailure when its database is damaged or the disk fails; etcd's files are as they were then.
 */
export async function takeOver(options: TakeOverOptions): Promise<void> {
  const { fs, log, path } = options;
  // Before the lock: nothing is put into a directory that is refused.
  const restored = await readUnusedLog(fs, path);
  const directory = await DataDir.open(fs, path, log, "takeOver");
  try {
    // Another process may have done it meanwhile.
    if (directory.identity !== undefined) return;
    log.info("taking over the data directory that etcdutl has restored", { path });
    const database = await BackupFile.open(fs, etcdPathsIn(path).database);
    await convert(options, directory, restored, database).finally(() => database.close());
    log.info("took over the data directory; what etcdutl made is kept as member.etcd*, and may be removed", {
      path,
    });
  } catch (error) {
    // What failed is to be told, not that the draft could not be removed either.
    await directory.discard().catch(() => undefined);
    throw error;
  } finally {
    await directory.close();
  }
}

async function convert(
  { fs, log, path, engine }: TakeOverOptions,
  directory: DataDir,
  restored: RestoredLog,
  database: BackupFile,
): Promise<void> {
  const checked = await BackupReader.ofDatabase(database);
  assertClusterVersionKnown(checked.meta.clusterVersion);
  if (checked.header.metadata.index !== restored.members.length)
    throw usedByEtcd(path, "its database is not where its log ends");
  const { currentRevision } = checked.meta;
  if (currentRevision > limits.restoredRevisionMax) {
    throw new UsageError(
      `${path} was restored with revision ${currentRevision}, beyond ${limits.restoredRevisionMax}`,
      "Restore again with a smaller --bump-revision.",
    );
  }
  const { digest, orphans } = await digestOf(checked);
  for (const orphan of orphans) log.warn(orphanWarning(orphan));
  const { identity, members } = clusterOf(restored, digest);
  const reader = await BackupReader.ofDatabase(database);
  const plan: NewMember = { identity, ...beginningOf(reader, members, 0) };
  const populate = async (paths: MemberPaths): Promise<void> => {
    await writeSnapshot(fs, paths, plan, reader.chunks(undefined, orphans));
    await writeLog(fs, paths, plan);
    // Our lock keeps no etcd out.
    await readUnusedLog(fs, path);
  };
  await directory.initialize(identity, engine, populate, dataFormatOf(plan.meta.clusterVersion));
}

/**
 * Not with etcdutl's ids, which are those that the same flags give to members that begin empty, or from another backup: these
 * must never mix. Its cluster id stands for the members and the token, the digest for the backup.
 */
function clusterOf(
  { clusterId, memberId, members }: RestoredLog,
  digest: string,
): ReturnType<typeof newClusterOf> {
  const self = members.find(({ id }) => id === memberId)!;
  return newClusterOf({ self, members, token: `etcdutl-${clusterId.toString(16)}-${digest}` });
}

/** Of the state, which is checked on the way. The bytes of the file differ from host to host, and its log index is overwritten. */
async function digestOf(reader: BackupReader): Promise<{ digest: string; orphans: BackupReport["orphans"] }> {
  const digest = createDigest();
  const meta = { ...reader.meta, members: [], removed: [] };
  digest.update(encodeStateChunk({ meta, leases: [], records: [] }));
  const { orphans } = await readToEnd(reader.chunks(), (chunk) => digest.update(chunk));
  return { digest: Buffer.from(digest.finish()).toString("hex"), orphans };
}
