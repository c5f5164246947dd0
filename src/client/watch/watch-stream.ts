/** Multiplexes all watches of a client on one Watch stream, and recreates them after a reconnection. */

import {
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchCreateRequest,
  type WatchId,
  type WatchResponse,
  watchFilter,
} from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { DecodeError, errorTable, grpcCode } from "../../lib/errors.ts";
import type { ClientClock, Timer } from "../clock.ts";
import {
  CompactedError,
  isRejection,
  MetaStoreError,
  RevisionTooLargeError,
  replacedError,
} from "../errors.ts";
import { checkNotEmpty, KeyRange, type KeyTarget, toInterval } from "../kv/key.ts";
import type { KeyPrefix } from "../kv/key-prefix.ts";
import { onAbort } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { CallFailure } from "../transport/call-failure.ts";
import { transferBytesMin, withTimeline } from "../transport/connection.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";
import { checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import { Subscription } from "./subscription.ts";
import { Watcher, type WatchOptions } from "./watcher.ts";

/**
 * The watch id that the server uses in responses that belong to no existing watch: stream-wide progress
 * notifications, and failures to create a watch.
 */
const streamWatchId = -1;

/**
 * The retry number from which the backoff delay is computed when a member temporarily cannot create a watch. It is
 * fixed, and gives a delay of 250 to 500 ms.
 */
const retryBackoffRound = 5;

/**
 * Manages the gRPC stream that all watches of a client share. The stream is opened when the first watch
 * starts and closed when the last one ends.
 */
export class WatchStream {
  readonly #clock: ClientClock;
  readonly #openStream: (handlers: StreamHandlers) => ResumingStream;
  readonly #readRevision: (key: ByteString, signal: AbortSignal) => Promise<number>;
  readonly #subscriptions = new Set<Subscription>();
  readonly #byWatchId = new Map<WatchId, Subscription>();
  readonly #creating: CreationQueue;
  /** True if a watcher has requested a progress notification and no server has sent it yet. */
  #isProgressPending = false;
  /**
   * Timer that reconnects the Watch stream, in order to retry the watches that the server was temporarily
   * unable to create.
   */
  #retryTimer: Timer | undefined;
  #stream: ResumingStream | undefined;

  /**
   * Creates the object that runs all of a client's watches over one gRPC stream. The stream is not opened
   * yet.
   *
   * @param readRevision - Gets the store's current revision by making a linearizable read of the given key.
   *   Rejects with a MetaStoreError.
   */
  constructor(
    clock: ClientClock,
    openStream: (handlers: StreamHandlers) => ResumingStream,
    readRevision: (key: ByteString, signal: AbortSignal) => Promise<number>,
  ) {
    this.#clock = clock;
    const bytesRead = (): number => this.#stream?.bytesRead ?? 0;
    this.#creating = new CreationQueue(clock, bytesRead, () => {
      const text = "the server did not respond to a watch creation in time";
      this.#stream?.reopen(new CallFailure(grpcCode.unavailable, text, true));
    });
    this.#openStream = openStream;
    this.#readRevision = readRevision;
  }

  watch(target: KeyTarget, options: WatchOptions, prefix: KeyPrefix): Watcher {
    const request = prefix.addTo(toCreateRequest(target, options));
    const watcher = new Watcher({
      cancel: () => this.#cancel(subscription),
      requestProgress: () => {
        this.#isProgressPending = true;
        this.#sendProgressRequest();
      },
      pause: () => this.#pause(subscription),
      resume: () => this.#create(subscription),
    });
    const subscription = new Subscription(watcher, request, prefix, options.timelineId);
    // Cancel on the next tick, so that the caller can still attach an "end" listener.
    if (options.signal?.aborted) process.nextTick(() => watcher.cancel());
    else {
      const stopListening = onAbort(options.signal, () => watcher.cancel());
      watcher.once("end", stopListening);
      this.#subscriptions.add(subscription);
      if (this.#stream === undefined) this.#stream = this.#open();
      else this.#create(subscription);
    }
    return watcher;
  }

  close(): void {
    for (const subscription of [...this.#subscriptions]) subscription.watcher.cancel();
  }

  #open(): ResumingStream {
    return this.#openStream({
      onOpen: () => {
        for (const subscription of this.#subscriptions) this.#create(subscription);
      },
      onMessage: (message, timelineId) => this.#receive(message, timelineId),
      onLost: (error) => {
        // If no endpoint has a trusted certificate, fail the watches. Retrying forever would hide a wrong CA
        // from the application.
        if (this.#stream?.isNoneTrusted) {
          this.#failAll(error);
          return;
        }
        this.#detachAll();
        for (const { watcher } of [...this.#subscriptions]) watcher.interrupted(error);
      },
      onHalt: (error) => this.#failAll(error),
    });
  }

  /**
   * Asks the server to create a watch. Does nothing while the stream is disconnected or the watch is paused,
   * because the watch is created later, on reconnecting or resuming.
   */
  #create(subscription: Subscription): void {
    if (!this.#stream?.isOpen || subscription.watcher.isFull) return;
    this.#creating.push(subscription);
    this.#stream.send(encodeWatchRequest({ case: "create", request: subscription.request }));
  }

  /**
   * Pauses a watch whose events the application consumes too slowly, by cancelling it on the server. The
   * watch later catches up from the server's history. Other watches are not affected.
   */
  #pause(subscription: Subscription): void {
    const { watchId } = subscription;
    // A listener may have ended the call in the meantime.
    if (watchId === undefined) return;
    this.#sendCancel(watchId);
    this.#byWatchId.delete(watchId);
    subscription.detach();
  }

  #detachAll(): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    this.#creating.clear();
    this.#byWatchId.clear();
    for (const subscription of this.#subscriptions) subscription.detach();
  }

  #receive(message: Buffer, timelineId: string | undefined): void {
    let response: WatchResponse;
    try {
      response = withTimeline(decodeWatchResponse(message), timelineId);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#failAll(this.#error(grpcCode.internal, `cannot decode a watch response: ${error.message}`));
      return;
    }
    if (response.created) {
      this.#created(response);
      return;
    }
    if (response.watchId === streamWatchId) {
      // A progress response for the whole stream does not advance any watch's resume revision, because old
      // etcd versions send it too early.
      this.#isProgressPending = false;
      const revision = response.header?.revision ?? 0;
      for (const { watcher } of [...this.#byWatchId.values()]) watcher.progressed(revision);
      return;
    }
    const subscription = this.#byWatchId.get(response.watchId);
    // Responses can still arrive for a watch that was just cancelled.
    if (subscription === undefined) return;
    if (response.canceled) this.#handleRejection(subscription, this.#cancellation(response));
    else subscription.receive(response);
  }

  #created(response: WatchResponse): void {
    const subscription = this.#creating.shift();
    if (subscription === undefined) return;
    if (!this.#subscriptions.has(subscription)) {
      // The watch was cancelled before the server responded.
      if (!response.canceled) this.#sendCancel(response.watchId);
      return;
    }
    if (response.canceled) {
      this.#handleRejection(subscription, this.#cancellation(response));
      return;
    }
    const discontinuity = subscription.discontinuityAt(response.header, this.endpoint);
    if (discontinuity !== undefined) {
      this.#sendCancel(response.watchId);
      this.#remove(subscription, discontinuity);
      return;
    }
    this.#byWatchId.set(response.watchId, subscription);
    const isBehind = (response.header?.revision ?? 0) < subscription.seenRevision;
    subscription.created(response.watchId, response.header);
    if (isBehind) void this.#checkStore(subscription);
    this.#sendProgressRequest();
  }

  /**
   * Asks the server for a progress notification if a watcher has requested one. The request is delayed while
   * any watch is being created, because the notification would not cover that watch.
   */
  #sendProgressRequest(): void {
    if (this.#isProgressPending && this.#creating.isEmpty)
      this.#stream?.send(encodeWatchRequest({ case: "progress" }));
  }

  /**
   * Handles a watch that the server has rejected or cancelled. If the auth token is no longer valid, retries
   * with a new token. If the member is unavailable, retries later. Otherwise the watch fails.
   */
  #handleRejection(subscription: Subscription, error: MetaStoreError): void {
    const failure = new CallFailure(grpcCode.unauthenticated, error.message, true);
    if (this.#stream?.reauthenticate(failure, subscription.tokenRenewals)) subscription.tokenRenewals += 1;
    else if (error.code === "UNAVAILABLE") this.#retryLater(subscription, error);
    else this.#remove(subscription, error);
  }

  /**
   * Retries a watch by reconnecting the stream after a delay. The delay avoids a busy loop while the cluster
   * has no leader.
   */
  #retryLater(subscription: Subscription, error: MetaStoreError): void {
    if (subscription.watchId !== undefined) this.#byWatchId.delete(subscription.watchId);
    subscription.detach();
    const failure = new CallFailure(grpcCode.unavailable, error.message, true);
    this.#retryTimer ??= this.#clock.after(backoffMs(retryBackoffRound), () => this.#stream?.reopen(failure));
  }

  /**
   * Checks whether the store was replaced when a server reports a lower revision than the watch has already
   * seen. Nothing else reveals a restored etcd, or old copies of the data directories. A linearizable read tells
   * this apart from a lagging member.
   */
  async #checkStore(subscription: Subscription): Promise<void> {
    const { seenRevision, request, watcher } = subscription;
    // A listener of `created` may have cancelled the watch.
    if (!this.#subscriptions.has(subscription)) return;
    const ended = new AbortController();
    const abort = (): void => ended.abort();
    watcher.once("end", abort);
    try {
      const revision = await this.#readRevision(request.key, ended.signal);
      if (revision >= seenRevision || !this.#subscriptions.has(subscription)) return;
      const text = `its revision is ${revision}, but this watch has already seen revision ${seenRevision}`;
      this.#remove(subscription, replacedError(text, this.endpoint));
    } catch (error) {
      if (!(error instanceof MetaStoreError)) throw error;
      if (isRejection(error)) this.#remove(subscription, error);
      // The store's revision could not be read, so check again when the watch is recreated on a new call.
      else if (this.#subscriptions.has(subscription)) this.#retryLater(subscription, error);
    } finally {
      watcher.off("end", abort);
    }
  }

  #cancellation(response: WatchResponse): MetaStoreError {
    if (response.cancelReason === "") {
      if (response.compactRevision !== 0) return new CompactedError(response.compactRevision, this.endpoint);
      return this.#error(errorTable.futureRevision.grpc, errorTable.futureRevision.text);
    }
    if (response.compactRevision !== 0)
      return new RevisionTooLargeError(response.compactRevision - 1, response.cancelReason, this.endpoint);
    // Servers format the reason for a rejection as Go prints a gRPC status.
    const status = /^rpc error: code = (\w+) desc = (.*)$/s.exec(response.cancelReason);
    const text = status?.[2] ?? response.cancelReason;
    const grpc = goStatusCodes.get(status?.[1] ?? "") ?? grpcCode.canceled;
    return this.#error(grpc, text);
  }

  #cancel(subscription: Subscription): void {
    if (!this.#subscriptions.has(subscription)) return;
    if (subscription.watchId !== undefined) this.#sendCancel(subscription.watchId);
    this.#remove(subscription, undefined);
  }

  #sendCancel(watchId: WatchId): void {
    this.#stream?.send(encodeWatchRequest({ case: "cancel", watchId }));
  }

  #remove(subscription: Subscription, error: MetaStoreError | undefined): void {
    this.#subscriptions.delete(subscription);
    if (subscription.watchId !== undefined) this.#byWatchId.delete(subscription.watchId);
    subscription.watcher.finish(error);
    if (this.#subscriptions.size === 0) this.#closeStream();
  }

  #failAll(error: MetaStoreError): void {
    const subscriptions = [...this.#subscriptions];
    this.#subscriptions.clear();
    this.#closeStream();
    for (const subscription of subscriptions) subscription.watcher.finish(error);
  }

  #closeStream(): void {
    this.#detachAll();
    this.#stream?.close();
    this.#stream = undefined;
  }

  /** The member that the stream is connected to or is trying to reach. It is empty while there is no watch. */
  get endpoint(): string {
    return this.#stream?.endpoint ?? "";
  }

  #error(grpc: number, message: string): MetaStoreError {
    return new MetaStoreError({
      grpc,
      message,
      endpoint: this.endpoint,
    });
  }
}

