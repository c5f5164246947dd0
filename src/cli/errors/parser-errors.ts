import { suggest } from "../dispatch/suggestion.ts";

/** The parts of oclif's errors that we look at: flags or arguments that are wrong, and what the command knows. */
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
const dashHint = "write -- before a key or value that begins with a dash";

/** What oclif's parser complains of, in our words, and what to type. */
export function parserErrorText(error: ParserError): { readonly message: string; readonly hint: string } {
  const { flags, args, parse } = error;
  if (flags?.[0] !== undefined) return unknownFlagText(flags[0], parse?.input ?? {});
  if (error.message.startsWith("Unexpected argument") && typeof args?.[0] === "string") {
    const hint = "put a key or value that holds spaces in quotes";
    return { message: `one argument too many: ${JSON.stringify(args[0])}`, hint };
  }
  if (error.message.startsWith("Missing ") && args !== undefined) {
    const names = args.map((arg) => (typeof arg === "string" ? arg : arg.name).toUpperCase());
    return { message: `no ${names.join(" and no ")} given`, hint: helpHint };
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
  const message = `there is no flag ${flag}`;
  if (nearest !== undefined) return { message, hint: `--${nearest}` };
  return { message, hint: Object.keys(args).length > 0 ? `${dashHint}; ${helpHint}` : helpHint };
}

/** What oclif says, and how we say it. */
const wordings: readonly (readonly [RegExp, string])[] = [
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
  [/\u001b\[[\d;]*m/g, ""],
  [/^The following errors? occurred:\s*/, ""],
  [/Missing required flag (\S+)/g, "--$1 is missing"],
  [/Flag (--\S+) expects a value/, "$1 has no value"],
  [/Expected (--\S+?)=(.*) to be one of: /, "$1 cannot be $2, but one of: "],
  [/(--[\w-]+)=.* cannot also be provided when using (--[\w-]+)/g, "$1 and $2 exclude each other"],
  [/\s*\n\s*/g, "; "],
];

/** The one message that does not name its flag. */
const integerWording = [
  /^Parsing (--\S+)\s+Expected an integer (.*) but received: (.*)/,
  "$1 has to be an integer $2, not $3",
] as const;

function plainMessage(message: string): string {
  return wordings
    .reduce(
      (text, [pattern, words]) => text.replace(pattern, words),
      ownMessage(message.replace(...integerWording)),
    )
    .trim();
}

/** The message of an error that was thrown while oclif read a flag: it writes which, and a remark about --help. */
export function ownMessage(message: string): string {
  return message.replace(/^Parsing --\S+\s+/, "").replace(/\nSee more help with --help$/, "");
}
