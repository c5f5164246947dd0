/** Implements `metastore rollback`, which restores keys to an earlier state by writing new revisions. */

import {
  CommandError,
  changesFlag,
  exitCode,
  keyArgument,
  keyNotFound,
  pointFlags,
  prefixFlag,
  quotedKey,
} from "../cli/framework/index.ts";
import { ProgressLine } from "../cli/framework/terminal/progress.ts";
import {
  assertCanSplitAt,
  PastStore,
  rangeOfKey,
  recordUndoOnEtcd,
  reportLateTimes,
} from "../cli/past/index.ts";
import { controllerFlags, PlanCommand, planFlags, planHelp } from "../cli/plans/index.ts";
import {
  inHelpGroup,
  kubernetesHelp,
  leaseHelp,
  oldEncryptionKeyFlag,
  relativeTimeHelp,
} from "../cli/undo/flags.ts";
import {
  assertNoRepetition,
  caveatFields,
  planRollback,
  printedCaveats,
  relativeFlagOf,
  sameCommandText,
  unattendedError,
} from "../cli/undo/index.ts";
import { keysIn } from "../history/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { type Command, commandText, type Word } from "../lib/text/command-text.ts";

export default class Rollback extends PlanCommand {
  static override summary = "Restore a key or a prefix to an earlier state.";
  static override description =
    `Restores the old values and deletes the keys that did not exist then. This undoes all later changes; to undo only some, use undo. It reaches back as far as the change log, by default 30 days. A key whose old value "compact --forget" has erased stays as it is, and the exit code is 6. The command shows its plan with the authors of the values that it replaces, and asks first. It writes new revisions, so it can be undone too.

${relativeTimeHelp}

${leaseHelp} ${planHelp}

${kubernetesHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --prefix --at 10m",
    "<%= config.bin %> <%= command.id %> config/ --prefix --rev 100 --dry-run",
    "<%= config.bin %> <%= command.id %> config/color --rev 100 --yes -m OPS-112",
  ];
  static override args = {
    key: keyArgument({ description: "A single key to restore, instead of --prefix." }),
  };
  static override flags = {
    prefix: prefixFlag({ description: "Restore all keys with this prefix." }),
    ...pointFlags("Restore the keys as they were"),
    ...planFlags,
    changes: changesFlag,
    ...inHelpGroup("KUBERNETES", { ...controllerFlags, "old-encryption-key": oldEncryptionKeyFlag }),
  };

  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(Rollback);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    const target = args.key ?? flags.prefix;
    if (target === undefined || args.key?.length === 0 || (args.key && flags.prefix)) {
      throw new UsageError(
        "exactly one of KEY and --prefix is required",
        'to restore all keys, use --prefix ""',
      );
    }
    if (!flags.rev && flags.at === undefined) {
      throw new UsageError(
        "the revision or time to roll back to is missing",
        "add --rev 100 or --at 10m; revisions start at 1, which is the empty store",
      );
    }
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    const range = args.key ? rangeOfKey(args.key) : connected.library.prefix(target);
    const progress = new ProgressLine(out, "reading");
    const store = await PastStore.open(connected, progress);
    await assertCanSplitAt(store, flags.at, keysIn(range)).finally(() => progress.clear());
    await reportLateTimes(out, store, flags.at);
    const options = {
      isExplicit: args.key !== undefined,
      acceptsOldEncryptionKey: flags["old-encryption-key"],
    };
    const targetWord: Word = args.key ?? ["--prefix", target];
    const commandAt = (revision: number): Command => ["rollback", targetWord, ["--rev", `${revision}`]];
    if (flags.at !== undefined && relativeFlagOf(parsed.raw) !== undefined) {
      const revision = await store.revisionAt(flags.at.getTime());
      this.repeatCommand = revision ? sameCommandText(commandAt(revision), parsed.raw) : undefined;
    }
    const makePlan = () =>
      planRollback(store, range, flags, this.spillFile, options).finally(() => progress.clear());
    const { plan, authors, operation, note, to, span, caveats } = await makePlan();
    assertNoRepetition(caveats, parsed.raw);
    if (plan.length + plan.counts.unchanged === 0) {
      const subject = `${args.key ? "key" : "a key with the prefix"} ${quotedKey(target)}`;
      const message = `${subject} exists neither now nor at revision ${to}`;
      throw args.key
        ? await keyNotFound(connected, { name: "rollback", key: args.key, parsed }, message)
        : new CommandError("NOT_FOUND", exitCode.notFound, message, "check the prefix and the revision");
    }
    const rejection = unattendedError(parsed.raw, commandAt(to));
    await this.carryOut(plan, rejection ? { ...flags, "dry-run": true } : flags, {
      connected,
      out,
      command: "rollback",
      note: flags.message ?? note,
      operation,
      fields: { toRevision: to, ...caveatFields(caveats) },
      caveats: printedCaveats(caveats),
      authors,
      overwriteCommand: commandText(...commandAt(to)),
      beforeWrite: (final) => recordUndoOnEtcd(store, out, final, span),
      replan: async () => ({ plan: (await makePlan()).plan }),
    });
    if (rejection !== undefined) throw rejection;
  }
}
