import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import type { Clock } from "../../lib/clock.ts";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import { freeSocketPath } from "../../lib/fs/socket-path.ts";
import { validateHostHeader } from "../../lib/host-whitelist.ts";
import type { Logger } from "../../lib/logger.ts";
import { abortHandshakes, listeningOptions, secureServer, type TlsSource } from "../../tls/index.ts";
import { clusterVersionText } from "../state/index.ts";
import { encodeMembers } from "./admission/members-json.ts";
import { PeerRoom } from "./connection-limiter.ts";
import { HostLookup } from "./http/dns-cache.ts";
import {
  CHANNEL_HEADER,
  CLUSTER_HEADER,
  decodeHandshake,
  FINGERPRINT_HEADER,
  FROM_HEADER,
  hexId,
  paths,
  STREAM_PROTOCOL,
} from "./http/headers.ts";
import { type Answer, jsonAnswer, send, sendRaw, textAnswer } from "./http/responses.ts";
import type { PeerLimits } from "./limits.ts";
import type { UpgradedSocket } from "./stream/connection.ts";
import { channels, type PeerIdentity, type PeerListenAddress, type PeerStatus } from "./types.ts";

/** The admitted sender with the handshake headers for the response, or the response that rejects the request. */
export type AdmissionResult =
  | { readonly from: bigint; readonly headers: Readonly<Record<string, string>> }
  | { readonly rejection: Answer };

export interface PeerServerOptions {
  readonly identity: PeerIdentity;
  readonly tls: TlsSource | undefined;
  /** See {@link PeerNetworkOptions.hostWhitelist}. */
  readonly hostWhitelist?: readonly string[] | undefined;
  readonly serverVersion: string;
  readonly status: () => PeerStatus;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly admit: (request: IncomingMessage) => AdmissionResult;
  readonly onStream: (from: bigint, upgraded: UpgradedSocket) => void;
  /** Answers by itself. Called before "100 Continue" was sent: the sender waits for it. */
  readonly onSnapshot: (from: bigint, request: IncomingMessage, response: ServerResponse) => void;
}

/**
 * The listeners for other members: plain HTTP/1.1 answers, and peer traffic, on the same port (etcd http.md section
 * 6). Who may speak is decided before a body is read. Nothing that comes in ends the process.
 */
