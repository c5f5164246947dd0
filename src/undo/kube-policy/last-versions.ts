/** Reads the versions with which deleted objects ended. A rollback does not see them, and they can follow the changes of an undo. */

import { coverOf, type HistoryStore, ignoringGaps, limitedTo } from "../../history/index.ts";
import { isTransient } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { compare } from "../../lib/text/byte-string.ts";
import { beginsDeletion, isLive, objectChanges, uidOf } from "../change-sets/cascades/object-state.ts";
import type { Candidate } from "./object-rules.ts";

/** Sets `lastStored` and `lastDeletion` of each readable object that is terminating or removed, and `removal` of an encrypted one. */
export async function readLastVersions(
  store: HistoryStore,
  candidates: readonly Candidate[],
  since: Span,
): Promise<void> {
  const open = new Map(
    candidates
      .filter(({ location }) => !isTransient(location.resource))
      .filter(({ wanted, current }) => (uidOf(wanted) || wanted?.encryptionKey) && !isLive(current))
      .map((candidate) => [candidate.step.key, candidate]),
  );
  if (open.size === 0) return;
  const cover = coverOf([...open.keys()].sort(compare).map((key) => ({ key })));
  const keys = limitedTo(cover, await store.readableRanges());
  const onMissing = ignoringGaps(
    "the plan reports the later gaps of an object that is removed or has changed since",
  );
  for await (const change of objectChanges(store, { keys, ...since }, onMissing)) {
    const candidate = open.get(change.key);
    if (candidate === undefined || uidOf(change.before) !== uidOf(candidate.wanted)) continue;
    const isEncrypted = candidate.wanted?.encryptionKey !== undefined;
    candidate.lastStored ??= change.after ?? change.before;
    if (!beginsDeletion(change)) continue;
    if (isEncrypted) candidate.removal ??= change;
    else candidate.lastDeletion = change;
    open.delete(change.key);
    if (open.size === 0) return;
  }
}
