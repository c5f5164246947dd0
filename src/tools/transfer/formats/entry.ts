/** What all formats of `export` and `import` share: the entry, the interface of a format, and errors. */

import { isUtf8 } from "node:buffer";
import type { KeyValue } from "../../../client/index.ts";
import { CommandError, exitCode } from "../../cli/errors/exit-codes.ts";
import { quotedKey } from "../../cli/output/escape.ts";
import { inputError, type Origin } from "../../plan-runner/index.ts";
import { type ExportPoint, fromSourceToken, isTokenLike, type Source, toSourceToken } from "./source.ts";

/**
 * Maximum size of one key and its value in the input of `import`, in bytes. It bounds the memory that
 * malformed input can take.
 */
const ENTRY_BYTES_MAX = 32 * 1024 * 1024;

/** A key and its value in the input of an import. */
export interface Entry extends Source {
  readonly key: Buffer;
  readonly value: Buffer;
  /**
   * The key's lease id in hexadecimal, or "0" for no lease. Undefined if the imported data has no lease
   * field.
   */
  readonly lease?: string | undefined;
  /** Where `import` read this key, for error messages: a line number, or the path of a file. */
  readonly origin: Origin;
}

/** A key in an export. */
export type ExportedKey = Pick<
  KeyValue,
  "key" | "value" | "createRevision" | "revision" | "version" | "lease"
>;

/** Receives the keys and values that a parser reads from the input of `import`. */
export interface EntrySink {
  /**
   * The `--prefix` of `import`. The env and directory formats put it in front of each variable or file name
   * to form the key.
   */
  readonly prefix: Buffer;
  add(entry: Entry): void;
  /** Sentences that tell the user which parts of the input cannot be imported. */
  readonly warnings: string[];
  /**
   * True if the data that `import` has read so far is marked as incomplete: its JSON says `"more": true`, or
   * it has the opening comment of an export without the closing "End of export" comment.
   */
  isPartial: boolean;
  /**
   * True if the input has something that could hold keys: a mapping, an array, or the directory of an export. An
   * input with neither that nor a key is what a failed command leaves behind.
   */
  hasContainer?: boolean | undefined;
  /** The source of every entry that has none of its own, including those that were added before it was read. */
  source?: Source | undefined;
}

/** What an export in some format records besides keys and values. */
export interface FormatTraits {
  /** If false, `export` leaves out the keys that have a lease, because an import would make them permanent. */
  readonly recordsLeases: boolean;
}

/** A text format. An export is `opening`, the entries joined by `separator`, and `closing`. */
export interface Format extends FormatTraits {
  opening(point: ExportPoint): string;
  readonly separator: string;
  readonly closing: string;
  /**
   * Returns the text that `export` writes for one key and its value.
   * @throws CommandError if the format cannot represent the key or its value.
   */
  write(kv: ExportedKey, context: { prefix: Buffer; point: ExportPoint; isLast: boolean }): string;
  /**
   * Parses the input of `import`, and adds each key and its value to `sink`.
   * @throws UsageError if the input is invalid.
   */
  read(chunks: AsyncIterable<Buffer>, sink: EntrySink): Promise<void>;
}

/**
 * The comments that `export` writes at the start and the end of a YAML or env file. They let `import` detect
 * a truncated file, which could otherwise still be valid.
 */
const OPENING_COMMENT = '# MetaStore export. It is incomplete without the line "End of export".';
export const CLOSING_COMMENT = "# End of export";

/** The start of the comment that holds the source token of a YAML or env export. */
const SOURCE_COMMENT = "# MetaStore source: ";

/** Returns the comment lines at the start of a YAML or env export. */
export function openingComments(point: ExportPoint): string {
  return `${OPENING_COMMENT}\n${SOURCE_COMMENT}${toSourceToken(point)}\n`;
}

/**
 * Lets `import` detect a truncated YAML or env file: sets `sink.isPartial` at the comment that opens an
 * export, and clears it at the comment that closes one.
 * @returns The source of the keys that follow, if the line is the comment with the source token.
 */
