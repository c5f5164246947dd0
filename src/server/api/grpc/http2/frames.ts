/** Constants and helpers for the HTTP/2 frame format (RFC 9113 sections 4, 6 and 7). */

/** The client connection preface (RFC 9113 section 3.4). */
export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");
export const FRAME_HEADER_BYTES = 9;
/**
 * The initial SETTINGS_MAX_FRAME_SIZE. It is the largest payload that this server accepts, and every client
 * must accept it.
 */
export const FRAME_PAYLOAD_BYTES_MAX = 16_384;
/** Initial size of the connection and stream flow-control windows (RFC 9113 section 6.9.2). */
export const WINDOW_BYTES_INITIAL = 65_535;
export const WINDOW_BYTES_MAX = 2_147_483_647;
const STREAM_ID_MAX = 2_147_483_647;

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const frameFlag = { endStream: 0x1, ack: 0x1, endHeaders: 0x4, padded: 0x8, priority: 0x20 } as const;

export const setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const http2Error = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  enhanceYourCalm: 11,
} as const;
export type Http2ErrorCode = (typeof http2Error)[keyof typeof http2Error];

/**
 * A connection error (RFC 9113 section 5.4.1), which causes a GOAWAY with `code`. The message is logged but
 * never sent.
 */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";
  readonly code: Http2ErrorCode;

  constructor(code: Http2ErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/**
 * Reports an HTTP/2 connection error by throwing ConnectionError. The connection then sends GOAWAY with `code` and
 * closes.
 */
export function failConnection(code: Http2ErrorCode, message: string): never {
  throw new ConnectionError(code, message);
}

/** Writes a 9-byte frame header and returns the offset after it. */
export function writeFrameHeader(
  target: Buffer,
  offset: number,
  payloadBytes: number,
  type: number,
  flags: number,
  streamId: number,
): number {
  target[offset] = payloadBytes >>> 16;
  target[offset + 1] = payloadBytes >>> 8;
  target[offset + 2] = payloadBytes;
  target[offset + 3] = type;
  target[offset + 4] = flags;
  return writeUint32(target, offset + 5, streamId);
}

export function writeUint32(target: Buffer, offset: number, value: number): number {
  target[offset] = value >>> 24;
  target[offset + 1] = value >>> 16;
  target[offset + 2] = value >>> 8;
  target[offset + 3] = value;
  return offset + 4;
}

export function readUint32(source: Buffer, offset: number): number {
  return (
    ((source[offset] as number) * 16_777_216 +
      (((source[offset + 1] as number) << 16) |
        ((source[offset + 2] as number) << 8) |
        (source[offset + 3] as number))) >>>
    0
  );
}

/** Reads a 32-bit field and ignores its highest bit, which is reserved. */
export function readUint31(source: Buffer, offset: number): number {
  return readUint32(source, offset) & STREAM_ID_MAX;
}

/**
 * Returns the number of padding bytes at the end of the payload, or -1 if the frame does not have the PADDED
 * flag.
 */
export function paddingOf(flags: number, source: Buffer, start: number, end: number): number {
  if ((flags & frameFlag.padded) === 0) return -1;
  const padding = source[start];
  if (start === end || padding === undefined || padding >= end - start)
    failConnection(http2Error.protocolError, "padding does not fit in the frame payload");
  return padding;
}
