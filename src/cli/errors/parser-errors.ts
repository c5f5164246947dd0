/** Rewords the errors of oclif's argument parser and adds hints. */

import { suggest } from "../dispatch/suggestion.ts";

/**
 * An error from oclif's argument parser. It may list the invalid flags or arguments, and those that the
 * command accepts.
 */
interface ParserError extends Error {
  readonly flags?: readonly string[];
  readonly args?: readonly (string | { readonly name: string })[];
  readonly parse?: {
    readonly input?: {
      readonly flags?: Readonly<Record<string, { readonly hidden?: boolean; readonly aliases?: string[] }>>;
      readonly args?: Readonly<Record<string, unknown>>;
    };
  };
}

const helpHint = "add --help to the command to see its arguments and flags";
const dashHint = 'if a key or value starts with a dash, put "--" before it';

/** Returns the message and hint for an error from oclif's parser. */
export function parserErrorText(error: ParserError): { readonly message: string; readonly hint: string } {
  const { flags, args, parse } = error;
  if (flags?.[0] !== undefined) return unknownFlagText(flags[0], parse?.input ?? {});
  if (error.message.startsWith("Unexpected argument") && typeof args?.[0] === "string") {
    const hint = "quote keys and values that contain spaces";
    return { message: `unexpected argument ${JSON.stringify(args[0])}`, hint };
  }
  if (error.message.startsWith("Missing ") && args !== undefined) {
    const names = args.map((arg) => (typeof arg === "string" ? arg : arg.name).toUpperCase());
    return { message: `missing ${names.join(" and ")}`, hint: helpHint };
  }
  return { message: plainMessage(error.message), hint: helpHint };
}

function unknownFlagText(
  given: string,
  { flags = {}, args = {} }: NonNullable<NonNullable<ParserError["parse"]>["input"]>,
): { readonly message: string; readonly hint: string } {
  const flag = given.replace(/=.*$/s, "");
  const names = Object.entries(flags)
    .filter(([, { hidden }]) => hidden !== true)
    .flatMap(([name, { aliases = [] }]) => [name, ...aliases]);
  const nearest = flag.startsWith("--") ? suggest(flag.slice(2), names) : undefined;
  const message = `unknown flag ${flag}`;
  if (nearest !== undefined) return { message, hint: `--${nearest}` };
  return { message, hint: Object.keys(args).length > 0 ? `${dashHint}; ${helpHint}` : helpHint };
}

/**
 * Search-and-replace rules that reword the error messages of oclif's argument parser. They are applied in
 * order.
 */
const replacements: readonly (readonly [RegExp, string])[] = [
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
  [/\u001b\[[\d;]*m/g, ""],
  [/^The following errors? occurred:\s*/, ""],
  [/Missing required flag (\S+)/g, "missing required flag --$1"],
  [/Flag (--\S+) expects a value/, "$1 requires a value"],
  [/Expected (--\S+?)=(.*) to be one of: (.*)/, "invalid value $2 for $1; expected one of: $3"],
  [/(--[\w-]+)=.* cannot also be provided when using (--[\w-]+)/g, "$1 and $2 cannot be used together"],
  [/\s*\n\s*/g, "; "],
];

/**
 * A search-and-replace rule that rewords oclif's error for an invalid integer flag. The rule takes the flag's
 * name from the "Parsing --flag" prefix of the message, so it must run before that prefix is removed.
 */
const integerWording = [
  /^Parsing (--\S+)\s+Expected an integer (.*) but received: (.*)/,
  "$1 must be an integer $2, but got $3",
] as const;

function plainMessage(message: string): string {
  return replacements
    .reduce(
      (text, [pattern, words]) => text.replace(pattern, words),
      unwrapParserMessage(message.replace(...integerWording)),
    )
    .trim();
}

/**
 * Removes the "Parsing --flag" prefix and the --help remark that oclif adds to an error thrown while it
 * parses a flag.
 */
export function unwrapParserMessage(message: string): string {
  return message.replace(/^Parsing --\S+\s+/, "").replace(/\nSee more help with --help$/, "");
}
