/** Seeded random choices of the targets and parameters of faults. */

import type { Prng } from "../../../../src/lib/prng.ts";
import type { Cluster, LinkFault, Member } from "../harness/index.ts";

export function shuffled<T>(items: readonly T[], prng: Prng): T[] {
  const rest = [...items];
  const out: T[] = [];
  while (rest.length > 0) out.push(...rest.splice(prng.below(rest.length), 1));
  return out;
}

export function between(prng: Prng, low: number, high: number): number {
  return low + prng.below(high - low);
}

/** Returns a random fault that cuts a link. */
export function pickLinkCut(prng: Prng): LinkFault {
  const kinds = ["stall", "drop", "reset"] as const;
  return { kind: kinds[prng.below(kinds.length)]! };
}

/**
 * Returns the leader with probability 3/5, and otherwise a random running member. Returns undefined if no
 * member is running.
 */
export async function pickVictim(cluster: Cluster, prng: Prng): Promise<Member | undefined> {
  const [wantsLeader, pick] = [prng.below(5) < 3, prng.below(1_000)];
  const leader = wantsLeader ? await cluster.leader() : undefined;
  const { upMembers } = cluster;
  return leader ?? upMembers[pick % Math.max(1, upMembers.length)];
}

/** Splits the member names into a random minority and the remaining majority. */
export function pickMinority(cluster: Cluster, prng: Prng): { minority: string[]; majority: string[] } {
  const names = shuffled(cluster.names, prng);
  const largest = Math.floor((names.length - 1) / 2);
  const size = 1 + prng.below(Math.max(1, largest));
  return { minority: names.slice(0, size), majority: names.slice(size) };
}
