/** The server side of `/rejoin` on the peer port: decodes a request, authenticates its sender and calls the handler. */

import type { IncomingMessage } from "node:http";
import { TLSSocket } from "node:tls";
import { DecodeError } from "../../../lib/errors.ts";
import { certificateOf, type TlsSource } from "../../../tls/index.ts";
import { credentialOf } from "../admission/certificate-check.ts";
import { encodeMembers } from "../admission/members-json.ts";
import { type BufferedResponse, jsonResponse, textResponse } from "../http/responses.ts";
import {
  decodeJoinRequest,
  encodeStatus,
  JOIN_HEADER,
  type JoinRequest,
  type RejoinHandler,
} from "./messages.ts";

export async function rejoinResponse(
  request: IncomingMessage,
  handler: RejoinHandler,
  tls: TlsSource | undefined,
): Promise<BufferedResponse> {
  if (request.method === "GET") return jsonResponse(200, encodeStatus(handler.status()));
  if (request.method !== "POST") return textResponse(405, "Method Not Allowed", { Allow: "GET, POST" });
  let join: JoinRequest;
  try {
    join = decodeJoinRequest(String(request.headers[JOIN_HEADER] ?? ""));
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return textResponse(400, error.message);
  }
  const problem = senderProblem(request, tls, join.peerUrls);
  if (problem !== undefined) return textResponse(403, problem);
  const result = await handler.join(join);
  return "reason" in result
    ? textResponse(409, result.reason)
    : jsonResponse(200, encodeMembers(result.members));
}

/** Returns why the sender of a request cannot be the member at `peerUrls`, or undefined if it can. */
export function senderProblem(
  { socket }: IncomingMessage,
  tls: TlsSource | undefined,
  peerUrls: readonly string[],
): string | undefined {
  if (socket instanceof TLSSocket && !peerUrls.every((url) => /^(https|unixs):/.test(url)))
    return "a member that joins over TLS must use TLS on all its peer URLs";
  // The sender chooses its name, so a certificate for that name proves nothing.
  if (credentialOf(tls, certificateOf(socket), { name: "", peerUrls }) !== "member")
    return `the certificate is not valid for the peer URLs ${peerUrls.join(",")}`;
  return undefined;
}
