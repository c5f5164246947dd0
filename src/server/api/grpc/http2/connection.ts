import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { AssertionError } from "../../../../lib/assert.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { IntMap } from "../../../../lib/collections/int-map.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";
import { secretUint32 } from "../../../../lib/secure-random.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import { type StreamAccount, type StreamLimit, streamWeightOf } from "../../stream-limit.ts";
import { responseBudget } from "../../transport/response-budget.ts";
import { HpackDecoder } from "../hpack/hpack-decoder.ts";
import { HpackError } from "../hpack/hpack-error.ts";
import { partialMessageBudget } from "../message-reader.ts";
import { ClosedStreams, type StreamEnd } from "./closed-streams.ts";
import { ConnectionShare, type FairScheduler } from "./fair-scheduler.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import {
  ConnectionError,
  frameFlag,
  frameType,
  type Http2ErrorCode,
  http2Error,
  readUint31,
  setting,
} from "./frames.ts";
import { type BlockStart, HeaderBlock } from "./header-block.ts";
import { PeerLiveness } from "./liveness.ts";
import { PingPolicy } from "./ping-policy.ts";
import { ReceiveWindow } from "./receive-window.ts";
import { areTrailers, parseRequestHead, type RequestHead } from "./request-head.ts";
import { Sender } from "./sender.ts";
import { readSettings } from "./settings.ts";
import type { Http2Stream, StreamHost } from "./stream.ts";
import { WriteBuffer } from "./write-buffer.ts";

/** Receive window of a stream. A request of typical size fits, so it needs no extra round trip. */
const STREAM_WINDOW_BYTES = 262_144;
/** Receive window of a connection. */
const CONNECTION_WINDOW_BYTES = 4_194_304;
const HEADER_TABLE_BYTES = 4_096;
/** Maximum number of fields in one header block. */
const HEADER_PAIRS_MAX = 256;
/**
 * A header list that exceeds the size limit by this factor is treated as an HPACK bomb and closes the
 * connection. A few bytes can expand to gigabytes, and decoding them would delay all other clients.
 */
const HEADER_BOMB_FACTOR = 16;
/** Secret seed for hashing stream ids. Clients choose the ids and could otherwise force collisions. */
const STREAM_HASH_SECRET = secretUint32();
/** Maximum number of unsent bytes for which a PING acknowledgement is still delayed. */
const DELAYED_ACK_BYTES_MAX = 1_024;
/** Time that a client gets to read the GOAWAY of a connection error before the socket is destroyed. */
const LINGER_MS = 1_000;
/**
 * Maximum number of bytes that are read and discarded during that time in order to see the client close its
 * side.
 */
const LINGER_BYTES_MAX = 65_536;
/**
 * Number of consecutive checks without progress after which a client counts as not reading. A slow link needs
 * several seconds for the mebibyte that can be queued on the socket.
 */
const IDLE_CHECKS_MAX = 3;

