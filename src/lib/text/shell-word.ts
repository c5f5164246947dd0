/** Quotes the arguments of the commands that messages suggest. */

/** Matches a character that a terminal interprets, or that ends a line. */
const control = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u;
/** Matches what a format of printf cannot contain as it is. An interactive shell can expand `!`, and a dash can start an option. */
const specialInFormat = new RegExp(`${control.source}|[%\\\\'!]|^-`, "gu");
const formatEscapes: Readonly<Record<string, string>> = { "%": "%%", "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Quotes text as a single word, if it needs quoting. The shell is cmd.exe on Windows, and a POSIX shell elsewhere. */
export function shellWordOn(platform: string, text: string): string {
  if (platform !== "win32") return posixWord(text);
  if (/^[\w@+=:,./\\-]+$/.test(text)) return text;
  // A program takes backslashes before a double quote as escapes. Unlike \", a doubled quote does not end the quoting for cmd.exe.
  return `"${text.replace(/(?<!\\)\\+(?="|$)/g, "$&$&").replaceAll('"', '""')}"`;
}

function posixWord(text: string): string {
  // zsh replaces a word such as =ls by the path of that program.
  if (/^(?!=)[\w@%+=:,./-]+$/.test(text)) return text;
  // A command substitution drops its final line breaks, so only quotes can keep those.
  const start = text.replace(/(?<!\n)\n+$/, "");
  // Within single quotes, fish takes a backslash before a quote or another backslash as an escape. It therefore goes outside.
  if (!control.test(start)) return `'${text.replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`;
  // The shorter $'\t' is missing from dash 0.5.12, which is the sh of Debian and Ubuntu.
  const printed = `"$(printf '${start.replace(specialInFormat, formatEscape)}')"`;
  return start === text ? printed : `${printed}'${text.slice(start.length)}'`;
}

function formatEscape(character: string): string {
  const octal = (byte: number) => `\\${byte.toString(8).padStart(3, "0")}`;
  return formatEscapes[character] ?? Array.from(new TextEncoder().encode(character), octal).join("");
}
