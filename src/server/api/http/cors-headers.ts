/** Sets the CORS headers of etcd's endpoints. `lib/origin-check.ts` has already rejected the unlisted origins. */

import type { IncomingMessage, ServerResponse } from "node:http";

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
