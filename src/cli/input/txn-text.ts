import { isUtf8 } from "node:buffer";
import { UsageError } from "../../lib/errors.ts";
import { parseBooleanFlag } from "../dispatch/boolean-flags.ts";
import type { CompareSpec, OperationSpec, TxnSpec } from "./txn-spec.ts";

/**
 * Reads etcdctl's text of a transaction: a block of comparisons, an empty line, the operations for success, an
 * empty line, the operations for failure. Missing blocks are empty (flags.md section 3.2).
 *
 * @throws UsageError naming the line
 */
export function parseTxnText(text: string): TxnSpec {
  const blocks: { line: string; number: number }[][] = [[]];
  text.split(/\r?\n/).forEach((line, index) => {
    if (/^[ \t]*$/.test(line)) blocks.push([]);
    else blocks.at(-1)!.push({ line, number: index + 1 });
  });
  // Empty lines after the last block end it and mean nothing more.
  while (blocks.length > 3 && blocks.at(-1)!.length === 0) blocks.pop();
  if (blocks.length > 3) {
    const extra = blocks.slice(3).find((block) => block.length > 0)!;
    throw new UsageError(
      `line ${extra[0]!.number}: a transaction has three blocks at most`,
      "separate comparisons, success and failure operations by one empty line each",
    );
  }
  const [compare = [], success = [], failure = []] = blocks.map((block, index) =>
    block.map(({ line, number }) =>
      located(number, () => (index === 0 ? parseCompare(line) : parseOperation(line))),
    ),
  );
  return {
    compare: compare as CompareSpec[],
    success: success as OperationSpec[],
    failure: failure as OperationSpec[],
  };
}

/** What `parse` makes of a line; the number of the line stands before what it complains of. */
export function located<T>(line: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw new UsageError(`line ${line}: ${error.message}`, error.hint);
  }
}

