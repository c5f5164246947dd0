/**
 * Finds out whether a key range has no event in a span of revisions, without a progress notification. There are two proofs,
 * and the cheaper one is used.
 *
 * - **Counting** needs only the permission for the range. If no key at the span's end was written in the span, and the number
 *   of keys is the same at every revision, nothing has happened. The last deletion would have lowered the number, unless its
 *   revision also created a key, which would then still exist.
 * - **Watching all keys** ends by itself, because every revision after the compaction revision has an event. The exception is
 *   revision 1, the empty store. A restore with a bumped revision marks the revisions that it skips as compacted.
 */

import { grpcCode } from "../../lib/errors.ts";
import type { ClientClock } from "../clock.ts";
import { MetaStoreError } from "../errors.ts";
import { allKeys, contains, type KeyRange, toInterval } from "../kv/key.ts";
import type { KvClient } from "../kv/kv.ts";
import { toRangeRequest } from "../kv/requests.ts";
import { pause } from "../transport/abort.ts";
import type { Watcher } from "./watcher.ts";

/** Number of keys that etcd counts in about the time in which it sends one event. */
const keysPerEvent = 100;
/** Number of keys that etcd counts in about the time in which it reads one value. */
const keysPerValue = 10;
/** Number of counted keys that takes less time than the start of a watch. */
const quickCost = 200_000;
/** Number of counted keys that keeps etcd busy for several seconds. */
const costMax = 50_000_000;
/** The default of etcd's `--max-txn-ops`. */
const countsPerTxn = 128;
/** Time that the range's own watch gets to make a watch of all keys unnecessary. etcd serves the history every 100 ms. */
const headStartMs = 250;

export interface QuietSpanTools {
  readonly clock: ClientClock;
  /** Reads without a namespace. */
  readonly kv: KvClient;
  /** Watches all keys on a stream of its own, because old etcd versions stop reading a stream after a denied watch. */
  readonly watchAll: (startRevision: number, signal: AbortSignal) => Watcher;
  /** Called whenever a part of the span has been checked. */
  readonly onStep: () => void;
  readonly signal: AbortSignal;
}

/**
 * Returns true if `range` has no event after the revision `after` and up to `to`.
 * @throws MetaStoreError if a read fails, if `after` is compacted, or if neither proof is feasible.
 */
export async function isQuietSpan(
  tools: QuietSpanTools,
  range: KeyRange,
  after: number,
  to: number,
): Promise<boolean> {
  if (after < 1) return to <= 1 || isQuietSpan(tools, range, 1, to);
  const all = toInterval(allKeys);
  if (range.key === all.key && range.rangeEnd === all.rangeEnd) return false;
  const { count } = await tools.kv.range(range, { revision: after, countOnly: true, signal: tools.signal });
  const cost = count * (to - after + keysPerValue);
  if (count > keysPerEvent && cost > quickCost) {
    await pause(tools.clock, headStartMs, tools.signal);
    if (await mayReadAllKeys(tools)) return hasNoEvent(tools, range, after, to);
    if (cost > costMax) throw unprovableError(after, to);
  }
  const written = { revision: to, minModRevision: after + 1, limit: 1, keysOnly: true, signal: tools.signal };
  if ((await tools.kv.range(range, written)).kvs.length > 0) return false;
  return hasConstantCount(tools, range, after, to, count);
}

async function hasConstantCount(
  { kv, onStep, signal }: QuietSpanTools,
  range: KeyRange,
  after: number,
  to: number,
  count: number,
): Promise<boolean> {
  // One transaction must not keep etcd busy for long.
  let size = Math.min(countsPerTxn, Math.ceil(quickCost / (count + 1)));
  for (let next = after + 1; next <= to;) {
    const success = Array.from({ length: Math.min(size, to - next + 1) }, (_, index) => ({
      case: "range" as const,
      request: toRangeRequest(range, { revision: next + index, countOnly: true }),
    }));
    try {
      const { responses } = await kv.commit({ compare: [], success, failure: [] }, { signal });
      if (!responses.every((each) => each.type === "get" && each.count === count)) return false;
      next += success.length;
      onStep();
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.etcdCode !== "tooManyOps" || size === 1) throw error;
      size >>= 1;
    }
  }
  return true;
}

/**
 * Reads a future revision, which etcd rejects after it has checked the permission and before it does any work. A watch would
 * not do, because etcd's gRPC proxy does not always pass on its rejection.
 */
async function mayReadAllKeys({ kv, signal }: QuietSpanTools): Promise<boolean> {
  try {
    await kv.range(allKeys, { revision: Number.MAX_SAFE_INTEGER, countOnly: true, signal });
  } catch (error) {
    const { etcdCode } = error as MetaStoreError;
    if (etcdCode === "permissionDenied") return false;
    if (etcdCode !== "futureRevision") throw error;
  }
  return true;
}

async function hasNoEvent(
  { watchAll, onStep, signal }: QuietSpanTools,
  range: KeyRange,
  after: number,
  to: number,
): Promise<boolean> {
  let next = after + 1;
  for await (const events of watchAll(next, signal).revisions()) {
    if (events[0]!.revision !== next) break;
    if (events.some(({ kv }) => contains(range, kv.message.key))) return false;
    if (next++ === to) return true;
    onStep();
  }
  const message = `the server did not send the changes of revision ${next}`;
  throw new MetaStoreError({ grpc: grpcCode.dataLoss, message, endpoint: "" });
}

function unprovableError(after: number, to: number): MetaStoreError {
  const message = `cannot determine whether the keys have changed in revisions ${after + 1} to ${to}, because the server does not report the progress of a watch reliably, and the keys are too many to check at each revision; select fewer keys, use a user who may read all keys, or connect to etcd 3.5.13 or later without its gRPC proxy`;
  return new MetaStoreError({ grpc: grpcCode.failedPrecondition, message, endpoint: "" });
}
