/** Sets the CORS headers of the REST API, and keeps browsers from interpreting stored data. */

import type { IncomingMessage, ServerResponse } from "node:http";
import cors from "cors";
import { timelineHeader } from "../../../../lib/timeline.ts";
import type { Route } from "./route.ts";

type Middleware = (req: IncomingMessage, res: ServerResponse, next: (error?: unknown) => void) => void;

/** How long a browser may reuse the response to a preflight request. */
const PREFLIGHT_SECONDS = 600;

/**
 * Returns middleware that adds the security headers and implements CORS.
 *
 * @param origins - The other origins whose pages may use the API (`--cors`). "*" allows all.
 * @param routes - The routes whose documented headers those pages may send and read.
 */
export function browserPolicy(origins: readonly string[], routes: readonly Route[]): Middleware {
  const isAnyAllowed = origins.includes("*");
  const requestHeaders = routes.flatMap(({ headers = {} }) => Object.keys(headers));
  const responseHeaders = routes
    .flatMap(({ responses }) => Object.values(responses))
    .flatMap(({ headers = {} }) => Object.keys(headers));
  const applyCors = cors({
    origin: isAnyAllowed ? "*" : [...origins],
    methods: ["GET", "HEAD", "PUT", "POST", "DELETE"],
    allowedHeaders: [...new Set(["Authorization", "Content-Type", "X-Requested-With", ...requestHeaders])],
    exposedHeaders: [...new Set(["Retry-After", timelineHeader, ...responseHeaders])],
    maxAge: PREFLIGHT_SECONDS,
  });
  return (req, res, next) => {
    res.setHeader("X-Content-Type-Options", "nosniff");
    res.setHeader("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox");
    // Without this header, any page could detect whether a key exists by loading it as a script or an image.
    res.setHeader("Cross-Origin-Resource-Policy", "same-origin");
    res.setHeader("Cache-Control", "no-store");
    if (origins.length > 0) applyCors(req, res, next);
    else next();
  };
}
