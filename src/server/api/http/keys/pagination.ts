/**
 * Reads a key listing page by page, so that a slow client of the HTTP key API holds only one page in memory.
 */

import type { KeyValue, RangeRequest, RangeResponse } from "../../../../codec/index.ts";
import { keyAfter } from "../../../../lib/bytes.ts";
import type { KeyOperations } from "./key-operations.ts";

/**
 * Number of keys in the first page of a listing. It is small because each value can be a megabyte or more.
 */
const FIRST_PAGE_KEYS = 4;
const PAGE_BYTES = 1 << 20;
/** Estimated memory used per key in addition to the bytes of the key and its value. */
const KEY_OVERHEAD_BYTES = 64;

/**
 * An etcd Range response whose keys are delivered page by page. The response's `more` and `count` fields
 * describe the whole range, not one page.
 */
export interface PagedList extends Omit<RangeResponse, "kvs"> {
  readonly pages: Iterable<readonly KeyValue[]> | AsyncIterable<readonly KeyValue[]>;
}

/**
 * Lists keys at a single revision, page by page. If the store is in memory, there is only one page. If it is
 * on disk, each page is read after the previous one has been consumed. That read fails if the revision has
 * been compacted meanwhile.
 */
export async function listInPages(operations: KeyOperations, request: RangeRequest): Promise<PagedList> {
  if (operations.isInMemory) {
    const { kvs, ...whole } = await operations.range(request);
    return { ...whole, pages: [kvs] };
  }
  const limit = Math.min(request.limit, FIRST_PAGE_KEYS);
  const first = await operations.range({ ...request, limit });
  const { header, count } = first;
  const revision = request.revision > 0 ? request.revision : (header?.revision ?? 0);
  const pages = pagesFrom(operations, { ...request, revision }, first);
  return { header, count, more: count > request.limit, pages };
}

async function* pagesFrom(
  operations: KeyOperations,
  request: RangeRequest,
  first: RangeResponse,
): AsyncGenerator<readonly KeyValue[]> {
  let { kvs, more } = first;
  for (let leftKeys = request.limit; ; ) {
    yield kvs;
    leftKeys -= kvs.length;
    const last = kvs.at(-1);
    if (!more || leftKeys === 0 || last === undefined) return;
    const limit = Math.min(leftKeys, fittingKeys(kvs));
    // The first page has fixed the revision, so later pages can be read without contacting the leader.
    const next = { ...request, serializable: true, key: keyAfter(last.key), limit };
    ({ kvs, more } = await operations.range(next));
  }
}

/**
 * Estimates how many keys fit in the next 1 MiB page of a key listing, from the sizes in the previous page.
 */
function fittingKeys(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length + KEY_OVERHEAD_BYTES, 0);
  return Math.max(1, Math.floor((PAGE_BYTES * kvs.length) / bytes));
}
