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
import { ClientStore, type Namespace } from "../../client/index.ts";
import { type Change, coverOf, hashOf, limitedTo, Missing, readChanges } from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, fromUtf8 } from "../../lib/bytes.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { type Caveat, isWrite, type Plan } from "../../undo/index.ts";
import type { Output } from "../cli/output/output.ts";
import { createPrivateDirectory, stateDirectory } from "../cli/state-directory.ts";
import type { PastStore } from "../past/index.ts";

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
interface UndoRecord {
  readonly timeMs: number;
  readonly undone: Span;
  readonly plannedRevision: number;
  /** An evenly spaced sample of the keys to write. */
  readonly keyHashes: readonly number[];
}

/**
 * Returns a caveat with what an earlier undo on etcd took back, if a plan for some of its keys includes that undo but not all that it took back.
 * @param span - The revisions that the plan takes back.
 */
export async function findRedoneOnEtcd(
  store: PastStore,
  plan: Plan,
  span: Span | undefined,
): Promise<Caveat[]> {
  const { recorded, client } = store;
  if (recorded === undefined || span === undefined) return [];
  // A restored etcd can have the same cluster ID, so the user's older records may be from another timeline.
  const own = readRecords(userFolderOf(plan)).filter(({ timeMs }) => timeMs >= recorded.startTimeMs);
  const records = [...readRecords(recorded.path), ...own]
    .filter(({ undone }) => undone.from < span.from && span.to > undone.to)
    .sort((left, right) => left.plannedRevision - right.plannedRevision);
  if (records.length === 0) return [];
  const hashes = new Set(records.flatMap(({ keyHashes }) => keyHashes));
  const keysByHash = new Map<number, ByteString>();
  for (const { key, action } of plan)
    if (isWrite(action) && hashes.has(keyHashOf(client, key))) keysByHash.set(keyHashOf(client, key), key);
  // Until a compaction, rollback also restores the keys that the recorder excludes.
  const stores = [store, new ClientStore(client, client.leases)];
  for (const { undone, plannedRevision, keyHashes } of records.reverse()) {
    const keys = keyHashes.flatMap((hash) => keysByHash.get(hash) ?? []);
    // An undo writes a key only if it is unchanged since the plan. Only its next change can be the undo's, even if `resume` made it.
    const later = { from: plannedRevision + 1, to: plan.base.revision };
    for await (const { key, revision } of readFirstChanges(stores, keys, later)) {
      if (revision >= span.from) return [{ kind: "redone", effect: "note", span: undone }];
      // The writes of older undos to this key precede the span too.
      keysByHash.delete(keyHashOf(client, key));
    }
  }
  return [];
}

/** Yields the first known change of each key in a span. Each store is asked for the keys that the previous one excludes. */
async function* readFirstChanges(
  [store, ...others]: readonly ClientStore[],
  keys: readonly ByteString[],
  span: Span,
): AsyncGenerator<Change, void> {
  if (store === undefined || keys.length === 0) return;
  const unchanged = new Set(keys);
  const cover = coverOf([...unchanged].sort().map((key) => ({ key })));
  const query = { keys: limitedTo(cover, await store.readableRanges()), ...span };
  const missing = new Missing();
  const isExcluded = (key: ByteString) => [...missing.excluded].some((prefix) => key.startsWith(prefix));
  const pages = readChanges(store, { ...query, keysOnly: true, isOldestFirst: true }, missing);
  for await (const { changes } of pages) {
    // A record outlives the history that has its writes. After any other gap, a change can still be the undo's.
    if (missing.gaps.some(({ isStart }) => isStart)) return;
    for (const change of changes) if (!isExcluded(change.key) && unchanged.delete(change.key)) yield change;
    if (unchanged.size === 0) return;
  }
  yield* readFirstChanges(others, keys.filter(isExcluded), span);
}

/** Saves the record of a plan. A failure is only reported, because the record serves only a warning and the check for a repetition. */
export async function recordUndoOnEtcd(
  { recorded, client }: PastStore,
  out: Output,
  plan: Plan,
  undone: Span | undefined,
): Promise<void> {
  const folder = recorded?.path ?? userFolderOf(plan);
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
function userFolderOf({ base }: Plan): string | undefined {
  const state = stateDirectory(process.env);
  return state === undefined || base.timelineId ? undefined : join(state, "undos", base.clusterId);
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
