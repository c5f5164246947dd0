/** Reads the past from a running cluster of MetaStore or etcd. */

import { setTimeout as sleep } from "node:timers/promises";
import type {
  ChangesOptions,
  CompactedError,
  KeyRange,
  KeyValue,
  MetaStoreError,
  Namespace,
  WatchEvent,
} from "../../client/index.ts";
import { currentRevision, resolveRevision, revisionSince } from "../cli/input/points.ts";
import {
  type Change,
  type ChangeList,
  type ChangeQuery,
  type ChangeSource,
  type KeySet,
  type PastKeys,
  type Point,
  type Span,
  toVersion,
} from "./change-source.ts";
import { StampReader } from "./stamp-reader.ts";

/** The first part is small, so that `log` prints its first page quickly. The later ones grow, which keeps a long search linear. */
const FIRST_PART_REVISIONS = 256;
const PART_GROWTH = 8;
/** Maximum number and size of the events that wait for their stamps. */
const BATCH_EVENTS = 1_000;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Time between attempts to read the stamps of new revisions from an unavailable cluster. */
const RETRY_DELAY_MS = 1_000;

type EventQuery = Pick<ChangeQuery, "keys" | "isDeletionRequired">;

export class ClusterSource implements ChangeSource {
  readonly stamps: StampReader;
  readonly #store: Namespace;
  readonly #onProgress: (count: number) => void;

  /** @param onProgress - Called with the number of keys or changes that were read since the last call. */
  constructor(store: Namespace, onProgress: (count: number) => void = () => undefined) {
    this.stamps = new StampReader(store);
    this.#store = store;
    this.#onProgress = onProgress;
  }

