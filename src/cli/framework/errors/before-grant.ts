/** Explains a read that has failed as compacted because its revision precedes the user's grant. */

import type { CompactedError, KeyRange, MetaStoreError, Namespace } from "../../../client/index.ts";
import { ExplainedError } from "./explained-error.ts";

/** @param error - An error with `isBeforeGrant`, whose compact revision is that of the grant. */
export function beforeGrantError(error: CompactedError): ExplainedError {
  return new ExplainedError(error, {
    message: "your user cannot read these keys that far back",
    why: `the user was given them at revision ${error.compactRevision}`,
    hint: `specify revision ${error.compactRevision} or a later one; older revisions need root or an earlier grant`,
  });
}

/**
 * Throws {@link beforeGrantError} if the user was given `range` after the store's oldest revision. etcd's API reports a grant as a
 * compaction, so this repeats a read through the History service, which tells them apart.
 */
export async function throwIfGrantedLater(store: Namespace, range: KeyRange): Promise<void> {
  try {
    const { revision } = await store.oldest();
    await store.pastPages(range, { revision, keysOnly: true }).next();
  } catch (error) {
    // After any other failure, the command's own error is the better one to report.
    if (isBeforeGrant(error as MetaStoreError)) throw beforeGrantError(error as CompactedError);
  }
}

export function isBeforeGrant(error: MetaStoreError): boolean {
  return (error as CompactedError).isBeforeGrant === true;
}
