/** Implements `metastore import`, which makes keys match a file, a stream or a directory. */

import { createReadStream } from "node:fs";
import { basename } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  CommandError,
  countText,
  exitCode,
  keyFlag,
  type Output,
  prefixFlag,
  quotedKey,
  takeStdin,
} from "../cli/framework/index.ts";
import { patternFlags } from "../cli/framework/input/keys.ts";
import { ifRecorded } from "../cli/framework/operation.ts";
import { withProgress } from "../cli/framework/terminal/progress.ts";
import {
  countsText,
  namespaceOf,
  PlanCommand,
  type PlanRun,
  planFlags,
  planHelp,
  printPlan,
} from "../cli/plans/index.ts";
import {
  type EntrySink,
  formatOfFile,
  leaseModes,
  lineEndingWarning,
  type PlannedImport,
  planImport,
  readDirectory,
  readEntries,
  replacingPrefix,
  SortedInput,
  type TextFormat,
  takeOver,
  textFormats,
} from "../cli/transfer/index.ts";
import { keySetOf, newOperationId } from "../history/index.ts";
import { directoryImportIn, noOperationsText } from "../lib/api/stamp.ts";
import { fromBytes } from "../lib/bytes.ts";
import { documentLimitsHelp } from "../lib/documents/document-error.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

type PlanMode = Readonly<Record<"dry-run" | "keys" | "yes", boolean>>;

/** How `import` reports conflicts if its input is an export of the same cluster. */
const exportConflicts = {
  cause: "changed after the export",
  hint: "export the keys again and repeat your edit; to overwrite the later changes on purpose, add --force",
};

const discontinuedConflicts = {
  cause:
    "may have changed after the export, because the cluster was restored, recovered or created again, or is another cluster with the same ID",
  hint: "review the differences with --dry-run --force; to overwrite them, add --force",
};

const backupConflicts = {
  cause: "may have changed after the backup",
  hint: "to replace the later changes with the values from the backup, add --force",
};

const directoryConflicts = {
  cause: "something other than import --dir changed last",
  hint: "to keep such a change, make the directory match it: give the key's file the stored value, or remove the file of a deleted key; to overwrite the change, add --force, and select its key with --match",
};

/** How `import --dir` reports conflicts if the server does not record which command has made a write. */
const unrecordedConflicts = (reason: string) => ({
  cause: `may have a change that the directory lacks (${reason}, so an earlier import looks like any other write)`,
  hint: "review the differences with --dry-run --force; to keep a change, make the directory match it; to overwrite the changes, add --force",
});

