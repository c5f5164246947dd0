/** Implements `metastore rollback`, which restores keys to an earlier state by writing new revisions. */

import { Args, Flags } from "@oclif/core";
import {
  explainCompacted,
  parseRevision,
  parseRevisionRange,
  parseTime,
  previewRollback,
  Rollback,
  runRollback,
  stepsPerTxnDefault,
} from "../cli/history/index.ts";
import { ConnectedCommand } from "../cli/index.ts";
import { confirm, yesFlag } from "../cli/terminal/confirm.ts";
import type { MetaStoreError } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

export default class RollbackCommand extends ConnectedCommand {
  static override summary = "Restore a key or a prefix to an earlier state.";
  static override description =
    `Restores the old values and deletes the keys that did not exist then. It shows the plan and asks first. The changes are new revisions, so another rollback can undo them. A key whose old lease no longer exists is reported and left as it is.

A rollback of up to ${stepsPerTxnDefault} keys and about 1.5 MB is atomic. If another client writes to the prefix after the plan was made, it changes nothing and exits with code 6.

A larger rollback says first that it needs several transactions, and how to resume it. It skips the keys that another client has changed since it began, reports them, and then exits with code 6.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --prefix /config/ --to-time '10m ago'",
    "<%= config.bin %> <%= command.id %> --prefix /config/ --to-rev 100 --dry-run",
    "<%= config.bin %> <%= command.id %> /config/color --to-rev 100 --yes",
  ];
  static override args = {
    key: Args.string({ ignoreStdin: true, description: "A single key to restore, instead of --prefix." }),
  };
  static override flags = {
    prefix: Flags.string({ description: "Restore all keys with this prefix.", helpValue: "<prefix>" }),
    "to-rev": Flags.string({
      description: "Revision to restore.",
      helpValue: "<revision>",
      exclusive: ["to-time"],
    }),
    "to-time": Flags.string({
      description: "Time to restore, such as '10m ago' or an RFC 3339 time. etcd does not support this.",
      helpValue: "<time>",
    }),
    resume: Flags.string({
      description:
        "Continue an interrupted rollback, with the two revisions that it printed. Overrides --to-time.",
      helpValue: "<A..B>",
    }),
    batch: Flags.integer({
      description: `Maximum number of keys in a transaction. It must be less than the servers' --max-txn-ops. Default: ${stepsPerTxnDefault}.`,
      helpValue: "<keys>",
      min: 1,
    }),
    "dry-run": Flags.boolean({ description: "Print the plan as a diff, without changing anything." }),
    yes: yesFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RollbackCommand);
    const out = this.outputFor(flags);
    this.exitsOnBrokenPipe = flags["dry-run"];
    if (args.key === "" || (args.key === undefined) === (flags.prefix === undefined))
      throw new UsageError(
        "exactly one of KEY and --prefix is required",
        'to restore all keys, use --prefix ""',
      );
    const { point, base } = parseTarget(flags["to-rev"], flags["to-time"], flags.resume);
    // A resumed rollback uses a watch, whose messages the client cannot make smaller.
    const limit = base === undefined ? { responseBytesMax: limits.bulkResponseBytesMax } : {};
    const { client, library } = await this.connect(flags, limit);
    const target = args.key ?? library.prefix(flags.prefix!);
    try {
      const to = typeof point === "number" ? point : await client.revisionAt(point);
      const rollback = await Rollback.open(client, { target, to, base, stepsPerTxn: flags.batch });
      if (flags["dry-run"]) await previewRollback(rollback, out);
      else await runRollback(rollback, out, (question) => confirm({ ...question, yes: flags.yes }));
    } catch (error) {
      await explainCompacted(client, error as MetaStoreError);
    }
  }
}

/**
 * Parses the flags of `rollback` into the revision or time to restore (`point`). With `--resume`, `base` is
 * the revision that was current when the interrupted rollback began.
 */
function parseTarget(
  toRev?: string,
  toTime?: string,
  resume?: string,
): { point: number | Date; base?: number } {
  const revision = toRev === undefined ? undefined : parseRevision(toRev, "--to-rev");
  if (resume !== undefined) {
    const { from, to } = parseRevisionRange(resume, "--resume");
    if (to !== undefined && from <= to && from === (revision ?? from)) return { point: from, base: to };
    throw new UsageError(
      `--resume ${resume} is invalid: it must be two revisions A..B, where A is at most B and equals --to-rev if that is given`,
      "use the --resume value that the interrupted rollback printed",
    );
  }
  const point = toTime === undefined ? revision : parseTime(toTime, "--to-time");
  if (point !== undefined) return { point };
  throw new UsageError(
    "the revision or time to roll back to is missing",
    "add --to-rev 100 or --to-time '10m ago'",
  );
}
