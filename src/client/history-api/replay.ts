/**
 * Reads past changes from etcd, which has no query for them. Range reads cannot return deletions, so this replays the history
 * with a watch, and ends the watch when an event or a progress notification proves that the revisions are complete.
 */

import { grpcCode } from "../../lib/errors.ts";
import { closedError, MetaStoreError } from "../errors.ts";
import type { KeyTarget } from "../kv/key.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith } from "../transport/abort.ts";
import type { WatchEvent } from "../watch/watch-event.ts";

/** Interval between requests for a progress notification, in milliseconds. etcd ignores them while the watch catches up. */
const progressIntervalMs = 25;

/**
 * Time that etcd gets for each revision that it must search, in addition to the timeout, in milliseconds. etcd sends
 * nothing while it finds no matching event.
 */
const searchMsPerRevision = 0.05;

export interface ReplayOptions extends CallOptions {
  readonly from: number;
  readonly to: number;
  readonly previous?: boolean;
  readonly only?: "put" | "delete";
}

/**
 * Yields the events of each revision, oldest first.
 * @throws CompactedError if a revision is compacted.
 */
export async function* replay(
  scope: Scope,
  target: KeyTarget,
  options: ReplayOptions,
): AsyncGenerator<readonly WatchEvent[], void, undefined> {
  let { from } = options;
  while (from <= options.to) from = 1 + (yield* replayOnOneStream(scope, target, { ...options, from }));
}

/** Returns the revision up to which the events are known to be complete. */
async function* replayOnOneStream(
  scope: Scope,
  target: KeyTarget,
  { from, to, timeoutMs = scope.parts.timeoutMs, signal, ...watchOptions }: ReplayOptions,
): AsyncGenerator<readonly WatchEvent[], number, undefined> {
  const stop = new AbortController();
  abortWith(stop, signal, scope.closing);
  // On the shared stream, any other watch that lags would hold back the progress notification.
  const own = scope.withOwnWatchStream();
  const watcher = own.watch(target, { ...watchOptions, startRevision: from, signal: stop.signal });
  let isComplete = false;
  let lastRevision = from - 1;
  /** Number of creations on the current gRPC call. A watch is created again after a full buffer has paused it. */
  let creationCount = 0;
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
    creationCount = disconnection === undefined ? creationCount + 1 : 1;
    disconnection = undefined;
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
      if (revision > to) return to;
      if (stop.signal.aborted) break;
      waitedMs = undefined;
      yield events;
      if (revision === to) return to;
      lastRevision = revision;
      waitedMs = 0;
    }
    // etcd can confirm the new watch before it sends a notification for the paused one, whose last events were discarded.
    if (isComplete) return creationCount > 1 ? lastRevision : to;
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
