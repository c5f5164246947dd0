/** Implements `metastore context show`, which prints the settings of one context. */

import { Args } from "@oclif/core";
import {
  configFlags,
  configPath,
  contextInUse,
  contextNamed,
  contextRecord,
  readContexts,
} from "../../cli/framework/contexts/index.ts";
import { BaseCommand, CommandError, exitCode } from "../../cli/framework/index.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class ContextShow extends BaseCommand {
  static override summary = "Show the settings of a context.";
  static override description =
    "The password command is printed, not run. Exits with code 3 if no context is named and none is current.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> prod -o json",
  ];
  static override args = {
    context: Args.string({
      ignoreStdin: true,
      description: "Name of the context. Default: the current context.",
    }),
  };
  static override flags = configFlags;
  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ContextShow);
    const out = this.outputFor(flags);
    const file = readContexts(configPath(flags));
    const current = contextInUse(file.current, process.env, out);
    const name = args.context ?? current;
    if (name === undefined)
      throw new CommandError(
        "NOT_FOUND",
        exitCode.notFound,
        "no context is current",
        commandText("context use", "NAME"),
      );
    const record = contextRecord(name, contextNamed(file, name), name === current);
    if (out.isJson) return out.json(record);
    const fields = Object.entries(record).flatMap(([field, value]) =>
      field === "tls" || field === "archive"
        ? Object.entries(value as object).map(([part, each]) => [`${field}.${part}`, each])
        : [[field, value]],
    );
    const width = Math.max(...fields.map(([field]) => field.length));
    for (const [field, value] of fields) await out.line(`${field.padEnd(width)}  ${value}`);
  }
}
