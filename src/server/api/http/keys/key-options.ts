/** Parses and validates the query options of the HTTP key API, such as `?prefix` and `?limit=N`. */

import type { ByteString } from "../../../../lib/bytes.ts";
import { badRequest } from "../errors.ts";
import { decodePercent } from "../io/request-target.ts";

const optionsHelp =
  'GET accepts prefix, keysOnly, limit, after, revision and serializable; POST accepts learner; PUT and DELETE accept no options. If "?" or "&" is part of the key, encode it as %3F or %26';

/**
 * Throws a 400 error if a query parameter is not in `known`, so that a misspelled parameter is not silently
 * ignored.
 */
export function assertKnownOptions(
  options: ReadonlyMap<string, string>,
  known: readonly string[],
  method: string,
): void {
  for (const name of options.keys()) {
    if (!known.includes(name)) {
      throw badRequest(`unknown query option ${JSON.stringify(name)} for ${method}`, optionsHelp);
    }
  }
}

/** Returns the value of a boolean query parameter. "?name", "?name=true" and "?name=1" all mean true. */
export function booleanOption(options: ReadonlyMap<string, string>, name: string): boolean {
  const value = options.get(name);
  if (value === undefined || value === "false" || value === "0") return false;
  if (value === "" || value === "true" || value === "1") return true;
  throw badRequest(
    `invalid value "${value}" for ${name}: expected true or false`,
    `use ?${name}=true or ?${name}=false`,
  );
}

/**
 * Returns the value of an integer query parameter, or `defaultValue` if it is absent. Throws a 400 error
 * unless the value is an integer of at least `min`.
 */
export function integerOption(
  options: ReadonlyMap<string, string>,
  name: string,
  min: number,
  defaultValue: number,
): number {
  const value = options.get(name);
  if (value === undefined) return defaultValue;
  const number = /^\d{1,16}$/.test(value) ? Number(value) : Number.NaN;
  if (!Number.isSafeInteger(number) || number < min) {
    throw badRequest(
      `invalid value "${value}" for ${name}: expected an integer of at least ${min}`,
      `for example, use ?${name}=${min}`,
    );
  }
  return number;
}

/** Returns the percent-decoded value of a query parameter that holds a key, or undefined if the parameter is absent. */
export function keyOption(options: ReadonlyMap<string, string>, name: string): ByteString | undefined {
  const value = options.get(name);
  if (value === undefined) return undefined;
  const key = decodePercent(value);
  if (key === undefined) throw invalidEscape(value);
  return key;
}

export function invalidEscape(text: string): Error {
  return badRequest(
    `invalid percent-encoding in ${JSON.stringify(text)}: "%" must be followed by two hexadecimal digits`,
    'if "%" is part of the key, encode it as %25',
  );
}
