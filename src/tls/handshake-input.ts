/**
 * Lets JavaScript decide when OpenSSL sees the bytes of a handshake. Node passes a socket's input straight to
 * OpenSSL, and has no hook between the arrival of a certificate chain and the check of its signatures. This file
 * holds all the Node internals that are needed to work around that. DESIGN.md lists the alternatives.
 */

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";

interface TcpHandle {
  readStart(): void;
  readStop(): void;
}

/** Node's HTTP parser. It is the only object that can take over the input of a TCP handle and give it back. */
interface Parser {
  [callback: number]: (() => void) | null;
  initialize(type: number, resource: object): void;
  execute(bytes: Buffer): unknown;
  consume(handle: TcpHandle): void;
  unconsume(): void;
  getCurrentBuffer(): Buffer;
  close(): void;
}

const { HTTPParser } = process.getBuiltinModule("node:_http_common") as {
  readonly HTTPParser: { new (): Parser; readonly REQUEST: number; readonly kOnExecute: number };
};

type WithHandle<H> = { readonly _handle?: H | null };

/** The input of one TLS connection, diverted away from OpenSSL until `release` is called. */
export class HandshakeInput {
  readonly tlsSocket: TLSSocket;
  readonly #socket: Socket;
  #parser: Parser | undefined;

  /**
   * @param socket - A TCP socket whose read buffer is empty.
   * @param begin - Makes Node create the TLS socket on top of `socket`.
   * @param onInput - Receives what the client has sent. Nothing more is read until `resume` is called.
   */
  constructor(socket: Socket, begin: () => void, onInput: (chunk: Buffer) => void) {
    this.#socket = socket;
    this.tlsSocket = tlsSocketCreatedBy(begin);
    const parser = new HTTPParser();
    parser.initialize(HTTPParser.REQUEST, { socket });
    // After one invalid byte, the parser only reports further input and no longer interprets it.
    parser.execute(Buffer.alloc(1));
    parser[HTTPParser.kOnExecute] = () => {
      this.#handle?.readStop();
      onInput(parser.getCurrentBuffer());
    };
    if (this.#handle) parser.consume(this.#handle);
    this.#parser = parser;
    socket.once("close", () => this.release());
  }

  get #handle(): TcpHandle | null | undefined {
    return (this.#socket as WithHandle<TcpHandle>)._handle;
  }

  /** Passes bytes to OpenSSL, which processes them synchronously. */
  feed(bytes: Buffer): void {
    if (this.tlsSocket.destroyed || this.#socket.destroyed) return;
    (this.tlsSocket as WithHandle<{ receive(bytes: Buffer): void }>)._handle?.receive(bytes);
  }

  resume(): void {
    if (!this.tlsSocket.destroyed) this.#handle?.readStart();
  }

  /** Sends all further input straight to OpenSSL again, so that an established connection has no overhead. */
  release(): void {
    const parser = this.#parser;
    if (parser === undefined) return;
    this.#parser = undefined;
    parser.unconsume();
    parser.close();
    this.resume();
  }
}

/** Returns the TLS socket that `create` constructs. A TLS server does not reveal it until the handshake has ended. */
function tlsSocketCreatedBy(create: () => void): TLSSocket {
  const prototype = TLSSocket.prototype as TLSSocket & { _init(...args: unknown[]): void };
  const { _init } = prototype;
  let created: TLSSocket | undefined;
  prototype._init = function (...args) {
    created = this;
    _init.apply(this, args);
  };
  try {
    create();
  } finally {
    prototype._init = _init;
  }
  if (created === undefined)
    throw new Error(`Node ${process.version} did not create a TLS socket for the connection`);
  return created;
}
