/** Runs a query for past changes. MetaStore searches its store and its change log, and etcd is read with a watch. */

import type { ChangePosition, ChangesRequest } from "../../codec/index.ts";
import type { StoredChange } from "../../history/change-files/index.ts";
import type { ChangePage, ChangeQuery } from "../../lib/api/change-query.ts";
import { storedOperation } from "../../lib/api/stamp.ts";
import { type ByteString, OPEN_END } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { closedError, inContext, isUnimplemented, MetaStoreError } from "../errors.ts";
import { allKeys, KeyRange, prefix as keysUnder, toInterval, toTarget } from "../kv/key.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";
import { watchPages } from "./watch-pages.ts";

/** Factor by which the pages grow once a caller has read the changes that it expected to need. */
const PAGE_GROWTH = 8;
const PAGE_CHANGES_MAX = 100_000;

/** Yields the pages of a query, with any server. The next page is requested only when the caller asks for it. */
export async function* readChangePages(
  scope: Scope,
  operation: string,
  query: ChangeQuery,
  options: CallOptions,
  { needsStreaks = true } = {},
): AsyncGenerator<ChangePage<StoredChange>, void> {
  const pinned = scope.inOneTimeline();
  try {
    yield* requestPages(pinned, operation, query, options);
  } catch (error) {
    if (!isUnimplemented(error)) throw error;
    try {
      yield* watchPages(pinned, query, options, needsStreaks);
    } catch (failure) {
      throw inContext(failure, operation, () => scope.fullKey(toTarget(query.ranges[0]!)));
    }
  }
}

/** Yields the pages of a query. @throws MetaStoreError with the code UNIMPLEMENTED if the server is etcd. */
export async function* requestPages(
  scope: Scope,
  operation: string,
  query: ChangeQuery,
  options: CallOptions,
): AsyncGenerator<ChangePage<StoredChange>, void> {
  if (query.from > query.to) return;
  const { prefix, parts } = scope;
  let limit = query.expectedCount ?? 0;
  let start: ChangePosition | undefined;
  do {
    const request = { ...toRequest(scope, query), limit, start };
    const { changes, gap, excluded, hasOtherKeys, next } = await scope.run(
      operation,
      toTarget(query.ranges[0]!),
      () => parts.innerCaller.callWithRetries(methods.changes, request, options),
    );
    for (const { record, previous } of changes) prefix.removeFrom({ kv: record, prevKv: previous });
    yield {
      changes,
      endsWithinRevision: next !== undefined && next.sub > 0,
      gap,
      excluded: excluded.map((each) => each.slice(prefix.bytes.length) as ByteString),
      hasOtherKeys,
    };
    start = next;
    limit = Math.min(limit * PAGE_GROWTH, PAGE_CHANGES_MAX);
  } while (start !== undefined);
}

/** Returns the ranges of a namespace that the user may read. etcd does not report them, so the result is then all keys. */
export async function readReadableRanges(scope: Scope, options: CallOptions): Promise<KeyRange[]> {
  const { prefix, parts } = scope;
  const whole = prefix.addTo(toInterval(allKeys));
  const relative = (key: ByteString) => key.slice(prefix.bytes.length) as ByteString;
  try {
    const { ranges } = await scope.run("changes", allKeys, () =>
      parts.innerCaller.callWithRetries(methods.readableRanges, whole, options),
    );
    return ranges.map(
      ({ key, rangeEnd }) =>
        new KeyRange(relative(key), rangeEnd === whole.rangeEnd ? OPEN_END : relative(rangeEnd)),
    );
  } catch (error) {
    if (isUnimplemented(error)) return [keysUnder("")];
    throw error;
  }
}

/** Ends an iteration that was aborted while the caller handled an item, even if the next item has already been received. */
export function assertNotAborted(scope: Scope, { signal }: CallOptions): void {
  if (scope.closing.aborted) throw closedError();
  if (signal?.aborted)
    throw new MetaStoreError({ grpc: grpcCode.canceled, message: "the call was aborted", endpoint: "" });
}

function toRequest({ prefix }: Scope, query: ChangeQuery): Omit<ChangesRequest, "limit" | "start"> {
  return {
    ranges: query.ranges.map(({ key, rangeEnd }) => prefix.addTo({ key, rangeEnd })),
    fromRevision: query.from,
    toRevision: query.to,
    sinceMs: query.sinceMs ?? 0,
    untilMs: query.untilMs ?? 0,
    authors: query.authors ?? [],
    note: query.note ?? "",
    operation: storedOperation(query.operation ?? ""),
    skipsRoutine: query.skipsRoutine ?? false,
    type: [undefined, "put", "delete"].indexOf(query.only),
    keysOnly: query.keysOnly ?? false,
    prevKv: query.hasPrevious ?? false,
    oldestFirst: query.isOldestFirst ?? false,
  };
}
