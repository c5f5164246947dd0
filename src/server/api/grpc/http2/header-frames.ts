/**
 * The part of an HTTP/2 connection that receives request headers. Every new request, and so every gRPC call,
 * starts here.
 */

import type { Config } from "../../../config/index.ts";
import { costBytes, headerCostOf } from "../../memory/client-account.ts";
import { HpackDecoder } from "../hpack/hpack-decoder.ts";
import {
  failConnection,
  frameFlag,
  frameType,
  type Http2ErrorCode,
  http2Error,
  paddingOf,
  readUint31,
} from "./frames.ts";
import { type BlockStart, HeaderBlock } from "./header-block.ts";
import { areTrailers, parseRequestHead, type RequestHead } from "./request-head.ts";
import type { Shutdown } from "./shutdown.ts";
import type { Http2Stream, StreamHost } from "./stream.ts";
import type { StreamTable } from "./stream-table.ts";

const HEADER_TABLE_BYTES = 4_096;
/** Maximum number of fields in one header block. */
const HEADER_PAIRS_MAX = 256;
/**
 * A header list that exceeds the size limit by this factor is treated as an HPACK bomb and closes the
 * connection. A few bytes can expand to gigabytes, and decoding them would delay all other clients.
 */
const HEADER_BOMB_FACTOR = 16;

export interface StreamFactory {
  /**
   * Creates the HTTP/2 stream for a request. Returns undefined if the request is not gRPC and the connection
   * already has too many such requests in progress; the client may retry.
   */
  createStream(host: StreamHost, id: number, head: RequestHead): Http2Stream | undefined;
}

export interface HeaderFrameLimits {
  readonly headerBytesMax: number;
  readonly config: Config;
}

/**
 * Handles the HEADERS and CONTINUATION frames of one connection (RFC 9113 sections 6.2 and 6.10). It decodes
 * each header block, and then opens a stream, rejects the stream, or ends its request with trailers.
 */
export class HeaderFrames {
  readonly #host: StreamHost;
  readonly #streams: StreamTable;
  readonly #shutdown: Shutdown;
  readonly #factory: StreamFactory;
  readonly #options: HeaderFrameLimits;
  readonly #decoder: HpackDecoder;
  /** The header block that is waiting for END_HEADERS, if any. */
  #block: HeaderBlock | undefined;

