/**
 * The core of the server's HTTP/2 implementation. The gRPC server creates one `Http2Connection` for each HTTP/2
 * client socket, and the other files of this folder implement parts of the protocol for it.
 */

import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import type { Clock } from "../../../../lib/clock.ts";
import { type ConnectionBoundary, guardConnection } from "../../../../lib/exceptions/connection-boundary.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import type { Config } from "../../../config/index.ts";
import { type ClientAccount, type ConnectionProtocol, costBytes } from "../../memory/client-account.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { RepeatedField } from "../hpack/hpack-encoder.ts";
import { HpackError } from "../hpack/hpack-error.ts";
import { type ControlFrameHost, ControlFrames } from "./control-frames.ts";
import { ConnectionShare, type FairScheduler } from "./fair-scheduler.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import {
  ConnectionError,
  failConnection,
  frameFlag,
  frameType,
  type Http2ErrorCode,
  http2Error,
  paddingOf,
  setting,
} from "./frames.ts";
import { HeaderFrames, type StreamFactory } from "./header-frames.ts";
import { PeerLiveness } from "./liveness.ts";
import { ReceiveWindow } from "./receive-window.ts";
import { Sender } from "./sender.ts";
import { Shutdown, type ShutdownHost } from "./shutdown.ts";
import type { Http2Stream, StreamHost } from "./stream.ts";
import { StreamTable } from "./stream-table.ts";
import { WriteBuffer } from "./write-buffer.ts";

/** Receive window of a stream. A request of typical size fits, so it needs no extra round trip. */
const STREAM_WINDOW_BYTES = 262_144;
/** Size of the HTTP/2 flow-control window for data received on a connection, in bytes. */
const CONNECTION_WINDOW_BYTES = 4_194_304;

