/**
 * Provides hashes of the key-value store's history. Comparing the hashes of different members reveals whether
 * their data has diverged.
 */

import type { Clock } from "../../lib/clock.ts";
import { doublingBounds, type Histogram, type Metrics } from "../../lib/metrics/metrics.ts";
import type { Engine } from "../storage/index.ts";
import type { Compactor } from "./compaction.ts";
import { type HashScope, hashRecords } from "./hash.ts";
import { assertReadable, type RevisionWindow } from "./revision.ts";
import type { ContentHash } from "./types.ts";

export interface StoreHasherOptions {
  readonly engine: Engine;
  readonly compactor: Compactor;
  /**
   * Supplies the key-value store's current revision and compact revision. They are read each time the store's
   * history is about to be hashed.
   */
  readonly store: RevisionWindow;
  /** Returns a number that changes whenever the store is restored from a snapshot. */
  readonly epochOf: () => number;
  readonly yieldControl: () => Promise<void>;
  readonly clock: Pick<Clock, "nowMs">;
  readonly metrics: Metrics;
}

/**
 * A running computation of the hash of the key-value history. Requests for the same hash share its result.
 * Requests for a different hash wait until it has ended.
 */
interface RunningHash {
  readonly scope: HashScope;
  readonly epoch: number;
  readonly hash: Promise<number>;
  /** Resolves when the hash computation has ended, even if it failed. Never rejects. */
  readonly ended: Promise<void>;
}

/**
 * Serves HashKV requests. Some compactions compute a hash of the history, and a request for such a
 * compaction's revision reuses the hash if it is still cached. Otherwise the hash is computed on demand.
 */
export class StoreHasher {
  readonly #engine: Engine;
  readonly #compactor: Compactor;
  readonly #store: RevisionWindow;
  readonly #epochOf: () => number;
  readonly #yieldControl: () => Promise<void>;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #seconds: Histogram;
  /**
   * The computation of a HashKV result that is in progress, if any. Only one runs at a time, because each
   * takes seconds on a large store and clients that time out send more requests.
   */
  #hashing: RunningHash | undefined;

  constructor(options: StoreHasherOptions) {
    this.#engine = options.engine;
    this.#compactor = options.compactor;
    this.#store = options.store;
    this.#epochOf = options.epochOf;
    this.#yieldControl = options.yieldControl;
    this.#clock = options.clock;
    this.#seconds = options.metrics.histogram(
      "etcd_mvcc_hash_rev_duration_seconds",
      "Time to compute the hash of the store at a revision, in seconds.",
      doublingBounds(0.01, 15),
    );
  }

  /**
   * Returns the hash of the key-value history up to `revision`, as etcd's HashKV does. Revision 0 means the
   * current revision.
   */
  async hashKv(revision: number): Promise<ContentHash> {
    for (;;) {
      const remembered = revision === 0 ? undefined : this.#compactor.hashOf(revision);
      if (remembered !== undefined) {
        return { hash: remembered.hash, compactRevision: remembered.compactRevision, hashRevision: revision };
      }
      if (revision > 0) assertReadable(revision, this.#store);
      const epoch = this.#epochOf();
      const hashRevision = revision === 0 ? this.#store.currentRevision : revision;
      const compactRevision = this.#store.compactRevision;
      const scope = { compactRevision, revision: hashRevision, keptTombstones: "none" } as const;
      const isSameHash =
        this.#hashing?.epoch === epoch &&
        this.#hashing.scope.revision === hashRevision &&
        this.#hashing.scope.compactRevision === compactRevision;
      if (this.#hashing !== undefined && !isSameHash) {
        await this.#hashing.ended;
        continue;
      }
      this.#hashing ??= this.#beginHash(scope);
      const hash = await this.#hashing.hash;
      // If the store was restored meanwhile, the hash mixes two states and must be computed again.
      if (epoch === this.#epochOf()) return { hash, compactRevision, hashRevision };
    }
  }

  #beginHash(scope: HashScope): RunningHash {
    const unpin = this.#compactor.pin(scope.compactRevision);
    const startMs = this.#clock.nowMs();
    const hash = hashRecords(this.#engine, scope, this.#yieldControl);
    const end = (): void => {
      unpin();
      this.#hashing = undefined;
    };
    const ended = hash.then(() => {
      end();
      this.#seconds.observe((this.#clock.nowMs() - startMs) / 1e3);
    }, end);
    return { scope, epoch: this.#epochOf(), hash, ended };
  }
}
