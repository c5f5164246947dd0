/**
 * The core of `metastore grpc-proxy`. It forwards gRPC calls without decoding them, and serves health checks
 * and, optionally, MemberList itself.
 */

import type { Http2Session, IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { hostname } from "node:os";
import { getHeapStatistics } from "node:v8";
import { encodeMemberListResponse } from "../../codec/index.ts";
import { errorTable, grpcCode } from "../../lib/errors.ts";
import { boundaryOf } from "../../lib/exceptions/connection-boundary.ts";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import { percentEncoded } from "../../lib/grpc-message.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { ProxyListener, type ProxyTls, proxyConnectionsMax } from "./proxy-listener.ts";
import type { MemberConnection, ProxyUpstream } from "./proxy-upstream.ts";

export interface GrpcProxyOptions {
  readonly upstream: ProxyUpstream;
  readonly tls: ProxyTls | undefined;
  /** Maximum number of open streams on one client connection. */
  readonly concurrentStreamsMax: number;
  /**
   * The URL that the proxy gives to clients that request the member list. If undefined, the proxy forwards
   * the request, and clients get the members' own addresses.
   */
  readonly advertisedUrl: string | undefined;
  /**
   * Checks that the cluster can serve a read. Resolves with the reason if it cannot, otherwise with
   * undefined.
   */
  readonly checkHealth: () => Promise<string | undefined>;
  /** Receives the exceptions that close a connection. */
  readonly log: Logger;
  readonly warn: (message: string) => void;
}

const memberListPath = "/etcdserverpb.Cluster/MemberList";
const healthPaths = new Set(["/health", "/proxy/health"]);
const grpcType = { ":status": 200, "content-type": "application/grpc" };
const CANCEL = 8;
const END_STREAM = 1;
const lostText = "the connection to the member was lost";

/**
 * Forwards gRPC calls to the cluster's members. Each client connection gets its own connection to a member,
 * because members enforce some limits, such as the limit on unread response data, per connection.
 */
export class GrpcProxy {
  readonly #options: GrpcProxyOptions;
  readonly #listener: ProxyListener;
  readonly #connections = new WeakMap<Http2Session, Promise<MemberConnection>>();

  constructor(options: GrpcProxyOptions) {
    this.#options = options;
    const connectionsMax = proxyConnectionsMax(descriptorsMax());
    this.#listener = new ProxyListener({
      tls: options.tls,
      log: options.log,
      connectionsMax,
      concurrentStreamsMax: options.concurrentStreamsMax,
      streamsMax: Math.floor(getHeapStatistics().heap_size_limit / limits.proxyStreamHeapBytes),
      onLimitReached: () =>
        options.warn(
          `rejecting connections beyond the limit of ${connectionsMax}; run more proxies, or raise ulimit -n`,
        ),
      onCall: (call, headers, fields) => {
        this.#serve(call, headers, fields).catch((error: Error) => respondUnavailable(call, error.message));
      },
      onRequest: (request, response) => {
        void this.#health(request.url ?? "").then(({ status, text }) => {
          response.writeHead(status, { "Content-Type": "application/json" }).end(text);
        });
      },
    });
  }

  /** Starts listening and returns the bound port. Rejects with the system error, such as EADDRINUSE. */
  listen(host: string, port: number): Promise<number> {
    return this.#listener.listen(host, port);
  }

  /**
   * Uses `tls` for new client connections, and disconnects the clients whose certificates the new CA rejects.
   */
  setTls(tls: ProxyTls): Promise<void> {
    return this.#listener.setTls(tls);
  }

  /** Closes all client connections, which also closes their upstream connections. */
  close(): void {
    this.#listener.close();
  }

  async #serve(
    call: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    fields: readonly string[],
  ): Promise<void> {
    const { advertisedUrl, upstream } = this.#options;
    const path = headers[":path"] ?? "";
    if (headers[":method"] === "GET") {
      const { status, text } = await this.#health(path);
      if (!canRespond(call)) return;
      call.respond({ ":status": status, "content-type": "application/json" });
      call.end(text);
    } else if (path === memberListPath && advertisedUrl !== undefined) {
      respondWithMemberList(call, advertisedUrl);
    } else if (call.session !== undefined) {
      const connection = await this.#connectionOf(call.session);
      if (canRespond(call)) forwardCall(call, fields, connection, upstream.hasAlternatives);
    }
  }

  /**
   * Returns the connection to a member over which this client's calls are forwarded. Opens a new connection
   * if there is none that accepts calls.
   */
  #connectionOf(client: Http2Session): Promise<MemberConnection> {
    const known = this.#connections.get(client);
    if (known !== undefined) return known;
    const connecting = this.#options.upstream.connect();
    this.#connections.set(client, connecting);
    const forget = (): void => {
      if (this.#connections.get(client) === connecting) this.#connections.delete(client);
    };
    connecting.then((connection) => {
      const close = (): void => connection.close();
      if (client.destroyed) close();
      client.once("close", close);
      void connection.draining.then(forget);
      void connection.closed.then(() => client.off("close", close));
    }, forget);
    return connecting;
  }

  async #health(path: string): Promise<{ readonly status: number; readonly text: string }> {
    if (!healthPaths.has(path)) return { status: 404, text: "" };
    const reason = await this.#options.checkHealth();
    const health = reason === undefined ? "true" : "false";
    return {
      status: reason === undefined ? 200 : 503,
      text: JSON.stringify({ health, reason: reason ?? "" }),
    };
  }
}

