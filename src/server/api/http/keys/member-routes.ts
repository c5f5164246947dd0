/**
 * Membership changes over plain HTTP, modelled on etcd's contrib/raftexample.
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
import type { Member } from "../../../../codec/index.ts";
import { fromUtf8 } from "../../../../lib/bytes.ts";
import { acceptsJson, badRequest, HttpError } from "../errors.ts";
import { readBody } from "../io/body.ts";
import { parseRequestTarget } from "../io/request-target.ts";
import type { Reply, RestRequest } from "../rest/route.ts";
import { joinCommand } from "./join-command.ts";

type AliasRequest = Pick<RestRequest, "operations" | "clock" | "req" | "res" | "call">;

const peerUrlsBytesMax = 4_096;
/** Syntax of a member number (`--id`). The upper bound of 65,535 is checked separately. */
const shortNumber = /^[1-9]\d{0,4}$/;

/**
 * Handles `POST /N`, which adds member N. Returns undefined, without responding, if the path is not a member
 * number.
 */
export async function tryAddMember({
  operations,
  req,
  call,
  res,
  clock,
}: AliasRequest): Promise<Reply | undefined> {
  const target = parseRequestTarget(req.url ?? "");
  const name = /^\/([1-9]\d{0,4})$/.exec(target?.path ?? "")?.[1];
  if (name === undefined || Number(name) > 65_535) return undefined;
  const isLearner = /^learner(?:=(?:true|1)?)?$/.test(target?.query ?? "");
  if (!isLearner && !/^(?:learner=(?:false|0))?$/.test(target?.query ?? ""))
    throw badRequest("invalid query options for POST", "the only option is ?learner");
  const body = (await readBody(req, res, peerUrlsBytesMax, clock)).toString("utf8").trim();
  if (body === "") {
    throw badRequest(
      "the request body must contain the peer URL of the new member",
      "for example: curl ... -X POST -d http://10.0.0.4:2380",
    );
  }
  const existing = (await operations.members(false, call)).find((member) => member.name === name);
  if (existing !== undefined) {
    throw conflict(
      `member ${name} already exists (id ${hex(existing.id)})`,
      `choose an unused number, or remove the existing member with DELETE /${name}`,
    );
  }
  const peerUrls = body.split(",").map((url) => url.trim());
  const { member, members } = await operations.memberAdd({ peerUrls, isLearner }, call);
  const id = member?.id ?? 0n;
  const headers = { "X-Metastore-Member": hex(id) };
  if (!acceptsJson(req)) return { status: 204, headers };
  const command = joinCommand(name, id, members);
  return {
    status: 201,
    headers,
    json: { id: hex(id), name, peerUrls, isLearner: member?.isLearner ?? isLearner, command },
  };
}

/**
 * Handles an HTTP request such as `DELETE /4` that removes a cluster member. Returns undefined, without
 * responding, if the path should be treated as a key instead.
 */
export async function tryRemoveMember({ operations, req, call }: AliasRequest): Promise<Reply | undefined> {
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
    throw conflict(
      `${text} is ambiguous: it identifies a member, and a key of that name was deleted at revision ${change.revision}`,
      `use DELETE /v1/keys/${text} for the key, or "metastore member remove ${hex(member.id)}" for the member`,
    );
  }
  if (found.length > 1) {
    throw conflict(
      `${text} is ambiguous: it matches ${found.length} members (${found.map(({ id }) => hex(id)).join(", ")})`,
      'remove the member by its id with "metastore member remove ID"',
    );
  }
  await operations.memberRemove(member.id, call);
  return { status: 204, headers: { "X-Metastore-Member": hex(member.id) } };
}

/**
 * Returns whether `text` is the member's number (`--id`), its hexadecimal id (as tools print it) or its
 * decimal id (as in JSON).
 */
function matchesMember({ id, name }: Member, text: string): boolean {
  return (
    (shortNumber.test(text) && name === text) || hex(id) === text.toLowerCase() || id.toString() === text
  );
}

function hasConditions({ headers }: IncomingMessage): boolean {
  return headers["if-match"] !== undefined || headers["if-none-match"] !== undefined;
}

/**
 * Returns the 404 error for an HTTP request `DELETE /N` if no member has the number N. The error lists the
 * ids of members that were added but never started, because the cluster learns a member's number only when it
 * starts.
 */
function notStarted(text: string, unstarted: readonly Member[]): HttpError {
  const ids = unstarted.map(({ id, peerUrls }) => `${hex(id)} (${peerUrls.join(",")})`);
  return new HttpError({
    status: 404,
    code: "NOT_FOUND",
    message: `no key or member named ${text} exists`,
    hint: `a member that was added but never started cannot be removed by its --id number; use its hexadecimal member id instead: ${ids.join(", ")}`,
  });
}

function conflict(message: string, hint: string): HttpError {
  return new HttpError({ status: 409, code: "FAILED_PRECONDITION", message, hint });
}

function hex(id: bigint): string {
  return id.toString(16);
}
