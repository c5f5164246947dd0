import { constants, type ServerHttp2Session } from "node:http2";
import type { Clock } from "../../../src/lib/clock.ts";

/** Size of a PING acknowledgement: a 9-byte frame header and an 8-byte payload. */
const PING_ACK_BYTES = 17;
const STRIKES_MAX = 2;
/** Minimum interval between the PINGs of a client without open calls (the same as grpc-go's). */
const IDLE_PING_MIN_MS = 7_200_000;
const tooManyPings = Buffer.from("too_many_pings");

/**
 * Closes the session if its client sends too many PINGs, following grpc-go's keepalive enforcement policy.
 *
 * A PING that arrives less than `minTimeMs` after the previous one (two hours if no call is open) is a
 * strike. Any other data from the server resets the strikes. The third strike closes the session with GOAWAY
 * ENHANCE_YOUR_CALM.
 */
export function enforcePingPolicy(session: ServerHttp2Session, minTimeMs: number, clock: Clock): void {
  let strikes = 0;
  let lastPingMs = Number.NEGATIVE_INFINITY;
  let sentBytesAtLastPing = 0;
  let openCalls = 0;
  session.on("stream", (stream) => {
    openCalls++;
    stream.once("close", () => {
      openCalls--;
    });
  });
  session.on("ping", () => {
    const nowMs = clock.nowMs();
    const sentBytes = session.socket.bytesWritten;
    if (sentBytes - sentBytesAtLastPing > PING_ACK_BYTES) strikes = 0;
    else if (nowMs - lastPingMs < (openCalls > 0 ? minTimeMs : IDLE_PING_MIN_MS)) strikes++;
    sentBytesAtLastPing = sentBytes;
    lastPingMs = nowMs;
    if (strikes <= STRIKES_MAX || session.destroyed) return;
    session.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM, 0, tooManyPings);
    session.close();
  });
}
