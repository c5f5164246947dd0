import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { descriptorsMax } from "../lib/descriptors.ts";
import { listenOn } from "./listen-address.ts";
import { comesTo } from "./own-address.ts";

/** Where connections go: a server, by address or by the path of its socket. */
export type GatewayTarget = { readonly host: string; readonly port: number } | { readonly path: string };

export interface TcpGatewayOptions {
  readonly targets: readonly GatewayTarget[];
  /** So long a server that did not answer comes after all others. */
  readonly retryMs: number;
  readonly onAway: (target: GatewayTarget, reason: string) => void;
}

const DIAL_TIMEOUT_MS = 2_000;
/** The beginnings of HTTP/2 and of TLS, which a server answers at once, whatever is asked later. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: that byte begins a handshake
const GREETING = /^(?:PRI|\x16)/;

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
    // Each takes two descriptors, and the process needs some for itself.
    this.#server.maxConnections = Math.max(1, Math.floor(descriptorsMax() / 2) - 32);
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
   * A member that starts takes connections, and says nothing. Where another may serve, its client is let go to come again: what it has
   * sent may be a write, and is not handed to a second member.
   */
  #expectAnswer(first: Buffer, server: Socket, target: GatewayTarget): void {
    if (!GREETING.test(first.toString("latin1", 0, 3))) return;
    const timer = setTimeout(() => {
      if (server.bytesRead > 0) return;
      this.#leaveOut(target, "it takes connections, and does not answer");
      if (!this.#options.targets.every(this.#isAway)) server.destroy();
    }, DIAL_TIMEOUT_MS);
    server.once("close", () => clearTimeout(timer));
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
