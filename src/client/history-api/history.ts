/** Implements `history()`, which reads the changes of one key, newest first. */

import type { ChangeRecord } from "../../history/change-files/index.ts";
import { isUnchanged } from "../../history/index.ts";
import { toUtf8 } from "../../lib/bytes.ts";
import { isUnimplemented } from "../errors.ts";
import { oldest } from "../keys/commit-times.ts";
import { readPastRange } from "../keys/past-range.ts";
import { type Bytes, checkKey, toInterval } from "../kv/key.ts";
import { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { assertNotAborted, requestPages } from "./change-pages.ts";
import { EtcdHistory } from "./etcd-history.ts";
import { type Stamp, toStamp } from "./stamps.ts";

/** Options of {@link Namespace.history}. `timeoutMs` applies to each request. */
export interface HistoryOptions extends CallOptions {
  /**
   * Leaves out the changes after this revision, to which the history must reach back.
   *
   * @defaultValue The store's revision when the iteration starts
   */
  readonly revision?: number;
}

/**
 * One change in the history of a key.
 *
 * @experimental
 */
export interface HistoryChange {
  /** `"put"` if the key was created or updated, and `"delete"` if it was deleted or its lease ended. */
  readonly type: "put" | "delete";
  /** The revision of the change. */
  readonly revision: number;
  /** The key and its new value. For a deletion, only the key and `revision` are meaningful. */
  readonly kv: KeyValue;
  /** The commit time. It is undefined with etcd, and if the cluster did not record it. */
  readonly time: Date | undefined;
  /** Who made the change, when and why. It is undefined with etcd, and if the cluster did not record it. */
  readonly stamp: Stamp | undefined;
  /** True if the cluster recorded that the put left the value and the lease as they were. etcd does not record that. */
  readonly isUnchanged?: boolean;
}

/**
 * The last item in the history of a key if the server has not kept all changes. Older changes may be missing.
 *
 * @experimental
 */
export interface HistoryCompacted {
  /** Always `"compacted"`. */
  readonly type: "compacted";
  /** The history is complete from this revision on. */
  readonly revision: number;
  /** True if older changes are kept, but precede the grant of the key to this user. */
  readonly isBeforeGrant?: boolean;
}

/**
 * Revisions in the middle of a history that the member's change log lacks. The key may have changed in them.
 *
 * @experimental
 */
export interface HistoryGap {
  /** Always `"gap"`. */
  readonly type: "gap";
  /** The first missing revision. */
  readonly from: number;
  /** The last missing revision. */
  readonly to: number;
  /** A time before the missing changes, or undefined if it is unknown. */
  readonly fromTime: Date | undefined;
  /** A time after the missing changes, or undefined if it is unknown. */
  readonly toTime: Date | undefined;
}

/**
 * A put whose value is no longer kept. At its size limit, the change log drops the values of busy keys and of unchanged puts.
 *
 * @experimental
 */
export interface HistoryThinned extends Omit<HistoryChange, "type" | "kv"> {
  /** Always `"thinned"`. */
  readonly type: "thinned";
  /** True if the value is missing because {@link KvClient.compact} has erased it. */
  readonly isErased?: boolean;
}

type HistoryItem = HistoryChange | HistoryThinned | HistoryGap | HistoryCompacted;

/** Many callers need only a change and the one before it. */
const FIRST_PAGE_CHANGES = 2;

const historyOptionKinds: OptionKinds<HistoryOptions> = { ...callOptionKinds, revision: kinds.whole };

/**
 * Implements `history()`: validates the arguments and returns the changes of one key. Nothing is read until
 * the result is iterated.
 */
export function keyHistory(scope: Scope, key: Bytes, options: HistoryOptions): AsyncIterable<HistoryItem> {
  checkKey("history", key);
  checkOptions("history", options, historyOptionKinds);
  const { revision = 0, ...callOptions } = options;
  return { [Symbol.asyncIterator]: () => readHistory(scope.inOneTimeline(), key, revision, callOptions) };
}

async function* readHistory(
  scope: Scope,
  key: Bytes,
  revision: number,
  options: CallOptions,
): AsyncGenerator<HistoryItem, void, undefined> {
  try {
    for await (const item of queryHistory(scope, key, revision, options)) {
      yield item;
      assertNotAborted(scope, options);
    }
  } catch (error) {
    if (!isUnimplemented(error)) throw error;
    const history = new EtcdHistory(scope, key, options);
    for await (const change of history.changes(revision))
      yield { ...change, time: undefined, stamp: undefined };
    if (history.oldestRevision > 1) yield { type: "compacted", revision: history.oldestRevision };
  }
}

async function* queryHistory(
  scope: Scope,
  key: Bytes,
  revision: number,
  options: CallOptions,
): AsyncGenerator<HistoryItem, void, undefined> {
  const first = await scope.run("history", key, () =>
    readPastRange(scope, key, { ...options, revision, acceptsThinned: true }),
  );
  /** The version before the changes so far, if it has not been reported. It is known even if its own change is missing. */
  let earlier = first.kvs[0]?.message as ChangeRecord | undefined;
  let completeFrom = 1;
  let isBeforeGrant = false;
  const to = revision || first.header.revision;
  const query = {
    ranges: [toInterval(key)],
    from: 1,
    to,
    hasPrevious: true,
    expectedCount: FIRST_PAGE_CHANGES,
  };
  for await (const { changes, gap, excluded } of requestPages(scope, "history", query, options)) {
    for (const { record, previous } of changes) {
      yield toChange(record);
      earlier = previous;
    }
    if (excluded.length > 0) completeFrom = (await oldest(scope, options)).revision + 1;
    if (gap?.isStart) completeFrom = Math.max(completeFrom, gap.to + 1);
    isBeforeGrant ||= gap?.isStart === true && gap.isBeforeGrant === true;
    if (gap === undefined || gap.isStart) continue;
    if (earlier !== undefined && earlier.modRevision >= gap.from) {
      yield toChange(earlier);
      earlier = undefined;
    }
    const [fromTime, toTime] = [gap.fromTimeMs, gap.toTimeMs].map((timeMs) =>
      timeMs ? new Date(timeMs) : undefined,
    );
    yield { type: "gap", from: gap.from, to: gap.to, fromTime, toTime };
  }
  if (earlier !== undefined) yield toChange(earlier);
  if (completeFrom > 1)
    yield { type: "compacted", revision: completeFrom, ...(isBeforeGrant && { isBeforeGrant }) };
}

function toChange(record: ChangeRecord): HistoryChange | HistoryThinned {
  const { tombstone, modRevision: revision, stamp: stored } = record;
  const stamp = stored && toStamp({ ...stored, author: toUtf8(stored.author), note: toUtf8(stored.note) });
  const facts = { time: stamp?.time, stamp, ...(isUnchanged(record) && { isUnchanged: true }) };
  if (record.isThinned)
    return { type: "thinned", revision, ...facts, ...(record.isErased && { isErased: true }) };
  return { type: tombstone ? "delete" : "put", revision, kv: new KeyValue(record), ...facts };
}