export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Duplex>();
  readonly #room: PeerRoom;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    // Most descriptors are for others than strangers.
    this.#room = new PeerRoom(Math.min(options.limits.connectionsMax, Math.ceil(descriptorsMax() / 8)));
  }

  /** Binds all addresses; the ports in use. Rejects with the system's error (EADDRINUSE), with nothing left open. */
  async listen(addresses: readonly PeerListenAddress[]): Promise<number[]> {
    try {
      const ports: number[] = [];
      for (const address of addresses) ports.push(await this.#listenAt(address));
      return ports;
    } catch (error) {
      await this.close(0);
      throw error;
    }
  }

  /** Takes nothing new, lets requests that run end within `graceMs`, then closes their connections. */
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

  async #listenAt(address: PeerListenAddress): Promise<number> {
    const { port, path } = address;
    if (path !== undefined) await freeSocketPath(path);
    const host = path === undefined ? await new HostLookup().bindAddress(address.host) : "";
    const server = this.#create(address);
    return await new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen(path === undefined ? { port, host } : { path }, () => {
        server.off("error", reject);
        server.on("error", (error) => this.#options.log.error("a peer listener failed", { error }));
        this.#servers.push(server);
        resolve(path === undefined ? (server.address() as AddressInfo).port : 0);
      });
    });
  }

  #create(address: PeerListenAddress): Server {
    const { clock, limits, log, tls: source } = this.#options;
    const options = {
      maxHeaderSize: limits.headerBytesMax,
      headersTimeout: limits.headersTimeoutMs,
      // A snapshot may take hours, and has its own timeout.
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
    server.on("connection", (socket: Socket) => this.#room.add(socket));
    this.#attach(server);
    return server;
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
    // The sender of a snapshot waits for leave; every other body is small and may come at once.
    server.on("checkContinue", (request: IncomingMessage, response: ServerResponse) => {
      if (request.url !== paths.snapshot) response.writeContinue();
      this.#onRequest(request, response);
    });
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) =>
      this.#onUpgrade(request, socket, head),
    );
    server.on("clientError", (error: NodeJS.ErrnoException, socket: Duplex) => {
      log.debug("refused a malformed request of a peer", { error });
      if (socket.writable && (socket as Partial<Socket>).bytesWritten === 0) {
        sendRaw(socket, badRequest);
      } else socket.destroy();
    });
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const { clock } = this.#options;
    request.on("error", () => {});
    response.on("error", () => {});
    const hostError = this.#validateHost(request);
    if (hostError !== undefined) {
      send(request, response, textAnswer(421, hostError), clock);
      return;
    }
    const path = request.url ?? "";
    if (path !== paths.snapshot) {
      const answer = path === paths.stream ? upgradeRequired : this.#plainAnswer(request.method ?? "", path);
      send(request, response, answer, clock);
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
    this.#room.isMembers(request.socket);
    this.#options.onSnapshot(admission.from, request, response);
  }

  /** Applies --host-whitelist. Raft streams are exempt, because a browser cannot request their upgrade. */
  #validateHost({ socket, headers }: IncomingMessage): string | undefined {
    const { hostWhitelist } = this.#options;
    if (hostWhitelist === undefined || socket instanceof TLSSocket) return undefined;
    return validateHostHeader(headers.host, hostWhitelist, true);
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const path = request.url ?? "";
    if (path !== paths.stream) {
      // Some clients offer HTTP/2 that way; the offer is passed over.
      sendRaw(socket, this.#plainAnswer(request.method ?? "", path));
      return;
    }
    const channel = channels.find((each) => each === request.headers[CHANNEL_HEADER]);
    if (request.method !== "GET" || request.headers.upgrade !== STREAM_PROTOCOL || channel === undefined) {
      sendRaw(socket, upgradeRequired);
      return;
    }
    const admission = this.#options.admit(request);
    if ("rejection" in admission) {
      sendRaw(socket, admission.rejection);
      return;
    }
    this.#room.isMembers(socket);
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

  #plainAnswer(method: string, target: string): Answer {
    const { serverVersion, identity } = this.#options;
    const path = target.split("?", 1)[0] ?? "";
    if (path !== "/version" && path !== "/members" && path !== "/health") return notFound;
    if (method !== "GET" && method !== "HEAD") return methodNotAllowed;
    const status = this.#options.status();
    if (path === "/version") {
      return jsonAnswer(200, versionsJson(serverVersion, clusterVersionText(status.clusterVersion)));
    }
    if (path === "/members") {
      return jsonAnswer(200, encodeMembers(status.members()), {
        [CLUSTER_HEADER]: hexId(identity.clusterId),
        [FROM_HEADER]: hexId(identity.memberId),
        [FINGERPRINT_HEADER]: status.past.clusterFingerprint,
      });
    }
    return status.isHealthy
      ? jsonAnswer(200, '{"health":"true","reason":""}')
      : jsonAnswer(503, '{"health":"false","reason":"this member cannot serve"}');
  }
}

/** Node ends a handshake without a word. A member that is refused has etcd's in its log, and what is wrong. */
function sendRejection(socket: Duplex, reason: string): void {
  // What is unread when a connection closes takes the answer with it.
  socket.resume();
  sendRaw(socket, textAnswer(403, `remote error: tls: bad certificate (${reason})`));
}

const badRequest = textAnswer(400, "400 Bad Request");
const notFound = textAnswer(404, "404 page not found");
const methodNotAllowed = textAnswer(405, "Method Not Allowed", { Allow: "GET" });
const postOnly = textAnswer(405, "Method Not Allowed", { Allow: "POST" });
const upgradeRequired = textAnswer(
  426,
  `upgrade to ${STREAM_PROTOCOL}, and name the stream in ${CHANNEL_HEADER}`,
  { Upgrade: STREAM_PROTOCOL },
);

function versionsJson(server: string, cluster: string): string {
  return JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage: cluster });
}
