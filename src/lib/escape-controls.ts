/** Escapes control characters, so that text from a server or a user cannot control the terminal. */

import { hexByte } from "./text/key-text.ts";

/** Named escapes. NUL is written as \x00, because \0 followed by digits would be read as one octal escape. */
const escapes = new Map([
  ["\\", "\\\\"],
  ["\t", "\\t"],
  ["\n", "\\n"],
  ["\r", "\\r"],
]);

/** Escapes a character as its UTF-8 bytes, so that different inputs never produce the same output. */
export function escapeCharacter(character: string): string {
  return escapes.get(character) ?? [...Buffer.from(character, "utf8")].map(hexByte).join("");
}

export function escapeByte(character: string): string {
  return escapes.get(character) ?? hexByte(character.charCodeAt(0));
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
