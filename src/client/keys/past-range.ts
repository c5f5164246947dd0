/** Reads keys at a revision that may be compacted. MetaStore then takes the later changes back with its change log. */

import { type DroppedVersion, thinnedText } from "../../lib/api/change-query.ts";
import { type ByteString, EMPTY, toUtf8 } from "../../lib/bytes.ts";
import { CompactedError, isUnimplemented, MetaStoreError } from "../errors.ts";
import { type KeyTarget, toInterval } from "../kv/key.ts";
import { KeyValue, toHeader } from "../kv/key-value.ts";
import type { RangeResult } from "../kv/results.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";

export interface PastRangeOptions extends CallOptions {
  readonly revision: number;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  /** If true, a thinned version is no error, and the caller has to check `isThinned` of each record. */
  readonly acceptsThinned?: boolean | undefined;
  /** If true, the pairs are those of `bulkRange`. */
  readonly isBulk?: boolean | undefined;
}

/**
 * Reads the first keys of a range from the store or, if the revision is compacted, with {@link readPastRange}.
 * @throws CompactedError if the change log does not reach back to the revision, or the server is etcd.
 */
export async function readRangeAt(
  scope: Scope,
  target: KeyTarget,
  options: PastRangeOptions,
  isCounted = false,
): Promise<RangeResult> {
  const { acceptsThinned, isBulk, ...rangeOptions } = options;
  try {
    return await (isBulk ? scope.kv.bulkRange(target, rangeOptions) : scope.kv.range(target, rangeOptions));
  } catch (error) {
    const isCompacted = error instanceof MetaStoreError && error.etcdCode === "compacted";
    if (!isCompacted || (error as CompactedError).isNewTimeline || options.revision === 0) throw error;
    return await readPastRange(scope, target, options, isCounted).catch((failure: unknown) => {
      throw isUnimplemented(failure) ? error : failure;
    });
  }
}

/**
 * Reads the first keys of a range. The message of each pair is a record with its stamp.
 * @param isCounted - Counting needs all later changes of the range. Without it, the count may be -1.
 */
export async function readPastRange(
  { parts, prefix }: Scope,
  target: KeyTarget,
  { revision, limit = 0, keysOnly = false, acceptsThinned, isBulk, ...options }: PastRangeOptions,
  isCounted = false,
): Promise<RangeResult> {
  const request = prefix.addTo({ ...toInterval(target), revision, limit, keysOnly, isCounted });
  const response = await parts.innerCaller.callWithRetries(methods.pastRange, request, options);
  const { header, records, more, count, gap, excluded } = response;
  if (gap !== undefined) {
    if (excluded === EMPTY) throw new CompactedError(gap.to, "", { isBeforeGrant: gap.isBeforeGrant });
    const excludedPrefix = toUtf8(excluded);
    const message = `revision ${revision} has been compacted, and the change log leaves out the prefix ${JSON.stringify(excludedPrefix)}`;
    throw new CompactedError(gap.to, "", { message, excludedPrefix });
  }
  prefix.removeFrom({ kvs: records });
  for (const record of records)
    if (record.isThinned && !keysOnly && !acceptsThinned) throw thinnedError(record);
  return {
    header: toHeader(header),
    kvs: records.map((record) => new KeyValue(record, isBulk)),
    more,
    count,
  };
}

/** Returns the error for a read that needs a value which the change log has thinned or erased. */
export function thinnedError(version: DroppedVersion & { readonly key: ByteString }): CompactedError {
  const thinnedKey = toUtf8(version.key);
  return new CompactedError(0, "", {
    message: thinnedText(thinnedKey, version),
    thinnedKey,
    isErased: version.isErased,
  });
}
