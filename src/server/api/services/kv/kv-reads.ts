/**
 * The read path of etcd's KV API. The KV service (kv-service.ts) uses it for requests that change nothing and
 * so need no Raft log entry.
 */

import {
  encodeRangeResponse,
  type RangeRequest,
  type RangeResponse,
  sortOrder,
  sortTarget,
  type TxnRequest,
  type TxnResponse,
} from "../../../../codec/index.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { isPage } from "../../../mvcc/index.ts";
import type { MemberNode } from "../../../node/index.ts";
import { andThen, type MaybePromise } from "../../../util/maybe-promise.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Sized } from "../../memory/response-pool.ts";
import { completeHeader } from "../../response-header.ts";
import type { CallContext } from "../../transport/transport.ts";
import { fitsMedium, fitsMediumTxn, MEDIUM_BYTES_MAX, MEDIUM_KEYS_MAX } from "../shared/chunked-encoder.ts";
import { respondFromDisk, unseenKeys, unseenKeysOfTxn } from "./disk-reads.ts";
import type { RangeEncoder, TxnForm } from "./range-encoder.ts";

/**
 * Maximum number of keys that a Range request returns immediately. Larger results are built in a queue,
 * which limits how many large results are in memory.
 */
const IMMEDIATE_KEYS_MAX = 4_096;
/** Number of keys that are read to estimate the size of a list. */
const SAMPLED_KEYS = 16;

const unsortedAndUnfiltered = {
  sortOrder: sortOrder.none,
  sortTarget: sortTarget.key,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
} as const;

/**
 * Serves Range requests and read-only transactions from the local store and returns the encoded responses.
 */
export class KvReads {
  readonly #node: MemberNode;
  readonly #memory: ClientMemory;
  readonly #valueBytesMax: number;
  readonly #encoder: RangeEncoder;
  readonly #complete = <T extends RangeResponse | TxnResponse>(response: T): T =>
    completeHeader(response, this.#node);

  constructor(node: MemberNode, memory: ClientMemory, valueBytesMax: number, encoder: RangeEncoder) {
    this.#node = node;
    this.#memory = memory;
    this.#valueBytesMax = valueBytesMax;
    this.#encoder = encoder;
  }

  range(request: RangeRequest, call: CallContext): MaybePromise<Buffer> {
    const encoder = this.#encoder;
    const { limit, countOnly, rangeEnd } = request;
    if (countOnly) return andThen(this.#readFromStore(request), encodeRangeResponse);
    const mayBeLong = rangeEnd !== EMPTY && (limit <= 0 || limit > IMMEDIATE_KEYS_MAX);
    const firstPage = mayBeLong ? { ...request, limit: IMMEDIATE_KEYS_MAX } : request;
    const read = (loadedBytesMax?: number) => this.#readFromStore(firstPage, !mayBeLong, loadedBytesMax);
    const readAlone = () => this.#readQueued(request, call);
    const encode = (response: RangeResponse): MaybePromise<Buffer> =>
      (mayBeLong && response.more ? undefined : encoder.tryEncode(response, call)) ?? readAlone();
    if (this.#node.kv.isInMemory) return andThen(read(), encode);
    const valueBytesMax = this.#valueBytesMax;
    return respondFromDisk(this.#memory, {
      call,
      keyCount: unseenKeys(request),
      valueBytesMax,
      read,
      encode,
      readAlone,
    });
  }

  /**
   * Serves a Range request whose result is too large to build immediately. The request waits in a queue, so
   * that few large results are in memory at a time.
   */
  async #readQueued(request: RangeRequest, call: CallContext): Promise<Buffer> {
    const isCapped = request.limit <= 0 || request.limit > MEDIUM_KEYS_MAX;
    const page = isCapped ? { ...request, limit: MEDIUM_KEYS_MAX } : request;
    // An attempt that exceeds the medium size is cheap only for a page, or for a list in key order in memory.
    const isEstimated = !isPage(page) || (isCapped && !this.#node.kv.isInMemory);
    const readMedium = async (): Promise<RangeResponse> => {
      if (isEstimated && !(await this.#seemsMedium(request))) throw new RequestError("responseTooLarge");
      const response = await this.#readFromStore(page, !isCapped, MEDIUM_BYTES_MAX);
      if ((isCapped && response.more) || !fitsMedium(response.kvs))
        throw new RequestError("responseTooLarge");
      return response;
    };
    return await unlessTooLarge(this.#encoder.readAndEncodeMedium(readMedium, call), () =>
      this.#encoder.readAndEncode(() => this.#readFromStore(request), call),
    );
  }

  /**
   * Estimates whether all keys in a request's range would fit in a medium response, from their current number and
   * the size of the first few.
   */
  async #seemsMedium(request: RangeRequest): Promise<boolean> {
    const sample = { ...request, ...unsortedAndUnfiltered, revision: 0, limit: SAMPLED_KEYS };
    const { kvs, count } = await this.#readFromStore(sample, true, MEDIUM_BYTES_MAX);
    return fitsMedium(kvs, count);
  }

  txn<T extends Sized>(request: TxnRequest, call: CallContext, form: TxnForm<T>): MaybePromise<T | Buffer> {
    const encoder = this.#encoder;
    const { kv } = this.#node;
    const read = (loadedBytesMax?: number) => andThen(kv.readTxn(request, loadedBytesMax), this.#complete);
    const readAlone = () =>
      unlessTooLarge(
        encoder.readAndEncodeTxn(true, () => read(MEDIUM_BYTES_MAX), call, form),
        () => encoder.readAndEncodeTxn(false, read, call, form),
      );
    const encode = (response: TxnResponse): MaybePromise<T | Buffer> =>
      encoder.tryEncodeTxn(response, call, form) ??
      (fitsMediumTxn(response) ? readAlone() : encoder.readAndEncodeTxn(false, read, call, form));
    if (kv.isInMemory) return andThen(read(), encode);
    const valueBytesMax = this.#valueBytesMax;
    return respondFromDisk(this.#memory, {
      call,
      keyCount: unseenKeysOfTxn(request),
      valueBytesMax,
      read,
      encode,
      readAlone,
    });
  }

  #readFromStore(
    request: RangeRequest,
    isCounted = true,
    loadedBytesMax?: number,
  ): MaybePromise<RangeResponse> {
    return andThen(this.#node.kv.range(request, isCounted, loadedBytesMax), this.#complete);
  }
}

/** Resolves with the result of `attempt`, or with that of `retry` if the attempt fails with `responseTooLarge`. */
async function unlessTooLarge<T>(attempt: Promise<T>, retry: () => Promise<T>): Promise<T> {
  try {
    return await attempt;
  } catch (error) {
    if (error instanceof RequestError && error.code === "responseTooLarge") return await retry();
    throw error;
  }
}
