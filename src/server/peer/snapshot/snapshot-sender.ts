/** The sending side of a single snapshot transfer (POST /raft/snapshot). */

import type { ClientRequest, OutgoingHttpHeaders } from "node:http";
import { type Clock, type Timer, yieldToEventLoop } from "../../../lib/clock.ts";
import type { Message } from "../../raft/index.ts";
import type { StateSnapshot } from "../../state/index.ts";
import { createDigest } from "../../util/sha256.ts";
import { type Dialer, readErrorBody } from "../http/dialer.ts";
import { paths } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import { encodeSnapshotRecord, FRAME_HEADER_BYTES } from "../stream/frame.ts";

/** HTTP status with which the peer confirms that it has accepted the snapshot. */
const ACCEPTED_STATUS = 204;
/**
 * HTTP statuses that mean the peer could not store the snapshot (507 if its disk is full). An immediate retry
 * would probably fail too.
 */
const STORAGE_FAILURE_STATUSES: readonly (number | undefined)[] = [500, 507];

export interface SnapshotSenderOptions {
  readonly message: Message;
  readonly state: StateSnapshot;
  readonly urls: readonly string[];
  readonly dialer: Dialer;
  readonly headers: OutgoingHttpHeaders;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly onSent: (bytes: number) => void;
  /**
   * Called once with the outcome of the snapshot transfer, after the source of the snapshot data has been
   * closed. Never called synchronously from the constructor or `start()`.
   */
  readonly onEnd: (outcome: SnapshotOutcome) => void;
}

export interface SnapshotOutcome {
  readonly error: Error | undefined;
  readonly bytes: number;
  /** True if the peer responded that it could not store the snapshot. */
  readonly isPeerStorageFailure: boolean;
}

/** The peer could not be reached at a URL. No snapshot data was sent, so the next URL can be tried. */
class UnreachableError extends Error {}

