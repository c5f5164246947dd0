/**
 * A reversible text notation for arbitrary bytes. The console uses it to display keys and values and in its
 * input fields, so every key that is displayed can also be typed.
 *
 * `\xNN` is one byte, `\u{N}` is the UTF-8 encoding of a character, and `\n`, `\r`, `\t` and `\\` have their
 * usual meaning.
 */

import { type Bytes, decodeUtf8, encodeUtf8, hexOf } from "./bytes.ts";

/** A run of displayed text, which consists either of ordinary characters or of escape sequences. */
export interface Segment {
  readonly text: string;
  readonly isEscape: boolean;
}

/**
 * When text is decoded, a byte that is not valid UTF-8 becomes the character with the code `INVALID_BYTE_BASE +
 * byte`, a lone surrogate.
 */
const INVALID_BYTE_BASE = 0xdc00;
/** A multi-byte sequence of valid UTF-8 (RFC 3629, section 4), or else any byte that is not ASCII. */
const NON_ASCII =
  /[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}|[\x80-\xff]/g;
/**
 * Matches characters that are invisible, look like a space, or change how their neighbours are drawn. Also
 * matches combining marks (such as accents) after the third in a row.
 */
const HIDDEN = String.raw`(?![ \t\n])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]|(?<=\p{M}{3})\p{M}`;
/** Matches an emoji sequence that Unicode recommends (UTS #51). The lookahead keeps other text from the slow comparison. */
const EMOJI = String.raw`(?=\p{Emoji}[\u200d\ufe0f\p{Emoji_Modifier}\u{e0061}-\u{e007a}])\p{RGI_Emoji}`;
/** Matches a zero-width non-joiner that visibly separates two Arabic or Persian letters (compare RFC 5892, appendix A.1). */
const NON_JOINER = String.raw`(?<=[\u0626\u0628\u062a-\u062e\u0633-\u063a\u0641-\u0647\u064a\u067e\u0686\u06a9\u06af\u06cc])\u200c(?=[\u0622-\u063a\u0641-\u064a\u067e\u0686\u0698\u06a9\u06af\u06cc])`;
/** Returns a pattern for runs of the characters to escape. It first consumes the sequences whose hidden characters have a visible effect. */
const runsOf = (escaped: string) => new RegExp(`${EMOJI}|${NON_JOINER}|(?<run>(?:${escaped})+)`, "gv");
const IN_KEY = String.raw`${HIDDEN}|[\\\t\n]|^ | $|(?<= ) `;
const patterns = {
  value: runsOf(HIDDEN),
  editable: runsOf(String.raw`${HIDDEN}|\\`),
  key: runsOf(IN_KEY),
  // A letter with a combining accent looks the same as the precomposed letter, but is a different key.
  decomposedKey: runsOf(String.raw`${IN_KEY}|\p{M}`),
};
const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };

/** Decodes UTF-8. Each invalid byte becomes a lone surrogate, which valid UTF-8 never decodes to. */
export function decodeLossless(bytes: Bytes): string {
  return (
    decodeUtf8(bytes) ??
    bytes.replace(NON_ASCII, (sequence) =>
      sequence.length > 1
        ? decodeUtf8(sequence)!
        : String.fromCharCode(INVALID_BYTE_BASE + sequence.charCodeAt(0)),
    )
  );
}

function escapeCharacter(character: string): string {
  const code = character.codePointAt(0)!;
  const isByte = code < 0x80 || (code & ~0xff) === INVALID_BYTE_BASE;
  return (
    NAMED[character] ??
    (isByte ? `\\x${hexOf(String.fromCharCode(code & 0xff))}` : `\\u{${code.toString(16)}}`)
  );
}

function split(text: string, pattern: RegExp): Segment[] {
  const segments: Segment[] = [];
  let end = 0;
  for (const { 0: run, index, groups } of text.matchAll(pattern)) {
    if (groups!.run === undefined) continue;
    if (index > end) segments.push({ text: text.slice(end, index), isEscape: false });
    segments.push({ text: Array.from(run, escapeCharacter).join(""), isEscape: true });
    end = index + run.length;
  }
  if (end < text.length) segments.push({ text: text.slice(end), isEscape: false });
  return segments;
}

function join(segments: readonly Segment[]): string {
  return segments.map(({ text }) => text).join("");
}

/** Splits a key into runs of ordinary characters and of escape sequences, for display on one line. */
export function keySegments(key: Bytes): Segment[] {
  const text = decodeLossless(key);
  return split(text, text === text.normalize() ? patterns.key : patterns.decomposedKey);
}

/**
 * Splits a decoded value into runs of ordinary characters and of escape sequences, for display. Backslashes,
 * tabs and line feeds are not escaped.
 */
export function valueSegments(text: string): Segment[] {
  return split(text, patterns.value);
}

/** Formats a key as one line that `parseEscaped` converts back to the same bytes. */
export function escapeKey(key: Bytes): string {
  return join(keySegments(key));
}

/** Formats a value as lines that `parseEscaped` converts back to the same bytes. */
export function escapeValue(value: Bytes): string {
  return join(split(decodeLossless(value), patterns.editable));
}

/** Converts text with escape sequences to bytes. Returns undefined if a sequence or a character is invalid. */
export function parseEscaped(text: string): Bytes | undefined {
  let isValid = !/\p{Cs}/u.test(text);
  const sequences = /\\(?:x([\da-fA-F]{2})|u\{([\da-fA-F]{1,6})\}|[nrt\\]|)/g;
  const bytes = encodeUtf8(text).replace(sequences, (sequence, byte?: string, character?: string) => {
    if (byte !== undefined) return String.fromCharCode(Number.parseInt(byte, 16));
    if (character === undefined) {
      if (sequence === "\\") isValid = false;
      return Object.keys(NAMED).find((named) => NAMED[named] === sequence) ?? "";
    }
    const code = Number.parseInt(character, 16);
    if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) isValid = false;
    return isValid ? encodeUtf8(String.fromCodePoint(code)) : "";
  });
  return isValid ? bytes : undefined;
}