export default class Import extends PlanCommand {
  static override summary =
    "Import keys from an export or a configuration file, writing only those that differ.";
  static override description =
    `Reads every format of export, and the output of get -o json, get -o jsonl, etcdctl get -w json and consul kv export. The whole input is validated and compared with the store before the first write.

Nested YAML and JSON become keys such as db/port. Numbers and booleans keep their text, a list is stored as JSON, and null as an empty value. A .env file is read as Node reads it, and an ambiguous line is rejected. A .properties file is read as Java reads it; on stdin, it needs --format properties. YAML tags such as !!binary are rejected.

A file can be UTF-8, or UTF-16 with a byte order mark, and has no size limit. One key with its value can take ${limits.importEntryBytesMax / 2 ** 20} MiB of it, as can a file under --dir, and the server's --max-request-bytes also applies. The limit counts a list, and a YAML mapping with an anchor, a merge key or braces, as one value. ${documentLimitsHelp}

If the input is an export of the same cluster, a key that was changed, deleted or created after the export is a conflict. If the cluster was since created again, or restored to an earlier state, every existing key that differs is a conflict. To restore an old export on purpose, use --force. From export --snapshot, missing keys are created, and any other difference from the backup is a conflict in any cluster. The command asks before it deletes keys.

A directory can be imported after every commit. With --dir, a key is a conflict if its last write was not an import --dir, unless the key was exported into the directory after that write. Once its file has the same value, the import takes the key over by writing that value again. A new file is a conflict only if the history shows that something else has deleted its key. etcd does not record what has written a key, so there a second change to a key needs --force.

--match and --exclude apply to the whole names of the keys in the store. A key that they leave out is never written, pruned or counted. --prune also keeps the keys that the patterns of an export have left out.

Keys with a lease, such as locks, are skipped and reported. If such a key has another value in the store than in the input, the exit code is 6. ${planHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config.yaml --dry-run",
    '<%= config.bin %> <%= command.id %> settings.json --prefix app/ --replace-prefix ""',
    "<%= config.bin %> <%= command.id %> config.yaml --prefix config/ --prune --check",
    "<%= config.bin %> export config/ | sed s/old/new/ | <%= config.bin %> <%= command.id %> -",
    "<%= config.bin %> <%= command.id %> --dir config --prefix config/ --prune",
    "<%= config.bin %> <%= command.id %> --dir config --prefix config/ --exclude '*/password' --prune --check --keys",
    "<%= config.bin %> export old/ | <%= config.bin %> <%= command.id %> - --replace-prefix old/ --prefix new/",
    'etcdctl get "" --prefix -w json | <%= config.bin %> <%= command.id %> -',
  ];
  static override args = {
    file: Args.string({ ignoreStdin: true, description: "File to read, or - for stdin." }),
  };
  static override flags = {
    format: Flags.option({
      options: textFormats,
      description: "Format of the input. Default: recognized from the file's extension and content.",
    })(),
    dir: Flags.string({
      description:
        "Read one key from each file under this directory, byte for byte. --prefix must be empty or end with a slash. .git and system files such as .DS_Store are skipped, and symbolic links are rejected, except those of a mounted ConfigMap or Secret.",
      helpValue: "<directory>",
      exclusive: ["format"],
    }),
    prefix: prefixFlag({
      description:
        "Prefix of all imported keys. It is added to the names in an env or properties file and to the file names under --dir. In the other formats, every key must already start with it, or with --replace-prefix.",
    }),
    "replace-prefix": keyFlag({
      description:
        "Replace this prefix, which every key in the input must have, with --prefix. Pass '' to put --prefix in front of every key.",
      helpValue: "<prefix>",
      dependsOn: ["prefix"],
      exclusive: ["dir"],
    }),
    ...patternFlags,
    prune: Flags.boolean({ description: "Delete the keys under --prefix that are not in the input." }),
    "ignore-existing": Flags.boolean({
      description:
        "Only create the keys that are missing, and leave existing keys as they are. Keys that were deleted after an export of the same cluster also need --force.",
      exclusive: ["prune"],
    }),
    partial: Flags.boolean({
      description: "Accept an incomplete export, such as one that was cut off or filtered with grep.",
      exclusive: ["prune", "dir"],
    }),
    leases: Flags.option({
      options: leaseModes,
      default: "skip" as const,
      description:
        "For keys that have a lease in the input or in the store: skip the key, ignore the input's lease (existing keys keep theirs, new keys get none), or keep that lease, which must exist. --prune never deletes a key with a lease.",
    })(),
    force: Flags.boolean({
      description:
        "Overwrite the conflicts, such as the changes that were made after the export, and accept an empty mapping such as {}.",
    }),
    check: Flags.boolean({
      description: "Print the differences without writing anything, and exit with code 6 if there are any.",
    }),
    ...planFlags,
    yes: {
      ...planFlags.yes,
      description: "Do not ask before deleting keys. A script needs this only if --prune deletes keys.",
    },
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Import);
    const out = this.outputFor(flags);
    if ((args.file === undefined) === (flags.dir === undefined)) {
      throw new UsageError(
        "import needs either FILE or --dir, but not both",
        "specify FILE, - for stdin, or --dir",
      );
    }
    if (flags.prune && !flags.prefix?.length) {
      throw new UsageError(
        "--prune requires a --prefix that is not empty",
        "add --prefix PREFIX; --prune deletes the keys under it that are not in the input",
      );
    }
    const { prefix = Buffer.alloc(0), match = [], exclude = [] } = flags;
    warnOfForeignPatterns(out, [...match, ...exclude], prefix);
    const selection = keySetOf({ match: match.map(fromBytes), exclude: exclude.map(fromBytes) });
    const connected = await this.connectToWrite(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    const input = await withProgress(out, "reading", async (progress) => {
      const sink = new SortedInput(this.spillFile, prefix, () => progress.advance(), selection);
      const oldPrefix = flags["replace-prefix"];
      await read(oldPrefix === undefined ? sink : replacingPrefix(oldPrefix, sink), args.file, flags);
      return sink;
    });
    for (const warning of input.warnings) out.notice(`Warning: ${warning}`);
    const planned = await withProgress(out, "comparing", (progress) => {
      progress.total = input.selectedCount;
      return planImport(connected.client, input, {
        namespace: namespaceOf(connected),
        prunes: flags.prune,
        ignoresExisting: flags["ignore-existing"],
        acceptsPartial: flags.partial,
        acceptsEmpty: flags.force,
        overridesConflicts: flags.force || flags.check,
        isDirectory: flags.dir !== undefined,
        takesOver: !flags.check,
        leases: flags.leases,
        onProgress: (count) => progress.advance(count),
      });
    });
    if (flags.check) return check(out, planned, flags.keys);
    const { plan, isExport, isDiscontinued, leasesDropped } = planned;
    const conflicts = isDiscontinued ? discontinuedConflicts : exportConflicts;
    if (leasesDropped > 0 && !out.isJson) {
      out.notice(
        `Warning: the lease of ${countText(leasesDropped, "new key")} is ignored, and keys without a lease never expire. See --leases.`,
      );
    }
    const run: PlanRun = {
      connected,
      out,
      command: "import",
      note: flags.message ?? defaultNote(args.file ?? flags.dir!),
      fields: { leasesDropped },
      ...(isExport && { conflicts: input.isFromBackup ? backupConflicts : conflicts }),
    };
    const mode = {
      "dry-run": flags["dry-run"],
      keys: flags.keys,
      yes: flags.yes || plan.counts.delete === 0,
    };
    if (flags.dir === undefined) await this.carryOut(plan, mode, run);
    else await this.#importDirectory(planned, mode, run);
  }

  async #importDirectory({ plan, takeovers }: PlannedImport, mode: PlanMode, run: PlanRun): Promise<void> {
    const { connected, out, note } = run;
    const warning = mode["dry-run"] || !mode.yes || out.isJson ? undefined : lineEndingWarning(plan);
    if (warning !== undefined) out.notice(`Warning: ${warning}`);
    const newLabel = (): string | undefined => {
      const id = connected.options.operation ?? newOperationId(plan.base);
      return id && directoryImportIn(id);
    };
    const operation = await ifRecorded(connected.client, newLabel());
    if (operation === undefined) {
      const conflicts = unrecordedConflicts(noOperationsText[plan.base.timelineId ? "upgrade" : "etcd"]);
      return this.carryOut(plan, mode, { ...run, conflicts, fields: { ...run.fields, takenOver: 0 } });
    }
    // With an operation of their own, the takeovers stay out of an undo of the import.
    const writeTakeovers = () => takeOver(connected, out, takeovers, { note, operation: newLabel() });
    if (!mode["dry-run"] && plan.writeCount === 0) await writeTakeovers();
    await this.carryOut(plan, mode, {
      ...run,
      operation,
      conflicts: directoryConflicts,
      fields: { ...run.fields, takenOver: takeovers.length },
      beforeWrite: writeTakeovers,
    });
    if (mode["dry-run"] && takeovers.length > 0 && !out.isJson)
      out.notice(`It would take over ${countText(takeovers.length, "key")} with the directory's value.`);
  }
}

