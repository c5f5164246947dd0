/**
 * Remembers the undos on etcd, which does not record them, so that a later plan can be recognised as one that brings a mistake back.
 */

import {
  closeSync,
  fchmodSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { ClientStore, type MetaStoreClient, type Namespace } from "../../client/index.ts";
import {
  type ClusterPoint,
  type EarlierUndo,
  type EarlierUndos,
  type HistoryStore,
  hashOf,
} from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, fromUtf8 } from "../../lib/bytes.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { isWrite, type Plan } from "../../plan/index.ts";
import type { Output } from "../framework/output/output.ts";
import { createPrivateDirectory, stateDirectory } from "../framework/state-directory.ts";
import type { RecordedPast } from "./recorded-past.ts";

const RECORD_SUFFIX = ".undo";
/** A script can run one command for each of many prefixes. */
const RECORDS_MAX = 1_000;
const KEY_HASHES_MAX = 1_000;

/**
 * An undo on etcd. The latest ones are kept in the recorder's folder: on etcd a time needs that folder, so
 * a repeated command finds them, even if another user runs it. A command without that folder uses the user's state directory.
 * A record is saved before the first write, because the command that a user is most likely to repeat is one that did not finish.
 * Each record is a file, so that concurrent commands need no lock.
 */
interface UndoRecord extends EarlierUndo {
  readonly timeMs: number;
}

interface EtcdSources {
  readonly client: MetaStoreClient;
  readonly recorded: RecordedPast | undefined;
}

/** Without a recorder, nothing shows whether a record is from the present timeline, so none is used. */
export function readEarlierUndos(
  store: EtcdSources & HistoryStore,
  point: ClusterPoint,
): EarlierUndos | undefined {
  const { recorded, client } = store;
  if (recorded === undefined) return undefined;
  // A restored etcd can have the same cluster ID, so the user's older records may be from another timeline.
  const own = readRecords(userFolderOf(point)).filter(({ timeMs }) => timeMs >= recorded.startTimeMs);
  return {
    undos: [...readRecords(recorded.path), ...own],
    keyHashOf: (key) => keyHashOf(client, key),
    // Until a compaction, rollback also restores the keys that the recorder excludes.
    stores: [store, new ClientStore(client, client.leases)],
  };
}

/** Saves the record of a plan. A failure is only reported, because the record serves only a warning and the check for a repetition. */
export async function recordUndoOnEtcd(
  { recorded, client }: EtcdSources,
  out: Output,
  plan: Plan,
  undone: Span | undefined,
): Promise<void> {
  const folder = recorded?.path ?? userFolderOf(plan.base);
  if (folder === undefined || undone === undefined) return;
  const stride = Math.ceil(plan.writeCount / KEY_HASHES_MAX);
  const keyHashes: number[] = [];
  let count = 0;
  for (const { key, action } of plan)
    if (isWrite(action) && count++ % stride === 0) keyHashes.push(keyHashOf(client, key));
  const plannedRevision = Math.max(plan.base.revision, undone.to);
  const record: UndoRecord = { timeMs: Date.now(), undone, plannedRevision, keyHashes };
  // The recorder takes a name that starts with a number for one of its own files.
  const name = `revision-${String(plannedRevision).padStart(16, "0")}-${secretBytes(6).toString("hex")}${RECORD_SUFFIX}`;
  try {
    createPrivateDirectory(folder);
    createSharedFile(join(folder, name), JSON.stringify(record));
    for (const path of recordPathsIn(folder).slice(0, -RECORDS_MAX)) rmSync(path, { force: true });
  } catch (error) {
    out.notice(`Failed to remember this undo in ${folder} (${(error as Error).message}).`);
  }
}

/** The hash includes the namespace, because the next command may have another one. */
function keyHashOf({ prefix }: Namespace, key: ByteString): number {
  return hashOf(fromUtf8(prefix) + key);
}

/** Returns undefined for MetaStore, which records undos itself, and for a user without a home directory. */
function userFolderOf({ clusterId, timelineId }: ClusterPoint): string | undefined {
  const state = stateDirectory(process.env);
  return state === undefined || timelineId ? undefined : join(state, "undos", clusterId);
}

/** Root and the owner of the private folder read each other's files, whatever the umask. */
function createSharedFile(path: string, text: string): void {
  const descriptor = openSync(path, "wx");
  try {
    fchmodSync(descriptor, 0o644);
    writeFileSync(descriptor, text);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Returns the paths of the records, oldest first. */
function recordPathsIn(folder: string): string[] {
  return readdirSync(folder)
    .filter((name) => name.endsWith(RECORD_SUFFIX))
    .sort()
    .map((name) => join(folder, name));
}

/** The user's folder may not exist. If the user cannot read it, the commands that failed to write there have warned. */
function readRecords(folder: string | undefined): UndoRecord[] {
  try {
    return folder === undefined ? [] : recordPathsIn(folder).flatMap((path) => readRecord(path) ?? []);
  } catch {
    return [];
  }
}

/** Returns undefined for a record that cannot be read. If it is incomplete, its command has written no key yet, or has warned. */
function readRecord(path: string): UndoRecord | undefined {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return undefined;
  }
}
