/** Implements `metastore import`, which makes keys match a file, a stream or a directory. */

import { createReadStream } from "node:fs";
import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  countText,
  keyFlag,
  type Output,
  takeStdin,
  toJsonField,
  toLine,
} from "../cli/index.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import { confirm, yesFlag } from "../cli/terminal/confirm.ts";
import { withProgress } from "../cli/terminal/progress.ts";
import { unifiedDiff } from "../cli/terminal/unified-diff.ts";
import {
  applyPlan,
  type EntrySink,
  formatOfFile,
  leaseModes,
  makePlan,
  type Plan,
  readDirectory,
  readEntries,
  replacingPrefix,
  SortedInput,
  Spool,
  type TextFormat,
  textFormats,
} from "../cli/transfer/index.ts";
import { toBytes } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

/** Maximum number of keys that are listed before the user is asked to confirm their deletion. */
const LISTED_KEYS_MAX = 20;

export default class Import extends ConnectedCommand {
  static override summary = "Import keys from an export, writing only those that differ.";
  static override description =
    `Reads every format of export, and the output of get -o json, get -o jsonl, etcdctl get -w json and consul kv export. The whole input is validated and compared with the store before the first write.

Changes are written in key order, deletions last, in transactions of up to ${limits.txnOpsMax} keys. A larger import is not atomic: if it fails, the error says what was written, and running it again completes it. If another client changes a key between its comparison and its write, the import stops with exit code 6.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config.yaml --dry-run",
    "<%= config.bin %> export --prefix /config/ | sed s/old/new/ | <%= config.bin %> <%= command.id %> -",
    "<%= config.bin %> <%= command.id %> --dir config --prefix /config/ --prune",
    "<%= config.bin %> export old/ --prefix | <%= config.bin %> <%= command.id %> - --replace-prefix old/ --prefix new/",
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
        "Read one key from each file under this directory. --prefix must be empty or end with a slash. .git is skipped, and symbolic links are rejected.",
      helpValue: "<directory>",
      exclusive: ["format"],
    }),
    prefix: Flags.string({
      description:
        "Prefix of all imported keys. It is added to the variable names of an env file and to the file names under --dir. In the other formats, every key must already start with it, or with --replace-prefix.",
      helpValue: "<prefix>",
    }),
    "replace-prefix": keyFlag({
      description: "Replace this prefix, which every key in the input must have, with --prefix.",
      helpValue: "<prefix>",
      dependsOn: ["prefix"],
      exclusive: ["dir"],
    }),
    prune: Flags.boolean({ description: "Delete the keys under --prefix that are not in the input." }),
    partial: Flags.boolean({
      description: "Accept an incomplete export, such as one that was cut off or filtered with grep.",
      exclusive: ["prune", "dir"],
    }),
    leases: Flags.option({
      options: leaseModes,
      default: "ignore" as const,
      description:
        "For keys that have a lease in the input: ignore the lease (existing keys keep theirs, new keys get none), skip the key, or keep the lease, which must exist.",
    })(),
    "dry-run": Flags.boolean({ description: "Print the changes as a diff, without writing anything." }),
    yes: yesFlag,
  };

  #spool: Spool | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Import);
    const out = this.outputFor(flags);
    if ((args.file === undefined) === (flags.dir === undefined)) {
      throw new UsageError(
        "import needs either FILE or --dir, but not both",
        "specify FILE, - for stdin, or --dir",
      );
    }
    if (flags.prune && !flags.prefix) {
      throw new UsageError(
        "--prune requires a --prefix that is not empty",
        "add --prefix PREFIX; --prune deletes the keys under it that are not in the input",
      );
    }
    const connected = await this.connect(flags, { responseBytesMax: limits.bulkResponseBytesMax });
    const spool = new Spool();
    this.#spool = spool;
    const input = await withProgress(out, "reading", async (progress) => {
      const sink = new SortedInput(spool, Buffer.from(flags.prefix ?? ""), () => progress.advance());
      const oldPrefix = flags["replace-prefix"];
      await read(oldPrefix === undefined ? sink : replacingPrefix(oldPrefix, sink), args.file, flags);
      return sink;
    });
    for (const warning of input.warnings) out.notice(`Warning: ${warning}`);
    const plan = await withProgress(out, "comparing", (progress) => {
      progress.total = input.count;
      const options = {
        prunes: flags.prune,
        acceptsPartial: flags.partial,
        leases: flags.leases,
        recordsBefore: flags["dry-run"],
      };
      return makePlan(connected, input, { ...options, onProgress: (count) => progress.advance(count) });
    });
    if (plan.leasesDropped > 0 && !out.isJson) {
      out.notice(
        `Warning: the lease of ${countText(plan.leasesDropped, "new key")} is ignored, and keys without a lease never expire. See --leases.`,
      );
    }
    if (flags["dry-run"]) return printPlan(out, plan);
    if (plan.counts.delete > 0) await confirmDeletes(plan, flags.yes);
    const revision = await withProgress(out, "writing", (progress) => {
      progress.total = plan.counts.create + plan.counts.update + plan.counts.delete;
      return applyPlan(connected, plan, (count) => progress.advance(count));
    });
    if (out.isJson) return out.json({ revision, ...totalsOf(plan), leasesDropped: plan.leasesDropped });
    await out.line(totalsText(plan));
    if (revision !== undefined) out.remark(`rev ${revision}`);
  }

  protected override async dispose(): Promise<void> {
    await super.dispose();
    this.#spool?.close();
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
    await readEntries(file === "-" ? takeStdin() : createReadStream(file), format, sink);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    const message = `cannot read ${file === "-" ? "stdin" : (file ?? flags.dir)}: ${(error as Error).message}`;
    throw new UsageError(message, "check the path and its permissions; for a directory, use --dir");
  }
}

function totalsOf({ counts }: Plan): Record<string, number> {
  const { create: created, update: updated, delete: deleted, unchanged, skipped } = counts;
  return { created, updated, deleted, unchanged, skipped };
}

function totalsText(plan: Plan): string {
  const shown = Object.entries(totalsOf(plan)).filter(([name, count]) => name !== "skipped" || count > 0);
  return shown.map(([name, count]) => `${count} ${name}`).join(", ");
}

async function printPlan(out: Output, plan: Plan): Promise<void> {
  const list = new ListPrinter(out, "changes");
  for (const changes of [plan.puts, plan.deletes]) {
    for (const { action, lease, ...change } of changes) {
      const key = toBytes(change.key);
      const [before, after] = [change.before, change.after].map(
        (extent) => extent && plan.spool.read(extent),
      );
      if (out.isJson) {
        const values = {
          ...(before && toJsonField("prevValue", before)),
          ...(after && toJsonField("value", after)),
        };
        await list.add({ action, ...toJsonField("key", key), ...values, ...(lease && { lease }) }, "");
      } else {
        const diff = unifiedDiff({ key, before, after }, out);
        await (diff === ""
          ? out.line(`Key ${toLine(key)} keeps its value; its lease changes to ${lease}`)
          : out.bytes(diff));
      }
    }
  }
  await list.end({ dryRun: true, ...totalsOf(plan), leasesDropped: plan.leasesDropped });
  if (!out.isJson) out.notice(`Dry run, nothing was written. The result would be: ${totalsText(plan)}.`);
}

function confirmDeletes({ deletes, counts }: Plan, yes: boolean): Promise<void> {
  const details: string[] = [];
  for (const { key } of deletes) {
    if (details.push(`delete ${toLine(toBytes(key))}`) === LISTED_KEYS_MAX) break;
  }
  if (counts.delete > details.length)
    details.push(`and ${counts.delete - details.length} more (see --dry-run)`);
  const action = `delete ${countText(counts.delete, "key")}, create ${counts.create} and update ${counts.update}`;
  return confirm({ action, details, yes });
}
