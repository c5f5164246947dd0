import type { AlarmMember, Member } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { SystemClock } from "../../lib/clock.ts";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { errorCode, type Fs } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import { silentLogger } from "../../lib/logger.ts";
import { dataFormatOf, type MemberAddress, newClusterOf } from "../bootstrap/index.ts";
import {
  availableMemory,
  type ConfigInput,
  dataDirOf,
  type InitialMember,
  initialMembersOf,
  memoryAdvice,
  memoryBudgetOf,
  resolveValues,
  Settings,
  storageOf,
} from "../config/index.ts";
import { emptyConfState, type SnapshotMetadata } from "../raft/index.ts";
import { assertClusterVersionKnown, encodeStateChunk, type StateMeta } from "../state/index.ts";
import {
  createWal,
  DataDir,
  type EngineKind,
  FileSnapshotStore,
  type MemberIdentity,
  type MemberPaths,
  openWal,
} from "../storage/index.ts";
import type { BackupFile } from "./backup-file.ts";
import { BackupReader, type BackupReport, orphanWarning, readToEnd } from "./reader.ts";

export interface RestoreOptions {
  readonly fs: Fs;
  /** Read twice: nothing is made before all of it has been checked. */
  readonly backup: BackupFile;
  /** Must not exist, or be empty. */
  readonly dataDir: string;
  /** Who the members are: the flags of serve that say so, and the environment. */
  readonly input: ConfigInput;
  /** What is added to the revision; 0 keeps it. More marks everything before as compacted. */
  readonly bumpRevision: number;
  /** Accepts a backup whose trailing SHA-256 is missing or wrong. Its structure is still validated. */
  readonly skipsHashCheck: boolean;
}

/** The member that a restore has made. */
export interface RestoredMember extends MemberIdentity {
  readonly engine: EngineKind;
  readonly self: InitialMember;
  /** As the flags name them, this one among them. */
  readonly members: readonly InitialMember[];
  readonly revision: number;
  readonly compactRevision: number;
  /** Alarms of the old cluster, which the new one does not have. */
  readonly clearedAlarms: readonly AlarmMember[];
  readonly backup: BackupReport;
  /** The file of settings that told who the members are, and the data directory that it names. */
  readonly configFile: { readonly path: string; readonly dataDir: string } | undefined;
  /** What was ignored in flags, environment and backup, one sentence each. */
  readonly warnings: readonly string[];
}

/** Its log begins behind the snapshot: one segment that holds a mark. */
const SEGMENT_BYTES = 65_536;

/**
 * Makes the data directory of one member of a new cluster that begins with the state of a backup. Everything is
 * checked before anything is made, and the directory becomes a member's by one rename. Keys, history, leases and the
 * lease clock are those of the backup; members and ids are new ones, alarms are gone. Throws UsageError when flags or
 * directory do not fit, StorageFailure when the backup is damaged or the disk fails; nothing is left then.
 */
export async function restoreSnapshot(options: RestoreOptions): Promise<RestoredMember> {
  const { fs, dataDir, bumpRevision, skipsHashCheck } = options;
  await refuseUsed(fs, dataDir);
  const { values, warnings: ignored } = resolveValues(options.input);
  const warnings = [...ignored];
  const settings = new Settings(values);
  // Flags that contradict each other are told before a large file is read.
  const configFile = configFileOf(settings, initialMembersOf(settings).self.name);
  const storage = storageOf(settings, memoryBudgetOf(options.input.memory ?? availableMemory()), warnings);
  const checked = await readToEnd((await BackupReader.open(options.backup, skipsHashCheck)).chunks());
  const reader = await BackupReader.open(options.backup, skipsHashCheck);
  const plan = planOf(reader, checked.sha256, settings, bumpRevision);
  const backup = await makeDirectory(fs, dataDir, plan, reader, checked, options.backup.name);
  return {
    ...plan.identity,
    engine: plan.engine,
    self: plan.self,
    members: plan.members,
    revision: plan.meta.currentRevision,
    compactRevision: plan.meta.compactRevision,
    clearedAlarms: backup.alarms,
    backup,
    configFile,
    warnings: [
      ...warnings,
      ...checked.orphans.map(orphanWarning),
      ...quotaWarnings(checked.storeBytes, storage),
    ],
  };
}

function quotaWarnings(
  storeBytes: number,
  { engine, memory, quotaBytes }: ReturnType<typeof storageOf>,
): string[] {
  if (storeBytes <= quotaBytes) return [];
  const advice = engine === "memory" && storeBytes > memory.storeBytes ? ` ${memoryAdvice(storeBytes)}` : "";
  return [
    `the restored data (${storeBytes} bytes, history included) exceeds the storage quota of ${quotaBytes} bytes, so the ` +
      `member may reject writes with NOSPACE. Start it with a larger --quota-backend-bytes.${advice}`,
  ];
}

function configFileOf(settings: Settings, name: string): RestoredMember["configFile"] {
  if (!settings.isSet("config-file")) return undefined;
  return { path: settings.text("config-file"), dataDir: dataDirOf(settings, name) };
}

/** Who a restored member is, and what its first snapshot says. */
export interface NewMember {
  readonly identity: MemberIdentity;
  readonly metadata: SnapshotMetadata;
  readonly meta: StateMeta;
}

interface RestorePlan extends NewMember {
  readonly self: InitialMember;
  readonly members: readonly InitialMember[];
  /** Flag --storage: the server must be started with the same. */
  readonly engine: EngineKind;
}

