/** Implements `metastore revert`, which undoes the changes that `log` lists and keeps all others. */

import { limits } from "../lib/limits.ts";
import { keyArgument } from "../tools/cli/index.ts";
import { planHelp } from "../tools/plan/index.ts";
import { keptHelp, selectionFlags } from "../tools/undo/flags.ts";
import { assertSelective, keySetOf, parseSelectionArguments, Selection } from "../tools/undo/index.ts";
import { RevertCommand, revertFlags } from "../tools/undo/revert-command.ts";

/** The default note of changes to users and roles. That of a plan also names its revisions. */
const AUTH_NOTE = "revert";

export default class Revert extends RevertCommand {
  static override summary = "Undo the changes that log lists, and keep all others.";
  static override description =
    `Takes the same prefixes and flags as log, and gives each key the state that it had before the selected changes. It reaches back as far as the change log, by default 30 days. To choose one change from a list instead, use undo.

The command shows its plan with the authors, and asks first. It asks again if there are several authors. It writes new revisions, so it can be undone too. The exit code is 8 if a restored value is itself from a selected change that can no longer be read.

With --auth, a removed user gets its password and roles back, and a removed role its permissions and users. That is not atomic. If it is interrupted, run the same command again.

${keptHelp}

${planHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --since 2d --by deploy",
    "<%= config.bin %> <%= command.id %> config/ flags/ --note OPS-112 --dry-run",
    "<%= config.bin %> <%= command.id %> 4711 -m 'deleted by mistake'",
    "<%= config.bin %> <%= command.id %> 4711..4720 config/",
    "<%= config.bin %> <%= command.id %> --auth --since 2d --deleted role/app",
  ];
  static override args = {
    prefix: keyArgument({
      multiple: true,
      description:
        "Start of the keys. Can be repeated. Default: all keys that you may read. Without --rev and --since, the first argument can be a revision (4711), a range of revisions (4711..4720) or a change set (4711+139).",
    }),
  };
  static override flags = {
    ...selectionFlags,
    ...revertFlags,
    auth: { ...selectionFlags.auth, exclusive: ["rev", "overwrite", "skip-gaps"] },
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Revert);
    const out = this.outputFor(flags);
    const given = parseSelectionArguments(args.prefix ?? [], flags);
    assertSelective(given);
    // This also rejects invalid flags before the command connects.
    const selection = new Selection(keySetOf(given.prefixes, flags), given.flags);
    const connected = await this.connect(flags, {
      maxResponseBytes: limits.bulkResponseBytesMax,
      note: AUTH_NOTE,
    });
    if (!flags.auth) return this.revert("revert", given, flags, { connected, out });
    const { revertAuth } = await import("../tools/undo/auth.ts");
    await revertAuth(connected.client, selection, out, flags, flags.message ?? AUTH_NOTE);
  }
}
