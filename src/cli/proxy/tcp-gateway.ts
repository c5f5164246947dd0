import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { descriptorsMax } from "../../lib/fs/fd-limit.ts";
import { listenOn } from "../input/listen-address.ts";
import { comesTo } from "./self-address.ts";

/** Where connections go: a server, by address or by the path of its socket. */
export type GatewayTarget = { readonly host: string; readonly port: number } | { readonly path: string };

export interface TcpGatewayOptions {
  readonly targets: readonly GatewayTarget[];
  /** So long a server that did not answer comes after all others. */
  readonly retryMs: number;
  /** How long a client waits for a silent server before the other servers are probed. */
  readonly greetingTimeoutMs?: number;
  readonly onAway: (target: GatewayTarget, reason: string) => void;
}

const DIAL_TIMEOUT_MS = 2_000;
const TLS_HANDSHAKE = 0x16;
/** The HTTP/2 connection preface, with an empty SETTINGS frame. */
const HTTP2_GREETING = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "latin1");

/** Returns bytes in the client's protocol that contain no request and that a running server responds to immediately, if there are any. */
function greetingIn(first: Buffer): Buffer | undefined {
  if (first[0] === TLS_HANDSHAKE) return first;
  return first.toString("latin1", 0, 3) === "PRI" ? HTTP2_GREETING : undefined;
}

/** Hands each connection on to one of the servers, in turn, byte by byte: what is said on it is theirs, TLS too. */
export class TcpGateway {
  readonly #options: TcpGatewayOptions;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #awayUntilMs = new Map<GatewayTarget, number>();
  #turn = 0;

  constructor(options: TcpGatewayOptions) {
    this.#options = options;
    this.#server = createServer({ allowHalfOpen: true, noDelay: true, pauseOnConnect: true }, (socket) => {
      this.#track(socket);
      this.#serve(socket, this.#inTurn());
    });
    // A client takes one descriptor, and about one more for each server while they are probed. The process needs some for itself.
    this.#server.maxConnections = Math.max(
      1,
      Math.floor(descriptorsMax() / (options.targets.length + 1)) - 32,
    );
  }

  /** Rejects with the system's error (EADDRINUSE); answers the port. */
  listen(host: string, port: number): Promise<number> {
    return listenOn(this.#server, host, port);
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Those that answered last come first; the others are still tried when none does. */
  #inTurn(): GatewayTarget[] {
    const { targets } = this.#options;
    const first = this.#turn++ % targets.length;
    const rotated = [...targets.slice(first), ...targets.slice(0, first)];
    return [...rotated.filter((target) => !this.#isAway(target)), ...rotated.filter(this.#isAway)];
  }

  readonly #isAway = (target: GatewayTarget): boolean =>
    (this.#awayUntilMs.get(target) ?? 0) > performance.now();

  #serve(client: Socket, [target, ...others]: readonly GatewayTarget[]): void {
    if (target === undefined || client.destroyed) {
      client.destroy();
      return;
    }
    const server = connect({ ...target, allowHalfOpen: true, noDelay: true });
    this.#track(server);
    server.setTimeout(DIAL_TIMEOUT_MS, () => server.destroy(new Error("it does not answer")));
    // A name may have come to mean the gateway since its start.
    server.on("lookup", (error, address) => {
      if (!error && this.#isOwn(target, address)) server.destroy(new Error("it is the gateway itself"));
    });
    const onRefused = (error: Error): void => {
      this.#leaveOut(target, error.message);
      this.#serve(client, others);
    };
    server.once("error", onRefused);
    server.once("connect", () => {
      server.off("error", onRefused);
      server.setTimeout(0);
      this.#awayUntilMs.delete(target);
      server.once("close", () => client.destroy());
      client.once("close", () => server.destroy());
      client.once("data", (first: Buffer) => this.#expectAnswer(first, server, target));
      client.pipe(server);
      server.pipe(client);
    });
  }

  /**
   * Disconnects the client of a silent server as soon as another server responds to a probe. A member that is starting or frozen
   * accepts connections but sends nothing. The client has to reconnect by itself, because it may already have sent a write.
   */
  #expectAnswer(first: Buffer, server: Socket, target: GatewayTarget): void {
    const greeting = greetingIn(first);
    if (greeting === undefined) return;
    const { targets, greetingTimeoutMs = DIAL_TIMEOUT_MS } = this.#options;
    const probe = (other: GatewayTarget): void => {
      const socket = connect({ ...other, timeout: DIAL_TIMEOUT_MS });
      this.#track(socket);
      socket.write(greeting);
      socket.once("timeout", () => socket.destroy());
      socket.on("lookup", (error, address) => {
        if (!error && this.#isOwn(other, address)) socket.destroy();
      });
      socket.once("data", () => {
        socket.destroy();
        this.#awayUntilMs.delete(other);
        if (server.destroyed || server.bytesRead > 0) return;
        this.#leaveOut(target, "it accepts connections but does not respond");
        server.destroy();
      });
    };
    const timer = setInterval(() => {
      if (server.destroyed || server.bytesRead > 0) clearInterval(timer);
      else for (const other of targets) if (other !== target) probe(other);
    }, greetingTimeoutMs);
    server.once("close", () => clearInterval(timer));
  }

  #leaveOut(target: GatewayTarget, reason: string): void {
    this.#awayUntilMs.set(target, performance.now() + this.#options.retryMs);
    this.#options.onAway(target, reason);
  }

  #isOwn(target: GatewayTarget, address: string): boolean {
    const own = this.#server.address() as AddressInfo | null;
    return "port" in target && target.port === own?.port && comesTo(own.address, address);
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on("error", () => {}); // 'close' follows
    socket.once("close", () => this.#sockets.delete(socket));
  }
}
