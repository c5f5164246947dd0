/** Implements `metastore revert`, which undoes the changes that `log` lists and keeps all others. */

import type { MetaStoreError } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import {
  CommandError,
  countText,
  ExplainedError,
  exitCode,
  keyArgument,
  noteFlag,
  quotedKey,
} from "../tools/cli/index.ts";
import { PlanCommand, planFlags, planHelp } from "../tools/plan/index.ts";
import { leaseHelp, selectionFlags } from "../tools/undo/flags.ts";
import { keySetOf, PastReader, planRevert, Selection } from "../tools/undo/index.ts";

/** The default note of changes to users and roles. That of a plan also names its revisions. */
const AUTH_NOTE = "revert";

export default class Revert extends PlanCommand {
  static override summary = "Undo the changes that log lists, and keep all others.";
  static override description =
    `Takes the same prefixes and flags as log, and gives each key the state that it had before the selected changes. A key that has another value by now keeps it, and is reported as a conflict. It reaches back as far as the change log, by default 30 days.

The command shows its plan with the authors, and asks first. It asks again if there are several authors. It writes new revisions, so it can be undone too.

With --auth, a removed user gets its password and roles back, and a removed role its permissions and users. That is not atomic. If it is interrupted, run the same command again.

${leaseHelp} ${planHelp}`;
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
        "Start of the keys. Can be repeated. Default: all keys. Without --rev and --since, a first argument such as 4711 or 4711..4720 stands for --rev.",
    }),
  };
  static override flags = {
    ...selectionFlags,
    ...planFlags,
    // Here --note selects changes, as it does in `log`.
    message: {
      ...noteFlag,
      aliases: [],
      description:
        "Note for the writes of this revert. It selects nothing; to revert the changes that have a note, use --note.",
    },
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Revert);
    const out = this.outputFor(flags);
    const prefixes = [...(args.prefix ?? [])];
    const isRevisionFirst =
      !flags.rev && !flags.since && !flags.auth && /^\d+(\.\.\d*)?$/.test(String(prefixes[0]));
    const rev = isRevisionFirst ? String(prefixes.shift()) : flags.rev;
    const selection = new Selection(keySetOf(prefixes, flags), { ...flags, rev });
    if (!selection.hasStart && flags.by === undefined && flags.note === undefined) {
      throw new UsageError(
        "the changes to undo are not specified",
        'add a revision, --since, --by or --note; "metastore log" with the same arguments lists them',
      );
    }
    const connected = await this.connect(flags, {
      maxResponseBytes: limits.bulkResponseBytesMax,
      note: AUTH_NOTE,
    });
    if (flags.auth)
      return (await import("../tools/undo/auth.ts")).revertAuth(
        connected.client,
        selection,
        out,
        flags,
        flags.message ?? AUTH_NOTE,
      );
    const pastReader = new PastReader(connected.client, out);
    const planned = await planRevert(pastReader, selection, this.spillFile)
      .finally(() => pastReader.progress.clear())
      .catch((error: MetaStoreError) => {
        if (error.code !== "PERMISSION_DENIED" || prefixes.length > 0) throw error;
        throw new ExplainedError(error, {
          why: "without PREFIX, revert needs permission to read all keys",
          hint: "add a prefix that you may read and write",
        });
      });
    if (selection.unstampedCount > 0)
      out.notice(
        `Left out ${countText(selection.unstampedCount, "change")} without a recorded author or time.`,
      );
    if (planned === undefined) {
      const scope =
        prefixes.length > 0 ? ` under ${prefixes.map((prefix) => quotedKey(prefix)).join(" or ")}` : "";
      const hint = 'find the changes with "metastore log", which takes the same flags';
      throw new CommandError("NOT_FOUND", exitCode.notFound, `no change${scope} is selected`, hint);
    }
    const { plan, authors, from, to, start } = planned;
    if (plan.length === 0 && !out.isJson)
      out.notice("Nothing to revert: the keys are already as they were before the selected changes.");
    await this.carryOut(plan, flags, {
      connected,
      out,
      command: "revert",
      note: flags.message ?? `revert ${from === to ? from : `${from}..${to}`}`,
      fields: { fromRevision: from, toRevision: to, ...(start && { compactRevision: start.to + 1 }) },
      authors,
      conflicts: {
        cause: "changed again later",
        hint: 'these keys keep their later values, which is usually right; check them with "metastore history KEY"',
      },
    });
  }
}
