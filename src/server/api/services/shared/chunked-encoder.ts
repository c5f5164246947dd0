import {
  type DeleteRangeResponse,
  encodeDeleteRangeResponse,
  encodeLeaseTimeToLiveResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type KeyValue,
  type LeaseTimeToLiveResponse,
  type RangeResponse,
  type ResponseOp,
  type TxnResponse,
} from "../../../../codec/index.ts";
import type { Steps } from "../../../../lib/async/time-slicing.ts";
import type { ByteString } from "../../../../lib/bytes.ts";

/** About so much is encoded in one bite: some milliseconds. */
export const BITE_BYTES = 1 << 20;
/** So much is copied in one bite. */
const COPIED_BYTES = 16 << 20;
/** What a key costs beside its bytes. */
const KEY_OVERHEAD_BYTES = 64;
/** A connection may have so much unread beside thousands of others; an operation of a transaction with more ends its bite. */
export const LARGE_BYTES = 1 << 16;

/** Length-delimited fields: of a streamed message its range, of a transaction's answer its operations, of an operation its answer. */
const rangeResponseTag = 0x0a;
const responsesTag = 0x1a;
const operationTags = { range: 0x0a, deleteRange: 0x1a, txn: 0x22 } as const;

/** Parts of an answer, made in bites. Protobuf lets a message be the encodings of its parts, one after the other. */
export type AnswerParts = Steps<Buffer[]>;

export function* partsOfRange({ header, kvs, more, count }: RangeResponse): AnswerParts {
  const parts = [encodeRangeResponse({ header, kvs: [], more: false, count: 0 })];
  yield* inBites(kvs, bytesOf, (bite) => {
    parts.push(encodeRangeResponse({ header: undefined, kvs: bite, more: false, count: 0 }));
  });
  parts.push(encodeRangeResponse({ header: undefined, kvs: [], more, count }));
  return parts;
}

/** The same as one message of KV.RangeStream. */
export function* partsOfChunk(response: RangeResponse): AnswerParts {
  const parts = yield* partsOfRange(response);
  parts.unshift(prefixOf(rangeResponseTag, lengthOf(parts)));
  return parts;
}

export function* partsOfDeleteRange({ header, deleted, prevKvs }: DeleteRangeResponse): AnswerParts {
  const parts = [encodeDeleteRangeResponse({ header, deleted, prevKvs: [] })];
  yield* inBites(prevKvs, bytesOf, (bite) => {
    parts.push(encodeDeleteRangeResponse({ header: undefined, deleted: 0, prevKvs: bite }));
  });
  return parts;
}

export function* partsOfTimeToLive(response: LeaseTimeToLiveResponse): AnswerParts {
  const parts = [encodeLeaseTimeToLiveResponse({ ...response, keys: [] })];
  yield* inBites(response.keys, bytesOfKey, (keys) => {
    parts.push(encodeLeaseTimeToLiveResponse({ header: undefined, id: 0n, ttl: 0, grantedTtl: 0, keys }));
  });
  return parts;
}

export function* partsOfTxn({ header, succeeded, responses }: TxnResponse): AnswerParts {
  const parts = [encodeTxnResponse({ header, succeeded, responses: [] })];
  for (const operation of responses) {
    if (operation.case === "put") {
      const put = encodeTxnResponse({ header: undefined, succeeded: false, responses: [operation] });
      parts.push(put);
      if (put.length >= LARGE_BYTES) yield;
      continue;
    }
    const answer = yield* partsOfOperation(operation);
    const answerBytes = lengthOf(answer);
    const within = prefixOf(operationTags[operation.case], answerBytes);
    parts.push(prefixOf(responsesTag, within.length + answerBytes), within);
    for (const part of answer) parts.push(part);
    if (answerBytes >= LARGE_BYTES) yield;
  }
  return parts;
}

/** Whether so many keys are better encoded in bites. */
export function isLong(kvs: readonly KeyValue[]): boolean {
  return biteEnd(kvs, 0, bytesOf) < kvs.length;
}

/** Whether so many keys without values are. */
export function areLongKeys(keys: readonly ByteString[]): boolean {
  return biteEnd(keys, 0, bytesOfKey) < keys.length;
}

/** Whether so many keys are better not encoded while the member is short of room for answers. */
export function isLarge(kvs: readonly KeyValue[]): boolean {
  return kvs.reduce((bytes, kv) => bytes + bytesOf(kv), 0) >= LARGE_BYTES;
}

/** Whether the operations answer more together than one bite takes. */
export function isLongTxn(response: TxnResponse): boolean {
  return bytesOfTxn(response, BITE_BYTES) >= BITE_BYTES;
}

/** isLarge of all that the operations answer. */
export function isLargeTxn(response: TxnResponse): boolean {
  return bytesOfTxn(response, LARGE_BYTES) >= LARGE_BYTES;
}

/** Of the keys that are answered; counted up to `bytesMax` and little more. */
function bytesOfTxn({ responses }: TxnResponse, bytesMax: number): number {
  let bytes = 0;
  for (const operation of responses) {
    if (operation.case === "txn") bytes += bytesOfTxn(operation.response, bytesMax - bytes);
    else {
      for (const kv of keysOf(operation)) {
        if (bytes >= bytesMax) return bytes;
        bytes += bytesOf(kv);
      }
    }
  }
  return bytes;
}

function keysOf(operation: Exclude<ResponseOp, { case: "txn" }>): readonly KeyValue[] {
  if (operation.case === "range") return operation.response.kvs;
  if (operation.case === "deleteRange") return operation.response.prevKvs;
  const { prevKv } = operation.response;
  return prevKv === undefined ? [] : [prevKv];
}

function partsOfOperation(operation: Exclude<ResponseOp, { case: "put" }>): AnswerParts {
  if (operation.case === "range") return partsOfRange(operation.response);
  if (operation.case === "deleteRange") return partsOfDeleteRange(operation.response);
  return partsOfTxn(operation.response);
}

function* inBites<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
  take: (bite: T[]) => void,
): Steps<void> {
  for (let from = 0; from < items.length; ) {
    const end = biteEnd(items, from, bytesOf);
    take(items.slice(from, end));
    if (from > 0 || end < items.length) yield;
    from = end;
  }
}

/** The end of the bite that begins with the item at `from`: one item at least. */
function biteEnd<T>(items: readonly T[], from: number, bytesOf: (item: T) => number): number {
  let bytes = 0;
  for (let i = from; i < items.length; i++) {
    if (bytes >= BITE_BYTES) return i;
    bytes += bytesOf(items[i] as T);
  }
  return items.length;
}

function bytesOfKey(key: ByteString): number {
  return key.length + KEY_OVERHEAD_BYTES;
}

function bytesOf({ key, value }: KeyValue): number {
  return key.length + value.length + KEY_OVERHEAD_BYTES;
}

/** One message of its parts. */
export function* joined(parts: AnswerParts): Steps<Buffer> {
  const made = yield* parts;
  const whole = Buffer.allocUnsafeSlow(lengthOf(made));
  let at = 0;
  let yieldedAt = 0;
  for (const part of made) {
    at += part.copy(whole, at);
    if (at - yieldedAt < COPIED_BYTES) continue;
    yieldedAt = at;
    yield;
  }
  return whole;
}

function lengthOf(parts: readonly Buffer[]): number {
  return parts.reduce((bytes, part) => bytes + part.length, 0);
}

/** A tag of one byte and a length, as protobuf writes them. */
function prefixOf(tag: number, length: number): Buffer {
  const bytes = [tag];
  let rest = length;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  bytes.push(rest);
  return Buffer.from(bytes);
}
