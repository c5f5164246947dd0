/** The requests of the keys view. They convert between byte strings and the formats of the REST API. */

import type { History, KeyList, TxnResult } from "../../lib/api/rest-types.ts";
import { noteHeader } from "../../lib/api/stamp.ts";
import { DisconnectedError, hasCode, request, requestJson } from "../api.ts";
import { type Bytes, fromArray, keyOf, percentEncode, toArray, valueIn } from "./model/bytes.ts";
import { DELIMITER, type Entry, type Page } from "./model/tree.ts";

/** A value with its metadata. */
export interface Stored {
  readonly value: Bytes;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: string | undefined;
}

const PAGE_ENTRIES = 200;
const PAGE_CHANGES = 50;
/**
 * Maximum length of a key in a URL. Percent-encoding can triple it, and a member accepts 16 KiB of headers.
 * A longer key is read and written with a transaction, which carries the key in its body.
 */
export const URL_KEY_BYTES_MAX = 4096;

export async function listFolder(prefix: Bytes, after: Bytes | undefined): Promise<Page> {
  // A shortened `after` sorts before the full one, so the page can start early. The filter corrects that.
  const afterBytes = Math.max(URL_KEY_BYTES_MAX - prefix.length, prefix.length);
  const start = after === undefined ? "" : `&after=${percentEncode(after.slice(0, afterBytes))}`;
  const list = await requestJson<KeyList>(
    `/v1/keys/?key=${percentEncode(prefix)}&prefix&keysOnly&delimiter=${DELIMITER}&limit=${PAGE_ENTRIES}${start}`,
  );
  const entries: Entry[] = [
    ...list.kvs.map((kv) => ({ path: keyOf(kv), isFolder: false, hasLease: kv.lease !== undefined })),
    ...list.prefixes.map((folder) => ({ path: keyOf(folder), isFolder: true, count: folder.count })),
  ]
    .filter(({ path }) => after === undefined || path > after)
    .sort((left, right) => (left.path < right.path ? -1 : 1));
  if (list.more && entries.length === 0)
    throw new Error("the next keys are too long to list; use the command line to see them");
  return { entries, hasMore: list.more, count: list.count };
}

function headersOfNote(note: string): Record<string, string> {
  return note === "" ? {} : { [noteHeader]: encodeURIComponent(note) };
}

function transact(body: object, note = ""): Promise<TxnResult> {
  const headers = { "Content-Type": "application/json", ...headersOfNote(note) };
  return requestJson("/v1/txn", { method: "POST", headers, body: JSON.stringify(body) });
}

/** Reads a key at `revision`, by default the current one. Returns null if the key does not exist. */
export async function readKey(key: Bytes, revision?: number): Promise<Stored | null> {
  if (key.length > URL_KEY_BYTES_MAX) {
    const kv = (await transact({ then: [{ get: { keyB64: btoa(key), revision } }] })).results[0]?.get?.kvs[0];
    return kv === undefined ? null : { ...kv, value: valueIn(kv), lease: kv.lease };
  }
  try {
    const response = await request(
      `/v1/keys/?key=${percentEncode(key)}${revision === undefined ? "" : `&revision=${revision}`}`,
    );
    const body = await response.arrayBuffer().catch((error) => Promise.reject(new DisconnectedError(error)));
    const header = (name: string) => response.headers.get(`X-Metastore-${name}`) ?? undefined;
    return {
      value: fromArray(new Uint8Array(body)),
      createRevision: Number(header("Create-Revision")),
      modRevision: Number(header("Mod-Revision")),
      version: Number(header("Version")),
      lease: header("Lease"),
    };
  } catch (error) {
    if (hasCode(error, "key-not-found")) return null;
    throw error;
  }
}

/** Reads the cluster's revision. The request names a key, because the user needs a permission for it. */
export async function readRevision(key: Bytes): Promise<number> {
  return (await transact({ then: [{ get: { keyB64: btoa(key), keysOnly: true } }] })).revision;
}

/** Reads a page of the changes to a key, without values. With `before`, it has only older revisions. */
export function readHistory(key: Bytes, before: number | undefined): Promise<History> {
  const end = before === undefined ? "" : `&before=${before}`;
  return requestJson(`/v1/history/?key=${percentEncode(key)}&keysOnly&limit=${PAGE_CHANGES}${end}`);
}

/**
 * Stores a value, or deletes the key if `value` is null, provided that the key is still as in `expected`. The
 * key keeps its lease.
 *
 * @param expected - The version to replace, or null if the key must not exist.
 * @returns True if the write was applied, and false if the key was not as expected.
 */
export async function compareAndSwap(
  key: Bytes,
  expected: Stored | null,
  value: Bytes | null,
  note: string,
): Promise<boolean> {
  const keepLease = expected !== null && value !== null;
  try {
    if (key.length > URL_KEY_BYTES_MAX) {
      const keyB64 = btoa(key);
      const operation =
        value === null
          ? { delete: { keyB64 } }
          : { put: { keyB64, valueB64: btoa(value), ignoreLease: keepLease } };
      await transact({ if: [{ keyB64, mod: expected?.modRevision ?? 0 }], then: [operation] }, note);
      return true;
    }
    await request(`/v1/keys/?key=${percentEncode(key)}${keepLease ? "&keepLease" : ""}`, {
      method: value === null ? "DELETE" : "PUT",
      headers: {
        ...(expected === null ? { "If-None-Match": "*" } : { "If-Match": `"${expected.modRevision}"` }),
        ...headersOfNote(note),
      },
      body: value === null ? null : toArray(value),
    });
    return true;
  } catch (error) {
    if (hasCode(error, "precondition-failed") || hasCode(error, "key-not-found")) return false;
    throw error;
  }
}
