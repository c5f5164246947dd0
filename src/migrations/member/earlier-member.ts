/** Loads the state of a member from before timelines, without changing its files. */

import type { Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { silentLogger } from "../../lib/logger.ts";
import { replayLog } from "../../server/node/index.ts";
import { type Entry, entryType, type SnapshotMetadata } from "../../server/raft/index.ts";
import {
  clusterVersionBaseline,
  decodeStateChunk,
  hasCommandKind,
  hasStarted,
  membershipInLog,
  type StateMachine,
} from "../../server/state/index.ts";
import {
  FileSnapshotStore,
  holdsRocksDatabase,
  makeScratchCopy,
  type OpenedWal,
  type StoredMember,
} from "../../server/storage/index.ts";
import { digestOf, earlierTimeline, fingerprintOf, startMsOf } from "../fingerprint.ts";
import {
  applyEarlierEntries,
  fingerprintIn,
  fingerprintInLog,
  hasTimelineEntry,
  upgradeChunk,
  upgradeEntries,
} from "../state/index.ts";
import { readHead, upgradeRoot } from "./database.ts";

/** The first formats of the data directory whose log began with a cluster version above 0, and that could have timelines. */
const FORMAT_WITH_VERSION = 4;
const FORMAT_WITH_TIMELINES = 7;

export interface EarlierMemberOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly member: StoredMember;
  readonly log: Pick<OpenedWal, "entries" | "snapshotRecord">;
  /** The index up to which the log is applied. */
  readonly commit: number;
  /** The directory in which RocksDB's files are copied. */
  readonly scratchParent: string;
  /** Opens a state machine on the member's engine. RocksDB may change the files in `path`. */
  readonly openState: (
    path: string,
  ) => Promise<{ state: StateMachine; close(isKept: boolean): Promise<void> }>;
}

export interface EarlierMember {
  /** The state after the committed entries, as today's release would have it. */
  readonly state: StateMachine;
  /** The entries that follow, in today's format. */
  readonly entries: readonly Entry[];
  close(): Promise<void>;
}

/** Returns undefined if today's code reads the member's files as they are. Otherwise the caller must close the result. */
export async function openEarlierMember(options: EarlierMemberOptions): Promise<EarlierMember | undefined> {
  const { fs, member, log } = options;
  if (member.format > FORMAT_WITH_TIMELINES) return undefined;
  const hasDatabase = member.engine === "rocksdb" && (await holdsRocksDatabase(fs, member.paths.database));
  const inDatabase = hasDatabase ? await readHead(member.paths.database) : undefined;
  const snapshot =
    (log.snapshotRecord?.index ?? 0) > (inDatabase?.index ?? 0) ? log.snapshotRecord : undefined;
  const head = snapshot === undefined ? inDatabase?.chunk : await firstChunkOf(options, snapshot);
  if (!isBeforeTimelines(member.format, head, log.entries)) return undefined;

  await using resources = new AsyncDisposableStack();
  let path = "";
  if (member.engine === "rocksdb") {
    ({ path } = resources.adopt(
      await makeScratchCopy(fs, member.paths.database, options.scratchParent),
      (copy) => copy.remove(),
    ));
    await upgradeRoot(path);
  }
  const { state } = resources.adopt(await options.openState(path), (opened) => opened.close(false));
  if (snapshot !== undefined) await load(options, snapshot, state);
  const entries = await applyCommitted(options, state, head !== undefined);
  setTimeline(state, fingerprintOfMember(options, state, head));
  const kept = resources.move();
  return { state, entries, close: () => kept.disposeAsync() };
}

/**
 * Format 7 was written with and without timelines. Since they exist, a member begins or learns one before it publishes its name.
 * @param head - The metadata of the state that the log continues.
 */
function isBeforeTimelines(format: number, head: Uint8Array | undefined, entries: readonly Entry[]): boolean {
  if (head !== undefined) {
    if (format < FORMAT_WITH_TIMELINES || fingerprintIn(head) !== undefined) return true;
    if (decodeStateChunk(head).meta?.timeline !== undefined) return false;
  }
  const hasName = ({ type, data }: Entry): boolean =>
    type === entryType.normal && hasCommandKind(data, "memberAttributes");
  return entries.some(hasName) && !hasTimelineEntry(entries);
}

/** Returns the entries that remain. */
async function applyCommitted(
  { member, log, commit, clock }: EarlierMemberOptions,
  state: StateMachine,
  hasMetadata: boolean,
): Promise<Entry[]> {
  const isUnversioned = hasMetadata ? state.clusterVersion === 0 : member.format < FORMAT_WITH_VERSION;
  const unapplied = log.entries.filter(({ index }) => index > state.appliedIndex);
  const entries = isUnversioned ? upgradeEntries(unapplied) : unapplied;
  await applyEarlierEntries(
    { state, apply: (batch) => replayLog({ state, entries: batch, clock, log: silentLogger }) },
    entries.filter(({ index }) => index <= commit),
  );
  await state.store.compactionFinished();
  state.raiseClusterVersion(clusterVersionBaseline);
  // Only a part of the log has been counted, and each member has another part.
  if (member.format < FORMAT_WITH_TIMELINES) state.store.written.bytes = 0n;
  return entries.filter(({ index }) => index > state.appliedIndex);
}

/** Returns undefined if the cluster has never started. The members of a cluster must all get the same result. */
function fingerprintOfMember(
  { member, log }: EarlierMemberOptions,
  state: StateMachine,
  head: Uint8Array | undefined,
): string | undefined {
  if (member.format >= FORMAT_WITH_VERSION)
    return (head && fingerprintIn(head)) ?? fingerprintInLog(log.entries);
  // In the first formats, a member that had a snapshot could lack the fingerprint that the others found in their logs.
  return membershipInLog(state, log.entries).list().some(hasStarted)
    ? fingerprintOf(member.identity.clusterId, 0)
    : undefined;
}

function setTimeline(state: StateMachine, fingerprint: string | undefined): void {
  if (fingerprint !== undefined)
    state.timelines.begin(earlierTimeline(digestOf(fingerprint), startMsOf(fingerprint)));
}

async function firstChunkOf(
  options: EarlierMemberOptions,
  snapshot: SnapshotMetadata,
): Promise<Uint8Array | undefined> {
  for await (const chunk of await chunksOf(options, snapshot)) return chunk;
  return undefined;
}

async function load(
  options: EarlierMemberOptions,
  snapshot: SnapshotMetadata,
  state: StateMachine,
): Promise<void> {
  const restore = state.beginRestore();
  for await (const chunk of await chunksOf(options, snapshot)) await restore.load(upgradeChunk(chunk));
  await restore.prepare();
  restore.finish(snapshot);
}

async function chunksOf(
  { fs, member }: EarlierMemberOptions,
  snapshot: SnapshotMetadata,
): Promise<AsyncIterable<Uint8Array>> {
  const store = new FileSnapshotStore({ fs, directory: member.paths.snapshots, ...member.identity });
  return (await store.open(snapshot)).chunks;
}
