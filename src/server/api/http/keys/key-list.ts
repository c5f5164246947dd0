/** Formats and streams the response to `GET /PREFIX?prefix` in the HTTP key API. */

import { isUtf8 } from "node:buffer";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import type { KeyValue } from "../../../../codec/index.ts";
import { type ByteString, toBytes } from "../../../../lib/bytes.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { responseBodyBudgetOf } from "../io/body-budget.ts";
import type { PagedList } from "./pagination.ts";

export interface ListShape {
  /**
   * If true, the response is one JSON object with a "kvs" array. Otherwise it has one JSON record per line.
   */
  readonly isObject: boolean;
  readonly keysOnly: boolean;
}

/**
 * Formats a key-value pair as one line of JSON for an HTTP response. A key or value that is not valid UTF-8
 * appears in base64 as `keyB64` or `valueB64`. The lease id is a hexadecimal string, included even if the
 * client asked only for keys.
 */
export function jsonRecord(kv: KeyValue, keysOnly: boolean): string {
  const record: Record<string, string | number> = { type: "put" };
  addBytes(record, "key", kv.key);
  if (!keysOnly) addBytes(record, "value", kv.value);
  record["createRevision"] = kv.createRevision;
  record["modRevision"] = kv.modRevision;
  record["version"] = kv.version;
  record["lease"] = BigInt.asUintN(64, kv.lease).toString(16);
  return JSON.stringify(record);
}

function addBytes(record: Record<string, string | number>, name: string, bytes: ByteString): void {
  const buffer = toBytes(bytes);
  if (isUtf8(buffer)) record[name] = buffer.toString("utf8");
  else record[`${name}B64`] = buffer.toString("base64");
}

/**
 * Streams a list of keys as an HTTP response, one key at a time and with backpressure, so that a large
 * response is never buffered in full. Returns early, without an error, if the client disconnects.
 */
export async function sendList(
  res: ServerResponse,
  { header, count, more, pages }: PagedList,
  shape: ListShape,
  clock: Clock,
): Promise<void> {
  res.setHeader("Content-Type", shape.isObject ? "application/json" : "application/x-ndjson; charset=utf-8");
  if (shape.isObject) {
    res.write(`{"revision":${header?.revision ?? 0},"count":${count},"more":${more},"kvs":[`);
  }
  let separator = "";
  for await (const kvs of pages) {
    for (const kv of kvs) {
      const record = jsonRecord(kv, shape.keysOnly);
      // Write a Buffer, because Node reserves three times the length of a string while it waits to be
      // written.
      const isFlowing = res.write(Buffer.from(shape.isObject ? `${separator}${record}` : `${record}\n`));
      separator = ",";
      if (!isFlowing && !(await drained(res, clock))) return;
    }
  }
  res.end(shape.isObject ? "]}\n" : "");
}

/**
 * Resolves with true when the HTTP response emits "drain", or with false if the client disconnects. During
 * the wait, the buffered bytes count toward the server's memory limit for responses that clients have not
 * read yet.
 */
async function drained(res: ServerResponse, clock: Clock): Promise<boolean> {
  if (res.destroyed) return false;
  const release = responseBodyBudgetOf(clock).hold(res.writableLength, () => res.destroy());
  const abort = new AbortController();
  const closed = once(res, "close", { signal: abort.signal }).then(() => false);
  const ready = once(res, "drain", { signal: abort.signal }).then(() => true);
  try {
    return await Promise.race([closed, ready]);
  } finally {
    release();
    abort.abort();
    await Promise.allSettled([closed, ready]);
  }
}
