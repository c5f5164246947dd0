/**
 * Routes a member's HTTP/1.1 requests to etcd's JSON gateway, to the REST API, or to an Express application with
 * the other endpoints, such as health checks and metrics. Each port serves only some of them.
 */

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { getHeapStatistics } from "node:v8";
import type { RequestHandler } from "express";
import express, { type NextFunction, type Request, type Response } from "express";
import { grpcCode } from "../../../lib/errors.ts";
import { residentBytes } from "../../../lib/gc-tuning.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Metrics } from "../../../lib/metrics/metrics.ts";
import { admitOrigin } from "../../../lib/origin-check.ts";
import { timelineHeader } from "../../../lib/timeline.ts";
import type { MemberNode } from "../../node/index.ts";
import { clusterVersionText } from "../../state/index.ts";
import { descriptorsMax } from "../../util/fd-limit.ts";
import { YieldQueue } from "../memory/yield-queue.ts";
import { ETCD_API_VERSION } from "../version.ts";
import { createConsoleRouter, readConsoleFiles } from "./console.ts";
import { corsHeaders } from "./cors-headers.ts";
import { closeOnException, sendBody, sendError, sendPlainError, toHttpError } from "./errors.ts";
import { createGateway, type GatewayHandler, type GatewayOptions } from "./gateway/gateway.ts";
import { type CheckKind, createHealthChecks, isGet } from "./health.ts";
import { parseRequestTarget } from "./io/request-target.ts";
import { untilClosed } from "./io/stream-backpressure.ts";
import { lazyListener } from "./lazy-listener.ts";
import { requestMemoryOf } from "./request-limit.ts";
import type { RestServices } from "./rest/route.ts";

/** The registry behind `/metrics`. `render` rejects if a metric cannot be collected. */
export interface MetricsPage extends Metrics {
  readonly contentType: string;
  render(): Promise<string>;
}

export interface HttpAppOptions extends RestServices, GatewayOptions {
  /**
   * Selects the set of endpoints to serve.
   * - "client": the client port, which is shared with gRPC and includes the JSON gateway.
   * - "keys": the `--port` listener, which includes the aliases such as `GET /KEY`.
   * - "metrics": `--listen-metrics-urls`, which serves only health checks and metrics, as in etcd.
   */
  readonly surface: "client" | "keys" | "metrics";
  readonly metrics: MetricsPage;
}

function pointToGateway(_req: IncomingMessage, res: ServerResponse): void {
  res.statusCode = 501;
  const message =
    "this port serves the REST API (/v1/...); send JSON gateway requests (/v3/...) to the gRPC client port";
  sendBody(res, "application/json", JSON.stringify({ code: grpcCode.unimplemented, message }));
}

/** Matches the request targets that belong to the JSON gateway. */
const gatewayTarget = /^\/v3(?:beta)?(?:[/?]|$)/;

/** Matches the request targets that belong to the REST API. */
const restTarget = /^\/v1(?:[/?]|$)/;

/** Matches the request targets that belong to the web console. */
const consoleTarget = /^\/ui(?:[/?]|$)/;

/**
 * Matches the health, version and metrics endpoints. On `--port`, keys with these names are available under
 * `/v1/keys/`.
 */
const statusTarget = /^\/(?:health|version|metrics|(?:livez|readyz)(?:\/[^/?]*)?)(?:\?|$)/;

/** Returns the handler of `/v3/...`, or undefined if the port has none. */
function gatewayOf(options: HttpAppOptions): GatewayHandler | undefined {
  if (options.surface === "keys") return pointToGateway;
  return options.surface === "client" && options.config.hasGateway ? createGateway(options) : undefined;
}

/** Loads the REST API. Building its schemas takes a sixth of a member's start, and a health check does not need them. */
async function loadRestApi(options: HttpAppOptions): Promise<RequestListener> {
  return (await import("./rest/rest-api.ts")).createRestApi(options);
}

