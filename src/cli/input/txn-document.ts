/**
 * Parses the input of `metastore txn` in YAML or JSON, and detects the format. etcdctl's text format is in
 * txn-text.ts.
 */

import { UsageError } from "../../lib/errors.ts";
import { parseJson } from "../../lib/json.ts";
import type { CompareSpec, OperationSpec, TxnSpec } from "./txn-spec.ts";
import { parseCompare, parseOperation, parseTxnText } from "./txn-text.ts";

export type TxnFormat = "text" | "yaml" | "json";

/**
 * Decodes a transaction file as UTF-8.
 * @throws UsageError if the file is not valid UTF-8. Lenient decoding would map every invalid byte to U+FFFD
 *   and make different keys equal.
 */
export function readTxnText(bytes: Uint8Array): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new UsageError(
      "the transaction is not UTF-8 text",
      "use a client library for binary keys and values",
    );
  }
}

/**
 * Parses a transaction. If `format` is undefined, the first line that is neither empty nor a comment decides
 * the format. A leading brace means JSON, and `---`, `if:`, `then:` or `else:` means YAML. Anything else is
 * etcdctl's text format.
 * @throws UsageError if the input is invalid.
 */
export async function parseTxn(source: string, format: TxnFormat | undefined): Promise<TxnSpec> {
  const actual = format ?? detectFormat(source);
  if (actual === "text") return parseTxnText(source);
  return toTxn(actual === "json" ? parseJsonDocument(source) : await parseYaml(source), "");
}

function detectFormat(source: string): TxnFormat {
  const first = source
    .split(/\r?\n/)
    .map((line) => line.trim())
    .find((line) => line !== "" && !line.startsWith("#"));
  if (first?.startsWith("{")) return "json";
  return first !== undefined && /^(---|(if|then|else)\s*:)/.test(first) ? "yaml" : "text";
}

const jsonStringOrNumber = /"(?:[^"\\]+|\\.)*"|-?\d[\d.eE+-]*/g;

/**
 * Parses JSON but keeps numbers as their source text, as `parseYaml` does. Otherwise the value 1.0 would be
 * stored as "1".
 */
function parseJsonDocument(source: string): unknown {
  try {
    parseJson(source);
    return JSON.parse(
      source.replace(jsonStringOrNumber, (found) => (found[0] === '"' ? found : `"${found}"`)),
    );
  } catch (error) {
    throw new UsageError(`the transaction is not valid JSON: ${(error as Error).message}`, documentHint);
  }
}

async function parseYaml(source: string): Promise<unknown> {
  const { parse } = await import("yaml");
  const isNumber = (tag: string): boolean => /:(int|float)$/.test(tag);
  try {
    return parse(source, {
      customTags: (tags) => tags.filter((tag) => typeof tag === "string" || !isNumber(tag.tag)),
    });
  } catch (error) {
    // The lines after the first quote the input, which may contain secrets.
    const [problem] = (error as Error).message.split(/:?\n/);
    throw new UsageError(`the transaction is not valid YAML: ${problem}`, documentHint);
  }
}

const documentHint = "metastore txn --help shows the format";

type Fields = Readonly<Record<string, unknown>>;

function toFields(value: unknown, path: string, allowed: readonly string[]): Fields {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new UsageError(`${path || "the transaction"} is not a mapping`, documentHint);
  }
  for (const name of Object.keys(value)) {
    if (!allowed.includes(name)) {
      throw new UsageError(`unknown field ${at(path, name)}`, `valid fields: ${allowed.join(", ")}`);
    }
  }
  return value as Fields;
}

function at(path: string, name: string | number): string {
  return typeof name === "number" ? `${path}[${name}]` : path === "" ? name : `${path}.${name}`;
}

function toTxn(value: unknown, path: string): TxnSpec {
  const fields = toFields(value, path, ["if", "then", "else"]);
  return {
    compare: toList(fields["if"], at(path, "if")).map((item, index) =>
      toCompare(item, at(at(path, "if"), index)),
    ),
    success: toOperations(fields["then"], at(path, "then")),
    failure: toOperations(fields["else"], at(path, "else")),
  };
}

function toList(value: unknown, path: string): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw new UsageError(`${path} is not a list`, documentHint);
  return value;
}

function toOperations(value: unknown, path: string): OperationSpec[] {
  return toList(value, path).map((item, index) => toOperation(item, at(path, index)));
}

const compareTargets = ["version", "create", "mod", "value", "lease"] as const;
const compareOps = ["=", "!=", "<", ">"] as const;

