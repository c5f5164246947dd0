/**
 * Implements `metastore snapshot restore`, which creates the data directory for one member of a new cluster
 * from a backup.
 */

import { join } from "node:path";
import type { AlarmMember, Member } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { SystemClock } from "../../lib/clock.ts";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { errorCode, type Fs } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import { silentLogger } from "../../lib/logger.ts";
import { termFloorAt, timelineReason } from "../../lib/timeline.ts";
import type { Origin } from "../backup-format/index.ts";
import { type MemberAddress, newClusterOf } from "../bootstrap/index.ts";
import {
  availableMemory,
  type ConfigInput,
  dataDirOf,
  FlagValues,
  flags,
  type InitialMember,
  type InitialMembers,
  initialMembersOf,
  largerHeapBytes,
  type StorageLimits,
  storageLimitsOf,
  withResolvedHosts,
} from "../config/index.ts";
import { FIRST_REVISION } from "../mvcc/index.ts";
import { emptyConfState, type SnapshotMetadata } from "../raft/index.ts";
import {
  assertClusterVersionKnown,
  decodeStateChunk,
  encodeStateChunk,
  type StateMeta,
} from "../state/index.ts";
import {
  createWal,
  DataDir,
  dataFormatOf,
  type EngineKind,
  FileSnapshotStore,
  type MemberIdentity,
  type MemberPaths,
  openWal,
  pathsIn,
} from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import type { OrphanedKey } from "./chunk-stats.ts";
import { findStoppedMembers, highestRevisionOf, newerMemberWarnings } from "./newer-data.ts";
import { BackupReader, type BackupReport, orphanWarning } from "./reader.ts";
import { changeFileUnpacker, rememberExcluded } from "./restored-history.ts";
import { type RestoredReach, restoredReachOf } from "./restored-reach.ts";

/** Where a restore creates a member, and with which settings. */
export interface RestoreDestination {
  readonly fs: Fs;
  /** The data directory to restore into. It must not contain a member. */
  readonly dataDir: string;
  /** The `serve` flags and the environment, which define the members of the new cluster. */
  readonly input: ConfigInput;
}

export interface RestoreOptions extends RestoreDestination {
  /**
   * The backup file to restore. It is read twice: first to verify its SHA-256, and then to validate its
   * records and write them to the data directory.
   */
  readonly backup: BackupFile;
  /**
   * The least amount by which the revision jumps ahead (--bump-revision). The cluster derives its first revision from the clock when
   * it starts, and compacts all earlier ones. 0 keeps the revisions instead.
   */
  readonly bumpRevision?: number | undefined;
  /** The highest revision that the old cluster is known to have used, if that is beyond the backup. */
  readonly revisionKnown?: number | undefined;
  /**
   * If true, the restore accepts a backup file whose SHA-256 checksum is missing or wrong. The file's
   * structure is still validated.
   */
  readonly skipsHashCheck: boolean;
}

/** Describes the member whose data directory was created from a backup, and its new cluster. */
export interface RestoredMember extends MemberIdentity {
  readonly engine: EngineKind;
  readonly self: InitialMember;
  /** All members of the new cluster as the flags list them, including this one. */
  readonly members: readonly InitialMember[];
  /** The revision in the data directory. */
  readonly revision: number;
  readonly compactRevision: number;
  /** Whether the revision jumps ahead when the cluster starts. */
  readonly isJumpPending: boolean;
  /** How far back undo reaches. Undefined if no earlier change can be undone. */
  readonly undoReach: RestoredReach | undefined;
  /** Alarms that were active in the backup. The restore clears them. */
  readonly clearedAlarms: readonly AlarmMember[];
  readonly backup: BackupReport;
  /**
   * The config file that was passed to `snapshot restore`, if any: its path, and the data directory that
   * `metastore serve` would use with it.
   */
  readonly configFile: { readonly path: string; readonly dataDir: string } | undefined;
  /** Warnings about the flags, the environment, the backup, and stopped members on this host that have newer data. */
  readonly warnings: readonly string[];
}

/**
 * Size of the single WAL segment that a restore creates. It is small because it holds only a snapshot record
 * and the Raft hard state.
 */
const SEGMENT_BYTES = 65_536;

/**
 * Creates the data directory for one member of a new cluster from a backup. Keys, leases and history are preserved.
 * etcd's API reads earlier revisions only with --bump-revision 0. The timeline, the members and ids are new, and alarms
 * are cleared.
 *
 * The backup's SHA-256 and metadata are checked before anything is created, and its records as they are
 * written. The directory becomes usable in one final, atomic rename. After a failure, the restore tries to
 * remove the files that it wrote.
 *
 * @throws UsageError if the flags or the directory are unsuitable, if the backup needs a newer MetaStore, or
 *   if the backup file changes during the restore.
 * @throws StorageFailure if the backup is corrupt or the disk fails.
 */
