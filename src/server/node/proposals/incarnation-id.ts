/**
 * Chooses the incarnation id, which distinguishes the commands of one process lifetime of a member from those
 * of its other lifetimes.
 */

import type { Entry } from "../../raft/index.ts";
import { sequenceReader } from "../../state/index.ts";

export interface EarlierIncarnations {
  readonly memberId: bigint;
  /** Id of this member's newest incarnation (process lifetime) that has had a command applied. */
  readonly applied: number;
  /** The log entries recovered at startup. */
  readonly entries: readonly Entry[];
}

/**
 * Returns the id for an incarnation that starts at wall-clock time `startMs`: that time, or the next value
 * that no earlier incarnation is known to have used. A host without a clock battery may boot with the same
 * time again, and the previous incarnation's commands would then be mistaken for this one's.
 */
export function incarnationIdAt(
  startMs: number,
  { memberId, applied, entries }: EarlierIncarnations,
): number {
  let incarnationId = startMs;
  while (incarnationId === applied || isIn(entries, memberId, incarnationId)) incarnationId++;
  return incarnationId;
}

function isIn(entries: readonly Entry[], proposer: bigint, incarnationId: number): boolean {
  const sequenceOf = sequenceReader({ proposer, incarnationId });
  return entries.some(({ data }) => sequenceOf(data) > 0);
}
