/** Serves a watcher's progress request with reads, for a server whose progress notifications cannot be relied on. */

import { once } from "node:events";
import { MetaStoreError } from "../errors.ts";
import { KeyRange } from "../kv/key.ts";
import { isQuietSpan, type QuietSpanTools } from "./quiet-span.ts";
import type { Subscription } from "./subscription.ts";

/**
 * Reports progress to the watcher once it is known to have every event up to the revision of the subscription's goal, or
 * reports why that is unknown. If the watch ends on the server first, the goal remains for the next one.
 */
export async function checkProgress(
  subscription: Subscription,
  tools: Pick<QuietSpanTools, "clock" | "kv" | "watchAll">,
): Promise<void> {
  const { goal, watchId, watcher, request } = subscription;
  const range = new KeyRange(request.key, request.rangeEnd);
  const onStep = (): void => void watcher.responseCount++;
  const detached = new AbortController();
  let round = new AbortController();
  subscription.goal = undefined;
  subscription.check = {
    interrupt: () => {
      if (subscription.watchId !== watchId) detached.abort();
      round.abort();
    },
  };
  try {
    const to = goal?.revision ?? (await tools.kv.revisionAt(range.key, detached.signal));
    while (!detached.signal.aborted && subscription.reachedRevision < to) {
      round = new AbortController();
      const { signal } = round;
      try {
        const isQuiet = await isQuietSpan(
          { ...tools, onStep, signal },
          range,
          subscription.reachedRevision,
          to,
        );
        if (signal.aborted) continue;
        if (isQuiet) subscription.reach(to);
        else await once(signal, "abort");
      } catch (error) {
        if (!signal.aborted) throw error;
      }
    }
    if (!detached.signal.aborted) watcher.progressed(to);
  } catch (error) {
    if (!(error instanceof MetaStoreError)) throw error;
    if (!detached.signal.aborted) watcher.unconfirmed(error);
  } finally {
    subscription.check = undefined;
    if (detached.signal.aborted) subscription.goal ??= goal;
  }
}