/**
 * Streams one snapshot to one peer over a dedicated connection. The snapshot is read only as fast as the peer
 * receives it. Whether the transfer succeeds or fails, the snapshot is closed once and the outcome is
 * reported once.
 */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #chunks: Iterator<Buffer> | AsyncIterator<Buffer>;
  #request: ClientRequest | undefined;
  #failure: Error | undefined;
  #status: number | undefined;
  #hasContinue = false;
  #isDrained = true;
  #wake: () => void = () => {};
  #bytes = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    const { chunks } = options.state;
    this.#chunks = Symbol.iterator in chunks ? chunks[Symbol.iterator]() : chunks[Symbol.asyncIterator]();
  }

  get message(): Message {
    return this.#options.message;
  }

  start(): void {
    // Defer the transfer, so that the outcome is never reported before `sendSnapshot` returns.
    this.#options.clock.defer(() => {
      this.#run()
        .catch((error: unknown) => (error instanceof Error ? error : new Error(String(error))))
        .then((error) => this.#finish(error ?? undefined));
    });
  }

  abort(reason: string): void {
    this.#fail(new Error(reason));
  }

  async #run(): Promise<void> {
    let lastError: Error = new Error("cannot send the snapshot: no URL is known for the peer");
    for (const url of this.#options.urls) {
      try {
        await this.#connect(url);
        await this.#sendAll();
        return;
      } catch (error) {
        if (!(error instanceof UnreachableError) || this.#failure !== undefined) throw error;
        lastError = new Error(`${url}: ${error.message}`);
      }
    }
    throw lastError;
  }

  /** Sends the request headers, and resolves when the peer responds with "100 Continue". */
  async #connect(url: string): Promise<void> {
    this.#throwIfFailed();
    const { limits } = this.#options;
    let connectionError: Error | undefined;
    const request = this.#openRequest(url);
    this.#request = request;
    request.on("continue", () => {
      this.#hasContinue = true;
      this.#wake();
    });
    request.on("drain", () => {
      this.#isDrained = true;
      this.#wake();
    });
    request.on("response", (response) => {
      this.#status = response.statusCode;
      readErrorBody(response, (text) => {
        const status = response.statusCode ?? 0;
        if (status !== ACCEPTED_STATUS)
          this.#fail(new Error(`the peer responded with status ${status}: ${text}`));
        this.#wake();
      });
    });
    const onConnectionError = (error: Error): void => {
      connectionError ??= error;
      if (this.#hasContinue) this.#fail(connectionError);
      this.#wake();
    };
    request.on("error", onConnectionError);
    request.on("close", () => onConnectionError(new Error("the connection was closed")));
    request.flushHeaders();
    const isTimely = await this.#until(
      () => this.#hasContinue || connectionError !== undefined || this.#status !== undefined,
      limits.dialTimeoutMs,
    );
    this.#throwIfFailed();
    if (this.#hasContinue) return;
    if (this.#status !== undefined) {
      // The peer sent a final status instead of "100 Continue". Wait for the response body or the end of the
      // connection.
      await this.#until(() => connectionError !== undefined, limits.dialTimeoutMs);
      this.#throwIfFailed();
      throw new Error(`the peer responded with status ${this.#status} before the snapshot was sent`);
    }
    request.destroy();
    throw new UnreachableError(
      isTimely ? (connectionError?.message ?? "") : "timed out waiting for a response",
    );
  }

  /** Creates the HTTP request. Throws UnreachableError if the URL is invalid. */
  #openRequest(url: string): ClientRequest {
    const { dialer, headers } = this.#options;
    try {
      return dialer.request({
        url,
        method: "POST",
        path: paths.snapshot,
        headers: { ...headers, Expect: "100-continue", "Content-Type": "application/octet-stream" },
      });
    } catch (error) {
      throw new UnreachableError(error instanceof Error ? error.message : String(error));
    }
  }

  async #sendAll(): Promise<void> {
    const { limits, message } = this.#options;
    const digest = createDigest();
    const first = encodeSnapshotRecord({ kind: "message", message });
    digest.update(first.subarray(FRAME_HEADER_BYTES));
    await this.#write(first);
    let chunks = 0;
    let bytes = 0;
    for (;;) {
      const result = this.#chunks.next();
      const next = result instanceof Promise ? await result : result;
      this.#throwIfFailed();
      if (next.done === true) break;
      digest.update(next.value);
      chunks++;
      bytes += next.value.length;
      await this.#write(encodeSnapshotRecord({ kind: "chunk", chunk: next.value }));
      if (this.#status !== undefined) break;
    }
    if (this.#status === undefined) {
      await this.#write(
        encodeSnapshotRecord({ kind: "end", end: { chunks, bytes, sha256: digest.finish() } }),
      );
      this.#request?.end();
    }
    const isTimely = await this.#until(() => this.#status === ACCEPTED_STATUS, limits.snapshotResponseMs);
    this.#throwIfFailed();
    if (!isTimely) throw new Error("timed out waiting for the peer to confirm the snapshot");
  }

  /**
   * Writes a frame and resolves once the socket has accepted it. Stops early if the peer has sent its final
   * response.
   */
  async #write(frame: Buffer): Promise<void> {
    const { clock, limits, onSent } = this.#options;
    // Yield to the event loop after every chunk, so that requests are served during the transfer.
    await yieldToEventLoop(clock);
    this.#throwIfFailed();
    if (this.#status !== undefined) return;
    this.#isDrained = this.#request?.write(frame) ?? false;
    this.#bytes += frame.length;
    onSent(frame.length);
    const isTimely = await this.#until(
      () => this.#isDrained || this.#status !== undefined,
      limits.snapshotStallMs,
    );
    this.#throwIfFailed();
    if (!isTimely) throw new Error("timed out waiting for the peer to read snapshot data");
  }

  /**
   * Waits until the given condition holds, the snapshot transfer fails, or the timeout expires. Returns false
   * only on timeout.
   */
  async #until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    let hasTimedOut = false;
    const timer: Timer = this.#options.clock.after(timeoutMs, () => {
      hasTimedOut = true;
      this.#wake();
    });
    while (!isMet() && !hasTimedOut && this.#failure === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    timer.cancel();
    return !hasTimedOut;
  }

  #fail(error: Error): void {
    // Errors no longer matter once the peer has accepted the snapshot.
    if (this.#status === ACCEPTED_STATUS) return;
    this.#failure ??= error;
    this.#wake();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  #finish(error: Error | undefined): void {
    this.#request?.destroy();
    void this.#chunks.return?.();
    this.#options.state.close();
    const isPeerStorageFailure = STORAGE_FAILURE_STATUSES.includes(this.#status);
    this.#options.onEnd({ error, bytes: this.#bytes, isPeerStorageFailure });
  }
}
