/** Implements `metastore context add`, which saves connection settings under a name. */

import { Args, Flags } from "@oclif/core";
import {
  configFlags,
  configPath,
  contextFlags,
  contextRecord,
  toContext,
  updateConfig,
} from "../../cli/contexts/index.ts";
import { BaseCommand, withProgramName } from "../../cli/index.ts";
import { UsageError } from "../../lib/errors.ts";

export default class ContextAdd extends BaseCommand {
  static override summary = "Save a cluster's connection settings under a name.";
  static override description =
    `Use the context for one command with --context NAME, or for all commands with \`context use NAME\`. Flags and variables override the settings of a context. A context's user, password and client certificate are never sent to servers from --endpoints or METASTORE_ENDPOINTS.

If the context has a user but no password command, commands ask for the password on a terminal.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> dev --endpoints 127.0.0.1:2379 --use",
    "<%= config.bin %> <%= command.id %> prod --endpoints n1:2379,n2:2379 --cacert ca.pem --user ops --password-command 'pass show prod' --read-only",
    "<%= config.bin %> <%= command.id %> old --from-etcdctl-env",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "Name of the new context." }),
  };
  static override flags = {
    ...contextFlags,
    ...configFlags,
    use: Flags.boolean({ description: "Also make the new context the one that commands use by default." }),
    replace: Flags.boolean({ description: "Replace all settings of an existing context with this name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ContextAdd);
    const out = this.outputFor(flags);
    const { name } = args;
    const context = await toContext(name, flags, process.env);
    const path = configPath(flags);
    let isCurrent = false;
    await updateConfig(path, (document, { contexts, current }) => {
      if (contexts.has(name) && !flags.replace)
        throw new UsageError(
          `the context ${JSON.stringify(name)} already exists`,
          "add --replace to overwrite it",
        );
      if (flags.use) document.set("current", name);
      if (contexts.size === 0) document.set("contexts", document.createNode({}));
      document.setIn(["contexts", name], document.createNode(context));
      isCurrent = flags.use || current === name;
    });
    if (out.isJson) return out.json(contextRecord(name, context, isCurrent));
    await out.line(`Context ${name} saved in ${path}`);
    if (!isCurrent) out.remark(withProgramName(`Make it the default with: metastore context use ${name}`));
  }
}
