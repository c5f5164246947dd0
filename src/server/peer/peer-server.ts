import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Clock } from "../../lib/clock.ts";
import { descriptorsMax } from "../../lib/descriptors.ts";
import type { Log } from "../../lib/log.ts";
import { freeSocketPath } from "../../lib/socket-path.ts";
import { abortHandshakes, listeningOptions, secure, type TlsSource } from "../../tls/index.ts";
import { clusterVersionText } from "../state/index.ts";
import {
  answerHeaders,
  CHANNEL_HEADER,
  LAST_INDEX_HEADER,
  LED_HEADER,
  paths,
  readVersionKnown,
  STREAM_PROTOCOL,
  TWO_WAY_HEADER,
  VERSION_KNOWN_HEADER,
} from "./headers.ts";
import { HostLookup } from "./host-lookup.ts";
import { type Answer, jsonAnswer, send, sendRaw, textAnswer } from "./http-answers.ts";
import type { PeerLimits } from "./limits.ts";
import { encodeMembers } from "./members-json.ts";
import { PeerRoom } from "./peer-room.ts";
import { HEARD_HEADER, type ProcessQuestion, readQuestion } from "./process-question.ts";
import {
  type Channel,
  channels,
  type PeerIdentity,
  type PeerListenAddress,
  type PeerStatus,
} from "./types.ts";

/** Whether a request between members may come in; when not, it was answered in the log already. */
export type Admission =
  | { readonly from: bigint }
  | {
      readonly from: undefined;
      /** Who it says it is; undefined where nobody has looked. */
      readonly sender: bigint | undefined;
      readonly status: number;
      readonly text: string;
    };

/** A stream that a peer has dialled. */
export interface DialledStream {
  readonly channel: Channel;
  /** The peer takes messages on it, too. */
  readonly isTwoWay: boolean;
  /** The cluster version that the peer knows. */
  readonly versionKnown: number;
  readonly socket: Socket;
  /** What came with the request. */
  readonly head: Buffer;
}

export interface PeerServerOptions {
  readonly identity: PeerIdentity;
  readonly tls: TlsSource | undefined;
  readonly serverVersion: string;
  readonly versionKnown: number;
  readonly status: () => PeerStatus;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Log;
  /** Processes.headersFor. */
  readonly processHeaders: (to: bigint | undefined) => Record<string, string>;
  /** Processes.heardBy; undefined for one that is no peer. */
  readonly processHeard: (question: ProcessQuestion) => string | undefined;
  readonly admit: (request: IncomingMessage) => Admission;
  readonly onStream: (from: bigint, stream: DialledStream) => void;
  /** A peer that this member cannot dial lends a connection. */
  readonly onLoan: (from: bigint, socket: Socket) => void;
  /** Answers by itself. Called before "100 Continue" was sent: the sender waits for it. */
  readonly onSnapshot: (from: bigint, request: IncomingMessage, response: ServerResponse) => void;
  readonly onCall: (from: bigint, method: string, request: IncomingMessage, response: ServerResponse) => void;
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
  /** Listens nowhere. */
  readonly #lent: Server;

