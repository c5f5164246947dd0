/** Splits a partly typed command line into words. Nothing in the line is ever evaluated by a shell. */

import type { Environment } from "../../../lib/settings.ts";

export const shells = ["bash", "zsh", "fish", "powershell"] as const;
export type Shell = (typeof shells)[number];
export type Quote = "" | "'" | '"';

/** A command line up to the cursor, without quotes and escapes. */
export interface TypedLine {
  /** The finished words after the program name, without redirections. */
  readonly words: readonly string[];
  /** The word at the cursor. It is empty after a space. */
  readonly current: string;
  /** The quote that is still open at the cursor. */
  readonly quote: Quote;
  /** True if the partly typed command line ends with an escape character, such as a backslash. */
  readonly isEscaping: boolean;
  /** True if the word at the cursor is the target of a redirection. */
  readonly isRedirected: boolean;
}

/**
 * Splits a partly typed command line into words by the quoting rules of a shell. Exported variables and a
 * leading `~/` are expanded.
 */
export function splitLine(line: string, shell: Shell, environment: Environment): TypedLine {
  const escapeCharacter = shell === "powershell" ? "`" : "\\";
  const words: string[] = [];
  let word: string | undefined;
  let quote: Quote = "";
  let [isEscaping, isRedirected] = [false, false];
  for (let at = 0; at < line.length; at++) {
    const [character, next] = [line[at]!, line[at + 1]];
    const variable = quote === "'" ? null : /^\$(?:\{(\w+)\}|(?:env:)?(\w+))/.exec(line.slice(at));
    if (quote === "" && /[ \t\n<>]/.test(character)) {
      const isOperator = character === "<" || character === ">";
      if (word !== undefined && !isRedirected && !(isOperator && /^\d$/.test(word))) words.push(word);
      isRedirected = isOperator || (isRedirected && word === undefined);
      word = undefined;
      continue;
    }
    let text = character;
    if (character === escapeCharacter && canEscape(shell, quote, next)) {
      isEscaping = next === undefined;
      text = line[++at] ?? "";
    } else if (shell === "powershell" && character === quote && next === quote) at++;
    else if (character === quote) [quote, text] = ["", ""];
    else if (quote === "" && (character === "'" || character === '"')) [quote, text] = [character, ""];
    else if (variable !== null) {
      text = environment[variable[1] ?? variable[2]!] ?? variable[0];
      at += variable[0].length - 1;
    } else if (word === undefined && character === "~" && next === "/") text = environment["HOME"] ?? "~";
    word = (word ?? "") + text;
  }
  const program = words.findIndex((each) => !/^\w+=/.test(each));
  return { words: words.slice(program + 1), current: word ?? "", quote, isEscaping, isRedirected };
}

/** Returns whether the shell's escape character has its special meaning before `next`. */
function canEscape(shell: Shell, quote: Quote, next: string | undefined): boolean {
  if (quote === "'") return shell === "fish" && (next === "'" || next === "\\");
  return quote === "" || shell === "powershell" || next === undefined || '"\\$`'.includes(next);
}
