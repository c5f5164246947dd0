/**
 * Keeps the stored text of the numbers that an update does not change.
 *
 * `JSON.parse` rounds every number to a double, and `JSON.stringify` writes its shortest form. Together they would
 * change a 64-bit id or a `1.0` that a program in another language has stored.
 */

import { nameOf, type Path } from "./plain.ts";

const stringsAndNumbers = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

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
  // Most values have no such number, and this scan is four times as fast as parsing with a reviver.
  const isChangedByParsing = (token: string) => token[0] !== '"' && token !== String(Number(token));
  if (!stored.match(stringsAndNumbers)?.some(isChangedByParsing)) return updated;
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
  const replaceIn = (value: unknown, pathId: number, fieldId: number): unknown => {
    if (JSON.isRawJSON(value)) return JSON.rawJSON(replace(value.rawJSON, { path, pathId, fieldId }));
    if (typeof value !== "object" || value === null) return value;
    for (const [name, part] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
      path.push(name);
      const partFieldId = idOf(fieldId, typeof name === "number" ? 0 : name);
      Reflect.set(value, name, replaceIn(part, idOf(pathId, name), partFieldId));
      path.pop();
    }
    return value;
  };
  const parsed: unknown = JSON.parse(json, (_name, value, { source }) =>
    typeof value === "number" ? JSON.rawJSON(source!) : value,
  );
  return JSON.stringify(replaceIn(parsed, 0, 0));
}

/** Returns a text that is equal for JSON numbers with the same magnitude, such as `1500`, `1500.0` and `1.5e3`. */
function exactValueOf(text: string): string {
  const [, whole, fraction = "", exponent = "0"] = /(\d+)(?:\.(\d+))?(?:e(.+))?/i.exec(text)!;
  const digits = `${whole}${fraction}`.replace(/^0+/, "");
  if (digits === "") return "0";
  return `0.${digits.replace(/(?<!0)0+$/, "")}e${Number(exponent) + digits.length - fraction.length}`;
}