export interface ConnectionOptions {
  readonly messageBytesMax: number;
  readonly headerBytesMax: number;
  readonly concurrentStreamsMax: number;
  readonly streamLimit?: StreamLimit | undefined;
  readonly keepalive: { readonly minTimeMs: number; readonly intervalMs: number; readonly timeoutMs: number };
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * A DATA frame below this size that leaves its message incomplete counts as tiny. It costs as much to process
 * as a full frame (CVE-2019-9511).
 */
const TINY_FRAME_BYTES_MAX = 64;

export interface ConnectionHooks {
  /** Divides each event-loop iteration among all connections. */
  readonly scheduler: FairScheduler;
  /**
   * Creates the stream for a request. Returns undefined if there are too many streams of its kind; the client
   * may retry.
   */
  createStream(host: StreamHost, id: number, head: RequestHead): Http2Stream | undefined;
  /** Schedules `connection.flush` for the end of this event-loop iteration. */
  requestFlush(connection: Connection): void;
  /**
   * Schedules `connection.flushLate` after a short delay, so that a PING acknowledgement can share a write
   * with other frames.
   */
  requestLateFlush(connection: Connection): void;
  onClosed(connection: Connection): void;
  /**
   * Adds `bytes` (negative to release) to the memory held by partially received messages. Returns false if
   * the server's budget is exceeded and this connection holds the most.
   */
  trackPartialBytes(connection: Connection, bytes: number): boolean;
}

/** The server side of one HTTP/2 connection (RFC 9113). */
export class Connection implements StreamHost, FrameSink {
  readonly sender: Sender;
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
  readonly #decoder: HpackDecoder;
  readonly #pings: PingPolicy;
  readonly #liveness: PeerLiveness;
  readonly #share: ConnectionShare;
  readonly #streams = new IntMap<Http2Stream>(STREAM_HASH_SECRET);
  readonly #account: StreamAccount | undefined;
  readonly #closed = new ClosedStreams();
  /** Streams that are paused until the client has read some of its responses. */
  readonly #blockedStreams = new Set<Http2Stream>();
  /** Streams whose response ended before their request did, since the last flush. */
  readonly #respondedEarly: Http2Stream[] = [];
  readonly #window = new ReceiveWindow(CONNECTION_WINDOW_BYTES);
  /** The header block that is waiting for END_HEADERS, if any. */
  #block: HeaderBlock | undefined;
  #lastStreamId = 0;
  #hasSettings = false;
  #isFlushRequested = false;
  #isLateFlushRequested = false;
  #isBudgetAwaited = false;
  #hasResponse = false;
  #isGoingAway = false;
  /** True after a graceful shutdown has written the last response and half-closed the socket. */
  #isLeaving = false;
  /** True if the client has sent anything since the graceful GOAWAY. */
  #hasHeardSince = false;
  /** True while reading is paused until the client has drained the socket. */
  #isWaitingForDrain = false;
  /** True while the frame reader waits to be resumed in a later event-loop iteration. */
  #isResumeScheduled = false;
  /** True once the connection has stopped serving. Further input is discarded. */
  #isClosed = false;
  #bytesAfterEnd = 0;
  #partialMessageBytes = 0;
  #tinyFrames = 0;
  #lastCheck = { unreadBytes: 0, takenBytes: 0, idleChecks: 0 };

