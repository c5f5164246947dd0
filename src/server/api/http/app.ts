/**
 * Routes a member's HTTP/1.1 requests to etcd's JSON gateway or to an Express application with the other
 * endpoints, such as health checks, metrics and the HTTP key API. Each port serves only some of them.
 */

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import express, { type NextFunction, type Request, type Response } from "express";
import { grpcCode } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { ServerNode } from "../../node/index.ts";
import { clusterVersionText } from "../../state/index.ts";
import { createConsoleRouter, readConsoleFiles } from "./console.ts";
import { corsHeaders, hostCheck } from "./cors-and-host-check.ts";
import { debugVars } from "./debug-vars.ts";
import { crashOnAssertion, sendBody, sendError, sendPlainError, toHttpError } from "./errors.ts";
import { createGateway, type GatewayHandler, type GatewayOptions } from "./gateway/gateway.ts";
import { type CheckKind, createHealthChecks, type HealthObserver, isGet } from "./health.ts";
import { parseRequestTarget } from "./io/request-target.ts";
import { createPlainKeyRouter, keysPath, type PlainKeyOptions } from "./keys/key-routes.ts";
import { createRestApi, type RestOptions } from "./rest/rest-api.ts";
import { startPage } from "./start-page.ts";

/** Source of the `/metrics` response. `render` rejects if a metric cannot be collected. */
export interface MetricsPage {
  readonly contentType: string;
  render(): Promise<string>;
}

export interface HttpAppOptions {
  readonly node: ServerNode;
  /**
   * Selects the set of endpoints to serve.
   * - "client": the client port, which is shared with gRPC and includes the JSON gateway.
   * - "keys": the `--port` listener, which includes the HTTP key API.
   * - "metrics": `--listen-metrics-urls`, which serves only health checks and metrics, as in etcd.
   */
  readonly surface: "client" | "keys" | "metrics";
  readonly metrics: MetricsPage;
  readonly health: HealthObserver;
  /** True if the web console is served at `/ui`. A metrics port never serves it. */
  readonly hasConsole: boolean;
  /** Version that GET /version reports, in the form "X.Y.Z". */
  readonly serverVersion: string;
  /** Allowed origins (`--cors`), or "*" for any. If the list is empty, no CORS headers are sent. */
  readonly corsOrigins: readonly string[];
  /**
   * Host names that are allowed in the Host header (`--host-whitelist`), or "*" for any. Requests over TLS
   * are exempt. On the port of the HTTP key API, the list includes the member's own host names, and IP
   * addresses are also accepted.
   */
  readonly hostWhitelist: readonly string[];
  /**
   * Options of etcd's JSON gateway, which is served on the gRPC client port. Undefined if the gateway is
   * disabled.
   */
  readonly gateway?: GatewayOptions;
  /** Options of the HTTP key API (PUT /KEY, GET /KEY). Required on the port that serves that API. */
  readonly keys?: PlainKeyOptions;
  /** Options of the REST API (`/v1`). Undefined on a metrics port. */
  readonly rest?: RestOptions;
  readonly log: Logger;
}

function pointToGateway(_req: IncomingMessage, res: ServerResponse): void {
  res.statusCode = 501;
  const message =
    "this port serves the HTTP key API (PUT /KEY, GET /KEY); send JSON gateway requests (/v3/...) to the gRPC client port";
  sendBody(res, "application/json", JSON.stringify({ code: grpcCode.unimplemented, message }));
}

/** Matches the request targets that belong to the JSON gateway. */
const gatewayTarget = /^\/v3(?:beta)?(?:[/?]|$)/;

/** Matches the request targets that belong to the REST API. */
const restTarget = /^\/v1(?:[/?]|$)/;

/** Matches the request targets that belong to the web console. */
const consoleTarget = /^\/ui(?:[/?]|$)/;

/** Returns the handler of `/v3/...`, or undefined if the port has none. */
function gatewayOf({ surface, gateway, corsOrigins }: HttpAppOptions): GatewayHandler | undefined {
  if (surface === "metrics") return undefined;
  return surface === "keys" ? pointToGateway : gateway && createGateway(gateway, corsOrigins);
}

/**
 * Creates the `node:http` request listener for one kind of port: the gRPC client port, the HTTP key API port
 * or a metrics port. The listener never throws; a malformed URL gets status 400.
 */
