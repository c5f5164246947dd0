/**
 * Decodes every text that users bring, so that a file gives the same result however it was saved. A text is UTF-8, or
 * UTF-16 with a byte order mark, which ">" writes in Windows PowerShell. The mark is dropped, and CRLF becomes LF.
 */

import { UsageError } from "../errors.ts";

const MARK_BYTES = 2;

/**
 * Decodes a whole text. `name` identifies the input in the error, for example by its path.
 * @throws UsageError with `hint` if the bytes are not text.
 */
export function decodeText(bytes: Uint8Array, name: string, hint?: string): string {
  return decoderFor(bytes, name, hint)(bytes, true);
}

/**
 * Decodes a stream like {@link decodeText}. A piece can end anywhere in a line, but never within a character.
 * `keepsCrlf` is for a format in which a CR before an LF can be part of a value.
 * @throws UsageError with `hint` when it reaches bytes that are not text.
 */
export async function* decodeTextStream(
  stream: AsyncIterable<Uint8Array>,
  name: string,
  hint?: string,
  { keepsCrlf = false } = {},
): AsyncGenerator<string> {
  let decode: Decode | undefined;
  let start = new Uint8Array();
  for await (const chunk of stream) {
    const bytes = start.length === 0 ? chunk : Buffer.concat([start, chunk]);
    // A single ASCII byte cannot start a mark. It may be a whole line, whose writer is waiting for the result.
    if (bytes.length >= MARK_BYTES || bytes[0]! < 0x80) decode ??= decoderFor(bytes, name, hint, keepsCrlf);
    start = decode === undefined ? Uint8Array.from(bytes) : new Uint8Array();
    const text = decode?.(bytes, false);
    if (text) yield text;
  }
  const rest = (decode ?? decoderFor(start, name, hint))(start, true);
  if (rest !== "") yield rest;
}

/**
 * Converts a PEM file that is UTF-16 text to UTF-8. Any other file is unchanged: OpenSSL reads a byte order mark and CRLF
 * itself, and ignores the text between the blocks, whatever its encoding.
 */
export function toUtf8Pem(contents: Buffer, name: string): Buffer {
  return encodingOf(contents) === "utf-8" ? contents : Buffer.from(decodeText(contents, name));
}

/** Removes the line ending and the blank lines after a value or password. Spaces at the end of its last line are kept. */
export function withoutLastLineEnding(text: string): string {
  const end = text.trimEnd().length;
  const spaces = text.slice(end).search(/[\r\n]/);
  return spaces < 0 ? text : text.slice(0, end + spaces);
}

type Decode = (bytes: Uint8Array, isLast: boolean) => string;

function decoderFor(start: Uint8Array, name: string, hint = "save it as UTF-8", keepsCrlf = false): Decode {
  const encoding = encodingOf(start);
  const decoder = new TextDecoder(encoding, { fatal: true });
  const invalid = (): UsageError =>
    new UsageError(`${name} is not ${encoding === "utf-8" ? "UTF-8" : "valid UTF-16"} text`, hint);
  let carriageReturn = "";
  return (bytes, isLast) => {
    let text: string;
    try {
      text = carriageReturn + decoder.decode(bytes, { stream: !isLast });
    } catch (error) {
      throw error instanceof TypeError ? invalid() : error;
    }
    // UTF-16 without a mark and UTF-32 decode without an error, but have a NUL next to each ASCII character.
    if (text.includes("\0")) throw new UsageError(`${name} is not UTF-8 text: it contains a NUL byte`, hint);
    if (keepsCrlf) return text;
    // The LF of a CRLF may be in the next piece.
    carriageReturn = !isLast && text.endsWith("\r") ? "\r" : "";
    return text.slice(0, text.length - carriageReturn.length).replaceAll("\r\n", "\n");
  };
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}
