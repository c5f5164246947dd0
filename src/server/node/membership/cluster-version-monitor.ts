import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Log } from "../../../lib/logger.ts";
import { clusterVersionText } from "../../state/index.ts";
import type { ServerNode } from "../types.ts";

const LOOK_MS = 100;

export interface VersionKeeperOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Writes into the data directory that an older build must not open it. */
  readonly markData: (version: number) => Promise<void>;
}

type KeptNode = Pick<ServerNode, "clusterVersion"> & { raiseClusterVersion(): void };

/** Looks whether the cluster version can go up, and tells the log and the data directory when it has. */
export class VersionKeeper {
  readonly #node: KeptNode;
  readonly #options: VersionKeeperOptions;
  #timer: Timer | undefined;
  #told = 0;
  /** Settles, and never rejects, when the data is marked with all that was told. */
  #marked: Promise<void> = Promise.resolve();

  constructor(node: KeptNode, options: VersionKeeperOptions) {
    this.#node = node;
    this.#options = options;
  }

  /** A member that is alone proposes at once: what it proposes next is applied behind it. */
  start(): void {
    this.#look();
    this.#timer = this.#options.clock.every(LOOK_MS, () => this.#look());
  }

  /** Resolves when the data is marked with what was agreed on until now. */
  async markKnown(): Promise<void> {
    this.#tell();
    await this.#marked;
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.markKnown();
  }

  #look(): void {
    this.#node.raiseClusterVersion();
    this.#tell();
  }

  #tell(): void {
    const version = this.#node.clusterVersion;
    if (version === this.#told) return;
    this.#told = version;
    const { log, markData } = this.#options;
    log.info("the cluster version is agreed on", { clusterVersion: clusterVersionText(version) });
    this.#marked = markData(version).catch((error: unknown) =>
      // The next start tries again; until then an older build would find out by the log.
      log.warn("could not note the cluster version in the data directory", { error }),
    );
  }
}
