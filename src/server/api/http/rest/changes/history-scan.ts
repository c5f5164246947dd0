/**
 * Reads the changes under a prefix from the store's history, for the routes under `/v1/changes`.
 *
 * The history is ordered by revision and has no index by key, so a scan also reads the changes to all other keys.
 * It does so in time slices, and nothing about those changes leaves this module.
 */

import type { ByteString } from "../../../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { PageReader, type RecordPage } from "../../../../mvcc/index.ts";
import { withDiskReadBudget } from "../../../services/kv/disk-reads.ts";
import { waitForResponseTurn } from "../../../services/shared/response-turn.ts";
import { prefixRange } from "../keys/read.ts";
import type { RestRequest } from "../route.ts";

/** Number of records that a scan examines in one event-loop iteration. */
const RECORDS_PER_SLICE = 1_024;

/**
 * Calls `read` after a read barrier, if the caller may read all keys that start with `prefix`. Later compactions
 * remove nothing until `read` has finished.
 */
export async function scanHistory<T>(
  request: RestRequest,
  prefix: ByteString,
  read: (scan: HistoryScan) => Promise<T>,
): Promise<T> {
  const { operations, call, memory, config } = request;
  const { kv } = operations.node;
  const range = prefixRange(prefix);
  const readPinned = async (): Promise<T> => {
    const scan = new HistoryScan(request, prefix);
    const release = kv.pin();
    try {
      const result = await read(scan);
      scan.assertUsable();
      return result;
    } finally {
      release();
    }
  };
  await operations.node.reads.waitForReadIndex();
  return await operations.authorizeRead(range, call, async () => {
    await waitForResponseTurn(request);
    // A scan holds a batch of records, the versions that they replaced, and its result.
    const reservedBytes = 3 * (limits.httpPageBytesMax + config.requestSizeBytesMax);
    const result = await withDiskReadBudget(memory.diskReads.scans, call, reservedBytes, readPinned);
    // The user may have lost the permission during the scan.
    return await operations.authorizeRead(range, call, () => result);
  });
}

export class HistoryScan {
  /** The store's revision when the scan began. */
  readonly revision: number;
  /** The store's compact revision when the scan began, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  readonly #request: RestRequest;
  readonly #prefix: ByteString;
  readonly #epoch: number;

  constructor(request: RestRequest, prefix: ByteString) {
    const { kv } = request.operations.node;
    this.revision = kv.currentRevision;
    this.compactRevision = kv.compactRevision;
    this.#request = request;
    this.#prefix = prefix;
    this.#epoch = kv.epoch;
  }

  /**
   * Yields the changes under the prefix in the revisions `from` to `to`, oldest first. Each time slice yields one
   * batch, which may be empty.
   */
  async *batches(from: number, to: number): AsyncGenerator<RecordPage> {
    const reader = new PageReader(this.#request.operations.node.kv.watchSource.records(from, to));
    try {
      for (;;) {
        const page = await reader.next(RECORDS_PER_SLICE);
        this.assertUsable();
        if (page.length === 0) return;
        yield page.filter(({ key }) => key.startsWith(this.#prefix));
        await this.pause();
      }
    } finally {
      reader.close();
    }
  }

  /** Ends the time slice. Concurrent scans take turns, so that only one runs in each event-loop iteration. */
  async pause(): Promise<void> {
    await this.#request.memory.responseTurns.next(this.#request.call);
    this.assertUsable();
  }

  /** Throws if the client has left, or if a snapshot has replaced the store, which ends a cursor early. */
  assertUsable(): void {
    const { call, operations } = this.#request;
    if (call.isCancelled) throw new StatusError(grpcCode.canceled, "the client closed the connection");
    if (operations.node.kv.epoch !== this.#epoch) throw new RequestError("leaderChanged");
  }
}
