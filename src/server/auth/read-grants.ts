/** Resolves the overlapping grants of one user, so that each key has the earliest revision since which the user may read it. */

import { type ByteString, compare, OPEN_END } from "../../lib/bytes.ts";
import type { ReadGrant } from "./grant-revisions.ts";
import { endOf, type KeyRange } from "./key-ranges.ts";

export class ReadGrants {
  /** The keys at which a grant starts or ends, in ascending order. Each begins a segment, and the last segment has no end. */
  readonly #bounds: ByteString[];
  /** The earliest grant revision of each segment, or infinity if no grant covers it. */
  readonly #revisions: number[];

  constructor(grants: readonly ReadGrant[]) {
    const bounds = new Set(grants.flatMap((grant) => [grant.key, endOf(grant) ?? grant.key]));
    this.#bounds = [...bounds].sort(compare);
    this.#revisions = this.#bounds.map(() => Number.POSITIVE_INFINITY);
    // For a segment that has its revision, a later segment from which to continue. Nested grants would otherwise take quadratic time.
    const skips: number[] = [];
    for (const grant of grants.toSorted((left, right) => left.revision - right.revision)) {
      const end = endOf(grant);
      const stop = end === undefined ? bounds.size : this.#segmentOf(end);
      for (let at = this.#segmentOf(grant.key); at < stop;) {
        const next = skips[at];
        if (next === undefined) this.#revisions[at] = grant.revision;
        skips[at] = Math.max(next ?? 0, stop);
        at = next ?? at + 1;
      }
    }
  }

  /** Divides a range into parts with one grant revision each, in ascending order. That of a part without a grant is infinity. */
  partsOf(range: KeyRange): ReadGrant[] {
    const end = endOf(range);
    const parts: ReadGrant[] = [];
    let key: ByteString | undefined = range.key;
    for (let at = this.#segmentOf(key); key !== undefined && (end === undefined || key < end); at++) {
      const revision = this.#revisions[at] ?? Number.POSITIVE_INFINITY;
      const bound = this.#bounds[at + 1];
      const next = end === undefined || (bound !== undefined && bound < end) ? bound : end;
      const joined = parts.at(-1)?.revision === revision ? parts.pop() : undefined;
      parts.push({ key: joined?.key ?? key, rangeEnd: next ?? OPEN_END, revision });
      key = next;
    }
    return parts;
  }

  /** Returns the index of the segment that contains a key, or -1 if the key precedes all segments. */
  #segmentOf(key: ByteString): number {
    let low = 0;
    for (let high = this.#bounds.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#bounds[middle] as ByteString) <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
