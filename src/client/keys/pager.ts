/** Reads a range in pages at one revision, and fits the pages to the size of the values and the speed of the link. */

import { EMPTY, keyAfter } from "../../lib/bytes.ts";
import { PageBounds } from "../../lib/page-bounds.ts";
import { MetaStoreError } from "../errors.ts";
import { KeyRange, type KeyTarget, toInterval } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { RangeResult } from "../kv/results.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { readRangeAt } from "./past-range.ts";

/** Maximum number of keys in a page, unless the caller chooses another. */
export const defaultPageSize = 1_000;
/** Maximum number of keys in a page of the CLI, which reads whole ranges. */
export const bulkPageSize = 5_000;
/** The largest page that the client aims for, in bytes. etcd's API can limit a page only by its number of keys. */
const pageBytesMax = 4 * 1024 * 1024;
/** The smallest page that the client aims for, in bytes. The duration of a smaller page is mostly latency. */
const pageBytesMin = 32 * 1024;
/** The share of its timeout that a page should take. A slower read is also sent to the next member. */
const pageTimeoutShare = 1 / 4;
/** Maximum number of keys in the first page, which is requested before the size of any value is known. */
const firstPageSize = 32;
/** Maximum factor by which the number of keys grows from page to page, in case larger values follow. */
const pageGrowthMax = 8;

/** One page of a {@link Listing}. */
export interface Page {
  /** The key-value pairs, in ascending key order. */
  readonly kvs: readonly KeyValue[];
  /** The revision at which `list()` reads all pages of the range. */
  readonly revision: number;
  /** The number of keys in the whole range, regardless of `limit`. */
  readonly count: number;
  /** The ID of the cluster that the page was read from. */
  readonly clusterId: bigint;
  /** The ID of the timeline that `revision` belongs to. It is undefined with etcd. */
  readonly timelineId: string | undefined;
}

export interface PagerOptions extends CallOptions {
  readonly keysOnly?: boolean;
  readonly pageSize?: number | undefined;
  /** Reads a compacted revision through the change log. With "uncounted", which is faster, `Page.count` may be -1. */
  readonly changeLog?: "counted" | "uncounted" | undefined;
  readonly acceptsThinned?: boolean | undefined;
  /** With `changeLog`, this selects the cheaper pairs of `bulkRange`. */
  readonly isBulk?: boolean | undefined;
  /** The limit to which the timeout doubles while a page of one key times out, in milliseconds. By default it stays. */
  readonly timeoutMsMax?: number;
  /** Receives the error of each page that is requested again after a timeout. */
  readonly onRetry?: ((error: MetaStoreError) => void) | undefined;
}

/** Reads ranges in pages. A later range starts with the page size and the timeout that the last one needed. */
export class Pager {
  readonly #scope: Scope;
  readonly #options: PagerOptions;
  readonly #pageSize: number;
  #firstLimit: number;
  #timeoutMs: number;

  constructor(scope: Scope, options: PagerOptions) {
    this.#scope = scope;
    this.#options = options;
    this.#pageSize = options.pageSize ?? defaultPageSize;
    this.#firstLimit = Math.min(firstPageSize, this.#pageSize);
    this.#timeoutMs = options.timeoutMs ?? scope.parts.timeoutMs;
  }

  /**
   * Yields the pages of a range. The next page is requested only when the caller asks for it.
   *
   * @param revision - The revision to read, or 0 for the store's revision when the first page is read.
   * @param run - Makes the request for a page, for example as an operation that names itself in errors.
   * @throws CompactedError if the revision is compacted before the last page.
   */
  async *pages(
    target: KeyTarget,
    revision: number,
    run: (request: () => Promise<RangeResult>) => Promise<RangeResult>,
    signal = this.#options.signal,
  ): AsyncGenerator<Page, void> {
    const { clock, kv } = this.#scope;
    const { keysOnly = false, changeLog, acceptsThinned, isBulk } = this.#options;
    let { key, rangeEnd } = toInterval(target);
    const bounds = new PageBounds(key, rangeEnd);
    let limit = this.#firstLimit;
    let count: number | undefined;
    for (;;) {
      const range = new KeyRange(key, bounds.end);
      const options = { keysOnly, limit, revision, timeoutMs: this.#timeoutMs, ...(signal && { signal }) };
      const startedAtMs = clock.nowMs();
      let result: RangeResult;
      try {
        result = await run(() =>
          changeLog === undefined
            ? kv.range(range, options)
            : readRangeAt(
                this.#scope,
                range,
                { ...options, acceptsThinned, isBulk },
                changeLog === "counted" && count === undefined,
              ),
        );
      } catch (error) {
        limit = this.#limitAfter(error, rangeEnd === EMPTY ? 1 : limit);
        continue;
      }
      const durationMs = clock.nowMs() - startedAtMs;
      revision ||= result.header.revision;
      const isFirst = count === undefined;
      count ??= result.count;
      const {
        kvs,
        header: { clusterId, timelineId },
      } = result;
      if (isFirst || kvs.length > 0) yield { kvs, revision, count, clusterId, timelineId };
      if (rangeEnd === EMPTY) return;
      const last = kvs.at(-1);
      if (last !== undefined) {
        key = keyAfter(last.message.key);
        limit = Math.min(this.#pageSize, limit * pageGrowthMax, this.#fittingCount(kvs, durationMs));
      }
      if (!bounds.advance(result, key)) return;
    }
  }

  /** Returns the number of keys with which to request a failed page again. Rethrows the error if that cannot help. */
  #limitAfter(error: unknown, limit: number): number {
    if (!(error instanceof MetaStoreError)) throw error;
    const { timeoutMsMax = 0, onRetry } = this.#options;
    const isLate = error.code === "DEADLINE_EXCEEDED";
    if (limit > 1 && (isLate || error.etcdCode === "responseTooLarge"))
      limit = Math.ceil(limit / pageGrowthMax);
    else if (isLate && this.#timeoutMs < timeoutMsMax)
      this.#timeoutMs = Math.min(this.#timeoutMs * 2, timeoutMsMax);
    else throw error;
    this.#firstLimit = Math.min(this.#firstLimit, limit);
    if (isLate) onRetry?.(error);
    return limit;
  }

  /** Returns how many pairs like `kvs`, which took `durationMs` to read, fit in the next page. It is at least 1. */
  #fittingCount(kvs: readonly KeyValue[], durationMs: number): number {
    const bytes = kvs.reduce((sum, { message }) => sum + message.key.length + message.value.length, 0);
    const bytesInTime = (bytes * this.#timeoutMs * pageTimeoutShare) / durationMs;
    return Math.ceil((Math.min(Math.max(bytesInTime, pageBytesMin), pageBytesMax) * kvs.length) / bytes);
  }
}
