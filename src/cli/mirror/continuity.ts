/**
 * Detects that the source or the destination of a mirror was restored, recovered or created again. An etcd source has no timeline ID,
 * and following a restored one would delete the only copy of the lost keys. It must therefore still have the changes that the mirror saw last.
 */

import { type KeyValue, type MetaStoreError, pointOf } from "../../client/index.ts";
import type { ClusterPoint } from "../../history/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { describeDiscontinuity } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { quotedKey } from "../framework/output/escape.ts";
import { type Clusters, readHeader } from "./clusters.ts";

type Side = "source" | "destination";

/** Remembers the latest point of each cluster, and checks the clusters against it. */
export class Continuity {
  readonly #clusters: Clusters;
  readonly #points: Partial<Record<Side, ClusterPoint>> = {};
  readonly #revisions = { source: 0, destination: 0 };
  /** The newest put that the mirror has read from its source. An older one can survive the loss of later writes. */
  #put: KeyValue | undefined;
  #deletion: KeyValue | undefined;

  constructor(clusters: Clusters) {
    this.#clusters = clusters;
  }

  /** The ID of the source's timeline. It is undefined for etcd, and before the first read. */
  get sourceTimelineId(): string | undefined {
    return this.#points.source?.timelineId;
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
    const { revision } = kv;
    this.noteRevision("source", revision);
    if (kv.version === 0) this.#deletion = kv;
    else if (revision > (this.#put?.revision ?? 0)) this.#put = kv;
  }

  /**
   * Returns the current revision of a cluster.
   * @throws CommandError if the cluster does not continue what the mirror has seen of it.
   */
  async readRevision(side: Side): Promise<number> {
    const known = this.#revisions[side];
    const now = pointOf(await readHeader(this.#clusters[side], this.#clusters.range));
    this.#points[side] ??= now;
    const change = describeDiscontinuity({ ...this.#points[side], revision: known }, now);
    if (change !== undefined) throw discontinuityError(`the ${side} cluster ${change}`);
    this.noteRevision(side, now.revision);
    return now.revision;
  }

  /**
   * Returns false if a compaction prevents finding an etcd source's newest put in its history.
   * @throws CommandError if either cluster does not continue what the mirror has seen of it.
   */
  async check(): Promise<boolean> {
    await Promise.all([this.readRevision("source"), this.readRevision("destination")]);
    if (this.sourceTimelineId) return true;
    if (this.#deletion) await this.#findInHistory(this.#deletion);
    return this.#put === undefined || (await this.#findInHistory(this.#put));
  }

  /**
   * Looks for a change that the mirror saw earlier in the history of the source cluster. Returns true if it
   * is there, and false if a compaction makes that impossible to check. Throws if the history contradicts it.
   */
  async #findInHistory(change: KeyValue): Promise<boolean> {
    const { key, revision, version } = change;
    const read = async (revision: number) => (await this.#clusters.source.kv.range(key, { revision })).kvs[0];
    let kv: KeyValue | undefined;
    try {
      kv = await read(revision);
    } catch (error) {
      if ((error as MetaStoreError).etcdCode !== "compacted") throw error;
      kv = await read(0);
      // A later version proves only the put that created the key, because it may have been written after a restore.
      if (kv === undefined || kv.revision > revision) return kv?.createRevision === revision;
    }
    const isSame = kv ? kv.revision === revision && kv.value.equals(change.value) : version === 0;
    if (isSame) return true;
    throw discontinuityError(
      `a change that was mirrored earlier (key ${quotedKey(key)}, revision ${revision}) is now missing from the source's history`,
    );
  }
}

/** Returns the error that stops a mirror whose source or destination may have begun a new timeline. */
export function discontinuityError(reason: string): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `the mirror stopped, because ${reason}`,
    `the destination may have the only copy of some keys, so save them with "${commandText("export")}"; if it should still follow the source, start the mirror again without --yes and review its plan`,
  );
}
