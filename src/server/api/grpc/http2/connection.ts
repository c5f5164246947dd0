import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { AssertionError } from "../../../../lib/assert.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { IntMap } from "../../../../lib/collections/int-map.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Log } from "../../../../lib/logger.ts";
import { secretUint32 } from "../../../../lib/secure-random.ts";
import { verifiedCommonName } from "../../../../tls/index.ts";
import { type StreamAccount, type StreamLimit, streamWeightOf } from "../../stream-limit.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import { HpackDecoder } from "../hpack/hpack-decoder.ts";
import { HpackError } from "../hpack/hpack-error.ts";
import { roomForMessages } from "../message-reader.ts";
import { ClosedStreams, type StreamEnd } from "./closed-streams.ts";
import { type Turn, TurnShare } from "./fair-scheduler.ts";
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
import { PeerPings } from "./ping-policy.ts";
import { ReceiveWindow } from "./receive-window.ts";
import { areTrailers, parseRequestHead, type RequestHead } from "./request-head.ts";
import { Sender } from "./sender.ts";
import { readSettings } from "./settings.ts";
import type { StreamHost, WireStream } from "./stream.ts";
import { Output } from "./write-buffer.ts";

/** What one stream may have on the way to us unread: a request of the usual size needs no second round trip. */
const STREAM_WINDOW_BYTES = 262_144;
/** The same for a whole connection. */
const CONNECTION_WINDOW_BYTES = 4_194_304;
const HEADER_TABLE_BYTES = 4_096;
/** Name/value pairs in one header block. */
const HEADER_PAIRS_MAX = 256;
/**
 * A header list this many times too large is no mistake: the table makes gigabytes of few bytes, and all other clients would
 * wait while we look at them.
 */
const HEADER_BOMB_FACTOR = 16;
/** Peers choose the ids of their streams. */
const STREAMS_SECRET = secretUint32();
/** Answers to PINGs that may wait for others. */
const PING_ANSWERS_BYTES_MAX = 1_024;
/** Time for a peer to read the GOAWAY that says what it did wrong. */
const LAST_WORDS_MS = 1_000;
/** What is read meanwhile, so that the peer's end is seen behind it; more than that stays with the peer. */
const LAST_WORDS_BYTES_MAX = 65_536;
/** A slow line takes what is on the socket, a mebibyte, in seconds. */
const IDLE_LOOKS_MAX = 3;

export interface ConnectionOptions {
  readonly messageBytesMax: number;
  readonly headerBytesMax: number;
  readonly concurrentStreamsMax: number;
  readonly streamLimit?: StreamLimit | undefined;
  readonly keepalive: { readonly minTimeMs: number; readonly intervalMs: number; readonly timeoutMs: number };
  readonly clock: Clock;
  readonly log: Log;
}

/** A DATA frame with less than this of a message that goes on is a crumb: it asks for as much work as any (CVE-2019-9511). */
const CRUMB_BYTES_MAX = 64;

export interface ConnectionHooks {
  /** Shared by all connections. */
  readonly turn: Turn;
  /** Makes the stream of a request; undefined: there are too many of its kind, the peer may try again. */
  accept(host: StreamHost, id: number, head: RequestHead): WireStream | undefined;
  /** The connection has something to write at the end of this turn of the loop. */
  requestFlush(connection: Connection): void;
  /** It has an answer to a PING, which may wait for others a little. */
  requestLateFlush(connection: Connection): void;
  onClosed(connection: Connection): void;
  /** Bytes of unfinished messages change by so much. False: there are too many, and most of them are this connection's. */
  keep(connection: Connection, bytes: number): boolean;
}

/** The server's side of one HTTP/2 connection (RFC 9113). */
export class Connection implements StreamHost, FrameSink {
  readonly sender: Sender;
  plainRequests = 0;
  abandonedCalls = 0;
  readonly peer: string;
  /** Its own among those of the transport. */
  readonly number: number;

