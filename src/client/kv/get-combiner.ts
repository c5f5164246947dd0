/**
 * Combines concurrent gets into read-only transactions, because a gRPC call costs the client far more CPU time than
 * the key that it reads. DESIGN.md explains the rules under "Combining gets".
 */

import type { RangeRequest, RangeResponse, TxnRequest } from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Timer } from "../clock.ts";
import { type CallProgress, traceCall } from "../diagnostics.ts";
import type { MetaStoreError } from "../errors.ts";
import { type CallOptions, type ResolvedOptions, sharedDeadline, timeoutMsOf } from "../options.ts";
import { abortedFailure, onAbort } from "../transport/abort.ts";
import { methods } from "../transport/methods.ts";
import type { Caller } from "../transport/unary-caller.ts";

/** Maximum number of gets in one transaction. It is the default of `--max-txn-ops`. */
const getsMax = 128;
/** A key with a longer value is read alone, so that other gets do not wait for its transfer. */
const valueBytesMax = 32 * 1024;
/** Maximum number of keys that the client remembers to read alone. */
const soloKeysMax = 1_000;
/** Time for which no gets are combined after a failed transaction or a new key to read alone, in milliseconds. */
const pauseMs = 1_000;
/** Part of the remaining timeout that a sent transaction may take before its gets are also sent alone. */
const timeoutShare = 1 / 3;

/** A get that waits to be sent, or waits for the response to its transaction. */
interface Get {
  readonly request: RangeRequest;
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  /** The get's message on the tracing channel, if the channel has subscribers. */
  readonly progress: CallProgress | undefined;
  readonly resolve: (response: RangeResponse) => void;
  readonly reject: (error: unknown) => void;
}