const watchOptionKinds: OptionKinds<WatchOptions> = {
  startRevision: kinds.whole,
  timelineId: kinds.text,
  previous: kinds.flag,
  only: oneOf("put", "delete"),
  onRetry: kinds.callback,
  signal: kinds.signal,
};

function toCreateRequest(target: KeyTarget, options: WatchOptions): WatchCreateRequest {
  // Servers reject an empty key in other requests, but a watch takes it as "\0", which is outside any namespace.
  checkNotEmpty("watch", "the key", target instanceof KeyRange ? target.key : target);
  checkOptions("watch", options, watchOptionKinds);
  const filters =
    options.only === "put" ? [watchFilter.noDelete] : options.only === "delete" ? [watchFilter.noPut] : [];
  return {
    ...toInterval(target),
    startRevision: options.startRevision ?? 0,
    // Progress notifications advance the resume revision of an idle watch, so that a compaction does not
    // invalidate it.
    progressNotify: true,
    filters,
    prevKv: options.previous ?? false,
    watchId: 0,
    // Without fragmentation, the server may send a thousand revisions of history in one message.
    fragment: true,
  };
}

/**
 * Maps the Go names of gRPC status codes to their numbers. Servers use these names in the reason for
 * cancelling a watch.
 */
const goStatusCodes = new Map<string, number>([
  ["InvalidArgument", grpcCode.invalidArgument],
  ["PermissionDenied", grpcCode.permissionDenied],
  ["Unauthenticated", grpcCode.unauthenticated],
  ["Unavailable", grpcCode.unavailable],
  ["FailedPrecondition", grpcCode.failedPrecondition],
  ["ResourceExhausted", grpcCode.resourceExhausted],
]);

