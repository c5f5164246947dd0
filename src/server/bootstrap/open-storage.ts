/**
 * Opens and locks a data directory, and recovers the state machine up to the start of the log. The node
 * replays the log afterwards.
 */

import { join } from "node:path";
import { type ChangeLogSettings, readKeptLimits } from "../../history/change-files/index.ts";
import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { errorCode, isResourceShortage, StorageFailure, UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics/metrics.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { finishMigration } from "../../migrations/member/index.ts";
import { ChangeLog } from "../change-log/index.ts";
import {
  assertLoadable,
  type DurableState,
  isPristineRaftState,
  type StoreCapacity,
  snapshotSizeCheck,
} from "../node/index.ts";
import type { SnapshotMetadata } from "../raft/index.ts";
import { decodeStateChunk, type StateMachine, type StateMeta } from "../state/index.ts";
import {
  createWal,
  DataDir,
  DiskActivity,
  dataDirFormats,
  dataFormatOf,
  type EngineKind,
  FileSnapshotStore,
  type InspectedWal,
  inspectWal,
  type MemberIdentity,
  type MemberPaths,
  type OpenedWal,
  pathsIn,
  recoveryHint,
  WalDir,
  type WalOptions,
} from "../storage/index.ts";
import { adoptRestoredFiles } from "./adopt-restored-files.ts";

/**
 * Interval between checks that this process still holds the lock on its data directory. If another host takes
 * over a directory on shared storage, both hosts may write to it until the next check.
 */
const LOCK_CHECK_MS = 1_000;

/**
 * A member's state machine, together with the storage engine (memory or RocksDB) that holds its key-value
 * records.
 */
export interface MemberState {
  readonly state: StateMachine;
  /** Saves the state machine's changes to RocksDB. Undefined with the memory engine. */
  readonly durable: DurableState | undefined;
  /**
   * Closes the storage engine. Call this after the Raft node has stopped. If `isKept` is false, changes
   * applied since the last sync to disk are discarded.
   */
  close(isKept?: boolean): Promise<void>;
}

/**
 * A member's open and locked data directory. `state` is the state machine, recovered from a snapshot or from
 * the database on disk.
 */
export interface MemberStorage extends Omit<MemberState, "close"> {
  readonly identity: MemberIdentity;
  readonly opened: OpenedWal;
  readonly snapshots: FileSnapshotStore;
  readonly paths: MemberPaths;
  readonly diskActivity: DiskActivity;
  readonly changeLog: ChangeLog;
  /**
   * True if the data directory had no snapshot and had never seen an election when it was opened. Such a
   * directory can be deleted without losing data.
   */
  readonly isPristine: boolean;
  /**
   * Records the cluster version in the data directory, so that older MetaStore releases that lack this
   * version refuse to open the directory. Throws StorageFailure if the write fails.
   */
  markVersion(clusterVersion: number): Promise<void>;
  /** Marks the data directory so that its contents are deleted when the member's storage is closed. */
  discardOnClose(): void;
  /**
   * Closes the storage engine and the WAL, and unlocks the data directory. If `isStateKept` is false, state
   * machine changes since the last sync to disk are discarded.
   */
  close(isStateKept?: boolean): Promise<void>;
}

/** What a start has read from the data directory before it changes anything. */
export interface InspectedMember extends Pick<MemberStorage, "identity" | "paths" | "isPristine"> {
  readonly opened: Pick<OpenedWal, "hardState" | "entries" | "snapshotRecord">;
  /** The state at the start of the log's replay. With RocksDB it has the metadata, but no readable keys. */
  readonly state: StateMachine;
}

/** The checks that a start must pass before it changes the data directory. */
export interface StartChecks {
  /** Returns the metadata of the RocksDB database in `path`, or undefined if there is none. Changes nothing. */
  readonly readDatabase: (path: string) => Promise<Omit<MemberState, "close"> | undefined>;
  readonly emptyState: () => StateMachine;
  /** Throws if the member must not start. */
  readonly assertStartable: (found: InspectedMember) => Promise<void>;
  /** Converts the files of a release that had no timelines, after the same checks. Returns false if there are none. */
  readonly migrate: (directory: DataDir, found: InspectedWal) => Promise<boolean>;
}

export interface MemberStorageOptions {
  readonly fs: Fs;
  readonly path: string;
  /** The separate directory for the write-ahead log (--wal-dir), if there is one. */
  readonly walDir?: string | undefined;
  /**
   * Returns the cluster and member ids for a new data directory. It is not called on a restart, which uses
   * the stored ids regardless of the flags, as in etcd.
   */
  readonly identify: () => Promise<MemberIdentity>;
  /** The storage engine that the data directory must use. If undefined, either engine is accepted. */
  readonly engine: EngineKind | undefined;
  /**
   * Creates the state machine on the given storage engine. RocksDB keeps its files in the directory `path`,
   * and its operations are recorded in `activity`.
   */
  readonly openState: (path: string, engine: EngineKind, activity: DiskActivity) => Promise<MemberState>;
  /** May be omitted only for a simulated database, which opening does not damage. */
  readonly checks?: StartChecks;
  readonly clock: Clock;
  readonly log: Logger;
  /** Size of one WAL segment file, in bytes. */
  readonly segmentBytes: number;
  /** Limits the size of a snapshot that is loaded into the memory engine. Unlimited if omitted. */
  readonly capacity?: StoreCapacity;
  /** If omitted, compactions save no changes. */
  readonly changeLog?: ChangeLogSettings;
  readonly metrics?: Metrics;
  readonly onFailure: (failure: StorageFailure) => void;
}

/**
 * Opens the data directory, initializing it if it is new, loads the latest snapshot and reads the log entries
 * after it. An existing member's files stay unchanged until all checks have passed. The directory is unlocked again on
 * failure.
 *
 * @throws UsageError, StorageFailure, or the error of `identify`, which is called before anything is created.
 */
export async function openMemberStorage(given: MemberStorageOptions): Promise<MemberStorage> {
  const diskActivity = new DiskActivity();
  const options = { ...given, fs: diskActivity.watchFs(given.fs) };
  const { fs, identify, clock, log } = options;
  const holdsMember = await DataDir.holdsMember(fs, options.path);
  if (!holdsMember) await WalDir.assertUnused(fs, pathsIn(join(options.path, "member")), options.walDir);
  const fresh = holdsMember ? undefined : await identify();
  const directory = await DataDir.open(fs, options.path);
  const resources = new OpenResources();
  let isStateKept = true;
  let isDiscarded = false;
  let walDir: WalDir | undefined;
  resources.add(() => directory.close());
  resources.add(async () => await walDir?.close());
  resources.add(async () => {
    if (isDiscarded) await clearDirectory(directory, walDir, log);
  });
  const close = (isKept = true): Promise<void> => {
    isStateKept &&= isKept;
    return resources.close();
  };
  try {
    const identity = directory.identity ?? (await initialize(directory, options, fresh));
    const engine = directory.engine ?? "memory";
    assertEngine(engine, options);
    const { paths } = directory;
    const snapshots = new FileSnapshotStore({ fs, directory: paths.snapshots, ...identity });
    const inspect = () => inspectWal(walOptions(directory, options, paths.wal, identity, walDir));
    const configured = options.changeLog ?? { retentionMs: 0, sizeBytesMax: undefined, excluded: [] };
    const { settings, save: saveLimits } = await readKeptLimits(fs, paths.changeLogLimits, configured, log);
    const openState = async (found: InspectedWal): Promise<MemberState & { changeLog: ChangeLog }> => {
      const member = await options.openState(paths.database, engine, diskActivity);
      resources.add(() => member.close(isStateKept));
      // The change log is not watched, because a member can work without it.
      const changeLog = new ChangeLog(member.state, { settings, paths, fs: given.fs, clock, log });
      resources.add(() => changeLog.close());
      await recover(member.state, member.durable, snapshots, found, options);
      return { ...member, changeLog };
    };

    // Read and check everything. Only a migration changes the directory, and it makes the checks first.
    if (await WalDir.isInUse(fs, paths)) walDir = await WalDir.open(fs, paths, options.walDir, log);
    const finish = () => finishMigration(fs, directory.member, walDir?.path ?? paths.wal);
    await finish();
    let found = await inspect();
    if (await options.checks?.migrate(directory, found)) found = await finish().then(inspect);
    const term = Math.max(found.hardState.term, found.entries.at(-1)?.term ?? 0);
    const isPristine = isPristineRaftState(found.snapshotRecord !== undefined, term);
    const inMemory = engine === "memory" ? await openState(found) : undefined;
    await options.checks?.assertStartable({
      identity,
      paths,
      isPristine,
      opened: found,
      state: inMemory?.state ?? (await inspectDatabase(options.checks, paths.database, snapshots, found)),
    });

    // Prepare the directory for writing. From here on, only an I/O error or an unusable new --wal-dir fails the start.
    await directory.raiseFormat(dataDirFormats.first);
    if (walDir === undefined) {
      walDir = await WalDir.open(fs, paths, options.walDir, log);
      if (walDir !== undefined) found = await inspect();
    }
    await directory.tidy(log);
    await saveLimits();
    const opened = await found.open();
    // Capture only `wal`. A closure over `opened` would keep all recovered entries in memory.
    const { wal } = opened;
    resources.add(() => wal.close());
    const { state, durable, changeLog } = inMemory ?? (await openState(found));
    await adoptRestoredFiles(changeLog, paths);
    await walDir?.beginWriting();
    await removeObsoleteSnapshots(snapshots, opened, log);
    const check = clock.every(LOCK_CHECK_MS, () => void wal.checkHeld());
    resources.add(async () => check.cancel());
    return {
      identity,
      opened,
      snapshots,
      paths,
      diskActivity,
      changeLog,
      state,
      durable,
      close,
      isPristine,
      markVersion: (clusterVersion) => directory.raiseFormat(dataFormatOf(clusterVersion)),
      discardOnClose: () => {
        isDiscarded = true;
      },
    };
  } catch (error) {
    // Report the original error, even if closing fails too.
    await close().catch(() => undefined);
    throw error;
  }
}

/**
 * Checks that `recover` will succeed on the RocksDB database in `path`, and returns the metadata that it will
 * produce. Changes nothing, whereas opening the database for writing deletes all tables that its MANIFEST omits.
 */
async function inspectDatabase(
  { readDatabase, emptyState }: StartChecks,
  path: string,
  snapshots: FileSnapshotStore,
  found: InspectedWal,
): Promise<StateMachine> {
  const { state, durable } = (await readDatabase(path)) ?? { state: emptyState(), durable: undefined };
  assertNotAhead(state, found);
  const snapshot = found.snapshotRecord;
  if (snapshot === undefined || snapshot.index <= state.appliedIndex) {
    durable?.assertConsistent();
    return state;
  }
  // With this engine, only a snapshot from a restore or from the leader has a file, until the database holds it.
  const { chunks } = await snapshots.open(snapshot).catch((error: Error) => {
    if (errorCode(error.cause) !== "ENOENT") throw error;
    throw new StorageFailure(
      `the database in ${path} is incomplete: it ends at log index ${state.appliedIndex}, but the log continues from index ${snapshot.index}`,
      `The database's files are missing or outdated, or its MANIFEST is cut short. After a restore or a snapshot transfer, the file in member/snap may be missing instead. Nothing was changed, so put the complete files back if you have them. ${recoveryHint()}`,
      { cause: error },
    );
  });
  let meta: StateMeta | undefined;
  // Reading to the end verifies the file's checksums.
  for await (const chunk of chunks) meta ??= decodeStateChunk(chunk).meta;
  assert(meta !== undefined, "a snapshot must contain the metadata of the state machine");
  const restored = emptyState();
  restored.recover(snapshot, meta, [], []);
  return restored;
}

/**
 * Removes obsolete snapshot files. If that fails for lack of disk space or file descriptors, the files are
 * left until the next snapshot is taken.
 */
async function removeObsoleteSnapshots(
  snapshots: FileSnapshotStore,
  { snapshotRecord }: OpenedWal,
  log: Logger,
): Promise<void> {
  try {
    await snapshots.removeOthers(snapshotRecord);
  } catch (error) {
    if (!isResourceShortage(error)) throw error;
    log.warn("could not remove old snapshots; they will be removed after the next snapshot", {
      reason: String(error),
    });
  }
}

/**
 * Collects the resources opened during startup, such as the WAL and the storage engine, so that they can be
 * closed together.
 */
class OpenResources {
  readonly #closers: (() => Promise<void>)[] = [];

  add(close: () => Promise<void>): void {
    this.#closers.push(close);
  }

  /** Closes all resources in reverse order, continuing if one of them fails. */
  async close(): Promise<void> {
    const closer = this.#closers.pop();
    if (closer === undefined) return;
    try {
      await closer();
    } finally {
      await this.close();
    }
  }
}

/**
 * Deletes the contents of a data directory that is being discarded. A failure is only logged, so that it does
 * not hide an earlier startup error.
 */
async function clearDirectory(directory: DataDir, walDir: WalDir | undefined, log: Logger): Promise<void> {
  await directory
    .empty()
    .then(() => (directory.identity === undefined ? walDir?.empty() : undefined))
    .catch((error: Error) => log.warn("could not clear the data directory after a failed start", { error }));
}

/**
 * Initializes a new data directory and creates its empty WAL. If the caller passes no cluster and member ids,
 * they are obtained from the `identify` callback.
 */
async function initialize(
  directory: DataDir,
  options: MemberStorageOptions,
  fresh: MemberIdentity | undefined,
): Promise<MemberIdentity> {
  const identity = fresh ?? (await options.identify());
  await directory.initialize(identity, options.engine ?? "memory", (paths) =>
    createWal(walOptions(directory, options, paths.wal, identity)),
  );
  return identity;
}

function walOptions(
  directory: DataDir,
  { fs, clock, log, segmentBytes, metrics, onFailure }: MemberStorageOptions,
  path: string,
  identity: MemberIdentity,
  walDir?: WalDir,
): WalOptions {
  return {
    fs,
    clock,
    log,
    segmentBytes,
    metrics,
    onFailure,
    ...identity,
    directory: walDir?.path ?? path,
    assertHeld: () => directory.assertHeld().then(() => walDir?.assertHeld()),
  };
}

/**
 * Brings the state machine up to the point where WAL replay begins. Loads the latest snapshot, unless the
 * storage engine already has a state that is at least as recent.
 */
export async function recover(
  state: StateMachine,
  durable: DurableState | undefined,
  snapshots: FileSnapshotStore,
  opened: Pick<OpenedWal, "entries" | "snapshotRecord">,
  { log, capacity }: Pick<MemberStorageOptions, "log" | "capacity">,
): Promise<void> {
  assertNotAhead(state, opened);
  const snapshot = opened.snapshotRecord;
  if (snapshot !== undefined && snapshot.index > state.appliedIndex) {
    log.info("Recovering from snapshot backend", { index: snapshot.index, appliedIndex: state.appliedIndex });
    await load(state, snapshots, snapshot, durable === undefined ? capacity : undefined);
    await durable?.sync();
  } else {
    durable?.assertConsistent();
  }
}

async function load(
  state: StateMachine,
  snapshots: FileSnapshotStore,
  snapshot: SnapshotMetadata,
  capacity: StoreCapacity | undefined,
): Promise<void> {
  const restore = state.beginRestore(
    capacity && snapshotSizeCheck((sizeBytes) => assertLoadable(sizeBytes, capacity)),
  );
  const { chunks } = await snapshots.open(snapshot);
  for await (const chunk of chunks) await restore.load(chunk);
  await restore.prepare();
  restore.finish(snapshot);
}

function assertEngine(
  found: EngineKind,
  { engine, path }: { readonly engine: EngineKind | undefined; readonly path: string },
): void {
  if (engine === undefined || found === engine) return;
  throw new UsageError(
    `${path} was created with --storage ${found}, but the server was started with --storage ${engine}`,
    `Start with --storage ${found}. To switch engines, run "${commandText("snapshot save", "FILE")}" against the ` +
      `running server, then "${commandText("snapshot restore", "FILE", ["--storage", engine], ["--data-dir", "NEW-DIRECTORY"])}", ` +
      "and start with the new directory.",
  );
}

/**
 * Throws StorageFailure if the database has applied entries beyond the end of the WAL. Entries are always
 * written to the WAL before they are applied, so the WAL must be incomplete or belong to another member.
 */
function assertNotAhead(
  { appliedIndex: index }: StateMachine,
  opened: Pick<OpenedWal, "entries" | "snapshotRecord">,
): void {
  const lastIndex = opened.entries.at(-1)?.index ?? opened.snapshotRecord?.index ?? 0;
  if (index <= lastIndex) return;
  throw new StorageFailure(
    `the database is at log index ${index}, but the log ends at index ${lastIndex}`,
    "Part of the WAL was lost, or the WAL and the database belong to different members. Remove this member from the cluster and add it again, so that it receives the data from its peers. Alternatively, restore a backup.",
  );
}
