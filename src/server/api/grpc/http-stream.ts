/**
 * Lets clients reach the server's ordinary HTTP endpoints over HTTP/2. The gRPC server passes requests that
 * are not gRPC calls to this module.
 */

import { type ClientRequest, request as httpRequest, type IncomingMessage } from "node:http";
import { type Duplex, duplexPair } from "node:stream";
import type { Timer } from "../../../lib/clock.ts";
import { limits } from "../../../lib/limits.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { Hold } from "../memory/memory-pool.ts";
import { http2Error } from "./http2/frames.ts";
import type { RequestHead } from "./http2/request-head.ts";
import { Http2Stream, type StreamHost } from "./http2/stream.ts";

/**
 * Headers that are not copied when an HTTP/2 request is proxied to the internal HTTP/1.1 server. They either
 * apply to a single hop or are set again for the proxied request.
 */
const notForwardedFields = new Set(["te", "expect", "host", "content-length"]);
const connectionSpecificFields = new Set([
  "connection",
  "keep-alive",
  "transfer-encoding",
  "upgrade",
  "proxy-connection",
]);
/**
 * HTTP methods that take no request body. If an HTTP/2 request with such a method has no `content-length`,
 * the server handles it only after the client has sent END_STREAM.
 */
const bodilessMethods = new Set(["GET", "HEAD"]);
/**
 * Backpressure threshold for a non-gRPC HTTP/2 response, in bytes. While more than this is waiting to be sent to the
 * client, no more of the response body is read.
 */
const QUEUED_BYTES_MAX = 65_536;
const noBytes = Buffer.alloc(0);

/**
 * An HTTP/2 request that is not gRPC. It is proxied to the HTTP/1.1 server over an in-memory stream pair, so
 * that the same handlers and limits serve both protocols.
 */
export class HttpStream extends Http2Stream {
  readonly #head: RequestHead;
  readonly #serve: (socket: Duplex) => void;
  readonly #memory: ClientMemory;
  readonly #log: Logger;
  /**
   * Limits how long the server keeps an HTTP/2 stream open after sending the whole response, while it waits
   * for the client to finish the request.
   */
  #endTimer: Timer | undefined;
  #request: ClientRequest | undefined;
  #response: IncomingMessage | undefined;
  #halves: readonly Duplex[] = [];
  /**
   * Bytes of a non-gRPC HTTP/2 request body that have arrived but have not been consumed by the HTTP server yet. The
   * client gets no flow-control credit for these bytes until they are consumed.
   */
  #withheldCreditBytes = 0;
  /**
   * Request body data that waits to be forwarded to the internal HTTP/1.1 server. It is copied into one
   * buffer, because a Buffer object per frame would cost hundreds of bytes even for a one-byte frame.
   */
  #gathered: Buffer = noBytes;
  #gatheredBytes = 0;
  /** The memory of the gathered data, and of the data that is being forwarded. */
  readonly #gatheredHold: Hold;
  /** Bytes of DATA frames that have been received but not yet forwarded to the internal HTTP/1.1 server. */
  #unwrittenBytes = 0;
  #isWriting = false;
  #isClosed = false;