export function createHttpApp(options: HttpAppOptions): RequestListener {
  const checkHost = hostCheck(options.hostWhitelist, options.surface === "keys");
  const applyCors = corsHeaders(options.corsOrigins);
  const gateway = gatewayOf(options);
  const rest = options.rest && createRestApi(options.rest);
  // The console accepts the host names of the REST API that it calls, and sends no CORS headers.
  const checkConsoleHost = options.rest && hostCheck(options.rest.hosts, true);
  const app = createExpressApp(options);
  return async (req, res) => {
    try {
      if (!normalizeTarget(req, res)) return;
      const isOldKeyPath = options.surface === "keys" && req.url?.startsWith(keysPath);
      // The REST API has its own, stricter rules for the Host header and for CORS.
      if (rest !== undefined && restTarget.test(req.url ?? "") && !isOldKeyPath) return rest(req, res);
      if (checkConsoleHost !== undefined && consoleTarget.test(req.url ?? "")) {
        if (checkConsoleHost(req, res)) app(req, res);
        return;
      }
      if (!checkHost(req, res) || !applyCors(req, res)) return;
      // The gateway has its own route table, and Express would add much to the CPU time of each call.
      if (gateway !== undefined && gatewayTarget.test(req.url ?? "")) await gateway(req, res);
      else app(req, res);
    } catch (error) {
      handleError(error, req, res, options.log);
    }
  };
}

/** Creates the Express application, which serves every endpoint except the JSON gateway. */
function createExpressApp(options: HttpAppOptions): RequestListener {
  const { node, surface, metrics, serverVersion, log } = options;
  const app = express();
  app.disable("x-powered-by");
  app.disable("etag");
  app.set("query parser", false);
  app.enable("case sensitive routing");
  app.enable("strict routing");

  const checks = createHealthChecks(node, options.health, log);
  const get = (path: string | RegExp, serve: (req: Request, res: Response) => Promise<void>): void => {
    app.all(path, async (req, res) => {
      if (isGet(req, res)) await serve(req, res);
    });
  };
  get("/health", (req, res) => checks.serveHealth(queryOf(req), res));
  for (const kind of ["livez", "readyz"] as const satisfies readonly CheckKind[]) {
    get(`/${kind}`, (req, res) => checks.serveRoot(kind, queryOf(req), res));
    get(new RegExp(`^/${kind}/[^/]*$`), async (req, res) => {
      const name = req.path.slice(kind.length + 2);
      if (!(await checks.serveSingle(kind, name, queryOf(req), res))) notFound(res);
    });
  }
  // Go's Prometheus handler accepts any HTTP method, so this route does too.
  app.all("/metrics", async (_req, res) => {
    const text = await metrics.render();
    sendBody(res, metrics.contentType, text);
  });
  if (surface !== "metrics") {
    app.use(startPage(surface, options.hasConsole));
    app.use("/ui", createConsoleRouter(options.hasConsole ? readConsoleFiles : undefined));
    get("/version", async (_req, res) => {
      const cluster = clusterVersionText(node.clusterVersion);
      const body = JSON.stringify({ etcdserver: serverVersion, etcdcluster: cluster, storage: cluster });
      sendBody(res, "application/json", body);
    });
  }
  if (surface === "client") {
    get("/debug/vars", async (_req, res) => {
      sendBody(res, "application/json; charset=utf-8", JSON.stringify(debugVars(node)));
    });
  }
  if (surface === "keys" && options.keys !== undefined) {
    app.use(createPlainKeyRouter({ ...options.keys, corsOrigins: options.corsOrigins }));
  }
  app.use((_req, res) => notFound(res));
  // Express recognizes an error handler by its four parameters.
  app.use((error: unknown, req: Request, res: Response, _next: NextFunction) =>
    handleError(error, req, res, log),
  );
  return app;
}

/**
 * Reduces `req.url` to its path and query, so that Express's own URL parser cannot interpret it differently.
 * Responds with 400 and returns false if the request target is invalid.
 */
function normalizeTarget(req: IncomingMessage, res: ServerResponse): boolean {
  const url = req.method === "OPTIONS" && req.url === "*" ? "/" : (req.url ?? "");
  const target = parseRequestTarget(url);
  if (target === undefined) {
    const shown = JSON.stringify(url.slice(0, 200));
    sendPlainError(res, 400, `400 Bad Request: ${shown} is not a valid request path`);
    return false;
  }
  req.url = target.query === "" ? target.path : `${target.path}?${target.query}`;
  return true;
}

/**
 * Paths that the HTTP key API's listener reserves for its own endpoints. Keys with these names are only
 * reachable under `/v1/keys/`.
 */
export const reservedPaths: readonly string[] = [
  "/health",
  "/livez",
  "/livez/*",
  "/readyz",
  "/readyz/*",
  "/version",
  "/metrics",
  "/ui",
  "/ui/*",
  "/v3/*",
  "/v3beta/*",
  `${keysPath}*`,
];

function queryOf(req: Request): URLSearchParams {
  return new URLSearchParams(parseRequestTarget(req.originalUrl)?.query ?? "");
}

function notFound(res: Response): void {
  sendPlainError(res, 404, "404 page not found");
}

function handleError(error: unknown, req: IncomingMessage, res: ServerResponse, log: Logger): void {
  if (!crashOnAssertion(error, res)) sendError(req, res, toHttpError(error, log));
}
