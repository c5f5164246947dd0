/**
 * Sorts leases by remaining time for the RPC that lists all leases. There may be a million leases, so the
 * merge sort runs in small steps to avoid blocking the event loop.
 */

import type { Steps } from "../util/time-slicing.ts";

/**
 * Number of leases that the sort processes before it yields to the event loop. A batch of this size takes one
 * or two milliseconds.
 */
const LEASES_PER_BATCH = 2_000;

interface Listed {
  readonly id: bigint;
  readonly remainingMs: number;
}

/** Returns the ids of the leases in ascending order of remaining time. */
export function* idsInOrder<L extends { readonly id: bigint }>(
  leases: Iterable<L>,
  remainingMs: (lease: L) => number,
): Steps<bigint[]> {
  let runs: Listed[][] = [];
  let run: Listed[] = [];
  for (const lease of leases) {
    run.push({ id: lease.id, remainingMs: remainingMs(lease) });
    if (run.length < LEASES_PER_BATCH) continue;
    runs.push(run.sort(byRemainingTime));
    run = [];
    yield;
  }
  runs.push(run.sort(byRemainingTime));
  while (runs.length > 1) {
    const merged: Listed[][] = [];
    for (let i = 0; i < runs.length; i += 2) merged.push(yield* merge(runs[i]!, runs[i + 1] ?? []));
    runs = merged;
  }
  const ids: bigint[] = [];
  for (const { id } of runs[0]!) {
    ids.push(id);
    if (ids.length % LEASES_PER_BATCH === 0) yield;
  }
  return ids;
}

/** Merges two sorted runs. On a tie, the element from `left` comes first. */
function* merge(left: readonly Listed[], right: readonly Listed[]): Steps<Listed[]> {
  if (right.length === 0) return [...left];
  const merged: Listed[] = [];
  let taken = 0;
  for (const next of right) {
    for (; taken < left.length && left[taken]!.remainingMs <= next.remainingMs; taken++) {
      merged.push(left[taken]!);
      if (merged.length % LEASES_PER_BATCH === 0) yield;
    }
    merged.push(next);
    if (merged.length % LEASES_PER_BATCH === 0) yield;
  }
  for (; taken < left.length; taken++) {
    merged.push(left[taken]!);
    if (merged.length % LEASES_PER_BATCH === 0) yield;
  }
  return merged;
}

function byRemainingTime(left: Listed, right: Listed): number {
  return left.remainingMs - right.remainingMs;
}