const targets = new Map<string, CompareSpec["target"]>([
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
/** A bracket ends the key outside of quotes alone. */
const compareLine =
  /^[ \t]*(\w+)[ \t]*\(((?:"(?:[^"\\]|\\.)*"|'[^']*'|[^"')])*)\)[ \t]*(!=|=|<|>)(?!=)(.*)$/s;

/**
 * Reads one comparison: `mod("key") > "0"`.
 *
 * @throws UsageError
 */
export function parseCompare(line: string): CompareSpec {
  const match = compareLine.exec(line);
  const target = targets.get(match?.[1]?.toLowerCase() ?? "");
  if (!match || target === undefined) {
    throw new UsageError(
      `not a comparison: ${line}`,
      'write it like mod("key") > "0", with version, create, mod, value or lease',
    );
  }
  if ([match[2]!, match[4]!].some((text) => /^[ \t]*`/.test(text)))
    throw new UsageError(
      `backquotes are not known: ${line}`,
      "put keys and values in single or double quotes",
    );
  const [key, ...moreKeys] = splitWords(match[2]!, keptInside);
  const [operand, ...moreOperands] = splitWords(match[4]!, keptInside);
  if (key === undefined || operand === undefined || moreKeys.length > 0 || moreOperands.length > 0) {
    throw new UsageError(`not a comparison: ${line}`, "put keys and values that hold spaces in quotes");
  }
  return { target, key, op: match[3] as CompareSpec["op"], operand };
}

/** The flags that operations of a transaction know; "value" ones take the next word or follow "=". */
const operationFlags = {
  get: {
    prefix: "switch",
    "from-key": "switch",
    rev: "value",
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
  del: { prefix: "switch", "from-key": "switch", "prev-kv": "switch", prev: "switch", range: "switch" },
} as const;
type OperationName = keyof typeof operationFlags;

/**
 * Reads one operation: `put key "a value" --lease 1f`, `get key --prefix`, `del a c`.
 *
 * @throws UsageError
 */
export function parseOperation(line: string): OperationSpec {
  const [name, ...words] = splitWords(line, keptInside);
  if (name === undefined || !Object.hasOwn(operationFlags, name)) {
    throw new UsageError(`not an operation: ${line}`, "begin it with get, put or del");
  }
  const { positional, flags } = splitFlags(name as OperationName, words);
  const has = (...names: string[]): boolean => names.some((flag) => flags.has(flag));
  const [key, second, ...rest] = positional;
  if (key === undefined || rest.length > 0) {
    throw new UsageError(
      `wrong number of arguments: ${line}`,
      "put keys and values that hold spaces in quotes",
    );
  }
  if (name === "put") {
    if (second === undefined && !has("ignore-value"))
      throw new UsageError(`no value: ${line}`, "put KEY VALUE");
    return {
      kind: "put",
      key,
      value: second ?? "",
      lease: flags.get("lease"),
      previous: has("prev", "prev-kv"),
      ignoreValue: has("ignore-value"),
      ignoreLease: has("ignore-lease"),
    };
  }
  const range = { key, rangeEnd: second, prefix: has("prefix"), fromKey: has("from-key") };
  if (name === "del") return { kind: "delete", ...range, previous: has("prev", "prev-kv") };
  return {
    kind: "get",
    ...range,
    revision: flags.get("rev"),
    limit: flags.get("limit"),
    keysOnly: has("keys", "keys-only"),
    countOnly: has("count", "count-only"),
  };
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
        `one of ${flagList(known)}; write -- before a key or value that begins with a dash`,
      );
    }
    const [flag, written] = splitOnce(word.slice(2), "=");
    const inline = written?.replace(/^(["'])(.*)\1$/, "$2");
    const kind = Object.hasOwn(known, flag) ? known[flag] : undefined;
    if (kind === undefined)
      throw new UsageError(`${name} has no flag --${flag}`, `one of ${flagList(known)}`);
    if (kind === "switch") {
      if (inline === undefined || parseBooleanFlag(`--${flag}`, inline)) flags.set(flag, "true");
      else flags.delete(flag);
      continue;
    }
    const value = inline ?? words[++index];
    if (value === undefined) throw new UsageError(`--${flag} has no value`, `write it as --${flag}=...`);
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

/** No other white space: a no-break space is part of a key. A line end is none of ours, but YAML leaves one behind its texts. */
const separators = " \t\n";

/** For etcdctl a word that begins without a quote has quotes as all other characters: `put k {"a":1}`. */
const keptInside = /[^ \t\n"'][^ \t\n]*/y;

/**
 * Splits at blanks outside quotes. Double quotes know \n, \t, \r, \0, \\, \", \x1b, \033 and \u00e9; single quotes keep all as it is.
 *
 * @param kept the words that keep the quotes in them; by default none, as in a shell
 * @throws UsageError for a quote that is not closed, and for what double quotes do not know
 */
export function splitWords(line: string, kept?: RegExp): string[] {
  const words: string[] = [];
  let word: string | undefined;
  let quote: string | undefined;
  for (let index = 0; index < line.length; index++) {
    const character = line[index]!;
    const whole = word === undefined && kept !== undefined ? wordAt(line, index, kept) : undefined;
    if (whole !== undefined) {
      word = whole;
      index += whole.length - 1;
    } else if (quote !== undefined) {
      if (character === quote) quote = undefined;
      else if (character === "\\" && quote === '"') {
        const found = escapeAt(line, index + 1);
        word += found.text;
        index += found.length;
      } else word += character;
    } else if (character === '"' || character === "'") {
      quote = character;
      word ??= "";
    } else if (separators.includes(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else word = (word ?? "") + character;
  }
  if (quote !== undefined) throw new UsageError(`a quote is not closed: ${line}`, `end it with ${quote}`);
  if (word !== undefined) words.push(word);
  return words;
}

/** The word from there on, if it is one that `kept` matches. A single quote in it may have been meant to hold a blank: `del a" b"`. */
function wordAt(line: string, index: number, kept: RegExp): string | undefined {
  kept.lastIndex = index;
  const word = kept.exec(line)?.[0];
  const open = ['"', "'"].find((quote) => word !== undefined && word.split(quote).length % 2 === 0);
  if (open === undefined) return word;
  throw new UsageError(`a quote is not closed: ${line}`, `put the whole word in quotes: ${word}`);
}

/** \x1b, \033 and \u00e9; a capital U has more digits in etcdctl. From \ud800 to \udfff they would be halves of characters. */
const numberedEscape = /^(?:x[0-7][\da-fA-F]|[01][0-7]{2}|u(?![dD][89a-fA-F])[\da-fA-F]{4})/;
/** From \x80 on bytes are parts of characters: known where they make whole ones, as \xc2\x85 does. */
const highBytes = /^x[89a-fA-F][\da-fA-F](?:\\x[89a-fA-F][\da-fA-F])*/;

/** What stands behind a backslash, and how many characters that are. */
function escapeAt(line: string, index: number): { readonly text: string; readonly length: number } {
  const next = line[index];
  if (next === undefined) throw new UsageError(`the line ends in a backslash: ${line}`, "write \\\\ for one");
  const code = numberedEscape.exec(line.slice(index, index + 5))?.[0];
  if (code !== undefined) {
    const number = /^\d/.test(code) ? Number.parseInt(code, 8) : Number.parseInt(code.slice(1), 16);
    return { text: String.fromCharCode(number), length: code.length };
  }
  const run = highBytes.exec(line.slice(index))?.[0] ?? "";
  const bytes = Buffer.from(run.replace(/\\?x/g, ""), "hex");
  if (run !== "" && isUtf8(bytes)) return { text: bytes.toString("utf8"), length: run.length };
  const written = run || (/^\d{1,3}/.exec(line.slice(index))?.[0] ?? next);
  const simple = simpleEscapes.get(written);
  if (simple !== undefined) return { text: simple, length: 1 };
  throw new UsageError(
    `\\${written} is not known between double quotes: ${line}`,
    'known are \\n, \\t, \\r, \\0 (\\x00 before a digit), \\\\, \\", \\000 to \\177, bytes like \\x1b that make UTF-8, and the like of \\u00e9; write a backslash as \\\\, or take single quotes',
  );
}
