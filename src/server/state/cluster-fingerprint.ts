/**
 * Gives each cluster a second identifier, called its fingerprint, because unrelated clusters can have the
 * same cluster id. Members compare fingerprints when they connect, so that data from unrelated clusters is
 * never mixed.
 */

import type { CommandId } from "./command.ts";

/**
 * Returns an identifier that distinguishes clusters with the same cluster id. It is built from the first
 * command in the Raft log: the id of the member that proposed it, and the start time of that member's
 * process.
 */
export function clusterFingerprintOf({ proposer, incarnationId }: CommandId): string {
  return `${proposer.toString(16)}-${incarnationId.toString(36)}`;
}

/**
 * An identifier that distinguishes clusters with the same cluster id. Clusters can share an id if they were
 * bootstrapped or restored with the same flags. The identifier is derived from the first command in the Raft
 * log, so it needs no log entry of its own.
 */
export class ClusterFingerprint {
  #text = "";

  get text(): string {
    return this.#text;
  }

  /** True until the first command is applied after the cluster was bootstrapped or restored from a backup. */
  get isUnset(): boolean {
    return this.#text === "";
  }

  setIfUnset(id: CommandId): void {
    if (this.isUnset) this.#text = clusterFingerprintOf(id);
  }

  /**
   * Restores from a snapshot the identifier that distinguishes this cluster from others with the same cluster
   * id. The identifier (`text`) is empty if the cluster is new or was just restored from a backup.
   */
  restore(text: string): void {
    this.#text = text;
  }
}
