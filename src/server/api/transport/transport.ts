/**
 * The interface between the etcd API services and the gRPC server that carries their calls (the transport).
 * The transport handles method paths, streams, deadlines, metadata and status codes, and never decodes
 * messages.
 *
 * Production uses the implementation in `../grpc/`. The tests in test/contract/transport-suite.ts also run
 * against a second implementation, built on `@grpc/grpc-js`.
 */

import type { Duplex } from "node:stream";
import type { Clock } from "../../../lib/clock.ts";
import type { GrpcCode } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Metrics } from "../../../lib/metrics/metrics.ts";
import type { TlsSource } from "../../../tls/index.ts";
import type { Config } from "../../config/index.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import type { Pending } from "../../util/pending.ts";
import type { AuditEntry } from "../dispatch/audit-entry.ts";
import type { ClientAccount } from "../memory/client-account.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { ConnectionLimiter } from "./connection-limiter.ts";
import type { ShownHead } from "./header-debug.ts";
import type { StartupListener } from "./startup-listener.ts";

/** What a handler knows about the call that it serves. */
export interface CallContext {
  /**
   * The request metadata, by lower-case key. For a gRPC call, only the first value of each key is kept, and
   * binary (`-bin`) keys are omitted.
   */
  readonly metadata: ReadonlyMap<string, string>;
  /**
   * Time until the caller's deadline when the call arrived, in milliseconds. Undefined if there is no
   * deadline, or if it is too far away for a timer (about 25 days).
   */
  readonly timeoutMs: number | undefined;
  /** Network address and port of the caller. */
  readonly peer: string;
  /** The common name in the client's certificate, if the client presented one that a trusted CA signed. */
  readonly commonName?: string | undefined;
  /**
   * The audit record of the call. Undefined if the call is not audited, for example without `--audit-log`.
   */
  audit?: AuditEntry | undefined;
  /** The memory account of the call's connection. */
  readonly account?: ClientAccount | undefined;
  /**
   * Keeps counting the memory of the call and of its latest request until `work` has settled, even if the call ends
   * earlier. A streaming handler must call this for work that does not stop on cancellation. A unary call is counted
   * until its handler has finished.
   */
  holdUntil?(work: Promise<unknown>): void;
  /** Counts memory that the decoded request takes beyond its encoded size. Returns false if there is none left. */
  tryHoldRequest?(bytes: number): boolean;
  /**
   * Runs `fn` once if the call ends before the handler has finished it, for example because the caller
   * cancels, the deadline passes or the connection is lost.
   */
  onCancel(fn: () => void): void;
  /** Runs `fn` once when the call has closed, however it has ended. */
  afterClose?(fn: () => void): void;
  /** Ends the call with the status of `error`. To the handler, the call appears cancelled. */
  terminate?(error: Error): void;
  readonly isCancelled: boolean;
  /**
   * True once the call is cancelled or its deadline has passed. Unlike `isCancelled` this reads the clock, so it is also correct
   * after a pause of the process, when the deadline's timer has not fired yet.
   */
  readonly isAbandoned: boolean;
}

/**
 * Returns the encoded response to a unary request. Throws RequestError or StatusError for any status other
 * than OK.
 */
export type UnaryHandler = (
  request: Buffer,
  context: CallContext,
) => Pending<MaybePromise<Buffer>> | Promise<Buffer> | Buffer;

/** The response side of a streaming call. */
export interface ServerStream {
  readonly context: CallContext;
  /**
   * Queues one message. Returns false to signal backpressure; the handler should then wait for `onDrain`. If
   * the call has already ended, drops the message and also returns false.
   */
  send(message: Buffer): boolean;
  /** Bytes that are queued and not yet sent. */
  readonly queuedBytes: number;
  /** Number of messages that are queued and not yet sent. */
  readonly queuedMessages: number;
  /**
   * Registers a callback that signals when sending can resume after `send` has returned false. It runs once
   * the queue of unsent responses is at most half full. A new callback replaces the previous one.
   */
  onDrain(fn: () => void): void;
  /** Ends the call with OK, or with the status of `error` (see `toStatus`). */
  end(error?: Error): void;
}

/**
 * A bidirectional-streaming call. The handler must register its `onMessage` callback, and its `onHalfClose`
 * callback if it has one, before it returns.
 */
export interface DuplexStream extends ServerStream {
  onMessage(fn: (message: Buffer) => void): void;
  /** Runs `fn` when the client has finished sending. The call stays open. */
  onHalfClose(fn: () => void): void;
  /**
   * Stops the delivery of messages until `resume`, so that flow control holds back the client instead of
   * filling server memory.
   */
  pause(): void;
  resume(): void;
  /**
   * Stops passing the client's messages to the handler until all queued responses have been sent. This is
   * independent of `pause` and `resume`.
   */
  pauseUntilSent?(): void;
}