  constructor(
    number: number,
    socket: Duplex,
    peer: string,
    options: ConnectionOptions,
    hooks: ConnectionHooks,
  ) {
    this.number = number;
    this.#socket = socket;
    this.peer = peer;
    this.#options = options;
    this.#hooks = hooks;
    this.#account = options.streamLimit?.open(peer.replace(/:\d+$/, ""), () => this.closeForMemory());
    this.#output = new WriteBuffer(socket);
    this.sender = new Sender(this.#output, () => this.#requestFlush());
    this.#reader = new FrameReader(this);
    this.#decoder = new HpackDecoder({
      tableBytesMax: HEADER_TABLE_BYTES,
      listBytesMax: options.headerBytesMax,
      fieldsMax: HEADER_PAIRS_MAX,
    });
    this.#share = new ConnectionShare(hooks.scheduler);
    this.#pings = new PingPolicy(options.keepalive.minTimeMs);
    this.#liveness = new PeerLiveness(options.clock, options.keepalive.timeoutMs, () => this.destroy());
    this.sender.settings(
      [
        ...[setting.maxConcurrentStreams, options.concurrentStreamsMax],
        ...[setting.initialWindowSize, STREAM_WINDOW_BYTES],
        ...[setting.maxHeaderListSize, options.headerBytesMax],
      ],
      CONNECTION_WINDOW_BYTES,
    );
    socket.on("data", (chunk: Buffer) => this.#onSocketData(chunk));
    socket.on("drain", () => this.#onDrain());
    socket.on("end", () => this.destroy());
    socket.on("close", () => {
      this.#stopServing();
      this.#output.countHeld();
      hooks.onClosed(this);
    });
    socket.on("error", (error) => options.log.debug("connection error", { error }));
  }

  get isTls(): boolean {
    return this.#socket instanceof TLSSocket;
  }

  get commonName(): string | undefined {
    return verifiedCommonName(this.#socket);
  }

  markAuthenticated(): void {
    this.#account?.markAuthenticated();
  }

  /**
   * Whether too many response bytes are unread. While the process-wide response budget is exhausted, any
   * unread byte is too many.
   */
  get hasBackpressure(): boolean {
    return this.#unreadBytes > (responseBudget.isFull ? 0 : limits.http2QueuedBytesMax);
  }

  get #unreadBytes(): number {
    return this.sender.queuedBytes + this.#output.heldBytes;
  }

  /** Whether the connection has no open streams and nothing left to write. */
  get isIdle(): boolean {
    return this.#streams.size === 0 && this.#output.waitingBytes === 0;
  }

  /** Whether a graceful GOAWAY has been sent. */
  get isGoingAway(): boolean {
    return this.#isGoingAway;
  }

  /** Whether the frames that wait to be flushed include the end of a response. */
  get hasResponse(): boolean {
    return this.#hasResponse;
  }

  waitUntilWritable(stream: Http2Stream): void {
    this.#blockedStreams.add(stream);
    this.#awaitBudget();
  }

  /** Writes PING acknowledgements that no other flush has written in the meantime. */
  flushLate(): void {
    this.#isLateFlushRequested = false;
    if (!this.#isFlushRequested && this.#output.hasUnflushed) this.flush();
  }

  /** Writes the frames that have accumulated since the last flush to the socket. */
  flush(): void {
    this.#isFlushRequested = false;
    this.#hasResponse = false;
    if (this.#socket.destroyed || this.#isClosed) return;
    this.sender.writeQueued();
    if (this.#blockedStreams.size > 0) this.#resumeBlockedStreams();
    // While the reader is paused, its unprocessed input may contain the ends of these requests.
    if (!this.#reader.isPaused) this.#resetRespondedEarly();
    this.#output.flush();
    // DATA stops at the congestion limit, so a backlog this large means that the client provokes other frames
    // and does not read them.
    if (this.#socket.writableLength > limits.http2ControlBytesMax && !this.#isClosed) {
      this.#isWaitingForDrain = true;
      this.#socket.pause();
    }
  }

  /**
   * Starts a graceful shutdown (RFC 9113 section 6.8). New streams are refused, and the connection closes
   * after its last stream.
   */
  goAway(): void {
    if (this.#isGoingAway || this.#isClosed) return;
    this.#isGoingAway = true;
    this.sender.goaway(this.#lastStreamId, http2Error.noError, "");
    this.#endWhenIdle();
  }

  /**
   * Cancels the calls of a connection that is shutting down, except those whose complete response is queued.
   *
   * Returns false if the socket can be closed now. A silent client still receives what the kernel has
   * buffered after the close. If the client sends anything, such as WINDOW_UPDATE, the kernel would reset the
   * connection and the rest would be lost.
   */
  cancelUnfinishedCalls(): boolean {
    for (const stream of this.#streams.values()) {
      if (stream.pendingEnd !== undefined) continue;
      this.sender.discardStream(stream);
      this.#forget(stream, "resetByUs");
    }
    return this.#streams.size > 0 || this.#socket.writableLength > 0 || this.#hasHeardSince;
  }

  destroy(): void {
    this.#socket.destroy();
    this.#stopServing();
  }

  /** Bytes buffered for partially received messages. */
  get partialMessageBytes(): number {
    return this.#partialMessageBytes;
  }

  /**
   * Samples the client's reading progress. Returns the number of unread bytes if the client is too slow, and
   * 0 otherwise.
   *
   * A client is too slow if it has read nothing during the last few checks or, if `isContended`, less than a
   * tenth of its backlog since the previous check.
   */
  checkSlowReader(isContended: boolean): number {
    const unreadBytes = this.#unreadBytes;
    const { drainedBytes } = this.#output;
    const before = this.#lastCheck;
    const readBytes = drainedBytes - before.takenBytes;
    const idleChecks = readBytes === 0 && before.unreadBytes > 0 ? before.idleChecks + 1 : 0;
    this.#lastCheck = { unreadBytes, takenBytes: drainedBytes, idleChecks };
    const isTooSlow = idleChecks >= IDLE_CHECKS_MAX || (isContended && 10 * readBytes < before.unreadBytes);
    return isTooSlow ? unreadBytes : 0;
  }

  /** Closes the connection with ENHANCE_YOUR_CALM to reclaim the memory that it holds. */
  closeForMemory(): void {
    this.#endWith(http2Error.enhanceYourCalm, "memory");
  }

  /**
   * Called periodically. Pings a silent client, and closes the connection if the client has stopped reading.
   */
  sweep(): void {
    if (this.#isClosed) return;
    // While reading is paused, the acknowledgement of a PING would not be seen.
    if (!this.#isWaitingForDrain && this.#liveness.needsPing()) this.sender.ping(Buffer.alloc(8));
    const isWaiting = this.sender.queuedBytes > 0 || this.#socket.writableLength > 0;
    if (!this.#liveness.isStalled(isWaiting, this.sender.workFrames)) return;
    this.#options.log.debug("closed a client connection that stopped reading its responses", {
      peer: this.peer,
    });
    this.#endWith(http2Error.enhanceYourCalm, "stalled");
  }

  consumed(stream: Http2Stream, bytes: number): void {
    if (bytes === 0 || this.#isClosed) return;
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
    const { receiveWindow } = stream;
    if (receiveWindow === undefined || stream.isRemoteClosed || stream.isSendClosed) return;
    const streamCredit = receiveWindow.consume(bytes);
    if (streamCredit > 0) this.sender.windowUpdate(stream.id, streamCredit);
  }

  abort(stream: Http2Stream, code: Http2ErrorCode): void {
    if (this.#isClosed || this.#streams.get(stream.id) === undefined) return;
    this.sender.reset(stream, stream.id, code);
    this.#forget(stream, "resetByUs");
  }

  trackPartialBytes(bytes: number): boolean {
    this.#partialMessageBytes += bytes;
    const isWithinServerBudget = this.#hooks.trackPartialBytes(this, bytes);
    const bytesMax = partialMessageBudget(this.#options.messageBytesMax, limits.http2PartialMessageBytesMax);
    return bytes <= 0 || (isWithinServerBudget && this.#partialMessageBytes <= bytesMax);
  }

  /** Called when the stream has written its END_STREAM. */
  sendEnded(stream: Http2Stream): void {
    this.#hasResponse = true;
    if (stream.isRemoteClosed) this.#forget(stream, "ended");
    else this.#respondedEarly.push(stream);
  }

  onFrame(type: number, flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (!this.#hasSettings) {
      if (type !== frameType.settings || (flags & frameFlag.ack) !== 0)
        fail(http2Error.protocolError, "first frame is not SETTINGS");
      this.#hasSettings = true;
    }
    if (this.#block !== undefined && (type !== frameType.continuation || streamId !== this.#block.streamId))
      fail(http2Error.protocolError, "expected a CONTINUATION frame for the open header block");
    switch (type) {
      case frameType.data:
        this.#onData(flags, streamId, source, start, end);
        return;
      case frameType.headers:
        this.#onHeaders(flags, streamId, source, start, end);
        return;
      case frameType.priority:
        this.#onPriority(streamId, source, start, end);
        return;
      case frameType.rstStream:
        this.#onReset(streamId, end - start);
        return;
      case frameType.settings:
        this.#onSettings(flags, streamId, source, start, end);
        return;
      case frameType.pushPromise:
        fail(http2Error.protocolError, "PUSH_PROMISE from a client");
        return;
      case frameType.ping:
        this.#onPing(flags, streamId, source, start, end);
        return;
      case frameType.goaway:
        if (streamId !== 0) fail(http2Error.protocolError, "GOAWAY with a nonzero stream id");
        if (end - start < 8) fail(http2Error.frameSizeError, "GOAWAY is shorter than 8 bytes");
        return;
      case frameType.windowUpdate:
        this.#onWindowUpdate(streamId, source, start, end);
        return;
      case frameType.continuation:
        this.#onContinuation(flags, source, start, end);
        return;
      default:
      // Frames of unknown types are ignored (RFC 9113 section 4.1).
    }
  }

  mustPause(frameBytes: number): boolean {
    return this.#share.isSpent(frameBytes);
  }

  #onSocketData(chunk: Buffer): void {
    this.#hasHeardSince = this.#isGoingAway;
    if (this.#isClosed) {
      // Read until the client closes. Closing with unread input would make the kernel reset the connection
      // and drop unsent data.
      if (this.#isLeaving) return;
      this.#bytesAfterEnd += chunk.length;
      if (this.#bytesAfterEnd > LINGER_BYTES_MAX) this.#socket.pause();
      return;
    }
    this.#liveness.recordRead();
    this.#share.begin();
    this.#readFrames(chunk);
  }

  /**
   * Processes the frames of a new chunk or, without a chunk, the input that was left when the reader paused.
   */
  #readFrames(chunk: Buffer | undefined): void {
    try {
      if (chunk === undefined) this.#reader.resume();
      else this.#reader.push(chunk);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (error instanceof ConnectionError) this.#onConnectionError(error.code, error.message);
      else if (error instanceof HpackError)
        this.#onConnectionError(http2Error.compressionError, error.message);
      else throw error;
    }
    if (!this.#reader.isPaused || this.#isClosed) return;
    this.#socket.pause();
    this.#scheduleResume();
  }

  #scheduleResume(): void {
    if (this.#isResumeScheduled) return;
    this.#isResumeScheduled = true;
    this.#hooks.scheduler.pause(this.#resumeReading);
  }

  readonly #resumeReading = (): void => {
    this.#isResumeScheduled = false;
    // A destroyed socket may not have emitted "close" yet, but there is no client left to respond to.
    if (this.#isWaitingForDrain || this.#socket.destroyed) return;
    this.#readFrames(undefined);
    if (this.#reader.isPaused) return;
    this.#socket.resume();
    if (this.#respondedEarly.length > 0) this.#requestFlush();
  };

  /** Called when the socket's write queue has drained. */
  #onDrain(): void {
    this.#output.countHeld();
    this.sender.writeQueued();
    if (this.#blockedStreams.size > 0) this.#requestFlush();
    if (!this.#isWaitingForDrain) return;
    this.#isWaitingForDrain = false;
    this.#scheduleResume();
  }

  #onData(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "DATA on stream 0");
    const frameBytes = end - start;
    const padding = paddingOf(flags, source, start, end);
    if (!this.#window.receive(frameBytes))
      fail(http2Error.flowControlError, "DATA exceeds the connection's flow-control window");
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRemoteClosed) {
      this.#returnCredit(frameBytes);
      this.#onFrameOfClosed(streamId, stream);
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
      this.#breakOff(stream, http2Error.flowControlError);
      return;
    }
    const dataStart = padding >= 0 ? start + 1 : start;
    const dataEnd = padding >= 0 ? end - padding : end;
    stream.receivedBytes += dataEnd - dataStart;
    if (isEnd) stream.isRemoteClosed = true;
    if (stream.declaredBytes >= 0 && isWrongLength(stream, isEnd)) {
      this.#returnCredit(frameBytes);
      this.#breakOff(stream, http2Error.protocolError);
      return;
    }
    if (frameBytes > 0) stream.onData(source, dataStart, dataEnd, frameBytes);
    if (isEnd) this.#endRemote(stream);
    else if (frameBytes > 0) this.#countTinyFrame(frameBytes < TINY_FRAME_BYTES_MAX && stream.isInMessage);
  }

  /**
   * Closes the connection after too many consecutive tiny DATA frames. The buffered input of hundreds of such
   * clients would keep the member busy, and hold memory, for minutes after they disconnect.
   */
  #countTinyFrame(isTiny: boolean): void {
    this.#tinyFrames = isTiny ? this.#tinyFrames + 1 : 0;
    if (this.#tinyFrames > limits.http2TinyFramesMax)
      fail(http2Error.enhanceYourCalm, "too many tiny DATA frames in a row");
  }

  #onHeaders(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "HEADERS on stream 0");
    const padding = paddingOf(flags, source, start, end);
    let from = padding >= 0 ? start + 1 : start;
    const to = padding >= 0 ? end - padding : end;
    let dependsOn = -1;
    if ((flags & frameFlag.priority) !== 0) {
      if (to - from < 5) fail(http2Error.frameSizeError, "HEADERS is too short for its priority fields");
      dependsOn = readUint31(source, from);
      from += 5;
    }
    const isEnd = (flags & frameFlag.endStream) !== 0;
    const isSelfDependent = dependsOn === streamId;
    if ((flags & frameFlag.endHeaders) !== 0) {
      this.#onBlock({ streamId, isEnd, isSelfDependent }, source, from, to);
      return;
    }
    this.#block = new HeaderBlock(streamId, isEnd, isSelfDependent);
    this.#block.append(source, from, to, this.#options.headerBytesMax);
  }

  #onContinuation(flags: number, source: Buffer, start: number, end: number): void {
    const block = this.#block;
    if (block === undefined) {
      fail(http2Error.protocolError, "CONTINUATION without HEADERS");
      return;
    }
    block.append(source, start, end, this.#options.headerBytesMax);
    if ((flags & frameFlag.endHeaders) === 0) return;
    this.#block = undefined;
    const bytes = block.bytes();
    this.#onBlock(block, bytes, 0, bytes.length);
  }

  #onBlock(block: BlockStart, source: Buffer, start: number, end: number): void {
    const { streamId } = block;
    // The block is decoded even if the stream is rejected, to keep the HPACK tables in sync (RFC 9113 section
    // 4.3).
    const list = this.#decoder.decode(source, start, end);
    if (list.sizeBytes > HEADER_BOMB_FACTOR * this.#options.headerBytesMax)
      fail(http2Error.enhanceYourCalm, `header list of ${list.sizeBytes} bytes is far above the limit`);
    const known = this.#streams.get(streamId);
    if (known !== undefined) {
      if (known.isRemoteClosed) this.#onFrameOfClosed(streamId, known);
      else if (!block.isEnd || block.isSelfDependent || list.isTooLarge || !areTrailers(list.fields))
        this.#breakOff(known, http2Error.protocolError);
      else this.#onTrailers(known);
      return;
    }
    if (streamId <= this.#lastStreamId) {
      // Trailers may belong to a stream that got an early response so long ago that it is no longer
      // remembered.
      if (this.#closed.find(streamId) === undefined && !(block.isEnd && areTrailers(list.fields)))
        fail(http2Error.protocolError, `HEADERS on stream ${streamId}, which was skipped or closed long ago`);
      this.#onFrameOfClosed(streamId, undefined);
      return;
    }
    if (streamId % 2 === 0) fail(http2Error.protocolError, "client opened a stream with an even id");
    this.#lastStreamId = streamId;
    const rejection = this.#refusalOf(block, list.isTooLarge);
    if (rejection !== undefined) {
      this.#refuseStream(streamId, rejection);
      return;
    }
    list.parsed ??= parseRequestHead(list.fields) ?? null;
    const head = list.parsed as RequestHead | null;
    if (head === null || (block.isEnd && head.declaredBytes > 0)) {
      this.#refuseStream(streamId, http2Error.protocolError);
      return;
    }
    this.#open(streamId, head, block.isEnd, streamWeightOf(list.sizeBytes));
  }

  /**
   * Returns the error code with which a new stream must be rejected regardless of its header fields, if any.
   */
  #refusalOf(block: BlockStart, isTooLarge: boolean): Http2ErrorCode | undefined {
    if (this.#isGoingAway) return http2Error.refusedStream;
    if (block.isSelfDependent) return http2Error.protocolError;
    if (isTooLarge) return http2Error.enhanceYourCalm;
    // Reset calls count until their handlers finish, so a client gains no concurrency by resetting them
    // (CVE-2023-44487).
    if (this.#streams.size + this.abandonedCalls >= this.#options.concurrentStreamsMax)
      return http2Error.refusedStream;
    return undefined;
  }

  #open(streamId: number, head: RequestHead, isEnd: boolean, weight: number): void {
    const stream = this.#hooks.createStream(this, streamId, head);
    if (stream === undefined || this.#account?.acquire(weight) === false) {
      this.#refuseStream(streamId, http2Error.refusedStream);
      return;
    }
    stream.weight = weight;
    this.#streams.set(streamId, stream);
    if (isEnd) stream.isRemoteClosed = true;
    stream.onOpen();
    if (isEnd) this.#endRemote(stream);
  }

  #onTrailers(stream: Http2Stream): void {
    stream.isRemoteClosed = true;
    if (stream.declaredBytes >= 0 && isWrongLength(stream, true))
      this.#breakOff(stream, http2Error.protocolError);
    else this.#endRemote(stream);
  }

  #endRemote(stream: Http2Stream): void {
    if (stream.isSendClosed) this.#forget(stream, "ended");
    else stream.onRemoteEnd();
  }

  #refuseStream(streamId: number, code: Http2ErrorCode): void {
    this.#closed.add(streamId, "resetByUs");
    this.sender.reset(undefined, streamId, code);
  }

  /**
   * Handles DATA or HEADERS on a stream that is idle, closed, or half-closed by the client (RFC 9113 section
   * 5.1).
   */
  #onFrameOfClosed(streamId: number, stream: Http2Stream | undefined): void {
    if (stream !== undefined) {
      this.#breakOff(stream, http2Error.streamClosed);
      return;
    }
    if (streamId > this.#lastStreamId || streamId % 2 === 0)
      fail(http2Error.protocolError, `frame on idle stream ${streamId}`);
    const closed = this.#closed.find(streamId);
    if (closed === "ended") fail(http2Error.streamClosed, `frame on closed stream ${streamId}`);
    // A stream that is no longer remembered may be one of thousands that this server refused, so the frame is
    // ignored.
    if (closed !== "resetByPeer") return;
    this.sender.reset(undefined, streamId, http2Error.streamClosed);
  }

  #onPriority(streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "PRIORITY on stream 0");
    if (end - start !== 5) this.#onBadPriority(streamId, http2Error.frameSizeError);
    else if (readUint31(source, start) === streamId) this.#onBadPriority(streamId, http2Error.protocolError);
  }

  #onReset(streamId: number, bytes: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "RST_STREAM on stream 0");
    if (bytes !== 4) fail(http2Error.frameSizeError, "RST_STREAM payload is not 4 bytes");
    if (streamId > this.#lastStreamId) fail(http2Error.protocolError, "RST_STREAM on an idle stream");
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.sender.discardStream(stream);
    this.#forget(stream, "resetByPeer");
    // The stream's queued data has been dropped, which may let paused streams resume.
    if (this.#blockedStreams.size > 0) this.#requestFlush();
  }

  #onSettings(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) fail(http2Error.protocolError, "SETTINGS with a nonzero stream id");
    if ((flags & frameFlag.ack) !== 0) {
      if (end !== start) fail(http2Error.frameSizeError, "SETTINGS acknowledgement with a payload");
      return;
    }
    let windowBytes = this.sender.streamWindowBytes;
    readSettings(source, start, end, (id, value) => {
      if (id === setting.initialWindowSize) windowBytes = value;
      else this.sender.applySetting(id, value, []);
    });
    if (windowBytes !== this.sender.streamWindowBytes) this.#resizeWindows(windowBytes);
    this.sender.settingsAck();
    this.sender.writeQueued();
  }

  /**
   * Applies SETTINGS_INITIAL_WINDOW_SIZE. This visits every stream, so it is done once per frame even if the
   * frame repeats the setting.
   */
  #resizeWindows(bytes: number): void {
    this.#share.add(this.#streams.size >>> 7);
    if (!this.sender.applySetting(setting.initialWindowSize, bytes, this.#streams.values()))
      fail(
        http2Error.flowControlError,
        "SETTINGS_INITIAL_WINDOW_SIZE overflows a stream's flow-control window",
      );
  }

  #onPing(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) fail(http2Error.protocolError, "PING with a nonzero stream id");
    if (end - start !== 8) fail(http2Error.frameSizeError, "PING payload is not 8 bytes");
    if ((flags & frameFlag.ack) !== 0) return;
    this.sender.pingAck(source.subarray(start, end));
    // A larger backlog is flushed without delay, so queued acknowledgements are bounded by the input of one
    // event-loop iteration.
    if (this.#output.waitingBytes > DELAYED_ACK_BYTES_MAX) this.#requestFlush();
    else this.#requestLateFlush();
    const nowMs = this.#options.clock.nowMs();
    if (!this.#pings.recordPing(nowMs, this.#streams.size > 0, this.sender.workFrames))
      this.#endWith(http2Error.enhanceYourCalm, "too_many_pings");
  }

  #onWindowUpdate(streamId: number, source: Buffer, start: number, end: number): void {
    if (end - start !== 4) fail(http2Error.frameSizeError, "WINDOW_UPDATE payload is not 4 bytes");
    const bytes = readUint31(source, start);
    if (streamId === 0) {
      if (bytes === 0) fail(http2Error.protocolError, "WINDOW_UPDATE of 0");
      if (!this.sender.addConnectionWindow(bytes))
        fail(http2Error.flowControlError, "WINDOW_UPDATE overflows the connection's flow-control window");
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (streamId > this.#lastStreamId) fail(http2Error.protocolError, "WINDOW_UPDATE on an idle stream");
      return;
    }
    if (bytes === 0) this.#breakOff(stream, http2Error.protocolError);
    else if (!this.sender.addStreamWindow(stream, bytes)) this.#breakOff(stream, http2Error.flowControlError);
  }

  /** Sends RST_STREAM and closes the stream (RFC 9113 section 5.4.2). */
  #breakOff(stream: Http2Stream, code: Http2ErrorCode): void {
    this.sender.reset(stream, stream.id, code);
    this.#forget(stream, "resetByUs");
  }

  #onBadPriority(streamId: number, code: Http2ErrorCode): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) this.#breakOff(stream, code);
    // A stream that is not open cannot be reset, so this becomes a connection error (RFC 9113 section 5.4).
    else fail(code, "invalid PRIORITY frame");
  }

  #resumeBlockedStreams(): void {
    for (const stream of this.#blockedStreams) {
      if (this.hasBackpressure) {
        this.#awaitBudget();
        return;
      }
      this.#blockedStreams.delete(stream);
      stream.onWritable();
    }
  }

  /**
   * Subscribes to the response budget. If other connections have exhausted it, no event on this connection
   * signals that it is free again.
   */
  #awaitBudget(): void {
    if (this.#isBudgetAwaited || !responseBudget.isFull) return;
    this.#isBudgetAwaited = true;
    responseBudget.onCapacity(() => {
      this.#isBudgetAwaited = false;
      if (this.#blockedStreams.size > 0) this.#requestFlush();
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
      this.#forget(stream, "resetByUs");
    }
  }

  #forget(stream: Http2Stream, end: StreamEnd): void {
    if (!this.#streams.delete(stream.id)) return;
    this.#account?.release(stream.weight);
    this.#closed.add(stream.id, end);
    this.#blockedStreams.delete(stream);
    stream.onClose();
    this.#endWhenIdle();
  }

  /** Returns connection-level flow-control credit for DATA that is discarded. */
  #returnCredit(bytes: number): void {
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
  }

  #endWhenIdle(): void {
    if (!this.#isGoingAway || this.#isClosed || this.#streams.size > 0) return;
    this.flush();
    this.#isLeaving = true;
    this.#stopServing();
    this.#socket.resume();
    // The client closes its side when it has read everything. The server decides how long to wait for that.
    this.#socket.end();
  }

  #onConnectionError(code: Http2ErrorCode, text: string): void {
    this.#options.log.debug("HTTP/2 connection error", { peer: this.peer, error: text });
    this.#endWith(code, "");
  }

  /** Sends GOAWAY with an error code and closes all streams (RFC 9113 section 5.4.1). */
  #endWith(code: Http2ErrorCode, debugData: string): void {
    if (this.#isClosed) return;
    this.sender.goaway(this.#lastStreamId, code, debugData);
    this.#lastWords();
  }

  #lastWords(): void {
    const socket = this.#socket;
    this.flush();
    this.#stopServing();
    socket.end();
    // Closing now with unread input would make the kernel reset the connection, and the GOAWAY could be lost.
    const timer = this.#options.clock.after(LINGER_MS, () => socket.destroy());
    socket.once("close", () => timer.cancel());
  }

  #stopServing(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#account?.close();
    this.#reader.stop();
    this.#liveness.stop();
    this.#output.discard();
    const streams = this.#streams.values();
    this.#streams.clear();
    this.#blockedStreams.clear();
    for (const stream of streams) {
      this.sender.discardStream(stream);
      stream.onClose();
    }
  }

  #requestLateFlush(): void {
    if (this.#isLateFlushRequested || this.#isClosed) return;
    this.#isLateFlushRequested = true;
    this.#hooks.requestLateFlush(this);
  }

  #requestFlush(): void {
    if (this.#isFlushRequested || this.#isClosed) return;
    this.#isFlushRequested = true;
    this.#hooks.requestFlush(this);
  }
}

function fail(code: Http2ErrorCode, message: string): never {
  throw new ConnectionError(code, message);
}

/**
 * Returns the number of padding bytes at the end of the payload, or -1 if the frame does not have the PADDED
 * flag.
 */
function paddingOf(flags: number, source: Buffer, start: number, end: number): number {
  if ((flags & frameFlag.padded) === 0) return -1;
  const padding = source[start];
  if (start === end || padding === undefined || padding >= end - start)
    fail(http2Error.protocolError, "padding is longer than the frame payload");
  return padding;
}

function isWrongLength(stream: Http2Stream, isEnd: boolean): boolean {
  return isEnd ? stream.receivedBytes !== stream.declaredBytes : stream.receivedBytes > stream.declaredBytes;
}
