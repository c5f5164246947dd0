import type { CommandId } from "./command-codec.ts";

/** The mark of a cluster whose first command was proposed under this id: when its proposer's process began is part of it. */
export function clusterFingerprintOf({ proposer, incarnationId }: CommandId): string {
  return `${proposer.toString(16)}-${incarnationId.toString(36)}`;
}

/**
 * Tells a cluster from another one that the same flags, or the same backup, have begun: their ids are equal. It is made of the
 * first command that the log holds, so nothing needs to enter the log for it.
 */
export class ClusterFingerprint {
  #text = "";

  get text(): string {
    return this.#text;
  }

  /** No command was applied since the cluster began. */
  get isUnset(): boolean {
    return this.#text === "";
  }

  setIfUnset(id: CommandId): void {
    if (this.isUnset) this.#text = clusterFingerprintOf(id);
  }

  /** Sets the mark from a snapshot. It is empty if the cluster is new or was just restored from a backup. */
  restore(text: string): void {
    this.#text = text;
  }
}
