/** Carries a streaming call of the JSON gateway over a WebSocket. The `ws` package is loaded on first use. */

import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { WebSocket } from "ws";
import { boundaryOf } from "../../../../lib/exceptions/connection-boundary.ts";
import { costBytes, SMALL_REQUEST_BYTES } from "../../memory/client-account.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Hold, MemoryPool } from "../../memory/memory-pool.ts";

/** Close code for a call that has ended (RFC 6455, section 7.4.1). An error is sent as a message before it. */
const NORMAL_CLOSURE = 1000;
/** Size of the smallest header of a frame from a client, in bytes. */
const FRAME_HEADER_BYTES = 6;
/** Maximum number of frames in one message. Each frame takes memory, however small it is. */
const FRAGMENTS_MAX = 1_024;
/** Maximum number of consecutive pings whose answers find earlier output still unread. */
const UNREAD_PONGS_MAX = 32;

/**
 * Completes a WebSocket handshake and passes the connection to `onOpen`. If the handshake is malformed,
 * responds with status 400 and closes the connection instead.
 */
export async function acceptWebSocket(
  req: IncomingMessage,
  { messageBytesMax, memory }: { readonly messageBytesMax: number; readonly memory: ClientMemory },
  onOpen: (body: WebSocketBody) => void,
): Promise<void> {
  const { WebSocketServer } = await import("ws");
  const server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    maxPayload: messageBytesMax,
    maxFragments: FRAGMENTS_MAX,
    // One read can contain thousands of messages, so each gets its own event-loop iteration.
    allowSynchronousEvents: false,
    // The other offered subprotocol is the token, which must not be echoed.
    handleProtocols: (offered) => (offered.has("Bearer") ? "Bearer" : false),
  });
  server.handleUpgrade(req, req.socket, Buffer.alloc(0), (webSocket) => {
    const body = new WebSocketBody(webSocket, req.socket, memory);
    // Messages are delivered in later event-loop iterations, outside the socket's own events.
    for (const emitter of [webSocket, body]) boundaryOf(req.socket)?.guard(emitter);
    onOpen(body);
  });
}

/**
 * A WebSocket in the form of an HTTP request body and response body. Reading returns the client's messages.
 * Each written line is sent as one text message, without its newline.
 *
 * Received bytes count toward the memory for requests until the reader has processed them.
 */
class WebSocketBody extends Duplex {
  readonly socket: Socket;
  readonly #webSocket: WebSocket;
  readonly #pool: MemoryPool;
  readonly #hold: Hold;
  /** Received bytes that are not yet part of a complete message. */
  #partialBytes = 0;
  /** Number of chunks read from the WebSocket's connection since the last complete message, ping or pong. */
  #chunkCount = 0;
  #lastChunkBytes = 0;
  #unreadPongs = 0;
  /** Total size of the WebSocket messages that have been received completely but not yet processed, in bytes. */
  #unprocessedBytes = 0;

  constructor(webSocket: WebSocket, socket: Socket, memory: ClientMemory) {
    super();
    this.socket = socket;
    this.#webSocket = webSocket;
    this.#pool = memory.requests;
    this.#hold = memory.requests.open(memory.accountOf(socket), () => this.destroy());
    socket.prependListener("data", ({ length }: Buffer) => {
      this.#lastChunkBytes = length;
      this.#partialBytes += length;
      this.#chunkCount++;
      this.#count();
    });
    const onParsed = ({ length }: Buffer): void => {
      this.#partialBytes = Math.max(0, this.#partialBytes - length - FRAME_HEADER_BYTES);
      this.#chunkCount = 0;
      this.#count();
    };
    // `ws` answers every ping, whether or not the client reads the answers.
    webSocket.on("ping", () => {
      if (socket.writableLength > 0 && ++this.#unreadPongs > UNREAD_PONGS_MAX) this.destroy();
      else if (socket.writableLength === 0) this.#unreadPongs = 0;
    });
    webSocket.on("ping", onParsed).on("pong", onParsed);
    webSocket.on("message", (message: Buffer) => {
      // Frame headers can be larger than assumed. This cap keeps the uncounted header bytes from accumulating.
      this.#partialBytes = Math.min(this.#partialBytes, message.length + this.#lastChunkBytes);
      this.#unprocessedBytes += message.length;
      onParsed(message);
      if (!this.push(message)) webSocket.pause();
    });
    // After a protocol error, `ws` sends the close code and then emits "close".
    webSocket.on("error", () => {}).on("close", () => this.destroy());
    this.on("error", () => {});
    this.on("resume", () => {
      if (this.isPaused()) return;
      this.#unprocessedBytes = this.readableLength;
      this.#count();
    });
  }

  override _read(): void {
    this.#webSocket.resume();
  }

  override _writev(lines: { chunk: Buffer }[], done: () => void): void {
    const onSent = (error?: Error | null): void => {
      if (error) this.destroy();
      done();
    };
    for (const [i, { chunk }] of lines.entries())
      this.#webSocket.send(
        chunk.subarray(0, -1),
        { binary: false },
        i === lines.length - 1 ? onSent : undefined,
      );
  }

  override _final(done: () => void): void {
    this.#webSocket.close(NORMAL_CLOSURE);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#pool.release(this.#hold);
    this.#webSocket.terminate();
    done(error);
  }

  #count(): void {
    if (this.destroyed) return;
    const bytes = this.#partialBytes + this.#chunkCount * costBytes.chunk + this.#unprocessedBytes;
    const hold = this.#hold;
    // The hold grows in steps, like a buffer, so that a trickle of bytes does not count as progress.
    if (bytes <= SMALL_REQUEST_BYTES) this.#pool.release(hold);
    else if (bytes < hold.bytes / 2) this.#pool.add(hold, bytes - hold.bytes);
    else if (bytes > hold.bytes && !this.#pool.tryGrowTo(hold, Math.ceil(1.5 * bytes))) this.destroy();
  }
}