/** Sends the gets of one client, from all of its namespaces. */
export class GetCombiner {
  readonly #caller: Caller;
  readonly #options: ResolvedOptions;
  /** The gets of this event-loop iteration, grouped by consistency and timeout. None of them has been sent. */
  readonly #queues = new Map<string, Get[]>();
  /** The keys whose latest get was denied or had a large value. */
  readonly #soloKeys = new Set<ByteString>();
  #getsMax: number;
  #pendingCount = 0;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(caller: Caller, options: ResolvedOptions) {
    this.#caller = caller;
    this.#options = options;
    this.#getsMax = options.combineGets === false ? 1 : getsMax;
  }

  /**
   * Reads the current value of one key. The header of the response may be incomplete.
   *
   * @throws {@link MetaStoreError} if the read fails.
   */
  async get(request: RangeRequest, options: CallOptions): Promise<RangeResponse> {
    const isAlone =
      this.#pendingCount === 0 ||
      this.#getsMax === 1 ||
      this.#soloKeys.has(request.key) ||
      this.#options.clock.nowMs() < this.#pausedUntilMs;
    this.#pendingCount += 1;
    try {
      const response = await (isAlone
        ? this.#caller.callWithRetries(methods.range, request, options)
        : traceCall(methods.range.path, (progress) => this.#enqueue(request, options, progress)));
      if ((response.kvs[0]?.value.length ?? 0) > valueBytesMax) this.#addSoloKey(request.key);
      else this.#soloKeys.delete(request.key);
      return response;
    } catch (error) {
      const { etcdCode } = error as MetaStoreError;
      if (etcdCode === "permissionDenied" || etcdCode === "responseTooLarge") this.#addSoloKey(request.key);
      throw error;
    } finally {
      this.#pendingCount -= 1;
    }
  }

  /** Sends the queued gets now, instead of at the end of the event-loop iteration. */
  flush(): void {
    const queues = [...this.#queues.values()];
    this.#queues.clear();
    for (const queue of queues) {
      const gets: Get[] = [];
      for (const get of queue) {
        // The caller rejects an aborted get without sending it.
        if (get.signal?.aborted) void this.#sendAlone(get, get.timeoutMs);
        else gets.push(get);
      }
      while (gets.length > 0) {
        const batch = gets.splice(0, this.#getsMax);
        if (batch.length > 1) void this.#sendCombined(batch);
        else void this.#sendAlone(batch[0]!, batch[0]!.timeoutMs);
      }
    }
  }

  #enqueue(request: RangeRequest, options: CallOptions, progress?: CallProgress): Promise<RangeResponse> {
    if (this.#queues.size === 0) setImmediate(() => this.flush());
    const timeoutMs = timeoutMsOf(options, this.#options);
    const group = `${request.serializable} ${timeoutMs}`;
    const queue = this.#queues.get(group) ?? [];
    if (queue.length === 0) this.#queues.set(group, queue);
    return new Promise((resolve, reject) => {
      queue.push({ request, signal: options.signal, timeoutMs, progress, resolve, reject });
    });
  }

  #sendAlone({ request, signal, progress, resolve, reject }: Get, timeoutMs: number): Promise<void> {
    const options = { timeoutMs, ...(signal && { signal }), ...(progress && { progress }) };
    return this.#caller.callWithRetries(methods.range, request, options).then(resolve, reject);
  }

  /** Sends gets that have the same consistency and timeout in one transaction, and settles each of them. */
  async #sendCombined(gets: readonly Get[]): Promise<void> {
    const { request, timeoutMs } = gets[0]!;
    const timeLeft = sharedDeadline({ timeoutMs }, this.#options);
    const progress: CallProgress = { endpoint: "", attempts: 0, combinedCount: gets.length };
    const controller = new AbortController();
    const stopListening = rejectOnAbort(gets, progress, controller);
    let timer: Timer | undefined;
    let isSlow = false;
    // The transaction keeps running, because a server that is slow for every call may respond to it first.
    const hedge = (): void => {
      isSlow = true;
      this.#pause();
      const singles = gets.map((get) => this.#sendAlone(get, timeLeft().timeoutMs));
      void Promise.all(singles).then(() => controller.abort());
    };
    // Large values may delay the response. Time spent on connecting would delay single calls just as much.
    const onSend = (): void => {
      timer ??= this.#options.clock.after(timeLeft().timeoutMs * timeoutShare, hedge, { isUnref: true });
    };
    const txn: TxnRequest = {
      compare: [],
      success: gets.map((get) => ({ case: "range", request: get.request })),
      failure: [],
    };
    // A learner serves serializable ranges but no transactions, so a retry might never succeed.
    const isTriedOnce = request.serializable;
    try {
      const options = { timeoutMs, progress, isTriedOnce, onSend, signal: controller.signal };
      const { responses } = await this.#caller.callWithRetries(methods.txn, txn, options, true);
      for (const [index, get] of gets.entries()) {
        const result = responses[index];
        if (result?.case !== "range") {
          void this.#sendAlone(get, timeLeft().timeoutMs);
          continue;
        }
        if (get.progress) Object.assign(get.progress, progress);
        get.resolve(result.response);
      }
    } catch (error) {
      if (isSlow) return;
      const { code, etcdCode } = error as MetaStoreError;
      const isCancelled = code === "CANCELLED";
      if (etcdCode === "tooManyOps") this.#getsMax = Math.min(this.#getsMax, Math.ceil(gets.length / 2));
      else if (!isCancelled) this.#pause();
      // Single calls would have been retried in the same way, and would have failed with the same error.
      const isOutage = !isTriedOnce && (code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED");
      const leftMs = timeLeft().timeoutMs;
      for (const get of gets) {
        if (get.signal?.aborted) continue;
        if (isOutage || isCancelled || leftMs < 1) {
          if (get.progress) Object.assign(get.progress, progress);
          get.reject(error);
        } else void this.#sendAlone(get, leftMs);
      }
    } finally {
      timer?.cancel();
      stopListening();
    }
  }

  /** Remembers a key to read alone. It also pauses combining, because more such keys may follow. */
  #addSoloKey(key: ByteString): void {
    if (this.#soloKeys.has(key)) return;
    if (this.#soloKeys.size === soloKeysMax) this.#soloKeys.clear();
    this.#soloKeys.add(key);
    this.#pause();
  }

  #pause(): void {
    this.#pausedUntilMs = this.#options.clock.nowMs() + pauseMs;
  }
}

/**
 * Rejects each get of a transaction as soon as its own signal is aborted. Aborts `transaction` when all gets
 * have been aborted. Returns a function that removes the listeners.
 */
function rejectOnAbort(
  gets: readonly Get[],
  progress: CallProgress,
  transaction: AbortController,
): () => void {
  const abortable = gets.filter(({ signal }) => signal !== undefined);
  let waitingCount = gets.length;
  const stops = abortable.map((get) =>
    onAbort(get.signal, () => {
      if (get.progress) Object.assign(get.progress, progress);
      get.reject(abortedFailure(true).toError(progress.endpoint, false, get.signal!.reason));
      waitingCount -= 1;
      if (waitingCount === 0) transaction.abort();
    }),
  );
  return () => {
    for (const stop of stops) stop();
  };
}
