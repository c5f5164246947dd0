/** Reads a range of keys in pages, all at one revision. */

import { EMPTY, keyAfter } from "../../lib/bytes.ts";
import { MetaStoreError } from "../errors.ts";
import { KeyRange, type KeyTarget, toInterval } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds, sharedDeadline } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { checkAt, revisionAt } from "./commit-times.ts";

/** Options of {@link Namespace.list}. `timeoutMs` applies to each page. */
export interface ListOptions extends CallOptions {
  /**
   * Reads the keys as they were at this revision, which must not have been compacted.
   *
   * @defaultValue The store's revision when the first page is read
   */
  readonly revision?: number;
  /**
   * Reads the keys as they were at this time (see {@link Namespace.revisionAt}). It cannot be combined with
   * `revision`, and etcd does not support it.
   *
   * @defaultValue The present
   */
  readonly at?: Date;
  /**
   * Reads only the keys. The returned values are empty.
   *
   * @defaultValue `false`
   */
  readonly keysOnly?: boolean;
  /**
   * Maximum number of keys in a page. The client requests fewer keys if the values that it has read so far
   * suggest that a page would exceed 4 MiB.
   *
   * @defaultValue `1000`
   */
  readonly pageSize?: number;
}

/** One page of a {@link Listing}. */
export interface Page {
  /** The key-value pairs, in ascending key order. */
  readonly kvs: readonly KeyValue[];
  /** The revision at which `list()` reads all pages of the range. */
  readonly revision: number;
  /** The number of keys in all pages together. */
  readonly count: number;
  /** The ID of the cluster that the page was read from. */
  readonly clusterId: bigint;
}

/** The keys of a range at one revision. Each iteration reads the range again, one page at a time. */
export interface Listing extends AsyncIterable<KeyValue> {
  /**
   * Iterates over the pages instead of the keys.
   *
   * @returns The pages. An empty range has one empty page, which carries the revision.
   */
  pages(): AsyncIterable<Page>;
}

export const listOptionKinds: OptionKinds<ListOptions> = {
  ...callOptionKinds,
  revision: kinds.whole,
  at: kinds.date,
  keysOnly: kinds.flag,
  pageSize: kinds.count,
};

/** The size of a page that the client aims for, in bytes. etcd's API can limit a page only by its number of keys. */
const pageTargetBytes = 4 * 1024 * 1024;
/** Maximum number of keys in the first page, which is requested before the size of any value is known. */
const firstPageSize = 32;
/**
 * When a range is read in pages, each page has at most this many times as many keys as the previous one, in
 * case larger values follow.
 */
const pageGrowthMax = 8;

/**
 * Implements `list()`: validates the options and returns an iterable over a key range. Nothing is read until it is
 * iterated.
 */
export function listKeys(scope: Scope, target: KeyTarget, options: ListOptions): Listing {
  checkOptions("list", options, listOptionKinds);
  checkAt("list", options);
  const pages = () => readPages(scope, "list", target, options);
  return {
    pages,
    async *[Symbol.asyncIterator]() {
      for await (const page of pages()) yield* page.kvs;
    },
  };
}

/**
 * Reads a range in pages at one revision. The next page is requested only when the caller asks for it.
 *
 * @throws MetaStoreError with `etcdCode` `"compacted"` if the revision is compacted before the last page.
 */
export async function* readPages(
  scope: Scope,
  operation: string,
  target: KeyTarget,
  { pageSize = 1_000, revision = 0, at, ...options }: ListOptions,
): AsyncGenerator<Page, void> {
  if (at !== undefined) {
    const callOptions = sharedDeadline(options, scope.parts);
    revision = await scope.run(operation, target, () => revisionAt(scope, operation, at, callOptions()));
  }
  let { key, rangeEnd } = toInterval(target);
  let limit = Math.min(firstPageSize, pageSize);
  let count: number | undefined;
  for (;;) {
    const range = new KeyRange(key, rangeEnd);
    const result = await scope
      .run(operation, target, () => scope.kv.range(range, { ...options, limit, revision }))
      .catch((error: unknown) => {
        if (error instanceof MetaStoreError && error.etcdCode === "responseTooLarge" && limit > 1) return;
        throw error;
      });
    if (result === undefined) {
      limit = Math.ceil(limit / pageGrowthMax);
      continue;
    }
    revision ||= result.header.revision;
    count ??= result.count;
    const last = result.kvs.at(-1);
    yield { kvs: result.kvs, revision, count, clusterId: result.header.clusterId };
    if (!result.more || last === undefined || rangeEnd === EMPTY) return;
    key = keyAfter(last.message.key);
    limit = Math.min(pageSize, limit * pageGrowthMax, fittingCount(result.kvs));
  }
}

/** Returns how many pairs of the average size of `kvs` fit in a page, and at least 1. */
function fittingCount(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { message }) => sum + message.key.length + message.value.length, 0);
  return Math.ceil((pageTargetBytes * kvs.length) / bytes);
}
