/** Protects the gRPC server from clients that send HTTP/2 keepalive pings too often. */

const STRIKES_MAX = 2;
/** Minimum interval between the PINGs of a client without open calls (the same as grpc-go's). */
const IDLE_PING_MIN_MS = 7_200_000;

/**
 * Detects a client that sends too many PINGs, following grpc-go's keepalive enforcement policy.
 *
 * A PING that arrives less than `minTimeMs` after the previous one (two hours if no call is open) is a
 * strike. The strikes are reset when the server sends headers or data, and the third strike closes the
 * connection. Operators with many clients set the interval with --grpc-keepalive-min-time. A gRPC client that
 * is disconnected for this reason doubles its ping interval.
 */
export class PingPolicy {
  readonly #minTimeMs: number;
  #strikes = 0;
  #lastMs = Number.NEGATIVE_INFINITY;
  #workFramesAtLast = 0;

  constructor(minTimeMs: number) {
    this.#minTimeMs = minTimeMs;
  }

  /**
   * Records an HTTP/2 PING and returns false if the client has sent too many.
   *
   * @param workFrames - A counter that increases whenever the server sends headers or data. If the counter
   *   has changed since the previous PING, earlier PINGs no longer count against the client.
   */
  recordPing(nowMs: number, hasOpenCalls: boolean, workFrames: number): boolean {
    if (workFrames !== this.#workFramesAtLast) this.#strikes = 0;
    else if (nowMs - this.#lastMs < (hasOpenCalls ? this.#minTimeMs : IDLE_PING_MIN_MS)) this.#strikes++;
    this.#workFramesAtLast = workFrames;
    this.#lastMs = nowMs;
    return this.#strikes <= STRIKES_MAX;
  }
}
