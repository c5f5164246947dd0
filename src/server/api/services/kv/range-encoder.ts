import {
  type DeleteRangeResponse,
  encodeDeleteRangeResponse,
  encodeRangeResponse,
  encodeRangeStreamResponse,
  encodeTxnResponse,
  type RangeResponse,
  type TxnResponse,
} from "../../../../codec/index.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import {
  isLarge,
  isLargeTxn,
  isLong,
  isLongTxn,
  partsOfChunk,
  partsOfDeleteRange,
  partsOfRange,
  partsOfTxn,
} from "../shared/chunked-encoder.ts";
import { type Call, LongAnswers } from "../shared/large-response-queue.ts";

/**
 * Encodes answers that may have very many keys. Long ones are made as LongAnswers makes them, and so is any large one of few
 * keys while clients leave unreadAnswerBytesMax unread.
 */
export class RangeAnswers {
  readonly #long: LongAnswers;

  constructor(clock: Clock) {
    this.#long = new LongAnswers(clock);
  }

  encode(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(unreadAnswers.isFull && isLarge(kvs))) return encodeRangeResponse(response);
    return this.#long.make(() => partsOfRange(response), call);
  }

  /** The same as one message of KV.RangeStream. */
  encodeChunk(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(unreadAnswers.isFull && isLarge(kvs)))
      return encodeRangeStreamResponse({ rangeResponse: response });
    return this.#long.make(() => partsOfChunk(response), call);
  }

  encodeDeleteRange(response: DeleteRangeResponse, call: Call): MaybePromise<Buffer> {
    const { prevKvs } = response;
    if (!isLong(prevKvs) && !(unreadAnswers.isFull && isLarge(prevKvs)))
      return encodeDeleteRangeResponse(response);
    return this.#long.make(() => partsOfDeleteRange(response), call);
  }

  encodeTxn(response: TxnResponse, call: Call): MaybePromise<Buffer> {
    if (!isLongTxn(response) && !(unreadAnswers.isFull && isLargeTxn(response)))
      return encodeTxnResponse(response);
    return this.#long.make(() => partsOfTxn(response), call);
  }

  /** Reads a long list when it is its turn: hundreds that wait, each with all its keys, would fill the memory. */
  readAndEncode(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#long.make(async () => partsOfRange(await read()), call);
  }

  /** The same for a transaction of ranges. */
  readAndEncodeTxn(read: () => MaybePromise<TxnResponse>, call: Call): Promise<Buffer> {
    return this.#long.make(async () => partsOfTxn(await read()), call);
  }
}
