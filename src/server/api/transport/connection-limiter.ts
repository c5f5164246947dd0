/** Keeps client connections from using up the process's file descriptors. */

import type { Server, Socket } from "node:net";
import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { limits } from "../../../lib/limits.ts";
import type { Logger } from "../../../lib/logger.ts";

/**
 * Minimum interval between attempts to close idle connections when the connection limit is reached. Each
 * attempt scans all connections.
 */
const RECLAIM_PERIOD_MS = 1_000;

/**
 * Returns the client connection limit for a given file descriptor limit. The remaining descriptors are
 * reserved for the member.
 */
export function clientConnectionsMax(descriptorsMax: number): number {
  const shared = Math.max(0, descriptorsMax - limits.descriptorsReserved);
  return Math.floor(Math.max(shared, descriptorsMax / 2));
}

/**
 * Returns the maximum number of connections to `--listen-metrics-urls`. It is at most an eighth of the
 * process's file descriptor limit.
 */
export function metricsConnectionsMax(descriptorsMax: number): number {
  return Math.min(limits.metricsConnectionsMax, Math.floor(descriptorsMax / 8));
}

/**
 * Limits the total number of client connections on the listeners that it is attached to. Without a limit,
 * clients could use up the file descriptors and the WAL could not open its next segment.
 *
 * By default, a new connection at the limit replaces the oldest connection that has not sent any bytes. If
 * there is none, the new connection is rejected and idle connections are asked to close.
 */
export class ConnectionLimiter {
  readonly #countMax: number;
  readonly #evicts: "silent" | "any";
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reclaimers: (() => void)[] = [];
  /**
   * Client connections that may be closed to free capacity when the connection limit is reached. They are keyed
   * by a serial number.
   */
  readonly #silent = new IntMap<Socket>();
  #lastNumber = 0;
  #lastExaminedNumber = 0;
  #count = 0;
  #isFullLogged = false;
  #reclaimedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Creates a limiter that allows `countMax` open connections.
   *
   * @param evicts - Which connection is closed to free capacity for a new one. With "silent", it is the oldest
   *   that has sent nothing. With "any", it is simply the oldest, so no new connection is ever rejected; this
   *   suits short-lived health probes and metric scrapes.
   */
  constructor(countMax: number, clock: Clock, log: Logger, evicts: "silent" | "any" = "silent") {
    this.#evicts = evicts;
    this.#countMax = countMax;
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Registers a callback that closes idle connections. It runs when a connection is rejected, at most once
   * per second.
   */
  onFull(reclaim: () => void): void {
    this.#reclaimers.push(reclaim);
  }

  /**
   * Applies the connection limit to `server`. The server's existing "connection" listeners are then called
   * only for connections within the limit.
   */
  attach(server: Server): void {
    const listeners = server.listeners("connection");
    server.removeAllListeners("connection");
    server.on("connection", (socket: Socket) => {
      if (!this.#tryAccept(socket)) return;
      for (const listener of listeners) listener.call(server, socket);
    });
  }

  #tryAccept(socket: Socket): boolean {
    if (this.#count >= this.#countMax) {
      if (this.#evicts === "silent") this.#warnOnce();
      if (!this.#closeSilent()) {
        socket.destroy();
        this.#reclaim();
        return false;
      }
    }
    const number = ++this.#lastNumber;
    this.#count++;
    this.#silent.set(number, socket);
    socket.once("close", () => {
      this.#count--;
      this.#silent.delete(number);
      if (this.#count < this.#countMax / 2) this.#isFullLogged = false;
    });
    return true;
  }

  /**
   * Frees capacity for a new connection by closing the oldest one that has sent nothing (in "any" mode, simply
   * the oldest). Returns false if there is no such connection.
   */
  #closeSilent(): boolean {
    while (this.#lastExaminedNumber < this.#lastNumber) {
      const number = ++this.#lastExaminedNumber;
      const socket = this.#silent.get(number);
      if (socket === undefined) continue;
      this.#silent.delete(number);
      if (this.#evicts === "silent" && socket.bytesRead > 0) continue;
      socket.destroy();
      return true;
    }
    return false;
  }

  #reclaim(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#reclaimedAtMs < RECLAIM_PERIOD_MS) return;
    this.#reclaimedAtMs = nowMs;
    for (const reclaim of this.#reclaimers) reclaim();
  }

  #warnOnce(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#log.warn(
      "reached the client connection limit set by the available file descriptors; closing connections that have sent nothing and rejecting new ones. If the load is legitimate, raise the open file limit (ulimit -n, LimitNOFILE)",
      { connectionsMax: this.#countMax },
    );
  }
}
