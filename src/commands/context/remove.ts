/** Implements `metastore context remove`, which deletes a context from the config file. */

import {
  configFlags,
  configPath,
  contextArg,
  contextNamed,
  updateConfig,
} from "../../cli/framework/contexts/index.ts";
import { BaseCommand } from "../../cli/framework/index.ts";

export default class ContextRemove extends BaseCommand {
  static override summary = "Remove a context. The cluster is not affected.";
  static override hiddenAliases = ["context:rm"];
  static override examples = ["<%= config.bin %> <%= command.id %> staging"];
  static override args = { context: contextArg };
  static override flags = configFlags;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ContextRemove);
    const out = this.outputFor(flags);
    const name = args.context;
    let wasCurrent = false;
    await updateConfig(configPath(flags), (document, before) => {
      contextNamed(before, name);
      document.deleteIn(["contexts", name]);
      wasCurrent = before.current === name;
      if (wasCurrent) document.delete("current");
    });
    if (out.isJson) return out.json({ removed: name, wasCurrent });
    await out.line(`Context ${name} removed${wasCurrent ? "; no context is current" : ""}`);
  }
}