/**
 * Returns whether response headers can still be sent. A stream that the client has reset is closed before it
 * is destroyed, so both are checked.
 */
function canRespond(call: ServerHttp2Stream): boolean {
  return !call.destroyed && !call.closed && !call.aborted && !call.headersSent;
}

/** Headers that describe the client's connection and are not forwarded. */
const connectionFields = new Set([":authority", ":scheme", "host"]);

/**
 * Builds the headers that the proxy forwards to a member from the client's raw header list. Repeated headers
 * stay separate, because joining them as Node does would corrupt binary gRPC metadata.
 */
function headersOf(fields: readonly string[]): OutgoingHttpHeaders {
  const headers: Record<string, string | string[]> = {};
  for (let at = 0; at < fields.length; at += 2) {
    const [name, value] = [fields[at]!, fields[at + 1]!];
    const known = headers[name];
    if (known !== undefined) headers[name] = [known, value].flat();
    else if (!connectionFields.has(name)) headers[name] = value;
  }
  return headers;
}

/**
 * Returns whether a member's gRPC status says that the member cannot serve the call, because it is
 * unavailable or is a learner.
 */
function isUnavailableStatus({
  "grpc-status": status,
  "grpc-message": message,
}: IncomingHttpHeaders): boolean {
  const isUnavailable = status === String(grpcCode.unavailable) && String(message).startsWith("etcdserver");
  return isUnavailable || message === errorTable.learner.text;
}

/**
 * Pipes a call to a member and the response back to the client.
 * @param hasAlternatives - Whether there are other members to switch to if this member cannot serve.
 */
function forwardCall(
  call: ServerHttp2Stream,
  fields: readonly string[],
  connection: MemberConnection,
  hasAlternatives: boolean,
): void {
  const startMs = performance.now();
  const member = connection.request(headersOf(fields));
  boundaryOf(call)?.guard(member);
  const checkStatus = (received: IncomingHttpHeaders): void => {
    if (hasAlternatives && isUnavailableStatus(received)) connection.drain();
  };
  let trailers: IncomingHttpHeaders = {
    "grpc-status": String(grpcCode.unavailable),
    "grpc-message": lostText,
  };
  member.on("response", (head, flags) => {
    checkStatus(head);
    if (!canRespond(call)) return;
    const isOver = (flags & END_STREAM) !== 0;
    call.respond(head, isOver ? { endStream: true } : { waitForTrailers: true });
    if (!isOver) member.pipe(call);
  });
  member.on("trailers", (received) => {
    trailers = received;
    checkStatus(received);
  });
  member.on("error", () => {}); // A 'close' event follows.
  member.on("close", () => {
    // Discard anything that the client still sends, so that it is not buffered.
    call.unpipe(member);
    call.resume();
    if (!call.headersSent) respondUnavailable(call, lostText);
    else if (!call.writableEnded) call.end();
  });
  call.on("wantTrailers", () => {
    if (!call.closed && !call.destroyed) call.sendTrailers(trailers);
  });
  const cancel = (): void => {
    if (hasAlternatives && call.aborted && !call.headersSent && !member.closed)
      connection.recordCancellation(startMs);
    member.close(CANCEL);
    call.resume();
  };
  call.on("aborted", cancel);
  call.on("close", cancel);
  call.pipe(member);
}

function respondUnavailable(call: ServerHttp2Stream, message: string): void {
  if (!canRespond(call)) return;
  const status = { "grpc-status": String(grpcCode.unavailable), "grpc-message": percentEncoded(message) };
  call.respond({ ...grpcType, ...status }, { endStream: true });
  call.resume();
}

/**
 * Responds to MemberList with the proxy as the only member, so that clients that sync their endpoints keep
 * using the proxy.
 */
function respondWithMemberList(call: ServerHttp2Stream, url: string): void {
  if (!canRespond(call)) return;
  const member = { id: 0n, name: hostname(), peerUrls: [], clientUrls: [url], isLearner: false };
  const message = encodeMemberListResponse({ header: undefined, members: [member] });
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  call.resume();
  call.respond(grpcType, { waitForTrailers: true });
  call.on("wantTrailers", () => {
    if (!call.closed && !call.destroyed) call.sendTrailers({ "grpc-status": "0" });
  });
  call.end(Buffer.concat([head, message]));
}
