/** Encodes and decodes the JSON body of `GET /members` on the peer port, in etcd's format. */

import type { Member } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";

const UINT64_MAX = 2n ** 64n - 1n;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/** Encodes a member list as etcd does. Ids are written as exact JSON numbers, even above 2^53. */
export function encodeMembers(members: readonly Member[]): string {
  return `[${members.map(encodeMember).join(",")}]\n`;
}

function encodeMember(member: Member): string {
  const rest = JSON.stringify({
    peerURLs: member.peerUrls,
    name: member.name,
    clientURLs: member.clientUrls,
    ...(member.isLearner ? { isLearner: true } : {}),
  });
  return `{"id":${member.id},${rest.slice(1)}`;
}

/**
 * Decodes a member list, and throws DecodeError if it is malformed. Members that have not started yet have no
 * name or client URLs.
 */
export function decodeMembers(text: string): Member[] {
  let parsed: unknown;
  try {
    parsed = JSON.parse(withExactNumbers(text));
  } catch {
    throw new DecodeError("the member list is not valid JSON");
  }
  if (!Array.isArray(parsed)) throw new DecodeError("the member list is not an array");
  return parsed.map(decodeMember);
}

function decodeMember(value: unknown): Member {
  if (typeof value !== "object" || value === null)
    throw new DecodeError("an element of the member list is not an object");
  const fields = new Map(Object.entries(value));
  const id = digitsOf(fields.get("id"));
  if (id === undefined || id.length > 20) throw new DecodeError("a member has a missing or invalid id");
  const exact = BigInt(id);
  if (exact === 0n || exact > UINT64_MAX) throw new DecodeError(`${id} is not a valid member id`);
  const name = fields.get("name") ?? "";
  const isLearner = fields.get("isLearner") ?? false;
  if (typeof name !== "string" || typeof isLearner !== "boolean") {
    throw new DecodeError(`the name or isLearner field of member ${id} has the wrong type`);
  }
  return {
    id: exact,
    name,
    peerUrls: decodeUrls(fields.get("peerURLs")),
    clientUrls: decodeUrls(fields.get("clientURLs")),
    isLearner,
  };
}

function digitsOf(value: unknown): string | undefined {
  if (typeof value !== "object" || value === null || !("digits" in value)) return undefined;
  return typeof value.digits === "string" && /^\d+$/.test(value.digits) ? value.digits : undefined;
}

function decodeUrls(value: unknown): string[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw new DecodeError("a member's URL list is not an array");
  return value.map((url: unknown) => {
    if (typeof url !== "string") throw new DecodeError("a member's URL is not a string");
    return url;
  });
}

/**
 * Rewrites each run of digits outside JSON strings as `{"digits":"..."}`, because JSON.parse would round
 * 64-bit ids. Takes linear time on any input.
 */
function withExactNumbers(text: string): string {
  const pieces: string[] = [];
  let from = 0;
  let isInString = false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) isInString = !isInString;
    else if (isInString) {
      if (code === BACKSLASH) at++;
    } else if (isDigit(code)) {
      let end = at + 1;
      while (isDigit(text.charCodeAt(end))) end++;
      pieces.push(text.slice(from, at), `{"digits":"${text.slice(at, end)}"}`);
      from = end;
      at = end - 1;
    }
  }
  pieces.push(text.slice(from));
  return pieces.join("");
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}
