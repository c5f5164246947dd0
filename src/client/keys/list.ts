/** Implements `list()`, which reads a range of keys in pages, all at one revision. */

import { type KeyRange, type KeyTarget, rangeOf } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds, sharedDeadline } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, describeValue, kinds, type OptionKinds } from "../validate.ts";
import { checkAt, revisionAt } from "./commit-times.ts";
import { defaultPageSize, type Page, Pager, type PagerOptions } from "./pager.ts";

/**
 * Options of {@link Namespace.list}. `timeoutMs` applies to each request. A page that times out is requested again
 * with fewer keys, so the listing fails only if a single key takes that long.
 */
export interface ListOptions extends CallOptions {
  /**
   * Reads the keys as they were at this revision, which must not have been compacted.
   *
   * @defaultValue The store's revision when the first page is read
   */
  readonly revision?: number;
  /**
   * Reads the keys as they were at this time (see {@link Namespace.revisionAt}), also after a compaction. It cannot
   * be combined with `revision`, and etcd does not support it.
   *
   * @defaultValue The present
   *
   * @experimental
   */
  readonly at?: Date;
  /**
   * Reads only the keys. The returned values are empty.
   *
   * @defaultValue `false`
   */
  readonly keysOnly?: boolean;
  /**
   * Reads only this many keys from the start of the range.
   *
   * @defaultValue No limit
   */
  readonly limit?: number | undefined;
  /**
   * Maximum number of keys in a page. The client requests fewer keys if the values that it has read so far
   * suggest that a page would exceed 4 MiB, or take more than a quarter of the timeout.
   *
   * @defaultValue `1000`
   */
  readonly pageSize?: number | undefined;
}

/**
 * Items that are read on demand. Iterate over them with `for await`, or collect them with `toArray()`.
 *
 * @typeParam T - The type of the items.
 */
export interface AsyncList<T> extends AsyncIterable<T> {
  /**
   * Reads all items into memory.
   *
   * @returns The items, in order.
   */
  toArray(): Promise<T[]>;
}

export function toAsyncList<T>(iterate: () => AsyncGenerator<T, void>): AsyncList<T> {
  return {
    [Symbol.asyncIterator]: iterate,
    async toArray() {
      const items: T[] = [];
      for await (const item of iterate()) items.push(item);
      return items;
    },
  };
}

/** The keys of a range at one revision. Each iteration reads the range again, one page at a time. */
export interface Listing extends AsyncList<KeyValue> {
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
  limit: kinds.count,
  pageSize: kinds.count,
};

/** Returns the range that a target selects. Throws a TypeError for one key, which was probably meant as a prefix. */
export function requireRange(call: string, target: KeyRange | string): KeyRange {
  const range = rangeOf(target);
  if (range !== undefined) return range;
  const example = JSON.stringify(typeof target === "string" ? target : "jobs/");
  throw new TypeError(
    `${call}: expected a range or a string that ends in "/", not ${describeValue(target)}; use prefix(${example}) for the keys under a prefix, or get() for one key`,
  );
}

/**
 * Implements `list()`: validates the options and returns an iterable over a key range. Nothing is read until it is
 * iterated.
 */
export function listKeys(scope: Scope, target: KeyRange | string, options: ListOptions): Listing {
  const range = requireRange("list", target);
  checkOptions("list", options, listOptionKinds);
  checkAt("list", options);
  const pages = () => readPages(scope, "list", range, options);
  const pairs = toAsyncList(async function* () {
    for await (const page of pages()) yield* page.kvs;
  });
  return { ...pairs, pages };
}

/**
 * Reads a range in pages at one revision. The next page is requested only when the caller asks for it.
 *
 * @throws CompactedError if the revision is compacted, or its timeline ends, before the last page.
 */
export async function* readPages(
  scope: Scope,
  operation: string,
  target: KeyTarget,
  {
    revision = 0,
    at,
    limit = Number.POSITIVE_INFINITY,
    ...options
  }: ListOptions & Pick<PagerOptions, "changeLog" | "acceptsThinned" | "isBulk">,
): AsyncGenerator<Page, void> {
  scope = scope.inOneTimeline();
  if (at !== undefined) {
    const callOptions = sharedDeadline(options, scope.parts);
    revision = await scope.run(operation, target, () => revisionAt(scope, operation, at, callOptions()));
  }
  const pager = new Pager(scope, {
    changeLog: at && "counted",
    ...options,
    pageSize: Math.min(options.pageSize ?? defaultPageSize, limit),
  });
  let remaining = limit;
  for await (const page of pager.pages(target, revision, (request) =>
    scope.run(operation, target, request),
  )) {
    if (page.kvs.length >= remaining) {
      yield { ...page, kvs: page.kvs.slice(0, remaining) };
      return;
    }
    remaining -= page.kvs.length;
    yield page;
  }
}
