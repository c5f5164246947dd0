/**
 * Determines what can be typed at the cursor, from the commands' own definitions. The name of an argument or
 * flag, or a flag's `helpValue`, says whether its value is a key, a file or a context.
 */

import type { Command, Config } from "@oclif/core";
import { parseBoolean } from "../../../lib/settings.ts";
import type { ConnectionFlagValues } from "../flags.ts";
import type { TypedLine } from "./shell-words.ts";

/** A word that can be typed at the cursor. */
export interface Candidate {
  readonly value: string;
  readonly description?: string | undefined;
  /** True if the word continues, as a key does after a slash. The shell then adds no space. */
  readonly isPartial?: boolean;
}

/** What shell completion can offer at the cursor: fixed words, or keys, context names or file names. */
export interface Expectation {
  /** The part of the word being completed that precedes the value, such as "--output=". */
  readonly lead: string;
  /**
   * The completions that the CLI's command definitions supply, such as command names and flag names. They are
   * not yet filtered by what the user has typed.
   */
  readonly listed: readonly Candidate[];
  readonly source?: "keys" | "contexts" | "files" | undefined;
  /** The values of the flags that the user has already typed in the command line that is being completed. */
  readonly flags: ConnectionFlagValues & { readonly from?: string };
  /** True if completions that start with a dash must be left out, because the CLI would parse them as flags. */
  readonly isDashAFlag?: boolean;
}

type Flag = Command.Flag.Cached;
type Definitions = Pick<Config, "commands" | "topics">;

/** What shell completion has learned from the words before the one that it is completing. */
interface Scanned {
  /** The words of the command name that the user has typed so far, such as `["lease"]` or `["lease", "grant"]`. */
  path: string[];
  command: Command.Loadable | undefined;
  flags: Record<string, unknown>;
  argCount: number;
  /** The flag that the user has just typed, if it still needs a value. */
  pending: Flag | undefined;
  /** The number of positional arguments typed before `--`, or undefined if the user has not typed `--`. */
  argsBeforeDashes: number | undefined;
}

/** Returns what shell completion can offer at the end of a partly typed command line. */
export function expectationOf(definitions: Definitions, line: TypedLine): Expectation {
  const scanned = scan(definitions, line.words);
  const { command, pending, argsBeforeDashes } = scanned;
  const none = { lead: "", listed: [], flags: scanned.flags };
  if (line.isRedirected) return { ...none, source: "files" };
  if (pending !== undefined) return { ...none, ...valuesOf(pending) };
  if (argsBeforeDashes === undefined && line.current.startsWith("-")) {
    const flags = flagsOf(definitions, command);
    if (!line.current.includes("=")) return { ...none, listed: flagCandidates(flags) };
    const { flag, value = "" } = flagIn(line.current, flags);
    if (flag?.type !== "option") return none;
    return { ...none, ...valuesOf(flag), lead: line.current.slice(0, line.current.length - value.length) };
  }
  if (command === undefined) return { ...none, listed: commandCandidates(definitions, scanned.path) };
  const args = Object.values(command.args);
  const last = args.at(-1);
  const arg = args[scanned.argCount] ?? (last?.multiple ? last : undefined);
  if (arg?.name === "topic") return { ...none, listed: commandCandidates(definitions, line.words.slice(1)) };
  // What follows an argument and `--`, as in "watch KEY -- COMMAND", is not completed as a key.
  if (argsBeforeDashes) return { ...none, source: "files" };
  if (arg === undefined) return none;
  const values = valuesOf(arg);
  // A command without connection flags, such as `snapshot ls`, does not take keys of a live cluster.
  if (values.source === "keys" && !("context" in command.flags || "from" in command.flags)) return none;
  return { ...none, ...values, isDashAFlag: argsBeforeDashes === undefined };
}

