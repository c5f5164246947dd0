/** Implements `metastore undo`, which takes back the chosen changes and keeps all others. */

import { Flags } from "@oclif/core";
import { CommandError, type Connected, exitCode, keyArgument, type Output } from "../cli/framework/index.ts";
import { timeHelp } from "../cli/framework/input/points.ts";
import { canPrompt } from "../cli/framework/terminal/confirm.ts";
import { ProgressLine } from "../cli/framework/terminal/progress.ts";
import {
  assertCanSplitAt,
  assertSupports,
  gapCommandError,
  PastStore,
  recordUndoOnEtcd,
  reportLatePeriod,
  reportRecorder,
} from "../cli/past/index.ts";
import { controllerFlags, PlanCommand, type PlanRun, planFlags, planHelp } from "../cli/plans/index.ts";
import {
  inHelpGroup,
  kubernetesHelp,
  leaseHelp,
  oldEncryptionKeyFlag,
  relativeTimeHelp,
  selectionFlags,
} from "../cli/undo/flags.ts";
import {
  announceCaveats,
  assertNoKeyFlags,
  assertNoRepetition,
  type CliChoice,
  caveatFields,
  caveatLines,
  mergeFields,
  mergeHints,
  offerMerge,
  parseChoice,
  pickChanges,
  pickNote,
  printedCaveats,
  relativeFlagOf,
  repeatCommandOf,
  sameCommandText,
  startAuthUndo,
  type Tokens,
  unattendedError,
  undoAuth,
} from "../cli/undo/index.ts";
import { keySetOf, UndoError } from "../history/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { commandText, type Word } from "../lib/text/command-text.ts";
import {
  type Choice,
  type Command,
  commandFor,
  type Filter,
  findPeriodEdges,
  type PlannedUndo,
  planUndo,
  selectChoice,
} from "../undo/index.ts";

/** The default note of changes to users and roles. That of a plan also names its revisions. */
const AUTH_NOTE = "undo";

/** The flags without which a suggested command would fail, or make another plan. */
const REPEATED_FLAGS = ["merge", "keys", "skip-gaps", "earlier-encrypted", "old-encryption-key"] as const;

type UndoFlags = Readonly<
  Record<"dry-run" | "yes" | "overwrite" | (typeof REPEATED_FLAGS)[number], boolean>
> & {
  readonly message: string | undefined;
  readonly raw: Tokens;
};

/** What an undo reads from, and prints to. */
interface Session {
  readonly connected: Connected;
  readonly out: Output;
  readonly store: PastStore;
  readonly progress: ProgressLine;
}

/** Returns a shared flag with another description. That of a main flag must fit on one line. */
function describedAs<T extends object>(flag: T, description: string): T {
  return { ...flag, description };
}