async function loadAliases(options: HttpAppOptions): Promise<RequestListener> {
  const aliases = (await import("./rest/aliases.ts")).createAliases(options);
  return (req, res) =>
    aliases(req as Request, res as Response, (error) => handleError(error, req, res, options.log));
}

/**
 * Creates the `node:http` request listener for one kind of port: the gRPC client port, `--port`
 * or a metrics port. The listener never throws; a malformed URL gets status 400.
 */
export function createHttpApp(options: HttpAppOptions): RequestListener {
  const { surface, config } = options;
  const isKeys = surface === "keys";
  // A GET can read keys from the REST API, so its protection does not depend on recognizing a browser.
  const strictPolicy = { ...config.originPolicy, isHostAlwaysChecked: true };
  const applyCors = corsHeaders(config.originPolicy.origins);
  const gateway = gatewayOf(options);
  const rest = surface === "metrics" ? undefined : lazyListener(() => loadRestApi(options));
  const aliases = isKeys ? lazyListener(() => loadAliases(options)) : undefined;
  const app = createExpressApp(options);
  return async (req, res) => {
    try {
      // The metrics ports open while the timeline may still be pending.
      const timelineId = options.operations.node.state.timelines.id;
      if (timelineId !== "") res.setHeader(timelineHeader, timelineId);
      if (!normalizeTarget(req, res)) return;
      const { url = "" } = req;
      const isRest = rest !== undefined && restTarget.test(url);
      const isConsole = consoleTarget.test(url);
      if (!admitOrigin(req, res, isKeys || isRest || isConsole ? strictPolicy : config.originPolicy)) return;
      if (isRest) return rest(req, res);
      if (isConsole) return app(req, res);
      const isGatewayCall = gateway !== undefined && gatewayTarget.test(url);
      if (aliases !== undefined && !isGatewayCall && !statusTarget.test(url) && !isStartPageRequest(req))
        return aliases(req, res);
      if (!applyCors(req, res)) return;
      // The gateway has its own route table, and Express would add much to the CPU time of each call.
      if (isGatewayCall) await gateway(req, res);
      else app(req, res);
    } catch (error) {
      handleError(error, req, res, options.log);
    }
  };
}

