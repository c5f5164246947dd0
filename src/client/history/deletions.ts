/** Finds past deletions. Range reads cannot return them, so this replays the history with a watch. */

import { createDeferred } from "../../lib/async/deferred.ts";
import { grpcCode } from "../../lib/errors.ts";
import { closedError, MetaStoreError } from "../errors.ts";
import type { KeyTarget } from "../kv/key.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith } from "../transport/abort.ts";
import type { WatchEvent } from "../watch/watch-event.ts";

/**
 * Interval between requests for a watch progress notification, in milliseconds. The request is repeated because
 * etcd ignores it while the watch is still catching up.
 */
const progressIntervalMs = 25;

/**
 * The range of revisions to search for deletions. `timeoutMs` limits the wait for the next deletion or for
 * the end of the range.
 */
export interface ReplayOptions extends CallOptions {
  /** The first revision to search for deletions. It must be at least 1. */
  readonly from: number;
  /** The last revision to search for deletions. It must exist. */
  readonly to: number;
  /** Whether each delete event includes the key-value pair as it was before the deletion. */
  readonly previous?: boolean;
}

/**
 * Calls `onDeletion` for each deletion in a range of revisions, oldest first. Resolves when an event or a progress
 * notification proves that the server has sent all of them.
 *
 * @throws CompactedError if `from` is compacted.
 */
export async function replayDeletions(
  scope: Scope,
  target: KeyTarget,
  { from, to, previous = false, timeoutMs = scope.parts.timeoutMs, signal }: ReplayOptions,
  onDeletion: (event: WatchEvent) => void,
): Promise<void> {
  if (from > to) return;
  const stop = new AbortController();
  abortWith(stop, signal, scope.closing);
  // On the shared stream, any other watch that lags would hold back the progress notification.
  const watcher = scope
    .withOwnWatchStream()
    .watch(target, { startRevision: from, only: "delete", previous, signal: stop.signal });
  const replayed = createDeferred<void>();
  const fail = (grpc: number, message: string): void =>
    replayed.reject(new MetaStoreError({ grpc, message, endpoint: "" }));
  let disconnection: MetaStoreError | undefined;
  const onTimeout = (): void => {
    if (disconnection) replayed.reject(disconnection);
    else fail(grpcCode.deadlineExceeded, `the server did not replay the history within ${timeoutMs} ms`);
  };
  let timer = scope.clock.after(timeoutMs, onTimeout);
  const requestProgress = (): void => {
    poll = scope.clock.after(progressIntervalMs, requestProgress);
    watcher.requestProgress();
  };
  let poll = scope.clock.after(progressIntervalMs, requestProgress);
  watcher.on("disconnected", (error) => {
    disconnection = error;
  });
  watcher.on("created", () => {
    disconnection = undefined;
    watcher.requestProgress();
  });
  watcher.on("event", (event) => {
    timer.cancel();
    timer = scope.clock.after(timeoutMs, onTimeout);
    if (event.revision <= to) onDeletion(event);
    else replayed.resolve();
  });
  watcher.on("progress", (revision) => {
    if (revision >= to) replayed.resolve();
  });
  watcher.on("error", (error) => replayed.reject(error));
  watcher.on("end", () => {
    if (scope.closing.aborted) replayed.reject(closedError());
    else fail(grpcCode.canceled, "the call was aborted");
  });
  try {
    await replayed.promise;
  } finally {
    timer.cancel();
    poll.cancel();
    stop.abort();
  }
}