export default class Undo extends PlanCommand {
  static override summary = "Choose changes from a list, and take them back.";
  static override description =
    `Lists what was changed recently, such as a deploy, an import or a deleted prefix. After you choose, it shows its plan and asks. It reaches back as far as the change log, by default 30 days. An undo can be undone too.

In a script, pass --yes and the ID that a command or "metastore log" has printed. An ID selects only the changes that it was printed for, and prefixes and flags can only narrow it. With --all, the command takes back everything that the flags match, and needs --since, --rev, --by or --note. --note then selects the note that equals its text, or else the only one that contains it.

--by takes a user, a certificate name, an address or an unverified name. In a pattern, \\x2a stands for a star. --by and --match can be repeated.

${timeHelp} ${relativeTimeHelp}

A key that was changed again later is a conflict, and keeps its value unless you add --overwrite. The result names such keys and who changed them, and the exit code is 6. It is 8 if a chosen change can no longer be read. With --overwrite, the plan names the changes that it discards.

The result also names the conflicts that --merge resolves. It treats an array as one field, and never merges binary values or Kubernetes' objects. With --merge and --overwrite, only the keys that cannot be merged are overwritten.

${leaseHelp}

With the root role, the list also has the changes to users and roles. --all leaves them out. --auth implies --all for only those changes, and takes the names user/NAME and role/NAME. They cannot be merged or overwritten. A removed user gets its password and roles back, and a removed role its permissions and users. A user whose earlier password has expired with the change log is skipped, and the exit code is 8. That is not atomic. If it is interrupted, run the command that it prints.

${planHelp}

The deletion of a Kubernetes object is one entry, with what it took along. To undo a prune or "helm uninstall", select its period with --all --deleted. If several objects of one name were deleted, the result has the command for each. For --kubernetes-namespace, that includes the day before its latest deletion. ${kubernetesHelp}`;
  // The examples and the main flags fill the first screen of a terminal with 80 columns and 24 lines.
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> config/ --by deploy --since yesterday",
    '<%= config.bin %> <%= command.id %> 4711+139.k3j9x --yes -m "bad deploy"',
    "<%= config.bin %> <%= command.id %> config/ --all --deleted --since 10m --dry-run",
    "<%= config.bin %> <%= command.id %> auth:4711.k3j9x2",
    "<%= config.bin %> <%= command.id %> --kubernetes-namespace shop",
  ];
  static override args = {
    target: keyArgument({
      multiple: true,
      description:
        "IDs, revisions (4711) or ranges of revisions (4711..4720), followed by prefixes. Default: all keys that you may read.",
    }),
  };
  static override flags = {
    ...inHelpGroup("MAIN", {
      "dry-run": describedAs(planFlags["dry-run"], "Print the plan as a diff, and write nothing."),
      yes: describedAs(planFlags.yes, "Do not ask before writing. Scripts need this."),
      all: Flags.boolean({ description: "Undo everything that matches, without a list." }),
      since: describedAs(selectionFlags.since, "Select the changes from this time on, such as 20m."),
      by: describedAs(selectionFlags.by, "Select the changes of this author."),
      deleted: selectionFlags.deleted,
      match: describedAs(selectionFlags.match, "Select the keys that match. * stands for any text."),
      overwrite: Flags.boolean({ description: "Also restore keys that others have changed since." }),
      auth: {
        ...selectionFlags.auth,
        description: "Undo changes to users and roles instead of keys.",
        exclusive: ["rev", "merge", "overwrite", "skip-gaps"],
      },
    }),
    ...inHelpGroup("SELECTION", {
      until: selectionFlags.until,
      rev: selectionFlags.rev,
      note: selectionFlags.note,
      exclude: selectionFlags.exclude,
      prefix: selectionFlags.prefix,
    }),
    ...inHelpGroup("OTHER", {
      merge: Flags.boolean({
        description:
          "If others have since changed other fields of a JSON object or other lines of a text, keep their changes and take back only the chosen ones.",
      }),
      message: planFlags.message,
      keys: planFlags.keys,
      "skip-gaps": Flags.boolean({
        description:
          "Continue although a part of the selected period can no longer be read. On a terminal, the command asks instead.",
      }),
      changes: selectionFlags.changes,
    }),
    ...inHelpGroup("KUBERNETES", {
      "kubernetes-namespace": Flags.string({
        description:
          "Undo the latest deletion of this Kubernetes namespace. If the cluster has its own --etcd-prefix, also pass that prefix. If Namespace objects are encrypted, also pass the revisions of the deletion as FIRST..LAST.",
        helpValue: "<name>",
        exclusive: ["since", "until", "rev", "by", "note", "match", "auth"],
      }),
      ...controllerFlags,
      "earlier-encrypted": Flags.boolean({
        description:
          "If an encrypted Kubernetes object was written just before its removal, restore the version before that, which is not marked for deletion.",
      }),
      "old-encryption-key": oldEncryptionKeyFlag,
    }),
  };

  protected override readsChangeLog = true;

  protected override async execute(): Promise<void> {
    const { args, flags: parsedFlags, raw } = await this.parse(Undo);
    const flags = { ...parsedFlags, raw };
    const out = this.outputFor(flags);
    const { authIds, ...parsed } = parseChoice(args.target ?? [], flags);
    const { merge, overwrite, "kubernetes-namespace": namespace } = flags;
    assertNoKeyFlags(authIds, { merge, overwrite, "kubernetes-namespace": namespace });
    const given = withNamespace(parsed, namespace);
    const isAll = flags.all || flags.auth;
    const isNamed =
      authIds.length > 0 || Boolean(given.ids?.length) || (given.namespace ?? flags.rev) !== undefined;
    if (!isNamed) (isAll ? assertSelective : assertCanPick)(given.filter, flags.yes);
    const connected = await this.connect(flags, {
      maxResponseBytes: limits.bulkResponseBytesMax,
      note: AUTH_NOTE,
    });
    if (flags.auth || authIds.length > 0) return this.#undoAuth({ ...given, authIds }, flags, connected, out);
    const progress = new ProgressLine(out, "reading");
    const store = await PastStore.open(connected, progress);
    const session = { connected, out, store, progress };
    await assertSupports(store, given.filter);
    await reportRecorder(out, store);
    const isPicked = !isNamed && !isAll;
    const isKeysOnly = merge || overwrite || Boolean(connected.options.namespace);
    const choice: CliChoice = isPicked ? await pick(given.filter, session, isKeysOnly) : given;
    if (choice.authIds?.length) return this.#undoAuth(choice, flags, connected, out);
    if (!isNamed && !choice.ids?.length)
      for (const time of [given.filter.since, given.filter.until])
        await assertCanSplitAt(store, time, keySetOf(given.filter)).finally(() => progress.clear());
    if (!isPicked) await reportLatePeriod(out, store, given.filter);
    await withOneNote(choice, flags, (each) => this.#undo(each, flags, session));
  }

  async #undoAuth(choice: CliChoice, flags: UndoFlags, connected: Connected, out: Output): Promise<void> {
    const marked = this.reconnectWithOperation(connected, await startAuthUndo(connected.client));
    await withOneNote(choice, flags, (each) => undoAuth(marked, each, out, flags, AUTH_NOTE));
  }

  async #undo(choice: Choice, givenFlags: UndoFlags, session: Session): Promise<void> {
    const { planned, flags } = await this.#planWithMergeOffer(choice, givenFlags, session);
    this.repeatCommand = await fixedCommandFor(choice, flags.raw, session);
    const accepted = await announceCaveats(planned, flags, session);
    assertNoRepetition(planned.caveats, flags.raw);
    const repeatCommand = repeatCommandOf(choice, planned.selectedSpan);
    const rejection = unattendedError(flags.raw, repeatCommand);
    const { connected, out, store } = session;
    await this.carryOut(planned.plan, rejection ? { ...flags, "dry-run": true } : flags, {
      ...reportOf(planned, flags, repeatCommand),
      connected,
      out,
      accepted,
      beforeWrite: (final) => recordUndoOnEtcd(store, out, final, planned.selectedSpan),
      replan: async () => {
        const { plan, caveats } = await this.#plan(choice, flags, session);
        return { plan, caveats: printedCaveats(caveats) };
      },
    });
    if (rejection !== undefined) throw rejection;
  }

  /** Returns the plan, and the flags that describe it. They include --merge if the user has accepted that offer. */
  async #planWithMergeOffer(
    choice: Choice,
    flags: UndoFlags,
    session: Session,
  ): Promise<{ readonly planned: PlannedUndo; readonly flags: UndoFlags }> {
    const planned = await this.#plan(choice, flags, session).catch((error) =>
      explainFailedPlan(error, choice, session),
    );
    if (!(await offerMerge(planned.mergeableKeys, flags))) return { planned, flags };
    const raw = [...flags.raw, { flag: "merge", input: "--merge" }];
    return this.#planWithMergeOffer(choice, { ...flags, merge: true, raw }, session);
  }

  #plan(choice: Choice, flags: UndoFlags, { store, progress }: Session): Promise<PlannedUndo> {
    return planUndo(store, choice, {
      lists: this.spillFile,
      overwrites: flags.overwrite,
      merges: flags.merge,
      prefersEarlierEncrypted: flags["earlier-encrypted"],
      acceptsOldEncryptionKey: flags["old-encryption-key"],
    }).finally(() => progress.clear());
  }
}

