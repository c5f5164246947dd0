/** The HTTP server on the peer URLs (--listen-peer-urls). */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { bind } from "../../lib/bind.ts";
import type { Clock } from "../../lib/clock.ts";
import { guardServer } from "../../lib/exceptions/guard-server.ts";
import type { Logger } from "../../lib/logger.ts";
import { acceptedSocketOf } from "../../lib/node-internals.ts";
import { originProblemOf } from "../../lib/origin-check.ts";
import { hexId } from "../../lib/text/format.ts";
import { abortHandshakes, listeningOptions, secureServer, type TlsSource } from "../../tls/index.ts";
import type { Config, ListenAddress } from "../config/index.ts";
import { clusterVersionText } from "../state/index.ts";
import { descriptorsMax } from "../util/fd-limit.ts";
import { freeSocketPath } from "../util/socket-path.ts";
import { standingOf } from "./admission/fetch-members.ts";
import { encodeMembers } from "./admission/members-json.ts";
import {
  CHANNEL_HEADER,
  CLUSTER_HEADER,
  decodeHandshake,
  FINGERPRINT_HEADER,
  FROM_HEADER,
  paths,
  STANDING_HEADER,
  STREAM_PROTOCOL,
} from "./http/headers.ts";
import { type BufferedResponse, jsonResponse, send, sendRaw, textResponse } from "./http/responses.ts";
import { type PeerLimits, peerLimits } from "./limits.ts";
import type { RejoinHandler } from "./rejoin/messages.ts";
import { rejoinResponse, senderProblem } from "./rejoin/rejoin-response.ts";
import type { UpgradedSocket } from "./stream/connection.ts";
import { channels, type PeerIdentity, type PeerStatus } from "./types.ts";

/**
 * The decision on whether to accept a peer's HTTP request. If accepted, it holds the peer's member id and the
 * headers to respond with. If rejected, it holds the error response.
 */
export type AdmissionResult =
  | { readonly from: bigint; readonly headers: Readonly<Record<string, string>> }
  | { readonly rejection: BufferedResponse };

export interface PeerServerOptions {
  /** Undefined while the process waits to become a member. */
  readonly member:
    | { readonly identity: PeerIdentity; readonly serverVersion: string; readonly status: () => PeerStatus }
    | undefined;
  readonly rejoin?: RejoinHandler | undefined;
  /** Receives each request for `/rejoin` before `rejoin` does. */
  readonly onRejoinRequest?: (request: IncomingMessage) => void;
  readonly tls: TlsSource | undefined;
  readonly config: Config;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly admit: (request: IncomingMessage) => AdmissionResult;
  readonly onStream: (from: bigint, upgraded: UpgradedSocket) => void;
  /**
   * Receives a Raft snapshot from a peer whose identity has been checked, and sends the HTTP response. The
   * handler must first send "100 Continue", because the peer waits for that before it uploads the snapshot.
   */
  readonly onSnapshot: (from: bigint, request: IncomingMessage, response: ServerResponse) => void;
}

/**
 * Opens the peer listeners of a process that is not a member yet. They serve only `/rejoin`. Resolves with a function
 * that closes them.
 */
export async function openWaitingPeerPort(
  options: Pick<PeerServerOptions, "rejoin" | "tls" | "config" | "clock" | "log"> & {
    /** Receives the peer URLs that a member with data sends in a request, if its certificate is valid for them. */
    readonly onDialled: (peerUrls: readonly string[]) => void;
  },
): Promise<() => Promise<void>> {
  const reportSender = (request: IncomingMessage): void => {
    const peerUrls = decodeHandshake(request.headers).peerUrls.slice(0, peerLimits.announcedUrlsMax);
    if (peerUrls.length > 0 && senderProblem(request, options.tls, peerUrls) === undefined)
      options.onDialled(peerUrls);
  };
  const server = new PeerServer({
    ...options,
    member: undefined,
    limits: peerLimits,
    onRejoinRequest: reportSender,
    admit(request) {
      reportSender(request);
      return { rejection: waiting };
    },
    onStream() {},
    onSnapshot() {},
  });
  await server.listen(options.config.peers.listeners);
  return () => server.close(0);
}

/**
 * Serves Raft streams, snapshot uploads, /rejoin, and GET /version, /members and /health over HTTP/1.1 on the peer
 * listeners. A sender's identity is checked before its Raft messages or snapshot are read. No input may crash
 * the process.
 */
