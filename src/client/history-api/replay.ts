/**
 * Reads past changes from etcd, which has no query for them. Range reads cannot return deletions, so this replays the history
 * with a watch, and ends the watch when an event or the watcher's progress proves that the revisions are complete.
 */

import { toBytes } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { CompactedError, closedError, MetaStoreError } from "../errors.ts";
import { type KeyTarget, toInterval } from "../kv/key.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith } from "../transport/abort.ts";
import type { ServerTraits } from "../watch/server-traits.ts";
import type { WatchEvent } from "../watch/watch-event.ts";

/** Interval between requests for a progress notification, in milliseconds. etcd ignores them while the watch catches up. */
const progressIntervalMs = 25;

/**
 * Time that etcd gets for each revision that it must search, in addition to the timeout, in milliseconds. etcd sends
 * nothing while it finds no matching event.
 */
const searchMsPerRevision = 0.05;

/** Silence beyond the time for the search after which the client stops relying on the server, in milliseconds. */
const overdueMs = 1_000;

export interface ReplayOptions extends CallOptions {
  readonly from: number;
  readonly to: number;
  readonly previous?: boolean;
  readonly only?: "put" | "delete";
}

/**
 * Yields the events of each revision, oldest first.
 * @throws CompactedError if a revision is compacted, or is the compaction revision of a server that may omit its events.
 */
export async function* replay(
  scope: Scope,
  target: KeyTarget,
  options: ReplayOptions,
): AsyncGenerator<readonly WatchEvent[], void, undefined> {
  for (let { from } = options, isRetry = false; from <= options.to;) {
    const reached: number = yield* replayOnOneStream(scope, target, { ...options, from }, isRetry);
    isRetry = reached < from;
    from = reached + 1;
  }
}

/** Returns the revision up to which the events are known to be complete. */
async function* replayOnOneStream(
  scope: Scope,
  target: KeyTarget,
  { from, to, timeoutMs = scope.parts.timeoutMs, signal, ...watchOptions }: ReplayOptions,
  isRetry: boolean,
): AsyncGenerator<readonly WatchEvent[], number, undefined> {
  const stop = new AbortController();
  abortWith(stop, signal, scope.closing);
  // On the shared stream, any other watch that lags would hold back the progress notification.
  const own = scope.withOwnWatchStream();
  const watcher = own.watch(target, { ...watchOptions, startRevision: from, signal: stop.signal });
  const stream = own.parts.watchStream;
  /** What the watch has ended with: all revisions, or only those that were yielded. */
  let outcome: "complete" | "restart" | undefined;
  let traits: Promise<ServerTraits> | undefined;
  /** Resolves once `from` has been checked against the compaction revision. */
  let startCheck: Promise<void> | undefined;
  /** True if a compaction has overtaken the check of the watch's progress. Only a new watch names its revision. */
  let isOvertaken = false;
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
  const end = (result: typeof outcome): void => {
    outcome = result;
    watcher.cancel();
  };
  const poll = (): void => {
    timer = scope.clock.after(progressIntervalMs, poll);
    if (waitedMs === undefined) return;
    waitedMs = watcher.responseCount === responseCount ? waitedMs + progressIntervalMs : 0;
    responseCount = watcher.responseCount;
    const isOverdue = waitedMs >= overdueMs + searchMs;
    // etcd's gRPC proxy can merge a watch with one that a compaction has ended, and then sends nothing.
    const mayBeStuck = isOvertaken || stream.traits?.isMember === false;
    if (waitedMs >= timeoutMs + searchMs) fail(disconnection ?? timeoutError(timeoutMs, stream.endpoint));
    else if (isOverdue && mayBeStuck && !isRetry) end("restart");
    else watcher.requestProgressTo({ revision: to, isOverdue });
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
    traits ??= stream.readTraits(stop.signal);
    startCheck ??= traits
      .then(async ({ hasCompactionRevision }) => {
        if (!hasCompactionRevision)
          await assertAfterCompaction(scope, target, from, { timeoutMs, signal: stop.signal });
      })
      .catch(fail);
    watcher.requestProgressTo({ revision: to });
    // Either the member lags, or the revision does not exist. In the second case, the read fails.
    if (revision < to)
      scope.kv.range(target, { revision: to, countOnly: true, timeoutMs, signal: stop.signal }).catch(fail);
  });
  watcher.on("progress", (revision) => {
    // etcd can confirm the new watch before it sends a notification for the paused one, whose last events were discarded.
    if (revision >= to) end(creationCount > 1 && stream.traits?.hasProgress ? "restart" : "complete");
  });
  watcher.on("unconfirmed", (error) => {
    if (error instanceof CompactedError) isOvertaken = true;
    // A server with progress notifications may still send one.
    else if (!stream.traits?.hasProgress) fail(error);
  });
  try {
    for await (const events of watcher.revisions()) {
      const { revision } = events[0]!;
      await startCheck;
      if (stop.signal.aborted) break;
      if (revision > to) return to;
      waitedMs = undefined;
      yield events;
      if (revision === to) return to;
      lastRevision = revision;
      waitedMs = 0;
    }
    await startCheck;
    if (outcome !== undefined && !stop.signal.aborted) return outcome === "complete" ? to : lastRevision;
    if (scope.closing.aborted) throw closedError();
    throw (
      failure ??
      new MetaStoreError({ grpc: grpcCode.canceled, message: "the call was aborted", endpoint: "" })
    );
  } catch (error) {
    if (error === failure || !(error instanceof CompactedError) || error.compactRevision === 0) throw error;
    if ((await traits)?.hasCompactionRevision !== false) throw error;
    throw new CompactedError(error.compactRevision + 1, error.endpoint);
  } finally {
    timer.cancel();
    stop.abort();
  }
}

/** Throws if `from` is the compaction revision. The watch itself reports an earlier revision. */
async function assertAfterCompaction(
  scope: Scope,
  target: KeyTarget,
  from: number,
  options: CallOptions,
): Promise<void> {
  // One key is enough, and is much cheaper to count than a range.
  const key = toBytes(toInterval(target).key);
  const isReadable = (revision: number): Promise<boolean> =>
    scope.kv.range(key, { ...options, revision, countOnly: true }).then(
      () => true,
      (error: unknown) => {
        if (error instanceof CompactedError && !error.isNewTimeline) return false;
        throw error;
      },
    );
  if (from > 1 && !(await isReadable(from - 1)) && (await isReadable(from)))
    throw new CompactedError(from + 1, "");
}

function timeoutError(timeoutMs: number, endpoint: string): MetaStoreError {
  const message = `the server's search of the history made no progress for ${timeoutMs} ms`;
  return new MetaStoreError({ grpc: grpcCode.deadlineExceeded, message, endpoint });
}
