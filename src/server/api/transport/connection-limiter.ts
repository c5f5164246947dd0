import type { Server, Socket } from "node:net";
import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { limits } from "../../../lib/limits.ts";
import type { Log } from "../../../lib/logger.ts";

/** Idle connections are looked for this seldom: it means a look at all of them. */
const RECLAIM_PERIOD_MS = 1_000;

/** How many connections clients may have where a process may have so many descriptors: the rest is for the member itself. */
export function clientConnectionsMax(descriptorsMax: number): number {
  const shared = Math.max(0, descriptorsMax - limits.descriptorsReserved);
  return Math.floor(Math.max(shared, descriptorsMax / 2));
}

/** Returns the connection limit of the metrics URLs. They use at most a quarter of the descriptors that clients leave free. */
export function metricsConnectionsMax(descriptorsMax: number): number {
  return Math.min(limits.metricsConnectionsMax, Math.floor(descriptorsMax / 8));
}

/**
 * The connections that clients may have, over all listeners. Without a bound they would use up the descriptors, and the log
 * could not begin its next file. When there is no room, a new connection takes the place of the oldest that has not said a
 * word; where there is none, it is refused, and idle connections are asked to go.
 */
export class ConnectionRoom {
  readonly #countMax: number;
  readonly #evicts: "silent" | "any";
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #reclaimers: (() => void)[] = [];
  /** By their numbers those that were silent when they were last looked at; no Map, for the reason that IntMap gives. */
  readonly #silent = new IntMap<Socket>();
  #lastNumber = 0;
  #lookedAtNumber = 0;
  #count = 0;
  #isFullLogged = false;
  #reclaimedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param evicts - Which connections a new one may replace. "any" suits health probes and scrapes: they finish within
   *   milliseconds, so the oldest connection is the least likely to be in use, and no connection is ever rejected.
   */
  constructor(countMax: number, clock: Clock, log: Log, evicts: "silent" | "any" = "silent") {
    this.#evicts = evicts;
    this.#countMax = countMax;
    this.#clock = clock;
    this.#log = log;
  }

  /** Runs `reclaim`, now and then, when there is no room: it closes connections that nobody uses. */
  onFull(reclaim: () => void): void {
    this.#reclaimers.push(reclaim);
  }

  /** What listens for connections to `server` so far hears only of those for which there is room. */
  guard(server: Server): void {
    const listeners = server.listeners("connection");
    server.removeAllListeners("connection");
    server.on("connection", (socket: Socket) => {
      if (!this.#admit(socket)) return;
      for (const listener of listeners) listener.call(server, socket);
    });
  }

  #admit(socket: Socket): boolean {
    if (this.#count >= this.#countMax) {
      if (this.#evicts === "silent") this.#tell();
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

  /** Each is looked at once: whoever has spoken by then is not silent any more. */
  #closeSilent(): boolean {
    while (this.#lookedAtNumber < this.#lastNumber) {
      const number = ++this.#lookedAtNumber;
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

  #tell(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#log.warn(
      "clients have all the connections that this process has descriptors for: silent ones are closed, more are refused. " +
        "Raise the limit of open files (ulimit -n, LimitNOFILE) if they are all in use",
      { connectionsMax: this.#countMax },
    );
  }
}
