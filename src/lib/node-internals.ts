/**
 * The only module that uses private or undocumented interfaces of Node, which a policy test checks. Every function
 * has a fallback for a release that lacks its interface. `missingInternals` tells a starting member what to warn of.
 *
 * Node's HTTP and TLS modules are loaded on first use, because the command-line program also imports this file.
 */

import type { Server as HttpServer } from "node:http";
import { Socket } from "node:net";
import type { Duplex, Readable } from "node:stream";
import type { TLSSocket, Server as TlsServer } from "node:tls";

/** The native object behind a socket. */
interface Handle {
  /** The TCP handle below a TLS handle. */
  readonly _parent?: Handle;
  readonly bytesWritten?: number;
  /** Number of bytes that have been written to the socket but that the kernel has not accepted yet. */
  readonly writeQueueSize?: number;
  /** True if the socket's stream wants input. `readStop` and `readStart` do not change it. */
  readonly reading?: boolean;
  readStart?(): void;
  readStop?(): void;
  receive?(bytes: Buffer): void;
  setBlocking?(isBlocking: boolean): void;
}

function handleOf(stream: object): Handle | undefined {
  return (stream as { readonly _handle?: Handle | null })._handle ?? undefined;
}

/** Returns the TCP socket below a TLS socket, or else the socket itself. */
export function acceptedSocketOf<S extends Duplex>(socket: S): S | Socket {
  return (socket as { readonly _parent?: Socket | null })._parent ?? socket;
}

/** Returns the number of bytes that the kernel has accepted from a socket. The fallback counts only complete writes. */
export function sentBytesOf(socket: Duplex): number {
  const handle = handleOf(socket);
  if (handle?.bytesWritten !== undefined && handle.writeQueueSize !== undefined)
    return handle.bytesWritten - handle.writeQueueSize;
  return socket instanceof Socket ? socket.bytesWritten - socket.writableLength : 0;
}

/** Stops or restarts reading from the kernel, if the socket's stream wants input. A paused stream would still read 64 KiB. */
export function setKernelReading(socket: Duplex, isReading: boolean): void {
  const handle = handleOf(socket);
  if (!handle?.reading || !handle.readStart || !handle.readStop) return;
  if (isReading) handle.readStart();
  else handle.readStop();
}

/**
 * Keeps Node from timing out a TLS connection as idle while the client is slowly reading a large write.
 *
 * Node detects write progress by watching the socket handle's `writeQueueSize`. On a TLS handle, that value
 * stays constant until the whole write is sent. This function makes it report the value of the underlying TCP
 * handle instead.
 */
export function exposeWriteProgress(socket: Duplex): void {
  const handle = handleOf(socket);
  const parent = handle?._parent;
  if (handle && parent)
    Reflect.defineProperty(handle, "writeQueueSize", { get: () => parent.writeQueueSize });
}

/**
 * Puts a standard stream back into blocking mode. Node does this on a normal exit but not when it is killed,
 * and the next program that uses the pipe would then fail to read or write.
 */
export function restoreBlockingMode(stream: object | undefined): void {
  handleOf(stream ?? {})?.setBlocking?.(true);
}

/** Returns the number of chunks in a stream's read buffer. */
export function bufferedChunksOf(stream: Readable): number {
  return (stream as { readonly readableBuffer?: { readonly length?: number } }).readableBuffer?.length ?? 0;
}

/** The fields of Node's asynchronous resources that lead to a socket or a stream. */
interface Resource {
  /** Set on the resource of the HTTP parser. */
  readonly socket?: unknown;
  /** Set on a write or shutdown request. */
  readonly handle?: object | null;
  /** Set on a `process.nextTick` callback. That of a completed write has the stream in a field. */
  readonly args?: readonly ({ readonly stream?: unknown } | null | undefined)[];
}

