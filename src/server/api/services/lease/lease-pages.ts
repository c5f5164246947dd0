/**
 * Reads the leases, and the keys of one lease, in sorted pages for the REST API. The permission checks are those of
 * the LeaseTimeToLive RPC. Unlike the LeaseLeases RPC, the list leaves out the leases that the caller may not read.
 */

import type { LeaseTimeToLiveResponse } from "../../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../../lib/bytes.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { runSliced, type Steps } from "../../../util/time-slicing.ts";
import type { Operations } from "../../operations.ts";
import type { CallContext } from "../../transport/transport.ts";

/**
 * Number of lease ids or keys to examine between yields to the event loop. Examining them takes about a millisecond.
 */
const ITEMS_PER_SLICE = 5_000;
/** Number of leases whose remaining time one request fetches from the leader concurrently. */
const LOOKUPS_IN_FLIGHT = 50;

/** Selects a page of a sorted list: at most `limit` items that follow the item `after`. */
export interface PageRequest<T> {
  readonly after: T | undefined;
  readonly limit: number;
}

export interface LeasePage {
  readonly leases: readonly LeaseTimeToLiveResponse[];
  /** Number of leases that the caller may read. */
  readonly count: number;
  /** The `after` option that requests the next page, or undefined if this page is the last. */
  readonly next: bigint | undefined;
}

/**
 * Returns a page of leases with their remaining times, ordered by id. Ids are compared as unsigned numbers. A lease
 * that ends while the page is read is left out.
 */
export async function readLeases(
  operations: Operations,
  { after, limit }: PageRequest<bigint>,
  call: CallContext,
  clock: Clock,
): Promise<LeasePage> {
  const { node } = operations;
  // LeaseLeases lists the local state, which may lack a lease that the client has just been granted.
  await node.reads.waitForReadIndex();
  const existing = await node.leases.list();
  const caller = await operations.credentials.identifyCaller(call);
  const all = await runSliced(node.authorizer.readableLeases(existing, caller), () =>
    clock.timeSlices.next(),
  );
  const request = { after: after === undefined ? undefined : BigInt.asUintN(64, after), limit };
  const page = await runSliced(selectPage(unsigned(all), request), () => clock.timeSlices.next());
  const ids = page.items.map((id) => BigInt.asIntN(64, id));
  const leases: LeaseTimeToLiveResponse[] = [];
  for (let at = 0; at < ids.length; at += LOOKUPS_IN_FLIGHT) {
    const lookups = ids.slice(at, at + LOOKUPS_IN_FLIGHT).map((id) => node.leases.timeToLive(id, false));
    leases.push(...(await Promise.all(lookups)).filter(exists));
  }
  return { leases, count: all.length, next: page.more ? ids.at(-1) : undefined };
}

/** Returns the number of keys of each lease and a few of the keys, as this member has applied them. */
export async function sampleKeys(
  operations: Operations,
  leases: readonly { readonly id: bigint }[],
  call: CallContext,
): Promise<{ readonly keys: readonly ByteString[]; readonly keyCount: number }[]> {
  const { node, credentials } = operations;
  const samples = leases.map(({ id }) => {
    const all = node.state.lessor.keysOf(id) ?? new Set();
    const keys: ByteString[] = [];
    let bytes = 0;
    for (const key of all) {
      bytes += key.length;
      if (keys.length === limits.httpSampleKeysMax || bytes > limits.httpSampleBytesMax) break;
      keys.push(key);
    }
    return { keys: keys.sort(), keyCount: all.size };
  });
  // A key may have been attached since the list was authorized.
  return await credentials.authorize(
    call,
    (caller) => {
      for (const key of samples.flatMap(({ keys }) => keys))
        node.authorizer.assertRead({ key, rangeEnd: EMPTY }, caller);
    },
    () => samples,
  );
}

/**
 * Returns a lease. If `keys` is true, the result lists all attached keys, and the caller must have permission to read
 * each of them.
 * @throws RequestError `leaseNotFound` if the lease does not exist.
 */
export async function readLease(
  operations: Operations,
  request: { readonly id: bigint; readonly keys: boolean },
  call: CallContext,
): Promise<LeaseTimeToLiveResponse> {
  const lease = await operations.leaseTimeToLive(request, call);
  if (!exists(lease)) throw new RequestError("leaseNotFound");
  return lease;
}

/** Returns a page of unsorted keys in key order. The page ends early if the keys are long. */
export async function pageOfKeys(
  keys: readonly ByteString[],
  request: PageRequest<ByteString>,
  clock: Clock,
): Promise<{ readonly keys: readonly ByteString[]; readonly more: boolean }> {
  const { items, more } = await runSliced(selectPage(keys, request), () => clock.timeSlices.next());
  let count = 0;
  for (let bytes = 0; count < items.length && bytes < limits.httpPageBytesMax; count++)
    bytes += items[count]!.length;
  return { keys: items.slice(0, count), more: more || count < items.length };
}

/**
 * Returns whether the lease exists. It checks the granted TTL, because the remaining TTL is also negative between
 * expiry and revocation.
 */
function exists({ grantedTtl }: LeaseTimeToLiveResponse): boolean {
  return grantedTtl > 0;
}

function* unsigned(ids: readonly bigint[]): Generator<bigint> {
  for (const id of ids) yield BigInt.asUintN(64, id);
}

/** Finds a page of distinct, unsorted items in one pass. It keeps at most about two pages in memory. */
function* selectPage<T extends bigint | string>(
  all: Iterable<T>,
  { after, limit }: PageRequest<T>,
): Steps<{ readonly items: T[]; readonly more: boolean }> {
  const items: T[] = [];
  // The smallest item that is known to be beyond the page.
  let end: T | undefined;
  const trim = (): void => {
    items.sort((left, right) => (left < right ? -1 : 1));
    end = items.splice(limit)[0] ?? end;
  };
  let count = 0;
  for (const item of all) {
    if (++count % ITEMS_PER_SLICE === 0) yield;
    if ((after !== undefined && item <= after) || (end !== undefined && item > end)) continue;
    if (items.push(item) > 2 * limit) trim();
  }
  trim();
  return { items, more: end !== undefined };
}