/** Returns the command line with revisions that hints suggest instead of repeating one with a relative time. */
async function fixedCommandFor(choice: Choice, raw: Tokens, { store }: Session): Promise<string | undefined> {
  if (relativeFlagOf(raw) === undefined) return undefined;
  // Without --until, a repetition must also select the rest of a deletion that is still in progress.
  const { from, to } = (await selectChoice(store, { filter: choice.filter })).query;
  const repeated = repeatCommandOf(choice, { from, to: choice.filter.until && to });
  return repeated && sameCommandText(repeated, raw);
}

/** Returns what accompanies the steps of a plan when it is shown, written and reported. */
function reportOf(
  { span, authors, operation, note, caveats, mergeableKeys }: PlannedUndo,
  flags: UndoFlags,
  repeatCommand: Command | undefined,
): Omit<PlanRun, "connected" | "out"> {
  const repeatedFlags = REPEATED_FLAGS.filter((name) => flags[name]).map((name): Word => [`--${name}`]);
  const commandWith = (flag: Word) => repeatCommand && commandText(...repeatCommand, ...repeatedFlags, flag);
  return {
    command: "undo",
    note: flags.message ?? note,
    operation,
    fields: {
      fromRevision: span?.from ?? null,
      toRevision: span?.to ?? null,
      neighbours: [],
      ...caveatFields(caveats),
      ...mergeFields(mergeableKeys),
    },
    authors,
    caveats: [...printedCaveats(caveats), ...mergeHints(mergeableKeys, commandWith(["--merge"]))],
    overwriteCommand: commandWith(["--overwrite"]),
  };
}