/**
 * Maximum time to wait for the server to confirm the next new watch, in milliseconds. After that, the server
 * is considered stuck.
 */
const responseTimeoutMs = 4_000;
/**
 * How late the timer for a watch creation timeout may fire, in milliseconds. If it fires later, the client
 * assumes that its own event loop was blocked, and gives the server more time.
 */
const latenessMsMax = 500;
/**
 * Maximum time to wait for that confirmation while the connection is receiving data, in milliseconds. It is enough
 * for 3 MiB at 100 kbit/s. A limit is needed because the data may belong to other calls.
 */
const transferTimeoutMs = 300_000;

/**
 * A queue of the watches that the client has requested and the server has not confirmed yet. The server
 * confirms them in request order.
 */
class CreationQueue {
  readonly #clock: ClientClock;
  readonly #bytesRead: () => number;
  readonly #onStuck: () => void;
  #pending: Subscription[] = [];
  #timer: Timer | undefined;

  /**
   * Creates an empty queue of pending watch creations.
   *
   * @param bytesRead - Returns the number of bytes that the stream's connection has received.
   * @param onStuck - Called if the server does not respond to a creation in time, even though its connection
   *   may be alive.
   */
  constructor(clock: ClientClock, bytesRead: () => number, onStuck: () => void) {
    this.#clock = clock;
    this.#bytesRead = bytesRead;
    this.#onStuck = onStuck;
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  push(subscription: Subscription): void {
    this.#pending.push(subscription);
    if (this.#pending.length === 1) this.#restartTimer();
  }

  /**
   * Removes and returns the oldest unconfirmed watch. Call this when the server responds to a watch creation
   * request.
   */
  shift(): Subscription | undefined {
    const subscription = this.#pending.shift();
    this.#restartTimer();
    return subscription;
  }

  /** Forgets all unconfirmed watches. Call this when the gRPC Watch call has ended. */
  clear(): void {
    this.#pending = [];
    this.#restartTimer();
  }

  #restartTimer(waitingSinceMs = this.#clock.nowMs()): void {
    this.#timer?.cancel();
    if (this.isEmpty) return;
    const startedMs = this.#clock.nowMs();
    const bytesBefore = this.#bytesRead();
    this.#timer = this.#clock.after(responseTimeoutMs, () => {
      // If the event loop was blocked, the response may be unread or the request unsent, so wait again.
      const wasBlocked = this.#clock.nowMs() - startedMs > responseTimeoutMs + latenessMsMax;
      // The confirmation may be queued behind large events, whose transfer a new call would have to repeat.
      const isReceiving = this.#bytesRead() - bytesBefore >= transferBytesMin;
      const isOverdue = this.#clock.nowMs() - waitingSinceMs >= transferTimeoutMs;
      if (wasBlocked || (isReceiving && !isOverdue)) this.#restartTimer(waitingSinceMs);
      else this.#onStuck();
    });
  }
}