  constructor(
    host: StreamHost,
    id: number,
    head: RequestHead,
    serve: (socket: Duplex) => void,
    memory: ClientMemory,
    log: Logger,
  ) {
    super(host, id, head.declaredBytes);
    this.#head = head;
    this.#serve = serve;
    this.#memory = memory;
    this.#gatheredHold = memory.requests.open(host.account, () =>
      host.abort(this, http2Error.enhanceYourCalm),
    );
    this.#log = log;
  }

  override onOpen(): void {
    this.host.plainRequests++;
    const { method } = this.#head;
    if (method === "CONNECT") {
      this.host.sender.sendHeaders(this, [":status", "405"]);
      this.host.sender.endStream(this, "data");
      return;
    }
    const mayHaveBody = !bodilessMethods.has(method) || this.declaredBytes >= 0;
    if (mayHaveBody || this.isRemoteClosed) this.#dispatch();
  }

  #dispatch(): void {
    const [client, server] = duplexPair();
    this.#halves = [client, server];
    for (const half of this.#halves) this.host.boundary.guard(half);
    // Destroying one half of the in-memory stream pair does not close the other half.
    server.once("close", () => client.destroy());
    this.#memory.share(server, this.host.account);
    const { peer, commonName, isTls: encrypted } = this.host;
    const colon = peer.lastIndexOf(":");
    this.#serve(
      Object.assign(server, {
        remoteAddress: peer.slice(0, colon),
        remotePort: Number(peer.slice(colon + 1)),
        commonName,
        encrypted,
      }),
    );
    let request: ClientRequest;
    try {
      request = httpRequest({
        method: this.#head.method,
        path: this.#head.path,
        headers: this.#headers(),
        setHost: false,
        createConnection: () => client,
      });
    } catch (error) {
      // Node rejected the path or a header. The error message says which.
      client.destroy();
      this.#respondBadRequest(error);
      return;
    }
    this.#request = request;
    this.host.boundary.guard(request);
    request.on("response", (response) => this.#respond(response));
    request.on("error", (error) => this.#abort(error));
    request.on("upgrade", (_response, socket) => socket.destroy());
  }

  override onData(source: Buffer, start: number, end: number, frameBytes: number): void {
    const request = this.#request;
    if (request === undefined || request.destroyed || request.writableEnded) {
      this.host.consumed(this, frameBytes);
      return;
    }
    this.#withheldCreditBytes += frameBytes;
    this.#unwrittenBytes += frameBytes;
    // The data is copied, because a part of a socket read would keep all of that read in memory.
    this.#gather(source, start, end);
    if (!this.#isWriting) this.#writeGathered(request);
  }

  #write(request: ClientRequest, bytes: Buffer, heldBytes: number): void {
    const frameBytes = this.#unwrittenBytes;
    this.#unwrittenBytes = 0;
    this.#isWriting = true;
    request.write(bytes, () => {
      this.#isWriting = false;
      if (this.#isClosed) return;
      this.#memory.requests.add(this.#gatheredHold, -heldBytes);
      this.#withheldCreditBytes -= frameBytes;
      this.host.consumed(this, frameBytes);
      this.#writeGathered(request);
    });
  }

  #gather(source: Buffer, start: number, end: number): void {
    const needed = this.#gatheredBytes + end - start;
    if (needed > this.#gathered.length) {
      const bytes = Math.max(needed, 2 * this.#gathered.length);
      if (!this.#memory.requests.tryAdd(this.#gatheredHold, bytes - this.#gathered.length)) {
        this.#gatheredHold.onDrop();
        return;
      }
      const grown = Buffer.allocUnsafeSlow(bytes);
      this.#gathered.copy(grown, 0, 0, this.#gatheredBytes);
      this.#gathered = grown;
    }
    source.copy(this.#gathered, this.#gatheredBytes, start, end);
    this.#gatheredBytes = needed;
  }

  #writeGathered(request: ClientRequest): void {
    if (this.#unwrittenBytes === 0 || request.destroyed) return;
    const bytes = this.#gathered.subarray(0, this.#gatheredBytes);
    const heldBytes = this.#gathered.length;
    this.#gathered = noBytes;
    this.#gatheredBytes = 0;
    this.#write(request, bytes, heldBytes);
  }

  override onRemoteEnd(): void {
    if (this.#halves.length === 0 && !this.isSendClosed) this.#dispatch();
    if (this.#request !== undefined) {
      this.#writeGathered(this.#request);
      this.#request.end();
    }
    if (this.#endTimer !== undefined) this.#endResponse();
  }

  override onMessageSent(): void {
    if (this.waitingBytes <= QUEUED_BYTES_MAX / 2) this.#response?.resume();
  }

  override onClose(): void {
    this.#isClosed = true;
    this.#memory.requests.release(this.#gatheredHold);
    this.#endTimer?.cancel();
    this.host.plainRequests--;
    this.#request?.destroy();
    this.#response?.destroy();
    for (const half of this.#halves) half.destroy();
    // Return the withheld flow-control credit, because the connection's window outlives the stream.
    this.host.consumed(this, this.#withheldCreditBytes);
  }

  #headers(): string[] {
    const headers = ["host", this.#head.authority];
    const { fields } = this.#head;
    for (let i = 0; i < fields.length; i += 2) {
      const name = fields[i] as string;
      if (name === "host" && this.#head.authority === "") headers[1] = fields[i + 1] as string;
      if (!notForwardedFields.has(name)) headers.push(name, fields[i + 1] as string);
    }
    if (this.declaredBytes >= 0) headers.push("content-length", String(this.declaredBytes));
    else if (!this.isRemoteClosed) headers.push("transfer-encoding", "chunked");
    headers.push("connection", "close");
    return headers;
  }

  #respond(response: IncomingMessage): void {
    this.#response = response;
    this.host.boundary.guard(response);
    const fields = [":status", String(response.statusCode ?? 500)];
    for (let i = 0; i < response.rawHeaders.length; i += 2) {
      const name = (response.rawHeaders[i] as string).toLowerCase();
      if (!connectionSpecificFields.has(name)) fields.push(name, response.rawHeaders[i + 1] as string);
    }
    const { sender } = this.host;
    sender.sendHeaders(this, fields);
    response.on("data", (chunk: Buffer) => {
      if (!sender.sendData(this, chunk) && this.waitingBytes > QUEUED_BYTES_MAX) response.pause();
    });
    response.on("end", () => {
      if (this.isRemoteClosed) this.#endResponse();
      else
        this.#endTimer = this.#memory.clock.after(limits.http2ResponseHoldMsMax, () => this.#endResponse());
    });
    response.on("error", (error) => this.#abort(error));
  }

  #endResponse(): void {
    this.#endTimer?.cancel();
    this.#endTimer = undefined;
    this.host.sender.endStream(this, "data");
  }

  #respondBadRequest(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error);
    const { sender } = this.host;
    sender.sendHeaders(this, [":status", "400", "content-type", "text/plain; charset=utf-8"]);
    sender.sendData(this, Buffer.from(`${text}\n`, "utf8"));
    sender.endStream(this, "data");
  }

  #abort(error: Error): void {
    if (this.#isClosed) return;
    this.#log.debug("aborted an HTTP/2 request", { error });
    this.host.abort(this, http2Error.internalError);
  }
}
