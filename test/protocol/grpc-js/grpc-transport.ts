import {
  constants,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import {
  Server,
  type ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerMethodDefinition,
} from "@grpc/grpc-js";
import { assert } from "../../../src/lib/assert.ts";
import { grpcCode } from "../../../src/lib/errors.ts";
import { unknownPathText } from "../../../src/server/api/grpc/grpc-server.ts";
import { Listeners } from "../../../src/server/api/transport/listener.ts";
import type {
  MethodHandler,
  MethodTable,
  Transport,
  TransportOptions,
} from "../../../src/server/api/transport/transport.ts";
import { type Http2Seam, openHttp2Seam } from "./http2-seam.ts";
import { enforcePingPolicy } from "./ping-policy.ts";
import { SessionLiveness } from "./session-liveness.ts";
import { StreamCall } from "./stream-call.ts";
import { UnaryCall } from "./unary-call.ts";

/** Receive window of a stream. A request of typical size fits, so it needs no extra round trip. */
const STREAM_WINDOW_BYTES = 262_144;
/** Receive window of a connection. */
const CONNECTION_WINDOW_BYTES = 4_194_304;
/** Maximum number of fields in one header block. */
const HEADER_PAIRS_MAX = 256;
/**
 * Burst and rate limit for stream resets on one connection. A busy client can cancel hundreds of watches
 * together.
 */
const STREAM_RESET_BURST = 10_000;
const STREAM_RESETS_PER_SECOND = 1_000;
/** Largest delay that Node's timers support. A longer `grpc-timeout` is treated as no timeout. */
const TIMEOUT_MS_MAX = 2_147_483_647;

const identity = (message: Buffer): Buffer => message;
const noop = (): void => {};

/** The reference `Transport`, built on `@grpc/grpc-js`. Each call is handled by an interceptor. */
export class GrpcTransport implements Transport {
  readonly #methods: MethodTable;
  readonly #services: ReadonlySet<string>;
  readonly #options: TransportOptions;
  readonly #server: Server;
  readonly #seam: Http2Seam;
  readonly #liveness: SessionLiveness;
  readonly #sessions = new Set<ServerHttp2Session>();
  #onSessionsGone: () => void = () => {};
  readonly #listeners: Listeners;
  /** The headers of the stream that is being passed to grpc-js, until grpc-js has created its call. */
  #arrivingHeaders: IncomingHttpHeaders | undefined;

  constructor(methods: MethodTable, options: TransportOptions) {
    this.#methods = methods;
    this.#options = options;
    this.#services = new Set([...methods.keys()].map((path) => path.slice(1, path.lastIndexOf("/"))));
    this.#server = new Server({
      "grpc.max_receive_message_length": options.messageBytesMax,
      "grpc.max_send_message_length": -1,
      "grpc.keepalive_time_ms": options.config.keepalive.intervalMs,
      "grpc.keepalive_timeout_ms": options.config.keepalive.timeoutMs,
      "grpc.enable_channelz": 0,
      interceptors: [(method, call) => this.#intercept(method, call)],
    });
    for (const [path, handler] of methods) this.#register(path, handler);
    this.#seam = openHttp2Seam(this.#server, {
      maxHeaderListPairs: HEADER_PAIRS_MAX,
      streamResetBurst: STREAM_RESET_BURST,
      streamResetRate: STREAM_RESETS_PER_SECOND,
      // Effectively unlimited. At the limit Node would reset arbitrary streams, and the services already
      // bound their queues.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
      settings: {
        maxConcurrentStreams: options.config.concurrentStreamsMax,
        initialWindowSize: STREAM_WINDOW_BYTES,
        maxHeaderListSize: options.headerBytesMax,
      },
    });
    this.#liveness = new SessionLiveness(options.clock, options.config.keepalive.timeoutMs);
    this.#watchHttp2();
    this.#listeners = new Listeners(options, (socket) => this.#seam.inject(socket));
  }

  get ports(): readonly number[] {
    return this.#listeners.ports;
  }

  listen(): Promise<number> {
    return this.#listeners.listen();
  }

  async close(graceMs: number): Promise<void> {
    this.#listeners.stopAccepting();
    this.#server.tryShutdown((error) => {
      if (error) this.#options.log.debug("the gRPC server closed with an error", { error });
    });
    // Wait for the sessions, not for tryShutdown. Its callback runs immediately, because
    // closing the server marks the sessions as closed.
    const drained = Promise.withResolvers<void>();
    this.#onSessionsGone = drained.resolve;
    if (this.#sessions.size === 0) drained.resolve();
    const timer = this.#options.clock.after(graceMs, drained.resolve);
    await drained.promise;
    timer.cancel();
    this.#liveness.stop();
    this.#server.forceShutdown();
    this.#listeners.closeConnections();
  }

  #register(path: string, handler: MethodHandler): void {
    const type = { unary: "unary", serverStream: "serverStream", duplex: "bidi" }[handler.kind];
    // The handler function is never called, because #intercept handles every call.
    const isNew = this.#server.register(path, noop, identity, identity, type);
    assert(isNew, `duplicate handler for ${path}`);
  }

  #watchHttp2(): void {
    const { http2 } = this.#seam;
    const { log, config, clock } = this.#options;
    const { keepalive } = config;
    http2.on("session", (session) => {
      session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
      this.#liveness.watch(session);
      this.#sessions.add(session);
      session.once("close", () => {
        this.#sessions.delete(session);
        if (this.#sessions.size === 0) this.#onSessionsGone();
      });
      if (session.encrypted !== true) enforcePingPolicy(session, keepalive.minTimeMs, clock);
    });
    http2.on("sessionError", (error) => log.debug("HTTP/2 session error", { error }));
    http2.on("stream", (stream, headers) => this.#accept(stream as ServerHttp2Stream, headers));
  }

  #accept(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    // A session that a later frame has destroyed still emits its streams and their errors.
    stream.on("error", (error) => this.#options.log.debug("HTTP/2 stream error", { error }));
    if (stream.destroyed || stream.closed) return;
    const path = headers[":path"] ?? "";
    if (!this.#methods.has(path) && isGrpc(headers)) {
      this.#rejectUnknown(stream, path);
      return;
    }
    this.#arrivingHeaders = headers;
    this.#seam.dispatch(stream, headersForGrpcJs(headers));
    this.#arrivingHeaders = undefined;
  }

  /**
   * Responds with UNIMPLEMENTED. The observer does not see the call, because the client-chosen path would
   * become a metric label.
   */
  #rejectUnknown(stream: ServerHttp2Stream, path: string): void {
    stream.respond(
      {
        ":status": constants.HTTP_STATUS_OK,
        "content-type": "application/grpc",
        "grpc-status": grpcCode.unimplemented,
        "grpc-message": encodeURI(unknownPathText(path, this.#services)),
      },
      { endStream: true },
    );
    stream.resume();
  }

  #intercept(
    method: ServerMethodDefinition<Buffer, Buffer>,
    call: ServerInterceptingCallInterface,
  ): ServerInterceptingCall {
    const handler = this.#methods.get(method.path);
    const headers = this.#arrivingHeaders;
    assert(
      handler !== undefined && headers !== undefined,
      "grpc-js must create the call synchronously when it receives the stream",
    );
    return handler.kind === "unary"
      ? new UnaryCall(call, method.path, headers, this.#options, handler.handle)
      : new StreamCall(call, method.path, headers, this.#options, handler);
  }
}

function isGrpc(headers: IncomingHttpHeaders): boolean {
  return headers["content-type"]?.startsWith("application/grpc") === true;
}

/**
 * Returns only the headers that grpc-js needs. It copies and validates every header and logs unusual values
 * to the console. The services read the original headers.
 */
function headersForGrpcJs(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const seen: IncomingHttpHeaders = {
    ":path": headers[":path"],
    ":authority": headers[":authority"],
    "content-type": headers["content-type"],
  };
  const timeout = headers["grpc-timeout"];
  if (typeof timeout === "string" && !isBeyondTimers(timeout)) seen["grpc-timeout"] = timeout;
  const encoding = headers["grpc-encoding"];
  if (encoding !== undefined) seen["grpc-encoding"] = encoding;
  return seen;
}

const msPerUnit: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000 };

function isBeyondTimers(timeout: string): boolean {
  const unit = msPerUnit[timeout.at(-1) ?? ""];
  return unit !== undefined && Number.parseInt(timeout, 10) * unit > TIMEOUT_MS_MAX;
}