export async function restoreSnapshot(options: RestoreOptions): Promise<RestoredMember> {
  const { fs, dataDir, skipsHashCheck } = options;
  // Validate the flags before reading a potentially large file.
  const named = await membersToRestore(options);
  const values = new FlagValues(options.input);
  const configFile = configFileOf(values, named.self.name);
  const memory = options.input.memory ?? availableMemory();
  // The member will choose its own heap limit.
  const storage = storageLimitsOf(values, {
    ...memory,
    heapBytes: largerHeapBytes(memory) ?? memory.heapBytes,
  });
  const reader = await BackupReader.open(options.backup, skipsHashCheck);
  const stopped = await findStoppedMembers(fs, dataDir, configFile?.dataDir);
  const revisionKnown = Math.max(options.revisionKnown ?? 0, highestRevisionOf(stopped));
  const plan = planOf(reader, values, named, { ...options, revisionKnown });
  const backup = await makeDirectory(fs, dataDir, plan, reader);
  return {
    ...plan.identity,
    engine: plan.engine,
    self: plan.self,
    members: plan.members,
    revision: plan.meta.currentRevision,
    compactRevision: plan.meta.compactRevision,
    isJumpPending: options.bumpRevision !== 0,
    undoReach: await restoredReachOf(
      fs,
      pathsIn(join(dataDir, "member")),
      reader,
      options.bumpRevision === 0,
    ),
    clearedAlarms: backup.alarms,
    backup,
    configFile,
    warnings: [
      ...values.warnings,
      ...backup.orphans.map(orphanWarning),
      ...quotaWarnings(backup.storeBytes, plan.engine, storage),
      ...newerMemberWarnings(stopped, backup),
    ],
  };
}

/** Returns the members of the cluster that a restore would create. Throws UsageError if the flags or the directory are unsuitable. */
export async function membersToRestore({ fs, dataDir, input }: RestoreDestination): Promise<InitialMembers> {
  await assertUnusedDirectory(fs, dataDir);
  const values = new FlagValues(input);
  const named = await withResolvedHosts(initialMembersOf(values));
  if (named.mismatch !== undefined) throw named.mismatch.error;
  return named;
}

/**
 * Returns a warning if the member in `dataDir` has another storage engine than a restore with these settings would give it.
 * @throws StorageFailure if the member's metadata cannot be read.
 */
export async function otherEngineWarning({
  fs,
  dataDir,
  input,
}: RestoreDestination): Promise<string | undefined> {
  const found = (await DataDir.describe(fs, dataDir))?.engine;
  const wanted = new FlagValues(input).get(flags.engine);
  if (found === undefined || found === wanted) return undefined;
  return (
    `${dataDir} was created with --storage ${found}, but this restore is for --storage ${wanted}. A member with --storage ${wanted} ` +
    `does not start on it. To change the engine, move the directory aside and restore again. To keep it, pass --storage ${found}.`
  );
}

function quotaWarnings(
  storeBytes: number,
  engine: EngineKind,
  { memory, quotaBytes }: StorageLimits,
): string[] {
  if (storeBytes <= quotaBytes) return [];
  const advice =
    engine === "memory" && storeBytes > memory.storeBytes ? ` ${memory.adviceFor(storeBytes)}` : "";
  return [
    `the restored data (${storeBytes} bytes, history included) exceeds the storage quota of ${quotaBytes} bytes, so the ` +
      `member may reject writes with NOSPACE. Start it with a larger --quota-backend-bytes.${advice}`,
  ];
}

function configFileOf(values: FlagValues, name: string): RestoredMember["configFile"] {
  if (!values.isSet(flags.configFile)) return undefined;
  return { path: values.get(flags.configFile), dataDir: dataDirOf(values, name) };
}

/** The identity of a restored member and the metadata of its first snapshot. */
export interface NewMember {
  readonly identity: MemberIdentity;
  readonly metadata: SnapshotMetadata;
  readonly meta: StateMeta;
}

interface RestorePlan extends NewMember {
  readonly self: InitialMember;
  readonly members: readonly InitialMember[];
  /**
   * The storage engine chosen with --storage for the restore. The server must later be started with the same
   * engine.
   */
  readonly engine: EngineKind;
}

/**
 * Computes the cluster id, member ids and initial state of a cluster restored from a backup. The ids are
 * derived from the backup's SHA-256, the restored revision and the flags. Members therefore compute the same
 * ids only if they are restored from the same backup with matching flags.
 */
