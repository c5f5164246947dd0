/**
 * Escapes keys, values and server messages, so that output stays parseable and cannot control the terminal.
 */

import { isUtf8 } from "node:buffer";
import { type ByteString, toBytes } from "../../../lib/bytes.ts";
import { escapeByte, escapeCharacter, escapeControls } from "../../../lib/escape-controls.ts";
import { keyText } from "../../../lib/text/key-text.ts";
import { shellWordOn } from "../../../lib/text/shell-word.ts";

export { escapeControls, escapeJsonControls } from "../../../lib/escape-controls.ts";
export { keyEscape, keyText } from "../../../lib/text/key-text.ts";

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

/** Matches anything but the printable ASCII characters that no line escapes. */
const mayNeedEscape = /[^\x20-\x5b\x5d-\x7e]/;

/** Returns the {@link toLine} of a byte string. Most values need no conversion. */
export function valueLine(value: ByteString): string {
  return mayNeedEscape.test(value) ? toLine(toBytes(value)) : value;
}

/** Returns the {@link keyText} of a byte string. Most keys need no conversion. */
export function keyLine(key: ByteString): string {
  return mayNeedEscape.test(key) ? keyText(toBytes(key)) : key;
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
  return addJsonField<string>({}, name, bytes);
}

/** Adds the field of {@link toJsonField} to `record`, and returns the record. */
export function addJsonField<Value>(
  record: Record<string, Value | string>,
  name: string,
  bytes: Buffer,
): Record<string, Value | string> {
  if (isUtf8(bytes)) record[name] = bytes.toString("utf8");
  else record[`${name}B64`] = bytes.toString("base64");
  return record;
}

/** Quotes text as a single word for this system's shell, if it needs quoting. */
export function shellWord(text: string): string {
  return shellWordOn(process.platform, text);
}
