/**
 * The background task that tracks the cluster version, which determines the features and formats that all
 * members may use. cluster-version-upgrade.ts decides when the version can rise.
 */

import type { Timer } from "../../../lib/clock.ts";
import { clusterVersionText } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

const POLL_INTERVAL_MS = 100;

/**
 * Periodically tries to raise the cluster version, which determines the features and data formats that all
 * members may use. Logs each new version and records it in the data directory.
 */
export class ClusterVersionMonitor {
  readonly #node: MemberNode;
  readonly #recordVersion: (version: number) => Promise<void>;
  #timer: Timer | undefined;
  #recordedVersion = 0;
  /**
   * Resolves when the attempt to write the most recent cluster version to the data directory has ended. Never
   * rejects.
   */
  #recorded: Promise<void> = Promise.resolve();

  /** `recordVersion` writes the version to the data directory, so that a release that is too old refuses to open it. */
  constructor(node: MemberNode, recordVersion: (version: number) => Promise<void>) {
    this.#node = node;
    this.#recordVersion = recordVersion;
  }

  /**
   * Starts the periodic check of the cluster version. The first check is immediate, so a single-member
   * cluster proposes a newer version before any later command.
   */
  start(): void {
    this.#poll();
    this.#timer = this.#node.clock.every(POLL_INTERVAL_MS, () => this.#poll());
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
    this.#node.versionUpgrade.proposeIfSupported();
    this.#node.operationSupport.ask();
    this.#recordIfChanged();
  }

  #recordIfChanged(): void {
    const version = this.#node.state.clusterVersion;
    if (version === this.#recordedVersion) return;
    this.#recordedVersion = version;
    const { log } = this.#node;
    log.info("cluster version is set", {
      clusterVersion: clusterVersionText(version),
      clusterLevel: version,
    });
    this.#recorded = this.#recordVersion(version).catch((error: unknown) =>
      // The next start tries again. Until then, an older build would find the version in the log and exit.
      log.warn("failed to record the cluster version in the data directory", { error }),
    );
  }
}
