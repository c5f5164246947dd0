import type { Http2Session, IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { hostname } from "node:os";
import { encodeMemberListResponse } from "../../codec/index.ts";
import { errorTable, grpcCode } from "../../lib/errors.ts";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import { percentEncoded } from "../../lib/grpc-message.ts";
import { ProxyListener, type ProxyTls, proxyConnectionsMax } from "./proxy-listener.ts";
import type { MemberConnection, ProxyUpstream } from "./proxy-upstream.ts";

export interface GrpcProxyOptions {
  readonly upstream: ProxyUpstream;
  readonly tls: ProxyTls | undefined;
  /** What clients that ask for the members are told; undefined: the members' own addresses. */
  readonly advertisedUrl: string | undefined;
  /** Why the members cannot be read; undefined: they can. */
  readonly trouble: () => Promise<string | undefined>;
  readonly warn: (message: string) => void;
}

const memberListPath = "/etcdserverpb.Cluster/MemberList";
const healthPaths = new Set(["/health", "/proxy/health"]);
const grpcType = { ":status": 200, "content-type": "application/grpc" };
const CANCEL = 8;
const END_STREAM = 1;
const lostText = "the connection to the member was lost";

/**
 * Hands each call on to a member, as it comes. Each client has a connection of its own there: limits, and what a slow reader may
 * leave unread, are counted for each connection.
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
      connectionsMax,
      onLimitReached: () =>
        options.warn(
          `rejecting connections beyond the limit of ${connectionsMax}; run more proxies, or raise ulimit -n`,
        ),
      onCall: (call, headers, fields) => {
        call.on("error", () => {}); // 'close' follows
        this.#serve(call, headers, fields).catch((error: Error) => refuse(call, error.message));
      },
      onRequest: (request, response) => {
        void this.#health(request.url ?? "").then(({ status, text }) => {
          response.writeHead(status, { "Content-Type": "application/json" }).end(text);
        });
      },
    });
  }

  /** Rejects with the system's error (EADDRINUSE); answers the port. */
  listen(host: string, port: number): Promise<number> {
    return this.#listener.listen(host, port);
  }

  /** Uses `tls` for new clients, and disconnects the clients that its CA rejects. */
  setTls(tls: ProxyTls): Promise<void> {
    return this.#listener.setTls(tls);
  }

  /** Ends the connections of clients, and with them those to the members. */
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
      if (!isAnswerable(call)) return;
      call.respond({ ":status": status, "content-type": "application/json" });
      call.end(text);
    } else if (path === memberListPath && advertisedUrl !== undefined) {
      answerMembers(call, advertisedUrl);
    } else if (call.session !== undefined) {
      const connection = await this.#connectionOf(call.session);
      if (isAnswerable(call)) handOn(call, fields, connection, upstream.hasChoice);
    }
  }

  /** Another one when the last is over. */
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
      void connection.over.then(forget);
      void connection.closed.then(() => client.off("close", close));
    }, forget);
    return connecting;
  }

  async #health(path: string): Promise<{ readonly status: number; readonly text: string }> {
    if (!healthPaths.has(path)) return { status: 404, text: "" };
    const reason = await this.#options.trouble();
    const health = reason === undefined ? "true" : "false";
    return {
      status: reason === undefined ? 200 : 503,
      text: JSON.stringify({ health, reason: reason ?? "" }),
    };
  }
}

/** A call that its client has reset is closed before it is destroyed. */
function isAnswerable(call: ServerHttp2Stream): boolean {
  return !call.destroyed && !call.closed && !call.aborted && !call.headersSent;
}

/** Of the client's connection; the member is called by its own name. */
const connectionFields = new Set([":authority", ":scheme", "host"]);

/** A name that comes twice goes on twice: Node would make one value of them, which is another one where it is binary. */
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

/** The member says that it cannot serve, now or as a learner; a connection to it that was lost says so by itself. */
function isWithoutService({ "grpc-status": status, "grpc-message": message }: IncomingHttpHeaders): boolean {
  const isCutOff = status === String(grpcCode.unavailable) && String(message).startsWith("etcdserver");
  return isCutOff || message === errorTable.learner.text;
}

/** `hasChoice`: the next call may go to another member where this one does not serve. */
function handOn(
  call: ServerHttp2Stream,
  fields: readonly string[],
  connection: MemberConnection,
  hasChoice: boolean,
): void {
  const startMs = performance.now();
  const member = connection.request(headersOf(fields));
  const judge = (told: IncomingHttpHeaders): void => {
    if (hasChoice && isWithoutService(told)) connection.leave();
  };
  let trailers: IncomingHttpHeaders = {
    "grpc-status": String(grpcCode.unavailable),
    "grpc-message": lostText,
  };
  member.on("response", (head, flags) => {
    judge(head);
    if (!isAnswerable(call)) return;
    const isOver = (flags & END_STREAM) !== 0;
    call.respond(head, isOver ? { endStream: true } : { waitForTrailers: true });
    if (!isOver) member.pipe(call);
  });
  member.on("trailers", (told) => {
    trailers = told;
    judge(told);
  });
  member.on("error", () => {}); // 'close' follows
  member.on("close", () => {
    // What the client still sends goes nowhere, and must not be kept.
    call.unpipe(member);
    call.resume();
    if (!call.headersSent) refuse(call, lostText);
    else if (!call.writableEnded) call.end();
  });
  call.on("wantTrailers", () => {
    if (!call.closed && !call.destroyed) call.sendTrailers(trailers);
  });
  const leave = (): void => {
    if (hasChoice && call.aborted && !call.headersSent && !member.closed) connection.givenUp(startMs);
    member.close(CANCEL);
    call.resume();
  };
  call.on("aborted", leave);
  call.on("close", leave);
  call.pipe(member);
}

function refuse(call: ServerHttp2Stream, message: string): void {
  if (!isAnswerable(call)) return;
  const status = { "grpc-status": String(grpcCode.unavailable), "grpc-message": percentEncoded(message) };
  call.respond({ ...grpcType, ...status }, { endStream: true });
  call.resume();
}

/** Clients that look for the members find the proxy, and stay with it. */
function answerMembers(call: ServerHttp2Stream, url: string): void {
  if (!isAnswerable(call)) return;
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
