/**
 * Short aliases of the member routes on `--port`, modelled on etcd's contrib/raftexample.
 *
 * - `POST /4` adds member 4. The body is its peer URLs, separated by commas.
 * - `POST /4?learner` adds member 4 as a learner.
 * - `DELETE /4` removes the member with that name or id.
 *
 * The same HTTP API also serves keys, so `DELETE /4` could mean the key "4". A retried key deletion must
 * never remove a member. A member is therefore removed only if all of these hold:
 * - The request has no query string or conditional header.
 * - Exactly one member has that name or id.
 * - No key of that name exists in the store's uncompacted history.
 *
 * The path `/v1/keys/4` always means the key.
 */

import type { IncomingMessage } from "node:http";
import type { Member } from "../../../../../codec/index.ts";
import { fromUtf8 } from "../../../../../lib/bytes.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import { acceptsJson } from "../../errors.ts";
import { readBody } from "../../io/body.ts";
import { parseRequestTarget } from "../../io/request-target.ts";
import { invalidRequest, ProblemError } from "../problem.ts";
import type { Reply, RestRequest } from "../route.ts";
import { addMember, MEMBER_NUMBER_MAX, removeMember } from "./member-routes.ts";

type AliasRequest = Pick<RestRequest, "operations" | "memory" | "req" | "res" | "call">;

const peerUrlsBytesMax = 4_096;
/** Syntax of a member number (`--id`). The upper bound is checked separately. */
const shortNumber = /^[1-9]\d{0,4}$/;

/**
 * Handles `POST /N`, which adds member N. Returns undefined if the path is not a member number. The caller must
 * have rejected requests from web pages of other origins.
 */
export async function tryAddMember(request: AliasRequest): Promise<Reply | undefined> {
  const { req, res, memory } = request;
  const { path = "", query = "" } = parseRequestTarget(req.url ?? "") ?? {};
  const number = Number(path.slice(1));
  if (!shortNumber.test(path.slice(1)) || number > MEMBER_NUMBER_MAX) return undefined;
  const isLearner = /^learner(?:=(?:true|1)?)?$/.test(query);
  if (!isLearner && !/^(?:learner=(?:false|0))?$/.test(query))
    throw invalidRequest("invalid query options for POST", "the only option is ?learner");
  const body = (await readBody(req, res, peerUrlsBytesMax, memory)).toString("utf8").trim();
  if (body === "") {
    throw invalidRequest(
      "the request body must contain the peer URL of the new member",
      "for example: curl ... -X POST -d http://10.0.0.4:2380",
    );
  }
  const member = { peerUrls: body.split(","), isLearner, number };
  request.call.audit?.setRequest(member);
  const reply = await addMember(request, member);
  return acceptsJson(req) ? reply : { ...reply, status: 204, json: undefined };
}

/**
 * Handles a request such as `DELETE /4` that removes a cluster member. Returns undefined if the path should be
 * treated as a key instead.
 */
export async function tryRemoveMember(request: AliasRequest): Promise<Reply | undefined> {
  const { operations, req, call } = request;
  const target = parseRequestTarget(req.url ?? "");
  const text = /^\/([0-9A-Fa-f]{1,20})$/.exec(target?.path ?? "")?.[1];
  if (text === undefined || target?.query !== "" || hasConditions(req)) return undefined;
  const members = await operations.members(false, call);
  const found = members.filter((member) => matchesMember(member, text));
  const unstarted = shortNumber.test(text) ? members.filter(({ name }) => name === "") : [];
  const [member] = found;
  if (member === undefined && unstarted.length === 0) return undefined;
  const change = await operations.lastChange(fromUtf8(text), call);
  if (change?.isRemoval === false) return undefined;
  if (member === undefined) throw notStarted(text, unstarted);
  if (change !== undefined) {
    throw ambiguous(
      `${text} is ambiguous: it identifies a member, and a key of that name was deleted at revision ${change.revision}`,
      `use DELETE /v1/keys/${text} for the key, or DELETE /v1/members/${hexId(member.id)} for the member`,
    );
  }
  if (found.length > 1) {
    throw ambiguous(
      `${text} is ambiguous: it matches ${found.length} members (${found.map(({ id }) => hexId(id)).join(", ")})`,
      "remove the member by its id with DELETE /v1/members/ID",
    );
  }
  call.audit?.setRequest({ id: member.id });
  return await removeMember(request, member.id);
}

/**
 * Returns whether `text` is the member's number (`--id`), its hexadecimal id (as tools print it) or its
 * decimal id (as in JSON).
 */
function matchesMember({ id, name }: Member, text: string): boolean {
  return (
    (shortNumber.test(text) && name === text) || hexId(id) === text.toLowerCase() || id.toString() === text
  );
}

function hasConditions({ headers }: IncomingMessage): boolean {
  return headers["if-match"] !== undefined || headers["if-none-match"] !== undefined;
}

/**
 * Returns the 404 error for `DELETE /N` if no member has the number N. The error lists the ids of members that
 * were added but never started, because the cluster learns a member's number only when it starts.
 */
function notStarted(text: string, unstarted: readonly Member[]): ProblemError {
  const ids = unstarted.map(({ id, peerUrls }) => `${hexId(id)} (${peerUrls.join(",")})`);
  return new ProblemError(
    404,
    "member-not-found",
    `no key or member named ${text} exists`,
    `a member that was added but never started cannot be removed by its --id number; use its hexadecimal member id instead: ${ids.join(", ")}`,
  );
}

function ambiguous(message: string, hint: string): ProblemError {
  return new ProblemError(409, "ambiguous-name", message, hint);
}
