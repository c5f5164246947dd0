/**
 * The requests with which plans read and write keys. A plan can have millions of keys, so these are built directly from its byte
 * strings, without the conversions and checks of the public builders.
 */

import { type Compare, compareResult, compareTarget, type RequestOp } from "../../codec/index.ts";
import { type ConditionalWrite, type KeyCondition, NO_LEASE } from "../../history/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { KvClient } from "../kv/kv.ts";
import { toRangeRequest } from "../kv/requests.ts";
import type { TxnResult } from "../kv/results.ts";
import type { CallOptions } from "../options.ts";

const defaultRead = toRangeRequest("");

export function toCompare({ key, modRevision }: KeyCondition): Compare {
  const union = { case: "modRevision", value: modRevision } as const;
  return { result: compareResult.equal, target: compareTarget.mod, key, rangeEnd: EMPTY, union };
}

export function toWrite({ key, modRevision, after, lease = NO_LEASE }: ConditionalWrite): RequestOp {
  if (after === undefined) return { case: "deleteRange", request: { key, rangeEnd: EMPTY, prevKv: false } };
  const isKept = lease === "current";
  const request = {
    key,
    value: after,
    lease: isKept || lease === NO_LEASE ? 0n : leaseIdOf(lease),
    prevKv: false,
    ignoreValue: false,
    ignoreLease: isKept && modRevision > 0,
  };
  return { case: "put", request };
}

export function toRead(key: ByteString, { revision = 0, keysOnly = false }): RequestOp {
  return { case: "range", request: { ...defaultRead, key, revision, keysOnly } };
}

/** @internal Reads keys with one request, now or at a revision. The result is undefined for a key that does not exist. */
export async function readKeys(
  kv: KvClient,
  keys: readonly ByteString[],
  revision: number,
  options: CallOptions,
): Promise<(KeyValue | undefined)[]> {
  const success = keys.map((key) => toRead(key, { revision }));
  return foundIn(await kv.commit({ compare: [], success, failure: [] }, options));
}

export function foundIn({ responses }: TxnResult): (KeyValue | undefined)[] {
  return responses.map((response) => (response.type === "get" ? response.kvs[0] : undefined));
}

export function leaseIdOf(hex: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${hex}`));
}
