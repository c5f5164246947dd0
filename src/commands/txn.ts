/** Implements `metastore txn`, which runs an atomic if/then/else transaction. */

import { extname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  type Connected,
  ConnectedCommand,
  ExitWith,
  exitCode,
  type JsonRecord,
  keyText,
  noteFlag,
  type Output,
  parseKey,
  parsePastTime,
  readInputText,
  resolveRevision,
  toLine,
  toPutRecord,
} from "../cli/framework/index.ts";
import {
  parseCompare,
  parseOperation,
  parseTxnText,
  type RevisionAt,
} from "../cli/framework/input/txn-text.ts";
import { startOperation } from "../cli/framework/operation.ts";
import { reportWrites, writesAt } from "../cli/framework/output/undo-hint.ts";
import { canPrompt, optionalYesFlag } from "../cli/framework/terminal/confirm.ts";
import { confirmRangeDeletion } from "../cli/framework/terminal/confirm-deletion.ts";
import type { KeyTarget, OperationResult, TxnResult } from "../client/index.ts";
import type { TxnRequest } from "../codec/index.ts";
import { DocumentError, documentLimitsHelp } from "../lib/documents/document-error.ts";
import { plainValue } from "../lib/documents/tree.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";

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

  mod("config/color") = "17"

  put config/color green

  get config/color

Lines are split into words as in batch, and a word that starts with # begins a comment.

In YAML or JSON, each item is either a line of the text format or a mapping.

  if:   [{key: config/color, mod: 17}]
  then: [{put: {key: config/color, value: green}}, "del config/old --prefix"]
  else: [{get: {key: config/color}}]

Conditions compare version, create, mod, value or lease with = != < >. The operations are put, get and del. In a mapping, del is spelled delete, and txn nests a transaction. The mappings are those of POST /v1/txn, so arbitrary bytes go in keyB64, valueB64 and rangeEndB64. ${documentLimitsHelp}

Keys are written as ls prints them. "del A B --range" deletes the range from A up to B. Without --range, the line is rejected, because it is a range for etcdctl and two keys for the del command.

On a terminal, deleting a range of several keys asks first. In a script, a delete of all keys, such as an empty key with --prefix, requires --yes, or "all: true" in its mapping.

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
    yes: optionalYesFlag,
    message: noteFlag,
  };

  protected override sharesClient = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Txn);
    const out = this.outputFor(flags);
    const path = args.file ?? "-";
    if (path === "-" && process.stdin.isTTY) {
      out.notice(`Enter the transaction (see "${commandText("txn", ["--help"])}"), then press Ctrl-D:`);
    }
    const source = await readInputText(path, notTextHint);
    const format = flags.format ?? formatsByExtension.get(extname(path).toLowerCase());
    const isConfirmed = flags.yes || canPrompt();
    // The input is validated before the command connects. If it has times, it is parsed again with their revisions.
    const times = new Map<string, Date>();
    let request = await parseTxn(source, format, isConfirmed, {
      revisionAt: (text) => {
        times.set(text, parsePastTime(text, "--at"));
        return 0;
      },
      onKey: (text) => this.noteKey(text, flags),
    });
    const connected = await this.connectToWrite(flags);
    const { client } = connected;
    const revisions = new Map<string, number | undefined>();
    for (const [text, at] of times) revisions.set(text, await resolveRevision(client, { at }));
    if (times.size > 0)
      request = await parseTxn(source, format, isConfirmed, { revisionAt: (text) => revisions.get(text)! });
    await confirmRangeDeletion(connected, deletedRanges(connected, request), flags.yes);
    // The list then shows the ID that this command prints.
    const operation =
      connected.options.operation ??
      (keysWrittenAtMost(request) > 1 ? await startOperation(client) : undefined);
    const result = await client.kv.commit(request, { operation });
    if (out.isJson) await out.json(toRecord(result));
    else await print(out, result);
    out.remark(`rev ${result.header.revision}`);
    reportWrites(this, out, writesAt(operation, result.header.revision, writtenCountOf(result)));
    if (!result.succeeded && request.failure.length === 0) throw new ExitWith(exitCode.conditionFailed);
  }
}

/** Returns the ranges that a transaction deletes in any of its branches. */
function deletedRanges(connected: Connected, { success, failure }: TxnRequest): KeyTarget[] {
  return [...success, ...failure].flatMap((operation) => {
    if (operation?.case === "txn") return deletedRanges(connected, operation.request);
    if (operation?.case !== "deleteRange" || operation.request.rangeEnd === "") return [];
    return [new connected.library.KeyRange(operation.request.key, operation.request.rangeEnd)];
  });
}

