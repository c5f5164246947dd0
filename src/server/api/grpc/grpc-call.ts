/**
 * Implements the part of the "gRPC over HTTP2" specification that all kinds of call share:
 * length-prefixed messages, request compression, deadlines, cancellation and the final status.
 */

import { promisify } from "node:util";
import { gunzip, inflate } from "node:zlib";
import type { Timer } from "../../../lib/clock.ts";
import { errorCode, type GrpcCode, grpcCode } from "../../../lib/errors.ts";
import { isException } from "../../../lib/exceptions/connection-boundary.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import { type ClientAccount, SMALL_REQUEST_BYTES } from "../memory/client-account.ts";
import type { Hold } from "../memory/memory-pool.ts";
import { type CallStatus, deadlineExceeded, toStatus } from "../transport/status.ts";
import type { CallContext, MethodHandler, TransportOptions } from "../transport/transport.ts";
import { oversized, tooManyRequests, trailersOf, trailersOnly, unexpectedEnd } from "./grpc-status.ts";
import { timeoutMsOf } from "./grpc-timeout.ts";
import type { RequestHead } from "./http2/request-head.ts";
import { grpcOkFields, MESSAGE_PREFIX_BYTES } from "./http2/sender.ts";
import { Http2Stream, type StreamHost } from "./http2/stream.ts";
import { MessageReader, type MessageSink } from "./message-reader.ts";

/**
 * Size from which a request message is decoded only while the connections have processing time left, in bytes.
 * Decoding a smaller message takes at most a fraction of a millisecond.
 */
const TIMED_MESSAGE_BYTES = 4_096;

const decompressors = { gzip: promisify(gunzip), deflate: promisify(inflate) } as const;

/**
 * Base class of unary and streaming gRPC calls. To save allocations, one object acts as the HTTP/2 stream, as
 * the context passed to the handler, and as the receiver of request messages.
 */
export abstract class GrpcCall extends Http2Stream implements CallContext, MessageSink {
  readonly path: string;
  timeoutMs: number | undefined;
  isCancelled = false;
  messageBytesMax: number;

  protected readonly options: TransportOptions;
  /** True once the call's final status has been sent or queued, or the stream has closed without one. */
  protected isFinished = false;
  readonly #head: RequestHead;
  readonly #method: MethodHandler;
  readonly #startedAtMs: number;
  #hasSentHeaders = false;
  #isEndedByHandler = false;
  #deadline: Timer | undefined;
  #deadlineMs = Number.POSITIVE_INFINITY;
  #cancelListeners: (() => void)[] | undefined;
  /** Null once the stream has closed. */
  #closeListeners: (() => void)[] | undefined | null;
  #reader: MessageReader | undefined;
  #isPausedByHandler = false;
  /** True while the call waits for its credentials to be verified, or for processing time. */
  #isWaitingToProceed = false;
  /** The pending check of the call's credentials. */
  #admission: Promise<unknown> | undefined;
  #isDecompressing = false;
  #isWaitingUntilWritable = false;
  #isHalfClosed = false;
  /** True if this gRPC call discards any further request data from the client. */
  #isDiscardingInput = false;
  /**
   * Size of this gRPC call's decompressed request, in bytes, while it counts toward the server's memory limit for
   * decompression.
   */
  #decompressedBytes = 0;
  /** The memory of the message reader's buffer. */
  #bufferHold: Hold | undefined;
  /** The memory of the request that is waiting for decompression or that the handler is using. */
  #requestHold: Hold | undefined;
  /** Number of unfinished pieces of work that refer to the call. */
  #workCount = 0;
  /**
   * Bytes of HTTP/2 DATA frames that arrived while this gRPC call had paused reading. The client gets
   * flow-control credit for them when reading resumes.
   */
  #withheldCreditBytes = 0;

  constructor(
    host: StreamHost,
    id: number,
    head: RequestHead,
    options: TransportOptions,
    method: MethodHandler,
  ) {
    super(host, id, head.declaredBytes);
    this.#method = method;
    this.messageBytesMax = options.messageBytesMax;
    this.#head = head;
    this.path = head.path;
    this.options = options;
    this.#startedAtMs = options.observer === undefined ? 0 : options.clock.nowMs();
  }

