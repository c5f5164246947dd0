/** Looks up the authors, times and notes that commands print next to changes. */

import type { MetaStoreError, Namespace } from "../../client/index.ts";
import { type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";

/** A put or a deletion of a key at exactly this revision. */
export interface KeyVersion {
  readonly key: Buffer;
  readonly revision: number;
}

/** Reads stamps in batches. Once a server has turned out to be etcd, it sends no further requests. */
export class StampReader {
  readonly #store: Namespace;
  /** Undefined until a response has shown whether the server is etcd. */
  #isSupported: boolean | undefined;

  constructor(store: Namespace) {
    this.#store = store;
  }

  /** Returns false if the server records neither authors nor times. */
  async isSupported(): Promise<boolean> {
    if (this.#isSupported === undefined) await this.#readTimes([1]);
    return this.#isSupported === true;
  }

  /**
   * Returns the stamp of each version, with no fields if nothing is known. A version from before the cluster
   * recorded authors may still have a time.
   */
  async read(versions: readonly KeyVersion[]): Promise<JsonStamp[]> {
    if (this.#isSupported === false || versions.length === 0) return versions.map(() => ({}));
    // All changes of one revision have the same stamp.
    const distinct = [...new Map(versions.map((version) => [version.revision, version])).values()];
    const stamps = await this.#store.stamps(distinct);
    const byRevision = new Map<number, JsonStamp>();
    const unstamped: number[] = [];
    for (const [index, { revision }] of distinct.entries()) {
      if (stamps[index] === undefined) unstamped.push(revision);
      else byRevision.set(revision, toJsonStamp(stamps[index]));
    }
    const times = unstamped.length === 0 ? [] : await this.#readTimes(unstamped);
    for (const [index, revision] of unstamped.entries()) {
      const time = times[index];
      if (time !== undefined) byRevision.set(revision, { time: time.toISOString() });
    }
    return versions.map(({ revision }) => byRevision.get(revision) ?? {});
  }

  /** Returns the commit times of revisions, or none if the server is etcd. Unlike `stamps()`, this call shows which server it is. */
  async #readTimes(revisions: readonly number[]): Promise<(Date | undefined)[]> {
    const times = await this.#store.commitTimes(revisions).catch((error: MetaStoreError) => {
      if (error.code !== "UNIMPLEMENTED") throw error;
    });
    this.#isSupported = times !== undefined;
    return times ?? [];
  }
}
