/**
 * The short paths on `--port`: `/KEY` is an alias of `/v1/keys/KEY`, and `/N` can also name a member. They run the
 * handlers of the REST API, and differ only in the format of listings and errors, which suits a terminal.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { KeyList } from "../../../../lib/rest/types.ts";
import { acceptsJson } from "../errors.ts";
import { browserPolicy } from "./browser-policy.ts";
import { tryAddMember, tryRemoveMember } from "./cluster/member-aliases.ts";
import { deleteKeyRoute, getKeyRoute, keyRoutes, putKeyRoute } from "./keys/key-routes.ts";
import { ProblemError } from "./problem.ts";
import { routeExecutor } from "./rest-api.ts";
import { runCall } from "./rest-call.ts";
import type { Reply, RestServices } from "./route.ts";

/** The rules for a method that has no key route. Adding a member checks for the root role itself. */
const withoutRoute = { policy: { access: "user", servedBy: "voters" } } as const;

/**
 * Creates the handler of the short paths on `--port`, such as `GET /KEY`. If a request fails, the handler rejects
 * and the caller must send the error.
 */
export function createAliases(
  options: RestServices,
): (req: IncomingMessage, res: ServerResponse) => Promise<void> {
  const applyPolicy = browserPolicy(options.config.keyApiCorsOrigins, keyRoutes);
  const aliases = new Map(
    Object.entries({ GET: getKeyRoute, HEAD: getKeyRoute, PUT: putKeyRoute, DELETE: deleteKeyRoute }).map(
      ([method, route]) => [method, { route, execute: routeExecutor(route, options) }],
    ),
  );
  const serve = (req: IncomingMessage, res: ServerResponse): Promise<void> => {
    const alias = aliases.get(req.method ?? "");
    return runCall(options, alias?.route ?? withoutRoute, req, res, async (call, bytesMax) => {
      const tryMember =
        req.method === "POST" ? tryAddMember : req.method === "DELETE" ? tryRemoveMember : undefined;
      const memberReply = await tryMember?.({ ...options, req, res, call });
      if (memberReply !== undefined) return memberReply;
      if (alias === undefined) throw methodNotAllowed();
      const reply = await alias.execute(req, res, call, `/v1/keys${req.url}`, bytesMax);
      return alias.route === getKeyRoute && reply?.json !== undefined ? formatList(reply, req) : reply;
    });
  };
  return (req, res) =>
    new Promise((resolve, reject) => {
      applyPolicy(req, res, (error) => (error ? reject(error) : resolve(serve(req, res))));
    });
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
