/**
 * The messages of `/rejoin` on the peer port, through which a member without data finds its cluster and joins it.
 * `GET` returns a {@link RejoinStatus}. `POST` carries a {@link JoinRequest} in a header, which a browser cannot send,
 * and returns the member list. `bootstrap/rejoin/` makes the decisions.
 */

import type { Member } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { hexId } from "../../../lib/text/format.ts";

export const JOIN_HEADER = "x-metastore-join";

/** What a process reports about itself, whether it is running as a member or is waiting to become one. */
export interface RejoinStatus {
  /** The peer URLs in its flags. They reveal an outdated DNS record that leads to another process. */
  readonly peerUrls: readonly string[];
  /** All peer URLs in its --initial-cluster. */
  readonly listedUrls: readonly string[];
  /** The cluster that its data belongs to, or 0n if it has no data. */
  readonly clusterId: bigint;
  /** The peer URLs of its leader. Empty if it has no leader. */
  readonly leaderUrls: readonly string[];
  /** A random value that identifies the current attempt of a waiting process. Empty for a running member. */
  readonly attempt: string;
}

/** Asks the leader to add the sender under a new id, in place of the member that has the same peer URLs. */
export interface JoinRequest {
  readonly clusterId: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The value that the sender reports in its status for as long as it waits for the response. */
  readonly attempt: string;
}

/** The member list that includes the sender of a JoinRequest, or the reason why the sender was not added. */
export type JoinResult = { readonly members: readonly Member[] } | { readonly reason: string };

/** Serves `/rejoin`. */
export interface RejoinHandler {
  status(): RejoinStatus;
  /** Never rejects. The sender's certificate has been checked against the request's peer URLs. */
  join(request: JoinRequest): Promise<JoinResult>;
}

export function encodeStatus(status: RejoinStatus): string {
  return JSON.stringify({ ...status, clusterId: hexId(status.clusterId) });
}

/** Throws DecodeError if the text is malformed. */
export function decodeStatus(json: string): RejoinStatus {
  const { id, text, list } = fieldsOf(json);
  return {
    peerUrls: list("peerUrls"),
    listedUrls: list("listedUrls"),
    clusterId: id("clusterId"),
    leaderUrls: list("leaderUrls"),
    attempt: text("attempt"),
  };
}

export function encodeJoinRequest(request: JoinRequest): string {
  return Buffer.from(JSON.stringify({ ...request, clusterId: hexId(request.clusterId) })).toString("base64");
}

/** Throws DecodeError if the header is malformed. */
export function decodeJoinRequest(header: string): JoinRequest {
  const { id, text, list } = fieldsOf(Buffer.from(header, "base64").toString("utf8"));
  const request = {
    clusterId: id("clusterId"),
    name: text("name"),
    peerUrls: list("peerUrls"),
    attempt: text("attempt"),
  };
  if (request.peerUrls.length === 0 || request.attempt === "")
    throw new DecodeError("the request to join has no peer URL or no attempt");
  return request;
}

/** Parses a JSON object, and returns functions that read its fields or throw DecodeError. */
function fieldsOf(json: string) {
  let fields: Map<string, unknown>;
  try {
    fields = new Map(Object.entries(JSON.parse(json)));
  } catch {
    throw new DecodeError("the message is not a JSON object");
  }
  const read = <T>(name: string, isValid: (value: unknown) => value is T): T => {
    const value = fields.get(name);
    if (!isValid(value)) throw new DecodeError(`the field ${name} is missing or invalid`);
    return value;
  };
  return {
    text: (name: string): string => read(name, isText),
    list: (name: string): string[] => read(name, isList),
    id: (name: string): bigint => BigInt(`0x${read(name, isId)}`),
  };
}

const isText = (value: unknown): value is string => typeof value === "string";
const isList = (value: unknown): value is string[] => Array.isArray(value) && value.every(isText);
const isId = (value: unknown): value is string => isText(value) && /^[0-9a-f]{1,16}$/.test(value);