  constructor(
    host: StreamHost,
    streams: StreamTable,
    shutdown: Shutdown,
    factory: StreamFactory,
    options: HeaderFrameLimits,
  ) {
    this.#host = host;
    this.#streams = streams;
    this.#shutdown = shutdown;
    this.#factory = factory;
    this.#options = options;
    this.#decoder = new HpackDecoder({
      tableBytesMax: HEADER_TABLE_BYTES,
      listBytesMax: options.headerBytesMax,
      fieldsMax: HEADER_PAIRS_MAX,
    });
  }

  /** Size of the header block that is waiting for its last frame, in bytes. */
  get bufferedBytes(): number {
    return this.#block?.heldBytes ?? 0;
  }

  /** Releases an incomplete header block. The connection stays in memory for a while after its memory has stopped counting. */
  discard(): void {
    this.#block = undefined;
  }

  /** Throws ConnectionError if a frame interrupts a header block (RFC 9113 section 4.3). */
  assertNotInterrupted(type: number, streamId: number): void {
    if (this.#block !== undefined && (type !== frameType.continuation || streamId !== this.#block.streamId))
      failConnection(http2Error.protocolError, "expected a CONTINUATION frame for the open header block");
  }

  onHeaders(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) failConnection(http2Error.protocolError, "HEADERS on stream 0");
    const padding = paddingOf(flags, source, start, end);
    let from = padding >= 0 ? start + 1 : start;
    const to = padding >= 0 ? end - padding : end;
    let dependsOn = -1;
    if ((flags & frameFlag.priority) !== 0) {
      if (to - from < 5)
        failConnection(http2Error.frameSizeError, "HEADERS is too short for its priority fields");
      dependsOn = readUint31(source, from);
      from += 5;
    }
    const isEnd = (flags & frameFlag.endStream) !== 0;
    const isSelfDependent = dependsOn === streamId;
    if ((flags & frameFlag.endHeaders) !== 0) {
      this.#onHeaderBlock({ streamId, isEnd, isSelfDependent }, source, from, to);
      return;
    }
    this.#block = new HeaderBlock(streamId, isEnd, isSelfDependent);
    this.#block.append(source, from, to, this.#options.headerBytesMax);
  }

  onContinuation(flags: number, source: Buffer, start: number, end: number): void {
    const block = this.#block;
    if (block === undefined) {
      failConnection(http2Error.protocolError, "CONTINUATION without HEADERS");
      return;
    }
    block.append(source, start, end, this.#options.headerBytesMax);
    if ((flags & frameFlag.endHeaders) === 0) return;
    this.#block = undefined;
    const bytes = block.bytes();
    this.#onHeaderBlock(block, bytes, 0, bytes.length);
  }

  #onHeaderBlock(block: BlockStart, source: Buffer, start: number, end: number): void {
    const { streamId } = block;
    // The block is decoded even if the stream is rejected, to keep the HPACK tables in sync (RFC 9113 section
    // 4.3).
    const list = this.#decoder.decode(source, start, end);
    if (list.sizeBytes > HEADER_BOMB_FACTOR * this.#options.headerBytesMax)
      failConnection(
        http2Error.enhanceYourCalm,
        `request headers of ${list.sizeBytes} bytes are far above the limit of ${this.#options.headerBytesMax} bytes`,
      );
    const known = this.#streams.get(streamId);
    if (known !== undefined) {
      if (known.isRemoteClosed) this.#streams.onFrameOfClosed(streamId, known);
      else if (!block.isEnd || block.isSelfDependent || list.isTooLarge || !areTrailers(list.fields))
        this.#streams.reset(known, http2Error.protocolError);
      else this.#onTrailers(known);
      return;
    }
    if (streamId <= this.#streams.lastStreamId) {
      // Trailers may belong to a stream that got an early response so long ago that it is no longer
      // remembered.
      if (this.#streams.findClosed(streamId) === undefined && !(block.isEnd && areTrailers(list.fields)))
        failConnection(
          http2Error.protocolError,
          `HEADERS cannot open stream ${streamId}: a new stream needs a higher id than all earlier streams`,
        );
      this.#streams.onFrameOfClosed(streamId, undefined);
      return;
    }
    if (streamId % 2 === 0)
      failConnection(http2Error.protocolError, "client opened a stream with an even id");
    this.#streams.lastStreamId = streamId;
    const rejection = this.#rejectionCode(block, list.isTooLarge);
    if (rejection !== undefined) {
      this.#streams.reject(streamId, rejection);
      return;
    }
    list.parsed ??= parseRequestHead(list.fields) ?? null;
    const head = list.parsed as RequestHead | null;
    if (head === null || (block.isEnd && head.declaredBytes > 0)) {
      this.#streams.reject(streamId, http2Error.protocolError);
      return;
    }
    this.#openStream(streamId, head, block.isEnd, costBytes.stream + headerCostOf(list.sizeBytes));
  }

  /**
   * Checks whether a new HTTP/2 stream must be rejected, for example because too many streams are open or its headers
   * are too large. Returns the HTTP/2 error code for the rejection, or undefined if there is no such reason.
   */
  #rejectionCode(block: BlockStart, isTooLarge: boolean): Http2ErrorCode | undefined {
    if (this.#shutdown.isGoingAway) return http2Error.refusedStream;
    if (block.isSelfDependent) return http2Error.protocolError;
    if (isTooLarge) return http2Error.enhanceYourCalm;
    // A unary call that the client has reset counts until its handler finishes, so resetting such calls gains
    // the client no concurrency (CVE-2023-44487).
    if (this.#streams.size + this.#host.abandonedCalls >= this.#options.config.concurrentStreamsMax)
      return http2Error.refusedStream;
    return undefined;
  }

  #openStream(streamId: number, head: RequestHead, isEnd: boolean, bytes: number): void {
    const stream = this.#factory.createStream(this.#host, streamId, head);
    if (stream === undefined || !this.#streams.add(stream, bytes)) {
      this.#streams.reject(streamId, http2Error.refusedStream);
      return;
    }
    if (isEnd) stream.isRemoteClosed = true;
    stream.onOpen();
    if (isEnd) this.#streams.onRemoteEnd(stream);
  }

  #onTrailers(stream: Http2Stream): void {
    stream.isRemoteClosed = true;
    if (stream.hasWrongLength(true)) this.#streams.reset(stream, http2Error.protocolError);
    else this.#streams.onRemoteEnd(stream);
  }
}
