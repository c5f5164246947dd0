/**
 * Run-time validation of the arguments and options of the public API, for callers that TypeScript does not
 * check.
 */

import { types } from "node:util";
import { noteProblemOf, operationProblemOf, unverifiedNameProblemOf } from "../lib/api/stamp.ts";

/**
 * A run-time type check for an argument or option: a predicate, and a description of the expected type for
 * error messages.
 */
export interface Kind {
  readonly description: string;
  readonly matches: (value: unknown) => boolean;
  /** Returns the reason why a value of the right type is invalid, or undefined if the value is valid. */
  readonly problemOf?: (value: never) => string | undefined;
}

export const kinds = {
  flag: { description: "true or false", matches: (value) => typeof value === "boolean" },
  text: { description: "a string", matches: (value) => typeof value === "string" },
  note: { description: "a string", matches: (value) => typeof value === "string", problemOf: noteProblemOf },
  operation: {
    description: "a string",
    matches: (value) => typeof value === "string",
    problemOf: operationProblemOf,
  },
  author: {
    description: "a string",
    matches: (value) => typeof value === "string",
    problemOf: unverifiedNameProblemOf,
  },
  bytes: {
    description: "a string or a Uint8Array",
    matches: (value): boolean => typeof value === "string" || types.isUint8Array(value),
  },
  count: {
    description: "a positive integer",
    matches: (value) => Number.isSafeInteger(value) && (value as number) > 0,
  },
  seconds: {
    description: "a positive integer in seconds",
    matches: (value) => Number.isSafeInteger(value) && (value as number) > 0,
  },
  callback: { description: "a function", matches: (value) => typeof value === "function" },
  any: { description: "any value", matches: () => true },
  whole: {
    description: "a non-negative integer",
    matches: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
  },
  integer: { description: "an integer", matches: Number.isSafeInteger },
  above0: { description: "a positive number", matches: (value) => typeof value === "number" && value > 0 },
  atLeast0: {
    description: "a non-negative number",
    matches: (value) => typeof value === "number" && value >= 0,
  },
  id: {
    description: "a signed 64-bit bigint",
    matches: (value) => typeof value === "bigint" && BigInt.asIntN(64, value) === value,
  },
  memberId: {
    description: "an unsigned 64-bit bigint",
    matches: (value) => typeof value === "bigint" && BigInt.asUintN(64, value) === value,
  },
  signal: { description: "an AbortSignal", matches: (value) => value instanceof AbortSignal },
  object: { description: "an object", matches: (value) => typeof value === "object" && value !== null },
  date: {
    description: "a valid Date",
    matches: (value): boolean => types.isDate(value) && !Number.isNaN(value.getTime()),
  },
  list: { description: "an array", matches: Array.isArray },
  texts: {
    description: "a string or an array of strings",
    matches: (value) => [value].flat().every((text) => typeof text === "string"),
  },
  textList: {
    description: "an array of strings",
    matches: (value) => Array.isArray(value) && value.every((text) => typeof text === "string"),
  },
} as const satisfies Record<string, Kind>;

/** Maps each option name of a client method to the run-time type check for that option's value. */
export type OptionKinds<Options> = { readonly [Name in keyof Options]-?: Kind };

/** Returns a run-time type check that accepts only the given strings. */
export function oneOf(...choices: readonly string[]): Kind {
  return {
    description: choices.map((choice) => JSON.stringify(choice)).join(" or "),
    matches: (value) => choices.includes(value as string),
  };
}

/** Throws a TypeError if the argument `value` fails the run-time type check `kind`. */
export function checkArgument(call: string, name: string, value: unknown, kind: Kind): void {
  if (kind.matches(value)) {
    const problem = kind.problemOf?.(value as never);
    if (problem === undefined) return;
    throw new TypeError(`${call}: ${problem}`);
  }
  // These kinds cover passwords, and the `user` and `tls` options, where a caller may pass a secret by mistake.
  const mayBeSecret = kind === kinds.text || kind === kinds.object;
  const actual = mayBeSecret ? describeType(value) : describeValue(value);
  throw new TypeError(`${call}: ${name} must be ${kind.description}, not ${actual}`);
}

/**
 * Validates a name or password without quoting the string in the error message.
 *
 * @throws TypeError if the value is not a string or contains an unpaired surrogate. All unpaired surrogates
 *   have the same UTF-8 encoding, so different strings would collide.
 */
export function checkText(call: string, name: string, value: unknown): void {
  checkArgument(call, name, value, kinds.text);
  if (!(value as string).isWellFormed())
    throw new TypeError(`${call}: ${name} is not valid Unicode (unpaired surrogate)`);
}

/**
 * Validates an options object. Unknown options are rejected, so that a misspelt name does not silently select
 * the default.
 *
 * @throws TypeError if `options` is not an object, or if an option is unknown or has an invalid value.
 */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  optionKinds: OptionKinds<Options>,
): void {
  checkArgument(call, "the last argument", options, kinds.object);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(optionKinds, name)) {
      const known = Object.keys(optionKinds).join(", ");
      throw new TypeError(`${call}: unknown option ${JSON.stringify(name)}; valid options are ${known}`);
    }
    if (value !== undefined) checkArgument(call, name, value, optionKinds[name as keyof Options]);
  }
}

/** Returns a short description of an invalid value for an error message. */
export function describeValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "object" && value !== null)
    return `an instance of ${value.constructor?.name ?? "no class"}`;
  return typeof value === "bigint" ? `${value}n` : String(value);
}

/** Describes an invalid value without revealing it. */
function describeType(value: unknown): string {
  return value === undefined || typeof value === "object" ? describeValue(value) : `a ${typeof value}`;
}
