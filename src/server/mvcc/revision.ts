/** Constants and checks for revisions, the logical clock of the store. */

import type { ResponseHeader } from "../../codec/index.ts";
import { RequestError } from "../../lib/errors.ts";

/** Revision of an empty store. As in etcd, the first write creates revision 2. */
export const FIRST_REVISION = 1;
/** The compact revision of a store that was never compacted. */
export const NEVER_COMPACTED = -1;
/** A revision that a read in a transaction finds compacted in every store. */
export const ALWAYS_COMPACTED = NEVER_COMPACTED - 1;

/** The range of revisions that can be read. */
export interface RevisionWindow {
  readonly currentRevision: number;
  readonly compactRevision: number;
}

/**
 * Throws the RequestError futureRevision or compacted if `revision` cannot be read. The compact revision
 * itself is readable.
 */
export function assertReadable(revision: number, window: RevisionWindow): void {
  if (revision > window.currentRevision) throw new RequestError("futureRevision");
  if (revision < window.compactRevision) throw new RequestError("compacted");
}

/** Returns a response header with only the revision set. The API services fill in the other fields. */
export function headerAt(revision: number): ResponseHeader {
  return { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 };
}
