/**
 * Reads the events of a range of past revisions. Range reads cannot return deletions, so this replays the history
 * with a watch, and ends the watch when an event or a progress notification proves that the range is complete.
 */

import { catchUpProgressHeader } from "../../lib/api/key-history.ts";
import { grpcCode } from "../../lib/errors.ts";
import { CompactedError, closedError, inContext, MetaStoreError, RevisionTooLargeError } from "../errors.ts";
import { tombstone } from "../follow/digests.ts";
import { checkTarget, type KeyTarget } from "../kv/key.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith } from "../transport/abort.ts";
import { checkArgument, checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import type { WatchEvent } from "../watch/watch-event.ts";
import { pairKeys } from "./diff.ts";

/**
 * Interval between requests for a watch progress notification, in milliseconds. While the watch is catching up,
 * etcd ignores the request, and MetaStore responds only if its search has advanced.
 */
const progressIntervalMs = 25;

/**
 * Time that etcd gets for each revision that it must search, in addition to the timeout, in milliseconds. etcd sends
 * nothing while it finds no matching event.
 */
const searchMsPerRevision = 0.05;

/**
 * Options of {@link Namespace.changes}. `timeoutMs` limits the time in which the server's search makes no progress.
 * etcd does not report its progress, and gets 50 ms more for every 1,000 revisions that it must search.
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

/** Implements `changes()`: validates the arguments. Nothing is read until the result is iterated. */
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
  return { [Symbol.asyncIterator]: () => replay(scope.inOneTimeline(), "changes", target, options) };
}

/**
 * Yields the events of a range of revisions, oldest first.
 *
 * @throws CompactedError if a revision, or a previous value that was asked for, is compacted.
 */
export async function* replay(
  scope: Scope,
  operation: string,
  target: KeyTarget,
  { from, to, previous = false, only, ...callOptions }: ChangesOptions,
): AsyncGenerator<WatchEvent, void, undefined> {
  const watchOptions = { previous, ...(only === undefined ? {} : { only }) };
  try {
    for (let next = from; next <= to; ) {
      try {
        const options = { ...callOptions, ...watchOptions, from: next, to };
        for await (const events of watchRevisions(scope, target, options)) {
          for (const event of events)
            yield previous && lacksPrevious(event) ? await withPrevious(scope, event, callOptions) : event;
        }
        return;
      } catch (error) {
        if (!(error instanceof RevisionTooLargeError)) throw error;
        if (error.revision > to) return;
        for await (const event of listRevision(scope, operation, target, error.revision, callOptions)) {
          if (only === undefined || event.type === only)
            yield previous ? event : { ...event, previous: undefined };
        }
        next = error.revision + 1;
      }
    }
  } catch (error) {
    throw inContext(error, operation, () => scope.fullKey(target));
  }
}

/** Yields the events of each revision in the range. */
async function* watchRevisions(
  scope: Scope,
  target: KeyTarget,
  { from, to, timeoutMs = scope.parts.timeoutMs, signal, ...watchOptions }: ChangesOptions,
): AsyncGenerator<readonly WatchEvent[], void, undefined> {
  const stop = new AbortController();
  abortWith(stop, signal, scope.closing);
  // On the shared stream, any other watch that lags would hold back the progress notification.
  const own = scope.withOwnWatchStream(catchUpProgressHeader);
  const watcher = own.watch(target, { ...watchOptions, startRevision: from, signal: stop.signal });
  let isComplete = false;
  let failure: unknown;
  let disconnection: MetaStoreError | undefined;
  let searchMs = 0;
  let responseCount = 0;
  /** Time since the last response to the watch. Undefined while the caller handles a revision. */
  let waitedMs: number | undefined = 0;
  const fail = (error: unknown): void => {
    failure ??= error;
    stop.abort();
  };
  const poll = (): void => {
    timer = scope.clock.after(progressIntervalMs, poll);
    if (waitedMs === undefined) return;
    waitedMs = watcher.responseCount === responseCount ? waitedMs + progressIntervalMs : 0;
    responseCount = watcher.responseCount;
    if (waitedMs < timeoutMs + searchMs) watcher.requestProgress();
    else fail(disconnection ?? timeoutError(timeoutMs, own.parts.watchStream.endpoint));
  };
  let timer = scope.clock.after(progressIntervalMs, poll);
  watcher.on("disconnected", (error) => {
    if (disconnection === undefined && waitedMs !== undefined) waitedMs = 0;
    disconnection = error;
    searchMs = 0;
  });
  watcher.on("created", (revision) => {
    disconnection = undefined;
    // Only MetaStore names its timeline.
    if (watcher.header?.timelineId === undefined)
      searchMs = Math.max(revision - from, 0) * searchMsPerRevision;
    watcher.requestProgress();
    // Either the member lags, or the revision does not exist. In the second case, the read fails.
    if (revision < to)
      scope.kv.range(target, { revision: to, countOnly: true, timeoutMs, signal: stop.signal }).catch(fail);
  });
  watcher.on("progress", (revision) => {
    if (revision < to) return;
    isComplete = true;
    stop.abort();
  });
  try {
    for await (const events of watcher.revisions()) {
      const { revision } = events[0]!;
      if (revision > to) return;
      if (stop.signal.aborted) break;
      waitedMs = undefined;
      yield events;
      if (revision === to) return;
      waitedMs = 0;
    }
    if (isComplete) return;
    if (scope.closing.aborted) throw closedError();
    throw (
      failure ??
      new MetaStoreError({ grpc: grpcCode.canceled, message: "the call was aborted", endpoint: "" })
    );
  } finally {
    timer.cancel();
    stop.abort();
  }
}

function timeoutError(timeoutMs: number, endpoint: string): MetaStoreError {
  const message = `the server's search of the history made no progress for ${timeoutMs} ms`;
  return new MetaStoreError({ grpc: grpcCode.deadlineExceeded, message, endpoint });
}

function lacksPrevious({ type, kv, previous }: WatchEvent): boolean {
  return previous === undefined && (type === "delete" || kv.version > 1);
}

/**
 * Reads a previous value that the watch has left out. Servers do that silently for the events of the compaction
 * revision, and a caller could then mistake an update for a creation.
 */
async function withPrevious(scope: Scope, event: WatchEvent, options: CallOptions): Promise<WatchEvent> {
  try {
    const { kvs } = await scope.kv.range(event.kv.key, { ...options, revision: event.revision - 1 });
    return { ...event, previous: kvs[0] };
  } catch (error) {
    throw asCompactedError(error, event.revision);
  }
}

/** Yields the events of a revision that is too large for a watch, by comparing it with the revision before. */
async function* listRevision(
  scope: Scope,
  operation: string,
  target: KeyTarget,
  revision: number,
  options: CallOptions,
): AsyncGenerator<WatchEvent, void, undefined> {
  try {
    const pairs = pairKeys(scope, operation, target, { ...options, from: revision - 1, to: revision });
    for await (const { before: previous, after } of pairs) {
      const key = (after ?? previous)!.keyString();
      if (after === undefined)
        yield { type: "delete", key, kv: tombstone(previous!.message.key, revision), previous, revision };
      else if (after.revision === revision) yield { type: "put", key, kv: after, previous, revision };
    }
  } catch (error) {
    throw asCompactedError(error, revision);
  }
}

/** Adds the compaction revision to the error of a read of the state before `revision`, if that state is compacted. */
function asCompactedError(error: unknown, revision: number): unknown {
  const isCompacted = error instanceof CompactedError && !error.isNewTimeline;
  return isCompacted ? new CompactedError(revision + 1, error.endpoint) : error;
}
