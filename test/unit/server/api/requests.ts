/** Builders for KV and watch requests with default field values. */

import {
  createRangeRequest,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
  type WatchCreateRequest,
} from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import type { TestNode } from "../../../support/test-node.ts";

export function rangeRequest(key: string, fields: Partial<RangeRequest> = {}): RangeRequest {
  return createRangeRequest({ key: fromUtf8(key), ...fields });
}

export function putRequest(key: string, value: string, fields: Partial<PutRequest> = {}): PutRequest {
  return {
    key: fromUtf8(key),
    value: fromUtf8(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...fields,
  };
}

export function txnRequest(fields: Partial<TxnRequest>): TxnRequest {
  return { compare: [], success: [], failure: [], ...fields };
}

export function watchCreate(key: string, fields: Partial<WatchCreateRequest> = {}): WatchCreateRequest {
  return {
    key: fromUtf8(key),
    rangeEnd: EMPTY,
    startRevision: 0,
    progressNotify: false,
    filters: [],
    prevKv: false,
    watchId: 0,
    fragment: false,
    ...fields,
  };
}

export function hasKey(node: TestNode, key: string): boolean {
  const response = node.kv.range(rangeRequest(key, { countOnly: true }));
  return !(response instanceof Promise) && response.count > 0;
}
