/**
 * Models the file descriptors that client connections consume, to test the production connection limiter and
 * the lazy loading of HTTP.
 */

import { EventEmitter } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server, Socket } from "node:net";
import type { Clock } from "../../../src/lib/clock.ts";
import type { Logger } from "../../../src/lib/logger.ts";
import { lazyListener } from "../../../src/server/api/http/lazy-listener.ts";
import {
  ConnectionLimiter,
  clientConnectionsMax,
} from "../../../src/server/api/transport/connection-limiter.ts";
import type { SimFs } from "../environment/disk.ts";

const DESCRIPTORS_MAX = 256;
/** Maximum number of file descriptors needed for files and peer connections. */
const OWN_DESCRIPTORS = 64;

/** An idle connection, with just the parts of a socket that the connection limiter uses. */
export class IdleSocket extends EventEmitter {
  readonly bytesRead = 0;
  isOpen = true;

  destroy(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.emit("close");
  }
}

/**
 * The client connections of one process, which compete with its files for descriptors, and its lazily loaded
 * HTTP listener.
 */
export class ClientConnections {
  readonly #server = new EventEmitter();
  readonly #http: ReturnType<typeof lazyListener>;
  #open = 0;

  constructor(fs: SimFs, clock: Clock, log: Logger) {
    this.#server.on("connection", () => {});
    const limiter = new ConnectionLimiter(clientConnectionsMax(DESCRIPTORS_MAX), clock, log);
    limiter.attach(this.#server as Server);
    fs.areDescriptorsTaken = () => this.#open > DESCRIPTORS_MAX - OWN_DESCRIPTORS;
    // The HTTP code is loaded from disk on first use, which needs a file descriptor.
    this.#http = lazyListener(async () => {
      await fs.readDirectory("/");
      return (_request, response) => response.end();
    });
  }

  connect(): IdleSocket {
    const socket = new IdleSocket();
    this.#open++;
    socket.once("close", () => this.#open--);
    this.#server.emit("connection", socket as unknown as Socket);
    return socket;
  }

  /** Sends an HTTP request. Resolves to false if the request was aborted. */
  requestHttp(): Promise<boolean> {
    return new Promise((resolve) => {
      const response = { end: () => resolve(true), destroy: () => resolve(false) };
      this.#http({} as IncomingMessage, response as unknown as ServerResponse);
    });
  }
}
