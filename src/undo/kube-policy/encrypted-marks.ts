/**
 * Chooses the version of a removed object whose values are unreadable. Its last write may have been the mark of its deletion, or a
 * rotated password. An encrypted object gets its last version, unless there is evidence of a mark.
 */

import { type HistoryStore, ignoringGaps, type KeySet, onlyKey } from "../../history/index.ts";
import { CBC_BLOCK_BYTES, isSameNamespace, releaseRecordOf } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { msBetween, readableKeysAround } from "../change-sets/cascades/cascades.ts";
import {
  beginsDeletion,
  hasFinalizer,
  type ObjectChange,
  objectChanges,
  type State,
} from "../change-sets/cascades/object-state.ts";
import type { KeyStep } from "../key-rules/planner.ts";

/** The time within which an object is removed after its mark, unless a finalizer delays that. */
const MARK_MS_MAX = 30_000;
/** The time for which `helm uninstall` can wait for hooks and objects before it removes its records. */
export const UNINSTALL_MS_MAX = 600_000;
/** The size of a deletion's timestamp and grace period. */
const MARK_BYTES = 12;
/** A foreground deletion also adds a finalizer of 20 bytes. Two length prefixes can grow too. */
const FOREGROUND_BYTES = { min: 32, max: 34 };
/** Helm writes a record when an installation begins and when it ends. */
const INSTALL_WRITES = 2;

export interface MarkClues {
  /** The updates that preceded the removal, newest first. */
  readonly updates: readonly ObjectChange[];
  /** From {@link readForegroundMarks}. */
  readonly foregroundMarks: readonly ObjectChange[];
  /** The revision at which the deletion of the object's namespace or definition began, if that took the object along. */
  readonly cascadeFrom: number | undefined;
  /** True for the record of the latest revision of a Helm release. */
  readonly isLatestRelease: boolean;
  /** True if the user has asked for the version before a possible mark. */
  readonly prefersEarlier: boolean;
}

/** Returns the key of the next revision of a Helm release, or undefined if a key is not that of a release's record. */
export function nextReleaseKeyOf(key: ByteString): ByteString | undefined {
  const record = releaseRecordOf(key);
  return record && (`${record.release}${record.number + 1}` as ByteString);
}

/** The version that the undo of a removal restores. */
export interface Unmarked {
  readonly wanted: State | undefined;
  readonly remark?: string;
  readonly isLoss?: boolean;
  /** Set if only the user can choose, to the versions that are still kept, oldest first. */
  readonly versions?: readonly State[];
}

/** The size of a mark is known only for protobuf under Kubernetes' own encryption, so in another encoding any recent update may be one. */
export function unknownVersionsOf(removal: ObjectChange, updates: readonly ObjectChange[]): Unmarked {
  const recent = updates.filter(
    (update) => update.revision < removal.revision && !(msBetween(update, removal) > UNINSTALL_MS_MAX),
  );
  const versions = [removal, ...recent].flatMap(({ before }) => (before && !before.isErased ? before : []));
  return { wanted: removal.before, ...(recent.length > 0 && { versions: versions.reverse() }) };
}

export function unmarkedVersionOf(
  removal: ObjectChange,
  { updates, foregroundMarks, cascadeFrom, isLatestRelease, prefersEarlier }: MarkClues,
): Unmarked {
  const [last] = updates;
  if (cascadeFrom !== undefined)
    return { wanted: (updates.findLast(({ revision }) => revision > cascadeFrom) ?? removal).before };
  const isOld = last !== undefined && msBetween(last, removal) > UNINSTALL_MS_MAX;
  // `prefersEarlier` applies to the whole plan, so here it would bring back the obsolete passwords of other Secrets.
  if (isOld && hasGrownByMark(last))
    return {
      wanted: removal.before,
      isLoss: growthOf(last) === MARK_BYTES,
      remark: `it is encrypted, and its last write has the size of a deletion mark; if it has a deletionTimestamp or disappears after this undo, undo the revisions ${last.revision},${removal.revision}`,
    };
  if (last?.before === undefined || last.after === undefined || isOld) {
    const remark =
      "--earlier-encrypted does not apply, because no write was found in the 10 minutes before its removal; to get an earlier version, undo a period that includes its last write, without --deleted";
    return { wanted: removal.before, ...(prefersEarlier && { remark }) };
  }
  const recent = updates.filter((update) => !(msBetween(update, removal) > MARK_MS_MAX));
  const earlier = ({ before }: ObjectChange, reason: string) => ({
    wanted: before,
    remark: `it is encrypted, and gets the version from before ${reason}`,
  });
  const isAfterInstall = last.after.version > INSTALL_WRITES && msBetween(last, removal) <= UNINSTALL_MS_MAX;
  if (isLatestRelease && (recent.length > 0 || isAfterInstall))
    return earlier(last, "its last write, with which Helm marks a release as uninstalling");
  if (nextReleaseKeyOf(removal.key) !== undefined) return { wanted: removal.before };
  if (prefersEarlier) return earlier(recent.at(-1) ?? last, "the writes that directly preceded its removal");
  const isInForeground = foregroundMarks.some(
    (mark) => isSameNamespace(mark.location, last.location) && Math.abs(msBetween(mark, last)) <= MARK_MS_MAX,
  );
  if (recent.length > 0 && isInForeground && hasSizeOfForegroundMark(last))
    return earlier(last, "its last write, whose time and size are those of a foreground deletion's mark");
  return {
    wanted: removal.before,
    isLoss: growthOf(last) === MARK_BYTES || (recent.length > 0 && hasSizeOfForegroundMark(last)),
    remark:
      "it is encrypted, and since its last write it may be marked for deletion; if it then has a deletionTimestamp or disappears, restore the version before that write with --earlier-encrypted",
  };
}

