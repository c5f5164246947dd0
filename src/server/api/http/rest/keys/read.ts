/** Reads a key, or one page of the keys under a prefix, for `GET /v1/keys`. */

import {
  createRangeRequest,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
} from "../../../../../codec/index.ts";
import { thinnedText } from "../../../../../lib/api/change-query.ts";
import type { KeyList } from "../../../../../lib/api/rest-types.ts";
import { type ByteString, EMPTY, keyAfter, OPEN_END, prefixEnd, toUtf8 } from "../../../../../lib/bytes.ts";
import { RequestError, StatusError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { MissingChangesError } from "../../../../change-log/index.ts";
import { headerAt } from "../../../response-header.ts";
import { readRangeAt, revisionAt, withHistory } from "../../../services/history-reads.ts";
import { readChunk } from "../../../services/kv/range-stream.ts";
import { waitForResponseTurn } from "../../../services/shared/response-turn.ts";
import { LARGE_BYTES } from "../../io/chunked-json.ts";
import { invalidRequest, ProblemError } from "../problem.ts";
import type { RestRequest } from "../route.ts";
import { jsonKey, jsonKeyValue } from "../schemas.ts";
import { pastTimeMsOf } from "../time-option.ts";

/** The query options that select the revision and the consistency of a read. */
export interface ReadOptions {
  readonly revision?: number | undefined;
  /** An RFC 3339 time. */
  readonly at?: string | undefined;
  readonly serializable: boolean;
}

export interface ListOptions extends ReadOptions {
  readonly delimiter?: ByteString | undefined;
  readonly limit?: number | undefined;
  readonly keysOnly: boolean;
  readonly after?: ByteString | undefined;
  readonly cursor?: string | undefined;
}

/**
 * The syntax of a key listing's pagination cursor: a revision, and the last entry of the previous page in base64url.
 */
export const cursorPattern = /^([1-9]\d{0,14})\.([A-Za-z0-9_-]+)$/;

/**
 * Number of keys in the first read of a listing that reads from disk or has a delimiter. It is small because values
 * may be large, and keys that the delimiter groups together are skipped. Later reads double in size.
 */
const PROBE_KEYS = 8;

/** Returns the range of the keys that start with `prefix`. */
export function prefixRange(prefix: ByteString): Pick<RangeRequest, "key" | "rangeEnd"> {
  // The etcd API rejects an empty key, so the range of all keys starts at the smallest one.
  return prefix === EMPTY
    ? { key: keyAfter(EMPTY), rangeEnd: OPEN_END }
    : { key: prefix, rangeEnd: prefixEnd(prefix) };
}

/** Reads one key. `readRevision` is the revision that was read, and `revision` is the store's current one. */
export async function readKey(request: RestRequest<ReadOptions>) {
  const { operations, call, key, query } = request;
  const range = rangeRequest({ key, rangeEnd: EMPTY }, query);
  return await operations.range(range, call, async () => {
    const selected = await selectedRevision(request, query);
    const rangeAt = { ...range, revision: selected, limit: 1 };
    // A time selects its revision only now.
    const { header, kvs } = await operations.authorizeReadAt(rangeAt, call, () =>
      readBatch(request, rangeAt, true),
    );
    // A value from disk must not wait, because no budget would count it. The reads from disk are limited instead.
    if (operations.node.kv.isInMemory && (kvs[0]?.value.length ?? 0) >= LARGE_BYTES)
      await waitForResponseTurn(request);
    const revision = header?.revision ?? 0;
    return { kv: kvs[0], revision, readRevision: selected || revision };
  });
}

/** Reads one page of the keys that start with the request's key. All of the page is read at one revision. */
export async function listKeys(request: RestRequest<ListOptions>): Promise<KeyList> {
  const { operations, call, key: prefix } = request;
  const query = withCursorApplied(request.query);
  const whole = prefixRange(prefix);
  const limit = Math.min(query.limit ?? limits.httpListKeysMax, limits.httpListKeysMax);
  const groupOf = (key: ByteString): ByteString | undefined => {
    const { delimiter = EMPTY } = query;
    const at = delimiter === EMPTY || !key.startsWith(prefix) ? -1 : key.indexOf(delimiter, prefix.length);
    return at < 0 ? undefined : (key.slice(0, at + delimiter.length) as ByteString);
  };
  const range = { ...rangeRequest(whole, query), limit, keysOnly: query.keysOnly };
  const read = (first: RangeRequest): Promise<KeyList> => {
    if (query.after === undefined || query.after < whole.key) return readPage(request, first, groupOf);
    const group = groupOf(query.after);
    const key = group === undefined ? keyAfter(query.after) : prefixEnd(group);
    // No key sorts after a group that consists of 0xff bytes, so the range is made empty.
    return readPage(request, key === OPEN_END ? { ...first, ...noKeys } : { ...first, key }, groupOf);
  };
  return await operations.range(range, call, async () => {
    await waitForResponseTurn(request);
    const first = { ...range, revision: await selectedRevision(request, query) };
    // The user may have lost the permission while the request waited, and a time selects its revision only now.
    return await operations.authorizeReadAt(first, call, () => read(first));
  });
}

const noKeys = { key: "\x01" as ByteString, rangeEnd: "\x01" as ByteString };

/**
 * Reads one page of a listing: up to `range.limit` keys and groups. A group is the keys that share a prefix up to
 * the delimiter, like a directory. Its keys are counted and skipped, so a large group needs few reads.
 */
async function readPage(
  request: RestRequest<ListOptions>,
  range: RangeRequest,
  groupOf: (key: ByteString) => ByteString | undefined,
): Promise<KeyList> {
  const { operations, query } = request;
  const kvs: KeyList["kvs"][number][] = [];
  const prefixes: KeyList["prefixes"][number][] = [];
  const isProbed = Boolean(query.delimiter) || !operations.node.kv.isInMemory;
  let batch = await readBatch(request, { ...range, limit: isProbed ? PROBE_KEYS : range.limit }, true);
  const revision = range.revision || (batch.header?.revision ?? 0);
  const { count } = batch;
  let [leftKeys, bytes, index] = [count, 0, 0];
  let [start, last] = [range.key, EMPTY];
  while (leftKeys > 0 && kvs.length + prefixes.length < range.limit && bytes < limits.httpPageBytesMax) {
    if (index >= batch.kvs.length) {
      const limit = index > batch.kvs.length ? PROBE_KEYS : Math.min(2 * index, range.limit);
      batch = await readBatch(request, { ...range, key: start, revision, limit }, false);
      index = 0;
    }
    const kv = batch.kvs[index] as KeyValue;
    const group = groupOf(kv.key);
    let keyCount = 1;
    if (group === undefined) {
      kvs.push(jsonKeyValue(kv, query.keysOnly));
      bytes += kv.value.length;
    } else {
      const counted = { ...range, ...prefixRange(group), revision, countOnly: true, limit: 1 };
      keyCount = (await readBatch(request, counted, true)).count;
      prefixes.push({ ...jsonKey(group), count: keyCount });
    }
    last = group ?? kv.key;
    start = group === undefined ? keyAfter(last) : prefixEnd(group);
    bytes += last.length;
    index += keyCount;
    leftKeys -= keyCount;
  }
  const next = `${revision}.${Buffer.from(last, "latin1").toString("base64url")}`;
  return { revision, kvs, prefixes, count, more: leftKeys > 0, ...(leftKeys > 0 ? { next } : {}) };
}

/** Reads the first keys of a range. It reads fewer than the limit if their values would need too much memory. */
async function readBatch(
  request: RestRequest,
  range: RangeRequest,
  isCounted: boolean,
): Promise<RangeResponse> {
  try {
    return await readFromStore(request, range, isCounted);
  } catch (error) {
    if (!(error instanceof RequestError && error.code === "compacted")) throw error;
    // The count of a single key is evident, and would need all of its later changes.
    const query = { ...range, isCounted: isCounted && range.rangeEnd !== EMPTY };
    const past = await withHistory(request, [range], () => readRangeAt(request, query)).catch((failure) => {
      throw failure instanceof MissingChangesError ? error : failure;
    });
    const thinned = range.keysOnly ? undefined : past.records.find(({ isThinned }) => isThinned);
    if (thinned !== undefined) {
      throw new ProblemError(
        400,
        "revision-compacted",
        thinnedText(toUtf8(thinned.key), thinned),
        `${thinned.isErased ? "" : "read at a full hour (UTC), or "}find a kept version with /v1/history`,
      );
    }
    const header = headerAt(request.operations.node.kv.currentRevision, request.operations.node);
    return { header, kvs: [...past.records], more: past.more, count: past.count };
  }
}

async function readFromStore(
  { operations, config, memory, call }: RestRequest,
  range: RangeRequest,
  isCounted: boolean,
) {
  for (let { limit } = range; ; limit = Math.ceil(limit / PROBE_KEYS)) {
    const batch = await readChunk({ ...range, limit }, isCounted, call, {
      node: operations.node,
      config,
      memory,
    });
    if (batch !== undefined) return batch;
  }
}

function withCursorApplied(query: ListOptions): ListOptions {
  if (query.cursor === undefined) return query;
  const [, revision, last = ""] = cursorPattern.exec(query.cursor) ?? [];
  const after = Buffer.from(last, "base64url").toString("latin1") as ByteString;
  return { ...query, revision: Number(revision), at: undefined, after };
}

function rangeRequest(range: Pick<RangeRequest, "key" | "rangeEnd">, options: ReadOptions): RangeRequest {
  const { revision = 0, at, serializable } = options;
  if (at !== undefined && (revision > 0 || serializable))
    throw invalidRequest(
      "the option at cannot be combined with revision or serializable",
      "remove one of them",
    );
  return createRangeRequest({ key: range.key, rangeEnd: range.rangeEnd, revision, serializable });
}

/** Returns the revision that `revision` or `at` selects, or 0 for the current one. */
async function selectedRevision(request: RestRequest, { revision = 0, at }: ReadOptions): Promise<number> {
  if (at === undefined) return revision;
  try {
    const found = await revisionAt(request, pastTimeMsOf(at, "at", request));
    if (found !== undefined) return found;
  } catch (error) {
    if (!(error instanceof StatusError) || request.call.isCancelled) throw error;
    throw new ProblemError(400, "ambiguous-time", error.message, "replace ?at= with ?revision=");
  }
  const earliestTimeMs = request.operations.node.changeLog.reach.timeMs;
  const hint =
    earliestTimeMs === 0
      ? "the cluster has not recorded the time of any revision yet; use ?revision="
      : `the earliest available time is ${new Date(earliestTimeMs).toISOString()}`;
  throw new ProblemError(400, "revision-compacted", `the history does not reach back to ${at}`, hint);
}
