/** Formats a key as the CLI prints and reads it. The console needs the same form for the commands that it suggests. */

/** Matches an escape in a key, and captures its digits. Printable ASCII other than the backslash has no escape. */
export const keyEscape = /\\x([0189a-fA-F][\da-fA-F]|5[cC]|7[fF])/;

const unsafeCharacters = /[\p{Cc}\p{Cf}\u2028\u2029\ufffd]/gu;
const literalEscapes = new RegExp(keyEscape, "g");

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const encoder = new TextEncoder();

/**
 * Formats a key as a single line that every command accepts as that key. Control characters, invisible
 * characters and the non-ASCII bytes of a binary key become \xNN. A backslash is escaped only if it would be
 * read as the start of such an escape.
 */
export function keyText(key: Uint8Array): string {
  const text = decoder.decode(key);
  // A fatal decoder would throw an error for each binary key of a long list, which is slow.
  const isUtf8 = !text.includes("\ufffd") || encoder.encode(text).every((byte, at) => byte === key[at]);
  if (isUtf8)
    return withLiteralBackslashes(text).replace(unsafeCharacters, (character) =>
      Array.from(encoder.encode(character), hexByte).join(""),
    );
  const latin1 = Array.from(key, (byte) => String.fromCharCode(byte)).join("");
  return withLiteralBackslashes(latin1).replace(/[^ -~]/g, (byte) => hexByte(byte.charCodeAt(0)));
}

export function hexByte(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}

function withLiteralBackslashes(text: string): string {
  return text.replace(literalEscapes, "\\x5cx$1");
}