/** Returns the objects, such as sockets and streams, on whose behalf an asynchronous resource runs its callback. */
export function subjectsOf(resource: Resource): unknown[] {
  const { socket, handle, args = [] } = resource;
  const streams = args.map((each) => each?.stream);
  return [socket, ...args, ...streams, ...ownersOf(resource), ...ownersOf(handle ?? {})];
}

/** Returns the JavaScript object that a native handle belongs to, which Node stores under a private symbol. */
function ownersOf(handle: object): unknown[] {
  return Object.getOwnPropertySymbols(handle)
    .filter(({ description }) => description === "owner_symbol")
    .map((symbol) => Reflect.get(handle, symbol));
}

/** Returns whether a response owns the connection. That includes those that Node sends without an event, such as 417. */
export function hasResponse(socket: Duplex): boolean {
  return Boolean((socket as { _httpMessage?: unknown })._httpMessage);
}

/** Makes an HTTP server respond to a client that has half-closed its connection after the request. */
export function allowHalfOpen(server: HttpServer): void {
  Object.assign(server, { httpAllowHalfOpen: true });
}

/**
 * Makes a TLS server trust every certificate in its CA file, including intermediate CAs, because `tls.Server` ignores
 * the `allowPartialTrustChain` option. Returns false if that is not possible.
 */
export function allowPartialChains(server: TlsServer): boolean {
  type Credentials = { readonly context?: { setAllowPartialTrustChain?(): void } };
  const context = (server as { readonly _sharedCreds?: Credentials })._sharedCreds?.context;
  context?.setAllowPartialTrustChain?.();
  return context?.setAllowPartialTrustChain !== undefined;
}

/** Node's HTTP parser. It is the only object that can take over the input of a TCP handle and give it back. */
interface Parser {
  [callback: number]: (() => void) | null;
  initialize(type: number, resource: object): void;
  execute(bytes: Buffer): unknown;
  consume(handle: Handle): void;
  unconsume(): void;
  getCurrentBuffer(): Buffer;
  close(): void;
}

interface ParserModule {
  readonly HTTPParser: { new (): Parser; readonly REQUEST: number; readonly kOnExecute: number };
}

/** Loads the deprecated module (DEP0199) that exports the HTTP parser. Only members with TLS need it. */
function parserModule(): ParserModule {
  return process.getBuiltinModule("node:_http_common") as ParserModule;
}

/**
 * The input of one TLS connection, diverted away from OpenSSL until `release` is called. Node passes a socket's input
 * straight to OpenSSL, and has no hook between the arrival of a certificate chain and the check of its signatures.
 * `src/tls/DESIGN.md` lists the alternatives.
 */
export class HandshakeInput {
  static #isSupported: boolean | undefined;
  readonly tlsSocket: TLSSocket;
  readonly #socket: Socket;
  #parser: Parser | undefined;

