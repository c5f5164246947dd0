/** Closes a gap between two chains with the log that the members still have. DESIGN.md describes bridges. */

import type { ArchivedEntry } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { errorCode } from "../../lib/errors.ts";
import type { ArchiverContext } from "./archiver-context.ts";
import type { Gap } from "./catalog.ts";
import { encodeEntries, sealObject } from "./format.ts";
import { ENTRY_OVERHEAD_BYTES } from "./log-follower.ts";

/** Maximum time that a member may be silent while it sends the entries of a bridge. */
const SILENCE_MS = 10_000;

/**
 * Adds the entries of a gap to the chain that precedes it. Returns false if the members no longer have them, if that
 * chain is damaged, or if the timeline has no secret with which a reader could verify the bridge.
 */
export async function bridgeGap(
  context: ArchiverContext,
  { timeline, before, after }: Gap,
  timelineSecret: string,
  signal: AbortSignal,
): Promise<boolean> {
  const { follow, encryption } = context.options;
  const chain = timeline.find(({ restorable }) => restorable?.end === before)!;
  if (chain.damage !== undefined || timelineSecret === "") return false;
  // A name has the term only for a checkpoint, so the bridge repeats any entries that follow the last one.
  const position = { timelineId: chain.timeline.id, index: before.index, term: before.term, entryHash: "" };
  let lastIndex = before.index;
  let held: ArchivedEntry[] = [];
  let heldBytes = 0;
  try {
    for await (const event of follow(
      { position, checkpointIntervalMs: 0 },
      { timeoutMs: SILENCE_MS, signal },
    )) {
      if (event.kind !== "entries") continue;
      for (const entry of event.entries.slice(0, after.index - lastIndex)) {
        assert(
          entry.index === ++lastIndex,
          `the member has sent entry ${entry.index} instead of ${lastIndex}`,
        );
        held.push(entry);
        heldBytes += entry.data.length + ENTRY_OVERHEAD_BYTES;
      }
      const isComplete = lastIndex === after.index;
      if (!isComplete && heldBytes < context.objectBytes) continue;
      const point = isComplete ? after : before;
      const name = { kind: "bridge", firstIndex: held[0]!.index, lastIndex, point } as const;
      const place = { folder: chain.folder, name, previous: timelineSecret };
      const { key, bytes } = await sealObject(place, encodeEntries(held), encryption);
      await context.put(key, bytes, signal);
      if (isComplete) return true;
      held = [];
      heldBytes = 0;
    }
  } catch (error) {
    if (errorCode(error) !== "OUT_OF_RANGE") throw error;
  }
  return false;
}
