/** Implements `changes()`, which reads the events of a range of past revisions. */

import type { StoredChange } from "../../history/change-files/index.ts";
import { CompactedError } from "../errors.ts";
import { oldest } from "../keys/commit-times.ts";
import { thinnedError } from "../keys/past-range.ts";
import { checkTarget, type KeyTarget, toInterval } from "../kv/key.ts";
import { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import type { WatchEvent } from "../watch/watch-event.ts";
import { assertNotAborted, readChangePages } from "./change-pages.ts";

/**
 * Options of {@link Namespace.changes}. `timeoutMs` applies to each request. etcd does not report the progress of its
 * search, and gets 50 ms more for every 1,000 revisions that it must search.
 */
export interface ChangesOptions extends CallOptions {
  /** The first revision to read. It must be at least 1. */
  readonly from: number;
  /** The last revision to read. It must exist. If it is less than `from`, there are no events. */
  readonly to: number;
  /**
   * Whether each event has the key-value pair from before the change. {@link WatchEvent.previous} is then
   * undefined only if the key did not exist.
   *
   * @defaultValue `false`
   */
  readonly previous?: boolean;
  /**
   * Selects only events of this type. The server does the filtering.
   *
   * @defaultValue Both types
   */
  readonly only?: "put" | "delete";
}

const changesOptionKinds: OptionKinds<ChangesOptions> = {
  ...callOptionKinds,
  from: kinds.count,
  to: kinds.whole,
  previous: kinds.flag,
  only: oneOf("put", "delete"),
};

/** Validates the arguments. Nothing is read until the result is iterated. */
export function changesOf(
  scope: Scope,
  target: KeyTarget,
  options: ChangesOptions,
): AsyncIterable<WatchEvent> {
  checkTarget("changes", target);
  checkOptions("changes", options, changesOptionKinds);
  checkArgument("changes", "the option from", options.from, kinds.count);
  checkArgument("changes", "the option to", options.to, kinds.whole);
  scope.assertOutsideAtomic("changes");
  return { [Symbol.asyncIterator]: () => readEvents(scope, target, options) };
}

async function* readEvents(
  scope: Scope,
  target: KeyTarget,
  { from, to, previous = false, only, ...options }: ChangesOptions,
): AsyncGenerator<WatchEvent, void, undefined> {
  const query = { ranges: [toInterval(target)], from, to, hasPrevious: previous, only, isOldestFirst: true };
  const compacted = (revision: number) =>
    new CompactedError(revision, "", { operation: "changes", key: scope.fullKey(target) });
  const pages = readChangePages(scope, "changes", query, options, { needsStreaks: false });
  for await (const { changes, gap, excluded } of pages) {
    if (excluded.length > 0) throw compacted((await oldest(scope, options)).revision + 1);
    for (const change of changes) {
      assertNotAborted(scope, options);
      yield toEvent(change);
    }
    if (gap !== undefined) throw compacted(gap.to + 1);
  }
}

function toEvent({ record, previous }: StoredChange): WatchEvent {
  for (const version of [record, previous]) if (version?.isThinned) throw thinnedError(version);
  const kv = new KeyValue(record);
  const type = record.tombstone ? "delete" : "put";
  return {
    type,
    key: kv.keyString(),
    kv,
    previous: previous && new KeyValue(previous),
    revision: kv.revision,
  };
}
