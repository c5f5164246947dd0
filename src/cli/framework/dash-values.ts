/**
 * Accepts a flag's value that starts with a dash, in the form `--note=-old`. Even after the equals sign, oclif's parser would take
 * `-old` for the flag `-o`, so a suggested command could not name such a note or key.
 */

import type { Interfaces } from "@oclif/core";

/** Hides the dash from the parser. An argument of a process cannot contain this character. */
const MARK = "\0";

/** Returns the arguments with those values hidden, and the definitions of their flags, which read them as they were given. */
export function hideDashValues(
  argv: readonly string[],
  flags: Interfaces.FlagInput,
): { readonly argv: string[]; readonly flags: Interfaces.FlagInput } {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  const changed: Interfaces.FlagInput = {};
  const words = argv.map((word, index) => {
    const [, name = "", value] = /^--([\w-]+)=(-.+)$/s.exec(word) ?? [];
    const flag = flags[name];
    if (index >= end || flag?.type !== "option") return word;
    const parse: typeof flag.parse = (input, ...rest) => flag.parse(givenValue(input), ...rest);
    changed[name] = { ...flag, parse };
    return `--${name}=${MARK}${value}`;
  });
  return { argv: words, flags: changed };
}

/** Returns a flag's value as it was before {@link hideDashValues}. */
export function givenValue(input: string): string {
  return input.startsWith(`${MARK}-`) ? input.slice(MARK.length) : input;
}
