/**
 * Low-level gRPC, HTTP/2 and HTTP/1.1 helpers with which `hostile-cases.ts` sends traffic that no client
 * library would send.
 */

import { type ClientHttp2Session, type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";

/** Returns `message` with the gRPC prefix: the compression flag and the declared length. */
export function frame(message: Buffer, declaredLength = message.length): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(declaredLength, 1);
  return Buffer.concat([head, message]);
}

/** An HTTP/2 connection that does not read from its streams unless the caller does. */
export class NonReadingSession {
  readonly #session: ClientHttp2Session;

  constructor(endpoint: string) {
    this.#session = connectHttp2(`http://${endpoint}`);
    // The server may close the connection. The test cases check for that themselves.
    this.#session.on("error", () => {});
  }

  open(path: string): ClientHttp2Stream {
    const stream = this.#session.request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
    });
    stream.on("error", () => {});
    return stream;
  }

  destroy(): void {
    this.#session.destroy();
  }
}

export interface CallEnd {
  readonly status: string;
  readonly message: string;
}

/**
 * Waits for a call to end. Returns its `grpc-status`, "reset" if the stream closed without one, or "open"
 * after `limitMs`.
 */
export function waitForCallEnd(stream: ClientHttp2Stream, limitMs: number): Promise<CallEnd> {
  return new Promise((resolve) => {
    const settle = (end: CallEnd): void => {
      clearTimeout(timer);
      resolve(end);
    };
    // Do not wait for "close". The status arrives while the request is still open, and the stream closes only
    // after both sides have ended.
    const onHeaders = (headers: Record<string, unknown>): void => {
      const status = headers["grpc-status"];
      if (status === undefined) return;
      settle({ status: String(status), message: decodeURIComponent(String(headers["grpc-message"] ?? "")) });
    };
    const timer = setTimeout(
      () => settle({ status: "open", message: `the call did not end within ${limitMs} ms` }),
      limitMs,
    );
    stream.on("response", onHeaders);
    stream.on("trailers", onHeaders);
    stream.on("close", () => settle({ status: "reset", message: `HTTP/2 error ${stream.rstCode}` }));
    stream.resume();
  });
}

export interface FloodEnd {
  /** Number of bytes that the client sent before the connection was closed or the time was up. */
  readonly sentBytes: number;
  readonly closed: boolean;
  /** The first bytes of the response, as Latin-1 text. */
  readonly response: string;
}

/** Sends `first`, then repeats `chunk` until `limitBytes` are sent or the server closes the connection. */
export function flood(
  endpoint: string,
  first: Buffer,
  chunk: Buffer,
  limitBytes: number,
  limitMs: number,
): Promise<FloodEnd> {
  return new Promise((resolve) => {
    const [host = "", port = ""] = endpoint.split(":");
    const socket: Socket = connect(Number(port), host);
    let [sentBytes, response, settled] = [0, "", false];
    const settle = (closed: boolean): void => {
      if (settled) return;
      settled = true;
      clearTimeout(timer);
      socket.destroy();
      resolve({ sentBytes, closed, response });
    };
    const timer = setTimeout(() => settle(false), limitMs);
    const send = (): void => {
      while (!settled && sentBytes < limitBytes) {
        sentBytes += chunk.length;
        if (!socket.write(chunk)) {
          socket.once("drain", send);
          return;
        }
      }
    };
    socket.on("data", (data) => {
      if (response.length < 200) response += data.toString("latin1");
    });
    socket.on("error", () => settle(true));
    socket.on("close", () => settle(true));
    socket.on("connect", () => {
      socket.write(first);
      send();
    });
  });
}

const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

function http2Frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(type, 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

const HEADERS = 1;
const SETTINGS = 4;
const CONTINUATION = 9;

/**
 * HPACK encoding of ":method: POST" and ":scheme: http" from the static table, and ":path: /x" as a literal.
 */
const PSEUDO_HEADERS = Buffer.concat([Buffer.from([0x83, 0x86, 0x04, 0x02]), Buffer.from("/x")]);

/**
 * Returns the start of an unterminated header block, and a 16 KiB CONTINUATION frame of identical small
 * headers.
 */
export function endlessHeaders(): { first: Buffer; chunk: Buffer } {
  // A literal without indexing, with a one-byte name and a 100-byte value.
  const header = Buffer.concat([
    Buffer.from([0x00, 0x01]),
    Buffer.from("x"),
    Buffer.from([100]),
    Buffer.alloc(100, "y"),
  ]);
  const piece = Buffer.concat(Array.from({ length: Math.floor(16_384 / header.length) }, () => header));
  return {
    first: Buffer.concat([
      PREFACE,
      http2Frame(SETTINGS, 0, 0, Buffer.alloc(0)),
      http2Frame(HEADERS, 0, 1, PSEUDO_HEADERS),
    ]),
    chunk: http2Frame(CONTINUATION, 0, 1, piece),
  };
}

/**
 * Returns the start of a header whose value has a declared length of 100 MB, and a CONTINUATION frame with
 * part of that value.
 */
export function hugeHeaderValue(): { first: Buffer; chunk: Buffer } {
  // HPACK encodes the length as an integer with a 7-bit prefix (RFC 7541, section 5.1).
  const length = [0x7f];
  let rest = 100_000_000 - 127;
  while (rest >= 128) {
    length.push((rest % 128) + 128);
    rest = Math.floor(rest / 128);
  }
  length.push(rest);
  const headerStart = Buffer.concat([
    PSEUDO_HEADERS,
    Buffer.from([0x00, 0x01]),
    Buffer.from("x"),
    Buffer.from(length),
  ]);
  return {
    first: Buffer.concat([
      PREFACE,
      http2Frame(SETTINGS, 0, 0, Buffer.alloc(0)),
      http2Frame(HEADERS, 0, 1, headerStart),
    ]),
    chunk: http2Frame(CONTINUATION, 0, 1, Buffer.alloc(16_384, "y")),
  };
}

/**
 * Returns the start of an HTTP/1.1 request with an unterminated header, and a chunk of that header's value.
 */
export function endlessHttp1Header(): { first: Buffer; chunk: Buffer } {
  return { first: Buffer.from("GET /health HTTP/1.1\r\nHost: x\r\nX: "), chunk: Buffer.alloc(65_536, "y") };
}
