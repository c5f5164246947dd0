/** Reads the input of `metastore txn`, which is a transaction document in YAML or JSON, or etcdctl's text format. */

import type { TxnRequest } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { parseJson } from "../../lib/json.ts";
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
 * @throws UsageError if the input is invalid, or if it deletes every key and neither it nor `isConfirmed` confirms that.
 */
export async function parseTxn(
  source: string,
  format = detectFormat(source),
  isConfirmed = false,
): Promise<TxnRequest> {
  const { toTxnRequest } = await import("../../codec/json/txn-document.ts");
  const parse = { text: parseTxnText, json: parseJsonDocument, yaml: parseYaml }[format];
  return toTxnRequest(await parse(source), {
    subject: "transaction",
    formatHint: documentHint,
    confirmationHint: "add --yes to confirm",
    isConfirmed,
    parseLine: (line, list) => (list === "if" ? parseCompare(line) : parseOperation(line, true)),
  });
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
