/**
 * Accepts Go-style boolean flags such as `--prefix=true`, which etcdctl supports and oclif's parser does not.
 * Also lets a `--prefix` that takes a value be written like the boolean one.
 */

import { UsageError } from "../../../lib/errors.ts";
import { parseBoolean } from "../../../lib/settings.ts";
import { shellWord } from "../output/escape.ts";

/** The parts of a command's flag definitions that identify its boolean flags. */
type FlagKinds = Readonly<
  Record<
    string,
    {
      readonly type: string;
      readonly allowNo?: boolean | undefined;
      readonly char?: string | undefined;
      readonly charAliases?: readonly string[] | undefined;
      readonly aliases?: readonly string[] | undefined;
    }
  >
>;

/**
 * Rewrites `--flag=true` to `--flag` and removes `--flag=false`, or rewrites it to `--no-flag` if that exists.
 * oclif would treat the value as a positional
 * argument, so `del --prefix=true` would delete a key named "true".
 * @throws UsageError if the value is not a boolean.
 */
export function normalizeBooleanFlags(argv: readonly string[], flags: FlagKinds): string[] {
  const names = booleanFlagNames(flags);
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  let words: string[] = [];
  for (const word of argv.slice(0, end).flatMap((each) => splitShortFlags(each, flags))) {
    const [, flag = "", value] = /^(-[^=]+)=(.*)$/s.exec(word) ?? [];
    if (!names.has(flag)) words.push(word);
    else if (parseBooleanFlag(flag, value!)) words.push(flag);
    else if (flags[names.get(flag)!]!.allowNo) words.push(`--no-${names.get(flag)}`);
    // The last occurrence wins, so "false" also removes earlier occurrences of the flag.
    else words = words.filter((each) => names.get(each) !== names.get(flag));
  }
  return [...words, ...argv.slice(end)];
}

/**
 * Rewrites `P --prefix` to `--prefix P` for a command whose `--prefix` takes a value. P is the last positional
 * argument. `argv` must be a result of {@link normalizeBooleanFlags}.
 */
export function normalizePrefixFlag(argv: readonly string[], flags: FlagKinds): string[] {
  const at = argv.indexOf("--prefix");
  if (flags["prefix"]?.type !== "option" || at < 0) return [...argv];
  const positions = positionalIndexes(argv, flags);
  const last = positions.at(-1);
  if (positions.includes(at) || last === undefined || isValue(argv[at + 1], flags)) return [...argv];
  return argv.flatMap((word, index) => (index === at ? [word, argv[last]!] : index === last ? [] : [word]));
}

/** Returns the indexes of the words that are neither flags nor their values. */
export function positionalIndexes(argv: readonly string[], flags: FlagKinds): number[] {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  const isPositional = (word: string, index: number): boolean =>
    index > end || (!/^-./s.test(word) && flagNamed(argv[index - 1] ?? "", flags)?.type !== "option");
  return argv.flatMap((word, index) => (isPositional(word, index) ? [index] : []));
}

/** Returns whether oclif takes `word` as the value of the flag before it. */
function isValue(word: string | undefined, flags: FlagKinds): boolean {
  if (word === undefined || word.startsWith("--")) return false;
  return flagNamed(word.slice(0, 2), flags) === undefined;
}

function flagNamed(word: string, flags: FlagKinds): FlagKinds[string] | undefined {
  return Object.entries(flags).find(
    ([name, { char, charAliases = [], aliases = [] }]) =>
      [name, ...aliases].some((long) => word === `--${long}`) ||
      [char, ...charAliases].some((short) => word === `-${short}`),
  )?.[1];
}

/** Maps every spelling of a boolean flag (long, alias and short) to the flag's name. */
function booleanFlagNames(flags: FlagKinds): Map<string, string> {
  const names = new Map<string, string>();
  for (const [name, { type, char, aliases = [] }] of Object.entries(flags)) {
    if (type !== "boolean") continue;
    for (const each of [name, ...aliases]) names.set(`--${each}`, name);
    if (char !== undefined) names.set(`-${char}`, name);
  }
  return names;
}

/**
 * Splits combined short flags: -qy becomes -q -y, and -yojson becomes -y -ojson. Other arguments are
 * unchanged.
 */
function splitShortFlags(word: string, flags: FlagKinds): string[] {
  const kindOf = (letter: string) => Object.values(flags).find(({ char }) => char === letter)?.type;
  if (!word.startsWith("-")) return [word];
  const letters = [...word.slice(1)];
  const end = letters.findIndex((letter) => kindOf(letter) !== "boolean");
  if (end === -1 && letters.length > 0) return letters.map((letter) => `-${letter}`);
  if (end <= 0 || kindOf(letters[end]!) === undefined) return [word];
  return [...letters.slice(0, end), letters.slice(end).join("")].map((each) => `-${each}`);
}

/**
 * Parses the value of a boolean flag.
 * @throws UsageError if the value is not a boolean.
 */
export function parseBooleanFlag(flag: string, value: string): boolean {
  const isOn = parseBoolean(value);
  if (isOn !== undefined) return isOn;
  throw new UsageError(
    `invalid value for the boolean flag ${flag}: ${JSON.stringify(value)}`,
    flag === "--prefix"
      ? `pass the prefix as the argument: ${shellWord(value)} --prefix`
      : `use ${flag} without a value, or omit it`,
  );
}
