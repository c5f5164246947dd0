/** Implements `metastore txn`, which runs an atomic if/then/else transaction. */

import { extname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  ExitWith,
  exitCode,
  type JsonRecord,
  type Output,
  parseTxn,
  readInput,
  readTxnText,
  type TxnFormat,
  toLine,
  toPutRecord,
  withProgramName,
} from "../cli/index.ts";
import type { OperationResult, TxnResult } from "../client/index.ts";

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
