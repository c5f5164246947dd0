/** Implements `metastore context list`, which lists the contexts in the config file. */

import {
  configFlags,
  configPath,
  contextInUse,
  contextRecord,
  contextTable,
  readContexts,
} from "../../cli/framework/contexts/index.ts";
import { BaseCommand, wantsColor } from "../../cli/framework/index.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class ContextList extends BaseCommand {
  static override summary = "List the contexts.";
  static override description =
    "The table marks the current context with an asterisk. In a pipe, only the names are printed.";
  static override hiddenAliases = ["context:ls"];
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];
  static override flags = configFlags;
  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(ContextList);
    const out = this.outputFor(flags);
    const file = readContexts(configPath(flags));
    const current = contextInUse(file.current, process.env, out);
    const contexts = [...file.contexts];
    const records = contexts.map(([name, context]) => contextRecord(name, context, name === current));
    if (out.format === "jsonl") for (const record of records) await out.record(record);
    else if (out.isJson) await out.json({ contexts: records });
    else if (out.format === "simple") for (const [name] of contexts) await out.line(name);
    else if (contexts.length === 0)
      out.remark(
        `There are no contexts. Add one with: ${commandText("context add", "NAME", ["--endpoints", "HOST:PORT"])}`,
      );
    else
      await out.bytes(
        contextTable(contexts, current, !flags["no-color"] && wantsColor(out.isTerminal, process.env)),
      );
  }
}
