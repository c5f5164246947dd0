/**
 * The IDs by which users name changes. Each is one word that no shell needs to quote, and commas join several.
 *
 * | Form | Changes |
 * |---|---|
 * | `4711`, `4711..4720`, `4711..` | All of these revisions |
 * | `op4711-k3j9x2ab7q`, `op4711-k3j9x2ab7q+139` | An operation, in the second form up to revision 4850 |
 * | `4711+139.k3j9x` | An entry of a list: the changes up to revision 4850 with the origin of revision 4711, and their check value |
 * | `4850.k3j9x@from=1` | An entry whose start the list has not read: the set that ends at revision 4850, from revision 1 at the earliest |
 *
 * An ID starts with a number only if that revision is one of its own changes. The ID of an operation is also accepted without `op`.
 * The last three can end with the scope of their list, such as `@config/@exclude=config/tmp%2a`.
 */

import type { KeyFilter } from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { shownOperation } from "../../lib/api/stamp.ts";
import { assert } from "../../lib/assert.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { CHECK_LENGTH } from "./change-set.ts";

/** The filters of a list that decide which changes of an origin and a span are in a set. */
export interface Scope extends KeyFilter {
  readonly isDeletionsOnly?: boolean | undefined;
  /** If true, an operation's set has only the changes with the note of its first one. */
  readonly isByNote?: boolean | undefined;
  /** The key of the Kubernetes object whose deletion the set is. */
  readonly object?: ByteString | undefined;
}

export type ChangeId = { readonly text: string } & (
  | { readonly kind: "revisions"; readonly from: number; readonly to: number | undefined }
  | {
      readonly kind: "operation";
      readonly operation: string;
      readonly from: number;
      readonly to: number | undefined;
      readonly scope: Scope;
    }
  | ({ readonly kind: "entry"; readonly check: string; readonly scope: Scope } & Span)
  /** Its span starts where the list's period does. */
  | ({ readonly kind: "partialEntry"; readonly check: string; readonly scope: Scope } & Span)
);

const REVISIONS = /^([1-9]\d{0,15})(\.\.(\d{1,16})?)?$/;
const OPERATION = /^(?:op)?(([1-9]\d{0,15})-[\da-z]{10})(?:\+(\d{1,16}))?(@.*)?$/;
const PARTIAL_ENTRY = new RegExp(
  `^([1-9]\\d{0,15})\\.([\\da-z]{${CHECK_LENGTH}})@from=([1-9]\\d{0,15})(@.*)?$`,
);
const ENTRY = new RegExp(`^([1-9]\\d{0,15})(?:\\+(\\d{1,16}))?\\.([\\da-z]{${CHECK_LENGTH}})(@.*)?$`);

/** Returns the IDs in a word, or undefined if the word is not one. */
export function parseIds(word: string): ChangeId[] | undefined {
  const ids = word.split(",").map(parseId);
  return ids.every((id) => id !== undefined) ? ids : undefined;
}

/** Returns the ID of a listed set. */
export function idOf(set: { readonly id: string }): ChangeId {
  const id = parseId(set.id);
  assert(id !== undefined, "a listed set has an invalid ID");
  return id;
}

export function entryId({ from, to }: Span, check: string, scope: Scope): string {
  return `${from}${to > from ? `+${to - from}` : ""}.${check}${scopeText(scope)}`;
}

export function partialEntryId(to: number, check: string, earliest: number, scope: Scope): string {
  return `${to}.${check}@from=${earliest}${scopeText(scope)}`;
}

export function scopeText({
  prefixes = [],
  match = [],
  exclude = [],
  isDeletionsOnly,
  isByNote,
  object,
}: Scope): string {
  const items = [
    ...(prefixes.includes("" as ByteString) ? [] : prefixes.map(encode)),
    ...match.map((pattern) => `match=${encode(pattern)}`),
    ...exclude.map((pattern) => `exclude=${encode(pattern)}`),
    ...(isDeletionsOnly ? ["only=deleted"] : []),
    ...(isByNote ? ["only=note"] : []),
    ...(object === undefined ? [] : [`object=${encode(object)}`]),
  ];
  return items.map((item) => `@${item}`).join("");
}

function parseId(text: string): ChangeId | undefined {
  const [, first, dots, last] = REVISIONS.exec(text) ?? [];
  if (first !== undefined) {
    const to = dots === undefined ? first : last;
    return { text, kind: "revisions", from: Number(first), to: to === undefined ? undefined : Number(to) };
  }
  const [, operation, start, count, operationScope] = OPERATION.exec(text) ?? [];
  if (operation !== undefined) {
    const to = count === undefined ? undefined : Number(start) + Number(count);
    return {
      text: shownOperation(text),
      kind: "operation",
      operation: shownOperation(operation),
      from: Number(start) + 1,
      to,
      scope: parseScope(operationScope),
    };
  }
  const [, end, endCheck, earliest, partialScope] = PARTIAL_ENTRY.exec(text) ?? [];
  if (endCheck !== undefined) {
    const span = { from: Number(earliest), to: Number(end) };
    return { text, kind: "partialEntry", ...span, check: endCheck, scope: parseScope(partialScope) };
  }
  const [, from, length = 0, check, scope] = ENTRY.exec(text) ?? [];
  if (check === undefined) return undefined;
  return {
    text,
    kind: "entry",
    from: Number(from),
    to: Number(from) + Number(length),
    check,
    scope: parseScope(scope),
  };
}

function parseScope(text = ""): Scope {
  const items = text.split("@").slice(1);
  const valuesOf = (name: string) =>
    items.filter((item) => item.startsWith(`${name}=`)).map((item) => decode(item.slice(name.length + 1)));
  return {
    prefixes: items.filter((item) => !item.includes("=")).map(decode),
    match: valuesOf("match"),
    exclude: valuesOf("exclude"),
    isDeletionsOnly: items.includes("only=deleted"),
    isByNote: items.includes("only=note"),
    object: valuesOf("object")[0],
  };
}

function encode(bytes: string): string {
  return bytes.replace(/[^\w./:-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

function decode(text: string): ByteString {
  return text.replace(/%([\da-f]{2})/g, (_, digits) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  ) as ByteString;
}