export interface ConnectionOptions {
  readonly headerBytesMax: number;
  readonly config: Config;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * An HTTP/2 DATA frame below this size that does not complete its gRPC message counts as tiny. A connection that sends
 * too many tiny frames in a row is closed, because they waste CPU time (compare CVE-2019-9511).
 */
const TINY_FRAME_BYTES_MAX = 64;

/** The callbacks and shared services that the gRPC server provides to each HTTP/2 connection. */
export interface ConnectionHooks extends StreamFactory {
  /** The response header with the ID of the member's timeline, if there is one. */
  readonly timelineField: RepeatedField | undefined;
  /**
   * Limits the time that each connection spends on incoming frames per event-loop iteration, so that no
   * client starves the others.
   */
  readonly scheduler: FairScheduler;
  /**
   * Schedules writing the connection's buffered HTTP/2 frames to its socket at the end of this event-loop
   * iteration.
   */
  requestFlush(connection: Http2Connection): void;
  /**
   * Schedules writing the connection's buffered HTTP/2 frames after a short delay, so that a PING
   * acknowledgement can share a socket write with later frames.
   */
  requestLateFlush(connection: Http2Connection): void;
  onClosed(connection: Http2Connection): void;
}

/**
 * The server side of one HTTP/2 connection (RFC 9113).
 *
 * This class reads the socket, dispatches frames, handles DATA and its flow control, applies backpressure and
 * flushes the output. It delegates to `HeaderFrames`, `ControlFrames`, `StreamTable`, `Sender` and `Shutdown`.
 */
export class Http2Connection
  implements StreamHost, FrameSink, ControlFrameHost, ShutdownHost, ConnectionProtocol
{
  readonly sender: Sender;
  readonly boundary: ConnectionBoundary;
  readonly account: ClientAccount;
  plainRequests = 0;
  abandonedCalls = 0;
  readonly peer: string;
  /** Identifies the connection within its server. */
  readonly number: number;

  readonly #socket: Duplex;
  readonly #options: ConnectionOptions;
  readonly #hooks: ConnectionHooks;
  readonly #output: WriteBuffer;
  readonly #reader: FrameReader;
  readonly #liveness: PeerLiveness;
  readonly share: ConnectionShare;
  readonly #streams: StreamTable;
  readonly #shutdown: Shutdown;
  readonly #headerFrames: HeaderFrames;
  readonly #controlFrames: ControlFrames;
  /**
   * HTTP/2 streams whose response was completed while the client was still sending the request. They are
   * reset at the next socket write.
   */
  readonly #respondedEarly: Http2Stream[] = [];
  readonly #window = new ReceiveWindow(CONNECTION_WINDOW_BYTES);
  #hasSettings = false;
  #isFlushRequested = false;
  #isLateFlushRequested = false;
  #isBudgetAwaited = false;
  #hasResponse = false;
  /**
   * True while the server has stopped reading from the socket, to let the client read the pending output
   * first.
   */
  #isWaitingForDrain = false;
  /** True while this connection has paused its parsing of HTTP/2 frames to give other connections a turn. */
  #isResumeScheduled = false;
  #workFramesAtFlush = 0;
  #tinyFrames = 0;

  constructor(
    number: number,
    socket: Duplex,
    peer: string,
    options: ConnectionOptions,
    hooks: ConnectionHooks,
  ) {
    this.number = number;
    this.#socket = socket;
    this.boundary = guardConnection(socket, options.log);
    this.peer = peer;
    this.#options = options;
    this.#hooks = hooks;
    this.account = options.memory.accountOf(socket, peer.replace(/:\d+$/, ""));
    this.#output = new WriteBuffer(socket, this.account, () => this.#onDrain());
    this.sender = new Sender(this.#output, () => this.requestFlush(), hooks.timelineField);
    this.#reader = new FrameReader(this);
    this.share = new ConnectionShare(hooks.scheduler);
    this.#streams = new StreamTable(this.sender, this.account, () => this.#shutdown.endIfIdle());
    this.#shutdown = new Shutdown(this, socket, this.#streams, options.clock);
    this.#headerFrames = new HeaderFrames(this, this.#streams, this.#shutdown, hooks, options);
    this.#controlFrames = new ControlFrames(this, {
      streams: this.#streams,
      shutdown: this.#shutdown,
      output: this.#output,
      share: this.share,
      clock: options.clock,
      // With TLS, etcd serves gRPC through Go's HTTP server, which accepts pings at any interval.
      pingIntervalMsMin: this.isTls ? undefined : options.config.keepalive.minTimeMs,
    });
    this.#liveness = new PeerLiveness(options.clock, options.config.keepalive.timeoutMs, () =>
      this.destroy(),
    );
    this.sender.settings(
      [
        setting.maxConcurrentStreams,
        options.config.concurrentStreamsMax,
        setting.initialWindowSize,
        STREAM_WINDOW_BYTES,
        setting.maxHeaderListSize,
        options.headerBytesMax,
      ],
      CONNECTION_WINDOW_BYTES,
    );
    socket.on("data", (chunk: Buffer) => this.#onSocketData(chunk));
    socket.on("drain", () => this.#onDrain());
    socket.on("end", () => this.destroy());
    socket.on("close", () => {
      this.#shutdown.stopServing();
      hooks.onClosed(this);
    });
    socket.on("error", (error) => options.log.debug("connection error", { error }));
    this.account.serve(socket, this);
    this.account.addFixed(costBytes.http2);
  }

  get isTls(): boolean {
    return this.#socket instanceof TLSSocket;
  }

  get commonName(): string | undefined {
    return verifiedCommonName(this.#socket);
  }

  get inputBytes(): number {
    return this.#reader.bufferedBytes + this.#headerFrames.bufferedBytes;
  }

  get hasQueuedOutput(): boolean {
    return this.sender.queuedBytes > 0;
  }

  /**
   * Whether the client has left so many response bytes unread that the server should stop reading its requests. While
   * the server is at its overall memory limit for unread responses, even a small backlog is enough.
   */
  get hasBackpressure(): boolean {
    if (this.account.unreadBytes === 0) return false;
    return this.account.pools.responses.isOverdrawn || this.sender.queuedBytes > limits.http2QueuedBytesMax;
  }

  /** Whether the connection has no open streams and nothing left to write. */
  get isIdle(): boolean {
    return this.#streams.size === 0 && this.#output.waitingBytes === 0;
  }

  /** Whether the server has sent an HTTP/2 GOAWAY frame to begin a graceful shutdown of this connection. */
  get isGoingAway(): boolean {
    return this.#shutdown.isGoingAway;
  }

  /**
   * Whether a response was completed on this HTTP/2 connection since its last socket write. The server writes to such
   * connections first.
   */
  get hasResponse(): boolean {
    return this.#hasResponse;
  }

  waitUntilWritable(stream: Http2Stream): void {
    this.#streams.blocked.add(stream);
    this.#awaitBudget();
  }

  /** Schedules writing the buffered HTTP/2 frames to the socket at the end of this event-loop iteration. */
  requestFlush(): void {
    if (this.#isFlushRequested || this.#shutdown.isClosed) return;
    this.#isFlushRequested = true;
    this.#hooks.requestFlush(this);
  }

  /**
   * Schedules writing the buffered frames to the socket after a short delay, so that a PING acknowledgement
   * can share a write with later frames.
   */
  requestLateFlush(): void {
    if (this.#isLateFlushRequested || this.#shutdown.isClosed) return;
    this.#isLateFlushRequested = true;
    this.#hooks.requestLateFlush(this);
  }

  /**
   * Writes delayed PING acknowledgements to the socket, unless they have already been written together with
   * other frames.
   */
  flushLate(): void {
    this.#isLateFlushRequested = false;
    if (!this.#isFlushRequested && this.#output.hasUnflushed) this.flush();
  }

  /** Writes the frames that have accumulated since the last flush to the socket. */
  flush(): void {
    this.#isFlushRequested = false;
    this.#hasResponse = false;
    if (this.#socket.destroyed || this.#shutdown.isClosed) return;
    this.sender.writeQueued();
    if (this.#streams.blocked.size > 0) this.#resumeBlockedStreams();
    // Streams whose response ended early are not reset while the frame reader is paused, because its
    // unprocessed input may contain the ends of their requests.
    if (!this.#reader.isPaused) this.#resetRespondedEarly();
    this.#output.flush();
    if (this.sender.workFrames !== this.#workFramesAtFlush) {
      this.#workFramesAtFlush = this.sender.workFrames;
      this.account.recordProgress(this.#options.clock.nowMs());
    }
    // No DATA is written to a congested socket, so a backlog this large means that the client provokes
    // control frames and does not read them.
    if (this.#socket.writableLength > limits.http2ControlBytesMax && !this.#shutdown.isClosed) {
      this.#isWaitingForDrain = true;
      this.#socket.pause();
    }
  }

  /** Starts a graceful shutdown of the connection by sending GOAWAY. */
  goAway(): void {
    this.#shutdown.goAway();
  }

  /**
   * During shutdown, cancels the calls whose response is incomplete. Returns true if the socket must stay
   * open so that the client can read the remaining responses.
   */
  cancelUnfinishedCalls(): boolean {
    return this.#shutdown.cancelUnfinishedCalls();
  }

  onStopServing(): void {
    this.#reader.stop();
    this.#headerFrames.discard();
    this.#liveness.stop();
    this.#output.discard();
  }

  destroy(): void {
    this.#socket.destroy();
    this.#shutdown.stopServing();
  }

  /** Closes the connection with ENHANCE_YOUR_CALM to reclaim the memory that it holds. */
  closeForMemory(): void {
    this.#shutdown.closeWithError(http2Error.enhanceYourCalm, "memory");
  }

  /**
   * Called periodically. Pings a silent client, and closes the connection if the client has stopped reading.
   */
  sweep(): void {
    if (this.#shutdown.isClosed) return;
    // While reading is paused, the acknowledgement of a PING would not be seen.
    if (!this.#isWaitingForDrain && this.#liveness.needsPing()) this.sender.ping(Buffer.alloc(8));
    const isWaiting = this.sender.queuedBytes > 0 || this.#socket.writableLength > 0;
    if (!this.#liveness.isStalled(isWaiting, this.sender.workFrames)) return;
    this.#options.log.debug("closed a client connection that stopped reading its responses", {
      peer: this.peer,
    });
    this.#shutdown.closeWithError(http2Error.enhanceYourCalm, "stalled");
  }

  consumed(stream: Http2Stream, bytes: number): void {
    if (bytes === 0 || this.#shutdown.isClosed) return;
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
    const { receiveWindow } = stream;
    if (receiveWindow === undefined || stream.isRemoteClosed) return;
    if (stream.isSendClosed && !stream.isDiscardingUpload) return;
    const streamCredit = receiveWindow.consume(bytes);
    if (streamCredit > 0) this.sender.windowUpdate(stream.id, streamCredit);
  }

  abort(stream: Http2Stream, code: Http2ErrorCode): void {
    if (this.#shutdown.isClosed || this.#streams.get(stream.id) === undefined) return;
    this.#streams.reset(stream, code);
  }

  /** Called when the server has finished its response on an HTTP/2 stream by writing the END_STREAM flag. */
  sendEnded(stream: Http2Stream): void {
    this.#hasResponse = true;
    if (stream.isRemoteClosed) this.#streams.close(stream, "ended");
    else if (!stream.isDiscardingUpload) this.#respondedEarly.push(stream);
  }

  onFrame(type: number, flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (!this.#hasSettings) {
      if (type !== frameType.settings || (flags & frameFlag.ack) !== 0)
        failConnection(http2Error.protocolError, "first HTTP/2 frame must be SETTINGS without the ACK flag");
      this.#hasSettings = true;
    }
    this.#headerFrames.assertNotInterrupted(type, streamId);
    switch (type) {
      case frameType.data:
        this.#onData(flags, streamId, source, start, end);
        return;
      case frameType.headers:
        this.#headerFrames.onHeaders(flags, streamId, source, start, end);
        return;
      case frameType.priority:
        this.#controlFrames.onPriority(streamId, source, start, end);
        return;
      case frameType.rstStream:
        this.#controlFrames.onRstStream(streamId, end - start);
        return;
      case frameType.settings:
        this.#controlFrames.onSettings(flags, streamId, source, start, end);
        return;
      case frameType.pushPromise:
        failConnection(http2Error.protocolError, "PUSH_PROMISE from a client");
        return;
      case frameType.ping:
        this.#controlFrames.onPing(flags, streamId, source, start, end);
        return;
      case frameType.goaway:
        this.#controlFrames.onGoaway(streamId, end - start);
        return;
      case frameType.windowUpdate:
        this.#controlFrames.onWindowUpdate(streamId, source, start, end);
        return;
      case frameType.continuation:
        this.#headerFrames.onContinuation(flags, source, start, end);
        return;
      default:
      // Frames of unknown types are ignored (RFC 9113 section 4.1).
    }
  }

  mustPause(frameBytes: number): boolean {
    return this.share.isSpent(frameBytes);
  }

  #onSocketData(chunk: Buffer): void {
    // Node 26 ignores `pause()` on a destroyed socket, and still delivers the data that it has buffered.
    if (this.#socket.destroyed || this.#shutdown.discardsInput(chunk.length)) return;
    this.#liveness.recordRead();
    this.share.begin();
    this.#readFrames(chunk);
  }

  /**
   * Processes the HTTP/2 frames in newly received socket data. If `chunk` is undefined, continues with the
   * data that was left over when reading was paused.
   */
  #readFrames(chunk: Buffer | undefined): void {
    try {
      if (chunk === undefined) this.#reader.resume();
      else this.#reader.push(chunk);
    } catch (error) {
      if (error instanceof ConnectionError) this.#onConnectionError(error.code, error.message);
      else if (error instanceof HpackError)
        this.#onConnectionError(http2Error.compressionError, error.message);
      else throw error;
    }
    this.account.measureInput();
    if (!this.#reader.isPaused || this.#shutdown.isClosed) return;
    this.#socket.pause();
    this.#scheduleResume();
  }

  #scheduleResume(): void {
    if (this.#isResumeScheduled) return;
    this.#isResumeScheduled = true;
    this.#hooks.scheduler.pause(() => this.boundary.run(this.#resumeReading));
  }

  readonly #resumeReading = (): void => {
    this.#isResumeScheduled = false;
    // A destroyed socket may not have emitted "close" yet, but there is no client left to respond to.
    if (this.#isWaitingForDrain || this.#socket.destroyed) return;
    this.#readFrames(undefined);
    if (this.#reader.isPaused) return;
    this.#socket.resume();
    if (this.#respondedEarly.length > 0) this.requestFlush();
  };

  /** Called when the socket's write queue has drained, or when a delayed write has completed. */
  #onDrain(): void {
    this.sender.writeQueued();
    if (this.#streams.blocked.size > 0) this.requestFlush();
    if (!this.#isWaitingForDrain || this.#socket.writableLength > 0) return;
    this.#isWaitingForDrain = false;
    this.#scheduleResume();
  }

  #onData(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) failConnection(http2Error.protocolError, "DATA on stream 0");
    const frameBytes = end - start;
    const padding = paddingOf(flags, source, start, end);
    if (!this.#window.receive(frameBytes))
      failConnection(http2Error.flowControlError, "DATA exceeds the connection's flow-control window");
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRemoteClosed) {
      this.#returnCredit(frameBytes);
      this.#streams.onFrameOfClosed(streamId, stream);
      return;
    }
    const isEnd = (flags & frameFlag.endStream) !== 0;
    if (!isEnd) stream.receiveWindow ??= new ReceiveWindow(STREAM_WINDOW_BYTES);
    if (
      stream.receiveWindow === undefined
        ? frameBytes > STREAM_WINDOW_BYTES
        : !stream.receiveWindow.receive(frameBytes)
    ) {
      this.#returnCredit(frameBytes);
      this.#streams.reset(stream, http2Error.flowControlError);
      return;
    }
    const dataStart = padding >= 0 ? start + 1 : start;
    const dataEnd = padding >= 0 ? end - padding : end;
    stream.receivedBytes += dataEnd - dataStart;
    if (isEnd) stream.isRemoteClosed = true;
    if (stream.hasWrongLength(isEnd)) {
      this.#returnCredit(frameBytes);
      this.#streams.reset(stream, http2Error.protocolError);
      return;
    }
    if (frameBytes > 0) stream.onData(source, dataStart, dataEnd, frameBytes);
    if (isEnd) this.#streams.onRemoteEnd(stream);
    else if (frameBytes > 0) this.#countTinyFrame(frameBytes < TINY_FRAME_BYTES_MAX && stream.isInMessage);
  }

  /**
   * Closes the connection after too many consecutive tiny DATA frames. Such frames are costly to process:
   * hundreds of clients that send them could keep the member busy for minutes after disconnecting.
   */
  #countTinyFrame(isTiny: boolean): void {
    this.#tinyFrames = isTiny ? this.#tinyFrames + 1 : 0;
    if (this.#tinyFrames > limits.http2TinyFramesMax)
      failConnection(http2Error.enhanceYourCalm, "too many tiny DATA frames in a row");
  }

  #resumeBlockedStreams(): void {
    for (const stream of this.#streams.blocked) {
      if (this.hasBackpressure) {
        this.#awaitBudget();
        return;
      }
      this.#streams.blocked.delete(stream);
      stream.onWritable();
    }
  }

  /**
   * Arranges for this connection's paused streams to resume once memory is freed. Does nothing unless the server is at
   * its memory limit for responses that clients have not read.
   */
  #awaitBudget(): void {
    const { responses } = this.account.pools;
    if (this.#isBudgetAwaited || !responses.isOverdrawn) return;
    this.#isBudgetAwaited = true;
    const { blocked } = this.#streams;
    const call = {
      account: this.account,
      get isCancelled() {
        return blocked.size === 0;
      },
    };
    void responses.waitForCapacity(call).then(() => {
      this.#isBudgetAwaited = false;
      if (this.#streams.blocked.size > 0) this.requestFlush();
    });
  }

  /**
   * Sends RST_STREAM with NO_ERROR on streams whose response ended before the request, so that the client
   * stops sending (RFC 9113 section 8.1).
   */
  #resetRespondedEarly(): void {
    if (this.#respondedEarly.length === 0) return;
    for (const stream of this.#respondedEarly.splice(0)) {
      if (stream.isRemoteClosed) continue;
      this.sender.reset(undefined, stream.id, http2Error.noError);
      this.#streams.close(stream, "resetByUs");
    }
  }

  /**
   * Credits the bytes of a discarded HTTP/2 DATA frame back to the connection's flow-control window, so that
   * the client can keep sending.
   */
  #returnCredit(bytes: number): void {
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
  }

  #onConnectionError(code: Http2ErrorCode, text: string): void {
    this.#options.log.debug("HTTP/2 connection error", { peer: this.peer, error: text });
    this.#shutdown.closeWithError(code, "");
  }
}
