/** Counts injected faults and other notable events by kind, for the report of a simulation. */
export class FaultCounts {
  readonly #counts = new Map<string, number>();

  add(kind: string, count = 1): void {
    if (count > 0) this.#counts.set(kind, this.of(kind) + count);
  }

  of(kind: string): number {
    return this.#counts.get(kind) ?? 0;
  }

  addAll(other: FaultCounts): void {
    for (const [kind, count] of other.entries()) this.add(kind, count);
  }

  /** Returns the counts, sorted by kind. */
  entries(): [string, number][] {
    return [...this.#counts].sort(([left], [right]) => (left < right ? -1 : 1));
  }
}
