/** Parses the `grpc-timeout` request header ("Requests" in the gRPC over HTTP2 specification). */

const format = /^(\d{1,8})([HMSmun])$/;
const msPerUnit: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};
/** Largest delay that Node's timers support. A longer timeout is treated as no timeout. */
const TIMEOUT_MS_MAX = 2_147_483_647;

/**
 * Parses a `grpc-timeout` header. Returns the timeout in milliseconds, undefined if it is too long for a timer, or
 * "malformed" if the syntax is invalid.
 */
export function timeoutMsOf(text: string): number | undefined | "malformed" {
  const match = format.exec(text);
  if (match === null) return "malformed";
  const ms = Number(match[1]) * (msPerUnit[match[2] as string] as number);
  return ms > TIMEOUT_MS_MAX ? undefined : ms;
}
