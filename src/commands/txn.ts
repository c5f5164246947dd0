/** Implements `metastore txn`, which runs an atomic if/then/else transaction. */

import { extname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  ExitWith,
  exitCode,
  type JsonRecord,
  type Output,
  readInput,
  toLine,
  toPutRecord,
  withProgramName,
} from "../cli/index.ts";
import { parseCompare, parseOperation, parseTxnText } from "../cli/input/txn-text.ts";
import type { OperationResult, TxnRequest, TxnResult } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { parseJson } from "../lib/json.ts";

const formatsByExtension = new Map<string, TxnFormat>([
  [".yaml", "yaml"],
  [".yml", "yaml"],
  [".json", "json"],
  [".txt", "text"],
]);

export default class Txn extends ConnectedCommand {
  static override summary = "Run an atomic if/then/else transaction.";
  static override description =
    `A transaction can be written as text, YAML or JSON. The format is detected from the file extension or the first line.

The text format is etcdctl's. It has three blocks separated by empty lines: the conditions, the operations to run if all conditions hold, and the operations to run otherwise.

  mod("/config/color") = "17"

  put /config/color green

  get /config/color

In YAML or JSON, each item is either a line of the text format or a mapping.

  if:   [{key: /config/color, mod: 17}]
  then: [{put: {key: /config/color, value: green}}, "del /config/old --prefix"]
  else: [{get: {key: /config/color}}]

Conditions compare version, create, mod, value or lease with = != < >. The operations are put, get and del. In a mapping, del is spelled delete, and txn nests a transaction. The mappings are those of POST /v1/txn, so arbitrary bytes go in keyB64, valueB64 and rangeEndB64.

In the text format, "del A B" deletes the range from A up to B, as in etcdctl. In YAML or JSON, such a line requires --range.

A delete of all keys, such as an empty key with --prefix, requires --yes, or "all: true" in its mapping.

Exits with code 6 if the conditions fail and there are no else operations. If the else operations run, the exit code is 0.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> change-color.yaml",
    "<%= config.bin %> <%= command.id %> - < change-color.txt",
  ];
  static override args = {
    file: Args.string({
      ignoreStdin: true,
      description: "File that contains the transaction. Default: - (stdin).",
    }),
  };
  static override flags = {
    format: Flags.option({
      options: ["text", "yaml", "json"] as const,
      description: "Format of the transaction. Default: detected automatically.",
    })(),
    yes: Flags.boolean({ char: "y", description: "Confirm deleting all keys in the store." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Txn);
    const out = this.outputFor(flags);
    const path = args.file ?? "-";
    if (path === "-" && process.stdin.isTTY) {
      out.notice(withProgramName('Enter the transaction (see "metastore txn --help"), then press Ctrl-D:'));
    }
    const source = readTxnText(await readInput(path));
    const format = flags.format ?? formatsByExtension.get(extname(path).toLowerCase());
    const request = await parseTxn(source, format, flags.yes);
    const { client } = await this.connect(flags);
    const result = await client.kv.commit(request);
    if (out.isJson) await out.json(toRecord(result));
    else await print(out, result);
    out.remark(`rev ${result.header.revision}`);
    if (!result.succeeded && request.failure.length === 0) throw new ExitWith(exitCode.conditionFailed);
  }
}

function toRecord(result: TxnResult): JsonRecord {
  return {
    revision: result.header.revision,
    succeeded: result.succeeded,
    responses: result.responses.map(toResponseRecord),
  };
}

function toResponseRecord(response: OperationResult): JsonRecord {
  switch (response.kind) {
    case "range":
      return {
        get: { count: response.count, more: response.more, kvs: response.kvs.map((kv) => toPutRecord(kv)) },
      };
    case "put":
      return { put: response.previous === undefined ? {} : { prev: toPutRecord(response.previous) } };
    case "delete":
      return {
        delete: {
          deleted: response.deleted,
          ...(response.previous.length === 0
            ? {}
            : { prevKvs: response.previous.map((kv) => toPutRecord(kv)) }),
        },
      };
    case "txn":
      return { txn: { succeeded: response.succeeded, responses: response.responses.map(toResponseRecord) } };
  }
}

/** Prints SUCCESS or FAILURE, then an empty line and the result for each operation, as etcdctl does. */
async function print(out: Output, result: TxnResult): Promise<void> {
  await out.line(result.succeeded ? "SUCCESS" : "FAILURE");
  for (const response of result.responses) {
    await out.line("");
    switch (response.kind) {
      case "range":
        for (const kv of response.kvs) await out.line(`${toLine(kv.key)}\t${toLine(kv.value)}`);
        break;
      case "put":
        await out.line("OK");
        if (response.previous) {
          await out.line(`${toLine(response.previous.key)}\t${toLine(response.previous.value)}`);
        }
        break;
      case "delete":
        await out.line(String(response.deleted));
        for (const kv of response.previous) await out.line(`${toLine(kv.key)}\t${toLine(kv.value)}`);
        break;
      case "txn":
        await print(out, response);
        break;
    }
  }
}

type TxnFormat = "text" | "yaml" | "json";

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
  const { toTxnRequest } = await import("../codec/json/txn-document.ts");
  const parse = { text: parseTxnText, json: parseJsonDocument, yaml: parseYaml }[format];
  return toTxnRequest(await parse(source), {
    subject: "transaction",
    formatHint: documentHint,
    confirmationHint: "add --yes to confirm",
    isConfirmed,
    acceptsNullIf: true,
    rejectsOpenEnd: true,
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
