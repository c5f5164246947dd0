/**
 * Decides which web pages may use an HTTP listener. Every listener applies this check before it routes a request.
 *
 * CORS alone is not enough. A browser sends forms, plain-text POSTs and WebSocket handshakes to any server without a
 * preflight request, and DNS rebinding gives a page the same origin as the server.
 */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import { isIP } from "node:net";
import { hostname } from "node:os";
import type { TLSSocket } from "node:tls";
import type { Problem } from "./api/rest-types.ts";

export interface OriginPolicy {
  /** The other origins whose pages may send requests (--cors). "*" allows all. */
  readonly origins: readonly string[];
  /** The names that a request without TLS may use, besides IP addresses and the host's name. "*" allows all. */
  readonly hosts: readonly string[];
  /** Whether `hosts` also applies to requests that do not seem to come from a browser. */
  readonly isHostAlwaysChecked: boolean;
}

/** The policy of a listener that has no flags for origins and host names. */
export const defaultOriginPolicy: OriginPolicy = {
  origins: [],
  hosts: ["localhost"],
  isHostAlwaysChecked: false,
};

/** Matches the pages that a link on another site may open. Their responses contain no keys. */
const linkTarget = /^\/(?:ui(?:[/?].*)?|(?:health|version|metrics|livez|readyz)(?:\?.*)?)?$/;

/** Returns true if `policy` allows the request. Otherwise sends the rejection and returns false. */
export function admitOrigin(req: IncomingMessage, res: ServerResponse, policy: OriginPolicy): boolean {
  const problem = originProblemOf(req, policy);
  if (problem === undefined) return true;
  res.statusCode = problem.status;
  res.setHeader("Content-Type", "application/problem+json");
  res.setHeader("X-Content-Type-Options", "nosniff");
  res.end(`${JSON.stringify(problem)}\n`);
  return false;
}

/** Returns the reason why `policy` rejects the request, or undefined if it allows the request. */
export function originProblemOf(req: IncomingMessage, policy: OriginPolicy): Problem | undefined {
  const { headers, method } = req;
  // Over TLS, the certificate names the host.
  if (!isEncrypted(req) && (policy.isHostAlwaysChecked || isFromBrowser(req))) {
    const host = hostOf(headers.host ?? "");
    if (!isAllowedHost(host, policy.hosts)) {
      const detail = `the host name ${JSON.stringify(host)} is not allowed without TLS, to prevent DNS rebinding (CVE-2018-5702)`;
      const hint = `use the IP address, or start the member with --host-whitelist=${host}`;
      return problemOf(421, "host-not-allowed", detail, hint);
    }
  }
  // Sec-Fetch-Site is also correct behind a proxy that changes the scheme or the Host header.
  if (headers["sec-fetch-site"] === "same-origin" || !isCrossOrigin(req)) return undefined;
  if (method === "GET" && headers["sec-fetch-dest"] === "document" && linkTarget.test(req.url ?? ""))
    return undefined;
  const { origin, authorization = "", "content-type": type = "" } = headers;
  if (!policy.origins.some((allowed) => allowed === "*" || allowed === origin)) {
    const page = origin === undefined ? "another origin" : `the origin ${JSON.stringify(origin)}`;
    const hint = "to allow the origin, list it in the member's --cors flag";
    return problemOf(403, "origin-not-allowed", `a web page of ${page} may not send this request`, hint);
  }
  // A browser adds the password that it has prompted for to the forms of any page. A form cannot send JSON.
  if (method !== "POST" || !/^Basic/i.test(authorization) || /^application\/json\b/i.test(type))
    return undefined;
  const detail = "a cross-origin POST with Basic credentials must have the Content-Type application/json";
  return problemOf(403, "origin-not-allowed", detail, "set the Content-Type header, or use a token");
}

/**
 * Returns whether a browser sent the request for a page of another origin. Browsers add an Origin header to
 * every POST and every WebSocket handshake, and a page cannot change it or Sec-Fetch-Site.
 */
export function isCrossOrigin(req: IncomingMessage): boolean {
  const { origin, host = "", "sec-fetch-site": site } = req.headers;
  if (site !== undefined && site !== "same-origin" && site !== "none") return true;
  if (origin === undefined) return false;
  const own = `${isEncrypted(req) ? "https" : "http"}://${host}`;
  return !URL.canParse(origin) || !URL.canParse(own) || new URL(origin).origin !== new URL(own).origin;
}

/**
 * Returns whether a request has headers that only browsers send. After DNS rebinding, a GET has neither Origin nor
 * Sec-Fetch-* headers, but it has Accept-Language, which a page cannot remove. Node's `fetch` also sends that
 * header, but together with Sec-Fetch-Mode.
 */
function isFromBrowser({ headers }: IncomingMessage): boolean {
  if (headers.origin !== undefined || headers["sec-fetch-site"] !== undefined) return true;
  return headers["accept-language"] !== undefined && headers["sec-fetch-mode"] === undefined;
}

function isEncrypted({ socket }: IncomingMessage): boolean {
  return (socket as Partial<TLSSocket>).encrypted === true;
}

/** Returns the host of a Host header in lower case, without the port, the brackets of IPv6 or a trailing dot. */
function hostOf(header: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(header);
  return (bracketed?.[1] ?? header.replace(/:\d*$/, "").replace(/\.$/, "")).toLowerCase();
}

function isAllowedHost(host: string, names: readonly string[]): boolean {
  // DNS rebinding always needs a name.
  if (host === "" || isIP(host) !== 0) return true;
  return (
    names.some((name) => name === "*" || name.toLowerCase() === host) || host === hostname().toLowerCase()
  );
}

function problemOf(status: number, code: string, detail: string, hint: string): Problem {
  return { type: "about:blank", title: STATUS_CODES[status] ?? "", status, detail, code, hint };
}