export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Duplex>();
  readonly #limiter: PeerConnectionLimiter;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    // Incoming peer connections may use at most an eighth of the file descriptors, so that unauthenticated
    // senders cannot exhaust them.
    this.#limiter = new PeerConnectionLimiter(
      Math.min(options.limits.connectionsMax, Math.ceil(descriptorsMax() / 8)),
    );
  }

  /**
   * Binds all addresses and returns the bound ports. On failure, closes all listeners and rejects with the
   * system error, such as EADDRINUSE.
   */
  async listen(addresses: readonly ListenAddress[]): Promise<number[]> {
    try {
      const ports: number[] = [];
      for (const address of addresses) ports.push(await this.#listenAt(address));
      return ports;
    } catch (error) {
      await this.close(0);
      throw error;
    }
  }

  /**
   * Stops accepting connections, gives requests in flight `graceMs` to finish, then closes all connections.
   */
  async close(graceMs: number): Promise<void> {
    const closed = Promise.all(
      this.#servers.map(
        (server) =>
          new Promise<void>((resolve) => {
            server.close(() => resolve());
            server.closeIdleConnections();
            abortHandshakes(server);
          }),
      ),
    );
    const timer = this.#options.clock.after(graceMs, () => this.#destroySockets());
    if (graceMs === 0) this.#destroySockets();
    await closed;
    timer.cancel();
  }

  #destroySockets(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listenAt(address: ListenAddress): Promise<number> {
    const { host, port, path } = address;
    if (path !== undefined) await freeSocketPath(path);
    const server = this.#create(address);
    const onError = (error: Error): void => this.#options.log.error("a peer listener failed", { error });
    const reusePort = this.#options.config.isPortReused;
    await bind(server, path === undefined ? { port, host, reusePort } : { path }, onError);
    this.#servers.push(server);
    return path === undefined ? (server.address() as AddressInfo).port : 0;
  }

  #create(address: ListenAddress): Server {
    const { clock, limits, log, tls: source } = this.#options;
    const options = {
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: limits.headersTimeoutMs,
      // Disable the request timeout, because a snapshot may take hours and has its own stall timeout.
      requestTimeout: 0,
      connectionsCheckingInterval: Math.min(1_000, limits.headersTimeoutMs),
      keepAliveTimeout: limits.keepAliveTimeoutMs,
      requireHostHeader: true,
      noDelay: true,
    };
    let server: Server;
    if (!address.isTls) server = createServer(options);
    else {
      if (source === undefined) throw new Error("a TLS listener for peers needs a certificate and a key");
      const handshakeMsMax = limits.headersTimeoutMs;
      const tlsServer = createTlsServer({ ...options, ...listeningOptions(source, handshakeMsMax) });
      server = secureServer(tlsServer, {
        source,
        endpoint: "peer",
        handshakeMsMax,
        sendRejection,
        clock,
        log,
      });
    }
    server.on("connection", (socket: Socket) => this.#limiter.add(socket));
    this.#attach(server);
    return guardServer(server, log);
  }

  #attach(server: Server): void {
    const { log } = this.#options;
    const track = (socket: Duplex): void => {
      this.#sockets.add(socket);
      socket.once("close", () => this.#sockets.delete(socket));
      socket.on("error", (error) => log.debug("peer connection error", { error }));
    };
    server.on("connection", track);
    server.on("secureConnection", track);
    server.on("request", (request, response) => this.#onRequest(request, response));
    // A snapshot gets "100 Continue" only after admission. Other request bodies are small and can be sent
    // immediately.
    server.on("checkContinue", (request: IncomingMessage, response: ServerResponse) => {
      if (request.url !== paths.snapshot) response.writeContinue();
      this.#onRequest(request, response);
    });
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) =>
      this.#onUpgrade(request, socket, head),
    );
    server.on("clientError", (error: NodeJS.ErrnoException, socket: Duplex) => {
      log.debug("failed to read a request on the peer port", { error });
      if (socket.writable && (socket as Partial<Socket>).bytesWritten === 0) {
        sendRaw(socket, badRequest);
      } else socket.destroy();
    });
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const { clock, rejoin, tls, log } = this.#options;
    request.on("error", () => {});
    response.on("error", () => {});
    const rejection = this.#checkOrigin(request);
    if (rejection !== undefined) {
      send(request, response, rejection, clock);
      return;
    }
    const path = request.url ?? "";
    if (path === paths.rejoin && rejoin !== undefined) {
      this.#options.onRejoinRequest?.(request);
      rejoinResponse(request, rejoin, tls).then(
        (reply) => send(request, response, reply, clock),
        (error: unknown) => {
          log.error("failed to serve a request on the peer port", { path, error });
          response.destroy();
        },
      );
      return;
    }
    if (path !== paths.snapshot) {
      const reply = path === paths.stream ? upgradeRequired : this.#infoResponse(request.method ?? "", path);
      send(request, response, reply, clock);
      return;
    }
    if (request.method !== "POST") {
      send(request, response, postOnly, clock);
      return;
    }
    const admission = this.#options.admit(request);
    if ("rejection" in admission) {
      send(request, response, admission.rejection, clock);
      return;
    }
    this.#limiter.markAdmitted(request.socket);
    this.#options.onSnapshot(admission.from, request, response);
  }

  /**
   * Returns the rejection of a request from a web page. --cors does not apply to the peer port. The check is skipped
   * only for a request that opens a Raft stream, because a browser cannot send the headers of such a request.
   */
  #checkOrigin(request: IncomingMessage): BufferedResponse | undefined {
    const problem = originProblemOf(request, { ...this.#options.config.originPolicy, origins: [] });
    return problem && jsonResponse(problem.status, JSON.stringify(problem));
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const path = request.url ?? "";
    const channel = channels.find((each) => each === request.headers[CHANNEL_HEADER]);
    const isRaftUpgrade = request.method === "GET" && request.headers.upgrade === STREAM_PROTOCOL;
    if (path !== paths.stream || !isRaftUpgrade || channel === undefined) {
      const rejection = this.#checkOrigin(request);
      if (rejection !== undefined) sendRaw(socket, rejection);
      else if (path === paths.stream) sendRaw(socket, upgradeRequired);
      // Some clients use the Upgrade header to offer HTTP/2. Ignore the offer and respond over HTTP/1.1.
      else sendRaw(socket, this.#infoResponse(request.method ?? "", path));
      return;
    }
    const admission = this.#options.admit(request);
    if ("rejection" in admission) {
      sendRaw(socket, admission.rejection);
      return;
    }
    this.#limiter.markAdmitted(socket);
    const headers = { Connection: "Upgrade", Upgrade: STREAM_PROTOCOL, ...admission.headers };
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("")}\r\n`);
    const { versionKnown } = decodeHandshake(request.headers);
    this.#options.onStream(admission.from, {
      socket: socket as Socket,
      head,
      channel,
      versionKnown,
      url: undefined,
    });
  }

  #infoResponse(method: string, target: string): BufferedResponse {
    const { member } = this.#options;
    const path = target.split("?", 1)[0] ?? "";
    if (path !== "/version" && path !== "/members" && path !== "/health") return notFound;
    if (method !== "GET" && method !== "HEAD") return methodNotAllowed;
    if (member === undefined) return waiting;
    const { serverVersion, identity } = member;
    const status = member.status();
    if (path === "/version") {
      return jsonResponse(200, versionsJson(serverVersion, clusterVersionText(status.clusterVersion)));
    }
    if (path === "/members") {
      return jsonResponse(200, encodeMembers(status.members()), {
        [CLUSTER_HEADER]: hexId(identity.clusterId),
        [FROM_HEADER]: hexId(identity.memberId),
        [FINGERPRINT_HEADER]: status.identityInfo.clusterFingerprint,
        [STANDING_HEADER]: standingOf(status),
      });
    }
    return status.isHealthy
      ? jsonResponse(200, '{"health":"true","reason":""}')
      : jsonResponse(503, '{"health":"false","reason":"this member cannot serve"}');
  }
}

/**
 * Sends a 403 response to a peer whose certificate was rejected. Node would close the connection silently;
 * this way the peer logs etcd's error text and the reason.
 */
function sendRejection(socket: Duplex, reason: string): void {
  // Drain the input, because closing a socket with unread data resets the connection and can discard the
  // response.
  socket.resume();
  sendRaw(socket, textResponse(403, `remote error: tls: bad certificate (${reason})`));
}

const badRequest = textResponse(400, "400 Bad Request");
const waiting = textResponse(503, "this member is waiting for the other members (--rejoin)");
const notFound = textResponse(404, "404 page not found");
const methodNotAllowed = textResponse(405, "Method Not Allowed", { Allow: "GET" });
const postOnly = textResponse(405, "Method Not Allowed", { Allow: "POST" });
const upgradeRequired = textResponse(
  426,
  `this endpoint requires an upgrade to ${STREAM_PROTOCOL} and a valid ${CHANNEL_HEADER} header`,
  { Upgrade: STREAM_PROTOCOL },
);

function versionsJson(server: string, cluster: string): string {
  return JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage: cluster });
}

/**
 * Limits the number of connections to the peer port. At the limit, it closes the oldest connection whose
 * handshake has not been accepted. Rejecting the newest connection instead would let an attacker lock members
 * out by holding connections open.
 */
export class PeerConnectionLimiter {
  readonly #countMax: number;
  /** Connections to the peer port whose handshake has not been accepted, oldest first. */
  readonly #unadmitted = new Set<Duplex>();
  #count = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  add(socket: Duplex): void {
    this.#count++;
    this.#unadmitted.add(socket);
    socket.once("close", () => {
      this.#count--;
      this.#unadmitted.delete(socket);
    });
    if (this.#count <= this.#countMax) return;
    const [oldest] = this.#unadmitted;
    if (oldest === undefined) return;
    this.#unadmitted.delete(oldest);
    oldest.destroy();
  }

  /**
   * Marks a connection as belonging to an accepted peer, so that it is not closed to free a slot when the
   * connection limit is reached.
   */
  markAdmitted(socket: Duplex): void {
    this.#unadmitted.delete(acceptedSocketOf(socket));
  }
}
