/** Serves the route table of the REST API under `/v1`. */

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import express, { type Request, type Response } from "express";
import type { CallContext } from "../../transport/transport.ts";
import { closeOnException } from "../errors.ts";
import { parseRequestTarget } from "../io/request-target.ts";
import { browserPolicy } from "./browser-policy.ts";
import { pathPattern, readJson, type TargetParser, targetParser } from "./input.ts";
import { ProblemError, sendProblem } from "./problem.ts";
import { runCall } from "./rest-call.ts";
import type { Reply, RestServices, Route } from "./route.ts";
import { routes } from "./routes.ts";

/** Validates and executes an admitted request, whose path and query are `url`. */
type RouteExecutor = (
  req: IncomingMessage,
  res: ServerResponse,
  call: CallContext,
  url: string,
  requestBytesMax: number,
) => Promise<Reply | undefined>;

/** Creates the function that validates and executes the requests of a route. */
export function routeExecutor(route: Route, services: RestServices): RouteExecutor {
  const parseTarget = targetParser(route);
  return async (req, res, call, url, requestBytesMax) => {
    const { path = "", query = "" } = parseRequestTarget(url) ?? {};
    const input = parseTarget(path, query);
    call.audit?.setRequest(fieldsOf(input));
    const body = route.body && (await readJson(route, req, res, requestBytesMax, services.memory));
    if (route.audited !== undefined) call.audit?.setRequest(fieldsOf(input, route.audited(body)));
    return await route.handle({ ...services, ...input, body, req, res, call });
  };
}

/** Merges the parts of a validated request for its audit record. */
function fieldsOf({ key, params, query }: ReturnType<TargetParser>, body?: object): object {
  return Object.assign({ key }, params, query, body);
}

type RouteHandler = (req: IncomingMessage, res: ServerResponse) => Promise<void>;

/** Creates the request listener for all paths under `/v1`. */
export function createRestApi(options: RestServices): RequestListener {
  // A router without an Express application leaves the prototypes of `req` and `res` alone, which saves CPU time.
  const router = express.Router();
  router.use(browserPolicy(options.config.originPolicy.origins, routes));
  for (const path of new Set(routes.map((route) => route.path))) {
    const handlers = new Map<string, RouteHandler>();
    for (const route of routes.filter((each) => each.path === path)) {
      const execute = routeExecutor(route, options);
      const handler: RouteHandler = (req, res) =>
        runCall(options, route, req, res, (call, bytesMax) =>
          execute(req, res, call, req.url ?? "", bytesMax),
        ).catch((error) => {
          if (closeOnException(req, error, options.log)) return;
          if (!route.sendError?.(req, res, error, options.log)) throw error;
        });
      handlers.set(route.method, handler);
      if (route.method === "GET") handlers.set("HEAD", handler);
    }
    // The pattern captures nothing, because Express would reject a parameter that is not valid UTF-8.
    router.all(new RegExp(pathPattern(path).source.replace(/\(\?<\w+>/g, "(?:")), (req, res) => {
      const handler = handlers.get(req.method);
      if (handler === undefined) throw methodNotAllowed(req.method, [...handlers.keys()].join(", "));
      return handler(req, res);
    });
  }
  return (req, res) =>
    router(req as Request, res as Response, (error: unknown) => {
      const failure = error ?? routeNotFound();
      if (!closeOnException(req, failure, options.log)) sendProblem(req, res, failure, options.log);
    });
}

function methodNotAllowed(method: string, allowed: string): ProblemError {
  const message = `this path does not support the method ${method}`;
  return new ProblemError(405, "method-not-allowed", message, `use one of ${allowed}`, { Allow: allowed });
}

function routeNotFound(): ProblemError {
  const hint = "keys are under /v1/keys/, and /v1/openapi.json lists all routes";
  return new ProblemError(404, "route-not-found", "the REST API has no such path", hint);
}
