/** Keeps client connections from using up the process's file descriptors. */

import type { Server, Socket } from "node:net";
import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { limits } from "../../../lib/limits.ts";
import type { Logger } from "../../../lib/logger.ts";

/** Minimum interval between searches for idle connections. Each search visits all connections. */
const RECLAIM_PERIOD_MS = 1_000;

/**
 * Returns the client connection limit for a given file descriptor limit. The remaining descriptors are
 * reserved for the member.
 */
export function clientConnectionsMax(descriptorsMax: number): number {
  const shared = Math.max(0, descriptorsMax - limits.descriptorsReserved);
  return Math.floor(Math.max(shared, descriptorsMax / 2));
}

/** Returns the connection limit of the metrics URLs. They use at most a quarter of the descriptors that clients leave free. */
export function metricsConnectionsMax(descriptorsMax: number): number {
  return Math.min(limits.metricsConnectionsMax, Math.floor(descriptorsMax / 8));
}

/**
 * Limits the number of client connections over all listeners. Without a limit, clients could use up the file
 * descriptors and the WAL could not open its next segment.
 *
 * At the limit, a new connection replaces the oldest connection that has not sent any bytes. If there is
 * none, the new connection is rejected and idle connections are asked to close.
 */
export class ConnectionLimiter {
  readonly #countMax: number;
  readonly #evicts: "silent" | "any";
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #reclaimers: (() => void)[] = [];
  /** Candidates for eviction, by connection number. See IntMap for why this is not a Map. */
  readonly #silent = new IntMap<Socket>();
  #lastNumber = 0;
  #lastExaminedNumber = 0;
  #count = 0;
  #isFullLogged = false;
  #reclaimedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Creates a limiter for `countMax` connections.
   *
   * @param evicts - Which connections a new one may replace: those that have sent nothing ("silent"), or
   *   "any". "any" suits health probes and metric scrapes. They finish within milliseconds, so the oldest
   *   connection is the least likely to be in use, and no connection is ever rejected.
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
   * Applies the limit to `server`. Its existing "connection" listeners then receive only the connections that
   * are accepted.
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
   * Closes the oldest evictable connection and returns whether there was one. Each connection is examined
   * only once, because a connection that has sent data stays ineligible.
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
