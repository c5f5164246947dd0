/**
 * Escapes keys, values and server messages, so that output stays parseable and cannot control the terminal.
 */

import { isUtf8 } from "node:buffer";
import { escapeByte, escapeCharacter, escapeControls, hexByte } from "../../../lib/escape-controls.ts";
import { shellWordOn } from "../../../lib/text/shell-word.ts";

export { escapeControls, escapeJsonControls } from "../../../lib/escape-controls.ts";

// biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
const unsafeCharacters = /[\u0000-\u001f\u007f-\u009f\\\u2028\u2029]/g;
const unsafeBytes = /[^\u0020-\u007e]|\\/g;

/**
 * Formats a value as a single line. Keys use {@link keyText}. Tabs, newlines, backslashes and control characters are escaped as in C, so
 * a `KEY<TAB>VALUE` line can always be split. If the bytes are not valid UTF-8, each non-ASCII byte becomes
 * \xNN.
 */
export function toLine(bytes: Buffer): string {
  if (isUtf8(bytes)) {
    return bytes.toString("utf8").replace(unsafeCharacters, escapeCharacter);
  }
  return bytes.toString("latin1").replace(unsafeBytes, escapeByte);
}

/** Matches an escape in a key, and captures its digits. Printable ASCII other than the backslash has no escape. */
export const keyEscape = /\\x([0189a-fA-F][\da-fA-F]|5[cC]|7[fF])/;

const unsafeKeyCharacters = /[\p{Cc}\p{Cf}\u2028\u2029\ufffd]/gu;
const literalKeyEscapes = new RegExp(keyEscape, "g");

/**
 * Formats a key as a single line that every command accepts as that key. Control characters, invisible
 * characters and the non-ASCII bytes of a binary key become \xNN. Unlike in {@link toLine}, a backslash is
 * escaped only if it would be read as the start of such an escape.
 */
export function keyText(key: Buffer): string {
  const [encoding, unsafe] = isUtf8(key)
    ? (["utf8", unsafeKeyCharacters] as const)
    : (["latin1", /[^ -~]/g] as const);
  return key
    .toString(encoding)
    .replace(literalKeyEscapes, "\\x5cx$1")
    .replace(unsafe, (character) => [...Buffer.from(character, encoding)].map(hexByte).join(""));
}

/** Formats a key for a message, in double quotes. */
export function quotedKey(key: Buffer): string {
  return `"${keyText(key)}"`;
}

/** Formats a value for a terminal, keeping its line breaks if it is valid UTF-8. */
export function toText(bytes: Buffer): string {
  return isUtf8(bytes) ? escapeControls(bytes.toString("utf8")) : toLine(bytes);
}

/** Returns the JSON field `{name: text}`, or `{nameB64: base64}` if the bytes are not valid UTF-8. */
export function toJsonField<Name extends string>(name: Name, bytes: Buffer): Record<string, string> {
  return isUtf8(bytes) ? { [name]: bytes.toString("utf8") } : { [`${name}B64`]: bytes.toString("base64") };
}

/** Quotes "--flag value" as two words for this system's shell. */
export function shellFlag(text: string): string {
  return text.split(" ").map(shellWord).join(" ");
}

/** Quotes text as a single word for this system's shell, if it needs quoting. */
export function shellWord(text: string): string {
  return shellWordOn(process.platform, text);
}