function scan(definitions: Definitions, words: readonly string[]): Scanned {
  const found: Scanned = {
    path: [],
    command: undefined,
    flags: {},
    argCount: 0,
    pending: undefined,
    argsBeforeDashes: undefined,
  };
  const record = ({ name, multiple }: Flag & { multiple?: boolean }, value: string): void => {
    found.flags[name] = multiple ? [...((found.flags[name] as string[] | undefined) ?? []), value] : value;
  };
  for (const word of words) {
    const takesFlags = found.argsBeforeDashes === undefined;
    if (found.pending !== undefined) {
      record(found.pending, word);
      found.pending = undefined;
    } else if (takesFlags && word === "--") found.argsBeforeDashes = found.argCount;
    else if (takesFlags && /^-./.test(word)) {
      const { flag, value } = flagIn(word, flagsOf(definitions, found.command));
      if (flag?.type === "boolean")
        found.flags[flag.name] = value === undefined || parseBoolean(value) === true;
      else if (flag !== undefined && value !== undefined) record(flag, value);
      else found.pending = flag;
    } else if (found.command !== undefined) found.argCount++;
    else {
      const id = [...found.path, word].join(":");
      found.path.push(word);
      found.command = definitions.commands.find((each) => [each.id, ...each.hiddenAliases].includes(id));
    }
  }
  return found;
}

/** Returns the flags of a command, or the global flags if the command has not been typed yet. */
function flagsOf({ commands }: Definitions, command: Command.Loadable | undefined): Flag[] {
  if (command !== undefined) return Object.values(command.flags);
  const all = commands.flatMap(({ flags }) => Object.values(flags));
  return [
    ...new Map(all.filter((flag) => flag.helpGroup === "GLOBAL").map((flag) => [flag.name, flag])).values(),
  ];
}

/** Returns the flag that a word names, and its value if the word includes one, as in `--rev=3` and `-Cprod`. */
function flagIn(word: string, flags: readonly Flag[]): { flag: Flag | undefined; value: string | undefined } {
  const [, long, longValue] = /^--([^=]*)(?:=(.*))?$/s.exec(word) ?? [];
  if (long !== undefined)
    return {
      flag: flags.find(({ name, aliases = [] }) => [name, ...aliases].includes(long)),
      value: longValue,
    };
  const flag = flags.find(({ char, charAliases = [] }) =>
    [char, ...charAliases].some((each) => each === word[1]),
  );
  return { flag, value: word.length === 2 ? undefined : word.slice(2).replace(/^=/, "") };
}

function valuesOf(definition: Flag | Command.Arg.Cached): Pick<Expectation, "listed" | "source"> {
  const {
    name,
    options = [],
    helpValue = "",
  } = definition as { name: string; options?: string[]; helpValue?: string };
  const listed = options.map((value) => ({ value }));
  if (listed.length > 0) return { listed };
  const label = `${name} ${helpValue}`;
  // Files come first, because the value of `--key <file>` is a file.
  if (/\b(files?|dir|directory|paths?)\b/.test(label)) return { listed, source: "files" };
  if (name === "context" || /\bcontext\b/.test(helpValue)) return { listed, source: "contexts" };
  // A flag named --keys takes a count, but an argument named KEYS takes keys.
  const keyName = "type" in definition ? /^(range-end|(.*-)?prefix)$/ : /^(keys?|prefix|rangeEnd)$/;
  return { listed, source: keyName.test(name) || /^<(key|prefix)>$/.test(helpValue) ? "keys" : undefined };
}

function flagCandidates(flags: readonly Flag[]): Candidate[] {
  const visible = flags.filter(({ hidden }) => !hidden);
  return [
    ...visible.map(({ name, summary, description }) => ({
      value: `--${name}`,
      description: summary ?? description,
    })),
    { value: "--help", description: "Show help." },
  ];
}

/** Returns the commands and topics that can follow the words in `path`. */
function commandCandidates({ commands, topics }: Definitions, path: readonly string[]): Candidate[] {
  const start = path.map((word) => `${word}:`).join("");
  const ids = commands.filter(({ id, hidden }) => !hidden && id.startsWith(start)).map(({ id }) => id);
  return [...new Set(ids.map((id) => id.slice(start.length).split(":")[0]!))].map((value) => ({
    value,
    description:
      commands.find(({ id }) => id === start + value)?.summary ??
      topics.find(({ name }) => name === start + value)?.description,
  }));
}
