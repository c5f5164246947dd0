/**
 * Escapes keys, values and server messages, so that output stays parseable and cannot control the terminal.
 */

import { isUtf8 } from "node:buffer";

/** Named escapes. NUL is written as \x00, because \0 followed by digits would be read as one octal escape. */
const escapes = new Map([
  ["\\", "\\\\"],
  ["\t", "\\t"],
  ["\n", "\\n"],
  ["\r", "\\r"],
]);

// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
const unsafeCharacters = /[\u0000-\u001f\u007f-\u009f\\\u2028\u2029]/g;
const unsafeBytes = /[^\u0020-\u007e]|\\/g;

/**
 * Formats bytes as a single line. Tabs, newlines, backslashes and control characters are escaped as in C, so
 * a `KEY<TAB>VALUE` line can always be split. If the bytes are not valid UTF-8, each non-ASCII byte becomes
 * \xNN.
 */
export function toLine(bytes: Buffer): string {
  if (isUtf8(bytes)) {
    return bytes.toString("utf8").replace(unsafeCharacters, escapeCharacter);
  }
  return bytes.toString("latin1").replace(unsafeBytes, escapeByte);
}

/** Escapes a character as its UTF-8 bytes, so that different inputs never produce the same output. */
function escapeCharacter(character: string): string {
  return escapes.get(character) ?? [...Buffer.from(character, "utf8")].map(hexByte).join("");
}

function escapeByte(character: string): string {
  return escapes.get(character) ?? hexByte(character.charCodeAt(0));
}

function hexByte(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}

/**
 * Characters that a terminal interprets: control characters other than tab and newline, and bidirectional
 * formatting characters.
 */
const terminalControls =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Makes untrusted text safe for a terminal by escaping control characters, as in \x1b[2J. Tabs and newlines
 * are kept.
 */
export function escapeControls(text: string): string {
  return text.replace(terminalControls, escapeCharacter);
}

/** Makes JSON safe for a terminal by using \uNNNN escapes, which leave its meaning unchanged. */
export function escapeJsonControls(json: string): string {
  return json.replace(
    terminalControls,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Formats a value for a terminal, keeping its line breaks if it is valid UTF-8. */
export function toText(bytes: Buffer): string {
  return isUtf8(bytes) ? escapeControls(bytes.toString("utf8")) : toLine(bytes);
}

/** Returns the JSON field `{name: text}`, or `{nameB64: base64}` if the bytes are not valid UTF-8. */
export function toJsonField<Name extends string>(name: Name, bytes: Buffer): Record<string, string> {
  return isUtf8(bytes) ? { [name]: bytes.toString("utf8") } : { [`${name}B64`]: bytes.toString("base64") };
}

/** Quotes "--flag value" as two words for a POSIX shell. */
export function shellFlag(text: string): string {
  return text.split(" ").map(shellWord).join(" ");
}

/** Quotes text as a single word for a POSIX shell, if it needs quoting. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
