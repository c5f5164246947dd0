/** Decides which chains an archiver removes, and removes them in an order that is safe to interrupt. */

import { timelineReason } from "../../lib/timeline.ts";
import {
  type Catalog,
  type Chain,
  concurrentWith,
  findTimeline,
  furthestChain,
  isRestorable,
} from "./catalog.ts";
import type { ChainObject } from "./format.ts";
import type { ObjectStore } from "./store/index.ts";

/** The age after which another archiver's unfinished base counts as abandoned. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;
/** The time by which the interval between two bases can exceed twice `--base-every` without a suspicion of the clock. */
const STEP_SLACK_MS = 60_000;

export interface RetentionPolicy {
  /** The folder of the chain that this archiver is writing. */
  readonly folder: string;
  readonly keepMs: number;
  readonly baseEveryMs: number;
  readonly nowMs: number;
}

/**
 * Returns the chains to remove, oldest first. They precede the archiver's own chain in its timeline or in an earlier
 * one that was not in use at the same time. There are none unless that chain is intact.
 */
export function expiredChains(catalog: Catalog, policy: RetentionPolicy): Chain[] {
  const own = catalog.chains.find(({ folder }) => folder === policy.folder);
  if (own === undefined || !isRestorable(own) || own.damage !== undefined) return [];
  const { timelines } = catalog;
  const chains = timelines.flat();
  const nowMs = Math.min(policy.nowMs, own.restorable.end.timeMs);
  const intact = chains.slice(0, chains.indexOf(own) + 1).filter(isRestorable);
  const oldestNeeded = newestBaseOlderThan(policy.keepMs, intact, nowMs, policy.baseEveryMs);
  // The end of a timeline stays until a later timeline is old enough. If that one started empty, the end is the only copy of the data.
  const ends = timelines
    .filter(
      (timeline, at) =>
        timeline.includes(oldestNeeded!) ||
        timelines[at + 1]?.[0]?.timeline.reason === timelineReason.bootstrap,
    )
    .map((timeline): Chain | undefined => furthestChain(timeline));
  const foreign = concurrentWith(timelines, findTimeline(catalog, own.timeline.id)!).flat();
  const expired = chains
    .slice(0, oldestNeeded === undefined ? 0 : chains.indexOf(oldestNeeded))
    .filter((chain) => !ends.includes(chain) && !foreign.includes(chain))
    .filter(({ points }) => points.every(({ timeMs }) => timeMs < nowMs - policy.keepMs));
  const abandoned = catalog.chains.filter(
    ({ points, startMs }) =>
      points.length === 0 && startMs < Math.min(own.startMs, nowMs - ABANDONED_AFTER_MS),
  );
  return [...abandoned, ...expired];
}

/**
 * Returns the last of `chains` whose base is at least `ageMs` old. The age is the sum of the intervals between the later
 * bases. An interval that is much longer than `baseEveryMs` may be a jump of the clock. The first such interval counts as
 * nothing, and any other as `baseEveryMs`.
 */
function newestBaseOlderThan(
  ageMs: number,
  chains: readonly Chain[],
  nowMs: number,
  baseEveryMs: number,
): Chain | undefined {
  let laterMs = nowMs;
  let sumMs = 0;
  let jumps = 0;
  return chains.findLast(({ startMs }) => {
    const stepMs = Math.max(0, laterMs - startMs);
    if (stepMs <= 2 * baseEveryMs + STEP_SLACK_MS) sumMs += stepMs;
    else if (jumps++ > 0) sumMs += baseEveryMs;
    laterMs = startMs;
    return sumMs >= ageMs;
  });
}

/** The order of removal. Without its heads and its manifest, a chain counts as incomplete instead of damaged. */
const removalOrder: readonly ChainObject["kind"][] = ["head", "manifest", "part", "segment", "bridge"];

export async function removeChain(
  store: ObjectStore,
  objects: readonly ChainObject[],
  signal: AbortSignal,
): Promise<void> {
  for (const kind of removalOrder)
    for (const object of objects) if (object.kind === kind) await store.delete(object.key, signal);
}