function planOf(
  { header, meta, sha256, history }: BackupReader,
  values: FlagValues,
  named: InitialMembers,
  { bumpRevision, revisionKnown }: RestoreOptions,
): RestorePlan {
  assertClusterVersionKnown(meta.clusterVersion);
  const currentRevision = meta.currentRevision + (bumpRevision ?? 0);
  const ownToken = ["restored", sha256.toString("hex"), currentRevision];
  const givenToken = values.isSet(flags.initialClusterToken) ? [named.token] : [];
  const { identity, members } = newClusterOf({ ...named, token: [...ownToken, ...givenToken].join("-") });
  if (currentRevision > limits.restoredRevisionMax) {
    throw new UsageError(
      `the restore results in revision ${currentRevision}, which exceeds the maximum of ` +
        `${limits.restoredRevisionMax}`,
      "Omit --bump-revision. The cluster then chooses a revision above all that clients have seen.",
    );
  }
  return {
    engine: values.get(flags.engine),
    identity,
    self: named.self,
    members: named.members,
    ...initialStateOf({ header, meta, history }, members, {
      bumpRevision,
      revisionKnown: bumpRevision === 0 ? 0 : Math.max(meta.currentRevision, revisionKnown ?? 0),
    }),
  };
}

/** How the timeline of a restored cluster begins. */
interface TimelineStart {
  readonly bumpRevision?: number | undefined;
  /** The timeline begins above this revision and the clock's. With 0, it keeps the revisions. */
  readonly revisionKnown: number;
  /** The timelines and the revision that the data comes from. Default: those of the backup. */
  readonly parent?: Pick<Origin, "timelines" | "revision"> | undefined;
}

/**
 * Returns the initial state for a cluster that is restored from a backup: the backup's metadata, with
 * `members` as the membership, without alarms, and with a pending timeline.
 */
export function initialStateOf(
  { header: { clusterId, metadata }, meta, history }: Pick<BackupReader, "header" | "meta" | "history">,
  members: readonly MemberAddress[],
  { bumpRevision, revisionKnown, parent }: TimelineStart,
): Omit<NewMember, "identity"> {
  const currentRevision = meta.currentRevision + (bumpRevision ?? 0);
  const records = [...(parent?.timelines ?? meta.timeline?.records ?? [])];
  // A backup from before timelines has no records either, but etcd's has no cluster ID.
  const pending = {
    reason: records.length > 0 || clusterId !== 0n ? timelineReason.restore : timelineReason.import,
    forkRevision: parent?.revision ?? meta.currentRevision,
    revisionKnown,
    ...(history && { hasHistory: true }),
  };
  return {
    metadata: { ...metadata, confState: { ...emptyConfState, voters: members.map(({ id }) => id) } },
    meta: {
      ...meta,
      currentRevision,
      compactRevision: bumpRevision ? currentRevision : meta.compactRevision,
      // The change log saves the changes that the bump compacts.
      ...(history && bumpRevision ? { intactRevision: Math.max(FIRST_REVISION, meta.compactRevision) } : {}),
      timeline: { records, pending, fingerprint: "" },
      alarms: [],
      members: members.map(memberOf),
      removed: [],
      pendingVoters: [],
    },
  };
}

function memberOf({ id, peerUrls }: MemberAddress): Member {
  return { id, peerUrls: [...peerUrls], name: "", clientUrls: [], isLearner: false };
}

async function makeDirectory(
  fs: Fs,
  path: string,
  plan: RestorePlan,
  reader: BackupReader,
): Promise<BackupReport> {
  const existed = (await fs.stat(path)) !== undefined;
  let directory: DataDir | undefined;
  try {
    directory = await DataDir.open(fs, path, "restore");
    // Check again while holding the lock, because another restore may have finished in the meantime.
    await assertUnusedDirectory(fs, path);
    let backup: BackupReport | undefined;
    const populate = async (paths: MemberPaths): Promise<void> => {
      backup = await writeSnapshot(fs, paths, plan, reader);
      await writeLog(fs, paths, plan);
    };
    const format = dataFormatOf(plan.meta.clusterVersion);
    await directory.initialize(plan.identity, plan.engine, populate, format);
    await directory.close();
    assert(
      backup !== undefined,
      "internal error: the restore initialized the data directory without reading the backup",
    );
    return backup;
  } catch (error) {
    await cleanUp(fs, directory, existed);
    throw asRestoreFailure(path, error);
  }
}

/**
 * Validates the leases and records of a backup and writes them as the first snapshot of a restored member, next to its history.
 * Keys whose lease is missing from the backup are detached from that lease.
 */
