/** Implements `metastore context use`, which sets the current context. */

import { Args, Flags } from "@oclif/core";
import {
  configFlags,
  configPath,
  contextInUse,
  contextNamed,
  updateConfig,
} from "../../cli/framework/contexts/index.ts";
import { BaseCommand } from "../../cli/framework/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class ContextUse extends BaseCommand {
  static override summary = "Choose the context that commands use by default.";
  static override description =
    "The choice applies to all of your shells. To choose a context for one shell, set METASTORE_CONTEXT.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> prod",
    "<%= config.bin %> <%= command.id %> --none",
  ];
  static override args = { context: Args.string({ ignoreStdin: true, description: "Name of the context." }) };
  static override flags = {
    ...configFlags,
    none: Flags.boolean({
      description: "Clear the current context, so that commands use a context only if one is named.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ContextUse);
    const out = this.outputFor(flags);
    const name = args.context;
    if ((name === undefined) !== (flags.none === true))
      throw new UsageError("specify either a context or --none", commandText("context list"));
    await updateConfig(configPath(flags), (document, before) => {
      if (name !== undefined) {
        contextNamed(before, name);
        document.set("current", name);
      } else if (before.current !== undefined) document.delete("current");
    });
    if (out.isJson) await out.json({ current: name ?? null });
    else await out.line(name === undefined ? "No context is current" : `Context ${name} is now current`);
    contextInUse(name, process.env, out);
  }
}
