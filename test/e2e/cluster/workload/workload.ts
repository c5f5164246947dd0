/** Combines the key, lease and watch clients into the workload of a scenario. */

import { createPrng } from "../../../../src/lib/prng.ts";
import { until } from "../../../support/harness/polling.ts";
import type { Cluster, Member } from "../harness/index.ts";
import { CALL_TIMEOUT_MS } from "./connections.ts";
import { execute } from "./execute.ts";
import { chaosMix, KEY_PREFIX, KEY_PREFIX_END, KeyClient, type OperationMix } from "./key-client.ts";
import { LeaseClient } from "./lease-client.ts";
import { Recorder } from "./recorder.ts";
import { WatchClient } from "./watch-client.ts";

export interface WorkloadOptions {
  readonly clients: number;
  readonly seed: number;
  readonly mix?: OperationMix;
  readonly keyCount?: number;
  readonly pauseMs?: number;
  /** Number of lease clients, in addition to the key clients. */
  readonly leaseClients?: number;
  /** Number of watch clients, in addition to the watch that feeds the event log. */
  readonly watchers?: number;
  readonly areReadsStale?: boolean;
  /** Restricts the members to which the key clients send requests. */
  readonly members?: () => readonly Member[];
}

const ALL_KEYS = "\0";

/** Runs all clients against one cluster, with a shared `Recorder`. */
export class Workload {
  readonly recorder = new Recorder();
  readonly startedMs = performance.now();
  readonly #logWatcher: WatchClient;
  readonly #watchers: WatchClient[] = [];
  readonly #leaseClients: LeaseClient[] = [];
  readonly #running: Promise<void>[] = [];
  readonly #watching: Promise<void>[] = [];
  #isStopped = false;
  #failure: unknown;

  private constructor(cluster: Cluster, options: WorkloadOptions) {
    const prng = createPrng(options.seed);
    const { recorder } = this;
    const seed = (): number => prng.below(2 ** 31);
    const shared = { cluster, recorder };
    this.#logWatcher = new WatchClient({
      ...shared,
      seed: seed(),
      key: ALL_KEYS,
      rangeEnd: ALL_KEYS,
      prevKv: true,
      startRevision: () => 1,
      onEvents: (events, atMs) => recorder.log.append(events, atMs),
    });
    for (let i = 0; i < (options.watchers ?? 2); i++) {
      const watchPrng = createPrng(seed());
      this.#watchers.push(
        new WatchClient({
          ...shared,
          seed: seed(),
          prevKv: i % 2 === 1,
          ...(i % 3 === 2
            ? { key: `${KEY_PREFIX}1`, rangeEnd: "" }
            : { key: KEY_PREFIX, rangeEnd: KEY_PREFIX_END }),
          // Start at the current revision, at an earlier revision or at a future revision.
          startRevision: () =>
            watchPrng.below(3) === 0 ? 0 : Math.max(1, recorder.log.last - 100 + watchPrng.below(120)),
        }),
      );
    }
    this.#watching.push(
      ...[this.#logWatcher, ...this.#watchers].map((watcher) => this.#guard(watcher.run())),
    );
    const isStopped = (): boolean => this.#isStopped;
    for (let i = 0; i < options.clients; i++) {
      const client = new KeyClient({
        ...shared,
        seed: seed(),
        mix: options.mix ?? chaosMix,
        keyCount: options.keyCount ?? 8,
        pauseMs: options.pauseMs ?? 10,
        areReadsStale: options.areReadsStale ?? false,
        ...(options.members === undefined ? {} : { members: options.members }),
      });
      this.#running.push(this.#guard(client.run(isStopped)));
    }
    for (let i = 0; i < (options.leaseClients ?? 0); i++) {
      const client = new LeaseClient({ ...shared, seed: seed() });
      this.#leaseClients.push(client);
      this.#running.push(this.#guard(client.run(isStopped)));
    }
  }

  static start(cluster: Cluster, options: WorkloadOptions): Workload {
    return new Workload(cluster, options);
  }

  /**
   * The highest revision in the event log. Compacting up to this revision loses no event that the checks
   * need.
   */
  get loggedRevision(): number {
    return this.recorder.log.last;
  }

  /**
   * Compacts through `member` and records the operation. Returns false if the request failed or its outcome
   * is unknown.
   */
  async compact(member: Member, revision: number): Promise<boolean> {
    const request = { kind: "compaction", revision } as const;
    const client = this.recorder.newClient();
    const { outcome } = await this.recorder.perform("compaction", client, request, () =>
      execute(member.admin.client, request, { timeoutMs: CALL_TIMEOUT_MS }),
    );
    return outcome === "ok";
  }

  get watchEventCount(): number {
    return [this.#logWatcher, ...this.#watchers].reduce((sum, watcher) => sum + watcher.eventCount, 0);
  }

  get watchResumeCount(): number {
    return [this.#logWatcher, ...this.#watchers].reduce((sum, watcher) => sum + watcher.resumeCount, 0);
  }

  get leaseKeysLeft(): number {
    return this.#leaseClients.reduce((sum, client) => sum + client.liveKeys.length, 0);
  }

  /** Stops the key and lease clients, but not the watches. Rethrows the first error that a client threw. */
  async stopClients(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Stops the watches once the event log has reached `revision`. */
  async stopWatches(revision: number, limitMs = 20_000): Promise<void> {
    try {
      await until(
        () => (this.recorder.log.last >= revision ? true : undefined),
        `the watch on all keys has seen revision ${revision}`,
        limitMs,
      );
    } finally {
      for (const watcher of [this.#logWatcher, ...this.#watchers]) watcher.stop();
      await Promise.all(this.#watching);
    }
  }

  /** Stops all clients without waiting for the watches to catch up. */
  async abort(): Promise<void> {
    this.#isStopped = true;
    for (const watcher of [this.#logWatcher, ...this.#watchers]) watcher.stop();
    await Promise.all([...this.#running, ...this.#watching]);
  }

  async #guard(running: Promise<void>): Promise<void> {
    try {
      await running;
    } catch (error) {
      // An error in one client invalidates the run, so stop the others too.
      this.#failure ??= error;
      this.#isStopped = true;
    }
  }
}
