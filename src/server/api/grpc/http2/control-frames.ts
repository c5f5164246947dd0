/**
 * The part of an HTTP/2 connection that reacts to a client's settings, pings, stream cancellations and
 * flow-control updates.
 */

import type { Clock } from "../../../../lib/clock.ts";
import type { ConnectionShare } from "./fair-scheduler.ts";
import {
  FRAME_PAYLOAD_BYTES_MAX,
  failConnection,
  frameFlag,
  type Http2ErrorCode,
  http2Error,
  readUint31,
  readUint32,
  setting,
  WINDOW_BYTES_MAX,
} from "./frames.ts";
import type { Sender } from "./sender.ts";
import type { Shutdown } from "./shutdown.ts";
import type { StreamTable } from "./stream-table.ts";
import type { WriteBuffer } from "./write-buffer.ts";

/**
 * An HTTP/2 PING acknowledgement may be delayed so that it shares a socket write with later frames. It is not
 * delayed if more than this many bytes are waiting to be sent.
 */
const DELAYED_ACK_BYTES_MAX = 1_024;
const SETTING_BYTES = 6;
/** Largest valid value of SETTINGS_MAX_FRAME_SIZE. */
const FRAME_BYTES_MAX_MAX = 16_777_215;

/**
 * The methods of an HTTP/2 connection that are needed to reply to control frames such as PING and SETTINGS.
 */
export interface ControlFrameHost {
  readonly sender: Sender;
  requestFlush(): void;
  requestLateFlush(): void;
}

export interface ControlFrameOptions {
  readonly streams: StreamTable;
  readonly shutdown: Shutdown;
  readonly output: WriteBuffer;
  readonly share: ConnectionShare;
  readonly clock: Clock;
  /** Undefined if the client may ping at any interval. A flood is then throttled like that of any other frame. */
  readonly pingIntervalMsMin: number | undefined;
}

/**
 * Handles the incoming frames of one connection that carry no request content: PRIORITY, RST_STREAM,
 * SETTINGS, PING, GOAWAY and WINDOW_UPDATE (RFC 9113 sections 6.3 to 6.9). Each handler throws
 * ConnectionError for a frame that is a connection error.
 */
export class ControlFrames {
  readonly #host: ControlFrameHost;
  readonly #sender: Sender;
  readonly #streams: StreamTable;
  readonly #shutdown: Shutdown;
  readonly #output: WriteBuffer;
  readonly #share: ConnectionShare;
  readonly #clock: Clock;
  readonly #pings: PingPolicy | undefined;

  constructor(host: ControlFrameHost, options: ControlFrameOptions) {
    this.#host = host;
    this.#sender = host.sender;
    this.#streams = options.streams;
    this.#shutdown = options.shutdown;
    this.#output = options.output;
    this.#share = options.share;
    this.#clock = options.clock;
    this.#pings =
      options.pingIntervalMsMin === undefined ? undefined : new PingPolicy(options.pingIntervalMsMin);
  }

