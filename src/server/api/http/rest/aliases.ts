/**
 * The short paths on `--port`: `/KEY` is an alias of `/v1/keys/KEY`, and `/N` can also name a member. They run the
 * handlers of the REST API, and differ only in the format of listings and errors, which suits a terminal.
 */

import type { IncomingMessage } from "node:http";
import express, { type RequestHandler, type Router } from "express";
import type { KeyList } from "../../../../lib/api/rest-types.ts";
import { acceptsJson } from "../errors.ts";
import { browserPolicy } from "./browser-policy.ts";
import { tryAddMember, tryRemoveMember } from "./cluster/member-aliases.ts";
import { deleteKeyRoute, getKeyRoute, keyRoutes, putKeyRoute } from "./keys/key-routes.ts";
import { ProblemError } from "./problem.ts";
import { routeExecutor } from "./rest-api.ts";
import { runCall } from "./rest-call.ts";
import type { Reply, RestServices, Route } from "./route.ts";

/** The rules for a method that has no key route. Adding a member checks for the root role itself. */
const withoutRoute = { policy: { access: "user", servedBy: "voters" } } as const;

/** Matches every path. It captures nothing, because Express would reject a parameter that is not valid UTF-8. */
const anyPath = /^\//;

/** Creates the Express router of the short paths on `--port`, such as `GET /KEY`. The caller must send its errors. */
export function createAliases(options: RestServices): Router {
  /** Returns a handler that first lets `tryMember` treat the path as a member, and otherwise runs the key route. */
  const serve = (route: Route | undefined, tryMember?: typeof tryAddMember): RequestHandler => {
    const execute = route && routeExecutor(route, options);
    return (req, res) =>
      runCall(options, route ?? withoutRoute, req, res, async (call, bytesMax) => {
        const memberReply = await tryMember?.({ ...options, req, res, call });
        if (memberReply !== undefined) return memberReply;
        if (execute === undefined) throw methodNotAllowed();
        const reply = await execute(req, res, call, `/v1/keys${req.url}`, bytesMax);
        return route === getKeyRoute && reply?.json !== undefined ? formatList(reply, req) : reply;
      });
  };
  const router = express.Router().use(browserPolicy(options.config.originPolicy.origins, keyRoutes));
  router
    .route(anyPath)
    .get(serve(getKeyRoute))
    .put(serve(putKeyRoute))
    .delete(serve(deleteKeyRoute, tryRemoveMember))
    .post(serve(undefined, tryAddMember))
    .all(serve(undefined));
  return router;
}

/** Converts a listing to the records that the CLI prints: one per line, or in one object if the client accepts JSON. */
function formatList(reply: Reply, req: IncomingMessage): Reply {
  const list = reply.json as KeyList;
  const kvs = list.kvs.map((kv) => ({ type: "put", ...kv, lease: kv.lease ?? "0" }));
  if (acceptsJson(req)) return { ...reply, json: { ...list, kvs } };
  const records = [...list.prefixes.map((group) => ({ type: "prefix", ...group })), ...kvs];
  const bytes = Buffer.from(records.map((record) => `${JSON.stringify(record)}\n`).join(""));
  return { ...reply, json: undefined, bytes, contentType: "application/x-ndjson; charset=utf-8" };
}

function methodNotAllowed(): ProblemError {
  const hint =
    "PUT /KEY stores the request body, GET /KEY returns it and DELETE /KEY deletes it. POST /N with a peer URL as the body adds member N";
  return new ProblemError(405, "method-not-allowed", "Method Not Allowed", hint, {
    Allow: "GET, HEAD, PUT, DELETE",
  });
}
