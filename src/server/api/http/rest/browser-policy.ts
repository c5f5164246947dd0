/** Decides what web pages may do with the REST API, and keeps browsers from interpreting stored data. */

import type { IncomingMessage, ServerResponse } from "node:http";
import cors from "cors";
import { historyHeader } from "../../../../lib/history.ts";
import { isCrossOrigin } from "../gateway/caller.ts";
import { ProblemError } from "./problem.ts";
import type { Route } from "./route.ts";

type Middleware = (req: IncomingMessage, res: ServerResponse, next: (error?: unknown) => void) => void;

/** How long a browser may reuse the response to a preflight request. */
const PREFLIGHT_SECONDS = 600;

/**
 * Returns middleware that adds the security headers, rejects writes from unlisted origins, and implements CORS.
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
    exposedHeaders: [...new Set(["Retry-After", historyHeader, ...responseHeaders])],
    maxAge: PREFLIGHT_SECONDS,
  });
  return (req, res, next) => {
    res.setHeader("X-Content-Type-Options", "nosniff");
    res.setHeader("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox");
    // Without this header, any page could detect whether a key exists by loading it as a script or an image.
    res.setHeader("Cross-Origin-Resource-Policy", "same-origin");
    res.setHeader("Cache-Control", "no-store");
    const isRead = req.method === "GET" || req.method === "HEAD" || req.method === "OPTIONS";
    const error = isRead ? undefined : crossOriginError(req, origins);
    if (error !== undefined) next(error);
    else if (origins.length > 0) applyCors(req, res, next);
    else next();
  };
}

/**
 * Returns the error for a write that a page of another origin may not send. CORS alone is not enough, because
 * browsers send some cross-origin POSTs, such as forms, without a preflight request.
 */
function crossOriginError(req: IncomingMessage, origins: readonly string[]): ProblemError | undefined {
  const { origin = "", authorization = "", "sec-fetch-site": site, "content-type": type = "" } = req.headers;
  // Sec-Fetch-Site is also correct behind a proxy that changes the scheme or the Host header.
  if (site === "same-origin" || !isCrossOrigin(req)) return undefined;
  if (!origins.includes("*") && !origins.includes(origin)) {
    const message = `web pages from the origin ${JSON.stringify(origin)} are not allowed to make changes`;
    return new ProblemError(
      403,
      "origin-not-allowed",
      message,
      "to allow this origin, list it in the server's --cors flag",
    );
  }
  // A browser adds the password that it has prompted for to the forms of any page. A form cannot send JSON.
  if (req.method !== "POST" || !/^Basic/i.test(authorization) || /^application\/json\b/i.test(type))
    return undefined;
  const message = "a cross-origin POST with Basic credentials must have the Content-Type application/json";
  return new ProblemError(403, "origin-not-allowed", message, "set the Content-Type header, or use a token");
}
