/**
 * Checks the contents of a snapshot while a follower downloads it from the leader, before the follower
 * commits to using it.
 */

import type { ByteString } from "../../../lib/bytes.ts";
import { DecodeError } from "../../../lib/errors.ts";
import {
  assertStorableQuotas,
  clusterVersionKnown,
  commitTimeRowBytes,
  decodeStateChunk,
  isStorable,
  type StateChunk,
  type StateMeta,
} from "../../state/index.ts";

/**
 * Validates the chunks of an incoming snapshot and passes them through unchanged.
 *
 * Invalid data must be detected here. By the time the snapshot is loaded into the state machine, the
 * write-ahead log already records the snapshot, so the member can no longer fall back to its previous state.
 * @throws DecodeError if the snapshot is invalid, for example if its metadata is missing, its cluster version
 *   is unsupported, its records are out of order, or a key refers to a lease that it does not contain.
 */
export async function* validateChunks(
  chunks: AsyncIterable<Uint8Array>,
  onChunk?: (chunk: StateChunk) => void,
): AsyncGenerator<Uint8Array, void, undefined> {
  let meta: StateMeta | undefined;
  let last: RecordPosition | undefined;
  const leases = new Set<bigint>();
  /**
   * Keys whose latest version so far refers to a lease that has not been seen in the snapshot. The snapshot
   * is invalid if such a lease is still missing at the end.
   */
  const unleased = new Map<ByteString, bigint>();
  for await (const bytes of chunks) {
    const chunk = decodeStateChunk(bytes);
    onChunk?.(chunk);
    if (chunk.meta !== undefined) {
      if (meta !== undefined) throw new DecodeError("snapshot contains its metadata twice");
      meta = chunk.meta;
      checkMeta(meta);
    }
    if (meta === undefined) throw new DecodeError("snapshot does not begin with its metadata");
    for (const { id } of chunk.leases) leases.add(id);
    for (const record of chunk.records) {
      if (record.modRevision > meta.currentRevision) {
        throw new DecodeError(
          `snapshot contains a key version from revision ${record.modRevision}, which is newer than the snapshot's revision ${meta.currentRevision}`,
        );
      }
      if (last !== undefined && !isBefore(last, record)) {
        throw new DecodeError("snapshot records are not in revision order");
      }
      if (record.stamp !== undefined && (record.stamp.authorKind === 0 || !isStorable(record.stamp))) {
        throw new DecodeError("snapshot contains a key version with an invalid author or note");
      }
      last = record;
      if (record.lease !== 0n && !leases.has(record.lease)) unleased.set(record.key, record.lease);
      else if (unleased.size > 0) unleased.delete(record.key);
    }
    yield bytes;
  }
  if (meta === undefined) throw new DecodeError("snapshot is empty");
  for (const lease of unleased.values()) {
    if (!leases.has(lease)) throw new DecodeError("snapshot contains a key whose lease is missing");
  }
}

/** Position of a record in the revision history. */
interface RecordPosition {
  readonly modRevision: number;
  readonly sub: number;
}

function isBefore(left: RecordPosition, right: RecordPosition): boolean {
  return left.modRevision === right.modRevision ? left.sub < right.sub : left.modRevision < right.modRevision;
}

function checkMeta(meta: StateMeta): void {
  const { currentRevision, compactRevision, finishedCompactRevision, clusterVersion } = meta;
  if (clusterVersion > clusterVersionKnown) {
    throw new DecodeError("snapshot has a cluster version that this member does not support");
  }
  if ((meta.commitTimes?.length ?? 0) % commitTimeRowBytes !== 0) {
    throw new DecodeError("snapshot has a truncated table of the times at which revisions were committed");
  }
  if (meta.quotas !== undefined) assertStorableQuotas(meta.quotas);
  if (finishedCompactRevision > compactRevision || compactRevision > currentRevision) {
    throw new DecodeError(
      `snapshot has inconsistent revisions: expected finished compaction (${finishedCompactRevision}) <= requested compaction (${compactRevision}) <= current revision (${currentRevision})`,
    );
  }
}
