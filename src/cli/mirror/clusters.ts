/** The two clusters of a mirror, and the comparison of their keys. */

import type { KeyRange, KeyValue, MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { pairByKey } from "../../lib/collections/pair-by-key.ts";
import { UsageError } from "../../lib/errors.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { findDiscontinuity } from "../../lib/timeline.ts";
import type { KeyContent } from "../plans/index.ts";

/** What to do with a key that has a lease at the source: leave the key out, or copy it without the lease. */
export const leaseModes = ["skip", "ignore"] as const;

/**
 * TTL of the temporary lease that `mirror` grants at the destination and then looks for at the source, to
 * detect that both are the same cluster.
 */
const MARKER_TTL_SECONDS = 10;

export interface Clusters {
  readonly source: MetaStoreClient;
  readonly destination: MetaStoreClient;
  readonly range: KeyRange;
  readonly leases: (typeof leaseModes)[number];
}

/** A key that exists in at least one of the clusters: `original` at the source, `found` at the destination. */
export interface Pair {
  readonly key: ByteString;
  readonly original: KeyValue | undefined;
  readonly found: KeyValue | undefined;
}

/** Returns the content that the copy of a source key should have. With `--leases ignore`, it has no lease. */
export function wantedOf({ leases }: Clusters, kv: KeyValue | undefined): KeyContent | undefined {
  return kv && { value: kv.message.value, hasLease: leases === "skip" && kv.lease !== 0n };
}

/** Returns a cluster's revision and ID from a linearizable read, for which read permission for `range` suffices. */
export async function readHeader(client: MetaStoreClient, range: KeyRange) {
  return (await client.kv.range(range.start, { countOnly: true })).header;
}

/**
 * Checks that the source and the destination are different clusters. Two etcd clusters that were started with the same
 * flags look alike, and so do copies of a data directory. In that case, this grants a lease at the destination and looks
 * for it at the source.
 *
 * @throws UsageError if they are the same cluster, or if their IDs are equal and granting the lease is not permitted.
 */
export async function assertDistinct({ source, destination, range }: Clusters): Promise<void> {
  const [from, to] = await Promise.all([readHeader(source, range), readHeader(destination, range)]);
  if (findDiscontinuity({ ...from, revision: 0 }, to) !== undefined) return;
  const id = (secretBytes(8).readBigUInt64BE() >> 1n) | 1n;
  await destination.leases.grant(MARKER_TTL_SECONDS, { id }).catch((error: MetaStoreError) => {
    if (error.code !== "PERMISSION_DENIED") throw error;
    throw new UsageError(
      `--from and --to have the same cluster ID, ${to.clusterId.toString(16)}, and may be the same cluster`,
      "the mirror distinguishes the clusters by creating a temporary lease at the destination, which was denied; use a user that may create leases, or add --force-write if the context is read-only",
    );
  });
  // After a linearizable read, the member has applied the grant if it belongs to the same cluster.
  await readHeader(source, range);
  const isSame = (await source.leases.timeToLive(id)) !== undefined;
  await destination.leases.revoke(id);
  if (isSame) throw new UsageError("--from and --to are the same cluster", "specify two different clusters");
}

interface Observer {
  noteChange(kv: KeyValue): void;
}

/**
 * Compares the keys of a mirror's source and destination clusters. It lists each cluster at a fixed revision,
 * and holds only one page of keys per cluster in memory.
 */
export class ClusterComparison {
  /** The revision at which the source was read. */
  revision = 0;
  /**
   * Number of keys in the mirrored range of the source cluster, and how many of them have a lease. Both are
   * final once `pairs()` has been read to its end.
   */
  keys = 0;
  leased = 0;
  readonly #clusters: Clusters;
  readonly #onProgress: (done: number, total: number) => void;
  readonly #observer: Observer | undefined;

  /**
   * Prepares a comparison of a mirror's source and destination clusters.
   * @param observer - Is notified of every key that is read from the source, even if the mirror does not copy
   *   it.
   */
  constructor(clusters: Clusters, onProgress: (done: number, total: number) => void, observer?: Observer) {
    this.#observer = observer;
    this.#clusters = clusters;
    this.#onProgress = onProgress;
  }

  /** Yields every key of either cluster, in key order. */
  async *pairs(): AsyncGenerator<Pair> {
    const { destination, range } = this.#clusters;
    const pairs = pairByKey(this.#sourceKeys(), destination.list(range), (kv) => kv.message.key);
    for await (const { key, left, right } of pairs) yield { key, original: left, found: right };
  }

  async *#sourceKeys(): AsyncGenerator<KeyValue, undefined> {
    const { source, range } = this.#clusters;
    for await (const { kvs, revision, count } of source.list(range).pages()) {
      this.revision = revision;
      for (const kv of kvs) {
        this.#observer?.noteChange(kv);
        if (kv.lease !== 0n) this.leased++;
        yield kv;
      }
      this.keys += kvs.length;
      this.#onProgress(this.keys, count);
    }
  }
}
