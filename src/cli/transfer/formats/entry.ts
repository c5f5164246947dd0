/** What all formats of `export` and `import` share: the entry, the interface of a format, and errors. */

import type { KeyValue } from "../../../client/index.ts";
import { type ByteString, toBytes, toUtf8IfValid } from "../../../lib/bytes.ts";
import { DocumentError } from "../../../lib/documents/document-error.ts";
import { limits } from "../../../lib/limits.ts";
import { CommandError, exitCode } from "../../framework/errors/exit-codes.ts";
import { quotedKey } from "../../framework/output/escape.ts";
import type { KeyMessage } from "../../framework/output/key-json.ts";
import type { ListLayout } from "../../framework/output/list-text.ts";
import { inputError, type Origin } from "../../plans/index.ts";
import { type PlacedFilter, placedUnder } from "./placed-filter.ts";
import { type ExportPoint, fromSourceToken, isTokenLike, type Source, toSourceToken } from "./source.ts";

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
  readonly filter?: PlacedFilter | undefined;
}

/** A key in the export to a directory. */
export type ExportedKey = Pick<KeyValue, "key" | "value">;

/** Receives the keys and values that a parser reads from the input of `import`. */
export interface EntrySink {
  /**
   * The `--prefix` of `import`. The env, properties and directory formats put it in front of each variable or file name
   * to form the key.
   */
  readonly prefix: Buffer;
  add(entry: Entry): void;
  /** Returns false if `add` ignores the value of a key, so that it need not be read. */
  isSelected?(key: Buffer): boolean;
  /** Receives the filter of an export that its entries do not carry. */
  addFilter?(filter: PlacedFilter): void;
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

/** How an export is written. `item` throws a CommandError if the format cannot represent the key or its value. */
export type ExportLayout = ListLayout<KeyMessage>;

/** What an export records besides its keys. */
export interface ExportContext {
  readonly prefix: ByteString;
  readonly point: ExportPoint;
  /** Returns true if a selected key was left out. That is known once all keys have been read. */
  isIncomplete(): boolean;
}

/** A text format. */
export interface Format extends FormatTraits {
  layout(context: ExportContext): ExportLayout;
  /** Returns the layout of `export --plain`, which has only keys and values. */
  plainLayout(prefix: ByteString): ExportLayout;
  /**
   * Parses the input of `import`, and adds each key and its value to `sink`.
   * @throws UsageError if the input is invalid.
   */
  read(chunks: AsyncIterable<string>, sink: EntrySink): Promise<void>;
}

/**
 * The comments that `export` writes at the start and the end of a YAML, env or properties file. They let `import` detect
 * a truncated file, which could otherwise still be valid.
 */
const OPENING_COMMENT = '# MetaStore export. It is incomplete without the line "End of export".';
const CLOSING_COMMENT = "# End of export";

/** The start of the comment that holds the source token of a YAML, env or properties export. */
const SOURCE_COMMENT = "# MetaStore source: ";

/** Returns the layout of a YAML, env or properties export, in which comments surround the lines that `item` returns. */
export function commentedLayout(context: ExportContext, item: ExportLayout["item"]): ExportLayout {
  return {
    opening: `${OPENING_COMMENT}\n${SOURCE_COMMENT}${toSourceToken(context.point)}\n`,
    separator: "",
    item,
    closing: () => (context.isIncomplete() ? "" : `${CLOSING_COMMENT}\n`),
  };
}

/**
 * Lets `import` detect a truncated export: sets `sink.isPartial` at the comment that opens an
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

/** Follows the comments of a format with one key per line, in which a filter such as `sort` can move them. */
export class SourceComments {
  readonly #sink: EntrySink;
  #source: Source | undefined;
  #hasEntryWithoutSource = false;

  constructor(sink: EntrySink) {
    this.#sink = sink;
  }

  /** Reads a comment like {@link readComment}. */
  read(text: string, line: number): void {
    this.#source = readComment(text, line, this.#sink) ?? this.#source;
    // An import would overwrite the later changes to the keys before the token.
    if (this.#source !== undefined && this.#hasEntryWithoutSource)
      throw inputError(
        line,
        "the source token follows other keys",
        "move the comments to the start of the input",
      );
  }

  /** Returns the entry for the key `name` under the sink's prefix, with the source that applies at this point. */
  entryOf(name: string, value: string, line: number): Entry {
    this.#hasEntryWithoutSource ||= this.#source === undefined;
    const key = Buffer.concat([this.#sink.prefix, textBytes(name, "the key", line)]);
    const entry = { key, value: textBytes(value, "the value", line), origin: line, ...this.#source };
    return entry.filter ? { ...entry, filter: placedUnder(entry.filter, this.#sink.prefix) } : entry;
  }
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

export function unrepresentable(
  key: Buffer | ByteString,
  reason: string,
  hint = "use --format jsonl, which can represent every key and value",
): CommandError {
  const name = quotedKey(typeof key === "string" ? toBytes(key) : key);
  return new CommandError("FORMAT", exitCode.runtime, `cannot export key ${name}: ${reason}`, hint);
}

/** Returns a key, or the part of it after a prefix, as text. Throws if it is not valid UTF-8. */
export function nameOf(key: ByteString, prefixLength = 0): string {
  const name = toUtf8IfValid(key.slice(prefixLength) as ByteString);
  if (name === undefined) throw unrepresentable(key, "the key is not valid UTF-8");
  return name;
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

/** Throws if `size`, in bytes or in characters, is more than the input for one key may have. */
export function assertEntrySize(size: number, origin: Origin): void {
  if (size <= limits.importEntryBytesMax) return;
  throw inputError(
    origin,
    `the input for a single key exceeds the limit of ${limits.importEntryBytesMax} bytes`,
    "split the value into several keys, or check the input for a missing quote or bracket",
  );
}

/** Calls `parse`, and words the errors of the JSON and YAML readers like the other errors of `import`. */
export function parsingAs<T>(format: "JSON" | "YAML", syntaxHint: string | undefined, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof DocumentError)) throw error;
    const { line, problem, hint, isSyntaxError } = error;
    throw isSyntaxError
      ? inputError(line, `invalid ${format}: ${problem}`, syntaxHint)
      : inputError(line, problem, hint);
  }
}

/** Calls `onLine` with each line, without its LF or CRLF, and its number. */
export async function forEachLine(
  chunks: AsyncIterable<string>,
  onLine: (text: string, line: number, endsWithCr: boolean) => void,
): Promise<void> {
  let pending = "";
  let line = 1;
  const emit = (text: string): void => {
    const endsWithCr = text.endsWith("\r");
    onLine(endsWithCr ? text.slice(0, -1) : text, line++, endsWithCr);
  };
  for await (const chunk of chunks) {
    const lines = chunk.split("\n");
    lines[0] = pending + lines[0];
    pending = lines.pop()!;
    for (const text of lines) emit(text);
    assertEntrySize(pending.length, line);
  }
  if (pending !== "") emit(pending);
}
