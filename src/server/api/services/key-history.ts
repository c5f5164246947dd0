/**
 * Reads the changes to one key, newest first, for the REST API. Each change takes one lookup in the storage
 * engine's index of key versions, so the cost of a page does not depend on the size of the store.
 */

import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { limits } from "../../../lib/limits.ts";
import { FIRST_REVISION, type KvReader } from "../../mvcc/index.ts";
import type { VersionedRecord } from "../../storage/index.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { Operations } from "../operations.ts";
import type { CallContext } from "../transport/transport.ts";
import { withDiskReadBudget } from "./kv/disk-reads.ts";

/**
 * Factor by which a keys-only page of a key's history may exceed the usual limit on value bytes. It still needs a
 * limit, because the disk engine loads the values even if they are not returned.
 */
const KEYS_ONLY_FACTOR = 16;

export interface HistoryRequest {
  readonly key: ByteString;
  /** Only changes with a lower revision are returned. If undefined, the page starts with the newest change. */
  readonly before: number | undefined;
  /** Maximum number of changes. It must be at least 1. */
  readonly limit: number;
  readonly keysOnly: boolean;
}

export interface HistoryOptions {
  readonly memory: ClientMemory;
  /** Maximum size of a value, in bytes (--max-request-bytes). */
  readonly valueBytesMax: number;
  /** Delays the read after it has been authorized. Changes that are made in the meantime are not returned. */
  readonly waitForTurn?: () => Promise<void>;
}

export interface HistoryPage {
  /** The store's revision when the read began. */
  readonly revision: number;
  /** The puts and deletions, newest first. Their values are empty if the request has `keysOnly`. */
  readonly records: readonly VersionedRecord[];
  /** True if older changes exist. */
  readonly more: boolean;
  /** The store's compact revision, if this is the last page and a compaction may have removed older changes. */
  readonly compactRevision: number | undefined;
}

/**
 * Returns one page of a key's history, including deletions and the values from before them. The read is
 * linearizable, and the caller must have permission to read the key.
 */
export async function readHistory(
  operations: Operations,
  request: HistoryRequest,
  call: CallContext,
  { memory, valueBytesMax, waitForTurn }: HistoryOptions,
): Promise<HistoryPage> {
  const { node } = operations;
  await node.reads.waitForReadIndex();
  // Besides its contents, a page loads the value that fills it and the value that shows whether more follow.
  const reservedBytes = limits.httpPageBytesMax + 2 * valueBytesMax;
  return await operations.authorizeRead({ key: request.key, rangeEnd: EMPTY }, call, async () => {
    const revision = node.kv.currentRevision;
    await waitForTurn?.();
    const read = () => readPage(node.kv, request, revision);
    return await (node.kv.isInMemory ? read() : withDiskReadBudget(memory, call, reservedBytes, read));
  });
}

async function readPage(
  kv: KvReader,
  { key, before = Number.POSITIVE_INFINITY, limit, keysOnly }: HistoryRequest,
  revision: number,
): Promise<HistoryPage> {
  const records: VersionedRecord[] = [];
  let bytesLeft = limits.httpPageBytesMax * (keysOnly ? KEYS_ONLY_FACTOR : 1);
  let at = Math.min(before - 1, revision);
  // A compaction can advance the compact revision between two lookups.
  while (at >= Math.max(FIRST_REVISION, kv.compactRevision)) {
    const record = await kv.changeAt(key, at);
    if (record === undefined) break;
    if (records.length === limit || bytesLeft <= 0)
      return { revision, records, more: true, compactRevision: undefined };
    records.push(keysOnly ? { ...record, value: EMPTY } : record);
    bytesLeft -= record.value.length;
    at = record.modRevision - 1;
  }
  const compactRevision = kv.compactRevision > FIRST_REVISION ? kv.compactRevision : undefined;
  return { revision, records, more: false, compactRevision };
}
