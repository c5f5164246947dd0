/** The client of `/rejoin` on other members' peer ports. */

import type { Member } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { TlsSource } from "../../../tls/index.ts";
import { comparableUrl } from "../../config/index.ts";
import { decodeMembers } from "../admission/members-json.ts";
import { Dialer, type DialRequest, fetchText, printable } from "../http/dialer.ts";
import { paths, peerUrlsHeader } from "../http/headers.ts";
import {
  decodeStatus,
  encodeJoinRequest,
  JOIN_HEADER,
  type JoinRequest,
  type RejoinStatus,
} from "./messages.ts";

const STATUS_TIMEOUT_MS = 3_000;
/** Timeout for a request to join, which covers a read, a status request and two membership changes. */
const JOIN_TIMEOUT_MS = 60_000;

/** Both calls reject with an error whose message is meant for the operator. */
export interface RejoinClient {
  /** Fetches the status of the process at `url`. Rejects if that process does not have `url` as a peer URL. */
  statusAt(url: string): Promise<RejoinStatus>;
  /** Asks the leader at `url` to add this member, and returns the new member list. A failed call may have added it. */
  join(url: string, request: JoinRequest): Promise<Member[]>;
}

/**
 * @param signal - Cancels the calls in flight.
 * @param announcedUrls - The peer URLs at which the receiver of a status request can ask the sender in return.
 */
export function createRejoinClient(
  tls: TlsSource | undefined,
  clock: Clock,
  {
    signal,
    announcedUrls = [],
  }: { signal?: AbortSignal | undefined; announcedUrls?: readonly string[] } = {},
): RejoinClient {
  const dialer = new Dialer(tls);
  const call = async (request: Omit<DialRequest, "path">, timeoutMs: number): Promise<string> => {
    const full = { ...request, path: paths.rejoin, signal };
    const { status, body } = await fetchText(dialer, full, timeoutMs, clock);
    if (status !== 200) throw new Error(`${printable(body.slice(0, 1_024))} (HTTP status ${status})`);
    return body;
  };
  return {
    async statusAt(url) {
      const headers = peerUrlsHeader(announcedUrls);
      const status = decodeStatus(await call({ url, method: "GET", headers }, STATUS_TIMEOUT_MS));
      if (status.peerUrls.some((own) => comparableUrl(own) === comparableUrl(url))) return status;
      throw new Error(`the process that responds has the peer URLs ${printable(status.peerUrls.join(","))}`);
    },
    async join(url, request) {
      const headers = { [JOIN_HEADER]: encodeJoinRequest(request) };
      return decodeMembers(await call({ url, method: "POST", headers }, JOIN_TIMEOUT_MS));
    },
  };
}
