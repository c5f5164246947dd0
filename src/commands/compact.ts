/** Implements `metastore compact`, which discards the key history before a revision. */

import { Args, Flags } from "@oclif/core";
import { compactionWarning } from "../lib/api/key-history.ts";
import { ConnectedCommand, parseWholeNumber } from "../tools/cli/index.ts";
import { confirm, optionalYesFlag, shouldAsk } from "../tools/cli/terminal/confirm.ts";

export default class Compact extends ConnectedCommand {
  static override summary = "Discard the key history before a revision.";
  static override description =
    `Afterwards, reads and watches at older revisions fail with exit code 8. Current values are not affected. ${compactionWarning}. It cannot be reversed, so the command asks first on a terminal.`;
  static override hiddenAliases = ["compaction"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> 1200",
    "<%= config.bin %> <%= command.id %> now --physical",
  ];
  static override args = {
    revision: Args.string({
      required: true,
      ignoreStdin: true,
      description: 'Oldest revision to keep, or "now" for the current revision.',
    }),
  };
  static override flags = {
    physical: Flags.boolean({
      description: "Wait until the contacted member has removed the old revisions from its storage.",
    }),
    yes: optionalYesFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Compact);
    const out = this.outputFor(flags);
    const given = args.revision === "now" ? undefined : parseWholeNumber(args.revision, "REVISION");
    const connected = await this.connect(flags);
    const { client } = connected;
    // The header of any read contains the current revision.
    const revision = given ?? (await client.kv.range("now", { countOnly: true })).header.revision;
    if (shouldAsk(connected, flags.yes)) {
      const details = [`${compactionWarning}. Later changes can still be undone.`];
      await confirm({ action: `discard the history before revision ${revision}`, details, yes: false });
    }
    const header = await client.kv.compact(revision, { physical: flags.physical });
    if (out.isJson) await out.json({ revision: header.revision, compacted: revision });
    else await out.line(`compacted revision ${revision}`);
  }
}
