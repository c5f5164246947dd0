/**
 * The background task that tracks the cluster version, which determines the features and formats that all
 * members may use. cluster-version-upgrade.ts decides when the version can rise.
 */

import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";
import { clusterVersionText } from "../../state/index.ts";
import type { ServerNode } from "../types.ts";

const POLL_INTERVAL_MS = 100;

export interface ClusterVersionMonitorOptions {
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * Records the cluster version in the data directory, so that a MetaStore release that is too old for that
   * version refuses to open the directory.
   */
  readonly recordVersion: (version: number) => Promise<void>;
}

type MonitoredNode = Pick<ServerNode, "clusterVersion"> & { raiseClusterVersion(): void };

/**
 * Periodically tries to raise the cluster version, which determines the features and data formats that all
 * members may use. Logs each new version and records it in the data directory.
 */
export class ClusterVersionMonitor {
  readonly #node: MonitoredNode;
  readonly #options: ClusterVersionMonitorOptions;
  #timer: Timer | undefined;
  #recordedVersion = 0;
  /**
   * Resolves when the attempt to write the most recent cluster version to the data directory has ended. Never
   * rejects.
   */
  #recorded: Promise<void> = Promise.resolve();

  constructor(node: MonitoredNode, options: ClusterVersionMonitorOptions) {
    this.#node = node;
    this.#options = options;
  }

  /**
   * Starts the periodic check of the cluster version. The first check is immediate, so a single-member
   * cluster proposes a newer version before any later command.
   */
  start(): void {
    this.#poll();
    this.#timer = this.#options.clock.every(POLL_INTERVAL_MS, () => this.#poll());
  }

  /**
   * Records the current cluster version in the data directory and waits for the write. A failure is only
   * logged.
   */
  async recordCurrent(): Promise<void> {
    this.#recordIfChanged();
    await this.#recorded;
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.recordCurrent();
  }

  #poll(): void {
    this.#node.raiseClusterVersion();
    this.#recordIfChanged();
  }

  #recordIfChanged(): void {
    const version = this.#node.clusterVersion;
    if (version === this.#recordedVersion) return;
    this.#recordedVersion = version;
    const { log, recordVersion } = this.#options;
    log.info("cluster version is set", { clusterVersion: clusterVersionText(version) });
    this.#recorded = recordVersion(version).catch((error: unknown) =>
      // The next start tries again. Until then, an older build would find the version in the log and exit.
      log.warn("failed to record the cluster version in the data directory", { error }),
    );
  }
}
