/** Short descriptions of failed requests, for the dashboard and `cluster status`. */

import { plainText } from "./model/format.ts";

/**
 * The text shown for a request that timed out. A timeout does not prove that the member is down, because the
 * member or this host may only be slow.
 */
export const lateText = "request timed out";
const unconnectedText = "connection timed out";

export function isLateText(text: string | undefined): boolean {
  return text === lateText || text === unconnectedText;
}

const causes: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, "connection refused"],
  [/ENOTFOUND|Name resolution failed/, "unknown host name"],
  [/EAI_AGAIN/, "host name not resolved"],
  [/ECONNRESET|reset the call|Connection dropped/, "connection closed"],
  [/ETIMEDOUT|no connection within|connection attempt timed out|slow to accept/, unconnectedText],
  // The client reports this when it gives up on a silent connection, as with a paused member.
  [/the server stopped responding/, lateText],
  [/EHOSTUNREACH|ENETUNREACH/, "no route to the host"],
];
const textLengthMax = 120;

/** Returns a description of a failed call that is short enough for one line. */
export function failureText(error: Error): string {
  if ("code" in error && error.code === "DEADLINE_EXCEEDED") return lateText;
  for (const [pattern, text] of causes) if (pattern.test(error.message)) return text;
  return plainText(error.message.replace(/^etcdserver: /, "")).slice(0, textLengthMax);
}
