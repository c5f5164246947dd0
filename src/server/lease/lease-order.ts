import type { Steps } from "../../lib/async/time-slicing.ts";

/** Leases sorted, merged or copied at once: a millisecond or two. */
const LEASES_PER_BITE = 2_000;

interface Listed {
  readonly id: bigint;
  readonly remainingMs: number;
}

/** The ids of the leases, the one with the least time left first. */
export function* idsInOrder<L extends { readonly id: bigint }>(
  leases: Iterable<L>,
  remainingMs: (lease: L) => number,
): Steps<bigint[]> {
  let runs: Listed[][] = [];
  let run: Listed[] = [];
  for (const lease of leases) {
    run.push({ id: lease.id, remainingMs: remainingMs(lease) });
    if (run.length < LEASES_PER_BITE) continue;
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
    if (ids.length % LEASES_PER_BITE === 0) yield;
  }
  return ids;
}

/** Of equal ones, those on the left come first. */
function* merge(left: readonly Listed[], right: readonly Listed[]): Steps<Listed[]> {
  if (right.length === 0) return [...left];
  const merged: Listed[] = [];
  let taken = 0;
  for (const next of right) {
    for (; taken < left.length && left[taken]!.remainingMs <= next.remainingMs; taken++) {
      merged.push(left[taken]!);
      if (merged.length % LEASES_PER_BITE === 0) yield;
    }
    merged.push(next);
    if (merged.length % LEASES_PER_BITE === 0) yield;
  }
  for (; taken < left.length; taken++) {
    merged.push(left[taken]!);
    if (merged.length % LEASES_PER_BITE === 0) yield;
  }
  return merged;
}

function byRemainingTime(left: Listed, right: Listed): number {
  return left.remainingMs - right.remainingMs;
}
