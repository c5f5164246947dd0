import { limits } from "../../lib/limits.ts";
import type { CounterCell } from "../../lib/metrics/registry.ts";

/** Matches the versions that etcd clients send: "X.Y" or "X.Y.Z", with an optional build suffix. */
const versionPattern = /^\d{1,4}\.\d{1,4}(?:\.\d{1,4})?(?:[-+][\w.+-]{1,16})?$/;

/**
 * Counters by the `client-api-version` metadata of a request. As in etcd, requests without it count as
 * "unknown". Malformed versions, and new ones beyond limits.clientVersionsMax, count as "other", so that
 * clients cannot create unlimited time series.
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
