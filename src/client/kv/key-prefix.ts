/**
 * Implements namespaces. A prefix is added to the keys of every request and removed from the keys of every
 * response, as in the `namespace` package of etcd's Go client.
 */

import type { KeyValue as KeyValueMessage, RequestOp, TxnRequest, TxnResponse } from "../../codec/index.ts";
import { type ByteString, EMPTY, OPEN_END, prefixEnd } from "../../lib/bytes.ts";

interface Keyed {
  readonly key: ByteString;
  readonly rangeEnd?: ByteString;
}

/** The prefix of a namespace. With an empty prefix, requests and responses pass through unchanged. */
export class KeyPrefix {
  readonly bytes: ByteString;

  constructor(bytes: ByteString) {
    this.bytes = bytes;
  }

  /** Adds the prefix to the key of a request, and to the end of its range if it has one. */
  addTo<Request extends Keyed>(request: Request): Request {
    // An empty key stays empty so that the server rejects it, as it does outside a namespace. A server would
    // accept it in a watch, so the client rejects it there.
    if (this.bytes === EMPTY || request.key === EMPTY) return request;
    const { key, rangeEnd } = request;
    if (!rangeEnd) return { ...request, key: this.bytes + key };
    const end = rangeEnd === OPEN_END ? prefixEnd(this.bytes) : this.bytes + rangeEnd;
    return { ...request, key: this.bytes + key, rangeEnd: end };
  }

  addToTxn(request: TxnRequest): TxnRequest {
    if (this.bytes === EMPTY) return request;
    const add = (operation: RequestOp): RequestOp => {
      if (operation.case === undefined) return operation;
      if (operation.case === "txn") return { case: "txn", request: this.addToTxn(operation.request) };
      return { case: operation.case, request: this.addTo(operation.request) } as RequestOp;
    };
    return {
      compare: request.compare.map((condition) => this.addTo(condition)),
      success: request.success.map(add),
      failure: request.failure.map(add),
    };
  }

  /** Removes the prefix from the keys of a decoded response or watch event, in place. */
  removeFrom<Response extends object>(response: Response): Response {
    if (this.bytes === EMPTY) return response;
    const { kv, prevKv, kvs, prevKvs } = response as PairFields;
    for (const pair of kvs ?? prevKvs ?? [kv, prevKv])
      if (pair !== undefined) Object.assign(pair, { key: pair.key.slice(this.bytes.length) });
    return response;
  }

  removeFromTxn(response: TxnResponse): TxnResponse {
    if (this.bytes === EMPTY) return response;
    for (const result of response.responses) {
      if (result.case === "txn") this.removeFromTxn(result.response);
      else this.removeFrom(result.response);
    }
    return response;
  }
}

/** The fields in which etcd's responses and watch events carry key-value pairs. */
interface PairFields {
  readonly kv?: KeyValueMessage;
  readonly prevKv?: KeyValueMessage;
  readonly kvs?: readonly KeyValueMessage[];
  readonly prevKvs?: readonly KeyValueMessage[];
}
