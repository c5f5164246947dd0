/**
 * Detects that the source or destination cluster of a running mirror was replaced, recovered or restored from a backup.
 * The response headers can look normal afterwards, so it also checks that the source's history still has the changes
 * that the mirror saw last.
 */

import type { KeyValue, MetaStoreError } from "../../client/index.ts";
import { findDiscontinuity, type HistoryPoint, recoveryText } from "../../lib/identity/discontinuity.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { quotedKey } from "../output/escape.ts";
import { type Clusters, readHeader } from "./clusters.ts";

type Side = "source" | "destination";

/** Remembers the latest point of each cluster and the source's latest changes, and checks the clusters against them. */
export class Continuity {
  readonly #clusters: Clusters;
  readonly #points: Partial<Record<Side, HistoryPoint>> = {};
  readonly #revisions = { source: 0, destination: 0 };
  /** The newest put that the mirror has read from its source. An older one can survive the loss of later writes. */
  #put: KeyValue | undefined;
  #deletion: KeyValue | undefined;

  constructor(clusters: Clusters) {
    this.#clusters = clusters;
  }

  /** Records that a cluster has reached a revision. */
  noteRevision(side: Side, revision: number): void {
    this.#revisions[side] = Math.max(this.#revisions[side], revision);
  }

  /**
   * Remembers a change that the mirror has read from its source cluster, to check later that the source's
   * history still has it. For a deletion, `kv.version` is 0.
   */
  noteChange(kv: KeyValue): void {
    const { modRevision } = kv;
    this.noteRevision("source", modRevision);
    if (kv.version === 0) this.#deletion = kv;
    else if (modRevision > (this.#put?.modRevision ?? 0)) this.#put = kv;
  }

  /**
   * Returns the current revision of a cluster.
   * @throws CommandError if the cluster's ID or era has changed, or if its revision has gone back.
   */
  async readRevision(side: Side): Promise<number> {
    const known = this.#revisions[side];
    const { clusterId, raftTerm, revision } = await readHeader(this.#clusters[side], this.#clusters.range);
    const now = { clusterId, term: raftTerm, revision };
    const earlier = { ...(this.#points[side] ?? now), revision: known };
    const discontinuity = findDiscontinuity(earlier, now);
    if (discontinuity !== undefined) {
      const reasons = {
        clusterId: `the cluster ID of the ${side} changed from ${earlier.clusterId.toString(16)} to ${clusterId.toString(16)}`,
        era: `the ${side} cluster ${recoveryText(earlier, now)}`,
        revision: `the revision of the ${side} cluster decreased from ${known} to ${revision}`,
      };
      throw discontinuityError(reasons[discontinuity]);
    }
    this.#points[side] = now;
    this.noteRevision(side, revision);
    return revision;
  }

  /**
   * Checks that neither cluster of the mirror was replaced or restored. Returns false if this is uncertain,
   * because a compaction prevents finding the source's newest put in its history.
   * @throws CommandError if the check shows that a cluster was replaced or restored.
   */
  async check(): Promise<boolean> {
    await Promise.all([this.readRevision("source"), this.readRevision("destination")]);
    if (this.#deletion) await this.#findInHistory(this.#deletion);
    return this.#put === undefined || (await this.#findInHistory(this.#put));
  }

  /**
   * Looks for a change that the mirror saw earlier in the history of the source cluster. Returns true if it
   * is there, and false if a compaction makes that impossible to check. Throws if the history contradicts it.
   */
  async #findInHistory(change: KeyValue): Promise<boolean> {
    const { key, modRevision, version } = change;
    const read = async (revision: number) => (await this.#clusters.source.kv.range(key, { revision })).kvs[0];
    let kv: KeyValue | undefined;
    try {
      kv = await read(modRevision);
    } catch (error) {
      if ((error as MetaStoreError).etcdCode !== "compacted") throw error;
      kv = await read(0);
      // A later version proves only the put that created the key, because it may have been written after a restore.
      if (kv === undefined || kv.modRevision > modRevision) return kv?.createRevision === modRevision;
    }
    const isSame = kv ? kv.modRevision === modRevision && kv.value.equals(change.value) : version === 0;
    if (isSame) return true;
    throw discontinuityError(
      `a change that was mirrored earlier (key ${quotedKey(key)}, revision ${modRevision}) is now missing from the source's history`,
    );
  }
}

/** Returns the error that stops a mirror whose source or destination may have been replaced or restored. */
export function discontinuityError(reason: string): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `the mirror stopped, because ${reason}`,
    "check whether the cluster was replaced, recovered or restored; if the destination should still follow the source, start the mirror again without --yes and review its plan",
  );
}