/**
 * Derives the ids of the new cluster from the SHA-256 of the backup, the restored revision and the flags. Members that are
 * restored from the same backup agree on them. They differ from the ids of the original cluster, of a cluster that is restored
 * from another backup, and of an empty cluster with the same flags.
 */
function planOf(
  { header, meta }: BackupReader,
  sha256: Buffer,
  settings: Settings,
  bumpRevision: number,
): RestorePlan {
  assertClusterVersionKnown(meta.clusterVersion);
  const named = initialMembersOf(settings);
  const currentRevision = meta.currentRevision + bumpRevision;
  const ownToken = ["restored", sha256.toString("hex"), currentRevision];
  const givenToken = settings.isSet("initial-cluster-token") ? [named.token] : [];
  const { identity, members } = newClusterOf({ ...named, token: [...ownToken, ...givenToken].join("-") });
  if (currentRevision > limits.restoredRevisionMax) {
    throw new UsageError(
      `--bump-revision=${bumpRevision} leads to revision ${currentRevision}, beyond ${limits.restoredRevisionMax}`,
      "Give a smaller one: 1000000000 is more than a busy cluster writes in weeks.",
    );
  }
  return {
    engine: settings.choice("storage") === "rocksdb" ? "rocksdb" : "memory",
    identity,
    self: named.self,
    members: named.members,
    ...beginningOf({ header, meta }, members, bumpRevision),
  };
}

/** The state of a backup as the one that a new cluster of `members` begins with. */
export function beginningOf(
  { header: { metadata }, meta }: Pick<BackupReader, "header" | "meta">,
  members: readonly MemberAddress[],
  bumpRevision: number,
): Omit<NewMember, "identity"> {
  const currentRevision = meta.currentRevision + bumpRevision;
  return {
    metadata: { ...metadata, confState: { ...emptyConfState, voters: members.map(({ id }) => id) } },
    meta: {
      ...meta,
      currentRevision,
      compactRevision: bumpRevision > 0 ? currentRevision : meta.compactRevision,
      alarms: [],
      members: members.map(memberOf),
      removed: [],
      clusterFingerprint: "",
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
  checked: BackupReport,
  name: string,
): Promise<BackupReport> {
  const chunks = reader.chunks(undefined, checked.orphans);
  const existed = (await fs.stat(path)) !== undefined;
  let directory: DataDir | undefined;
  try {
    directory = await DataDir.open(fs, path, silentLogger, "restore");
    // Under the lock: another restore may have ended meanwhile.
    await refuseUsed(fs, path);
    let backup: BackupReport | undefined;
    const populate = async (paths: MemberPaths): Promise<void> => {
      backup = await writeSnapshot(fs, paths, plan, chunks);
      if (!checked.sha256.equals(backup.sha256)) {
        throw new UsageError(`${name} was changed while it was read`, "Restore from a file that stays.");
      }
      await writeLog(fs, paths, plan);
    };
    const format = dataFormatOf(plan.meta.clusterVersion);
    await directory.initialize(plan.identity, plan.engine, populate, format);
    await directory.close();
    assert(backup !== undefined, "the directory was filled");
    return backup;
  } catch (error) {
    await chunks.return(undefined as never).catch(() => undefined);
    await undo(fs, directory, existed);
    throw asRestoreFailure(path, error);
  }
}

export async function writeSnapshot(
  fs: Fs,
  { snapshots }: MemberPaths,
  { identity, metadata, meta }: NewMember,
  chunks: AsyncGenerator<Uint8Array, BackupReport>,
): Promise<BackupReport> {
  let backup: BackupReport | undefined;
  async function* restored(): AsyncGenerator<Uint8Array> {
    yield encodeStateChunk({ meta, leases: [], records: [] });
    backup = yield* chunks;
  }
  const store = new FileSnapshotStore({ fs, directory: snapshots, ...identity });
  await store.write(metadata, restored());
  assert(backup !== undefined, "the backup was read to its end");
  return backup;
}

/** A log that begins behind the snapshot, as that of a member that has just received one. */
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
    const hardState = { term: metadata.term, vote: 0n, commit: metadata.index };
    wal.append({ hardState, entries: [], isCommitAwaited: true }, () => {});
  } finally {
    await wal.close();
  }
  if (failure !== undefined) throw failure;
}

async function refuseUsed(fs: Fs, path: string): Promise<void> {
  if (await DataDir.isUnused(fs, path)) return;
  throw new UsageError(
    `data-dir ${JSON.stringify(path)} not empty or could not be read: a restore makes a new one`,
    "Name a directory that does not exist or is empty.",
  );
}

/** What failed is to be told, not that something could not be removed either: a server does not start from that. */
async function undo(fs: Fs, directory: DataDir | undefined, existed: boolean): Promise<void> {
  // Without the lock the directory may be somebody else's by now.
  if (directory === undefined) return;
  const { path } = directory;
  await directory.discard().catch(() => undefined);
  // Somebody may have put a file of theirs into it meanwhile.
  const isOurs = !existed && (await DataDir.isUnused(fs, path).catch(() => false));
  if (isOurs) await fs.removeTree(path).catch(() => undefined);
  await directory.close().catch(() => undefined);
}

function asRestoreFailure(path: string, error: unknown): unknown {
  const isSystems = error instanceof StorageFailure && errorCode(error.cause) !== undefined;
  if (!isSystems) return error;
  return new StorageFailure(
    `cannot restore into ${path}: ${error.message}`,
    "Free space on that file system or check it and its permissions, then restore again: nothing was left behind.",
    { cause: error },
  );
}
