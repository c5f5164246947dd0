/** Looks up the most recent change to a key at a revision, including its deletion. */

import type { ByteString } from "../../../lib/bytes.ts";
import type { Engine, VersionedRecord } from "../../storage/index.ts";
import { andThen, type MaybePromise } from "../../util/maybe-promise.ts";
import { prefetchAtRevision } from "../prefetch.ts";
import { assertReadable, type RevisionWindow } from "../revision.ts";

/**
 * Returns the last put or deletion of `key` at or before `revision`, or undefined if the retained history has none.
 * @throws RequestError if `revision` is compacted or in the future.
 */
export function lastChangeAt(
  engine: Engine,
  key: ByteString,
  revision: number,
  window: RevisionWindow,
): MaybePromise<VersionedRecord | undefined> {
  assertReadable(revision, window);
  return andThen(engine.loader?.view([prefetchAtRevision(key, revision)]) ?? engine, (view) => {
    const record = view.newest(key, revision);
    // Members differ in whether compaction has already removed this tombstone, but must return the same result.
    return record?.tombstone && record.modRevision < window.compactRevision ? undefined : record;
  });
}
