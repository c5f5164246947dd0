import { createServer, type Server, type Socket } from "node:net";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { limits } from "../../../lib/limits.ts";
import { addressOf, bind } from "./bind.ts";
import type { ConnectionLimiter } from "./connection-limiter.ts";

/**
 * Holds a client port open while the member is starting. Connections are accepted but not read, and are
 * served as soon as the member is ready.
 *
 * If the port were closed, clients would back off for longer and longer, and could lose short leases in the
 * meantime.
 */
export class StartupListener {
  readonly #server: Server;
  readonly #waiting = new Map<Socket, Timer>();
  #isTransferred = false;

  private constructor(limiter: ConnectionLimiter, clock: Clock) {
    this.#server = createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen: true }, (socket) => {
      this.#waiting.set(
        socket,
        clock.after(limits.startWaitMsMax, () => socket.destroy()),
      );
      socket.on("error", ignore).once("close", () => this.#stopTracking(socket));
    });
    limiter.attach(this.#server);
  }

  /**
   * Binds the port, or returns undefined if that fails. The regular listener reports the error later, unless
   * startup fails earlier for a more important reason.
   */
  static async open(
    { host, port }: { readonly host: string; readonly port: number },
    limiter: ConnectionLimiter,
    clock: Clock,
  ): Promise<StartupListener | undefined> {
    const listener = new StartupListener(limiter, clock);
    try {
      await bind(listener.#server, { port, ...(await addressOf(host)) }, ignore);
      return listener;
    } catch {
      return undefined;
    }
  }

  /** Transfers the port and all waiting connections to `server`. */
  async transferTo(server: Server, onError: (error: Error) => void): Promise<void> {
    this.#isTransferred = true;
    const bound = bind(server, this.#server, onError);
    for (const socket of [...this.#waiting.keys()]) {
      this.#stopTracking(socket);
      if (!socket.destroyed) server.emit("connection", socket);
    }
    await bound;
  }

  /** Closes the port and the waiting connections, unless they have been transferred. */
  close(): void {
    if (this.#isTransferred) return;
    this.#server.close();
    for (const socket of this.#waiting.keys()) socket.destroy();
  }

  #stopTracking(socket: Socket): void {
    this.#waiting.get(socket)?.cancel();
    this.#waiting.delete(socket);
  }
}

const ignore = (): void => {};
