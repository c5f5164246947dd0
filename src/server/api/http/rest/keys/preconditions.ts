/**
 * Implements If-Match and If-None-Match for the REST API by translating them into transaction comparisons
 * on the key's mod revision.
 */

import { type Compare, compareResult, compareTarget } from "../../../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../../../lib/bytes.ts";
import { invalidRequest, ProblemError } from "../problem.ts";

/** The conditional headers of a request (RFC 9110, section 13). */
export interface ConditionHeaders {
  readonly "if-match"?: string | undefined;
  readonly "if-none-match"?: string | undefined;
}

/** Returns the ETag of a key. It is the key's mod revision, which uniquely identifies the value. */
export function entityTag(modRevision: number): string {
  return `"${modRevision}"`;
}

/**
 * Returns the comparisons for a conditional write, or an empty array if the write is unconditional.
 *
 * @throws HttpError with status 412 if If-Match has a tag that this server cannot have issued, or 400 for a
 *   malformed tag or a list of tags. Lists are unsupported because the comparisons of a transaction cannot
 *   express "or".
 */
export function conditionsOf(key: ByteString, headers: ConditionHeaders): Compare[] {
  const conditions: Compare[] = [];
  const match = headers["if-match"]?.trim();
  if (match === "*") conditions.push(modCompare(key, compareResult.notEqual, 0));
  else if (match !== undefined) conditions.push(modCompare(key, compareResult.equal, issuedRevision(match)));
  const noneMatch = headers["if-none-match"]?.trim();
  if (noneMatch === "*") conditions.push(modCompare(key, compareResult.equal, 0));
  else if (noneMatch !== undefined) {
    const revision = revisionOfTag(noneMatch);
    if (revision !== undefined) conditions.push(modCompare(key, compareResult.notEqual, revision));
  }
  return conditions;
}

/**
 * Returns whether the If-None-Match header is "*" or lists the key's current ETag. If so, a read responds
 * with 304 Not Modified.
 */
export function isUnchanged(noneMatch: string | undefined, modRevision: number): boolean {
  if (noneMatch === undefined) return false;
  const tags = noneMatch.split(",").map((tag) => tag.trim().replace(/^W\//, ""));
  return tags.includes("*") || tags.includes(entityTag(modRevision));
}

/** Returns whether the If-Match header of a read is absent, is "*" or lists the key's current ETag. */
export function isMatched(match: string | undefined, modRevision: number): boolean {
  return match?.split(",").some((tag) => ["*", entityTag(modRevision)].includes(tag.trim())) ?? true;
}

export function preconditionFailed(): ProblemError {
  return new ProblemError(
    412,
    "precondition-failed",
    "precondition failed: the key does not satisfy If-Match or If-None-Match",
    "GET the key to obtain its current ETag, then retry with that ETag",
  );
}

function issuedRevision(tag: string): number {
  const revision = revisionOfTag(tag);
  if (revision === undefined) throw preconditionFailed();
  return revision;
}

function revisionOfTag(tag: string): number | undefined {
  if (tag.includes(",")) {
    throw invalidRequest(
      "If-Match and If-None-Match support only one entity tag (ETag) in a write request",
      'send a single tag in double quotes, for example If-Match: "42"',
    );
  }
  const digits = /^"([1-9]\d{0,15})"$/.exec(tag)?.[1];
  if (digits === undefined) {
    if (/^(?:W\/)?"[^"]*"$/.test(tag)) return undefined;
    throw invalidRequest(
      `the entity tag ${tag} is not a quoted string`,
      'put the revision in double quotes, for example If-Match: "42"',
    );
  }
  const revision = Number(digits);
  return Number.isSafeInteger(revision) ? revision : undefined;
}

function modCompare(key: ByteString, result: number, modRevision: number): Compare {
  return {
    result,
    target: compareTarget.mod,
    key,
    rangeEnd: EMPTY,
    union: { case: "modRevision", value: modRevision },
  };
}