  async *readChanges<List extends ChangeList>(
    query: ChangeQuery,
    newList: () => List,
  ): AsyncGenerator<List, void> {
    /** The first revision whose previous values have not been found to be compacted. */
    let oldest = query.from;
    let end = query.to;
    const read = (from: number, previous: boolean): Promise<List | undefined> =>
      this.#collect(query, { from, to: end }, previous, newList()).catch((error: CompactedError) => {
        if (error.name !== "CompactedError" || error.isNewTimeline || error.compactRevision <= from)
          throw error;
        oldest = error.compactRevision;
        return undefined;
      });
    for (let size = FIRST_PART_REVISIONS; end >= oldest; ) {
      const from = Math.max(oldest, end - size + 1);
      const list = await read(from, true);
      if (list === undefined) continue;
      yield list;
      end = from - 1;
      size *= PART_GROWTH;
    }
    if (query.isPreviousOptional && end >= query.from && end === oldest - 1) {
      const list = await read(end, false);
      if (list !== undefined) yield list;
      if (list !== undefined) end--;
    }
    // Revision 1 is the empty store.
    if (end >= Math.max(query.from, 2)) query.onGap({ from: query.from, to: end, isStart: true });
  }

  async readKeys(range: KeyRange, point: Point, { keysOnly = false } = {}): Promise<PastKeys> {
    const store = this.#store;
    const wanted =
      point.at && point.mayPrecedeCluster
        ? await revisionSince(store, range, point.at)
        : await resolveRevision(store, point);
    const iterator = store
      .list(range, { revision: wanted ?? 0, keysOnly })
      .pages()
      [Symbol.asyncIterator]();
    // The first page shows whether the revision can be read.
    const first = await iterator.next();
    const { revision, count, clusterId, timelineId } = first.value;
    const onProgress = this.#onProgress;
    async function* pages(): AsyncGenerator<readonly KeyValue[]> {
      for (let next = first; !next.done; next = await iterator.next()) {
        yield next.value.kvs;
        onProgress(next.value.kvs.length);
      }
    }
    const stampsOf = (kvs: readonly KeyValue[]) =>
      this.stamps.read(kvs.map(({ key, revision }) => ({ key, revision })));
    return { revision, count, origin: { clusterId, timelineId }, pages: pages(), stampsOf };
  }

  /**
   * Yields lists of whole revisions from `from` on, as they are committed. `keys` must have one range.
   *
   * @param onInterrupted - Called when the cluster becomes unavailable. The reading continues where it left off.
   * @throws CompactedError if the reader falls behind a compaction.
   */
  async *follow<List extends ChangeList>(
    keys: KeySet,
    from: number,
    newList: () => List,
    onInterrupted: (error: MetaStoreError) => void,
  ): AsyncGenerator<List, never> {
    const range = keys.ranges[0]!;
    for (let next = from; ; ) {
      try {
        const watcher = this.#store.watch(range, { startRevision: next, previous: true });
        let isConnected = true;
        watcher.on("created", () => {
          isConnected = true;
        });
        watcher.on("disconnected", (error) => {
          if (isConnected) onInterrupted(error);
          isConnected = false;
        });
        for await (const events of watcher.batches()) {
          const list = newList();
          const selected = events.filter(({ kv }) => keys.has(kv.message.key));
          list.add(await retrying(() => this.#withStamps(selected), onInterrupted));
          next = events.at(-1)!.revision + 1;
          yield list;
        }
      } catch (error) {
        // The server cancels a watch at a revision that is too large for it, but changes() can read that revision.
        if ((error as MetaStoreError).code !== "CANCELLED") throw error;
        const to = await currentRevision(this.#store, range);
        if (to < next) throw error;
        yield await this.#collect({ keys }, { from: next, to }, true, newList());
        next = to + 1;
      }
    }
  }

  async #collect<List extends ChangeList>(
    { keys, isDeletionRequired }: EventQuery,
    span: Span,
    previous: boolean,
    list: List,
  ): Promise<List> {
    const stop = new AbortController();
    const options: ChangesOptions = {
      ...span,
      previous,
      signal: stop.signal,
      ...(isDeletionRequired && { only: "delete" }),
    };
    const streams = keys.ranges.map((range) => this.#store.changes(range, options));
    let [batch, bytes]: [WatchEvent[], number] = [[], 0];
    try {
      for await (const event of streams.length === 1 ? streams[0]! : inRevisionOrder(streams)) {
        this.#onProgress(1);
        if (!keys.has(event.kv.message.key)) continue;
        bytes += event.kv.message.value.length + (event.previous?.message.value.length ?? 0);
        if (batch.push(event) < BATCH_EVENTS && bytes < BATCH_BYTES) continue;
        list.add(await this.#withStamps(batch));
        [batch, bytes] = [[], 0];
      }
    } finally {
      stop.abort();
    }
    list.add(await this.#withStamps(batch));
    return list;
  }

  async #withStamps(events: readonly WatchEvent[]): Promise<Change[]> {
    const stamps = await this.stamps.read(events.map(({ kv, revision }) => ({ key: kv.key, revision })));
    // A compaction that overtakes the reader removes stamps, and a change without its author would be selected wrongly.
    const unstamped = events.find((_, index) => stamps[index]!.authorKind === undefined);
    if (unstamped !== undefined && (await this.stamps.isSupported())) {
      const { kv, revision } = unstamped;
      for await (const _ of this.#store.changes(kv.key, { from: revision, to: revision })) break;
    }
    return events.map(({ type, kv, previous, revision }, index) => ({
      key: kv.message.key,
      revision,
      before: toVersion(previous?.message),
      after: type === "put" ? toVersion(kv.message) : undefined,
      stamp: stamps[index]!,
    }));
  }
}

async function* inRevisionOrder(streams: readonly AsyncIterable<WatchEvent>[]): AsyncGenerator<WatchEvent> {
  const iterators = streams.map((stream) => stream[Symbol.asyncIterator]());
  const next = async (index: number): Promise<WatchEvent | undefined> =>
    (await iterators[index]!.next()).value;
  try {
    const heads = await Promise.all(iterators.map((_, index) => next(index)));
    for (;;) {
      const revisions = heads.map((head) => head?.revision ?? Number.POSITIVE_INFINITY);
      const index = revisions.indexOf(Math.min(...revisions));
      if (heads[index] === undefined) return;
      yield heads[index];
      heads[index] = await next(index);
    }
  } finally {
    for (const iterator of iterators) iterator.return?.().catch(() => undefined);
  }
}

export function isUnavailable({ code }: MetaStoreError): boolean {
  return code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";
}

async function retrying<T>(
  work: () => Promise<T>,
  onInterrupted: (error: MetaStoreError) => void,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (!isUnavailable(error as MetaStoreError)) throw error;
      if (attempt === 1) onInterrupted(error as MetaStoreError);
      await sleep(RETRY_DELAY_MS);
    }
  }
}
