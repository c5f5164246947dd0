/**
 * Converts between a value and the text in the editor without changing any byte. A `<textarea>` turns every
 * line ending into a line feed and cannot hold invalid UTF-8, so plain text is offered only where it is exact.
 */

import { indentJson } from "../../../lib/text/indent-json.ts";
import { type Bytes, decodeUtf8, encodeUtf8, hexOf } from "./bytes.ts";
import { escapeValue, parseEscaped, valueSegments } from "./escapes.ts";
import { detectFormat, isBinary, isJson } from "./lines.ts";

/**
 * How the editor represents a value as text. With "json", the value is indented for editing and stored without
 * white space.
 */
export type Notation = "text" | "json" | "escaped" | "hex";

/** The contents of the editor. */
export interface Draft {
  readonly notation: Notation;
  readonly text: string;
  /** In the notation "text", whether the value starts with a byte order mark, which `text` leaves out. */
  readonly hasBom?: boolean;
  /** In the notation "text", whether each line feed in `text` stands for CRLF. */
  readonly hasCrlf?: boolean;
}

const BOM = "\ufeff";

/** Converts a value to text for the editor. Returns undefined if `notation` cannot represent the value exactly. */
export function toDraft(value: Bytes, notation: Notation): Draft | undefined {
  if (notation === "escaped") return { notation, text: escapeValue(value) };
  if (notation === "hex") {
    const digits = (byte: Bytes, at: number): string => hexOf(byte) + (at % 16 === 15 ? "\n" : " ");
    return { notation, text: value.replace(/./gs, digits).trimEnd() };
  }
  const decoded = decodeUtf8(value);
  if (decoded === undefined) return undefined;
  if (notation === "json") {
    if (detectFormat(value) !== "json") return undefined;
    const indented = { notation, text: indentJson(decoded) };
    return fromDraft(indented) === value ? indented : undefined;
  }
  const hasBom = decoded.startsWith(BOM);
  const text = decoded.slice(hasBom ? 1 : 0).replaceAll("\r\n", "\n");
  const draft = { notation, text, hasBom, hasCrlf: decoded.includes("\r\n") };
  return !/[\r\0]/.test(text) && fromDraft(draft) === value ? draft : undefined;
}

/**
 * Converts a value to text for the editor: JSON or plain text if that shows every byte, and otherwise escaped
 * text or hex.
 */
export function initialDraft(value: Bytes): Draft {
  const plain = toDraft(value, "json") ?? toDraft(value, "text");
  if (plain !== undefined && !valueSegments(plain.text).some(({ isEscape }) => isEscape)) return plain;
  return toDraft(value, isBinary(value) ? "hex" : "escaped")!;
}

/** Removes the white space between the tokens of valid JSON, and changes nothing else. */
function withoutWhiteSpace(json: string): string {
  let isInString = false;
  return json.replace(/\\.|"|[ \t\r\n]+/g, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString || token === '"' ? token : "";
  });
}

/**
 * Converts the editor's text to the bytes to store. Returns undefined if the text is invalid, such as malformed
 * JSON or hex.
 */
export function fromDraft({ notation, text, hasBom, hasCrlf }: Draft): Bytes | undefined {
  if (notation === "escaped") return parseEscaped(text);
  if (/\p{Cs}/u.test(text)) return undefined;
  if (notation === "json") return isJson(encodeUtf8(text)) ? encodeUtf8(withoutWhiteSpace(text)) : undefined;
  if (notation === "text") {
    return encodeUtf8((hasBom ? BOM : "") + (hasCrlf ? text.replaceAll("\n", "\r\n") : text));
  }
  const groups = text.split(/\s+/);
  if (groups.some((group) => group.length % 2 === 1 || /[^\da-f]/i.test(group))) return undefined;
  return groups.join("").replace(/../g, (digits) => String.fromCharCode(Number.parseInt(digits, 16)));
}
