import type { KeyValue, RangeRequest, RangeResponse } from "../../../../codec/index.ts";
import { keyAfter } from "../../../../lib/bytes.ts";
import type { KeyOperations } from "./key-operations.ts";

/** Each may have a megabyte and more. */
const FIRST_PAGE_KEYS = 4;
const PAGE_BYTES = 1 << 20;
/** What a key costs beside its bytes. */
const KEY_OVERHEAD_BYTES = 64;

/** `more` and `count` as of the whole list; its keys are those of `pages`. */
export interface PagedList extends Omit<RangeResponse, "kvs"> {
  readonly pages: Iterable<readonly KeyValue[]> | AsyncIterable<readonly KeyValue[]>;
}

/**
 * A list of keys, all of one revision. From disk the next page is read when the one before is with the client: whoever reads
 * nothing costs a page, and not all that he has asked for. Reading on may reject with compacted.
 */
export async function listInPages(operations: KeyOperations, request: RangeRequest): Promise<PagedList> {
  if (operations.isAtHand) {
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
    // The first page was read behind a barrier.
    const next = { ...request, serializable: true, key: keyAfter(last.key), limit };
    ({ kvs, more } = await operations.range(next));
  }
}

/** By the size of the last page. */
function fittingKeys(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length + KEY_OVERHEAD_BYTES, 0);
  return Math.max(1, Math.floor((PAGE_BYTES * kvs.length) / bytes));
}
