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

/** How long a second server on another computer may write beside this one before this one ends. */
const LOCK_CHECK_MS = 1_000;

/** A state without content, and what keeps its records. */
export interface MemberState {
  readonly state: StateMachine;
  /** Where the records are on disk: what was there has been recovered. */
  readonly durable: DurableState | undefined;
  /** After the node has stopped. `isKept` false: what was applied since the last sync is not written down. */
  close(isKept?: boolean): Promise<void>;
}

/** What a member keeps on disk, open and locked; the state holds what the snapshot or the engine held. */
export interface MemberStorage extends Omit<MemberState, "close"> {
  readonly identity: MemberIdentity;
  readonly opened: OpenedWal;
  readonly snapshots: FileSnapshotStore;
  readonly paths: MemberPaths;
  /** What was found, or made: as MemberNode.hasPromisedNothing. */
  readonly hasPromisedNothing: boolean;
  /** From now on builds that do not know this cluster version refuse the directory. Throws StorageFailure. */
  markVersion(clusterVersion: number): Promise<void>;
  /** What it keeps is worth nothing: close() removes it. */
  giveUp(): void;
  /** `isStateKept`: as for MemberState.close. */
  close(isStateKept?: boolean): Promise<void>;
}

export interface MemberStorageOptions {
  readonly fs: Fs;
  readonly path: string;
  /** Who a member without data is. On a restart the identity is the one on disk, whatever the flags say (as in etcd). */
  readonly identify: () => Promise<MemberIdentity>;
  /** Undefined: the one that the directory was made for. */
  readonly engine: EngineKind | undefined;
  /** Makes the state; `path`: where an engine on disk has its files. */
  readonly openState: (path: string, engine: EngineKind) => Promise<MemberState>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Size of a segment of the write-ahead log. */
  readonly segmentBytes: number;
  /** Limits the snapshot that is loaded into the memory engine. Unlimited if left out. */
  readonly capacity?: StoreCapacity;
  readonly onSync: (sync: WalSync) => void;
  readonly onFailure: (failure: StorageFailure) => void;
}

/**
 * Opens the data directory, making it the member's that `identify` names when it is new, loads the newest snapshot
 * into the state and reads the log behind it. Throws what `identify` throws, before anything is made, UsageError or
 * StorageFailure; the directory is unlocked again then.
 */
export async function openMemberStorage(options: MemberStorageOptions): Promise<MemberStorage> {
  const { fs, identify, clock, log } = options;
  const isHeld = await DataDir.holdsMember(fs, options.path);
  const fresh = isHeld ? undefined : await identify();
  const directory = await DataDir.open(fs, options.path, log);
  const parts = new OpenParts();
  let isStateKept = true;
  let isGivenUp = false;
  parts.add(() => directory.close());
  parts.add(async () => {
    if (isGivenUp) await empty(directory, log);
  });
  const close = (isKept = true): Promise<void> => {
    isStateKept &&= isKept;
    return parts.close();
  };
  try {
    const identity = directory.identity ?? (await initialize(directory, options, fresh));
    const engine = directory.engine ?? "memory";
    assertEngine(engine, options);
    const { paths } = directory;
    const opened = await openWal(walOptions(directory, options, paths.wal, identity));
    // Not the whole of it: the entries that were read are in memory as long as somebody knows them.
    const { wal } = opened;
    parts.add(() => wal.close());
    const snapshots = new FileSnapshotStore({ fs, directory: paths.snapshots, ...identity });
    // Before anything needs the space that they take.
    await removeOthers(snapshots, opened, log);
    const { state, durable, close: closeState } = await options.openState(paths.database, engine);
    parts.add(() => closeState(isStateKept));
    await recover(state, durable, snapshots, opened, options);
    const check = clock.every(LOCK_CHECK_MS, () => void wal.checkHeld());
    parts.add(async () => check.cancel());
    const term = Math.max(opened.hardState.term, opened.entries.at(-1)?.term ?? 0);
    return {
      ...{ identity, opened, snapshots, paths, state, durable, close },
      hasPromisedNothing: isPristineRaftState(opened.snapshotRecord !== undefined, term),
      markVersion: (clusterVersion) => directory.raiseFormat(dataFormatOf(clusterVersion)),
      giveUp: () => {
        isGivenUp = true;
      },
    };
  } catch (error) {
    // What was found says more than that something cannot be closed.
    await close().catch(() => undefined);
    throw error;
  }
}