  readonly #socket: Duplex;
  readonly #options: ConnectionOptions;
  readonly #hooks: ConnectionHooks;
  readonly #output: Output;
  readonly #reader: FrameReader;
  readonly #decoder: HpackDecoder;
  readonly #pings: PeerPings;
  readonly #liveness: PeerLiveness;
  readonly #share: TurnShare;
  readonly #streams = new IntMap<WireStream>(STREAMS_SECRET);
  readonly #account: StreamAccount | undefined;
  readonly #closed = new ClosedStreams();
  /** Streams that wait until the peer has taken some of its answers. */
  readonly #waiting = new Set<WireStream>();
  /** Streams whose answer was complete before their request, in this turn of the loop. */
  readonly #answeredEarly: WireStream[] = [];
  readonly #window = new ReceiveWindow(CONNECTION_WINDOW_BYTES);
  /** The header block whose END_HEADERS has not come. */
  #block: HeaderBlock | undefined;
  #lastStreamId = 0;
  #hasSettings = false;
  #isFlushRequested = false;
  #isLateFlushRequested = false;
  #isRoomAwaited = false;
  #hasAnswer = false;
  #isGoingAway = false;
  /** All is answered, and the socket ends behind it. */
  #isLeaving = false;
  /** Something came from the peer since the connection was told to go away. */
  #hasHeardSince = false;
  /** Nothing is read until the peer has taken what waits for it. */
  #isHeldBack = false;
  /** The reader goes on in a later turn. */
  #isTurnAwaited = false;
  /** Nothing that comes matters any more. */
  #isClosed = false;
  #bytesAfterEnd = 0;
  #keptBytes = 0;
  #crumbs = 0;
  #lookedAt = { unreadBytes: 0, takenBytes: 0, idleLooks: 0 };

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
    this.#account = options.streamLimit?.open(peer.replace(/:\d+$/, ""), () => this.endForMemory());
    this.#output = new Output(socket);
    this.sender = new Sender(this.#output, () => this.#requestFlush());
    this.#reader = new FrameReader(this);
    this.#decoder = new HpackDecoder({
      tableBytesMax: HEADER_TABLE_BYTES,
      listBytesMax: options.headerBytesMax,
      fieldsMax: HEADER_PAIRS_MAX,
    });
    this.#share = new TurnShare(hooks.turn);
    this.#pings = new PeerPings(options.keepalive.minTimeMs);
    this.#liveness = new PeerLiveness(options.clock, options.keepalive.timeoutMs, () => this.destroy());
    this.sender.settings(
      [
        ...[setting.maxConcurrentStreams, options.concurrentStreamsMax],
        ...[setting.initialWindowSize, STREAM_WINDOW_BYTES],
        ...[setting.maxHeaderListSize, options.headerBytesMax],
      ],
      CONNECTION_WINDOW_BYTES,
    );
    socket.on("data", (chunk: Buffer) => this.#take(chunk));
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

  /** Who has answers unread gets no more of them while the member's room for such is used up. */
  get isChoked(): boolean {
    return this.#unreadBytes > (unreadAnswers.isFull ? 0 : limits.http2QueuedBytesMax);
  }

  get #unreadBytes(): number {
    return this.sender.queuedBytes + this.#output.heldBytes;
  }

  /** Nobody waits for anything on it. */
  get isIdle(): boolean {
    return this.#streams.size === 0 && this.#output.waitingBytes === 0;
  }

  /** Its peer was told that it takes no more streams. */
  get isGoingAway(): boolean {
    return this.#isGoingAway;
  }

  /** What is to be flushed ends a call. */
  get hasAnswer(): boolean {
    return this.#hasAnswer;
  }

  waitForPeer(stream: WireStream): void {
    this.#waiting.add(stream);
    this.#awaitRoom();
  }

  /** Writes answers to PINGs that nothing has taken along. */
  flushLate(): void {
    this.#isLateFlushRequested = false;
    if (!this.#isFlushRequested && this.#output.hasUnflushed) this.flush();
  }

  /** Writes what this turn has gathered. */
  flush(): void {
    this.#isFlushRequested = false;
    this.#hasAnswer = false;
    if (this.#socket.destroyed || this.#isClosed) return;
    this.sender.pump();
    if (this.#waiting.size > 0) this.#wakeWaiting();
    // What the reader has left may hold the ends of these requests.
    if (!this.#reader.isPaused) this.#stopEarlyAnswered();
    this.#output.flush();
    // What flow control holds back is not here: these are answers to a peer that asks and does not read.
    if (this.#socket.writableLength > limits.http2ControlBytesMax && !this.#isClosed) {
      this.#isHeldBack = true;
      this.#socket.pause();
    }
  }

  /** No new streams; the connection ends with its last one. */
  goAway(): void {
    if (this.#isGoingAway || this.#isClosed) return;
    this.#isGoingAway = true;
    this.sender.goaway(this.#lastStreamId, http2Error.noError, "");
    this.#endWhenIdle();
  }

  /**
   * Gives up the calls of a connection that goes away, but for those whose whole answer is on its way. False: the socket may
   * be closed. A peer that says nothing meanwhile gets what the system has taken behind that too; to one that gives windows as
   * it reads, the system would answer with a reset, and the rest be lost.
   */
  giveUpCalls(): boolean {
    for (const stream of this.#streams.values()) {
      if (stream.pendingEnd !== undefined) continue;
      this.sender.forget(stream);
      this.#forget(stream, "resetByUs");
    }
    return this.#streams.size > 0 || this.#socket.writableLength > 0 || this.#hasHeardSince;
  }

  destroy(): void {
    this.#socket.destroy();
    this.#stopServing();
  }

  /** Bytes of messages that have not come whole. */
  get keptBytes(): number {
    return this.#keptBytes;
  }

  /**
   * What waits for a peer that has taken nothing of it at the last few looks, or, where the memory `isNeeded`, less than a
   * tenth since the last one; 0 for any other.
   */
  hoardedBytes(isNeeded: boolean): number {
    const unreadBytes = this.#unreadBytes;
    const { takenBytes } = this.#output;
    const before = this.#lookedAt;
    const tookBytes = takenBytes - before.takenBytes;
    const idleLooks = tookBytes === 0 && before.unreadBytes > 0 ? before.idleLooks + 1 : 0;
    this.#lookedAt = { unreadBytes, takenBytes, idleLooks };
    const isHoarding = idleLooks >= IDLE_LOOKS_MAX || (isNeeded && 10 * tookBytes < before.unreadBytes);
    return isHoarding ? unreadBytes : 0;
  }

  /** The member needs the memory that the connection uses. */
  endForMemory(): void {
    this.#endWith(http2Error.enhanceYourCalm, "memory");
  }

  /** Called now and then: lets go of peers that are silent and do not answer, or take nothing of what waits for them. */
  sweep(): void {
    if (this.#isClosed) return;
    // From whom we do not read, no answer comes.
    if (!this.#isHeldBack && this.#liveness.needsPing()) this.sender.ping(Buffer.alloc(8));
    const isWaiting = this.sender.queuedBytes > 0 || this.#socket.writableLength > 0;
    if (!this.#liveness.isStalled(isWaiting, this.sender.workFrames)) return;
    this.#options.log.debug("a connection was closed: its peer takes no answers", { peer: this.peer });
    this.#endWith(http2Error.enhanceYourCalm, "stalled");
  }

  consumed(stream: WireStream, bytes: number): void {
    if (bytes === 0 || this.#isClosed) return;
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
    const { receiveWindow } = stream;
    if (receiveWindow === undefined || stream.isRemoteClosed || stream.isSendClosed) return;
    const streamCredit = receiveWindow.consume(bytes);
    if (streamCredit > 0) this.sender.windowUpdate(stream.id, streamCredit);
  }

  abort(stream: WireStream, code: Http2ErrorCode): void {
    if (this.#isClosed || this.#streams.get(stream.id) === undefined) return;
    this.sender.reset(stream, stream.id, code);
    this.#forget(stream, "resetByUs");
  }

  keep(bytes: number): boolean {
    this.#keptBytes += bytes;
    const isTaken = this.#hooks.keep(this, bytes);
    const mostBytes = roomForMessages(this.#options.messageBytesMax, limits.http2PartialMessageBytesMax);
    return bytes <= 0 || (isTaken && this.#keptBytes <= mostBytes);
  }

  /** The stream has written its END_STREAM. */
  sendEnded(stream: WireStream): void {
    this.#hasAnswer = true;
    if (stream.isRemoteClosed) this.#forget(stream, "ended");
    else this.#answeredEarly.push(stream);
  }

  onFrame(type: number, flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (!this.#hasSettings) {
      if (type !== frameType.settings || (flags & frameFlag.ack) !== 0)
        fail(http2Error.protocolError, "the first frame is not SETTINGS");
      this.#hasSettings = true;
    }
    if (this.#block !== undefined && (type !== frameType.continuation || streamId !== this.#block.streamId))
      fail(http2Error.protocolError, "a frame inside a header block");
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
        if (streamId !== 0) fail(http2Error.protocolError, "GOAWAY on a stream");
        if (end - start < 8) fail(http2Error.frameSizeError, "a short GOAWAY");
        return;
      case frameType.windowUpdate:
        this.#onWindowUpdate(streamId, source, start, end);
        return;
      case frameType.continuation:
        this.#onContinuation(flags, source, start, end);
        return;
      default:
      // Of a kind that nobody knows: to be ignored.
    }
  }

  mustPause(frameBytes: number): boolean {
    return this.#share.isSpent(frameBytes);
  }

  #take(chunk: Buffer): void {
    this.#hasHeardSince = this.#isGoingAway;
    if (this.#isClosed) {
      // To its end: with something unread the system would reset the connection, and what is on its way be lost.
      if (this.#isLeaving) return;
      this.#bytesAfterEnd += chunk.length;
      if (this.#bytesAfterEnd > LAST_WORDS_BYTES_MAX) this.#socket.pause();
      return;
    }
    this.#liveness.hasRead();
    this.#share.begin();
    this.#cut(chunk);
  }

  /** Cuts what has come, or what an earlier turn has left. */
  #cut(chunk: Buffer | undefined): void {
    try {
      if (chunk === undefined) this.#reader.resume();
      else this.#reader.push(chunk);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (error instanceof ConnectionError) this.#refuse(error.code, error.message);
      else if (error instanceof HpackError) this.#refuse(http2Error.compressionError, error.message);
      else throw error;
    }
    if (!this.#reader.isPaused || this.#isClosed) return;
    this.#socket.pause();
    this.#awaitTurn();
  }

  #awaitTurn(): void {
    if (this.#isTurnAwaited) return;
    this.#isTurnAwaited = true;
    this.#hooks.turn.pause(this.#goOn);
  }

  readonly #goOn = (): void => {
    this.#isTurnAwaited = false;
    // Nobody is left to answer, though the socket has not said so yet.
    if (this.#isHeldBack || this.#socket.destroyed) return;
    this.#cut(undefined);
    if (this.#reader.isPaused) return;
    this.#socket.resume();
    if (this.#answeredEarly.length > 0) this.#requestFlush();
  };

  /** The peer has taken all that was on the socket. */
  #onDrain(): void {
    this.#output.countHeld();
    this.sender.pump();
    if (this.#waiting.size > 0) this.#requestFlush();
    if (!this.#isHeldBack) return;
    this.#isHeldBack = false;
    this.#awaitTurn();
  }

  #onData(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "DATA on stream 0");
    const frameBytes = end - start;
    const padding = paddingOf(flags, source, start, end);
    if (!this.#window.take(frameBytes))
      fail(http2Error.flowControlError, "more DATA than the connection's window");
    const stream = this.#streams.get(streamId);
    if (stream === undefined || stream.isRemoteClosed) {
      this.#giveBack(frameBytes);
      this.#onFrameOfClosed(streamId, stream);
      return;
    }
    const isEnd = (flags & frameFlag.endStream) !== 0;
    if (!isEnd) stream.receiveWindow ??= new ReceiveWindow(STREAM_WINDOW_BYTES);
    if (
      stream.receiveWindow === undefined
        ? frameBytes > STREAM_WINDOW_BYTES
        : !stream.receiveWindow.take(frameBytes)
    ) {
      this.#giveBack(frameBytes);
      this.#breakOff(stream, http2Error.flowControlError);
      return;
    }
    const dataStart = padding >= 0 ? start + 1 : start;
    const dataEnd = padding >= 0 ? end - padding : end;
    stream.receivedBytes += dataEnd - dataStart;
    if (isEnd) stream.isRemoteClosed = true;
    if (stream.declaredBytes >= 0 && isWrongLength(stream, isEnd)) {
      this.#giveBack(frameBytes);
      this.#breakOff(stream, http2Error.protocolError);
      return;
    }
    if (frameBytes > 0) stream.onData(source, dataStart, dataEnd, frameBytes);
    if (isEnd) this.#endRemote(stream);
    else if (frameBytes > 0) this.#countCrumb(frameBytes < CRUMB_BYTES_MAX && stream.isInMessage);
  }

  /**
   * For the sake of all other clients: what hundreds of such peers have sent keeps the member busy for minutes after they are
   * gone, and holds memory for as long.
   */
  #countCrumb(isCrumb: boolean): void {
    this.#crumbs = isCrumb ? this.#crumbs + 1 : 0;
    if (this.#crumbs > limits.http2TinyFramesMax) fail(http2Error.enhanceYourCalm, "a message in crumbs");
  }

  #onHeaders(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) fail(http2Error.protocolError, "HEADERS on stream 0");
    const padding = paddingOf(flags, source, start, end);
    let from = padding >= 0 ? start + 1 : start;
    const to = padding >= 0 ? end - padding : end;
    let dependsOn = -1;
    if ((flags & frameFlag.priority) !== 0) {
      if (to - from < 5) fail(http2Error.frameSizeError, "HEADERS too short for a priority");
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
    // Decoded whatever becomes of it: both tables have to stay in step.
    const list = this.#decoder.decode(source, start, end);
    if (list.sizeBytes > HEADER_BOMB_FACTOR * this.#options.headerBytesMax)
      fail(http2Error.enhanceYourCalm, `a header list of ${list.sizeBytes} bytes`);
    const known = this.#streams.get(streamId);
    if (known !== undefined) {
      if (known.isRemoteClosed) this.#onFrameOfClosed(streamId, known);
      else if (!block.isEnd || block.isSelfDependent || list.isTooLarge || !areTrailers(list.fields))
        this.#breakOff(known, http2Error.protocolError);
      else this.#onTrailers(known);
      return;
    }
    if (streamId <= this.#lastStreamId) {
      // What can be trailers may belong to a stream that we have answered early, hundreds of others ago.
      if (this.#closed.find(streamId) === undefined && !(block.isEnd && areTrailers(list.fields)))
        fail(http2Error.protocolError, `stream ${streamId} is not known any more, or never was`);
      this.#onFrameOfClosed(streamId, undefined);
      return;
    }
    if (streamId % 2 === 0) fail(http2Error.protocolError, "a client opened an even stream");
    this.#lastStreamId = streamId;
    const refusal = this.#refusalOf(block, list.isTooLarge);
    if (refusal !== undefined) {
      this.#refuseStream(streamId, refusal);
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

  /** Why a stream may not be opened, whatever its headers say. */
  #refusalOf(block: BlockStart, isTooLarge: boolean): Http2ErrorCode | undefined {
    if (this.#isGoingAway) return http2Error.refusedStream;
    if (block.isSelfDependent) return http2Error.protocolError;
    if (isTooLarge) return http2Error.enhanceYourCalm;
    // Who opens calls and resets them at once has as many under way as anybody, and no more (CVE-2023-44487).
    if (this.#streams.size + this.abandonedCalls >= this.#options.concurrentStreamsMax)
      return http2Error.refusedStream;
    return undefined;
  }

  #open(streamId: number, head: RequestHead, isEnd: boolean, weight: number): void {
    const stream = this.#hooks.accept(this, streamId, head);
    if (stream === undefined || this.#account?.acquire(weight) === false) {
      this.#refuseStream(streamId, http2Error.refusedStream);
      return;
    }
    stream.weight = weight;
    this.#streams.set(streamId, stream);
    if (isEnd) stream.isRemoteClosed = true;
    stream.begin();
    if (isEnd) this.#endRemote(stream);
  }

  #onTrailers(stream: WireStream): void {
    stream.isRemoteClosed = true;
    if (stream.declaredBytes >= 0 && isWrongLength(stream, true))
      this.#breakOff(stream, http2Error.protocolError);
    else this.#endRemote(stream);
  }

  #endRemote(stream: WireStream): void {
    if (stream.isSendClosed) this.#forget(stream, "ended");
    else stream.onRemoteEnd();
  }

  #refuseStream(streamId: number, code: Http2ErrorCode): void {
    this.#closed.add(streamId, "resetByUs");
    this.sender.reset(undefined, streamId, code);
  }

  /** A frame that a peer may not send any more on this stream, unless it could not know yet. */
  #onFrameOfClosed(streamId: number, stream: WireStream | undefined): void {
    if (stream !== undefined) {
      this.#breakOff(stream, http2Error.streamClosed);
      return;
    }
    if (streamId > this.#lastStreamId || streamId % 2 === 0)
      fail(http2Error.protocolError, `a frame on stream ${streamId}, which is idle`);
    const closed = this.#closed.find(streamId);
    if (closed === "ended") fail(http2Error.streamClosed, `a frame on stream ${streamId}, which is closed`);
    // One that is forgotten may be our own reset too: a client whose calls we refuse by the thousand has done no wrong.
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
    if (bytes !== 4) fail(http2Error.frameSizeError, "RST_STREAM of another size");
    if (streamId > this.#lastStreamId) fail(http2Error.protocolError, "RST_STREAM on an idle stream");
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.sender.forget(stream);
    this.#forget(stream, "resetByPeer");
    // What waited for it is gone as well: others may go on.
    if (this.#waiting.size > 0) this.#requestFlush();
  }

  #onSettings(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) fail(http2Error.protocolError, "SETTINGS on a stream");
    if ((flags & frameFlag.ack) !== 0) {
      if (end !== start) fail(http2Error.frameSizeError, "SETTINGS acknowledged with a payload");
      return;
    }
    let windowBytes = this.sender.streamWindowBytes;
    readSettings(source, start, end, (id, value) => {
      if (id === setting.initialWindowSize) windowBytes = value;
      else this.sender.applySetting(id, value, []);
    });
    if (windowBytes !== this.sender.streamWindowBytes) this.#resizeWindows(windowBytes);
    this.sender.settingsAck();
    this.sender.pump();
  }

  /** Once for a frame, however often it names them: each time costs as much as there are streams. */
  #resizeWindows(bytes: number): void {
    this.#share.add(this.#streams.size >>> 7);
    if (!this.sender.applySetting(setting.initialWindowSize, bytes, this.#streams.values()))
      fail(http2Error.flowControlError, "a stream's window overflows");
  }

  #onPing(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) fail(http2Error.protocolError, "PING on a stream");
    if (end - start !== 8) fail(http2Error.frameSizeError, "PING of another size");
    if ((flags & frameFlag.ack) !== 0) return;
    this.sender.pingAck(source.subarray(start, end));
    // More of them than calls can have caused are not kept waiting: what they take is bounded by one turn's reading.
    if (this.#output.waitingBytes > PING_ANSWERS_BYTES_MAX) this.#requestFlush();
    else this.#requestLateFlush();
    const nowMs = this.#options.clock.nowMs();
    if (!this.#pings.admit(nowMs, this.#streams.size > 0, this.sender.workFrames))
      this.#endWith(http2Error.enhanceYourCalm, "too_many_pings");
  }

  #onWindowUpdate(streamId: number, source: Buffer, start: number, end: number): void {
    if (end - start !== 4) fail(http2Error.frameSizeError, "WINDOW_UPDATE of another size");
    const bytes = readUint31(source, start);
    if (streamId === 0) {
      if (bytes === 0) fail(http2Error.protocolError, "WINDOW_UPDATE of 0");
      if (!this.sender.addConnectionWindow(bytes))
        fail(http2Error.flowControlError, "the connection's window overflows");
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

  /** The peer has broken the rules on a stream. */
  #breakOff(stream: WireStream, code: Http2ErrorCode): void {
    this.sender.reset(stream, stream.id, code);
    this.#forget(stream, "resetByUs");
  }

  #onBadPriority(streamId: number, code: Http2ErrorCode): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) this.#breakOff(stream, code);
    // A stream that has ended cannot be reset: the error is the connection's (RFC 9113, section 5.4).
    else fail(code, "a bad PRIORITY frame");
  }

  #wakeWaiting(): void {
    for (const stream of this.#waiting) {
      if (this.isChoked) {
        this.#awaitRoom();
        return;
      }
      this.#waiting.delete(stream);
      stream.peerHasTaken();
    }
  }

  /** Where others have taken the member's room, nothing on this connection tells when they have let go of it. */
  #awaitRoom(): void {
    if (this.#isRoomAwaited || !unreadAnswers.isFull) return;
    this.#isRoomAwaited = true;
    unreadAnswers.onRoom(() => {
      this.#isRoomAwaited = false;
      if (this.#waiting.size > 0) this.#requestFlush();
    });
  }

  /** The answer is complete though the request is not: the peer may stop; what it has sent already will be ignored. */
  #stopEarlyAnswered(): void {
    if (this.#answeredEarly.length === 0) return;
    for (const stream of this.#answeredEarly.splice(0)) {
      if (stream.isRemoteClosed) continue;
      this.sender.reset(undefined, stream.id, http2Error.noError);
      this.#forget(stream, "resetByUs");
    }
  }

  #forget(stream: WireStream, end: StreamEnd): void {
    if (!this.#streams.delete(stream.id)) return;
    this.#account?.release(stream.weight);
    this.#closed.add(stream.id, end);
    this.#waiting.delete(stream);
    stream.onGone();
    this.#endWhenIdle();
  }

  /** Credit for DATA that nobody takes. */
  #giveBack(bytes: number): void {
    const credit = this.#window.consume(bytes);
    if (credit > 0) this.sender.windowUpdate(0, credit);
  }

  #endWhenIdle(): void {
    if (!this.#isGoingAway || this.#isClosed || this.#streams.size > 0) return;
    this.flush();
    this.#isLeaving = true;
    this.#stopServing();
    this.#socket.resume();
    // The peer closes when it has read all; how long that may take is the transport's to say.
    this.#socket.end();
  }

  #refuse(code: Http2ErrorCode, text: string): void {
    this.#options.log.debug("HTTP/2 connection error", { peer: this.peer, error: text });
    this.#endWith(code, "");
  }

  /** GOAWAY, and the end of every stream; the socket stays long enough to say so. */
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
    // Closed now, with something unread, the kernel would reset the connection, and the GOAWAY be lost.
    const timer = this.#options.clock.after(LAST_WORDS_MS, () => socket.destroy());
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
    this.#waiting.clear();
    for (const stream of streams) {
      this.sender.forget(stream);
      stream.onGone();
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

/** Bytes of padding behind the data; -1: the frame has no padding field. */
function paddingOf(flags: number, source: Buffer, start: number, end: number): number {
  if ((flags & frameFlag.padded) === 0) return -1;
  const padding = source[start];
  if (start === end || padding === undefined || padding >= end - start)
    fail(http2Error.protocolError, "more padding than payload");
  return padding;
}

function isWrongLength(stream: WireStream, isEnd: boolean): boolean {
  return isEnd ? stream.receivedBytes !== stream.declaredBytes : stream.receivedBytes > stream.declaredBytes;
}
