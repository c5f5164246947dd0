/** Lists the changes of one key, newest first. The cluster reads them by the key, and the archive continues where it ends. */

import { type HistoryChange, KeyValue } from "../../client/index.ts";
import { type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { EMPTY, fromBytes } from "../../lib/bytes.ts";
import type { Gap } from "./change-source.ts";
import { toKeyValue } from "./differences.ts";
import { LogReader } from "./log-reader.ts";
import type { PastReader } from "./past-reader.ts";
import { keysIn, rangeOfKey, Selection } from "./selection.ts";

export type KeyChange = Pick<HistoryChange, "type" | "revision" | "kv"> & { readonly stamp: JsonStamp };

export async function* keyHistory(
  pastReader: PastReader,
  key: Buffer,
  onGap: (gap: Gap) => void,
): AsyncGenerator<KeyChange, void> {
  /** A version whose author is unknown so far. A restore drops the stamps, but the archive may have the change. */
  let pending: KeyChange | undefined;
  let to = Number.POSITIVE_INFINITY;
  let compactRevision: number | undefined;
  const items = pastReader.client.history(key)[Symbol.asyncIterator]();
  const first = await pastReader.ifAvailable(() => items.next());
  for (let next = first; next?.done === false; next = await items.next()) {
    const item = next.value;
    if (item.type === "compacted") {
      compactRevision = item.revision;
      break;
    }
    if (pending !== undefined) yield pending;
    const change = {
      ...item,
      stamp: { ...toJsonStamp(item.stamp), ...(item.time && { time: item.time.toISOString() }) },
    };
    pending = item.stamp === undefined && pastReader.hasArchive ? change : undefined;
    if (pending === undefined) yield change;
    to = pending === undefined ? item.revision - 1 : item.revision;
  }
  if (pastReader.hasArchive && (first === undefined || compactRevision !== undefined)) {
    to = Math.min(to, compactRevision ?? (await pastReader.archive()).end!.revision);
    const selection = new Selection(keysIn(rangeOfKey(key)), {});
    const period = { from: 1, to, latest: to, sinceMs: undefined, untilMs: undefined };
    const reader = new LogReader(pastReader, { selection, period, detail: "patch" });
    const name = fromBytes(key);
    try {
      for await (const { revision, stamp, changes } of reader.newestFirst()) {
        if (pending !== undefined && pending.revision > revision) yield pending;
        const { before, after } = changes[0]!;
        const deletion = {
          key: name,
          value: EMPTY,
          lease: 0n,
          createRevision: 0,
          modRevision: revision,
          version: 0,
        };
        yield {
          type: after ? "put" : "delete",
          revision,
          kv: toKeyValue(name, after) ?? new KeyValue(deletion),
          stamp,
        };
        pending = before && {
          type: "put",
          revision: before.modRevision,
          kv: toKeyValue(name, before)!,
          stamp: {},
        };
      }
    } finally {
      reader.close();
      for (const gap of reader.gaps) onGap(gap);
    }
  } else if (compactRevision !== undefined) onGap({ from: 1, to: compactRevision - 1, isStart: true });
  if (pending !== undefined) yield pending;
}
