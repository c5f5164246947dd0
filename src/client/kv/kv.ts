import type { TxnRequest, TxnResponse } from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import { methods } from "../transport/methods.ts";
import type { UnaryCaller } from "../transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import { type Bytes, KeyRange, type KeyTarget } from "./key.ts";
import { type Header, type KeyValue, toHeader } from "./key-value.ts";
import {
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
  toDeleteRangeRequest,
  toPutRequest,
  toRangeRequest,
} from "./requests.ts";
import {
  type DeleteResult,
  type PutResult,
  type RangeResult,
  type TxnResult,
  toDeleteResult,
  toPutResult,
  toRangeResult,
  toTxnResult,
} from "./results.ts";
import { isReadOnlyTxn, TxnBuilder } from "./txn.ts";

/** Keys and values. Every method throws MetaStoreError. */
export class KvClient {
  readonly #caller: UnaryCaller;

  /** @internal */
  constructor(caller: UnaryCaller) {
    this.#caller = caller;
  }

  /** The pair at `key`, or undefined when there is none. */
  async get(key: Bytes, options: RangeOptions & CallOptions = {}): Promise<KeyValue | undefined> {
    if ((key as KeyTarget) instanceof KeyRange) {
      throw new TypeError("get: a range may have many keys: range() answers them");
    }
    const result = await this.range(key, options);
    return result.kvs[0];
  }

  async range(target: KeyTarget, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    return toRangeResult(await this.#caller.call(methods.range, toRangeRequest(target, options), options));
  }

  /** @internal The store's revision, as a majority knows it, for who may read `key` and perhaps nothing else. */
  async revisionAt(key: ByteString): Promise<number> {
    const request = toRangeRequest(new KeyRange(key, EMPTY), { limit: 1, keysOnly: true });
    return toHeader((await this.#caller.call(methods.range, request)).header).revision;
  }

  async put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<PutResult> {
    return toPutResult(await this.#caller.call(methods.put, toPutRequest(key, value, options), options));
  }

  async delete(target: KeyTarget, options: DeleteOptions & CallOptions = {}): Promise<DeleteResult> {
    const request = toDeleteRangeRequest(target, options);
    return toDeleteResult(await this.#caller.call(methods.deleteRange, request, options));
  }

  txn(options: CallOptions = {}): TxnBuilder {
    checkOptions("txn", options, callOptionKinds);
    return new TxnBuilder((request) => this.commit(request, options));
  }

  /** A transaction whose request is at hand, made by TxnBuilder.request() or by its own means. */
  async commit(request: TxnRequest, options: CallOptions = {}): Promise<TxnResult> {
    return toTxnResult(await this.rawTxn(request, options));
  }

  /** A transaction with the API's own messages as request and answer. */
  async rawTxn(request: TxnRequest, options: CallOptions = {}): Promise<TxnResponse> {
    checkOptions("txn", options, callOptionKinds);
    return this.#caller.call(methods.txn, request, options, isReadOnlyTxn(request));
  }

  /**
   * Forgets the history before `revision`.
   *
   * @param options.physical answer only once the space is given back on the answering member
   */
  async compact(
    revision: number,
    options: CallOptions & { readonly physical?: boolean } = {},
  ): Promise<Header> {
    checkArgument("compact", "the revision", revision, kinds.whole);
    checkOptions("compact", options, { ...callOptionKinds, physical: kinds.flag });
    const request = { revision, physical: options.physical ?? false };
    const response = await this.#caller.call(methods.compact, request, options);
    return toHeader(response.header);
  }
}
