/** Implements `metastore undo`, which lets the user choose a change set and reverts it. */

import { Flags } from "@oclif/core";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { CommandError, type Connected, exitCode, keyArgument, type Output } from "../tools/cli/index.ts";
import { canPrompt } from "../tools/cli/terminal/confirm.ts";
import { keptHelp, selectionFlags } from "../tools/undo/flags.ts";
import {
  ChangeSetReader,
  commandLineFor,
  findWholeSet,
  PastReader,
  parseSelectionArguments,
  pickChangeSet,
  repetitionFilterFor,
  resolveSelection,
  type SelectionArguments,
} from "../tools/undo/index.ts";
import { RevertCommand, revertFlags } from "../tools/undo/revert-command.ts";
import type { ChangeSet } from "../undo/index.ts";

const { prefix, changes, since, by, note, match, exclude, deleted } = selectionFlags;

export default class Undo extends RevertCommand {
  static override summary = "Choose a recent change from a list, and undo it.";
  static override description =
    `Lists what was changed recently, such as a deploy, an import or a deleted prefix. After you choose, it shows the current and the restored values, and asks. It reaches back as far as the change log, by default 30 days. An undo can be undone too.

Each entry is a change set: the changes that one author made with one note, with pauses of at most 10 seconds. In a script, pass the ID that "metastore log" prints, and --yes. To undo several sets at once, or changes to users and roles, use revert.

The deletion of a Kubernetes namespace is one change set. Undoing it restores the namespace's objects, except for pods, events and leases.

${keptHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> config/ --by deploy",
    "<%= config.bin %> <%= command.id %> 4711+139 --dry-run",
    "<%= config.bin %> <%= command.id %> 4711+139 --yes -m 'bad deploy'",
    "<%= config.bin %> <%= command.id %> 4711 config/ --overwrite",
    "<%= config.bin %> <%= command.id %> --kubernetes-namespace shop",
  ];
  static override args = {
    target: keyArgument({
      multiple: true,
      description:
        "The ID of a change set, prefixes, or an ID followed by prefixes. Default: all keys that you may read.",
    }),
  };
  static override flags = {
    prefix,
    changes,
    since,
    by,
    note,
    match,
    exclude,
    deleted,
    "kubernetes-namespace": Flags.string({
      description:
        "Undo the latest deletion of this Kubernetes namespace. If Namespace objects are encrypted, also pass the revisions of the deletion as FIRST..LAST.",
      helpValue: "<name>",
      exclusive: ["since", "by", "note", "match"],
    }),
    ...revertFlags,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Undo);
    const out = this.outputFor(flags);
    // An ID says when the changes were made, so --since does not turn it into a prefix here.
    const given = parseSelectionArguments(args.target ?? [], { ...flags, since: undefined });
    const hasNamespace = flags["kubernetes-namespace"] !== undefined;
    if (hasNamespace && (given.changeSet !== undefined || given.prefixes.length > 0))
      throw new UsageError(
        "--kubernetes-namespace takes no ID or prefix",
        "to undo an earlier deletion, pass only its ID",
      );
    if (hasNamespace && flags.deleted && given.flags.rev === undefined)
      throw new UsageError(
        "--deleted would restore the namespace as terminating",
        "omit --deleted, or pass the revisions FIRST..LAST in which objects were deleted before the namespace",
      );
    const isChosen = hasNamespace || given.changeSet !== undefined;
    if (!isChosen && (flags.yes || !canPrompt())) {
      throw new UsageError(
        `the change set to undo is not specified, and ${flags.yes ? "--yes turns off the list" : "there is no terminal to choose one on"}`,
        `"${commandLineFor(given, "log")}" prints the IDs; then run "${commandLineFor(given, "undo", "ID")} --yes"`,
      );
    }
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    const changeSet = isChosen
      ? given.changeSet
      : await choose(connected, out, { ...given, flags: { ...given.flags, since: flags.since } });
    await this.revert("undo", { ...given, changeSet }, flags, { connected, out });
  }
}

async function choose(connected: Connected, out: Output, given: SelectionArguments): Promise<ChangeSet> {
  const pastReader = await PastReader.open(connected, out);
  const selection = await resolveSelection(pastReader, given);
  const reader = new ChangeSetReader(pastReader, selection, await pastReader.periodOf(selection));
  const repetitions = repetitionFilterFor(given.flags);
  const chosen = await pickChangeSet(out, reader, pastReader, repetitions).finally(() => reader.close());
  if (chosen !== undefined) return chosen.isPartial ? findWholeSet(pastReader, given, chosen) : chosen;
  const hint = `"${commandLineFor(given, "log")} --keys" lists all changes, including those to keys with leases`;
  throw new CommandError("NOT_FOUND", exitCode.notFound, "found no change set to undo", hint);
}