  /** Whether this release of Node has everything that the class needs. If not, the constructor throws. */
  static get isSupported(): boolean {
    HandshakeInput.#isSupported ??= probe((socket) => {
      const input = new HandshakeInput(
        socket,
        () => createTlsSocket(socket),
        () => {},
      );
      const { readStart, readStop } = handleOf(socket) ?? {};
      const methods = [
        readStart,
        readStop,
        handleOf(input.tlsSocket)?.receive,
        input.#parser?.getCurrentBuffer,
      ];
      input.tlsSocket.destroy();
      input.release();
      return !methods.includes(undefined) && parserModule().HTTPParser.kOnExecute !== undefined;
    });
    return HandshakeInput.#isSupported;
  }

  /**
   * @param socket - A TCP socket whose read buffer is empty.
   * @param begin - Makes Node create the TLS socket on top of `socket`.
   * @param onInput - Receives what the client has sent. Nothing more is read until `resume` is called.
   */
  constructor(socket: Socket, begin: () => void, onInput: (chunk: Buffer) => void) {
    const { HTTPParser } = parserModule();
    this.#socket = socket;
    this.tlsSocket = tlsSocketCreatedBy(begin);
    const parser = new HTTPParser();
    parser.initialize(HTTPParser.REQUEST, { socket });
    // After one invalid byte, the parser only reports further input and no longer interprets it.
    parser.execute(Buffer.alloc(1));
    parser[HTTPParser.kOnExecute] = () => {
      handleOf(socket)?.readStop?.();
      onInput(parser.getCurrentBuffer());
    };
    const handle = handleOf(socket);
    if (handle) parser.consume(handle);
    this.#parser = parser;
    socket.once("close", () => this.release());
  }

  /** Passes bytes to OpenSSL, which processes them synchronously. */
  feed(bytes: Buffer): void {
    if (!this.tlsSocket.destroyed && !this.#socket.destroyed) handleOf(this.tlsSocket)?.receive?.(bytes);
  }

  resume(): void {
    if (!this.tlsSocket.destroyed) handleOf(this.#socket)?.readStart?.();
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
  const { TLSSocket } = process.getBuiltinModule("node:tls");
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

const ignore = (): void => {};

/** Runs `test` with a TCP socket that never connects, because its name lookup never ends. An exception counts as false. */
function probe(test: (socket: Socket) => boolean): boolean {
  const socket = new Socket().on("error", ignore);
  try {
    return test(socket.connect({ host: "localhost", port: 1, lookup: ignore }));
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

/** Creates a TLS socket for a probe. The empty list of CAs saves loading the root certificates. */
function createTlsSocket(socket: Socket): TLSSocket {
  const { TLSSocket, createSecureContext } = process.getBuiltinModule("node:tls");
  const secureContext = createSecureContext({ ca: [] });
  return new TLSSocket(socket, { isServer: true, secureContext }).on("error", ignore);
}

/** A private interface of Node, and what a member does differently without it. */
export interface Internal {
  readonly name: string;
  readonly effect: string;
}

const internals: readonly (Internal & { readonly isForTls?: true; test(socket: Socket): boolean })[] = [
  {
    name: "socket handles",
    effect: "slow readers are disconnected sooner, and clients can exceed their memory limit for longer",
    test(socket) {
      const { bytesWritten, writeQueueSize, readStart, readStop } = handleOf(socket) ?? {};
      return ![bytesWritten, writeQueueSize, readStart, readStop].includes(undefined);
    },
  },
  {
    name: "owners of handles",
    effect: "an exception in a socket's callback stops the member instead of closing one connection",
    test: (socket) => ownersOf(handleOf(socket) ?? {}).includes(socket),
  },
  {
    name: "state of the HTTP server",
    effect: "HTTP requests can fail if the client half-closes its connection",
    test(socket) {
      const http = process.getBuiltinModule("node:http");
      const req = new http.IncomingMessage(socket);
      new http.ServerResponse(req).assignSocket(socket);
      return hasResponse(socket) && "httpAllowHalfOpen" in new http.Server();
    },
  },
  {
    name: "input of TLS handshakes",
    effect:
      "only the start of a handshake is queued and its size is not limited, so untrusted clients can delay this member",
    isForTls: true,
    test: () => HandshakeInput.isSupported,
  },
  {
    name: "parents of TLS sockets",
    effect:
      "TLS connections count twice toward memory limits, and shutdown closes them without a grace period",
    isForTls: true,
    test(socket) {
      const tlsSocket = createTlsSocket(socket);
      const isLinked = acceptedSocketOf(tlsSocket) === socket && handleOf(tlsSocket)?._parent !== undefined;
      tlsSocket.destroy();
      return isLinked;
    },
  },
  {
    name: "context of TLS servers",
    effect: "an intermediate CA is trusted only if the CA file also contains its root",
    isForTls: true,
    test: () => allowPartialChains(new (process.getBuiltinModule("node:tls").Server)({ ca: [] })),
  },
];

/** Returns the interfaces that a member would use but this release of Node lacks. It opens no port or connection. */
export function missingInternals(hasTls: boolean): Internal[] {
  return internals.filter(({ isForTls, test }) => (hasTls || !isForTls) && !probe(test));
}