  constructor(options: PeerServerOptions) {
    this.#options = options;
    // Most descriptors are for others than strangers.
    this.#room = new PeerRoom(Math.min(options.limits.connectionsMax, Math.ceil(descriptorsMax() / 8)));
    this.#lent = createServer({ maxHeaderSize: options.limits.headerBytesMax, noDelay: true });
    this.#attach(this.#lent);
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

  /** Answers what a peer asks on a connection that this member has dialled. */
  serve(socket: Socket): void {
    this.#lent.emit("connection", socket);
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
      // Bodies have clocks of their own: a snapshot may take hours, the body of a call may not.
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
      server = secure(tlsServer, { source, endpoint: "peer", handshakeMsMax, sayGoodbye, clock, log });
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
    const path = request.url ?? "";
    const isCall = path.startsWith(paths.call);
    if (!isCall && path !== paths.snapshot) {
      const answer =
        path === paths.stream
          ? upgradeRequired
          : this.#plainAnswer(request.method ?? "", path, request.headers);
      send(request, response, answer, clock);
      return;
    }
    if (request.method !== "POST") {
      send(request, response, postOnly, clock);
      return;
    }
    const admission = this.#options.admit(request);
    if (admission.from === undefined) {
      send(request, response, this.#refusal(admission), clock);
      return;
    }
    this.#room.isMembers(request.socket);
    if (isCall) this.#options.onCall(admission.from, path.slice(paths.call.length), request, response);
    else this.#options.onSnapshot(admission.from, request, response);
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const path = request.url ?? "";
    const isLoan = path === paths.loan;
    if (path !== paths.stream && !isLoan) {
      // Some clients offer HTTP/2 that way; the offer is passed over.
      sendRaw(socket, this.#plainAnswer(request.method ?? "", path, request.headers));
      return;
    }
    const channel = isLoan ? "urgent" : channels.find((each) => each === request.headers[CHANNEL_HEADER]);
    if (request.method !== "GET" || request.headers.upgrade !== STREAM_PROTOCOL || channel === undefined) {
      sendRaw(socket, upgradeRequired);
      return;
    }
    const admission = this.#options.admit(request);
    if (admission.from === undefined) {
      sendRaw(socket, this.#refusal(admission));
      return;
    }
    this.#room.isMembers(socket);
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${STREAM_PROTOCOL}\r\n` +
        `${VERSION_KNOWN_HEADER}: ${this.#options.versionKnown}\r\n${this.#answerLines(admission.from)}\r\n`,
    );
    if (isLoan) {
      this.#options.onLoan(admission.from, socket as Socket);
      return;
    }
    const isTwoWay = request.headers[TWO_WAY_HEADER] === "true";
    const versionKnown = readVersionKnown(request.headers);
    this.#options.onStream(admission.from, {
      channel,
      isTwoWay,
      versionKnown,
      socket: socket as Socket,
      head,
    });
  }

  #answerLines(to: bigint): string {
    const { identity, status, processHeaders } = this.#options;
    const headers = Object.entries({
      ...answerHeaders(identity, status().past, to),
      ...processHeaders(to),
    });
    return headers.map(([name, value]) => `${name}: ${value}\r\n`).join("");
  }

  #refusal({ sender, status, text }: Extract<Admission, { from: undefined }>): Answer {
    const { identity, status: statusNow, processHeaders } = this.#options;
    return textAnswer(status, text, {
      ...answerHeaders(identity, statusNow().past),
      ...processHeaders(sender),
    });
  }

  #plainAnswer(method: string, target: string, headers: IncomingHttpHeaders): Answer {
    const { serverVersion, identity, processHeard } = this.#options;
    const path = target.split("?", 1)[0] ?? "";
    const question = readQuestion(path, headers, identity.clusterId);
    if (question === undefined && path !== "/version" && path !== "/members" && path !== "/health")
      return notFound;
    if (method !== "GET" && method !== "HEAD") return methodNotAllowed;
    const status = this.#options.status();
    if (question !== undefined) {
      const heard = processHeard(question);
      if (heard === undefined) return notFound;
      return textAnswer(200, heard, { ...answerHeaders(identity, status.past), [HEARD_HEADER]: heard });
    }
    if (path === "/version") {
      return jsonAnswer(200, versionsJson(serverVersion, clusterVersionText(status.clusterVersion)));
    }
    if (path === "/members") {
      const headers = answerHeaders(identity, status.past);
      return jsonAnswer(200, encodeMembers(status.members()), {
        ...headers,
        [LAST_INDEX_HEADER]: String(status.past.lastIndex),
        [LED_HEADER]: String(status.isHealthy),
      });
    }
    return status.isHealthy
      ? jsonAnswer(200, '{"health":"true","reason":""}')
      : jsonAnswer(503, '{"health":"false","reason":"this member cannot serve"}');
  }
}

/** Node ends a handshake without a word. A member that is refused has etcd's in its log, and what is wrong. */
function sayGoodbye(socket: Duplex, reason: string): void {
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