function keysWrittenAtMost({ success, failure }: TxnRequest): number {
  const countOf = (operation: TxnRequest["success"][number]): number => {
    if (operation?.case === "txn") return keysWrittenAtMost(operation.request);
    if (operation?.case === "deleteRange" && operation.request.rangeEnd !== "")
      return Number.POSITIVE_INFINITY;
    return operation?.case === "put" || operation?.case === "deleteRange" ? 1 : 0;
  };
  return Math.max(
    ...[success, failure].map((branch) => branch.reduce((sum, each) => sum + countOf(each), 0)),
  );
}

function writtenCountOf({ responses }: Pick<TxnResult, "responses">): number {
  let count = 0;
  for (const response of responses) {
    if (response.type === "put") count++;
    else if (response.type === "delete") count += response.deleted;
    else if (response.type === "txn") count += writtenCountOf(response);
  }
  return count;
}

function toRecord(result: TxnResult): JsonRecord {
  return {
    revision: result.header.revision,
    succeeded: result.succeeded,
    responses: result.responses.map(toResponseRecord),
  };
}

function toResponseRecord(response: OperationResult): JsonRecord {
  switch (response.type) {
    case "get":
      return {
        get: {
          count: response.count,
          more: response.more,
          kvs: response.kvs.map((kv) => toPutRecord(kv, { revealsSecrets: true })),
        },
      };
    case "put":
      return {
        put:
          response.previous === undefined
            ? {}
            : { prev: toPutRecord(response.previous, { revealsSecrets: true }) },
      };
    case "delete":
      return {
        delete: {
          deleted: response.deleted,
          ...(response.previous.length === 0
            ? {}
            : { prevKvs: response.previous.map((kv) => toPutRecord(kv, { revealsSecrets: true })) }),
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
    switch (response.type) {
      case "get":
        for (const kv of response.kvs) await out.line(`${keyText(kv.key)}\t${toLine(kv.value)}`);
        break;
      case "put":
        await out.line("OK");
        if (response.previous) {
          await out.line(`${keyText(response.previous.key)}\t${toLine(response.previous.value)}`);
        }
        break;
      case "delete":
        await out.line(String(response.deleted));
        for (const kv of response.previous) await out.line(`${keyText(kv.key)}\t${toLine(kv.value)}`);
        break;
      case "txn":
        await print(out, response);
        break;
    }
  }
}

type TxnFormat = "text" | "yaml" | "json";

const notTextHint =
  "save it as UTF-8; write the bytes of a binary key as \\xNN, and put a binary value in valueB64";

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
  { revisionAt, onKey }: { readonly revisionAt?: RevisionAt; readonly onKey?: (text: string) => void } = {},
): Promise<TxnRequest> {
  const { toTxnRequest } = await import("../codec/json/txn-document.ts");
  const parse = { text: parseTxnText, json: parseJson, yaml: parseYaml }[format];
  return toTxnRequest(await parse(source, revisionAt), {
    subject: "transaction",
    formatHint: documentHint(),
    confirmationHint: "add --yes to confirm",
    isConfirmed,
    acceptsNullIf: true,
    rejectsOpenEnd: true,
    parseLine: (line, list) => (list === "if" ? parseCompare(line) : parseOperation(line, revisionAt)),
    parseKey: (text) => {
      onKey?.(text);
      return parseKey(text);
    },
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

/** Parses JSON, and keeps numbers as their source text. Otherwise the value 1.0 would be stored as "1". */
async function parseJson(source: string): Promise<unknown> {
  const { readJson } = await import("../lib/documents/json-reader.ts");
  return parsingAs("JSON", () => plainValue(readJson(source), String));
}

/** Parses YAML, and keeps numbers as their source text. */
async function parseYaml(source: string): Promise<unknown> {
  const { readYaml, yamlValue } = await import("../lib/documents/yaml-reader.ts");
  const isText = (tag: string | { tag: string }): boolean =>
    typeof tag === "string" || !/:(int|float)$/.test(tag.tag);
  return parsingAs("YAML", () =>
    yamlValue(
      readYaml(source, { schema: "core", stringKeys: true, customTags: (tags) => tags.filter(isText) }),
    ),
  );
}

function parsingAs(format: string, parse: () => unknown): unknown {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof DocumentError && error.isSyntaxError)) throw error;
    throw new UsageError(`the transaction is not valid ${format}: ${error.message}`, documentHint());
  }
}

const documentHint = (): string => `${commandText("txn", ["--help"])} shows the format`;
