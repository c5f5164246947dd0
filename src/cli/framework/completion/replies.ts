/**
 * Formats the CLI's reply to a shell's completion script. The first line is "files" or "words", and each
 * further line is one completion. zsh and fish quote the completions themselves; for bash and PowerShell,
 * this module quotes them.
 */

import type { Candidate } from "./expectation.ts";
import type { Shell, TypedLine } from "./shell-words.ts";

/**
 * Returns the text that the CLI prints for a shell's completion script.
 * @param replaced - For bash only: the typed text that the completion will replace. It can be less than the
 *   whole argument, because bash also splits words at ":" and "=".
 */
export function formatReply(
  shell: Shell,
  candidates: readonly Candidate[] | "files",
  line: TypedLine,
  replaced: string,
): string {
  if (candidates === "files") return "files\n";
  const lines = candidates.flatMap((candidate) => {
    const { value, isPartial } = candidate;
    const summary = (candidate.description ?? "").split(/\.(?:\s|$)|\n/)[0]!;
    if (shell === "bash") return forBash(candidate, line, replaced);
    if (shell === "zsh") return `${isPartial ? "part" : "word"}\t${value}\t${summary}`;
    if (shell === "fish") return isSafeInFish(value, line) ? `${value}\t${summary}` : [];
    return `${quoteForPowerShell(value)}\t${value}\t${summary || value}`;
  });
  return ["words", ...lines, ""].join("\n");
}

/**
 * Formats a completion for bash: the text that the user typed, followed by the remaining characters. Those
 * are escaped to suit the quote, if any, that the user has opened.
 */
function forBash({ value, isPartial }: Candidate, line: TypedLine, replaced: string): string {
  const start = line.isEscaping ? replaced.slice(0, -1) : replaced;
  const rest = value.slice(line.current.length);
  if (line.quote === "")
    return start + rest.replace(/[^\w/.,:=@%+\u0080-\uffff-]/g, "\\$&") + (isPartial ? "" : " ");
  // History expansion makes "!" special in double quotes, and a backslash before it would be kept.
  const quoted =
    line.quote === "'"
      ? rest.replaceAll("'", "'\\''")
      : rest.replace(/["\\$`]/g, "\\$&").replaceAll("!", '"\\!"');
  // Bash closes the quote itself, unless the text already ends with the quote character.
  return start + quoted + (quoted.endsWith(line.quote) ? line.quote : "");
}

/**
 * Returns whether a completion can be offered to the fish shell. An unquoted value that starts with `~`
 * cannot, because fish would expand it to a home directory.
 */
function isSafeInFish(value: string, { quote }: TypedLine): boolean {
  return quote !== "" || !value.startsWith("~");
}

/**
 * Quotes a value unless it is a plain word. PowerShell also treats typographic single quotes as quotes, and
 * converts unquoted words such as 1kb to numbers.
 */
function quoteForPowerShell(value: string): string {
  if (/^(--)?[A-Za-z_/][\w/.=-]*$/.test(value)) return value;
  return `'${value.replace(/['\u2018-\u201b]/g, "$&$&")}'`;
}
