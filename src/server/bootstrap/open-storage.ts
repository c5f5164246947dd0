/**
 * Opens and locks a data directory, and recovers the state machine up to the start of the log. The node
 * replays the log afterwards.
 */

import type { Clock } from "../../lib/clock.ts";
import { isResourceShortage, StorageFailure, UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import {
  assertLoadable,
  type DurableState,
  isPristineRaftState,
  type StoreCapacity,
  snapshotSizeCheck,
} from "../node/index.ts";
import type { SnapshotMetadata } from "../raft/index.ts";
import { clusterVersionBaseline, type StateMachine } from "../state/index.ts";
import {
  createWal,
  DataDir,
  dataDirFormats,
  type EngineKind,
  FileSnapshotStore,
  type MemberIdentity,
  type MemberPaths,
  type OpenedWal,
  openWal,
  type WalOptions,
  type WalSync,
} from "../storage/index.ts";

/**
 * Interval between checks that this process still holds the directory lock. It bounds how long two hosts can
 * write to a shared directory.
 */
const LOCK_CHECK_MS = 1_000;

/** A state machine together with the engine that stores its records. */
export interface MemberState {
  readonly state: StateMachine;
  /**
   * Persists the state if the engine is on disk, and has already recovered it. Undefined for the memory
   * engine.
   */
  readonly durable: DurableState | undefined;
  /**
   * Closes the engine. Call this after the node has stopped. If `isKept` is false, changes applied since the
   * last sync are not persisted.
   */
  close(isKept?: boolean): Promise<void>;
}

/**
 * A member's open and locked data directory. `state` holds what was recovered from the snapshot or the
 * engine.
 */
export interface MemberStorage extends Omit<MemberState, "close"> {
  readonly identity: MemberIdentity;
  readonly opened: OpenedWal;
  readonly snapshots: FileSnapshotStore;
  readonly paths: MemberPaths;
  /**
   * Whether the directory, when opened, had no snapshot and had never seen an election. It can then be
   * discarded safely.
   */
  readonly isPristine: boolean;
  /**
   * Records the cluster version, so that releases that do not support it reject the directory. Throws
   * StorageFailure.
   */
  markVersion(clusterVersion: number): Promise<void>;
  /** Makes close() delete the member's data. */
  discardOnClose(): void;
  /**
   * Closes the engine and the WAL and releases the directory lock. If `isStateKept` is false, changes applied
   * since the last sync are not persisted.
   */
  close(isStateKept?: boolean): Promise<void>;
}

export interface MemberStorageOptions {
  readonly fs: Fs;
  readonly path: string;
  /**
   * Returns the identity for a new data directory. As in etcd, a restart uses the stored identity regardless
   * of the flags.
   */
  readonly identify: () => Promise<MemberIdentity>;
  /** The expected engine. Undefined accepts the engine that the directory was created with. */
  readonly engine: EngineKind | undefined;
  /** Creates the state. `path` is the directory for the files of a disk engine. */
  readonly openState: (path: string, engine: EngineKind) => Promise<MemberState>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Size of a segment of the write-ahead log. */
  readonly segmentBytes: number;
  /** Limits the size of a snapshot that is loaded into the memory engine. Unlimited if omitted. */
  readonly capacity?: StoreCapacity;
  readonly onSync: (sync: WalSync) => void;
  readonly onFailure: (failure: StorageFailure) => void;
}

/**
 * Opens the data directory, initializing it if it is new, loads the latest snapshot and reads the log entries
 * after it. The directory is unlocked again on failure.
 *
 * @throws UsageError, StorageFailure, or the error of `identify`, which is called before anything is created.
 */
export async function openMemberStorage(options: MemberStorageOptions): Promise<MemberStorage> {
  const { fs, identify, clock, log } = options;
  const holdsMember = await DataDir.holdsMember(fs, options.path);
  const fresh = holdsMember ? undefined : await identify();
  const directory = await DataDir.open(fs, options.path, log);
  const resources = new OpenResources();
  let isStateKept = true;
  let isDiscarded = false;
  resources.add(() => directory.close());
  resources.add(async () => {
    if (isDiscarded) await clearDirectory(directory, log);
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
    const opened = await openWal(walOptions(directory, options, paths.wal, identity));
    // Capture only `wal`. A closure over `opened` would keep all recovered entries in memory.
    const { wal } = opened;
    resources.add(() => wal.close());
    const snapshots = new FileSnapshotStore({ fs, directory: paths.snapshots, ...identity });
    // Remove obsolete snapshots first, because recovery may need the disk space.
    await removeObsoleteSnapshots(snapshots, opened, log);
    const { state, durable, close: closeState } = await options.openState(paths.database, engine);
    resources.add(() => closeState(isStateKept));
    await recover(state, durable, snapshots, opened, options);
    const check = clock.every(LOCK_CHECK_MS, () => void wal.checkHeld());
    resources.add(async () => check.cancel());
    const term = Math.max(opened.hardState.term, opened.entries.at(-1)?.term ?? 0);
    return {
      ...{ identity, opened, snapshots, paths, state, durable, close },
      isPristine: isPristineRaftState(opened.snapshotRecord !== undefined, term),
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
 * Removes obsolete snapshot files. If file descriptors run out, they are left for the next snapshot to
 * remove.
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

/** The resources that have been opened so far. */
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
 * Deletes the member's data. A failure is only logged, so that it does not hide the error that aborted the
 * start.
 */
async function clearDirectory(directory: DataDir, log: Logger): Promise<void> {
  await directory
    .empty()
    .catch((error: Error) => log.warn("could not clear the data directory after a failed start", { error }));
}

/**
 * Initializes a new data directory with the identity `fresh`, or with the result of `identify` if `fresh` is
 * undefined.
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
  { fs, clock, log, segmentBytes, onSync, onFailure }: MemberStorageOptions,
  path: string,
  identity: MemberIdentity,
): WalOptions {
  return {
    ...{ fs, clock, log, segmentBytes, onSync, onFailure, ...identity },
    directory: path,
    assertHeld: () => directory.assertHeld(),
  };
}

/**
 * Advances the state to the start of the log, loading the snapshot unless the engine has already reached its
 * index.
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

/** Returns the data directory format that corresponds to a cluster version. */
export function dataFormatOf(clusterVersion: number): number {
  return dataDirFormats.first + clusterVersion - clusterVersionBaseline;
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
    `Start with --storage ${found}. To switch engines, run metastore snapshot save FILE against the ` +
      `running server, then metastore snapshot restore FILE --storage ${engine} --data-dir NEW-DIRECTORY, ` +
      "and start with the new directory.",
  );
}

/**
 * Throws StorageFailure if the engine is ahead of the log. Entries are durable in the log before they are
 * applied, so such a log is incomplete or from another member.
 */
function assertNotAhead(
  { appliedIndex: index }: StateMachine,
  opened: Pick<OpenedWal, "entries" | "snapshotRecord">,
): void {
  const lastIndex = opened.entries.at(-1)?.index ?? opened.snapshotRecord?.index ?? 0;
  if (index <= lastIndex) return;
  throw new StorageFailure(
    `the database is at log index ${index}, but the log ends at index ${lastIndex}`,
    "Part of the log was lost, or the log and the database belong to different members. Remove this member " +
      "and add it again so that it receives the state from its peers, or restore a backup.",
  );
}
