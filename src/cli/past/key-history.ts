/** Reads the changes of one key for `history`, from the server or from the files of a recorder. */

import {
  between,
  type HistoryChange,
  type HistoryCompacted,
  type HistoryGap,
  type HistoryThinned,
  type KeyRange,
  KeyValue,
  type Namespace,
} from "../../client/index.ts";
import type { ChangeRecord, Gap } from "../../history/change-files/index.ts";
import { stampOf } from "../../history/change-files/to-change.ts";
import { isUnchanged } from "../../history/index.ts";
import { type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { fromBytes, keyAfter, toBytes } from "../../lib/bytes.ts";
import { excludedCommandError, WITHOUT_FILES_HINT } from "./omissions.ts";
import type { RecordedPast } from "./recorded-past.ts";

export type HistoryEntry = (
  | Pick<HistoryChange, "type" | "revision" | "kv">
  | Pick<HistoryThinned, "type" | "revision" | "isErased">
) &
  Pick<HistoryChange, "isUnchanged"> & { readonly stamp: JsonStamp };

/** Returns the range that contains only `key`. */
export function rangeOfKey(key: Buffer): KeyRange {
  return between(key, toBytes(keyAfter(fromBytes(key))));
}

export async function* serverHistory(store: Namespace, key: Buffer): AsyncGenerator<Gap | HistoryEntry> {
  /** A put without a stamp, as on etcd. Only the next older item shows whether it is unchanged. */
  let held: (HistoryEntry & Pick<HistoryChange, "kv">) | undefined;
  for await (const item of store.history(key)) {
    if (held !== undefined) yield { ...held, isUnchanged: item.type === "put" && repeats(held.kv, item.kv) };
    held = undefined;
    if (item.type === "compacted" || item.type === "gap") yield toGap(item);
    else if (item.type === "put" && item.stamp === undefined) held = { ...item, stamp: {} };
    else yield { ...item, stamp: toJsonStamp(item.stamp) };
  }
  if (held !== undefined) yield held;
}

function repeats({ message: later }: KeyValue, { message: earlier }: KeyValue): boolean {
  return later.value === earlier.value && later.lease === earlier.lease;
}

export async function* recordedHistory(
  recorded: RecordedPast,
  store: Namespace,
  key: Buffer,
): AsyncGenerator<Gap | HistoryEntry> {
  const { header, kvs } = await store.kv.range(key);
  /** The version before the changes so far. It is known even if its own change is missing. */
  let earlier = kvs[0]?.message as ChangeRecord | undefined;
  const query = { ranges: [rangeOfKey(key)], from: 1, to: header.revision, hasPrevious: true };
  for await (const { changes, gap, excluded } of recorded.changePages(query)) {
    for (const prefix of excluded) throw excludedCommandError(prefix, WITHOUT_FILES_HINT);
    for (const { record, previous } of changes) {
      yield toEntry(record);
      earlier = previous;
    }
    if (gap === undefined) continue;
    if (earlier !== undefined && earlier.modRevision >= gap.from) {
      yield toEntry(earlier);
      earlier = undefined;
    }
    yield gap;
  }
}

function toEntry(record: ChangeRecord): HistoryEntry {
  const { tombstone, modRevision: revision, stamp } = record;
  const facts = { stamp: stampOf(stamp), isUnchanged: isUnchanged(record) };
  if (record.isThinned) return { type: "thinned", revision, ...facts };
  return { type: tombstone ? "delete" : "put", revision, kv: new KeyValue(record), ...facts };
}

function toGap(item: HistoryCompacted | HistoryGap): Gap {
  if (item.type === "compacted") {
    const { revision, isBeforeGrant = false } = item;
    return { from: 1, to: revision - 1, fromTimeMs: 0, toTimeMs: 0, isStart: true, isBeforeGrant };
  }
  const { from, to, fromTime, toTime } = item;
  return { from, to, fromTimeMs: fromTime?.getTime() ?? 0, toTimeMs: toTime?.getTime() ?? 0, isStart: false };
}