/** @throws CommandError (exit code 3) if there is nothing to choose. */
async function pick(filter: Filter, session: Session, isKeysOnly: boolean): Promise<CliChoice> {
  const { out, store, progress } = session;
  await printPeriodEdges({ filter }, session);
  await reportLatePeriod(out, store, filter);
  const choice = await pickChanges(out, progress, store, filter, isKeysOnly);
  if (choice !== undefined) return choice;
  const hint = `"${commandText(...commandFor(filter, "log"), ["--keys"])}" lists all changes, including those to keys with leases`;
  throw new CommandError("NOT_FOUND", exitCode.notFound, "found no change set to undo", hint);
}

/** Names the changes just outside a period, where there is no plan whose caveats would. */
async function printPeriodEdges(choice: Choice, { out, store, progress }: Session): Promise<void> {
  const edges = await findPeriodEdges(store, choice, "undo").finally(() => progress.clear());
  for (const line of edges.flatMap(caveatLines)) out.notice(line);
}

async function explainFailedPlan(error: unknown, choice: Choice, session: Session): Promise<never> {
  if (error instanceof UndoError && error.problem.kind === "nothingSelected")
    await printPeriodEdges(choice, session);
  return withoutWiderAdvice(error, session.store);
}

/** The usual advice at a gap is to select the later revisions. Here that would undo everything except the mistake. */
async function withoutWiderAdvice(error: unknown, { stamps }: PastStore): Promise<never> {
  if (!(error instanceof UndoError) || error.problem.kind !== "gap") throw error;
  const { gaps } = error.problem;
  if (gaps[0]?.isBeforeGrant) throw gapCommandError(gaps, "ask a user with the root role");
  const isMetaStore = await stamps.isSupported();
  throw gapCommandError(
    gaps,
    isMetaStore
      ? `"${commandText("cluster status", ["--once"])}" shows how far back undo reaches`
      : `with etcd, --changes must name the directory of "${commandText("record")}"`,
  );
}

/** Runs an undo, and runs it again with the note that the user chooses if several match. */
async function withOneNote(
  choice: CliChoice,
  { yes }: UndoFlags,
  undo: (choice: CliChoice) => Promise<void>,
): Promise<void> {
  await undo(choice).catch(async (error) => {
    if (!(error instanceof UndoError) || error.problem.kind !== "severalNotes" || yes || !canPrompt())
      throw error;
    await undo({ ...choice, filter: { ...choice.filter, note: await pickNote(error.problem.notes) } });
  });
}

function withNamespace(choice: Choice, namespace: string | undefined): Choice {
  if (namespace === undefined) return choice;
  const { filter, ids: [revisions, ...others] = [] } = choice;
  if (others.length > 0 || revisions?.text.includes("..") === false)
    throw new UsageError(
      "--kubernetes-namespace takes no ID",
      "to undo an earlier deletion, pass only its ID",
    );
  return { filter: { ...filter, revisions }, namespace };
}

function assertSelective({ since, authors, note }: Filter): void {
  if ((since ?? authors ?? note) !== undefined) return;
  throw new UsageError(
    "the changes to undo are not specified",
    `add --since, --by or --note, or choose from a list with "${commandText("undo")}"`,
  );
}

function assertCanPick(filter: Filter, yes: boolean): void {
  if (!yes && canPrompt()) return;
  const cutId = filter.prefixes?.find((prefix) => /^op\d+-[\da-z]{0,9}$/.test(prefix));
  if (cutId !== undefined)
    throw new UsageError(
      `${cutId} looks like an incomplete ID`,
      `"${commandText("log")}" prints the whole IDs; for a prefix of keys, run "${commandText(...commandFor(filter, "log"))}"`,
    );
  const all =
    (filter.since ?? filter.authors ?? filter.note) === undefined
      ? ""
      : "; to undo everything that matches, add --all";
  throw new UsageError(
    `the change set to undo is not specified, and ${yes ? "--yes turns off the list" : "there is no terminal to choose one on"}`,
    `"${commandText(...commandFor(filter, "log"))}" prints the IDs; then run "${commandText("undo", "ID", ["--yes"])}"${all}`,
  );
}
