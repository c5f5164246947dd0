import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Log } from "../../../lib/logger.ts";
import { clusterVersionText } from "../../state/index.ts";
import type { ServerNode } from "../types.ts";

const POLL_INTERVAL_MS = 100;

export interface ClusterVersionMonitorOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Writes into the data directory that an older build must not open it. */
  readonly recordVersion: (version: number) => Promise<void>;
}

type MonitoredNode = Pick<ServerNode, "clusterVersion"> & { raiseClusterVersion(): void };

/** Looks whether the cluster version can go up, and tells the log and the data directory when it has. */
export class ClusterVersionMonitor {
  readonly #node: MonitoredNode;
  readonly #options: ClusterVersionMonitorOptions;
  #timer: Timer | undefined;
  #recordedVersion = 0;
  /** Settles, and never rejects, when the data is marked with all that was told. */
  #recorded: Promise<void> = Promise.resolve();

  constructor(node: MonitoredNode, options: ClusterVersionMonitorOptions) {
    this.#node = node;
    this.#options = options;
  }

  /** A member that is alone proposes at once: what it proposes next is applied behind it. */
  start(): void {
    this.#poll();
    this.#timer = this.#options.clock.every(POLL_INTERVAL_MS, () => this.#poll());
  }

  /** Resolves when the data is marked with what was agreed on until now. */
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
    log.info("the cluster version is agreed on", { clusterVersion: clusterVersionText(version) });
    this.#recorded = recordVersion(version).catch((error: unknown) =>
      // The next start tries again; until then an older build would find out by the log.
      log.warn("could not note the cluster version in the data directory", { error }),
    );
  }
}
