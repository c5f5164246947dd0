import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import { Duplex } from "node:stream";
import { EXCEPTION_MESSAGE } from "../../../src/lib/exceptions/connection-boundary.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import type { Transport, TransportFactory } from "../../../src/server/api/index.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { transportOptions } from "../../contract/transport-fixture.ts";
import { CallRecords } from "../differential/call-records.ts";
import { FastClock } from "../hostile/fast-clock.ts";
import { grpcMessage } from "../http2-frames.ts";
import { SYNTHETIC, syntheticMethods } from "../synthetic-methods.ts";
import { waitForEvent } from "../timeout.ts";

const SPEEDUP = 100;

/** A mutated request can make a synthetic method throw too, so the innermost frame of either side decides. */
function isTransportBug(logged: string): boolean {
  const thrower = /synthetic-methods\.ts|src[\\/]server/.exec(logged)?.[0];
  return logged.startsWith(EXCEPTION_MESSAGE) && thrower !== "synthetic-methods.ts";
}

/** The transport that the fuzzer attacks, running in the fuzzer's process. */
export class FuzzTarget {
  readonly records = new CallRecords();
  readonly #transport: Transport;
  #port = 0;

  private constructor(factory: TransportFactory, onException: (text: string) => void) {
    this.#transport = factory(this.records.recorded(syntheticMethods), {
      ...transportOptions,
      messageBytesMax: 4_096,
      headerBytesMax: 16_384,
      config: defaultConfig({ concurrentStreamsMax: 100 }),
      clock: new FastClock(SPEEDUP),
      log: {
        ...silentLogger,
        error(message, { error } = {}) {
          const text = `${message}: ${error instanceof Error ? error.stack : error}`;
          if (isTransportBug(text)) onException(text);
        },
      },
    });
  }

  /** @param onException - Called for each exception that the transport catches and answers by closing a connection. */
  static async start(factory: TransportFactory, onException: (text: string) => void): Promise<FuzzTarget> {
    const target = new FuzzTarget(factory, onException);
    target.#port = await target.#transport.listen();
    return target;
  }

  /**
   * Returns the client end of a new connection. For a transport that accepts any Duplex, this could return an
   * in-memory pair.
   */
  connect(): Duplex {
    return connectTcp(this.#port, "127.0.0.1");
  }

  close(): Promise<void> {
    return this.#transport.close(0);
  }

  /**
   * Makes a valid call on a new connection. Returns a description of the failure, or undefined if the call
   * succeeded.
   */
  async checkValidCall(): Promise<string | undefined> {
    const socket = this.connect();
    const session = connectHttp2("http://test", { createConnection: () => socket });
    session.on("error", () => {});
    try {
      const message = Buffer.from("a valid call");
      const stream = session.request({
        ":method": "POST",
        ":path": `${SYNTHETIC}/EchoLater`,
        "content-type": "application/grpc",
        te: "trailers",
      });
      const parts: Buffer[] = [];
      let status: unknown;
      stream.on("error", () => {});
      stream.on("data", (chunk: Buffer) => parts.push(chunk));
      stream.on("trailers", (trailers) => {
        status = trailers["grpc-status"];
      });
      stream.end(grpcMessage(message));
      if (!(await waitForEvent((done) => stream.on("close", done)))) return "a valid call timed out";
      if (status !== "0") return `a valid call ended with status ${String(status)}`;
      return Buffer.concat(parts).equals(grpcMessage(message))
        ? undefined
        : "a valid call returned the wrong response";
    } finally {
      session.destroy();
    }
  }

  /**
   * Records the bytes that Node's HTTP/2 client sends for several kinds of call, including Huffman strings
   * and table entries.
   */
  async recordSession(): Promise<Buffer> {
    const tap = new Tap(this.connect());
    const session = connectHttp2("http://test", { createConnection: () => tap });
    session.on("error", () => {});
    for (const method of ["Echo", "Chat", "Fail", "Quiet", "Echo"]) {
      const stream = session.request({
        ":method": "POST",
        ":path": `${SYNTHETIC}/${method}`,
        "content-type": "application/grpc",
        te: "trailers",
        "x-recorded": method,
        "grpc-timeout": "10S",
      });
      stream.on("error", () => {});
      stream.resume();
      stream.write(grpcMessage(Buffer.from("one")));
      if (method === "Quiet") stream.close(8);
      else stream.end(grpcMessage(Buffer.from("two")));
      await waitForEvent((done) => stream.on("close", done));
    }
    session.destroy();
    return Buffer.concat(tap.written);
  }
}

/** A duplex stream that records the bytes written to the server. */
class Tap extends Duplex {
  readonly written: Buffer[] = [];
  readonly #inner: Duplex;

  constructor(inner: Duplex) {
    super();
    this.#inner = inner;
    inner.on("data", (chunk: Buffer) => this.push(chunk));
    inner.on("end", () => this.push(null));
    inner.on("error", () => {});
    inner.on("close", () => this.destroy());
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.written.push(chunk);
    this.#inner.write(chunk, () => done());
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#inner.destroy();
    done(error);
  }
}
