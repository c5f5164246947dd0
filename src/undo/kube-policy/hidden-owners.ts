/** Finds the removed objects that may own an encrypted one. If such an owner stays deleted, the garbage collector deletes its dependents. */

import { type HistoryStore, ignoringGaps } from "../../history/index.ts";
import { isSameNamespace, objectNameOf } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { msBetween, readableKeysAround } from "../change-sets/cascades/cascades.ts";
import {
  hasFinalizer,
  isDerived,
  isExpiring,
  isUsualOwner,
  type ObjectChange,
  objectChanges,
  uidOf,
} from "../change-sets/cascades/object-state.ts";
import { nextReleaseKeyOf } from "./encrypted-marks.ts";
import { type Candidate, joinRemarks, kept, type Verdict } from "./object-rules.ts";

/** The time within which the garbage collector usually deletes the dependents of an owner. */
const COLLECTION_MS = 30_000;

/** The removals of the possible owners of each encrypted object, by its key. */
export type HiddenOwners = ReadonlyMap<ByteString, readonly ObjectChange[]>;

/** Reads the possible owners of the objects to write. Helm's records have no owners. */
export async function readHiddenOwners(
  store: HistoryStore,
  writes: readonly Candidate[],
  since: Span,
): Promise<HiddenOwners> {
  const encrypted = writes.filter(({ step, wanted }) => wanted?.encryptionKey && !nextReleaseKeyOf(step.key));
  if (encrypted.length === 0) return new Map();
  const [time] = encrypted.flatMap(({ removal }) => removal?.stamp.time ?? []).sort();
  const start = time ? ((await store.revisionAt(Date.parse(time) - COLLECTION_MS)) ?? 0) + 1 : since.from;
  const keys = await readableKeysAround(store, encrypted);
  const query = { keys, from: Math.min(start, since.from), to: since.to, only: "delete" } as const;
  const removals: ObjectChange[] = [];
  const onMissing = ignoringGaps(
    "the owners are an estimate, and a missed one can only have the restored object deleted again",
  );
  for await (const change of objectChanges(store, query, onMissing)) {
    const { location, before, revision } = change;
    // A foreground or an orphaning deletion has dealt with the dependents by the time of the removal.
    const isSettled =
      revision < since.from && (isOrphaning(change) || hasFinalizer(before, "foregroundDeletion"));
    const isUsual = isUsualOwner(location.resource) && !isDerived(location, before) && !isExpiring(before);
    if (uidOf(before) && !isSettled && (isUsual || isOrphaning(change))) removals.push(change);
  }
  const mayOwn = (owner: ObjectChange, { location, wanted, isDeletion }: Candidate) => {
    const written = wanted?.modRevision ?? 0;
    const isOlder = (owner.before?.createRevision ?? 0) <= written;
    const isClusterScoped =
      owner.location.namespace === undefined && owner.location.prefix === location.prefix;
    return (
      (isSameNamespace(owner.location, location) || (isClusterScoped && isOrphaning(owner))) &&
      (isOlder || isOrphaning(owner)) &&
      owner.revision >= Math.max(written, isDeletion ? 0 : since.from)
    );
  };
  return new Map(encrypted.map((each) => [each.step.key, removals.filter((owner) => mayOwn(owner, each))]));
}

/** Revises the verdict of a write, given the possible owners that stay deleted. */
export function verdictWithout(
  owners: readonly ObjectChange[],
  candidate: Candidate,
  verdict: Verdict,
  overwrites: boolean,
): Verdict {
  const { isDeletion, removal, wanted } = candidate;
  const wasOrphanedBy = (owner: ObjectChange) =>
    isOrphaning(owner) && (!isDeletion || (wanted?.modRevision ?? 0) < (owner.before?.modRevision ?? 0));
  const wasRemovedWith = (owner: ObjectChange) =>
    isDeletion && !(removal && Math.abs(msBetween(owner, removal)) > COLLECTION_MS);
  const likely = owners.find((owner) => wasOrphanedBy(owner) || wasRemovedWith(owner));
  const owner = likely ?? owners[0];
  if (owner === undefined) return verdict;
  const risk = `it is encrypted, and if the deleted ${objectNameOf(owner.key, owner.before?.value)} owns its earlier version, the garbage collector deletes it`;
  if (isDeletion || (overwrites && !likely))
    return {
      ...verdict,
      remark: joinRemarks(verdict.remark, `${risk}; check that it still exists`),
      isLoss: verdict.isLoss || likely !== undefined,
    };
  return kept(
    candidate,
    `${risk}; undo that deletion first${likely ? "" : ", or use undo --overwrite if it had no such owner"}`,
  );
}

function isOrphaning({ before }: ObjectChange): boolean {
  return hasFinalizer(before, "orphan");
}
