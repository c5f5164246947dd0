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
import { CompactedError, isRefusal, MetaStoreError } from "../errors.ts";
import { type KeyTarget, toInterval } from "../kv/key.ts";
import { onAbort } from "../transport/abort.ts";
import { backoffMs } from "../transport/backoff.ts";
import { CallFailure } from "../transport/call-failure.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";
import { checkOptions, kinds, type OptionKinds, oneOf } from "../validate.ts";
import { CreationQueue } from "./creation-queue.ts";
import { Subscription } from "./subscription.ts";
import { Watcher, type WatchOptions } from "./watcher.ts";

/** Watch id of answers that concern the stream and of creations that failed (semantics-watch-lease A9). */
const streamWatchId = -1;

/** Of the pause after a member could not say whether it takes a watch: up to half a second. */
const refusalRound = 5;

/** All watches of a client on one Watch call; it is opened with the first and closed after the last. */
export class WatchStream {
  readonly #openStream: (handlers: StreamHandlers) => ResumingStream;
  readonly #readRevision: (key: ByteString) => Promise<number>;
  readonly #subscriptions = new Set<Subscription>();
  readonly #byWatchId = new Map<WatchId, Subscription>();
  readonly #creating = new CreationQueue(() => {
    const text = "the server does not answer the creation of a watch";
    this.#stream?.reopen(new CallFailure(grpcCode.unavailable, text, true));
  });
  /** Whether a watcher asked for progress that no server has answered yet. */
  #isProgressOwed = false;
  /** Opens another call for the watches that this one did not take. */
  #retryTimer: NodeJS.Timeout | undefined;
  #stream: ResumingStream | undefined;

  /** @param readRevision the store's revision, as a majority knows it, by a read of `key`; throws MetaStoreError */
  constructor(
    openStream: (handlers: StreamHandlers) => ResumingStream,
    readRevision: (key: ByteString) => Promise<number>,
  ) {
    this.#openStream = openStream;
    this.#readRevision = readRevision;
  }

  watch(target: KeyTarget, options: WatchOptions): Watcher {
    const request = toCreateRequest(target, options);
    const watcher = new Watcher({
      cancel: () => this.#cancel(subscription),
      requestProgress: () => {
        this.#isProgressOwed = true;
        this.#askForProgress();
      },
      pause: () => this.#park(subscription),
      resume: () => this.#create(subscription),
    });
    const subscription = new Subscription(watcher, request);
    // Later, for who listens to its end.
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
      onMessage: (message) => this.#receive(message),
      onLost: (error) => {
        // Nobody would hear of the wrong authority, were the watch to wait until each server has another certificate.
        if (this.#stream?.isNoneTrusted) {
          this.#failAll(error);
          return;
        }
        this.#leaveCall();
        for (const { watcher } of [...this.#subscriptions]) watcher.interrupted(error);
      },
      onHalt: (error) => this.#failAll(error),
    });
  }

  /** Without an open call nothing is done: the next one creates all watches as it opens. */
  #create(subscription: Subscription): void {
    if (!this.#stream?.isOpen || subscription.watcher.isFull) return;
    this.#creating.asked(subscription);
    this.#stream.send(encodeWatchRequest({ case: "create", request: subscription.request }));
  }

  /** The reader is slow: the server keeps the events, in its history, and the other watches go on. */
  #park(subscription: Subscription): void {
    const { watchId } = subscription;
    // A listener may have made the call end meanwhile.
    if (watchId === undefined) return;
    this.#sendCancel(watchId);
    this.#byWatchId.delete(watchId);
    subscription.leaveCall();
  }

  #leaveCall(): void {
    clearTimeout(this.#retryTimer);
    this.#retryTimer = undefined;
    this.#creating.clear();
    this.#byWatchId.clear();
    for (const subscription of this.#subscriptions) subscription.leaveCall();
  }

  #receive(message: Buffer): void {
    let response: WatchResponse;
    try {
      response = decodeWatchResponse(message);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#failAll(this.#error(grpcCode.internal, `a watch answer does not decode: ${error.message}`));
      return;
    }
    if (response.created) {
      this.#created(response);
      return;
    }
    if (response.watchId === streamWatchId) {
      // It moves no resume point: old servers send it too early.
      this.#isProgressOwed = false;
      const revision = response.header?.revision ?? 0;
      for (const { watcher } of [...this.#byWatchId.values()]) watcher.progressed(revision);
      return;
    }
    const subscription = this.#byWatchId.get(response.watchId);
    // Answers to a watch cancelled a moment ago are still on their way.
    if (subscription === undefined) return;
    if (response.canceled) this.#refused(subscription, this.#cancellation(response));
    else subscription.receive(response);
  }

  #created(response: WatchResponse): void {
    const subscription = this.#creating.answered();
    if (subscription === undefined) return;
    if (!this.#subscriptions.has(subscription)) {
      // Cancelled before the server answered.
      if (!response.canceled) this.#sendCancel(response.watchId);
      return;
    }
    if (response.canceled) {
      this.#refused(subscription, this.#cancellation(response));
      return;
    }
    if (subscription.isOfOtherCluster(response.header)) {
      this.#remove(subscription, this.#replaced("the endpoint belongs to another cluster than before"));
      return;
    }
    this.#byWatchId.set(response.watchId, subscription);
    const isBehind = (response.header?.revision ?? 0) < subscription.seenRevision;
    subscription.created(response.watchId, response.header);
    if (isBehind) void this.#checkStore(subscription);
    this.#askForProgress();
  }

  /** The answer goes to the watches that the server has: it waits for those that are being created. */
  #askForProgress(): void {
    if (this.#isProgressOwed && this.#creating.isEmpty)
      this.#stream?.send(encodeWatchRequest({ case: "progress" }));
  }

  /** The token of a long call grows old; the server looks at it when a watch is created, and when users have changed. */
  #refused(subscription: Subscription, error: MetaStoreError): void {
    const failure = new CallFailure(grpcCode.unauthenticated, error.message, true);
    if (!subscription.isTokenRenewed && this.#stream?.reauthenticate(failure))
      subscription.isTokenRenewed = true;
    else if (error.code === "UNAVAILABLE") this.#tryLater(subscription, error);
    else this.#remove(subscription, error);
  }

  /** The member may be without a leader, and all others too: another call after a pause. */
  #tryLater(subscription: Subscription, error: MetaStoreError): void {
    if (subscription.watchId !== undefined) this.#byWatchId.delete(subscription.watchId);
    subscription.leaveCall();
    const failure = new CallFailure(grpcCode.unavailable, error.message, true);
    this.#retryTimer ??= setTimeout(() => this.#stream?.reopen(failure), backoffMs(refusalRound));
  }

  /**
   * The server is at an earlier revision than the watch has seen. A member that lags behind will get there; a store that
   * was replaced by an empty one, or by an old backup, would be silent until it gets there, and its changes be missed.
   */
  async #checkStore(subscription: Subscription): Promise<void> {
    const { seenRevision, request } = subscription;
    try {
      const revision = await this.#readRevision(request.key);
      if (revision >= seenRevision || !this.#subscriptions.has(subscription)) return;
      const text = `the store was replaced: it is at revision ${revision}, and this watch has seen ${seenRevision}`;
      this.#remove(subscription, this.#replaced(text));
    } catch (error) {
      if (!(error instanceof MetaStoreError)) throw error;
      if (isRefusal(error)) this.#remove(subscription, error);
      // Nobody knows yet: the next call asks again.
      else if (this.#subscriptions.has(subscription)) this.#tryLater(subscription, error);
    }
  }

  #cancellation(response: WatchResponse): MetaStoreError {
    if (response.compactRevision !== 0) return new CompactedError(response.compactRevision, this.#endpoint());
    if (response.cancelReason === "") {
      return this.#error(errorTable.futureRevision.grpc, errorTable.futureRevision.text);
    }
    // Servers write the reason of a refusal as Go prints a gRPC status.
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
    this.#leaveCall();
    this.#stream?.close();
    this.#stream = undefined;
  }

  #endpoint(): string {
    return this.#stream?.endpoint ?? "";
  }

  #replaced(message: string): MetaStoreError {
    return this.#error(grpcCode.dataLoss, message);
  }

  #error(grpc: number, message: string): MetaStoreError {
    return new MetaStoreError({
      grpc,
      message,
      endpoint: this.#endpoint(),
    });
  }
}

