/**
 * Archive format 1 has the objects of format 2, in folders with three forms of names. The first form has only a digest of the
 * cluster's fingerprint, the second calls the timeline a history, and the third is that of format 2.
 */

import { type TimelineRecord, timelineReason } from "../../lib/timeline.ts";
import { earlierTimeline } from "../fingerprint.ts";

const WITHOUT_TIMELINE = /^v1-([^-]+)-([\da-f]{12})-([\da-f]{16})$/;
/** A forced recovery began no timeline, but moved the term to a later era of this many terms. */
const TERMS_PER_ERA = 10_000;

/** Returns the name that a chain's folder has in format 2. Any other name is returned as it is. */
export function upgradeChainFolder(folder: string): string {
  const [, start, digest, id] = WITHOUT_TIMELINE.exec(folder) ?? [];
  if (digest === undefined) return folder.replace(/^v1-([^-]+)-(?:h|tl)/, "v2-$1-tl");
  return `v2-${start}-tl${earlierTimeline(digest, 0).id}-bootstrap-${start}-r1-p-f0-${id}`;
}

interface Point {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly timeMs: number;
}

interface ListedChain {
  readonly folder: string;
  readonly timeline: TimelineRecord;
  /** In log order. */
  readonly points: readonly Point[];
}

/**
 * Completes the timelines of the chains from before timelines, which only a whole listing shows. The chains of one cluster get
 * one record. If a forced recovery has discarded entries of a chain, the chains up to that one become a parent timeline.
 */
export function upgradeTimelines<Chain extends ListedChain>(chains: readonly Chain[]): Chain[] {
  const records = new Map<Chain, TimelineRecord>();
  const earlier = chains.filter(({ folder }) => WITHOUT_TIMELINE.test(folder));
  for (const id of new Set(earlier.map(({ timeline }) => timeline.id))) {
    const cluster = chains.filter(({ timeline, points }) => timeline.id === id && points.length > 0);
    const forks = cluster.filter((chain) => earlier.includes(chain) && hasLostEntries(chain, cluster));
    const eras = [...new Set(forks.map(lastEraOf))].sort((left, right) => left - right);
    const timeMs = Math.min(...cluster.map(({ timeline }) => timeline.timeMs));
    let record = earlierTimeline(id, timeMs);
    let rest = cluster;
    for (const era of eras) {
      // The last timeline keeps the ID, because that is the one which the members derive.
      const parent = { ...record, id: id.slice(0, 12) + (era + 1).toString(16).padStart(4, "0") };
      for (const chain of rest) records.set(chain, parent);
      rest = rest.filter((chain) => lastEraOf(chain) > era);
      const [first] = rest
        .flatMap(({ points }) => points.find(({ term }) => eraOf(term) > era)!)
        .sort((left, right) => left.timeMs - right.timeMs);
      record = {
        id,
        reason: timelineReason.forced,
        timeMs: Math.max(first!.timeMs, parent.timeMs + 1),
        firstRevision: first!.revision,
        parentId: parent.id,
        forkRevision: 0,
      };
    }
    for (const chain of rest) records.set(chain, record);
  }
  return chains.map((chain) => ({ ...chain, timeline: records.get(chain) ?? chain.timeline }));
}

/** Returns whether a later era has reached an index at which `chain` has an entry of its own. */
function hasLostEntries(chain: ListedChain, cluster: readonly ListedChain[]): boolean {
  const lastEra = lastEraOf(chain);
  const { index: lastIndex } = chain.points.at(-1)!;
  return cluster.some(({ points }) =>
    points.some(({ term, index }) => eraOf(term) > lastEra && index <= lastIndex),
  );
}

const eraOf = (term: number): number => Math.floor(term / TERMS_PER_ERA);

const lastEraOf = ({ points }: ListedChain): number => eraOf(points.at(-1)!.term);
