/** Decides which chains can record an erasure that the restore of a point has to honour. */

import type { Erasure } from "../../history/index.ts";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { ancestryOf, type Catalog, isRestorable, type RestorableChain } from "./catalog.ts";
import type { Choice } from "./choose-chain.ts";

/**
 * Returns the erasures of all timelines that share an ancestor with the chosen one. The state of a cluster keeps its erasures, so
 * the furthest readable chain of a timeline has all of them. A chain that cannot be read must not prevent the restore of another.
 *
 * @param erasuresOf - Yields the erasures that one chain records.
 */
export async function collectErasures(
  catalog: Catalog,
  { chain: chosen, target }: Choice,
  erasuresOf: (chain: RestorableChain) => AsyncIterable<Erasure>,
  onWarning: (text: string) => void,
): Promise<Erasure[]> {
  const familyOf = (timeline: TimelineRecord): string[] =>
    ancestryOf(catalog, timeline).flatMap(({ id, parentId }) => (parentId === "" ? [id] : [id, parentId]));
  const family = familyOf(chosen.timeline);
  const erasures: Erasure[] = [];
  for (const timeline of catalog.timelines) {
    if (!familyOf(timeline[0]!.timeline).some((id) => family.includes(id))) continue;
    const chains = timeline
      .filter(isRestorable)
      .sort((left, right) => right.restorable.lastIndex - left.restorable.lastIndex);
    let isWarned = false;
    for (const chain of chains) {
      // The restore itself reads that chain to its end.
      if (
        target.kind === "latest" &&
        timeline.includes(chosen) &&
        chain.restorable.lastIndex <= chosen.restorable.lastIndex
      )
        break;
      try {
        for await (const erasure of erasuresOf(chain)) erasures.push(erasure);
        break;
      } catch (error) {
        if (!(error instanceof StorageFailure || error instanceof UsageError)) throw error;
        if (!isWarned)
          onWarning(
            `cannot check chain ${chain.id} for a later compact --forget, so repeat any after the restore: ${error.message}`,
          );
        isWarned = true;
      }
    }
  }
  return erasures;
}
