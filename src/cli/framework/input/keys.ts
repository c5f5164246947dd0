/**
 * The definitions of all arguments and flags that name a key or a prefix. They read what `keyText` prints, so
 * a key from the output of one command can be passed to any other.
 */

import { Args, Flags } from "@oclif/core";
import { keyEscape } from "../output/escape.ts";

/**
 * Returns the key that an argument names. `\xNN` is one byte if NN is a control character, a backslash or not
 * ASCII. Every other backslash is part of the key, as in etcdctl, so `C:\temp` needs no escaping.
 */
export function parseKey(text: string): Buffer {
  const parts = text.split(keyEscape);
  return Buffer.concat(parts.map((part, index) => Buffer.from(part, index % 2 === 0 ? "utf8" : "hex")));
}

/** Returns the message that tells the user that a key was not taken literally, or undefined if it was. */
export function escapeNotice(text: string): string | undefined {
  const [found] = keyEscape.exec(text) ?? [];
  return found && `Reading ${found} in ${text} as one byte. For a literal backslash, write \\x5c.`;
}

/** The `parse` function of every key argument and key flag. */
export const parseKeyInput = async (text: string): Promise<Buffer> => parseKey(text);

/**
 * Defines an argument that is a key or a prefix. By default oclif reads a missing argument from stdin, waiting
 * 10 ms and trimming the input. `ignoreStdin` turns that off.
 */
export const keyArgument = Args.custom<Buffer>({ ignoreStdin: true, parse: parseKeyInput });

/** The KEY argument. */
export const keyArg = keyArgument({
  required: true,
  description: "Key, as ls prints it. Put -- before a key that starts with a dash.",
});

/** Defines a flag whose value is a key. */
export const keyFlag = Flags.custom<Buffer>({ helpValue: "<key>", parse: parseKeyInput });

const patternFlag = (description: string) =>
  keyFlag({ description, helpValue: "<pattern>", multiple: true, multipleNonGreedy: true });

/** The flags that select keys by their names. `keySetOf` applies them. */
export const patternFlags = {
  match: patternFlag(
    "Select the keys that match this pattern, in which * stands for any text and \\x2a for a star. Can be repeated.",
  ),
  exclude: patternFlag("Leave out the keys that match this pattern. Can be repeated."),
};

/**
 * Defines `--prefix P`, for a command without a PREFIX argument. Name the flag `prefix`. `BaseCommand.parse`
 * then also accepts `P --prefix`.
 */
export const prefixFlag = Flags.custom<Buffer>({ helpValue: "<prefix>", parse: parseKeyInput });

/** The PREFIX argument of a command that always reads a prefix. Use it together with {@link impliedPrefixFlag}. */
export const prefixArg = keyArgument({
  description: "Start of the keys, usually ending with a slash. Default: all keys.",
});

/** The `--prefix` flag of a command whose argument is always a prefix. It permits `P --prefix` and `--prefix P`. */
export const impliedPrefixFlag = Flags.boolean({
  description: "Has no effect, because the argument is always a prefix.",
});
