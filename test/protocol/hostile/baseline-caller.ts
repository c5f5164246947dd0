import { connect, type Socket } from "node:net";
import {
  call,
  FrameReader,
  frame,
  frameFlag,
  frameType,
  grpcMessage,
  PREFACE,
  type ReceivedFrame,
  settings,
  settingsAck,
  windowUpdate,
} from "../http2-frames.ts";

/** The largest increment that the initial window allows. The test never uses up this much. */
const WINDOW_INCREMENT_MAX = 2 ** 31 - 65_536;

interface OpenCall {
  readonly streamId: number;
  readonly parts: Buffer[];
  resolve(response: Buffer): void;
  reject(error: Error): void;
}

/**
 * A minimal gRPC client that makes one unary call at a time on its own connection.
 *
 * It writes frames directly because, with a client library, the p99 latency was dominated by the client's own
 * garbage collection.
 */
export class BaselineCaller {
  readonly #socket: Socket;
  readonly #reader = new FrameReader();
  #open: OpenCall | undefined;
  #nextStreamId = 1;

  constructor(port: number) {
    this.#socket = connect({ port, host: "127.0.0.1", noDelay: true });
    this.#socket.on("error", () => {}); // The "close" event follows and handles the failure.
    this.#socket.on("close", () => this.#fail("the connection was closed"));
    this.#socket.on("data", (chunk: Buffer) => {
      for (const received of this.#reader.read(chunk)) this.#onFrame(received);
    });
    this.#socket.write(Buffer.concat([PREFACE, settings(), windowUpdate(0, WINDOW_INCREMENT_MAX)]));
  }

  /** Returns the response message. Rejects if the call fails or takes longer than `limitMs`. */
  async call(path: string, message: Buffer, limitMs: number): Promise<Buffer> {
    if (this.#socket.destroyed) throw new Error("the connection was closed");
    const streamId = this.#nextStreamId;
    this.#nextStreamId += 2;
    const timer = setTimeout(() => this.#fail(`no response after ${limitMs} ms`), limitMs);
    try {
      return await new Promise<Buffer>((resolve, reject) => {
        this.#open = { streamId, parts: [], resolve, reject };
        this.#socket.write(call(streamId, path, message));
      });
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#socket.destroy();
  }

  #onFrame({ type, flags, streamId, payload }: ReceivedFrame): void {
    const isAck = (flags & frameFlag.ack) !== 0;
    if (type === frameType.settings && !isAck) this.#socket.write(settingsAck);
    else if (type === frameType.ping && !isAck)
      this.#socket.write(frame(frameType.ping, frameFlag.ack, 0, payload));
    else if (type === frameType.goaway) this.#fail(`GOAWAY ${payload.readUInt32BE(4)}`);
    else if (streamId === this.#open?.streamId) this.#onResponseFrame(this.#open, type, flags, payload);
  }

  #onResponseFrame(open: OpenCall, type: number, flags: number, payload: Buffer): void {
    if (type === frameType.rstStream) this.#fail(`RST_STREAM ${payload.readUInt32BE(0)}`);
    else if (type === frameType.data) open.parts.push(payload);
    else if (type === frameType.headers && (flags & frameFlag.endStream) !== 0) {
      this.#open = undefined;
      const response = Buffer.concat(open.parts);
      // A failed call has no message before its trailers.
      if (response.length < GRPC_HEAD_BYTES) open.reject(new Error("the call failed"));
      else open.resolve(response.subarray(GRPC_HEAD_BYTES));
    }
  }

  #fail(reason: string): void {
    const open = this.#open;
    this.#open = undefined;
    open?.reject(new Error(reason));
  }
}

const GRPC_HEAD_BYTES = grpcMessage(Buffer.alloc(0)).length;
