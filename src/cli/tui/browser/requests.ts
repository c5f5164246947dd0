/**
 * Sends the key browser's requests to the cluster: reading a value, searching keys, reading a key's history and
 * writing a key.
 */

import type { HistoryChange } from "../../../client/index.ts";
import { type ByteString, keyAfter, toBytes, toUtf8 } from "../../../lib/bytes.ts";
import { formatCount } from "../../../monitor/index.ts";
import type { Segment } from "../styled-line.ts";
import { type Content, isSameRow, type Row, type Search, type Version, type Write } from "./state.ts";
import { listBytesMax, rowBytes, type Store, type TreeSource } from "./tree.ts";

const searchPageKeys = 2_000;
const searchRowsMax = 1_000;

/**
 * Reads what the key browser shows for a key (its value) or for a prefix (its number of keys). If the earlier
 * result `known` is still current, returns it without transferring the value again.
 */
export async function readContent(
  { client, library }: Store,
  row: Row,
  known: Content | undefined,
): Promise<Content> {
  const { path } = row;
  if (row.type === "prefix") {
    const { count } = await client.kv.range(library.prefix(toBytes(path)), { countOnly: true });
    return { type: "prefix", path, keys: count };
  }
  if (known?.type === "key" && isSameRow(row, known)) {
    const { kvs } = await client.kv.range(toBytes(path), { keysOnly: true });
    if (kvs[0]?.revision === known.kv?.revision) return known;
  }
  const kv = await client.get(toBytes(path));
  const [stamp] = kv ? await client.stamps([{ key: kv.key, revision: kv.revision }]) : [];
  return { type: "key", path, kv, stamp };
}

/**
 * Searches for keys that contain `text`, ignoring case, and yields the results so far after each page. Each page
 * is read at the latest revision, so that a compaction cannot end the search. The search stops early if the results
 * would exceed `searchRowsMax` or `listBytesMax`.
 */
export async function* searchKeys(
  { client, library, root }: TreeSource,
  text: string,
): AsyncGenerator<Omit<Search, "text" | "cursor">> {
  const whole = library.prefix(toBytes(root));
  const wanted = text.toLowerCase();
  const rows: Row[] = [];
  let [scannedKeys, bytes] = [0, 0];
  for (let start = whole.key; ;) {
    const range = new library.KeyRange(start, whole.rangeEnd);
    const { kvs, more } = await client.kv.range(range, { keysOnly: true, limit: searchPageKeys });
    for (const { message, revision: modRevision } of kvs) {
      scannedKeys++;
      if (!toUtf8(message.key).toLowerCase().includes(wanted)) continue;
      const row: Row = { type: "key", path: message.key, parentLength: root.length, depth: 0, modRevision };
      bytes += rowBytes(row);
      if (rows.length === searchRowsMax || bytes > listBytesMax) {
        yield { rows, scannedKeys, hasMore: true, isRunning: false };
        return;
      }
      rows.push(row);
    }
    yield { rows: [...rows], scannedKeys, hasMore: more, isRunning: more };
    if (!more) return;
    start = keyAfter(kvs.at(-1)!.message.key);
  }
}

/**
 * Reads the latest change of a key at or before a revision, where 0 is the current revision. Returns "none" if the
 * key has no such change, and "compacted" if the history that could contain it has been compacted.
 */
export async function readVersion(
  { client, library }: Store,
  key: ByteString,
  revision: number,
): Promise<Version | "none" | "compacted"> {
  const readRevision = revision || (await client.kv.range(toBytes(key), { keysOnly: true })).header.revision;
  let change: HistoryChange | undefined;
  try {
    for await (const item of client.history(toBytes(key), { revision: readRevision })) {
      // The browser steps from one kept value to the next.
      if (item.type === "thinned" && change === undefined) continue;
      if (!("kv" in item)) {
        if (change === undefined) return "compacted";
        break;
      }
      if (change !== undefined) return { change, before: item.kv.value, readRevision };
      // Looking for a change before the key's creation would replay the whole history of the store.
      if (item.type === "put" && item.kv.version === 1)
        return { change: item, before: undefined, readRevision };
      change = item;
    }
  } catch (error) {
    if (!(error instanceof library.MetaStoreError) || error.etcdCode !== "compacted") throw error;
    return "compacted";
  }
  return change === undefined ? "none" : { change, before: "compacted", readRevision };
}

/**
 * Puts or deletes a key for the key browser, unless the key has changed since it was read. A put keeps the
 * key's lease. Returns the message to show to the user.
 */
export async function commitWrite({ client, library }: Store, write: Write): Promise<Segment> {
  const { current, value } = write;
  const key = toBytes(write.key);
  const { compare, op } = library;
  const { succeeded, header } = await client.txn({
    if: [compare.revision(key).equals(current?.revision ?? 0)],
    then: [value === undefined ? op.delete(key) : op.put(key, value, { keepLease: current !== undefined })],
  });
  if (!succeeded)
    return { text: "Nothing was written, because another client changed the key.", tone: "bad" };
  const verb = value === undefined ? "Deleted the key" : "Stored the value";
  return { text: `${verb} at revision ${formatCount(header.revision)}.`, tone: "good" };
}
