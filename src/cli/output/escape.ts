import { isUtf8 } from "node:buffer";

/** A zero byte is \x00: \0 and the digits behind it would be read as one octal number. */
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
 * Bytes as one line of text: UTF-8 as it is, with tab, newline, backslash and control characters escaped as in C,
 * so that a line of `KEY<TAB>VALUE` can always be taken apart. What is not UTF-8 gets \xNN per byte.
 */
export function toLine(bytes: Buffer): string {
  if (isUtf8(bytes)) {
    return bytes.toString("utf8").replace(unsafeCharacters, escapeCharacter);
  }
  return bytes.toString("latin1").replace(unsafeBytes, escapeByte);
}

/** A character as the bytes that it has in UTF-8, so that no two texts become one. */
function escapeCharacter(character: string): string {
  return escapes.get(character) ?? [...Buffer.from(character, "utf8")].map(hexByte).join("");
}

function escapeByte(character: string): string {
  return escapes.get(character) ?? hexByte(character.charCodeAt(0));
}

function hexByte(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}

/** What a terminal obeys, or what turns the direction of what follows; line ends and tabs are no such thing. */
const obeyed =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/** Text of others for a terminal: all that it would obey is written out, as in \x1b[2J. */
export function harmless(text: string): string {
  return text.replace(obeyed, escapeCharacter);
}

/** The same for JSON, which stays what it is. */
export function harmlessJson(json: string): string {
  return json.replace(obeyed, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** A value for a terminal, over as many lines as it has. */
export function toText(bytes: Buffer): string {
  return isUtf8(bytes) ? harmless(bytes.toString("utf8")) : toLine(bytes);
}

/** `{name: text}`, or `{nameB64: base64}` when the bytes are not UTF-8. */
export function toJsonField<Name extends string>(name: Name, bytes: Buffer): Record<string, string> {
  return isUtf8(bytes) ? { [name]: bytes.toString("utf8") } : { [`${name}B64`]: bytes.toString("base64") };
}