/** Returns the update that wrote the removed version of an object, however long ago, if it can still be read. */
export async function readLastUpdate(
  store: HistoryStore,
  { key, before }: ObjectChange,
): Promise<ObjectChange[]> {
  const revision = before?.modRevision ?? 0;
  const query = { keys: onlyKey(key), from: revision, to: revision };
  const onMissing = ignoringGaps("the update would only add a warning, and the step is the same without it");
  for await (const change of objectChanges(store, query, onMissing)) return [change];
  return [];
}

/** Returns a `kept` step for each encrypted object that may be terminating after a period. Its mark looks like an edit. */
export async function readPossiblyMarked(
  store: HistoryStore,
  query: Span & { readonly keys: KeySet },
  isChosen: (change: ObjectChange) => boolean,
): Promise<KeyStep[]> {
  const seen = new Set<ByteString>();
  const steps: KeyStep[] = [];
  const onMissing = ignoringGaps(
    "the plan reports the gaps in the period, and a later gap can only add a warning",
  );
  for await (const change of objectChanges(store, query, onMissing)) {
    const { key, revision, before, after } = change;
    if (seen.has(key)) continue;
    seen.add(key);
    const mayBeMark = hasGrownByMark(change) || (isPadded(after) && growthOf(change) === 0);
    if (!before?.encryptionKey || !mayBeMark || nextReleaseKeyOf(key) || !isChosen(change)) continue;
    const remark = `it is encrypted, so its last write may have begun its deletion; if kubectl shows a deletionTimestamp, undo revision ${revision}`;
    const isLoss = growthOf(change) === MARK_BYTES;
    steps.push({ key, action: "kept", wanted: before, current: after, authors: [], remark, isLoss });
  }
  return steps;
}

function growthOf({ before, after }: ObjectChange): number {
  return (after?.value.length ?? 0) - (before?.value.length ?? 0);
}

function isPadded(state: State | undefined): boolean {
  return state?.encryptionKey?.startsWith("aescbc:") === true;
}

function hasGrownByMark(change: ObjectChange): boolean {
  // A length prefix can grow too.
  const sizes = [MARK_BYTES, MARK_BYTES + 1, ...(isPadded(change.after) ? [CBC_BLOCK_BYTES] : [])];
  return sizes.includes(growthOf(change)) || hasSizeOfForegroundMark(change);
}

function hasSizeOfForegroundMark(change: ObjectChange): boolean {
  const growth = growthOf(change);
  return growth >= FOREGROUND_BYTES.min && growth <= FOREGROUND_BYTES.max;
}

/** Returns the marks of readable objects' foreground deletions, from around the updates that have the size of such a mark. */
export async function readForegroundMarks(
  store: HistoryStore,
  updates: readonly ObjectChange[],
  to: number,
): Promise<ObjectChange[]> {
  const suspects = updates
    .filter(hasSizeOfForegroundMark)
    .sort((left, right) => left.revision - right.revision);
  const [first, last] = [suspects[0], suspects.at(-1)];
  if (first?.stamp.time === undefined || last === undefined) return [];
  const from = (await store.revisionAt(Date.parse(first.stamp.time) - MARK_MS_MAX)) || 1;
  const keys = await readableKeysAround(store, suspects);
  const marks: ObjectChange[] = [];
  const onMissing = ignoringGaps("without such a mark, the step warns that its version may be marked");
  for await (const change of objectChanges(store, { keys, from, to, isOldestFirst: true }, onMissing)) {
    if (msBetween(last, change) > MARK_MS_MAX) break;
    if (beginsDeletion(change) && hasFinalizer(change.after, "foregroundDeletion")) marks.push(change);
  }
  return marks;
}
