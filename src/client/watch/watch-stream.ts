/** Multiplexes all watches of a client on one Watch stream, and recreates them after a reconnection. */

import {
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchCreateRequest,
  type WatchId,
  type WatchResponse,
} from "../../codec/index.ts";
import { EMPTY } from "../../lib/bytes.ts";
import { DecodeError, errorTable, grpcCode } from "../../lib/errors.ts";
import type { ClientClock, Timer } from "../clock.ts";
import {
  CompactedError,
  isRejection,
  MetaStoreError,
  RevisionTooLargeError,
  replacedError,
} from "../errors.ts";
import { allKeys, checkNotEmpty, KeyRange, type KeyTarget, toInterval } from "../kv/key.ts";
import { KeyPrefix } from "../kv/key-prefix.ts";
import type { Header } from "../kv/key-value.ts";
import { KvClient } from "../kv/kv.ts";
import { onAbort } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { CallFailure } from "../transport/call-failure.ts";
import { withTimeline } from "../transport/connection.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";
import type { Caller } from "../transport/unary-caller.ts";
import { checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import { CreationQueue } from "./creation-queue.ts";
import { checkProgress } from "./progress-check.ts";
import { type ServerTraits, soundTraits, TraitsReader } from "./server-traits.ts";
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

/** Number of revisions that etcd sends at most in one response to a watch that is catching up. */
const batchRevisionsMax = 1_000;

const noPrefix = new KeyPrefix(EMPTY);

type OpenStream = (handlers: StreamHandlers) => ResumingStream;

/** Returns a function that creates the Watch streams of one client. */
export function watchStreamFactory(
  clock: ClientClock,
  openStream: OpenStream,
  caller: Caller,
): () => WatchStream {
  const [kv, traitsReader] = [new KvClient(caller, noPrefix), new TraitsReader(clock, caller)];
  return () => new WatchStream(clock, openStream, kv, traitsReader);
}

/** What is known about the server of one gRPC call. */
interface Server {
  readonly memberId: bigint;
  /** Aborted when the call ends. */
  readonly ended: AbortController;
  /** The traits of etcd are looked up only when they are needed. */
  lookup?: Promise<ServerTraits>;
  traits: ServerTraits | undefined;
}

/**
 * Manages the gRPC stream that all watches of a client share. The stream is opened when the first watch
 * starts and closed when the last one ends.
 */
export class WatchStream {
  readonly #clock: ClientClock;
  readonly #openStream: OpenStream;
  readonly #kv: KvClient;
  readonly #traitsReader: TraitsReader;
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
  /** Undefined until the current call has confirmed a watch. */
  #server: Server | undefined;

  /**
   * Creates the object that runs all of a client's watches over one gRPC stream. The stream is not opened
   * yet.
   *
   * @param kv - Reads without a namespace.
   */
  constructor(clock: ClientClock, openStream: OpenStream, kv: KvClient, traitsReader: TraitsReader) {
    this.#clock = clock;
    const bytesRead = (): number => this.#stream?.bytesRead ?? 0;
    const send = ({ request }: Subscription): void =>
      this.#stream?.send(encodeWatchRequest({ case: "create", request }));
    this.#creating = new CreationQueue(clock, bytesRead, send, () => {
      const text = "the server did not respond to a watch creation in time";
      this.#stream?.reopen(new CallFailure(grpcCode.unavailable, text, true));
    });
    this.#openStream = openStream;
    this.#kv = kv;
    this.#traitsReader = traitsReader;
  }

  watch(target: KeyTarget, options: WatchOptions, prefix: KeyPrefix): Watcher {
    const request = prefix.addTo(toCreateRequest(target, options));
    const watcher = new Watcher({
      cancel: () => this.#cancel(subscription),
      requestProgress: (goal) => {
        subscription.goal = goal;
        this.#isProgressPending = true;
        this.#sendProgressRequest();
      },
      pause: () => this.#pause(subscription),
      resume: () => this.#create(subscription),
    });
    const subscription = new Subscription(watcher, request, prefix, options);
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

  /** The traits of the current call's server, if they are known. */
  get traits(): ServerTraits | undefined {
    return this.#server?.traits;
  }

  /**
   * Looks up the traits of the current call's server, which must have confirmed a watch.
   * @param signal - Ends the lookup, which otherwise ends with the call.
   */
  readTraits(signal?: AbortSignal): Promise<ServerTraits> {
    const server = this.#server!;
    if (server.traits !== undefined) return Promise.resolve(server.traits);
    server.lookup ??= this.#traitsReader
      .read(this.#stream!.connection, server.memberId, signal ?? server.ended.signal)
      .then((traits) => {
        server.traits = traits;
        this.#sendProgressRequest();
        return traits;
      });
    return server.lookup;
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

  #recreate(subscription: Subscription): void {
    this.#pause(subscription);
    this.#create(subscription);
  }

  #detachAll(): void {
    this.#server?.ended.abort();
    this.#server = undefined;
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
      // A progress response for the whole stream does not advance any watch's resume revision, because it may
      // have been sent before the watch was created.
      this.#isProgressPending = false;
      const revision = response.header?.revision ?? 0;
      for (const { watcher } of [...this.#byWatchId.values()]) watcher.progressed(revision);
      return;
    }
    const subscription = this.#byWatchId.get(response.watchId);
    // Responses can still arrive for a watch that was just cancelled.
    if (subscription === undefined) return;
    if (response.canceled) this.#handleRejection(subscription, this.#cancellation(response));
    else {
      subscription.receive(response);
      // After a response, etcd's gRPC proxy assumes that a watch has reached the revision in the header, and may merge it with
      // a current watch of the same range. The rest of the history would be lost.
      if (this.traits?.isMember || !mayLeaveBacklog(response) || !this.#byWatchId.has(response.watchId))
        return;
      void this.readTraits();
      this.#recreate(subscription);
    }
  }

  #created(response: WatchResponse): void {
    if (this.#creating.detectOvertaking(response)) {
      const text = "the server confirms watches out of order, so they are created again one at a time";
      this.#stream?.reopen(new CallFailure(grpcCode.unavailable, text, true));
      return;
    }
    const subscription = this.#creating.shift(response);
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
    const { memberId = 0n, timelineId }: Partial<Header> = response.header ?? {};
    this.#server ??= {
      memberId,
      ended: new AbortController(),
      traits: timelineId === undefined ? undefined : soundTraits,
    };
    this.#byWatchId.set(response.watchId, subscription);
    const isBehind = (response.header?.revision ?? 0) < subscription.seenRevision;
    subscription.created(response.watchId, response.header);
    if (isBehind) void this.#checkStore(subscription);
    this.#sendProgressRequest();
  }

  /**
   * Asks the server for a progress notification if a watcher has requested one. The request is delayed while
   * any watch is being created, because the notification would not cover that watch. A server whose
   * notifications cannot be trusted is never asked.
   */
  #sendProgressRequest(): void {
    if (!this.#isProgressPending || !this.#creating.isEmpty || this.#server === undefined) return;
    const { traits } = this.#server;
    if (traits === undefined) return void this.readTraits();
    if (traits.hasProgress) this.#stream?.send(encodeWatchRequest({ case: "progress" }));
    for (const subscription of this.#byWatchId.values()) {
      const { goal, check } = subscription;
      if (goal === undefined || check !== undefined || (traits.hasProgress && !goal.isOverdue)) continue;
      void this.#checkProgress(subscription);
    }
  }

  async #checkProgress(subscription: Subscription): Promise<void> {
    const watchAll = (startRevision: number, signal: AbortSignal): Watcher => {
      const stream = new WatchStream(this.#clock, this.#openStream, this.#kv, this.#traitsReader);
      return stream.watch(allKeys, { startRevision, signal }, noPrefix);
    };
    await checkProgress(subscription, { clock: this.#clock, kv: this.#kv, watchAll });
    if (subscription.goal !== undefined) this.#sendProgressRequest();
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
      const revision = await this.#kv.revisionAt(request.key, ended.signal);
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
    subscription.detach();
    subscription.watcher.finish(error);
    if (this.#subscriptions.size === 0) this.#closeStream();
  }

  #failAll(error: MetaStoreError): void {
    const subscriptions = [...this.#subscriptions];
    this.#subscriptions.clear();
    this.#closeStream();
    for (const subscription of subscriptions) {
      subscription.detach();
      subscription.watcher.finish(error);
    }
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

/** Returns true if a response may be a full batch of etcd, after which older events than its header suggests remain to be sent. */
function mayLeaveBacklog({ events, fragment, header }: WatchResponse): boolean {
  return (
    !fragment && events.length >= batchRevisionsMax && events.at(-1)!.kv.modRevision < (header?.revision ?? 0)
  );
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
  return {
    ...toInterval(target),
    startRevision: options.startRevision ?? 0,
    // Progress notifications advance the resume revision of an idle watch, so that a compaction does not
    // invalidate it.
    progressNotify: true,
    filters: [],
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
