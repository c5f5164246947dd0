/** A gRPC proxy between a command and a member, which lets the test hold, drop and delay single KV requests. */

import { once } from "node:events";
import * as http2 from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { decodeTxnRequest, unaryMethods } from "../../../src/codec/index.ts";

/** The bytes in front of each gRPC message. */
const FRAME_HEADER_BYTES = 5;

/** A request that the proxy holds until the test decides about it. */
export interface HeldRequest {
  /** The keys that the request puts or deletes. A read has none. */
  readonly writtenKeys: readonly string[];
  /** Sends the request to the member. Resolves with true if the member has responded without an error. */
  forward(): Promise<boolean>;
  /** Returns true if the command has cancelled the request or has exited. */
  isAbandoned(): boolean;
  /** Passes the member's response on, or closes the connection if there is none. */
  respond(): void;
  /** Closes the command's connection. */
  disconnect(): void;
}

export class RequestProxy {
  /** The member that receives the next request. */
  target: string;
  readonly #server = http2.createServer();
  readonly #upstreams = new Map<string, http2.ClientHttp2Session>();
  readonly #sockets: Socket[] = [];
  readonly #onRequest: (request: HeldRequest) => void;

  constructor(target: string, onRequest: (request: HeldRequest) => void) {
    this.target = target;
    this.#onRequest = onRequest;
    this.#server.on("connection", (socket: Socket) => this.#sockets.push(socket));
    this.#server.on("stream", (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders) => {
      stream.on("error", ignore);
      if (headers[":path"]?.startsWith("/etcdserverpb.KV/")) void this.#hold(stream, headers);
      else this.#pipe(stream, headers);
    });
  }

  /** Returns the endpoint for the command. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
    for (const upstream of this.#upstreams.values()) upstream.destroy();
  }

  #disconnect(): void {
    for (const socket of this.#sockets.splice(0)) socket.destroy();
  }

  async #hold(stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders): Promise<void> {
    const body = await buffer(stream.iterator({ destroyOnReturn: false })).catch(ignore);
    if (body === undefined || body.length === 0) return;
    let head: http2.IncomingHttpHeaders | undefined;
    let trailers: http2.IncomingHttpHeaders | undefined;
    const chunks: Buffer[] = [];
    const disconnect = (): void => this.#disconnect();
    this.#onRequest({
      writtenKeys: writtenKeysOf(headers[":path"], body),
      forward: async () => {
        const call = this.#call(headers);
        call.on("response", (received) => (head = received));
        call.on("trailers", (received) => (trailers = received));
        call.on("data", (chunk: Buffer) => chunks.push(chunk));
        await new Promise((resolve) => call.end(body).on("close", resolve));
        return trailers?.["grpc-status"] === "0";
      },
      isAbandoned: () => stream.closed || stream.destroyed,
      respond() {
        if (stream.destroyed) return;
        if (head?.["grpc-status"] !== undefined) stream.respond(head, { endStream: true });
        else if (trailers === undefined) disconnect();
        else {
          stream.respond(head, { waitForTrailers: true });
          stream.once("wantTrailers", () => stream.sendTrailers(trailers!)).end(Buffer.concat(chunks));
        }
      },
      disconnect,
    });
  }

  #pipe(stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders): void {
    const call = this.#call(headers);
    let trailers: http2.IncomingHttpHeaders = { "grpc-status": "14" };
    stream.pipe(call);
    stream.on("close", () => call.close(http2.constants.NGHTTP2_CANCEL));
    call.on("trailers", (received) => (trailers = received));
    call.on("close", () => {
      if (stream.headersSent) stream.end();
      else if (!stream.destroyed && !stream.closed) stream.respond(trailers, { endStream: true });
    });
    call.on("response", (head) => {
      if (stream.destroyed || stream.closed) return;
      if (head["grpc-status"] !== undefined) return stream.respond(head, { endStream: true });
      stream.respond(head, { waitForTrailers: true });
      call.pipe(stream.once("wantTrailers", () => stream.sendTrailers(trailers)));
    });
  }

  #call(headers: http2.IncomingHttpHeaders): http2.ClientHttp2Stream {
    let upstream = this.#upstreams.get(this.target);
    if (upstream === undefined || upstream.closed || upstream.destroyed) {
      upstream = http2.connect(`http://${this.target}`).on("error", ignore);
      this.#upstreams.set(this.target, upstream);
    }
    return upstream.request(headers).on("error", ignore);
  }
}

function writtenKeysOf(path: string | undefined, body: Buffer): string[] {
  if (path !== unaryMethods.txn.path) return [];
  return decodeTxnRequest(body.subarray(FRAME_HEADER_BYTES)).success.flatMap((operation) =>
    operation.case === "put" || operation.case === "deleteRange" ? [operation.request.key] : [],
  );
}

/** Broken connections are part of the test. The command's report shows whether it has coped with them. */
function ignore(): undefined {
  return undefined;
}
