/**
 * Chooses the incarnation id, which distinguishes the commands of one process lifetime of a member from those
 * of its other lifetimes.
 */

import type { Entry } from "../../raft/index.ts";
import { sequenceReader } from "../../state/index.ts";

export interface EarlierIncarnations {
  readonly memberId: bigint;
  /**
   * The highest incarnation id among this member's applied commands. An incarnation id identifies one run of
   * the member's process.
   */
  readonly applied: number;
  /** The log entries recovered at startup. */
  readonly entries: readonly Entry[];
}

/**
 * Returns an id that distinguishes this run of the member from its earlier runs in the Raft log.
 *
 * The id is the process's start time, incremented past any value that an earlier run is known to have used.
 * Start times can repeat on a host whose clock resets at boot.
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
