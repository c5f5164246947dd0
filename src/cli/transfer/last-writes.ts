/** Finds out whether `import --dir` or something else has last written a key. See "Plans" in ../DESIGN.md. */

import { ClientStore, failureOf, type KeyValue, type MetaStoreClient } from "../../client/index.ts";
import {
  authorOf,
  type ClusterPoint,
  coverOf,
  ignoringGaps,
  limitedTo,
  readChanges,
} from "../../history/index.ts";
import { type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { SortedList } from "../plans/index.ts";
import type { SortedInput } from "./sorted-input.ts";

/** The last put or deletion of a key. */
export interface LastWrite {
  readonly revision: number;
  readonly isDirectoryImport: boolean;
  /** Undefined if the server has recorded none. */
  readonly author: string | undefined;
}

interface Deletion extends LastWrite {
  readonly key: ByteString;
}

export class LastWrites {
  readonly #client: MetaStoreClient;
  readonly #input: SortedInput;
  readonly #base: ClusterPoint;
  /** The deletions of the input's keys in the order of the keys, and the first that has not been passed. */
  #deletions: { readonly rest: Iterator<Deletion>; next: IteratorResult<Deletion> } | undefined;

  constructor(client: MetaStoreClient, input: SortedInput, base: ClusterPoint) {
    this.#client = client;
    this.#input = input;
    this.#base = base;
  }

  /** Returns the put of each existing key. A version keeps its stamp, so this needs no history. */
  async putsOf(kvs: readonly KeyValue[]): Promise<Map<KeyValue, LastWrite>> {
    // All changes of one revision have the same stamp, and etcd has none.
    const versions = this.#base.timelineId ? [...new Map(kvs.map((kv) => [kv.revision, kv])).values()] : [];
    const stamps = versions.length === 0 ? [] : await this.#client.stamps(versions);
    const byRevision = new Map(versions.map(({ revision }, index) => [revision, stamps[index]]));
    return new Map(kvs.map((kv) => [kv, lastWriteOf(kv.revision, toJsonStamp(byRevision.get(kv.revision)))]));
  }

  /**
   * Returns the last deletion of a key of the input that the readable history shows. The first call searches for those of all
   * keys. The keys must be passed in ascending order.
   */
  async deletionOf(key: ByteString): Promise<LastWrite | undefined> {
    if (this.#deletions === undefined) {
      const rest = (await this.#readDeletions())[Symbol.iterator]();
      this.#deletions = { rest, next: rest.next() };
    }
    const deletions = this.#deletions;
    let last: Deletion | undefined;
    while (!deletions.next.done && deletions.next.value.key <= key) {
      if (deletions.next.value.key === key) last = deletions.next.value;
      deletions.next = deletions.rest.next();
    }
    return last;
  }

  /** The sort keeps the deletions of one key oldest first. */
  async #readDeletions(): Promise<Iterable<Deletion>> {
    const store = new ClientStore(this.#client, this.#client.leases);
    const deletions = new SortedList<Deletion>(this.#input.spillFile);
    const keys = limitedTo(coverOf(this.#input), await store.readableRanges());
    const span = { from: 2, to: this.#base.revision };
    const query = { ...span, keys, only: "delete", keysOnly: true, isOldestFirst: true } as const;
    const gaps = ignoringGaps("a deletion that cannot be read does not stand in the way of a new file");
    try {
      for await (const { changes } of readChanges(store, query, gaps))
        for (const { key, revision, stamp } of changes)
          deletions.push({ key, ...lastWriteOf(revision, stamp) });
    } catch (error) {
      // etcd does not say which ranges a user may read.
      if (failureOf(error).kind !== "forbidden") throw error;
    }
    return deletions;
  }
}

function lastWriteOf(revision: number, stamp: JsonStamp): LastWrite {
  return { revision, isDirectoryImport: stamp.isDirectoryImport === true, author: authorOf(stamp) };
}
