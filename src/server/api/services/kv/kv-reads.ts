import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from "../../../../codec/index.ts";
import { andThen, type MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import type { ServerNode } from "../../../node/index.ts";
import { completeHeader } from "../../response-header.ts";
import type { CallContext } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { answerFromDisk, unseenKeys, unseenKeysOfTxn } from "./disk-reads.ts";
import type { RangeAnswers } from "./range-encoder.ts";

/** A list of so many keys is read when it is asked for; a longer one waits for those before it. */
const LIST_KEYS_AT_ONCE = 256;

/** Answers from the local store, as bytes: for ranges, and for transactions that only read. */
export class KvReads {
  readonly #node: ServerNode;
  readonly #valueBytesMax: number;
  readonly #rangeAnswers: RangeAnswers;
  readonly #complete = <T extends RangeResponse | TxnResponse>(response: T): T =>
    completeHeader(response, this.#node);

  constructor({ node, requestBytesMax }: ServiceContext, rangeAnswers: RangeAnswers) {
    this.#node = node;
    this.#valueBytesMax = requestBytesMax;
    this.#rangeAnswers = rangeAnswers;
  }

  range(request: RangeRequest, call: CallContext): MaybePromise<Buffer> {
    const rangeAnswers = this.#rangeAnswers;
    const { limit, countOnly, rangeEnd } = request;
    if (countOnly) return andThen(this.#read(request), (counted) => rangeAnswers.encode(counted, call));
    const mayBeLong = rangeEnd !== EMPTY && (limit <= 0 || limit > LIST_KEYS_AT_ONCE);
    const beginning = mayBeLong ? { ...request, limit: LIST_KEYS_AT_ONCE } : request;
    const read = (loadedBytesMax?: number) => this.#read(beginning, !mayBeLong, loadedBytesMax);
    const readAlone = () => rangeAnswers.readAndEncode(() => this.#read(request), call);
    const encode = (response: RangeResponse): MaybePromise<Buffer> =>
      mayBeLong && response.more ? readAlone() : rangeAnswers.encode(response, call);
    if (this.#node.kv.isInMemory) return andThen(read(), encode);
    const valueBytesMax = this.#valueBytesMax;
    return answerFromDisk({ keyCount: unseenKeys(request), valueBytesMax, read, encode, readAlone });
  }

  txn(request: TxnRequest, call: CallContext): MaybePromise<Buffer> {
    const rangeAnswers = this.#rangeAnswers;
    const { kv } = this.#node;
    const read = (loadedBytesMax?: number) => andThen(kv.readTxn(request, loadedBytesMax), this.#complete);
    const encode = (response: TxnResponse) => rangeAnswers.encodeTxn(response, call);
    if (kv.isInMemory) return andThen(read(), encode);
    const readAlone = () => rangeAnswers.readAndEncodeTxn(read, call);
    const valueBytesMax = this.#valueBytesMax;
    return answerFromDisk({ keyCount: unseenKeysOfTxn(request), valueBytesMax, read, encode, readAlone });
  }

  #read(request: RangeRequest, isCounted = true, loadedBytesMax?: number): MaybePromise<RangeResponse> {
    return andThen(this.#node.kv.range(request, isCounted, loadedBytesMax), this.#complete);
  }
}