  /** Validates a PRIORITY frame. Priorities are deprecated (RFC 9113 section 5.3.2) and have no effect. */
  onPriority(streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId === 0) failConnection(http2Error.protocolError, "PRIORITY on stream 0");
    if (end - start !== 5) this.#onBadPriority(streamId, http2Error.frameSizeError);
    else if (readUint31(source, start) === streamId) this.#onBadPriority(streamId, http2Error.protocolError);
  }

  onRstStream(streamId: number, bytes: number): void {
    if (streamId === 0) failConnection(http2Error.protocolError, "RST_STREAM on stream 0");
    if (bytes !== 4) failConnection(http2Error.frameSizeError, "RST_STREAM payload is not 4 bytes");
    if (streamId > this.#streams.lastStreamId)
      failConnection(http2Error.protocolError, "RST_STREAM on an idle stream");
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.#sender.discardStream(stream);
    this.#streams.close(stream, "resetByPeer");
    // The stream's queued data has been dropped, which may let paused streams resume.
    if (this.#streams.blocked.size > 0) this.#host.requestFlush();
  }

  onSettings(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) failConnection(http2Error.protocolError, "SETTINGS with a nonzero stream id");
    if ((flags & frameFlag.ack) !== 0) {
      if (end !== start) failConnection(http2Error.frameSizeError, "SETTINGS acknowledgement with a payload");
      return;
    }
    let windowBytes = this.#sender.streamWindowBytes;
    readSettings(source, start, end, (id, value) => {
      if (id === setting.initialWindowSize) windowBytes = value;
      else this.#sender.applySetting(id, value, []);
    });
    if (windowBytes !== this.#sender.streamWindowBytes) this.#resizeWindows(windowBytes);
    this.#sender.settingsAck();
    this.#sender.writeQueued();
  }

  onPing(flags: number, streamId: number, source: Buffer, start: number, end: number): void {
    if (streamId !== 0) failConnection(http2Error.protocolError, "PING with a nonzero stream id");
    if (end - start !== 8) failConnection(http2Error.frameSizeError, "PING payload is not 8 bytes");
    if ((flags & frameFlag.ack) !== 0) return;
    this.#sender.pingAck(source.subarray(start, end));
    // A PING acknowledgement is delayed only while little output is waiting, so queued acknowledgements are
    // bounded by the input of one event-loop iteration.
    if (this.#output.waitingBytes > DELAYED_ACK_BYTES_MAX) this.#host.requestFlush();
    else this.#host.requestLateFlush();
    if (this.#pings === undefined) return;
    const nowMs = this.#clock.nowMs();
    if (!this.#pings.recordPing(nowMs, this.#streams.size > 0, this.#sender.workFrames))
      this.#shutdown.closeWithError(http2Error.enhanceYourCalm, "too_many_pings");
  }

  /** Validates a GOAWAY frame. It has no effect, because a server opens no streams. */
  onGoaway(streamId: number, bytes: number): void {
    if (streamId !== 0) failConnection(http2Error.protocolError, "GOAWAY with a nonzero stream id");
    if (bytes < 8) failConnection(http2Error.frameSizeError, "GOAWAY is shorter than 8 bytes");
  }

  onWindowUpdate(streamId: number, source: Buffer, start: number, end: number): void {
    if (end - start !== 4) failConnection(http2Error.frameSizeError, "WINDOW_UPDATE payload is not 4 bytes");
    const bytes = readUint31(source, start);
    if (streamId === 0) {
      if (bytes === 0) failConnection(http2Error.protocolError, "WINDOW_UPDATE of 0");
      if (!this.#sender.addConnectionWindow(bytes))
        failConnection(
          http2Error.flowControlError,
          "WINDOW_UPDATE overflows the connection's flow-control window",
        );
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (streamId > this.#streams.lastStreamId)
        failConnection(http2Error.protocolError, "WINDOW_UPDATE on an idle stream");
      return;
    }
    if (bytes === 0) this.#streams.reset(stream, http2Error.protocolError);
    else if (!this.#sender.addStreamWindow(stream, bytes))
      this.#streams.reset(stream, http2Error.flowControlError);
  }

  /**
   * Applies SETTINGS_INITIAL_WINDOW_SIZE. This visits every stream, so it is done once per frame even if the
   * frame repeats the setting.
   */
  #resizeWindows(bytes: number): void {
    this.#share.add(this.#streams.size >>> 7);
    if (!this.#sender.applySetting(setting.initialWindowSize, bytes, this.#streams.values()))
      failConnection(
        http2Error.flowControlError,
        "SETTINGS_INITIAL_WINDOW_SIZE overflows a stream's flow-control window",
      );
  }

  #onBadPriority(streamId: number, code: Http2ErrorCode): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) this.#streams.reset(stream, code);
    // A stream that is not open cannot be reset, so this becomes a connection error (RFC 9113 section 5.4).
    else failConnection(code, "invalid PRIORITY frame");
  }
}

/**
 * Calls `apply` for each setting of a SETTINGS payload (RFC 9113 section 6.5.2). Throws ConnectionError for
 * an invalid length or value.
 */
export function readSettings(
  source: Buffer,
  start: number,
  end: number,
  apply: (id: number, value: number) => void,
): void {
  if ((end - start) % SETTING_BYTES !== 0)
    failConnection(http2Error.frameSizeError, "SETTINGS payload is not a multiple of 6 bytes");
  for (let at = start; at < end; at += SETTING_BYTES) {
    const id = source.readUInt16BE(at);
    const value = readUint32(source, at + 2);
    if (id === setting.enablePush && value > 1)
      failConnection(http2Error.protocolError, `SETTINGS_ENABLE_PUSH ${value}`);
    if (id === setting.initialWindowSize && value > WINDOW_BYTES_MAX)
      failConnection(http2Error.flowControlError, `SETTINGS_INITIAL_WINDOW_SIZE ${value}`);
    if (id === setting.maxFrameSize && (value < FRAME_PAYLOAD_BYTES_MAX || value > FRAME_BYTES_MAX_MAX))
      failConnection(http2Error.protocolError, `SETTINGS_MAX_FRAME_SIZE ${value}`);
    apply(id, value);
  }
}

const STRIKES_MAX = 2;
/** Minimum interval between the PINGs of a client without open calls (the same as grpc-go's). */
const IDLE_PING_MIN_MS = 7_200_000;

/**
 * Detects a client that sends too many PINGs, following grpc-go's keepalive enforcement policy.
 *
 * A PING that arrives less than `minTimeMs` after the previous one (two hours if no call is open) is a
 * strike. The strikes are reset when the server sends headers or data, and the third strike closes the
 * connection. Operators with many clients set the interval with --grpc-keepalive-min-time. A gRPC client that
 * is disconnected for this reason doubles its ping interval.
 */
export class PingPolicy {
  readonly #minTimeMs: number;
  #strikes = 0;
  #lastMs = Number.NEGATIVE_INFINITY;
  #workFramesAtLast = 0;

  constructor(minTimeMs: number) {
    this.#minTimeMs = minTimeMs;
  }

  /**
   * Records an HTTP/2 PING and returns false if the client has sent too many.
   *
   * @param workFrames - A counter that increases whenever the server sends headers or data. If the counter
   *   has changed since the previous PING, earlier PINGs no longer count against the client.
   */
  recordPing(nowMs: number, hasOpenCalls: boolean, workFrames: number): boolean {
    if (workFrames !== this.#workFramesAtLast) this.#strikes = 0;
    else if (nowMs - this.#lastMs < (hasOpenCalls ? this.#minTimeMs : IDLE_PING_MIN_MS)) this.#strikes++;
    this.#workFramesAtLast = workFrames;
    this.#lastMs = nowMs;
    return this.#strikes <= STRIKES_MAX;
  }
}
