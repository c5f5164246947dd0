/**
 * Controls which web pages may call a member: CORS headers, and a Host header check against DNS rebinding.
 * Both apply to every request before it is routed.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import { validateHostHeader } from "../../../lib/host-whitelist.ts";
import { sendPlainError } from "./errors.ts";

/** A step that precedes routing. Returns true if the request may proceed, or false if it has sent the response. */
type RequestFilter = (req: IncomingMessage, res: ServerResponse) => boolean;

/**
 * Returns a filter that sets the same CORS headers as etcd and responds to preflight requests. In
 * `origins`, "*" allows every origin; an empty list disables the headers.
 */
export function corsHeaders(origins: readonly string[]): RequestFilter {
  const allowed = new Set(origins);
  return (req, res) => {
    if (allowed.size > 0) {
      const origin = req.headers.origin;
      if (allowed.has("*")) res.setHeader("Access-Control-Allow-Origin", "*");
      else res.setHeader("Vary", "Origin");
      const isAllowed = allowed.has("*") || (origin !== undefined && allowed.has(origin));
      if (isAllowed) {
        if (!allowed.has("*") && origin !== undefined) res.setHeader("Access-Control-Allow-Origin", origin);
        res.setHeader("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
        res.setHeader("Access-Control-Allow-Headers", "accept, content-type, authorization");
      }
    }
    if (req.method !== "OPTIONS") return true;
    res.setHeader("Content-Length", "0");
    res.statusCode = 200;
    res.end();
    return false;
  };
}

/**
 * Returns the error message for a request that fails {@link validateHostHeader}, or undefined if it passes. Requests
 * over TLS are exempt, because the certificate names the host.
 */
export function hostErrorOf(
  req: IncomingMessage,
  hosts: readonly string[],
  isAddressAllowed: boolean,
): string | undefined {
  const isTls = (req.socket as Partial<TLSSocket>).encrypted === true;
  return isTls ? undefined : validateHostHeader(req.headers.host, hosts, isAddressAllowed);
}

/** Returns a filter that responds with 421 if {@link hostErrorOf} rejects the request. */
export function hostCheck(hosts: readonly string[], isAddressAllowed: boolean): RequestFilter {
  return (req, res) => {
    const message = hostErrorOf(req, hosts, isAddressAllowed);
    if (message !== undefined) sendPlainError(res, 421, message);
    return message === undefined;
  };
}
