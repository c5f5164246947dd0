/** Reads the data directory of a stopped member, to describe the member or to create a backup. */

import { tmpdir } from "node:os";
import type { Member } from "../../codec/index.ts";
import { ChangeDirectory, ChangeDisk, readKeptLimits } from "../../history/change-files/index.ts";
import { type Clock, SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import { silentLogger } from "../../lib/logger.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { PRODUCT_VERSION } from "../../lib/version.ts";
import { earlierReaderOf } from "../../migrations/change-log/index.ts";
import { assertNotMidway, openEarlierMember } from "../../migrations/member/index.ts";
import { type AppendixContent, encodeBackup } from "../backup-format/index.ts";
import { createMemberState, type MemberState, recover } from "../bootstrap/index.ts";
import { copyFiles, restoredSpanOf } from "../change-log/index.ts";
import { replayLog } from "../node/index.ts";
import type { StateMachine } from "../state/index.ts";
import {
  DataDir,
  type EngineKind,
  FileSnapshotStore,
  type MemberIdentity,
  type MemberPaths,
  makeScratchCopy,
  readWal,
  usedByEtcd,
  WalDir,
} from "../storage/index.ts";
import type { ScratchDirectory } from "../util/scratch-directory.ts";

interface StoppedMemberOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly path: string;
  /**
   * Overrides the location of the member's WAL (--wal-dir). Needed only if the WAL directory has moved since
   * the member last ran.
   */
  readonly walDir?: string | undefined;
  /** The directory in which a database of an earlier release is converted. Default: that of the system. */
  readonly scratchParent?: string;
  /**
   * Opens the state machine of the stopped member that is being backed up. This function must not modify the
   * member's database, which is at `path`.
   */
  readonly openState: (path: string, engine: EngineKind) => Promise<MemberState>;
}

/**
 * Yields a backup of a stopped member. It includes the log entries that are not known to be committed, because they may have
 * been acknowledged. Its time is that of the last write. The data directory is neither changed nor locked. If a server starts on it
 * meanwhile, the backup is either consistent or fails.
 *
 * @throws {@link UsageError} if there is no member or a server is using it, StorageFailure if its data is corrupt.
 */
export async function* readStoppedMember(options: StoppedMemberOptions): AsyncGenerator<Uint8Array> {
  const { clock } = options;
  const { state, identity, paths, close } = await replayStoppedMember(options);
  try {
    yield* encodeStateBackup(
      state,
      identity,
      clock,
      state.commitTimes.latestTimeMs ?? Math.floor(clock.wallMs()),
      await historyOf(options, paths, state),
    );
  } finally {
    await close(false);
  }
}

/** Returns what a running member would add to a backup from its change log. */
async function historyOf(
  { fs, clock }: StoppedMemberOptions,
  paths: MemberPaths,
  state: StateMachine,
): Promise<OfflineHistory> {
  const defaults = { retentionMs: 0, sizeBytesMax: undefined, excluded: [], isExcludedDefault: true };
  const { excluded } = (await readKeptLimits(fs, paths.changeLogLimits, defaults, silentLogger)).settings;
  const span = restoredSpanOf(state);
  if (span === undefined) return { excluded, files: [] };
  const directory = new ChangeDirectory(paths.changeLog, new ChangeDisk(fs, clock), silentLogger, {
    earlierReaderOf,
    isReadOnly: true,
  });
  // A backup of the keys matters more than the history.
  await directory.scan().catch(() => undefined);
  return { excluded, files: copyFiles(directory, span) };
}

/** Returns the state of a stopped member after its whole log. The caller must close it. */
async function replayStoppedMember(
  options: StoppedMemberOptions,
): Promise<
  Pick<MemberState, "state" | "close"> & { readonly identity: MemberIdentity; readonly paths: MemberPaths }
> {
  const { fs, clock, path, openState } = options;
  const member = await DataDir.describe(fs, path);
  if (member === undefined) throw (await DataDir.holdsEtcd(fs, path)) ? usedByEtcd(path) : noMember(path);
  await DataDir.assertUnlocked(fs, path);
  await assertNotMidway(fs, member);
  const { identity, engine, paths } = member;
  const directory = await WalDir.locate(fs, paths, options.walDir);
  if (directory !== paths.wal) await WalDir.assertUnlocked(fs, directory);
  const wal = await readWal({ fs, log: silentLogger, directory, ...identity });
  const snapshotRecord = wal.snapshots.at(-1);
  const entries = wal.entries.filter(({ index }) => index > (snapshotRecord?.index ?? 0));
  const earlier = await openEarlierMember({
    fs,
    clock,
    member,
    log: { entries, snapshotRecord },
    commit: Number.POSITIVE_INFINITY,
    scratchParent: options.scratchParent ?? tmpdir(),
    openState: (database) => openState(database, engine),
  });
  if (earlier !== undefined) return { ...earlier, identity, paths };
  const { state, durable, close } = await openState(paths.database, engine);
  try {
    const snapshots = new FileSnapshotStore({ fs, directory: paths.snapshots, ...identity });
    await recover(state, durable, snapshots, { entries, snapshotRecord }, { log: silentLogger });
    await replayLog({ state, entries, clock, log: silentLogger });
    if (state.appliedIndex === 0) throw noMember(path);
    return { state, identity, paths, close };
  } catch (error) {
    await close(false);
    throw error;
  }
}