async function read(
  sink: EntrySink,
  file: string | undefined,
  flags: { readonly dir?: string | undefined; readonly format?: TextFormat | undefined },
): Promise<void> {
  try {
    if (file === undefined) return await readDirectory(flags.dir!, sink);
    // A file named .json often holds JSON Lines, so its content decides.
    const named = formatOfFile(file);
    const format = flags.format ?? (named === "json" ? undefined : named);
    if (file === "-") await readEntries(takeStdin(), format, sink, "stdin");
    else await readEntries(createReadStream(file), format, sink, file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    const message = `cannot read ${file === "-" ? "stdin" : (file ?? flags.dir)}: ${(error as Error).message}`;
    const alternative = file === undefined ? "for a file, leave out --dir" : "for a directory, use --dir";
    throw new UsageError(message, `check the path and its permissions; ${alternative}`);
  }
}

/** A pattern that names a file or an exported key instead of a key in the store would silently protect nothing. */
function warnOfForeignPatterns(out: Output, patterns: readonly Buffer[], prefix: Buffer): void {
  for (const pattern of patterns) {
    if (!keySetOf({ match: [fromBytes(pattern)] }).leavesOut(fromBytes(prefix))) continue;
    out.notice(
      `Warning: the pattern ${quotedKey(pattern)} matches no key under ${quotedKey(prefix)}. A pattern must match the whole name of a key in the store.`,
    );
  }
}

function defaultNote(path: string): string {
  const note = `import ${basename(path)}`;
  return path === "-" || Buffer.byteLength(note) > limits.noteBytesMax ? "import" : note;
}

/** Implements `--check`. A key with a lease is drift only if it takes the place of a permanent key of the input. */
async function check(out: Output, { plan, blocked }: PlannedImport, isKeysOnly: boolean): Promise<void> {
  const differences = plan.writeCount + blocked;
  await printPlan(out, plan, { equal: differences === 0 }, { isKeysOnly });
  if (differences > 0) {
    throw new CommandError(
      "CONDITION_FAILED",
      exitCode.conditionFailed,
      `the store differs from the input in ${countText(differences, "key")}`,
      blocked === 0
        ? "update the input, or import it without --check"
        : `an import would skip ${countText(blocked, "key")} with a lease in the store; update the input, wait for the lease to end, or see --leases`,
    );
  }
  const exception = plan.counts.leased > 0 ? ", except for keys with a lease" : "";
  if (!out.isJson) out.notice(`The store matches the input${exception}: ${countsText(plan.counts)}.`);
}
