/** Quotes the arguments of the commands that messages suggest. */

/** Quotes text as a single word, if it needs quoting. The shell is cmd.exe on Windows, and a POSIX shell elsewhere. */
export function shellWordOn(platform: string, text: string): string {
  // Within single quotes, fish takes a backslash before a quote or another backslash as an escape. It therefore goes outside.
  if (platform !== "win32")
    return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`;
  if (/^[\w@+=:,./\\-]+$/.test(text)) return text;
  // A program takes backslashes before a double quote as escapes. Unlike \", a doubled quote does not end the quoting for cmd.exe.
  return `"${text.replace(/(?<!\\)\\+(?="|$)/g, "$&$&").replaceAll('"', '""')}"`;
}