export async function writeSnapshot(
  fs: Fs,
  paths: MemberPaths,
  { identity, metadata, meta }: NewMember,
  reader: BackupReader,
): Promise<BackupReport> {
  let backup: BackupReport | undefined;
  async function* restored(): AsyncGenerator<Uint8Array> {
    yield encodeStateChunk({ meta, leases: [], records: [] });
    backup = yield* reader.chunks(undefined, changeFileUnpacker(fs, paths));
  }
  if (reader.history !== undefined) await rememberExcluded(fs, paths, reader.history.excluded);
  const store = new FileSnapshotStore({ fs, directory: paths.snapshots, ...identity });
  await store.write(metadata, restored());
  assert(
    backup !== undefined,
    "internal error: the restore wrote its snapshot file without reading the whole backup",
  );
  // Only the end of the history shows which keys still refer to a missing lease. Such keys are rare.
  if (backup.orphans.length > 0) await store.write(metadata, withoutLeases(store, metadata, backup.orphans));
  return backup;
}

/** Yields the chunks of a stored snapshot, with the keys in `orphans` detached from their missing leases. */
async function* withoutLeases(
  store: FileSnapshotStore,
  metadata: SnapshotMetadata,
  orphans: readonly OrphanedKey[],
): AsyncGenerator<Uint8Array> {
  const revisionOf = ({ modRevision, sub }: OrphanedKey): string => `${modRevision}/${sub}`;
  const revisions = new Set(orphans.map(revisionOf));
  for await (const bytes of (await store.open(metadata)).chunks) {
    const chunk = decodeStateChunk(bytes);
    const records = chunk.records.map((record) =>
      revisions.has(revisionOf(record)) ? { ...record, lease: 0n } : record,
    );
    yield encodeStateChunk({ ...chunk, records });
  }
}

/** Creates the WAL of a restored member. It has no entries and starts right after the restored snapshot. */
export async function writeLog(fs: Fs, { wal: directory }: MemberPaths, plan: NewMember): Promise<void> {
  let failure: StorageFailure | undefined;
  const options = {
    fs,
    clock: new SystemClock(),
    log: silentLogger,
    directory,
    ...plan.identity,
    segmentBytes: SEGMENT_BYTES,
    onFailure: (error: StorageFailure) => {
      failure = error;
    },
  };
  await createWal(options);
  const { wal } = await openWal(options);
  const { metadata } = plan;
  try {
    await wal.appendSnapshotRecord(metadata);
    // Members that are restored at different times start in different terms. Raft continues with the highest.
    const term = Math.max(metadata.term, termFloorAt(options.clock.wallMs()));
    const hardState = { term, vote: 0n, commit: metadata.index };
    wal.append({ hardState, entries: [], isCommitAwaited: true }, () => {});
  } finally {
    await wal.close();
  }
  if (failure !== undefined) throw failure;
}

/** Accepts every directory in which `serve` would create a member. Other entries, such as `lost+found`, are left alone. */
async function assertUnusedDirectory(fs: Fs, path: string): Promise<void> {
  // `holdsMember` reports it if the path is not accessible.
  const isDirectory = ((await fs.stat(path).catch(() => undefined))?.kind ?? "directory") === "directory";
  if (isDirectory && !(await DataDir.holdsMember(fs, path))) return;
  const reason = isDirectory ? `${join(path, "member")} contains a member's data` : "it is not a directory";
  throw new UsageError(
    `data-dir ${JSON.stringify(path)} not empty or could not be read: ${reason}`,
    "Move it aside, or set --data-dir to another directory.",
  );
}

/**
 * Removes the files of a failed restore. Cleanup errors are ignored so that they do not hide the original
 * error. This is safe because a server never starts from a partly restored directory.
 */
async function cleanUp(fs: Fs, directory: DataDir | undefined, existed: boolean): Promise<void> {
  // If the lock was never acquired, the directory may belong to another process.
  if (directory === undefined) return;
  const { path } = directory;
  await directory.discard().catch(() => undefined);
  // Another process may have put files into the directory in the meantime.
  const isOurs = !existed && (await DataDir.isEmpty(fs, path).catch(() => false));
  if (isOurs) await fs.removeTree(path).catch(() => undefined);
  await directory.close().catch(() => undefined);
}

function asRestoreFailure(path: string, error: unknown): unknown {
  const isSystemError = error instanceof StorageFailure && errorCode(error.cause) !== undefined;
  if (!isSystemError) return error;
  return new StorageFailure(
    `cannot restore into ${path}: ${error.message}`,
    "Check the free space, health and permissions of that file system, then restore again.",
    { cause: error },
  );
}