/**
 * Parses a comparison, either a string such as `mod("key") > "0"` or a mapping such as `{key, mod: 0, op:
 * ">"}`. `op` defaults to "=".
 */
function toCompare(value: unknown, path: string): CompareSpec {
  if (typeof value === "string") return parseCompare(toText(value, path));
  const fields = toFields(value, path, ["key", "op", ...compareTargets]);
  const given = compareTargets.filter((target) => fields[target] !== undefined);
  const [target] = given;
  if (target === undefined || given.length > 1) {
    throw new UsageError(
      `${path} must have exactly one comparison target, but has ${given.length}`,
      `use one of ${compareTargets.join(", ")}`,
    );
  }
  const op = compareOps.find((known) => known === (fields["op"] ?? "="));
  if (op === undefined)
    throw new UsageError(`${at(path, "op")} is not a valid operator`, `use one of ${compareOps.join(" ")}`);
  return {
    key: toText(fields["key"], at(path, "key")),
    target,
    op,
    operand:
      target === "value" ? toText(fields[target], at(path, target)) : toIntegerText(fields, target, path)!,
  };
}

const rangeFields = ["key", "rangeEnd", "prefix", "fromKey"];

/**
 * Parses an operation, either a string such as `put key value` or a mapping with one of the fields `put`,
 * `get`, `delete` and `txn`.
 */
function toOperation(value: unknown, path: string): OperationSpec {
  if (typeof value === "string") return parseOperation(toText(value, path));
  const fields = toFields(value, path, ["put", "get", "delete", "txn"]);
  const [name, ...others] = Object.keys(fields);
  if (name === undefined || others.length > 0) {
    throw new UsageError(
      `${path} must contain exactly one operation, but has ${others.length + (name ? 1 : 0)}`,
      "put each operation in its own list item",
    );
  }
  const inside = at(path, name);
  if (name === "txn") return { kind: "txn", txn: toTxn(fields[name], inside) };
  if (name === "put") return toPut(fields[name], inside);
  if (name === "delete") {
    const range = toFields(fields[name], inside, [...rangeFields, "previous"]);
    return { kind: "delete", ...toRange(range, inside), previous: toBoolean(range, "previous", inside) };
  }
  const range = toFields(fields[name], inside, [
    ...rangeFields,
    "revision",
    "limit",
    "keysOnly",
    "countOnly",
  ]);
  return {
    kind: "get",
    ...toRange(range, inside),
    revision: toIntegerText(range, "revision", inside),
    limit: toIntegerText(range, "limit", inside),
    keysOnly: toBoolean(range, "keysOnly", inside),
    countOnly: toBoolean(range, "countOnly", inside),
  };
}

function toPut(value: unknown, path: string): OperationSpec {
  const fields = toFields(value, path, ["key", "value", "lease", "previous", "ignoreValue", "ignoreLease"]);
  const ignoreValue = toBoolean(fields, "ignoreValue", path);
  return {
    kind: "put",
    key: toText(fields["key"], at(path, "key")),
    value: ignoreValue ? "" : toText(fields["value"], at(path, "value")),
    lease: toOptionalText(fields, "lease", path),
    previous: toBoolean(fields, "previous", path),
    ignoreValue,
    ignoreLease: toBoolean(fields, "ignoreLease", path),
  };
}

function toRange(fields: Fields, path: string) {
  return {
    key: toText(fields["key"], at(path, "key")),
    rangeEnd: toOptionalText(fields, "rangeEnd", path),
    prefix: toBoolean(fields, "prefix", path),
    fromKey: toBoolean(fields, "fromKey", path),
  };
}

function toText(value: unknown, path: string): string {
  if (typeof value === "string") {
    if (value.isWellFormed()) return value;
    throw new UsageError(
      `${path} is not valid Unicode (unpaired surrogate)`,
      "write both halves of the surrogate pair, such as \\ud83d\\ude00",
    );
  }
  throw new UsageError(
    `${path} is ${value === undefined ? "missing" : "not text"}`,
    "provide a string; quote values such as true or null",
  );
}

function toOptionalText(fields: Fields, name: string, path: string): string | undefined {
  return fields[name] === undefined ? undefined : toText(fields[name], at(path, name));
}

/** Returns the text of an integer field without a trailing ".0", because some programs write 17 as 17.0. */
function toIntegerText(fields: Fields, name: string, path: string): string | undefined {
  return toOptionalText(fields, name, path)?.replace(/\.0+$/, "");
}

function toBoolean(fields: Fields, name: string, path: string): boolean {
  const value = fields[name] ?? false;
  if (typeof value !== "boolean")
    throw new UsageError(`${at(path, name)} is not true or false`, documentHint);
  return value;
}
