/**
 * Chooses a new id each time a member's process starts (the incarnation id). The member's Raft proposals
 * carry this id, so that proposals from before and after a restart can be told apart.
 */

import type { Entry } from "../../raft/index.ts";
import { sequenceReader } from "../../state/index.ts";

export interface EarlierIncarnations {
  readonly memberId: bigint;
  /**
   * A member's commands carry an id that changes at each restart. This is the highest such id among this
   * member's applied commands.
   */
  readonly applied: number;
  /** The log entries recovered at startup. */
  readonly entries: readonly Entry[];
}

/**
 * Returns the id that marks the Raft proposals of this member until its next restart.
 *
 * The id is the process's start time in milliseconds. It is incremented if an earlier process is known to
 * have used the same value, as can happen on a host whose clock resets at boot.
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
