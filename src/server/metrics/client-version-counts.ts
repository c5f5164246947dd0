/** Keeps the counts behind the Prometheus metric that shows which API versions clients use. */

import { limits } from "../../lib/limits.ts";
import type { CounterCell } from "../../lib/metrics/registry.ts";

/** Matches the versions that etcd clients send: "X.Y" or "X.Y.Z", with an optional build suffix. */
const versionPattern = /^\d{1,4}\.\d{1,4}(?:\.\d{1,4})?(?:[-+][\w.+-]{1,16})?$/;

/**
 * Counts requests by the API version that the client reports in its gRPC metadata. As in etcd, a missing
 * version counts as "unknown". To bound the number of time series, a version counts as "other" if it is
 * malformed or if too many distinct versions have been seen.
 */
export class ClientVersionCounts {
  readonly #create: (version: string) => CounterCell;
  readonly #cells = new Map<string, CounterCell>();
  readonly #unknown: CounterCell;
  #other: CounterCell | undefined;

  constructor(create: (version: string) => CounterCell) {
    this.#create = create;
    this.#unknown = create("unknown");
  }

  cell(version: string | undefined): CounterCell {
    if (version === undefined) return this.#unknown;
    return this.#cells.get(version) ?? this.#add(version);
  }

  #add(version: string): CounterCell {
    if (this.#cells.size >= limits.clientVersionsMax || !versionPattern.test(version)) {
      this.#other ??= this.#create("other");
      return this.#other;
    }
    const fresh = this.#create(version);
    this.#cells.set(version, fresh);
    return fresh;
  }
}
