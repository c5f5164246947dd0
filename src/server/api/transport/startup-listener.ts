import { createServer, type Server, type Socket } from "node:net";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { limits } from "../../../lib/limits.ts";
import { addressOf, bind } from "./bind.ts";
import type { ConnectionRoom } from "./connection-limiter.ts";

/**
 * A TCP port for clients, open while the member still starts. Who connects waits, unread, and is served the moment that the member
 * can: a client that is refused backs off for longer and longer, and loses short leases meanwhile.
 */
export class EarlyPort {
  readonly #server: Server;
  readonly #waiting = new Map<Socket, Timer>();
  #isHandedOver = false;

  private constructor(room: ConnectionRoom, clock: Clock) {
    this.#server = createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen: true }, (socket) => {
      this.#waiting.set(
        socket,
        clock.after(limits.startWaitMsMax, () => socket.destroy()),
      );
      socket.on("error", ignore).once("close", () => this.#forget(socket));
    });
    room.guard(this.#server);
  }

  /** Undefined where the port cannot be had. Who listens later says why, if the start has not failed over something that matters more. */
  static async open(
    { host, port }: { readonly host: string; readonly port: number },
    room: ConnectionRoom,
    clock: Clock,
  ): Promise<EarlyPort | undefined> {
    const early = new EarlyPort(room, clock);
    try {
      await bind(early.#server, { port, ...(await addressOf(host)) }, ignore);
      return early;
    } catch {
      return undefined;
    }
  }

  /** From now on the port is `server`'s, with all that wait at it. */
  async handTo(server: Server, onError: (error: Error) => void): Promise<void> {
    this.#isHandedOver = true;
    const bound = bind(server, this.#server, onError);
    for (const socket of [...this.#waiting.keys()]) {
      this.#forget(socket);
      if (!socket.destroyed) server.emit("connection", socket);
    }
    await bound;
  }

  /** Does nothing to a port that was handed over. */
  close(): void {
    if (this.#isHandedOver) return;
    this.#server.close();
    for (const socket of this.#waiting.keys()) socket.destroy();
  }

  #forget(socket: Socket): void {
    this.#waiting.get(socket)?.cancel();
    this.#waiting.delete(socket);
  }
}

const ignore = (): void => {};
