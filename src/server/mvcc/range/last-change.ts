/** Looks up the most recent change to a key, including its deletion. */

import type { ByteString } from "../../../lib/bytes.ts";
import type { EngineLoader, EngineView } from "../../storage/index.ts";
import { prefetchAtRevision } from "../prefetch.ts";
import type { RevisionWindow } from "../revision.ts";
import type { LastChange } from "../types.ts";

/**
 * Returns the revision at which `key` last changed, and whether that change deleted it. Returns undefined if
 * the key is not in the retained history.
 */
export function lastChangeIn(
  view: EngineView,
  key: ByteString,
  window: RevisionWindow,
): LastChange | undefined {
  const record = view.newest(key, window.currentRevision);
  // Members differ in whether compaction has already removed this tombstone, but must return the same result.
  if (record === undefined || (record.tombstone && record.modRevision < window.compactRevision))
    return undefined;
  return { revision: record.modRevision, isRemoval: record.tombstone };
}

/** Loads a key from disk, and returns the revision of its last change and whether that change deleted it. */
export async function lastChangeAsync(
  loader: EngineLoader,
  key: ByteString,
  window: RevisionWindow,
): Promise<LastChange | undefined> {
  return lastChangeIn(await loader.view([prefetchAtRevision(key, window.currentRevision)]), key, window);
}
