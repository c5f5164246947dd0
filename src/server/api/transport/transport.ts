import type { Duplex } from "node:stream";
import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import type { Pending } from "../../../lib/async/pending.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { GrpcCode } from "../../../lib/errors.ts";
import type { Log } from "../../../lib/logger.ts";
import type { TlsSource } from "../../../tls/index.ts";
import type { AuditEntry } from "../dispatch/audit-entry.ts";
import type { StreamLimit } from "../stream-limit.ts";
import type { ConnectionRoom } from "./connection-limiter.ts";
import type { ShownHead } from "./header-debug.ts";
import type { EarlyPort } from "./startup-listener.ts";

/**
 * What a gRPC transport does for the services, in bytes: it knows paths, streams, deadlines, metadata and status,
 * and nothing of messages. Our own HTTP/2 stands behind it (wire/), and in tests
 * @grpc/grpc-js to compare with; one suite (test/contract/transport-suite.ts) runs over both.
 */
export interface CallContext {
  /** Lower-case request metadata; the first value of each key. Binary (`-bin`) keys are left out. */
  readonly metadata: ReadonlyMap<string, string>;
  /** Milliseconds left by the caller's deadline when the call arrived; undefined when there is none. */
  readonly timeoutMs: number | undefined;
  /** Address of the caller, for logs. */
  readonly peer: string;
  /** The common name in the certificate that the caller has shown and a trusted authority has signed; undefined: there is none. */
  readonly commonName?: string | undefined;
  /** The audit record of the call, if `--audit-log` is set. */
  audit?: AuditEntry | undefined;
  /** Records that the call's connection has presented valid credentials. See StreamLimit. */
  markAuthenticated?(): void;
  /** Runs `fn` once when the caller cancels, its deadline passes or its connection is lost. */
  onCancel(fn: () => void): void;
  readonly isCancelled: boolean;
  /**
   * True once the call is cancelled or its deadline has passed. Unlike `isCancelled` this reads the clock, so it is also correct
   * after a pause of the process, when the deadline's timer has not fired yet.
   */
  readonly isAbandoned: boolean;
}

/** Answers one request with one message; throws RequestError or StatusError for any other outcome. */
export type UnaryHandler = (
  request: Buffer,
  context: CallContext,
) => Pending<MaybePromise<Buffer>> | Promise<Buffer> | Buffer;

/** The answering side of a streaming call. */
export interface ServerStream {
  readonly context: CallContext;
  /** Queues one message. False: the peer is slow, wait for onDrain before sending much more. */
  send(message: Buffer): boolean;
  /** Bytes queued and not yet taken by the peer. */
  readonly queuedBytes: number;
  /** Messages queued and not yet taken by the peer. */
  readonly queuedMessages: number;
  /**
   * Runs `fn` each time the queue has become short again after `send` said false. One listener; a later one takes
   * the place of an earlier one.
   */
  onDrain(fn: () => void): void;
  /** Ends the call with OK, or with the status of `error` (RequestError, StatusError, anything else = Unknown). */
  end(error?: Error): void;
}

/** A call where the peer streams too (bidi). Handlers attach onMessage and onHalfClose before they return. */
export interface DuplexStream extends ServerStream {
  onMessage(fn: (message: Buffer) => void): void;
  /** The peer will send no more; the call goes on. */
  onHalfClose(fn: () => void): void;
  /** Stops and resumes delivery of messages, so that a flood waits in the peer, not in memory. */
  pause(): void;
  resume(): void;
  /** Stops delivery of messages until the send queue is empty, independently of `pause` and `resume`. */
  pauseUntilSent?(): void;
}

export type MethodHandler =
  | { readonly kind: "unary"; readonly handle: UnaryHandler }
  | { readonly kind: "serverStream"; readonly handle: (request: Buffer, stream: ServerStream) => void }
  | { readonly kind: "duplex"; readonly handle: (stream: DuplexStream) => void };

/** Path ("/etcdserverpb.KV/Range") to handler. */
export type MethodTable = ReadonlyMap<string, MethodHandler>;

export interface TransportOptions extends ListenAddress {
  readonly messageBytesMax: number;
  readonly headerBytesMax: number;
  readonly concurrentStreamsMax: number;
  readonly keepalive: { readonly minTimeMs: number; readonly intervalMs: number; readonly timeoutMs: number };
  readonly tls: TlsSource | undefined;
  /** Further addresses that serve the same methods (etcd --listen-client-urls is a list). */
  readonly alsoListen: readonly ListenAddress[];
  /**
   * Takes the connections that speak HTTP/1.1 on the same port, with what was read of them put back; undefined:
   * they are closed.
   */
  readonly onHttp1: ((socket: Duplex) => void) | undefined;
  readonly observer: TransportObserver | undefined;
  /** Hears how each request names itself, to find faults of clients. */
  readonly onHead?: ((head: ShownHead) => void) | undefined;
  /** Undefined: there may be any number of connections. */
  readonly room?: ConnectionRoom | undefined;
  /** If undefined, only `concurrentStreamsMax` limits the streams. */
  readonly streamLimit?: StreamLimit | undefined;
  readonly clock: Clock;
  readonly log: Log;
}

/** `host`: an address (IPv6 with or without brackets), a name, or "" for every interface. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  /** A unix socket in place of the two. */
  readonly path?: string | undefined;
  readonly tls: TlsSource | undefined;
  /** With `tls`: who speaks without it is served too. */
  readonly isPlainToo?: boolean | undefined;
  /** The port, where it is open already. */
  readonly early?: EarlyPort | undefined;
}

/** The messages a stream may hold before `send` says false; the services' own limits are larger. */
export const sendQueueLimits = { bytesMax: 65_536, messagesMax: 64 } as const;

/** Resolves, in bounded time, when the writes that were begun are answered: clients cannot know what became of one that is cut. */
export type WritesAnswered = () => Promise<void>;

export interface Transport {
  /** Binds; resolves with the port in use (useful with port 0). */
  listen(): Promise<number>;
  /** The ports in use, in the order host/port, alsoListen[0], ...; empty before listen() has resolved. */
  readonly ports: readonly number[];
  /**
   * GOAWAY, then waits for open calls up to `graceMs`, then closes hard. Our own transport waits for `writesAnswered` before, where
   * there are more.
   */
  close(graceMs: number, writesAnswered?: WritesAnswered): Promise<void>;
}

export type TransportFactory = (methods: MethodTable, options: TransportOptions) => Transport;

/** Counts what crosses the transport, for etcd_network_client_grpc_* and grpc_server_* metrics. */
export interface TransportObserver {
  started(path: string, metadata: CallContext["metadata"]): void;
  handled(path: string, code: GrpcCode, durationMs: number): void;
  received(path: string, bytes: number): void;
  sent(path: string, bytes: number): void;
}
