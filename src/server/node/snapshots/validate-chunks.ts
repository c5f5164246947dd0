import type { ByteString } from "../../../lib/bytes.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { clusterVersionKnown, decodeStateChunk, type StateChunk, type StateMeta } from "../../state/index.ts";

/**
 * The chunks of another member's state as they come. Throws DecodeError where beginRestore() would fail over them: that
 * is called when the log says already that this member is at the snapshot, and goes on from no other state.
 */
export async function* validateChunks(
  chunks: AsyncIterable<Uint8Array>,
  onChunk?: (chunk: StateChunk) => void,
): AsyncGenerator<Uint8Array, void, undefined> {
  let meta: StateMeta | undefined;
  let last: RecordPosition | undefined;
  const leases = new Set<bigint>();
  /** Keys with a lease that has not come: leases come first, and those of old records may be gone. */
  const unleased = new Map<ByteString, bigint>();
  for await (const bytes of chunks) {
    const chunk = decodeStateChunk(bytes);
    onChunk?.(chunk);
    if (chunk.meta !== undefined) {
      if (meta !== undefined) throw new DecodeError("a snapshot of a state has its meta data twice");
      meta = chunk.meta;
      checkMeta(meta);
    }
    if (meta === undefined) throw new DecodeError("a snapshot of a state begins with its meta data");
    for (const { id } of chunk.leases) leases.add(id);
    for (const record of chunk.records) {
      if (record.modRevision > meta.currentRevision) {
        throw new DecodeError("a snapshot of a state has records of its future");
      }
      if (last !== undefined && !isBefore(last, record)) {
        throw new DecodeError("the records of a snapshot of a state are not in order");
      }
      last = record;
      if (record.lease !== 0n && !leases.has(record.lease)) unleased.set(record.key, record.lease);
      else if (unleased.size > 0) unleased.delete(record.key);
    }
    yield bytes;
  }
  if (meta === undefined) throw new DecodeError("a snapshot of a state is empty");
  for (const lease of unleased.values()) {
    if (!leases.has(lease))
      throw new DecodeError("a snapshot of a state has keys of a lease that it has not");
  }
}

/** Where a record stands in the history. */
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
    throw new DecodeError("a snapshot is of a cluster version that is unknown here");
  }
  if (finishedCompactRevision > compactRevision || compactRevision > currentRevision) {
    throw new DecodeError("the revisions of a snapshot of a state contradict each other");
  }
}