/** Creates the Express application, which serves every endpoint except the JSON gateway, the REST API and its aliases. */
function createExpressApp(options: HttpAppOptions): RequestListener {
  const { operations, surface, config, metrics, clock, log } = options;
  const { node } = operations;
  const app = express();
  app.disable("x-powered-by");
  app.disable("etag");
  app.set("query parser", false);
  app.enable("case sensitive routing");
  app.enable("strict routing");

  const checks = createHealthChecks(node, metrics, log);
  const get = (path: string | RegExp, serve: (req: Request, res: Response) => Promise<void>): void => {
    app.all(path, async (req, res) => {
      if (!isGet(req, res)) return;
      const served = serve(req, res);
      requestMemoryOf(res)?.holdUntil(served);
      await served;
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
  let latestPage: { body?: Promise<Buffer> } = {};
  const pageTurns = new YieldQueue(clock);
  app.all("/metrics", async (req, res) => {
    // Go's Prometheus handler accepts any method. On `--port`, a 200 for PUT would look like a stored key.
    if (surface === "keys" && req.method !== "HEAD" && !isGet(req, res)) return;
    // Rendering and sending a page take milliseconds, and anyone may ask for one. Requests that arrive together
    // therefore share a page, and one is sent per event-loop iteration.
    if (latestPage.body !== undefined) latestPage = {};
    const page = latestPage;
    // The queue must be the only long wait, because it releases the requests of closed connections.
    await pageTurns.next(untilClosed(res));
    if (res.destroyed) return;
    page.body ??= metrics.render().then((text) => Buffer.from(text));
    const body = await page.body;
    if (!res.destroyed) sendBody(res, metrics.contentType, body);
  });
  if (surface !== "metrics") {
    app.use(startPage(surface, config.hasConsole));
    app.use("/ui", createConsoleRouter(config.hasConsole ? readConsoleFiles : undefined));
    get("/version", async (_req, res) => {
      const cluster = clusterVersionText(node.clusterVersion);
      const body = JSON.stringify({ etcdserver: ETCD_API_VERSION, etcdcluster: cluster, storage: cluster });
      sendBody(res, "application/json", body);
    });
  }
  if (surface === "client") {
    get("/debug/vars", async (_req, res) => {
      sendBody(res, "application/json; charset=utf-8", JSON.stringify(debugVars(node)));
    });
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

function queryOf(req: Request): URLSearchParams {
  return new URLSearchParams(parseRequestTarget(req.originalUrl)?.query ?? "");
}

function notFound(res: Response): void {
  sendPlainError(res, 404, "404 page not found");
}

function handleError(error: unknown, req: IncomingMessage, res: ServerResponse, log: Logger): void {
  if (!closeOnException(req, error, log)) sendError(req, res, toHttpError(error, log));
}

/**
 * Returns the body of GET /debug/vars. The names are those of etcd's expvar page, limited to the values that
 * have an equivalent here. Sizes are in bytes.
 */
function debugVars(node: MemberNode): Readonly<Record<string, unknown>> {
  const {
    total_heap_size: heapTotal,
    used_heap_size: heapUsed,
    external_memory: external,
  } = getHeapStatistics();
  return {
    file_descriptor_limit: descriptorsMax(),
    memstats: { Alloc: heapUsed + external, Sys: residentBytes(), HeapAlloc: heapUsed, HeapSys: heapTotal },
    "raft.status": {
      id: node.memberId.toString(16),
      term: node.term,
      lead: node.leaderId.toString(16),
      commit: node.raftIndex,
      applied: node.appliedIndex,
    },
  };
}

const paths =
  '<a href="/health">/health</a>, <a href="/version">/version</a>, <a href="/metrics">/metrics</a>';

const consoleText =
  '<p><a href="/ui">Open the web console</a> to see the cluster, its keys and its leases.</p>\n';

const texts = {
  client:
    "<p>This port serves the etcd v3 API. Connect with <code>metastore get KEY</code>, <code>etcdctl get KEY</code> or any etcd " +
    "client library. Over plain HTTP, use the REST API, starting with <code>GET /v1/keys/KEY</code>.</p>",
  keys:
    "<p>This port serves the REST API under <code>/v1</code>, and short paths for keys. Read a key with <code>GET /KEY</code>, write it with <code>PUT /KEY</code> (the request " +
    'body is the value) and delete it with <code>DELETE /KEY</code>. <a href="/?prefix&amp;keysOnly">List the keys</a>.</p>',
};

function pageOf(text: string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>MetaStore</title>
<style>body { font: 1rem/1.5 system-ui, sans-serif; max-width: 40rem; margin: 3rem auto; padding: 0 1rem }</style>
<h1>MetaStore</h1>
${text}
<p>Status of this member: ${paths}.</p>
</html>
`;
}

/** Returns whether a request is `GET /` from a client that accepts HTML. */
function isStartPageRequest({ url, method, headers }: IncomingMessage): boolean {
  return (
    url === "/" && (method === "GET" || method === "HEAD") && /\btext\/html\b/i.test(headers.accept ?? "")
  );
}

/**
 * Returns middleware that serves the start page for `GET /` if the client accepts HTML. All other requests
 * pass through.
 */
function startPage(surface: keyof typeof texts, hasConsole: boolean): RequestHandler {
  const page = pageOf((hasConsole ? consoleText : "") + texts[surface]);
  return (req, res, next) => {
    if (!isStartPageRequest(req)) {
      next();
      return;
    }
    res.setHeader("X-Content-Type-Options", "nosniff");
    res.setHeader("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'");
    sendBody(res, "text/html; charset=utf-8", page);
  };
}
