/**
 * Chooses the incarnation id, which distinguishes the commands of one process lifetime of a member from those
 * of its other lifetimes.
 */

import type { Entry } from "../../raft/index.ts";
import { sequenceReader } from "../../state/index.ts";

export interface EarlierIncarnations {
  readonly memberId: bigint;
  /** The highest process id (incarnation id) under which a command of this member has been applied. */
  readonly applied: number;
  /** The log entries recovered at startup. */
  readonly entries: readonly Entry[];
}

/**
 * Returns the id that marks this process's commands in the log. It is the start time `startMs`, incremented
 * while an earlier process of this member is known to have used it. That can happen on a host that boots with
 * the same clock time again.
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
