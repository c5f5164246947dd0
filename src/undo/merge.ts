/**
 * Stage 3 of an undo tries to merge the keys that would be conflicts or be undone only in part. It reads the values that they have
 * had since their chosen changes, a batch at a time, and limits each merge by the clock.
 */

import {
  authorOf,
  type Change,
  coverOf,
  isUnchanged,
  limitedTo,
  Missing,
  readChanges,
  UNKNOWN_AUTHOR,
  type UndoStore,
  type Version,
} from "../history/index.ts";
import { holdsObject } from "../kubernetes/index.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { List } from "../plan/index.ts";
import { covers, hullOf, originTagOf, parseUndone } from "./change-sets/undone.ts";
import { type Merge, undoStepFor } from "./decide.ts";
import type { Evidence, GatherOptions, KeyState } from "./gather.ts";
import type { KeyPast } from "./key-rules/key-past.ts";
import type { Edit } from "./key-rules/merge-edits.ts";
import { hasParts, isMergeableText } from "./key-rules/mergeable-text.ts";
import { type Leases, restoreActionFor } from "./key-rules/planner.ts";
import { partOf, type Selected } from "./select.ts";

/** Maximum size of the versions of one key that is merged, and the usual size of those that are in memory together. */
const VERSIONS_BYTES_MAX = 64 * 1024 * 1024;
/** Approximate memory that a version uses besides its value. */
const VERSION_BYTES = 200;
/** Maximum time for merging one key. An undo that does not merge spends this at most once, to find out what it could offer. */
const MERGE_MS_MAX = 5_000;

interface Candidate {
  readonly key: ByteString;
  /** The revisions of the first chosen change and of the current version. */
  readonly from: number;
  readonly to: number;
  /** The version before the chosen changes. */
  readonly start: Version;
  readonly current: Version;
  readonly edits: Edit[];
  sizeBytes: number;
}

/** Returns the keys that a merge would take back completely although others have changed them, in ascending order. */
export async function findMerges(
  store: UndoStore,
  { selected, keys, leases }: Evidence,
  { lists, merges = false, overwrites = false }: GatherOptions,
): Promise<List<Merge>> {
  const found = lists.list<Merge>();
  if (overwrites && !merges) return found;
  let spentMs = 0;
  for (const batch of candidateBatches(keys(), leases)) {
    const { mergeEdits } = await import("./key-rules/merge-edits.ts");
    for (const { key, edits, current } of await withEdits(store, selected, batch)) {
      const startMs = performance.now() - (merges ? 0 : spentMs);
      const merged = mergeEdits(edits, () => startMs + MERGE_MS_MAX - performance.now());
      spentMs = performance.now() - startMs;
      const isCurrent = merged?.value === current.value;
      // A key that an earlier undo has merged needs no write, so the user does not have to ask for the merge again.
      const isAccepted = merges || (isCurrent && haveBeenUndone(edits));
      if (merged !== undefined && (isAccepted || !isCurrent)) {
        const value = isAccepted ? (merged.value as ByteString) : undefined;
        const authors = [...new Set(merged.kept.map(({ author = UNKNOWN_AUTHOR }) => author))];
        found.push({ key, value, authors }, value?.length);
      }
      if (!merges && spentMs >= MERGE_MS_MAX) return found;
    }
  }
  return found;
}

/** Returns whether an undo has recorded each chosen edit as taken back. */
function haveBeenUndone(edits: readonly Edit[]): boolean {
  const undos = edits.flatMap(({ undoes, isChosen }) => (undoes && !isChosen ? [parseUndone(undoes)] : []));
  return edits.every((edit) => !edit.isChosen || undos.some((undone) => covers(undone, edit)));
}

function* candidateBatches(keys: Iterable<KeyState>, leases: Leases): Generator<Candidate[]> {
  let batch: Candidate[] = [];
  let batchBytes = 0;
  for (const { past, current } of keys) {
    const { key, revision: from, before: start } = past.first;
    if (start === undefined || current === undefined || !mayMerge(past, start, current, leases)) continue;
    const count = current.version - (current.createRevision === start.createRevision ? start.version : 0);
    const sizeBytes = count * (VERSION_BYTES + Math.max(start.value.length, current.value.length));
    if (sizeBytes > VERSIONS_BYTES_MAX) continue;
    if (batchBytes + sizeBytes > VERSIONS_BYTES_MAX) {
      yield batch;
      [batch, batchBytes] = [[], 0];
    }
    batch.push({ key, from, to: current.modRevision, start, current, edits: [], sizeBytes: 0 });
    batchBytes += sizeBytes;
  }
  if (batch.length > 0) yield batch;
}

/** A merge changes only the value, so it cannot take back a change of the lease. */
function mayMerge(past: KeyPast, start: Version, current: Version, leases: Leases): boolean {
  const { key, result } = past;
  const { action, keptAuthors } = undoStepFor({ past, current }, leases, false);
  return (
    (action === "conflict" || keptAuthors !== undefined) &&
    start.lease === result?.lease &&
    start.lease === current.lease &&
    restoreActionFor({ key, wanted: start, current }, leases) === "overwrite" &&
    [start, result, current].some(({ value }) => hasParts(value)) &&
    [start, current].every((version) => isText(key, version))
  );
}

function isText(key: ByteString, { value, isThinned }: Version): boolean {
  return !isThinned && !holdsObject(key, value) && isMergeableText(key, value);
}

/** Reads the edits of some keys. Returns the keys whose versions are all known, and are text. */
async function withEdits(
  store: UndoStore,
  selected: Selected,
  batch: readonly Candidate[],
): Promise<Candidate[]> {
  const open = new Map(batch.map((candidate) => [candidate.key, candidate]));
  const { parts } = selected;
  const readable = parts.length === 1 ? parts[0].query.keys.ranges : await store.readableRanges();
  const keys = limitedTo(coverOf(batch), readable);
  const query = { keys, ...hullOf(batch), isOldestFirst: true, acceptsThinned: true };
  const missing = new Missing();
  for await (const { changes } of readChanges(store, query, missing)) {
    for (const change of changes) {
      const candidate = open.get(change.key);
      if (candidate && !addEdit(candidate, change, selected)) open.delete(change.key);
    }
    if (open.size === 0) break;
  }
  return [...open.values()].filter(
    ({ from, to, edits, current }) =>
      edits.at(-1)?.after === current.value && !missing.gaps.some((gap) => gap.from <= to && from <= gap.to),
  );
}

/** Returns false if the change rules out a merge. */
function addEdit(candidate: Candidate, change: Change, selected: Selected): boolean {
  const { from, to, start, edits } = candidate;
  const { key, revision, after, stamp } = change;
  if (revision < from || revision > to || isUnchanged(change)) return true;
  candidate.sizeBytes += VERSION_BYTES + (after?.value.length ?? 0);
  if (candidate.sizeBytes > VERSIONS_BYTES_MAX || (after && !isText(key, after))) return false;
  const before = edits.length > 0 ? edits.at(-1)?.after : start.value;
  if (before !== after?.value)
    edits.push({
      revision,
      originTag: originTagOf(stamp),
      undoes: stamp.undoes,
      author: authorOf(stamp),
      isChosen: partOf(selected, change) !== undefined,
      before,
      after: after?.value,
    });
  return true;
}
