/**
 * A placeholder listener for the time between the start of the process and the moment when the member can
 * serve clients.
 */

import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { bind } from "../../../lib/bind.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { errorCode } from "../../../lib/errors.ts";
import { guardServer } from "../../../lib/exceptions/guard-server.ts";
import { limits } from "../../../lib/limits.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ConnectionLimiter } from "./connection-limiter.ts";

/**
 * Holds a client port open while the member is starting. Connections are accepted but not read, and are
 * served as soon as the member is ready. A connection that has waited for 10 seconds is closed.
 *
 * If the port were closed, clients would back off for longer and longer, and could lose short leases in the
 * meantime.
 */
export class StartupListener {
  readonly #server: Server;
  readonly #waiting = new Map<Socket, Timer>();
  #isTransferred = false;

  private constructor(limiter: ConnectionLimiter, clock: Clock, log: Logger) {
    this.#server = createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen: true }, (socket) => {
      this.#waiting.set(
        socket,
        clock.after(limits.startWaitMsMax, () => socket.destroy()),
      );
      socket.on("error", ignore).once("close", () => this.#stopTracking(socket));
    });
    limiter.attach(guardServer(this.#server, log));
  }

  /**
   * Binds the client port early during startup. Returns undefined if that fails; the error is reported later,
   * when the gRPC server tries to bind the same port.
   */
  static async open(
    at: { readonly host: string; readonly port: number; readonly reusePort?: boolean },
    limiter: ConnectionLimiter,
    clock: Clock,
    log: Logger,
  ): Promise<StartupListener | undefined> {
    const listener = new StartupListener(limiter, clock, log);
    try {
      await bind(listener.#server, at, ignore);
      return listener;
    } catch {
      return undefined;
    }
  }

  /**
   * Hands the listening socket, and the connections accepted during startup, over to the `server` that will
   * serve them.
   */
  async transferTo(server: Server, onError: (error: Error) => void): Promise<void> {
    this.#isTransferred = true;
    const bound = bind(server, this.#server, onError).catch((error: unknown) => {
      if (errorCode(error) !== "ERR_INVALID_ARG_VALUE") throw error;
      // Bun cannot pass a listening socket to another server, so the port is released and bound again.
      const { address, port } = this.#server.address() as AddressInfo;
      this.#server.close();
      return bind(server, { host: address, port }, onError);
    });
    for (const socket of [...this.#waiting.keys()]) {
      this.#stopTracking(socket);
      if (!socket.destroyed) server.emit("connection", socket);
    }
    await bound;
  }

  /**
   * Closes the port that was held open during startup, and its waiting connections. Does nothing if they have
   * been handed over to the gRPC server.
   */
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
