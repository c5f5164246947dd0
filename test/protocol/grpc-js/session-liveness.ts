import type { ServerHttp2Session } from "node:http2";
import type { Clock, Timer } from "../../../src/lib/clock.ts";
import { limits } from "../../../src/lib/limits.ts";

/**
 * Pings silent sessions and destroys those that do not respond.
 *
 * After some protocol errors, such as an undecodable header block, Node sends GOAWAY and stops reading but
 * keeps the socket. It then never notices that the client has left, and the connection would hold a file
 * descriptor for hours.
 */
export class SessionLiveness {
  readonly #clock: Clock;
  readonly #pingTimeoutMs: number;
  readonly #bytesRead = new Map<ServerHttp2Session, number>();
  #sweep: Timer | undefined;

  constructor(clock: Clock, pingTimeoutMs: number) {
    this.#clock = clock;
    this.#pingTimeoutMs = pingTimeoutMs;
  }

  watch(session: ServerHttp2Session): void {
    this.#bytesRead.set(session, -1);
    session.once("close", () => this.#bytesRead.delete(session));
    this.#sweep ??= this.#clock.every(limits.livenessCheckIntervalMsMax, () => this.#checkAll());
  }

  stop(): void {
    this.#sweep?.cancel();
    this.#sweep = undefined;
  }

  #checkAll(): void {
    for (const [session, before] of this.#bytesRead) {
      // A destroyed session has no socket. It emits "close" only when the socket has ended, which a client
      // that does not read can delay.
      if (session.destroyed) continue;
      const { bytesRead } = session.socket;
      if (bytesRead === before) this.#ping(session);
      else this.#bytesRead.set(session, bytesRead);
    }
  }

  #ping(session: ServerHttp2Session): void {
    const timer = this.#clock.after(this.#pingTimeoutMs, () => session.destroy());
    const isSent = session.ping((error) => {
      timer.cancel();
      if (error) session.destroy();
    });
    if (!isSent) session.destroy();
  }
}