  get metadata(): ReadonlyMap<string, string> {
    return this.#head.metadata;
  }

  get peer(): string {
    return this.host.peer;
  }

  get commonName(): string | undefined {
    return this.host.commonName;
  }

  get isAbandoned(): boolean {
    return (
      this.isCancelled || (this.#deadline !== undefined && this.options.clock.nowMs() >= this.#deadlineMs)
    );
  }

  get account(): ClientAccount {
    return this.host.account;
  }

  holdUntil(work: Promise<unknown>): void {
    if (this.userCount === 0) return;
    this.beginWork();
    const end = (): void => this.endWork();
    work.then(end, end);
  }

  tryHoldRequest(bytes: number): boolean {
    if (bytes <= SMALL_REQUEST_BYTES) return true;
    if (this.userCount === 0) return false;
    this.#requestHold ??= this.account.openRunningRequest();
    return this.options.memory.requests.tryAdd(this.#requestHold, bytes);
  }

  /** Keeps the call and its request counted until `endWork`, even if the stream closes. */
  protected beginWork(): void {
    this.#workCount++;
    this.userCount++;
  }

  protected endWork(): void {
    this.#workCount--;
    this.#releaseRequestIfUnused();
    this.releaseUse();
  }

  onCancel(fn: () => void): void {
    if (this.isCancelled) fn();
    else if (this.#cancelListeners === undefined) this.#cancelListeners = [fn];
    else this.#cancelListeners.push(fn);
  }

  afterClose(fn: () => void): void {
    if (this.#closeListeners === null) fn();
    else this.#closeListeners = [...(this.#closeListeners ?? []), fn];
  }

  terminate(error: Error): void {
    this.endByTransport(toStatus(error, this.options.log));
  }

  override onOpen(): void {
    this.options.observer?.started(this.path, this.#head.metadata);
    const { timeout } = this.#head;
    if (timeout !== undefined) {
      const timeoutMs = timeoutMsOf(timeout);
      if (timeoutMs === "malformed") {
        this.endByTransport({ code: grpcCode.internal, text: `Invalid grpc-timeout value "${timeout}"` });
        return;
      }
      this.timeoutMs = timeoutMs;
      if (timeoutMs !== undefined) {
        const { clock } = this.options;
        this.#deadlineMs = clock.nowMs() + timeoutMs;
        this.#deadline = clock.after(timeoutMs, () => this.endByTransport(deadlineExceeded));
      }
    }
    this.#admit();
  }

  /** Starts the call if its method admits it. Until then, request data is only buffered. */
  #admit(): void {
    let admitted: MaybePromise<number | undefined>;
    try {
      admitted = this.#method.admit?.(this);
    } catch (error) {
      this.fail(error);
      return;
    }
    if (!(admitted instanceof Promise)) {
      this.#start(admitted);
      return;
    }
    this.#wait();
    this.#admission = admitted;
    this.holdUntil(admitted);
    admitted
      .finally(() => {
        this.#admission = undefined;
      })
      .then((messageBytesMax) => {
        if (!this.isFinished) this.#start(messageBytesMax);
        this.#proceed();
      })
      .catch((error: unknown) => this.fail(error));
  }

  #start(messageBytesMax: number | undefined): void {
    if (messageBytesMax !== undefined) this.messageBytesMax = Math.min(this.messageBytesMax, messageBytesMax);
    this.onStart();
  }

  #wait(): void {
    this.#isWaitingToProceed = true;
    this.#updatePause();
  }

  #proceed(): void {
    this.#isWaitingToProceed = false;
    this.#updatePause();
  }

  mayDeliver(bytes: number): boolean {
    if (bytes < TIMED_MESSAGE_BYTES || !this.host.share.scheduler.isSpent) return true;
    this.#wait();
    this.beginWork();
    this.host.share.scheduler.pause(() => {
      this.endWork();
      this.#proceed();
    });
    return false;
  }

  override get isInMessage(): boolean {
    return this.#reader?.isInMessage === true;
  }

  override onData(source: Buffer, start: number, end: number, frameBytes: number): void {
    if (this.isFinished || this.#isDiscardingInput) {
      this.host.consumed(this, frameBytes);
      return;
    }
    if (this.host.hasBackpressure && !this.#isWaitingUntilWritable) this.#waitUntilWritable();
    if (
      this.#reader === undefined &&
      isOneMessage(source, start, end, this.messageBytesMax) &&
      this.mayDeliver(end - start)
    ) {
      this.#returnCredit(frameBytes);
      this.onRequestMessage(source.subarray(start + MESSAGE_PREFIX_BYTES, end), false);
      return;
    }
    this.#reader ??= this.#createReader();
    if (this.#bufferHold !== undefined)
      this.options.memory.requests.recordArrival(this.#bufferHold, end - start);
    this.#reader.push(source, start, end);
    this.#returnCredit(frameBytes);
  }

  override onRemoteEnd(): void {
    this.#isHalfClosed = true;
    this.#deliverHalfClose();
  }

  override onClose(): void {
    this.#deadline?.cancel();
    this.#reader?.stop();
    if (this.#admission !== undefined) {
      // The check cannot be cancelled, so the call counts toward the connection's limit until the check ends.
      const onSettled = () => this.host.abandonedCalls--;
      this.host.abandonedCalls++;
      this.#admission.then(onSettled, onSettled);
    }
    if (!this.isFinished) {
      this.isFinished = true;
      this.#reportHandled(grpcCode.canceled);
    }
    // Return the flow-control credit that was withheld while the call was paused, because the connection's
    // window outlives the stream.
    if (this.#withheldCreditBytes > 0) this.#returnCredit(0);
    this.#cancel();
    const listeners = this.#closeListeners;
    this.#closeListeners = null;
    if (listeners) for (const listener of listeners) listener();
  }

  override onWritable(): void {
    this.#isWaitingUntilWritable = false;
    this.#updatePause();
  }

  onRequestMessage(message: Buffer, isCompressed: boolean): void {
    if (this.isFinished) return;
    // The handler of a unary call takes over the reader's memory, so that the request is not counted twice.
    if (this.hasOneRequest) this.stopReading();
    this.#releaseRequest();
    if (!this.tryHoldRequest(message.length)) this.rejectOverBudget();
    else if (isCompressed) void this.#decompress(ownCopyOf(message));
    else this.#deliverMessage(message);
  }

  rejectOversized(bytes: number): void {
    this.endByTransport(oversized(bytes, this.messageBytesMax));
  }

  /**
   * Fails the gRPC call because the memory for requests is used up. The handler has not seen the message, so the
   * client may retry.
   */
  rejectOverBudget(): void {
    this.stopReading();
    this.endByTransport(tooManyRequests);
  }

  tryResizeBuffer(bytes: number): boolean {
    const { requests } = this.options.memory;
    if (bytes <= SMALL_REQUEST_BYTES) {
      if (this.#bufferHold !== undefined) requests.release(this.#bufferHold);
      return true;
    }
    this.#bufferHold ??= requests.open(this.account, () => this.rejectOverBudget());
    return requests.tryGrowTo(this.#bufferHold, bytes);
  }

  /** Whether any data after the first request message is discarded. */
  protected get hasOneRequest(): boolean {
    return false;
  }

  /**
   * Starts the gRPC call once its request headers have arrived. It is not called if the `grpc-timeout` header
   * is malformed.
   */
  protected abstract onStart(): void;
  /** Passes one complete, decompressed request message to the handler. */
  protected abstract handleRequestMessage(message: Buffer): void;
  /** Called when the client has half-closed the stream and all of its messages have been delivered. */
  protected abstract onRequestEnd(): void;

  protected setPausedByHandler(isPaused: boolean): void {
    this.#isPausedByHandler = isPaused;
    this.#updatePause();
  }

  /** Stops reading this gRPC call's request messages. Any further data from the client on this call is discarded. */
  protected stopReading(): void {
    this.#isDiscardingInput = true;
    this.#reader?.stop();
  }

  /** Ends the call with the gRPC status that corresponds to `error`. An exception closes the connection instead. */
  fail(error: unknown): void {
    if (isException(error)) this.host.boundary.fail(error);
    this.finish(toStatus(error, this.options.log));
  }

  /**
   * Ends the gRPC call with the status that its handler produced. Does nothing if the call has already ended.
   */
  protected finish(status: CallStatus): void {
    if (this.isFinished) return;
    this.#isEndedByHandler = true;
    this.#sendStatus(status);
  }

  /** Sends the response headers unless they have already been sent. */
  protected sendHeaders(): void {
    if (this.#hasSentHeaders) return;
    this.#hasSentHeaders = true;
    this.host.sender.sendHeaders(this, grpcOkFields);
  }

  /** Ends a successful unary call by sending the headers, the response message and OK trailers. */
  protected respond(message: Buffer): void {
    if (this.isFinished) return;
    this.options.observer?.sent(this.path, message.length);
    this.isFinished = true;
    this.#isEndedByHandler = true;
    this.account.hasCompletedRequest = true;
    this.#reportHandled(grpcCode.ok);
    this.#deadline?.cancel();
    this.host.sender.sendUnaryResponse(this, message);
  }

  #deliverMessage(message: Buffer): void {
    this.options.observer?.received(this.path, message.length);
    const isTimed = message.length >= TIMED_MESSAGE_BYTES;
    if (isTimed) this.host.share.measure();
    try {
      this.handleRequestMessage(message);
    } catch (error) {
      this.fail(error);
    }
    if (isTimed) this.host.share.measure();
    this.#releaseRequestIfUnused();
  }

  /** Decompresses a message and delivers it. Reading is paused meanwhile, so messages stay in order. */
  async #decompress(message: Buffer): Promise<void> {
    const encoding = this.#head.encoding ?? "identity";
    if (encoding !== "gzip" && encoding !== "deflate") {
      this.#releaseRequest();
      this.endByTransport(
        encoding === "identity"
          ? { code: grpcCode.internal, text: "grpc: compressed flag set with identity or empty encoding" }
          : {
              code: grpcCode.unimplemented,
              text: `grpc: Decompressor is not installed for grpc-encoding "${encoding}"`,
            },
      );
      return;
    }
    this.#isDecompressing = true;
    this.beginWork();
    this.#updatePause();
    const { messageBytesMax } = this;
    // The decompressed size is not known in advance, so reserve the maximum.
    const { isSuspect } = this.account;
    const decompression = this.options.memory[isSuspect ? "suspectDecompression" : "decompression"];
    if (!(await decompression.acquire(messageBytesMax, this))) return this.endWork();
    let unusedBytes = messageBytesMax;
    try {
      if (this.isFinished) return;
      const decompressed = await decompressors[encoding](message, { maxOutputLength: messageBytesMax });
      const { scheduler } = this.host.share;
      while (scheduler.isSpent && !this.isFinished)
        await new Promise<void>((resolve) => scheduler.pause(resolve));
      if (this.isFinished) return;
      // A suspect's request moves to the pool of requests, from which it can be dropped while it waits for bcrypt.
      if (isSuspect && !this.tryHoldRequest(decompressed.length)) return this.rejectOverBudget();
      this.#decompressedBytes = isSuspect ? 0 : decompressed.length;
      unusedBytes -= this.#decompressedBytes;
      this.#deliverMessage(decompressed);
    } catch (error) {
      this.endByTransport(
        isOutputTooLarge(error)
          ? { code: grpcCode.resourceExhausted, text: decompressedTooLargeText(messageBytesMax) }
          : { code: grpcCode.internal, text: "grpc: failed to decompress the received message" },
      );
      return;
    } finally {
      decompression.release(unusedBytes);
      this.endWork();
    }
    this.#isDecompressing = false;
    this.#updatePause();
  }

  #releaseRequestIfUnused(): void {
    if (this.#workCount === 0) this.#releaseRequest();
  }

  #releaseRequest(): void {
    const { requests, decompression } = this.options.memory;
    if (this.#requestHold !== undefined) requests.release(this.#requestHold);
    this.#requestHold = undefined;
    if (this.#decompressedBytes === 0) return;
    decompression.release(this.#decompressedBytes);
    this.#decompressedBytes = 0;
  }

  /**
   * Stops processing this call's requests until the client has read enough of the responses on its
   * connection.
   */
  #waitUntilWritable(): void {
    this.#isWaitingUntilWritable = true;
    this.#updatePause();
    this.host.waitUntilWritable(this);
  }

  #createReader(): MessageReader {
    const reader = new MessageReader(this);
    reader.isPaused = this.#isPaused;
    return reader;
  }

  get #isPaused(): boolean {
    return (
      this.#isWaitingToProceed ||
      this.#isPausedByHandler ||
      this.#isDecompressing ||
      this.#isWaitingUntilWritable
    );
  }

  #updatePause(): void {
    if (this.#isPaused) {
      this.#reader ??= this.#createReader();
      this.#reader.isPaused = true;
      return;
    }
    this.#reader?.resume();
    if (this.#isPaused) return;
    this.#returnCredit(0);
    this.#deliverHalfClose();
  }

  /**
   * Gives the client HTTP/2 flow-control credit for a processed DATA frame. While the call is paused, the
   * credit is held back until the call resumes.
   */
  #returnCredit(frameBytes: number): void {
    this.#withheldCreditBytes += frameBytes;
    if (this.#isPaused && !this.isFinished) return;
    const bytes = this.#withheldCreditBytes;
    this.#withheldCreditBytes = 0;
    this.host.consumed(this, bytes);
  }

  #deliverHalfClose(): void {
    if (!this.#isHalfClosed || this.isFinished || this.#isPaused) return;
    if ((this.#reader?.waitingBytes ?? 0) > 0) {
      this.endByTransport(unexpectedEnd);
      return;
    }
    this.#isHalfClosed = false;
    try {
      this.onRequestEnd();
    } catch (error) {
      this.fail(error);
    }
  }

  /**
   * Ends the gRPC call with a status that the transport chose, rather than the call's handler. To the
   * handler, the call appears cancelled.
   */
  protected endByTransport(status: CallStatus): void {
    if (this.isFinished) return;
    this.#sendStatus(status);
    this.#cancel();
  }

  #sendStatus(status: CallStatus): void {
    this.isFinished = true;
    this.#reportHandled(status.code);
    this.#deadline?.cancel();
    const { sender } = this.host;
    if (!this.#hasSentHeaders) sender.endStream(this, trailersOnly(status));
    else sender.endStream(this, status.code === grpcCode.ok ? grpcOkFields : trailersOf(status));
    // Flow-control credit is returned after the status is sent, so that no WINDOW_UPDATE is sent for a stream
    // that is already closed.
    if (this.#withheldCreditBytes > 0) this.#returnCredit(0);
  }

  #cancel(): void {
    if (this.#isEndedByHandler || this.isCancelled) return;
    this.isCancelled = true;
    const listeners = this.#cancelListeners;
    this.#cancelListeners = undefined;
    if (listeners !== undefined) for (const listener of listeners) listener();
  }

  #reportHandled(code: GrpcCode): void {
    const { observer, clock } = this.options;
    observer?.handled(this.path, code, clock.nowMs() - this.#startedAtMs);
  }
}

/**
 * Returns whether an HTTP/2 DATA frame holds exactly one uncompressed gRPC message of at most
 * `messageBytesMax` bytes.
 */
function isOneMessage(source: Buffer, start: number, end: number, messageBytesMax: number): boolean {
  const length = end - start - MESSAGE_PREFIX_BYTES;
  return (
    length >= 0 &&
    length <= messageBytesMax &&
    source[start] === 0 &&
    source.readUInt32BE(start + 1) === length
  );
}

/** Copies a message that is only a small part of its buffer, so that it does not keep the rest in memory. */
function ownCopyOf(message: Buffer): Buffer {
  if (message.buffer.byteLength <= 2 * message.length) return message;
  const copy = Buffer.allocUnsafeSlow(message.length);
  message.copy(copy);
  return copy;
}

function isOutputTooLarge(error: unknown): boolean {
  return errorCode(error) === "ERR_BUFFER_TOO_LARGE";
}

function decompressedTooLargeText(bytesMax: number): string {
  return `grpc: message after decompression larger than max (${bytesMax})`;
}
