/** Run-time validation of the arguments of `metastore-kv/testing`, for callers that TypeScript does not check. */

import { inspect } from "node:util";

/**
 * A validation rule for an argument: a phrase for error messages, such as "a function", and the check itself.
 */
export type Rule = readonly [description: string, matches: (value: unknown) => boolean];

const isObject = (value: unknown): value is object => typeof value === "object" && value !== null;
const callback: Rule = ["a function", (value) => typeof value === "function"];
const isFlagValue = (value: unknown): boolean => ["string", "number", "boolean"].includes(typeof value);

const memberRules: Record<string, Rule> = {
  flags: [
    "an object whose values are strings, numbers or booleans",
    (value) => isObject(value) && Object.values(value).every(isFlagValue),
  ],
  log: callback,
  onFatal: callback,
};

export function integerRule(min: number, max: number): Rule {
  return [
    `an integer from ${min} to ${max}`,
    (value) => Number.isInteger(value) && (value as number) >= min && (value as number) <= max,
  ];
}

/**
 * Throws TypeError if `value` does not satisfy the given rule. The message names the function (`call`) and
 * its argument (`name`).
 */
export function checkArgument(
  call: string,
  name: string,
  value: unknown,
  [description, matches]: Rule,
): void {
  if (!matches(value)) throw new TypeError(`${call}: ${name} must be ${description}, not ${inspect(value)}`);
}

/**
 * Throws TypeError if `options` has an unknown option or an invalid value. The options `flags`, `log` and
 * `onFatal` are always allowed, and `ownRules` describes the others.
 */
export function checkOptions(call: string, options: object, ownRules: Record<string, Rule>): void {
  checkArgument(call, "the options", options, ["an object", isObject]);
  const rules = new Map(Object.entries({ ...ownRules, ...memberRules }));
  for (const [name, value] of Object.entries(options)) {
    const rule = rules.get(name);
    if (rule === undefined)
      throw new TypeError(
        `${call}: unknown option "${name}"; valid options are ${[...rules.keys()].join(", ")}`,
      );
    if (value !== undefined) checkArgument(call, name, value, rule);
  }
}

/** Throws TypeError if `flags` contains one of the `reserved` flags, which `call` sets itself. */
export function checkReservedFlags(call: string, flags: object, reserved: readonly string[]): void {
  const name = reserved.find((each) => Object.hasOwn(flags, each));
  if (name !== undefined)
    throw new TypeError(
      `${call}: remove "${name}" from the flags option, because ${call} sets that server flag itself`,
    );
}
