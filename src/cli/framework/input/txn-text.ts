/**
 * Converts etcdctl's text format for transactions to a transaction document, whose schema then validates the
 * numbers, ids and ranges. Also splits the lines of `txn` and `batch` into words.
 */

import { isUtf8 } from "node:buffer";
import { UsageError } from "../../../lib/errors.ts";
import { keyEscape } from "../output/escape.ts";
import { parseBooleanFlag } from "./boolean-flags.ts";

/** Returns the revision for the value of an `--at` flag. */
export type RevisionAt = (time: string) => number;

interface Line {
  readonly line: string;
  readonly number: number;
}

/**
 * Parses a transaction in etcdctl's text format: the comparisons, the success operations and the failure
 * operations, in three blocks separated by empty lines. Missing blocks are empty. A line with only a comment
 * separates no blocks.
 * @throws UsageError with the number of the invalid line.
 */
export function parseTxnText(text: string, revisionAt?: RevisionAt): object {
  const paragraphs: Line[][] = [[]];
  text.split(/\r?\n/).forEach((line, index) => {
    if (/^[ \t]*$/.test(line)) paragraphs.push([]);
    else paragraphs.at(-1)!.push({ line, number: index + 1 });
  });
  const blocks = paragraphs.map((lines) => lines.filter(({ line }) => !/^[ \t]*#/.test(line)));
  // Ignore empty lines after the last block.
  while (blocks.length > 3 && blocks.at(-1)!.length === 0) blocks.pop();
  if (blocks.length > 3) {
    const extra = blocks.slice(3).find((block) => block.length > 0)!;
    throw new UsageError(
      `line ${extra[0]!.number}: a transaction has at most three blocks of lines, but an empty line starts another block here`,
      "separate the comparisons, the success operations and the failure operations with one empty line each",
    );
  }
  assertFailureBlockIsMeant(blocks, paragraphs[1]?.[0]);
  const [compare = [], success = [], failure = []] = blocks.map((block, index) =>
    block.map(({ line, number }) =>
      withLineNumber(number, () => (index === 0 ? parseCompare(line) : parseOperation(line, revisionAt))),
    ),
  );
  return { if: compare, then: success, else: failure };
}

/** One empty line too many turns the success operations into failure operations, which run in the opposite case. */
function assertFailureBlockIsMeant(
  [compare, success, failure]: Line[][],
  successStart: Line | undefined,
): void {
  if (failure?.[0] === undefined || success?.length !== 0) return;
  if (successStart !== undefined)
    throw new UsageError(
      `line ${successStart.number}: the block of success operations has only comments`,
      "remove the empty line after the comments, or remove the comments to run the next block on failure",
    );
  if (compare?.length === 0)
    throw new UsageError(
      `line ${failure[0].number}: these are failure operations, which can never run without a comparison`,
      "leave only one empty line before them",
    );
}

/**
 * Calls `parse`. If it throws a UsageError, rethrows the error with the input's line number in front of the
 * message.
 */
export function withLineNumber<T>(line: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw new UsageError(`line ${line}: ${error.message}`, error.hint);
  }
}

const quotingHint = "quote keys and values that contain spaces or start with #";

const targets = new Map([
  ["ver", "version"],
  ["version", "version"],
  ["c", "create"],
  ["create", "create"],
  ["m", "mod"],
  ["mod", "mod"],
  ["val", "value"],
  ["value", "value"],
  ["lease", "lease"],
]);
/** Matches a comparison. A closing parenthesis ends the key only outside quotes. */
const compareLine =
  /^[ \t]*(\w+)[ \t]*\(((?:"(?:[^"\\]|\\.)*"|'[^']*'|[^"')])*)\)[ \t]*(!=|=|<|>)(?!=)(.*)$/s;

/**
 * Parses one comparison, such as `mod("key") > "0"`.
 * @throws UsageError if the line is not a valid comparison.
 */
export function parseCompare(line: string): object {
  const match = compareLine.exec(line);
  const target = targets.get(match?.[1]?.toLowerCase() ?? "");
  if (!match || target === undefined) {
    throw new UsageError(
      `not a comparison: ${line}`,
      'write a comparison such as mod("key") > "0"; instead of "mod" you can use "version", "create", "value" or "lease"',
    );
  }
  if ([match[2]!, match[4]!].some((text) => /^[ \t]*`/.test(text)))
    throw new UsageError(
      `backquotes are not supported: ${line}`,
      "put keys and values in single or double quotes",
    );
  const [key, ...moreKeys] = splitMarked(match[2]!, "key");
  const [operand, ...moreOperands] = splitMarked(match[4]!, "operand");
  if (key === undefined || operand === undefined || moreKeys.length > 0 || moreOperands.length > 0) {
    throw new UsageError(`not a comparison: ${line}`, quotingHint);
  }
  return { key: asKey(key), op: match[3], [target]: asText(operand) };
}

/**
 * The flags of each transaction operation. A "switch" is boolean; a "value" flag takes the next word or the
 * text after "=".
 */
const operationFlags = {
  get: {
    prefix: "switch",
    "from-key": "switch",
    range: "switch",
    rev: "value",
    at: "value",
    limit: "value",
    "keys-only": "switch",
    keys: "switch",
    "count-only": "switch",
    count: "switch",
  },
  put: {
    lease: "value",
    "prev-kv": "switch",
    prev: "switch",
    "ignore-value": "switch",
    "ignore-lease": "switch",
  },
  del: {
    prefix: "switch",
    "from-key": "switch",
    "prev-kv": "switch",
    prev: "switch",
    range: "switch",
    "range-end": "value",
  },
} as const;
type OperationName = keyof typeof operationFlags;

/**
 * Parses one operation, such as `put key "a value" --lease 1f`, `get key --prefix` or `del a c --range`.
 * Rejects `del a c`, which is a range for etcdctl but two keys for `metastore del`.
 * @throws UsageError if the line is not a valid operation.
 */
export function parseOperation(line: string, revisionAt?: RevisionAt): object {
  const [name, ...words] = splitMarked(line, "command");
  if (name === undefined || !Object.hasOwn(operationFlags, name)) {
    const hint = compareLine.test(line)
      ? "comparisons belong in the first block, so remove the empty lines before them"
      : 'start the line with "get", "put" or "del"';
    throw new UsageError(`not an operation: ${line}`, hint);
  }
  const { positional, flags } = splitFlags(name as OperationName, words);
  const has = (...names: string[]): boolean => names.some((flag) => flags.has(flag));
  const [key, second, ...rest] = positional;
  if (key === undefined || rest.length > 0) {
    throw new UsageError(`wrong number of arguments: ${line}`, quotingHint);
  }
  if (name === "put") {
    if (second === undefined && !has("ignore-value"))
      throw new UsageError(`missing value: ${line}`, `put KEY VALUE; ${quotingHint}`);
    const put = {
      key: asKey(key),
      value: asText(second ?? ""),
      lease: flags.get("lease"),
      previous: has("prev", "prev-kv"),
      ignoreValue: has("ignore-value"),
      ignoreLease: has("ignore-lease"),
    };
    return { put };
  }
  if (name === "del" && second && !has("range")) {
    throw new UsageError(
      `this would delete the range between the two keys: ${line}`,
      "to delete two keys, write one del for each; to delete the range, add --range",
    );
  }
  if (has("range") ? second === undefined || has("range-end") : second !== undefined && has("range-end"))
    throw new UsageError(`the range needs exactly one end: ${line}`, `${name} FIRST END --range`);
  const end = second ?? flags.get("range-end");
  const range = {
    key: asKey(key),
    rangeEnd: end && asKey(end),
    prefix: has("prefix"),
    fromKey: has("from-key"),
  };
  if (name === "del") return { delete: { ...range, previous: has("prev", "prev-kv") } };
  const at = flags.get("at");
  if (at !== undefined && has("rev"))
    throw new UsageError(`--at and --rev cannot be used together: ${line}`, "remove one of them");
  const get = {
    ...range,
    revision: at === undefined ? flags.get("rev") : revisionAt?.(at),
    limit: flags.get("limit"),
    keysOnly: has("keys", "keys-only"),
    countOnly: has("count", "count-only"),
  };
  return { get };
}

function splitFlags(
  name: OperationName,
  words: readonly string[],
): { positional: string[]; flags: Map<string, string> } {
  const known: Readonly<Record<string, "switch" | "value">> = operationFlags[name];
  const positional: string[] = [];
  const flags = new Map<string, string>();
  let areFlagsOver = false;
  for (let index = 0; index < words.length; index++) {
    const word = words[index]!;
    const isNumberToPut = name === "put" && positional.length === 1 && /^-\.?\d/.test(word);
    if (areFlagsOver || !word.startsWith("-") || word === "-" || isNumberToPut) {
      positional.push(word);
      continue;
    }
    if (word === "--") {
      areFlagsOver = true;
      continue;
    }
    if (!word.startsWith("--")) {
      throw new UsageError(
        `${name} has no flag ${word}`,
        `use one of ${flagList(known)}; if a key or value starts with a dash, put "--" before it`,
      );
    }
    const [flag, inline] = splitOnce(word.slice(2), "=");
    const kind = Object.hasOwn(known, flag) ? known[flag] : undefined;
    if (kind === undefined)
      throw new UsageError(`${name} has no flag --${flag}`, `use one of ${flagList(known)}`);
    if (kind === "switch") {
      if (inline === undefined || parseBooleanFlag(`--${flag}`, inline)) flags.set(flag, "true");
      else flags.delete(flag);
      continue;
    }
    const value = inline ?? words[++index];
    if (value === undefined) throw new UsageError(`--${flag} requires a value`, `use --${flag}=VALUE`);
    flags.set(flag, value);
  }
  return { positional, flags };
}

function splitOnce(text: string, separator: string): [string, string | undefined] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)];
}

function flagList(known: Readonly<Record<string, unknown>>): string {
  return Object.keys(known)
    .map((flag) => `--${flag}`)
    .join(", ");
}

const simpleEscapes = new Map([
  ["n", "\n"],
  ["t", "\t"],
  ["r", "\r"],
  ["0", "\0"],
  ["\\", "\\"],
  ['"', '"'],
]);

/**
 * Characters that separate words. Other white space, such as a no-break space, is part of a key. Newline is
 * included because YAML block scalars end with one.
 */
const separators = " \t\n";

/**
 * Matches a word that does not start with a quote. etcdctl treats quotes inside such a word as ordinary
 * characters, as in `put k {"a":1}`.
 */
const unquotedWord = /[^ \t\n"'][^ \t\n]*/y;

/**
 * Splits a line into words at unquoted spaces, tabs and newlines. Double quotes support the escapes \n, \t, \r, \0,
 * \\, \", \x1b, \033 and \u00e9. Text in single quotes is literal, and `'it'\''s'` has an apostrophe, as in a shell.
 * A word keeps its quotes unless it starts with one or is a flag. An unquoted word that starts with # begins a comment.
 * @throws UsageError for an unterminated quote, an unknown escape or a word that ends with a backslash, and for a backslash in double quotes that a
 *   key argument would decode a second time.
 */
export function splitWords(line: string): string[] {
  const words = splitMarked(line, "command");
  if (words.some((word) => keyEscape.test(word.replaceAll("\\", "").replaceAll(mark(0x5c), "\\"))))
    throw new UsageError(`ambiguous backslash in double quotes: ${line}`, "put the word in single quotes");
  return words.map(asText);
}

/**
 * Represents a backslash or a byte outside UTF-8 that an escape in double quotes stands for. Keys and values treat
 * these differently. The mark is a lone surrogate, which valid input does not contain.
 */
const mark = (byte: number): string => String.fromCharCode(0xdc00 + byte);
const marks = /[\udc00-\udcff]/gu;
const markEscape = (marked: string): string => `\\x${(marked.charCodeAt(0) - 0xdc00).toString(16)}`;

/** Converts a word to the notation of a key argument. */
function asKey(word: string): string {
  // Only a backslash that would start an escape needs one.
  return word.replace(marks, (marked, at: number) =>
    marked === mark(0x5c) && !keyEscape.test(`\\${word.slice(at + 1, at + 4)}`) ? "\\" : markEscape(marked),
  );
}

function asText(word: string): string {
  return word.replace(marks, (marked) => {
    if (marked === mark(0x5c)) return "\\";
    throw new UsageError(
      `${markEscape(marked)} in double quotes is not part of a UTF-8 character`,
      "put a binary key in single quotes, and a binary value in valueB64 or in a file",
    );
  });
}

/**
 * Splits a line like {@link splitWords}, but leaves {@link mark}s in the words.
 * @param part - What the text is. Only a command has flags, and the key in a comparison has no comment.
 */
function splitMarked(line: string, part: "command" | "key" | "operand"): string[] {
  if (!line.isWellFormed())
    throw new UsageError(
      `the line is not valid Unicode: ${line}`,
      "write the bytes of a binary key as \\xNN",
    );
  const words: string[] = [];
  let word: string | undefined;
  let quote: string | undefined;
  let areFlagsOver = part !== "command";
  for (let index = 0; index < line.length; index++) {
    const character = line[index]!;
    if (word === undefined && character === "#" && part !== "key") {
      // An item of a YAML transaction can span lines.
      index = `${line}\n`.indexOf("\n", index);
      continue;
    }
    const isFlag = character === "-" && !areFlagsOver;
    const whole = word === undefined && !isFlag ? unquotedWordAt(line, index) : undefined;
    // A shell would join such a word with the next word or line.
    if (
      quote === undefined &&
      part !== "key" &&
      endsWordWithBackslash(line, index + (whole?.length ?? 1) - 1)
    ) {
      throw new UsageError(
        `a word ends with a backslash: ${line}`,
        "write the command on one line, and put a word with a space or a final backslash in single quotes",
      );
    }
    if (whole !== undefined) {
      word = whole;
      index += whole.length - 1;
    } else if (quote !== undefined) {
      if (character === quote) quote = undefined;
      else if (character === "\\" && quote === '"') {
        const found = escapeAt(line, index + 1);
        word += found.text === "\\" ? mark(0x5c) : found.text;
        index += found.length;
      } else word += character;
    } else if (index > 0 && /^'\\\\?'/.test(line.slice(index - 1, index + 3))) {
      // This is how a shell word, such as one in a suggested command, has an apostrophe or a backslash between quotes.
      word += line[++index]!;
    } else if (character === '"' || character === "'") {
      quote = character;
      word ??= "";
    } else if (separators.includes(character)) {
      if (word !== undefined) words.push(word);
      areFlagsOver ||= word === "--";
      word = undefined;
    } else word = (word ?? "") + character;
  }
  if (quote !== undefined) throw new UsageError(`unterminated quote: ${line}`, `add the closing ${quote}`);
  if (word !== undefined) words.push(word);
  return words;
}

function endsWordWithBackslash(line: string, index: number): boolean {
  return line[index] === "\\" && separators.includes(line[index + 1] ?? " ");
}

/**
 * Returns the word that starts at position `index` of an input line, unless it starts with a quote. Throws if the word
 * has an unbalanced quote. For example, in `del a" b"` the word `a"` is rejected, because the user probably meant to
 * quote the space.
 */
function unquotedWordAt(line: string, index: number): string | undefined {
  unquotedWord.lastIndex = index;
  const word = unquotedWord.exec(line)?.[0];
  const open = ['"', "'"].find((quote) => word !== undefined && word.split(quote).length % 2 === 0);
  if (open === undefined) return word;
  throw new UsageError(`unterminated quote: ${line}`, "put a word that has spaces in quotes as a whole");
}

/**
 * Matches a numeric escape for one character, such as \x1b, \033 or \u00e9. The \x and octal forms match only
 * ASCII. etcdctl's eight-digit \U and the surrogates \ud800 to \udfff do not match.
 */
const numberedEscape = /^(?:x[0-7][\da-fA-F]|[01][0-7]{2}|u(?![dD][89a-fA-F])[\da-fA-F]{4})/;
/**
 * Matches a run of \xNN escapes for bytes of 0x80 and above. Except in a key, the bytes must be valid UTF-8,
 * such as \xc2\x85.
 */
const highBytes = /^x[89a-fA-F][\da-fA-F](?:\\x[89a-fA-F][\da-fA-F])*/;

/**
 * Decodes the escape that follows a backslash. Returns its text and the number of input characters consumed.
 */
function escapeAt(line: string, index: number): { readonly text: string; readonly length: number } {
  const next = line[index];
  if (next === undefined)
    throw new UsageError(`the line ends in a backslash: ${line}`, "use \\\\ for a literal backslash");
  const code = numberedEscape.exec(line.slice(index, index + 5))?.[0];
  if (code !== undefined) {
    const number = /^\d/.test(code) ? Number.parseInt(code, 8) : Number.parseInt(code.slice(1), 16);
    return { text: String.fromCharCode(number), length: code.length };
  }
  const run = highBytes.exec(line.slice(index))?.[0] ?? "";
  const bytes = Buffer.from(run.replace(/\\?x/g, ""), "hex");
  if (run !== "")
    return {
      text: isUtf8(bytes) ? bytes.toString("utf8") : [...bytes].map(mark).join(""),
      length: run.length,
    };
  const written = /^\d{1,3}/.exec(line.slice(index))?.[0] ?? next;
  const simple = simpleEscapes.get(written);
  if (simple !== undefined) return { text: simple, length: 1 };
  throw new UsageError(
    `unknown escape \\${written} in double quotes: ${line}`,
    'supported escapes are \\n, \\t, \\r, \\0 (use \\x00 before a digit), \\\\, \\", \\000 to \\177, \\xNN bytes that form UTF-8, and \\uNNNN; for a literal backslash use \\\\ or single quotes',
  );
}
