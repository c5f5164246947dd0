import type { Entry } from "../../raft/index.ts";
import { sequenceReader } from "../../state/index.ts";

export interface EarlierIncarnations {
  readonly memberId: bigint;
  /** The newest of which a command was applied. */
  readonly applied: number;
  /** The log as it was found. */
  readonly entries: readonly Entry[];
}

/**
 * The id of a run that starts at `startMs` by the wall clock: that time, or the next one that no earlier run has had. A computer
 * without a battery may show the same time whenever it is switched on, and what the run before had proposed would pass for
 * what this one proposes.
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
