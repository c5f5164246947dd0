/**
 * Chooses the version of a removed object whose values are encrypted. Its last write may have been the mark of its deletion, or a
 * rotated password. The last version is restored, unless there is evidence of a mark.
 */

import type { ByteString } from "../../lib/text/byte-string.ts";
import { Missing } from "../read-changes.ts";
import type { HistoryStore } from "../store.ts";
import { msBetween, readableKeysAround } from "./cascades.ts";
import { isSameNamespace } from "./key.ts";
import { beginsDeletion, hasFinalizer, type ObjectChange, objectChanges, type State } from "./state.ts";

/** The time within which an object is removed after its mark, unless a finalizer delays that. */
const MARK_MS_MAX = 30_000;
/** The time for which `helm uninstall` can wait for hooks and objects before it removes its records. No older write counts as a mark. */
export const UNINSTALL_MS_MAX = 600_000;
/** A foreground deletion adds a timestamp, a grace period and a finalizer of 32 bytes. Two length prefixes can grow too. */
const FOREGROUND_BYTES = { min: 32, max: 34 };
/** Helm writes a record when an installation begins and when it ends. */
const INSTALL_WRITES = 2;
const HELM_RECORD = /^(.+\/sh\.helm\.release\.v1\.[^/]+\.v)(\d+)$/;

export interface Evidence {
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
  const [, start, number] = HELM_RECORD.exec(key) ?? [];
  return start === undefined ? undefined : (`${start}${Number(number) + 1}` as ByteString);
}

export function unmarkedVersionOf(
  removal: ObjectChange,
  { updates, foregroundMarks, cascadeFrom, isLatestRelease, prefersEarlier }: Evidence,
): { readonly wanted: State | undefined; readonly remark?: string; readonly isLoss?: boolean } {
  const [last] = updates;
  if (cascadeFrom !== undefined)
    return { wanted: (updates.findLast(({ revision }) => revision > cascadeFrom) ?? removal).before };
  if (last?.before === undefined || last.after === undefined || msBetween(last, removal) > UNINSTALL_MS_MAX) {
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
  if (recent.length > 0 && isInForeground && hasSizeOfMark(last))
    return earlier(last, "its last write, whose time and size are those of a foreground deletion's mark");
  return {
    wanted: removal.before,
    isLoss: recent.length > 0 && hasSizeOfMark(last),
    remark:
      "it is encrypted and was written shortly before its removal, so it may be marked for deletion; to restore the version before that, run the undo command with --earlier-encrypted",
  };
}

function hasSizeOfMark({ before, after }: ObjectChange): boolean {
  const growth = (after?.value.length ?? 0) - (before?.value.length ?? 0);
  return growth >= FOREGROUND_BYTES.min && growth <= FOREGROUND_BYTES.max;
}

/** Returns the marks of readable objects' foreground deletions, from around the updates that have the size of such a mark. */
export async function readForegroundMarks(
  store: HistoryStore,
  updates: readonly ObjectChange[],
  to: number,
): Promise<ObjectChange[]> {
  const suspects = updates.filter(hasSizeOfMark).sort((left, right) => left.revision - right.revision);
  const [first, last] = [suspects[0], suspects.at(-1)];
  if (first?.stamp.time === undefined || last === undefined) return [];
  const from = (await store.revisionAt(Date.parse(first.stamp.time) - MARK_MS_MAX)) || 1;
  const keys = await readableKeysAround(store, suspects);
  const marks: ObjectChange[] = [];
  for await (const change of objectChanges(store, { keys, from, to, isOldestFirst: true }, new Missing())) {
    if (msBetween(last, change) > MARK_MS_MAX) break;
    if (beginsDeletion(change) && hasFinalizer(change.after, "foregroundDeletion")) marks.push(change);
  }
  return marks;
}
