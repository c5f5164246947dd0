/**
 * Keeps the stored text of the numbers that an update does not change.
 *
 * `JSON.parse` rounds every number to a double, and `JSON.stringify` writes its shortest form. Together they would
 * change a 64-bit id or a `1.0` that a program in another language has stored. Node 20 gives a reviver no access to
 * the source text, so this module compares the two JSON texts.
 */

import { nameOf, type Path } from "./plain.ts";

const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[{}[\],]/g;

/** Where a number is in a JSON text. */
interface Location {
  readonly path: Path;
  /** Identifies the path. */
  readonly pathId: number;
  /** Identifies the path without its array indexes, so that it stays the same if an item moves. */
  readonly fieldId: number;
}

/**
 * Returns `updated`, in which each number that `stored` has in the same field is written as it is in `stored`.
 *
 * @param updated - A result of `JSON.stringify`.
 * @throws Error if it is unclear which digits a number should have.
 */
export function withStoredNumbers(updated: string, stored: string): string {
  const isChangedByParsing = (token: string) => isNumber(token) && token !== String(Number(token));
  if (!stored.match(tokens)?.some(isChangedByParsing)) return updated;
  const refusal = (path: Path, problem: string) =>
    new Error(`${nameOf(path)} ${problem}; update this key through a view with the text codec instead`);
  const ids = new Map<string, number>();
  const [textsByPath, textsByField] = [new Map<string, string>(), new Map<string, string>()];
  /** The exact values of the stored numbers that are rounded to each double. */
  const exactValues = new Map<number, Set<string>>();
  replaceNumbers(stored, ids, (text, { pathId, fieldId }) => {
    const value = Number(text);
    textsByPath.set(`${pathId} ${value}`, text);
    textsByField.set(`${fieldId} ${value}`, text);
    exactValues.set(value, (exactValues.get(value) ?? new Set<string>()).add(exactValueOf(text)));
    return text;
  });
  return replaceNumbers(updated, ids, (text, { path, pathId, fieldId }) => {
    const exact = exactValues.get(Number(text));
    if (exact === undefined) return text;
    // The function may have swapped or removed one of these numbers, which cannot be detected.
    if (exact.size > 1)
      throw refusal(path, "is one of several stored numbers that JavaScript rounds to the same value");
    const kept = textsByPath.get(`${pathId} ${text}`) ?? textsByField.get(`${fieldId} ${text}`) ?? text;
    if (exact.has(exactValueOf(kept))) return kept;
    throw refusal(path, "may be a rounded copy of a number that is stored with more digits in another field");
  });
}

/**
 * Replaces each number of a valid JSON text by the result of `replace`.
 *
 * @param ids - The ids of the paths seen so far. Texts that share this map get the same id for the same path.
 */
function replaceNumbers(
  json: string,
  ids: Map<string, number>,
  replace: (text: string, location: Location) => string,
): string {
  const idOf = (parentId: number, name: string | number): number => {
    const key = `${parentId} ${JSON.stringify(name)}`;
    if (!ids.has(key)) ids.set(key, ids.size + 1);
    return ids.get(key)!;
  };
  const path: (string | number)[] = [];
  /** The ids of the whole value, and of each part on the current path. */
  const levels = [{ pathId: 0, fieldId: 0 }];
  const enter = (name: string | number): void => {
    const { pathId, fieldId } = levels.at(-1)!;
    path.push(name);
    levels.push({ pathId: idOf(pathId, name), fieldId: idOf(fieldId, typeof name === "number" ? 0 : name) });
  };
  const leave = (): string | number => {
    levels.pop();
    return path.pop()!;
  };
  let previous = "";
  return json.replace(tokens, (token) => {
    const isName =
      token[0] === '"' && typeof path.at(-1) === "string" && (previous === "{" || previous === ",");
    previous = token;
    if (isNumber(token)) return replace(token, { path, ...levels.at(-1)! });
    if (token === "{" || token === "[") enter(token === "[" ? 0 : "");
    else if (token === "}" || token === "]") leave();
    else if (token === "," && typeof path.at(-1) === "number") enter(Number(leave()) + 1);
    else if (isName) {
      leave();
      enter(JSON.parse(token) as string);
    }
    return token;
  });
}

function isNumber(token: string): boolean {
  return /^[-\d]/.test(token);
}

/** Returns a text that is equal for JSON numbers with the same magnitude, such as `1500`, `1500.0` and `1.5e3`. */
function exactValueOf(text: string): string {
  const [, whole, fraction = "", exponent = "0"] = /(\d+)(?:\.(\d+))?(?:e(.+))?/i.exec(text)!;
  const digits = `${whole}${fraction}`.replace(/^0+/, "");
  if (digits === "") return "0";
  return `0.${digits.replace(/(?<!0)0+$/, "")}e${Number(exponent) + digits.length - fraction.length}`;
}