export function readComment(lineText: string, line: number, sink: EntrySink): Source | undefined {
  const text = lineText.trimEnd();
  if (text === OPENING_COMMENT) sink.isPartial = true;
  else if (text === CLOSING_COMMENT) sink.isPartial = false;
  if (!text.startsWith("#")) return undefined;
  // The user's filter may have changed the label or the token, so either one identifies the comment.
  const token = text.startsWith(SOURCE_COMMENT)
    ? text.slice(SOURCE_COMMENT.length)
    : text.split(/\W+/).find(isTokenLike);
  return token === undefined ? undefined : readSource(token, line);
}

/**
 * Decodes a source token.
 * @throws UsageError if the token was edited. Ignoring it would let the import overwrite later changes.
 */
export function readSource(token: unknown, origin: Origin, key?: Buffer): Source {
  const source = fromSourceToken(token, key);
  if (source !== undefined) return source;
  throw inputError(
    origin,
    "the source token, which identifies the exported cluster and revision, is invalid",
    "export the keys again, and make sure that your edit changes only keys and values",
  );
}

export function unrepresentable(key: Buffer, reason: string): CommandError {
  const hint = "use --format jsonl, which can represent every key and value";
  return new CommandError("FORMAT", exitCode.runtime, `cannot export key ${quotedKey(key)}: ${reason}`, hint);
}

/**
 * Returns a key as text, for use as a field name in a JSON or YAML export. Throws if it is not valid UTF-8.
 */
export function keyText(key: Buffer): string {
  if (!isUtf8(key)) throw unrepresentable(key, "the key is not valid UTF-8");
  return key.toString();
}

/** Decodes input. Invalid UTF-8 is rejected, because replacing it would silently change the data. */
export function decodeText(bytes: Buffer, line: number): string {
  if (!isUtf8(bytes)) throw inputError(line, "the input is not valid UTF-8");
  return bytes.toString();
}

/**
 * Returns the UTF-8 bytes of a string that `import` has parsed. `name`, such as "the key", identifies it in
 * the error if it is not a valid string.
 */
export function textBytes(text: unknown, name: string, line: number): Buffer {
  if (typeof text !== "string")
    throw inputError(line, `${name} is ${text === undefined ? "missing" : "not a string"}`);
  if (!text.isWellFormed()) throw inputError(line, `${name} is not valid Unicode (unpaired surrogate)`);
  return Buffer.from(text);
}

/** Decodes base64. Node's decoder skips invalid characters, so the result is checked by encoding it again. */
export function base64Bytes(text: unknown, name: string, line: number): Buffer {
  const bytes = Buffer.from(typeof text === "string" ? text : "", "base64");
  if (bytes.toString("base64") !== text) throw inputError(line, `${name} is not valid base64`);
  return bytes;
}

export function assertEntrySize(sizeBytes: number, origin: Origin): void {
  if (sizeBytes > ENTRY_BYTES_MAX)
    throw inputError(origin, `the input for a single key exceeds the limit of ${ENTRY_BYTES_MAX} bytes`);
}

/** Calls `onLine` with each line, without its \n, and its number. */
export async function forEachLine(
  chunks: AsyncIterable<Buffer>,
  onLine: (text: string, line: number) => void,
): Promise<void> {
  let pending: Buffer[] = [];
  let pendingBytes = 0;
  let line = 1;
  for await (const chunk of chunks) {
    let start = 0;
    for (let end = chunk.indexOf(0x0a); end >= 0; end = chunk.indexOf(0x0a, start)) {
      const last = chunk.subarray(start, end);
      onLine(decodeText(pendingBytes === 0 ? last : Buffer.concat([...pending, last]), line), line++);
      pending = [];
      pendingBytes = 0;
      start = end + 1;
    }
    pending.push(chunk.subarray(start));
    pendingBytes += chunk.length - start;
    assertEntrySize(pendingBytes, line);
  }
  if (pendingBytes > 0) onLine(decodeText(Buffer.concat(pending), line), line);
}