/** What stays for want of a file descriptor goes with the next snapshot. */
async function removeOthers(
  snapshots: FileSnapshotStore,
  { snapshotRecord }: OpenedWal,
  log: Logger,
): Promise<void> {
  try {
    await snapshots.removeOthers(snapshotRecord);
  } catch (error) {
    if (!isResourceShortage(error)) throw error;
    log.warn("older snapshots stay for now", { reason: String(error) });
  }
}

/** What is open so far. */
class OpenParts {
  readonly #closers: (() => Promise<void>)[] = [];

  add(close: () => Promise<void>): void {
    this.#closers.push(close);
  }

  /** The last that was opened first; each of them, even if another one fails to close. */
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

/** Why the directory is given up is to be told, not that something could not be removed. */
async function empty(directory: DataDir, log: Logger): Promise<void> {
  await directory.empty().catch((error: Error) => log.warn("the data directory was not emptied", { error }));
}

/** Makes the directory the member's that `fresh` names, or else `identify`. */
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

/** Brings the state to where the log begins, with what the snapshot holds if the engine has not come so far. */
export async function recover(
  state: StateMachine,
  durable: DurableState | undefined,
  snapshots: FileSnapshotStore,
  opened: Pick<OpenedWal, "entries" | "snapshotRecord">,
  { log, capacity }: Pick<MemberStorageOptions, "log" | "capacity">,
): Promise<void> {
  assertNotAhead(state, opened);
  const mark = opened.snapshotRecord;
  if (mark !== undefined && mark.index > state.appliedIndex) {
    log.info("Recovering from snapshot backend", { index: mark.index, appliedIndex: state.appliedIndex });
    await load(state, snapshots, mark, durable === undefined ? capacity : undefined);
    await durable?.sync();
  } else {
    durable?.assertConsistent();
  }
}

/** The format of a data directory whose cluster is at that version. */
export function dataFormatOf(clusterVersion: number): number {
  return dataDirFormats.first + clusterVersion - clusterVersionBaseline;
}

async function load(
  state: StateMachine,
  snapshots: FileSnapshotStore,
  mark: SnapshotMetadata,
  capacity: StoreCapacity | undefined,
): Promise<void> {
  const restore = state.beginRestore(
    capacity && snapshotSizeCheck((sizeBytes) => assertLoadable(sizeBytes, capacity)),
  );
  const { chunks } = await snapshots.open(mark);
  for await (const chunk of chunks) await restore.load(chunk);
  await restore.prepare();
  restore.finish(mark);
}

function assertEngine(
  found: EngineKind,
  { engine, path }: { readonly engine: EngineKind | undefined; readonly path: string },
): void {
  if (engine === undefined || found === engine) return;
  throw new UsageError(
    `the data in ${path} is kept by --storage ${found}, and the server was started with --storage ${engine}`,
    `Start with --storage ${found}. To change the engine: metastore snapshot save FILE on the running server, then ` +
      `metastore snapshot restore FILE --storage ${engine} --data-dir NEW-DIRECTORY, and start on that.`,
  );
}

/** What an engine has applied was durable in the log before; a log that ends earlier is not the one it came from. */
function assertNotAhead(
  { appliedIndex: index }: StateMachine,
  opened: Pick<OpenedWal, "entries" | "snapshotRecord">,
): void {
  const lastIndex = opened.entries.at(-1)?.index ?? opened.snapshotRecord?.index ?? 0;
  if (index <= lastIndex) return;
  throw new StorageFailure(
    `the database is at log index ${index}, and the log ends at ${lastIndex}`,
    "Log and database are not of one member, or part of the log was lost. Remove the member and add it anew, so that " +
      "it gets the state from the others, or restore a snapshot.",
  );
}