const watchOptionKinds: OptionKinds<WatchOptions> = {
  startRevision: kinds.whole,
  previous: kinds.flag,
  only: oneOf("put", "delete"),
  signal: kinds.signal,
};

function toCreateRequest(target: KeyTarget, options: WatchOptions): WatchCreateRequest {
  checkOptions("watch", options, watchOptionKinds);
  const filters =
    options.only === "put" ? [watchFilter.noDelete] : options.only === "delete" ? [watchFilter.noPut] : [];
  return {
    ...toInterval(target),
    startRevision: options.startRevision ?? 0,
    // A quiet watch resumes from the last notice: what is compacted before it is not missed.
    progressNotify: true,
    filters,
    prevKv: options.previous ?? false,
    watchId: 0,
    // Else the server may send the history of a thousand revisions in one message.
    fragment: true,
  };
}

/** Go's names of the status codes that servers put in a cancel reason. */
const goStatusCodes = new Map<string, number>([
  ["InvalidArgument", grpcCode.invalidArgument],
  ["PermissionDenied", grpcCode.permissionDenied],
  ["Unauthenticated", grpcCode.unauthenticated],
  ["Unavailable", grpcCode.unavailable],
  ["FailedPrecondition", grpcCode.failedPrecondition],
  ["ResourceExhausted", grpcCode.resourceExhausted],
]);
