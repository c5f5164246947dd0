/** Short descriptions of failed requests, for the dashboard and `cluster status`. */

import type { FailureReason, MetaStoreError } from "../client/index.ts";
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

const causes: Partial<Record<FailureReason, string>> = {
  connectionRefused: "connection refused",
  unknownHost: "unknown host name",
  lookupFailed: "host name not resolved",
  connectionClosed: "connection closed",
  connectTimeout: unconnectedText,
  // The client reports this when it gives up on a silent connection, as with a paused member.
  connectionSilent: lateText,
  noRoute: "no route to the host",
};
const textLengthMax = 120;

/** Returns a description of a failed call that is short enough for one line. */
export function failureText(error: Error): string {
  const { code, reason } = error as Partial<MetaStoreError>;
  if (code === "DEADLINE_EXCEEDED") return lateText;
  const cause = reason && causes[reason];
  if (cause !== undefined) return cause;
  return plainText(error.message.replace(/^etcdserver: /, "")).slice(0, textLengthMax);
}
