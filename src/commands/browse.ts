/** Implements `metastore browse`, which opens the dashboard's key browser. */

import { Flags } from "@oclif/core";
import { separatorFlag } from "../cli/browse/index.ts";
import {
  ConnectedCommand,
  impliedPrefixFlag,
  noteFlag,
  prefixArg,
  wantsColor,
} from "../cli/framework/index.ts";
import { canShowDashboard, showDashboard } from "../cli/tui/index.ts";
import { fromBytes } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";

export default class Browse extends ConnectedCommand {
  static override summary = "Explore keys, values and their history on a terminal.";
  static override description =
    `Shows the keys as a tree, and the selected value as text, JSON or hex. Both follow changes. Press / to search, [ and ] to step through the history of a key, Tab for the cluster dashboard, ? for help and q to quit.

The browser is read-only unless --write is given. Every write asks first, and applies only if the key has not changed in the meantime. In a read-only context, --write is rejected, even with --force-write.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> config/ --write",
    "<%= config.bin %> <%= command.id %> user: --separator :",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    separator: separatorFlag,
    write: Flags.boolean({
      description: "Allow editing, deleting and restoring keys, and moving the leader.",
    }),
    message: noteFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Browse);
    if (!canShowDashboard() || flags.output !== undefined) {
      throw new UsageError(
        "the key browser requires a terminal for input and output, and has no --output format",
        `use ${commandText("ls")} or get`,
      );
    }
    const connected = await this.connectToWrite({ ...flags, "force-write": false });
    if (flags.write && connected.options.readOnly) {
      throw new UsageError(
        "--write is not allowed in a read-only context",
        "omit --write, or choose another --context",
      );
    }
    await showDashboard(connected, {
      intervalMs: 1_000,
      isColored: !flags["no-color"] && wantsColor(true, process.env),
      browse: {
        root: fromBytes(args.prefix ?? Buffer.alloc(0)),
        separator: flags.separator,
        canWrite: flags.write === true,
      },
    });
  }
}