export type MethodHandler = {
  /**
   * Checks a call from its headers alone, before the transport decompresses or parses any of its messages. Throws
   * or rejects to end the call. Returns the call's limit on the size of a message, in bytes, if it has a lower one
   * than the transport.
   */
  readonly admit?: (call: CallContext) => MaybePromise<number | undefined>;
} & (
  | { readonly kind: "unary"; readonly handle: UnaryHandler }
  | { readonly kind: "serverStream"; readonly handle: (request: Buffer, stream: ServerStream) => void }
  | { readonly kind: "duplex"; readonly handle: (stream: DuplexStream) => void }
);

/** Handlers by method path, such as "/etcdserverpb.KV/Range". */
export type MethodTable = ReadonlyMap<string, MethodHandler>;

export interface TransportOptions extends ListenAddress {
  readonly messageBytesMax: number;
  readonly headerBytesMax: number;
  readonly config: Config;
  readonly tls: TlsSource | undefined;
  /** Additional addresses that serve the same methods (--listen-client-urls is a list). */
  readonly alsoListen: readonly ListenAddress[];
  /**
   * Receives the HTTP/1.1 connections on the same ports, with their first bytes still unread. HTTP/2 requests
   * that are not gRPC also arrive here, converted to HTTP/1.1. If undefined, both are rejected.
   */
  readonly onHttp1: ((socket: Duplex) => void) | undefined;
  readonly observer: TransportObserver | undefined;
  readonly metrics?: Metrics;
  /**
   * Returns the ID of the member's timeline, which successful responses carry in their initial metadata. It is called only
   * after `listen`, and its result must not change from then on.
   */
  readonly timelineId?: () => string;
  /**
   * Called with the pseudo-headers of each HTTP/2 request that passes the protocol checks, for debugging
   * clients.
   */
  readonly onHead?: ((head: ShownHead) => void) | undefined;
  /** Limits the number of open client connections. If undefined, there is no limit. */
  readonly connectionLimiter?: ConnectionLimiter | undefined;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * An address to listen on. `host` is an IP address (IPv6 with or without brackets), a host name, or "" for
 * all interfaces.
 */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  /** Path of a Unix socket to use instead of `host` and `port`. */
  readonly path?: string | undefined;
  /** Whether the TCP socket gets SO_REUSEPORT. */
  readonly reusePort?: boolean | undefined;
  readonly tls: TlsSource | undefined;
  /** Whether a TLS port also accepts plaintext connections. */
  readonly acceptsPlaintext?: boolean | undefined;
  /**
   * A listener that already holds this port, if any. It is opened early in startup, so that clients wait for
   * the server instead of being refused.
   */
  readonly startupListener?: StartupListener | undefined;
}

/**
 * Limits on a gRPC stream's queue of unsent responses. When either is reached, `send` returns false to signal
 * backpressure.
 */
export const sendQueueLimits = { bytesMax: 65_536, messagesMax: 64 } as const;

/**
 * Waits, for a limited time, until the clients' pending writes have their results. Shutdown uses this because
 * a client that is disconnected earlier cannot know whether its write succeeded.
 */
export type WaitForPendingWrites = () => Promise<void>;

export interface Transport {
  /**
   * Listens on all configured addresses and resolves with the port of the first. This tells the caller which
   * port the system chose if port 0 was requested.
   */
  listen(): Promise<number>;
  /** The bound ports, first for `port` and then for `alsoListen`. Empty until `listen` has resolved. */
  readonly ports: readonly number[];
  /**
   * Shuts down the gRPC server: sends GOAWAY, waits up to `graceMs` for open calls, and closes all
   * connections.
   *
   * Unless `graceMs` is 0, the production server then also waits for pending writes before it closes them,
   * and gives clients up to 5 seconds to read completed responses.
   */
  close(graceMs: number, waitForPendingWrites?: WaitForPendingWrites): Promise<void>;
}

export type TransportFactory = (methods: MethodTable, options: TransportOptions) => Transport;

/**
 * Observes the calls and messages of a transport, for the `etcd_network_client_grpc_*` and `grpc_server_*`
 * metrics.
 */
export interface TransportObserver {
  started(path: string, metadata: CallContext["metadata"]): void;
  handled(path: string, code: GrpcCode, durationMs: number): void;
  received(path: string, bytes: number): void;
  sent(path: string, bytes: number): void;
}
