/** Lists the fields in which two JSON values differ, for a plan that has only a few lines for each key. */

import { isUtf8 } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import { holdsSecret } from "../../../lib/text/kubernetes-secret.ts";
import { escapeControls } from "../output/escape.ts";

/** Maximum number of characters that are shown of a value. */
const SHOWN_LENGTH_MAX = 30;
/** Number of equal characters that are shown before the first difference of two long values. */
const CONTEXT_LENGTH = 8;

/** Matches a scalar of valid JSON, or a name with its colon. */
const token = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|[\w.+-]+/g;

/** A JSON value in which each scalar is its JSON text, so that no number is rounded. */
type Tree = string | Tree[] | { [name: string]: Tree };

export function isJson(value: Buffer): boolean {
  if (!isUtf8(value)) return false;
  try {
    JSON.parse(value.toString("utf8"));
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns one escaped line for each field that differs, such as `routes[50].timeoutMs: 3 -> 3000`. Returns undefined unless both
 * values are JSON objects, or both are arrays, that differ in a field and hold no Kubernetes Secret.
 */
export function changedFields(before: Buffer, after: Buffer): string[] | undefined {
  if (!isJson(before) || !isJson(after)) return undefined;
  if ([before, after].some((value) => holdsSecret(value.toString("latin1")))) return undefined;
  try {
    const lines = fieldLines("", treeOf(before), treeOf(after));
    return lines?.length ? lines.map((line) => escapeControls(line.replace(/^\./, ""))) : undefined;
  } catch (error) {
    // A stored value can be nested more deeply than the stack allows.
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function treeOf(json: Buffer): Tree {
  const quoted = json.toString("utf8").replace(token, (text, colon?: string) => {
    if (colon !== undefined) return text;
    return JSON.stringify(text.startsWith('"') ? JSON.stringify(JSON.parse(text)) : text);
  });
  return JSON.parse(quoted);
}

function linesOf(path: string, before: Tree | undefined, after: Tree | undefined): string[] {
  if (before === after) return [];
  return fieldLines(path, before, after) ?? [`${path}: ${changeText(textOf(before), textOf(after))}`];
}

/** Compares two objects or two arrays. Returns undefined for any other pair. */
function fieldLines(path: string, before: Tree | undefined, after: Tree | undefined): string[] | undefined {
  if (Array.isArray(before) && Array.isArray(after)) return elementLines(path, before, after);
  if (typeof before !== "object" || typeof after !== "object") return undefined;
  if (Array.isArray(before) || Array.isArray(after)) return undefined;
  const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return [...new Set([...from.keys(), ...to.keys()])].flatMap((name) => {
    const step = /^[\w$-]+$/.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
    return linesOf(path + step, from.get(name), to.get(name));
  });
}

/** Leaves out the common end of the arrays, so that an inserted element does not count as a change of all later ones. */
function elementLines(path: string, before: readonly Tree[], after: readonly Tree[]): string[] {
  const [from, to] = [[...before], [...after]];
  while (from.length !== to.length && isDeepStrictEqual(from.at(-1), to.at(-1))) {
    from.pop();
    to.pop();
  }
  const longer = from.length > to.length ? from : to;
  return longer.flatMap((_, index) => linesOf(`${path}[${index}]`, from[index], to[index]));
}

function textOf(tree: Tree | undefined): string {
  if (typeof tree !== "object") return tree ?? "(none)";
  if (Array.isArray(tree)) return `[${tree.map(textOf).join(",")}]`;
  const fields = Object.entries(tree).map(([name, value]) => `${JSON.stringify(name)}:${textOf(value)}`);
  return `{${fields.join(",")}}`;
}

/** Shortens long values to the part around their first difference. */
function changeText(before: string, after: string): string {
  const [from, to] = [[...before], [...after]];
  let equalLength = 0;
  while (equalLength < from.length && from[equalLength] === to[equalLength]) equalLength++;
  const isLong = Math.max(from.length, to.length) > SHOWN_LENGTH_MAX;
  const start = isLong && equalLength > 2 * CONTEXT_LENGTH ? equalLength - CONTEXT_LENGTH : 0;
  const end = start + SHOWN_LENGTH_MAX;
  const shown = (characters: string[]): string =>
    `${start > 0 ? "..." : ""}${characters.slice(start, end).join("")}${characters.length > end ? "..." : ""}`;
  return `${shown(from)} -> ${shown(to)}`;
}