export type OfflineHistory = Omit<AppendixContent, "commitTimes">;

/** Yields a backup of a state machine that no member runs. The backup names `identity` as its origin. */
export async function* encodeStateBackup(
  state: StateMachine,
  { clusterId, memberId }: Pick<MemberIdentity, "clusterId" | "memberId">,
  clock: Clock,
  takenAtMs: number,
  { excluded, files }: OfflineHistory,
): AsyncGenerator<Uint8Array> {
  const view = state.openView();
  const note = {
    productVersion: PRODUCT_VERSION,
    takenAtMs,
    memberName: state.membership.get(memberId)?.name ?? "",
  };
  try {
    const header = { clusterId, memberId, metadata: state.position };
    const history = { commitTimes: state.commitTimes.encode(), excluded, files };
    yield* encodeBackup({ header, state: view, note, history }, () => clock.timeSlices.next()).pieces;
  } finally {
    view.close();
  }
}

/**
 * Yields a backup of the stopped member whose data directory is `path`. With RocksDB, the database is first
 * copied to a temporary directory in `scratchParent`, and the WAL is replayed on that copy.
 */
export async function* backupOfStopped(
  fs: Fs,
  path: string,
  scratchParent: string,
  walDir?: string,
): AsyncGenerator<Uint8Array> {
  const { release, assertIntact, ...access } = offlineAccess(fs, scratchParent);
  try {
    yield* readStoppedMember({ ...access, path, walDir });
  } finally {
    await release();
  }
  assertIntact();
}

/** What a stopped member contains, including the log entries that are not known to be committed. */
export interface StoppedMember extends MemberIdentity {
  /** The member's name, or "" if it has never served. */
  readonly name: string;
  readonly members: readonly Member[];
  /** Empty if the member was restored or created, and its cluster has not started since. */
  readonly timelineId: string;
  /** The member's timeline and its ancestors, newest first. If `timelineId` is empty, these are only the ancestors. */
  readonly timelines: readonly TimelineRecord[];
  /** The term and the index of the last log entry. */
  readonly term: number;
  readonly index: number;
  readonly revision: number;
  /** The time of the last write, if one is recorded. */
  readonly timeMs: number | undefined;
}

/**
 * Describes the stopped member whose data directory is `path`, without changing it. This loads the member's data, like
 * {@link backupOfStopped}.
 *
 * @throws {@link UsageError} if there is no member or a server is using it, StorageFailure if its data is corrupt.
 */
export async function describeStoppedMember(
  fs: Fs,
  path: string,
  scratchParent = tmpdir(),
): Promise<StoppedMember> {
  const { release, assertIntact, ...access } = offlineAccess(fs, scratchParent);
  try {
    const { state, identity, close } = await replayStoppedMember({ ...access, path });
    const { timelines, membership, position, store } = state;
    const member = {
      ...identity,
      name: membership.get(identity.memberId)?.name ?? "",
      members: membership.list(),
      timelineId: timelines.id,
      timelines: timelines.records,
      term: position.term,
      index: position.index,
      revision: store.currentRevision,
      timeMs: state.commitTimes.latestTimeMs,
    };
    await close(false);
    assertIntact();
    return member;
  } finally {
    await release();
  }
}

/** Returns the means to open a member's state outside a server. `assertIntact` throws if the storage engine has failed. */
function offlineAccess(fs: Fs, scratchParent: string) {
  const clock = new SystemClock();
  const hold = clock.holdProcess();
  let failure: Error | undefined;
  let scratch: ScratchDirectory | undefined;
  const openState = async (database: string, kind: EngineKind): Promise<MemberState> => {
    if (kind === "rocksdb") scratch = await makeScratchCopy(fs, database, scratchParent);
    return await createMemberState({
      kind,
      path: scratch?.path ?? database,
      cacheSizeBytes: limits.storageCacheBytesMin,
      clock,
      onFailure: (error) => {
        failure ??= error;
      },
    });
  };
  const release = async (): Promise<void> => {
    hold.cancel();
    await scratch?.remove();
  };
  const assertIntact = (): void => {
    if (failure !== undefined) throw failure;
  };
  return { fs, clock, scratchParent, openState, release, assertIntact };
}

function noMember(path: string): UsageError {
  return new UsageError(
    `${path} contains no member data`,
    "Pass the server's --data-dir. The default is NAME.metastore in the server's working directory.",
  );
}
