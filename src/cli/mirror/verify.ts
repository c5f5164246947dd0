/**
 * Checks that the destination of a mirror equals the source, even while clients write to the source.
 *
 * A running mirror lags behind, so a key that changes often may never be equal in both clusters at one
 * instant. A key that differs is therefore read again from the destination, for up to `waitMs`. It counts as
 * equal once the destination has a state that the source had when its keys were listed, or at any later time.
 */

import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { failureOf, type KeyValue, op } from "../../client/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { inBatches } from "../../plan/index.ts";
import { ClusterComparison, type Clusters, wantedOf } from "./clusters.ts";

const POLL_INTERVAL_MS = 100;
/**
 * Memory limit for the differing keys that mirror verification keeps in order to check them again. Beyond it,
 * differences are reported at once, without waiting for the mirror to catch up.
 */
const SUSPECTS_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Estimated memory that mirror verification needs to track one differing key, excluding the key's own bytes.
 */
const SUSPECT_BYTES = 400;

/** The destination lacks a key ("missing"), should not have it ("extra"), or has another state of it ("changed"). */
type DifferenceType = "missing" | "extra" | "changed";

export interface VerifyOptions {
  /**
   * How long verification waits for the mirror's destination to catch up on keys that differ. With 0, every
   * difference is reported at once.
   */
  readonly waitMs: number;
  readonly onProgress: (done: number, total: number) => void;
  readonly onDifference: (type: DifferenceType, key: Buffer) => Promise<void>;
}

/**
 * A key that differed between a mirror's source and destination, possibly only because the mirror lags.
 * `digests` has a hash of each state that the key has had at the source since the comparison.
 */
interface Suspect {
  readonly type: DifferenceType;
  readonly digests: Set<string>;
  readonly isBlocked: boolean;
}

/**
 * Compares a mirror's source and destination, calls `onDifference` for each key that still differs after
 * waiting up to `waitMs`, and returns the totals. `keys` counts the source's keys, and `leased` those with a
 * lease. `blocked` counts the differing keys that have a lease at the destination. `isEmpty` is true if neither
 * cluster has a key.
 */
export async function verify(clusters: Clusters, { waitMs, onProgress, onDifference }: VerifyOptions) {
  const comparison = new ClusterComparison(clusters, onProgress);
  const suspects = new Map<ByteString, Suspect>();
  let bytes = 0;
  let differences = 0;
  let blocked = 0;
  let isEmpty = true;
  for await (const { key, original, found } of comparison.pairs()) {
    isEmpty = false;
    // A key with a lease is a difference only if it takes the place of a key that the mirror would copy.
    if (original ? wantedOf(clusters, original)!.hasLease : found?.lease) continue;
    if (original?.message.value === found?.message.value && !found?.lease) continue;
    const type = original ? (found ? "changed" : "missing") : "extra";
    const isBlocked = Boolean(found?.lease);
    bytes += key.length + SUSPECT_BYTES;
    if (waitMs > 0 && bytes <= SUSPECTS_BYTES_MAX) {
      suspects.set(key, { type, digests: new Set([digestOf(original)]), isBlocked });
    } else {
      differences++;
      if (isBlocked) blocked++;
      await onDifference(type, toBytes(key));
    }
  }
  const { revision, keys, leased } = comparison;
  if (suspects.size > 0) await removeCaughtUp(clusters, suspects, revision, waitMs);
  for (const [key, { type, isBlocked }] of suspects) {
    if (isBlocked) blocked++;
    await onDifference(type, toBytes(key));
  }
  return { revision, keys, leased, differences: differences + suspects.size, blocked, isEmpty };
}

/**
 * Waits up to `waitMs` for the mirror to catch up on the differing keys in `suspects`. Removes a key from
 * that map once the destination has a state that the source had at `revision` or later.
 */
async function removeCaughtUp(
  clusters: Clusters,
  suspects: Map<ByteString, Suspect>,
  revision: number,
  waitMs: number,
): Promise<void> {
  const deadlineMs = performance.now() + waitMs;
  const watcher = clusters.source.watch(clusters.range, { startRevision: revision + 1 });
  let failure: Error | undefined;
  watcher.on("error", (error) => {
    failure = error;
  });
  watcher.on("event", ({ type, kv }) => {
    if (wantedOf(clusters, kv)!.hasLease) suspects.delete(kv.message.key);
    else suspects.get(kv.message.key)?.digests.add(digestOf(type === "put" ? kv : undefined));
  });
  const readAgain = async (keys: readonly ByteString[]): Promise<void> => {
    const reads = keys.map((key) => op.get(toBytes(key)));
    const { responses } = await clusters.destination.txn({ then: reads });
    for (const [index, key] of keys.entries()) {
      const response = responses[index];
      const found = response?.type === "get" ? response.kvs[0] : undefined;
      if (!found?.lease && suspects.get(key)?.digests.has(digestOf(found))) suspects.delete(key);
    }
  };
  try {
    do {
      await sleep(POLL_INTERVAL_MS);
      await inBatches(failureOf, [...suspects.keys()], (key) => key.length, readAgain);
      if (failure) throw failure;
    } while (suspects.size > 0 && performance.now() < deadlineMs);
  } finally {
    watcher.cancel();
  }
}

function digestOf(kv: KeyValue | undefined): string {
  return kv ? createHash("sha256").update(kv.message.value, "latin1").digest("base64") : "absent";
}
