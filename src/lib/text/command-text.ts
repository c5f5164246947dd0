/**
 * Builds the commands that messages suggest. A command is a list of words until this module turns it into text, and nothing changes
 * that text afterwards. A note or a key therefore reaches the suggested command as it is, whatever it contains.
 */

import type { ByteString } from "./byte-string.ts";
import { keyText } from "./key-text.ts";
import { shellWordOn } from "./shell-word.ts";

/** Raw text, or the bytes of a key. A key gets the escapes that the CLI reads, besides the shell's quotes. */
export type Argument = string | Uint8Array | { readonly key: ByteString };
export type Flag = readonly [name: `-${string}`, value?: Argument];
/** A positional argument, or a flag with its value. A flag is an array, because an argument can also start with a dash. */
export type Word = Argument | Flag;
/** The name of a command, such as "member list", and the words after it. */
export type Command = readonly [name: string, ...words: Word[]];

/** How the reader of a message starts the program. */
export interface Invocation {
  readonly program: string;
  /** The operating system, as in `process.platform`, which determines the shell. */
  readonly platform: string;
  /** Returns the flags with which the command with this name reaches the reader's cluster. */
  readonly connectionFlagsOf?: (name: string) => readonly Flag[];
}

/** The invocation for a reader of whom nothing is known, such as the user of a browser. */
export const plainInvocation: Invocation = { program: "metastore", platform: "linux" };

let current = plainInvocation;

/**
 * Sets the invocation of {@link commandText}, and returns the previous one. The CLI sets it for each command line, so that an error
 * can suggest a command without knowing the command that runs. That works because a thread runs one command line at a time.
 */
export function setInvocation(invocation: Invocation): Invocation {
  const previous = current;
  current = invocation;
  return previous;
}

/** Returns a command for the user of the running command line. Do not keep the result in a constant of a module. */
export function commandText(...command: Command): string {
  return commandTextFor(current, ...command);
}

/** Returns a command that can be pasted into a shell, with the name of the program and the connection flags. */
export function commandTextFor(invocation: Invocation, ...[name, ...words]: Command): string {
  const { program, platform, connectionFlagsOf } = invocation;
  const flags = words.filter(isFlag);
  const positionals = words.filter((word) => !isFlag(word));
  const isHelp = flags.some(([flag]) => flag === "--help");
  const connection = isHelp ? [] : (connectionFlagsOf?.(name) ?? []);
  const hasDash = words.some((word) => !isFlag(word) && looksLikeFlag(word));
  const ordered = [...connection, ...(hasDash ? [...flags, "--", ...positionals] : words)];
  return [program, name, ...ordered.map((word) => wordText(platform, word))].join(" ");
}

/** Returns a flag that the user should add to a command. */
export function flagText(...flag: Flag): string {
  return wordText(current.platform, flag);
}

function wordText(platform: string, word: Word): string {
  if (!isFlag(word)) return shellWordOn(platform, argumentText(word));
  const [name, value] = word;
  if (value === undefined) return name;
  return `${name}${looksLikeFlag(value) ? "=" : " "}${wordText(platform, value)}`;
}

function argumentText(argument: Argument): string {
  if (typeof argument === "string") return argument;
  return keyText("key" in argument ? Uint8Array.from(argument.key, (byte) => byte.charCodeAt(0)) : argument);
}

function isFlag(word: Word): word is Flag {
  return Array.isArray(word);
}

/** A single dash stands for stdin or stdout. */
function looksLikeFlag(argument: Argument): boolean {
  return /^-./s.test(argumentText(argument));
}
