/** Implements `metastore log`, which lists the revisions that changed the keys under a prefix. */

import { Flags } from "@oclif/core";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import {
  ConnectedCommand,
  countText,
  keyText,
  type Output,
  parseWholeNumber,
  shellWord,
  withProgramName,
} from "../tools/cli/index.ts";
import { prefixesArg, selectionFlags } from "../tools/undo/flags.ts";
import {
  gapError,
  keySetOf,
  LogPrinter,
  LogReader,
  PastReader,
  Selection,
  totalOf,
} from "../tools/undo/index.ts";

/** Number of past revisions that are listed on a terminal or with --follow, if no flag says how far back to go. */
const defaultLimit = 20;

export default class Log extends ConnectedCommand {
  static override summary = "List who changed the keys under a prefix, newest first.";
  static override description =
    `Shows each revision with its time, author and note, and the selected keys that it created, changed or deleted. A revision that changed many keys is summarized. To undo the listed changes, run revert with the same arguments.

Compacted changes are read from the change log, which by default reaches back 30 days. A message on stderr says where the history starts. The exit code is 8 if the change log has a gap, or if nothing was found because the selected changes are too old.

In a pipe, prints one REVISION<TAB>TIME<TAB>AUTHOR<TAB>NOTE<TAB>CHANGES line per revision, or per key with --keys. With --auth, there is no REVISION. A missing field is "-". etcd records no times, authors or notes, so select its revisions with --rev or --limit.

In JSON, the field omitted counts the keys that a record leaves out. With --keys or --patch, they follow in further records of the same revision.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --since 2d --by deploy",
    "<%= config.bin %> <%= command.id %> config/ --deleted --by alice",
    "<%= config.bin %> <%= command.id %> config/ --rev 4711 --patch",
    "<%= config.bin %> <%= command.id %> --match '*/db/password'",
    "<%= config.bin %> <%= command.id %> --auth --since 2d",
    "<%= config.bin %> <%= command.id %> --follow -o jsonl",
  ];
  static override args = { prefix: prefixesArg };
  static override flags = {
    ...selectionFlags,
    limit: Flags.custom<number>({
      char: "n",
      description: `Maximum number of past revisions to list, or 0 for all. Default: ${defaultLimit} on a terminal and with --follow, unless --since or --rev is given.`,
      helpValue: "<revisions>",
      parse: async (text) => parseWholeNumber(text, "--limit"),
    })(),
    keys: Flags.boolean({ description: "Print every changed key.", exclusive: ["patch"] }),
    patch: Flags.boolean({ char: "p", description: "Print a unified diff of every changed key." }),
    follow: Flags.boolean({
      char: "f",
      description: "List the revisions oldest first, and keep printing new ones.",
      exclusive: ["at"],
    }),
  };

  protected override readsPastRevisions = true;

  #reader: LogReader | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Log);
    const out = this.outputFor(flags);
    const { follow, rev } = flags;
    const prefixes = args.prefix ?? [];
    const openRev = follow && rev !== undefined && !rev.includes("..") ? `${rev}..` : rev;
    const selection = new Selection(keySetOf(prefixes, flags), { ...flags, rev: openRev });
    if (follow) assertFollowable(selection);
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    await this.exitWhenPipeCloses();
    if (flags.auth)
      return (await import("../tools/undo/auth.ts")).logAuth(connected.client, selection, out, flags.limit);
    const pastReader = new PastReader(connected.client, out);
    const period = await pastReader.periodOf(selection, { mayStartLater: follow });
    const detail = flags.patch ? "patch" : flags.keys ? "keys" : "summary";
    const reader = new LogReader(pastReader, { selection, period, detail });
    this.#reader = reader;
    const repeat = (flag: string, values: readonly string[] = []) => values.flatMap((value) => [flag, value]);
    const words = [
      ...prefixes.filter(({ length }) => length > 0).map(keyText),
      ...repeat("--match", flags.match?.map(keyText)),
      ...repeat("--exclude", flags.exclude?.map(keyText)),
    ].map(shellWord);
    const suggest = (command: string, ...more: string[]): string =>
      withProgramName(this.hintFor(["metastore", command, ...words, ...more].join(" ")));
    const keysCommand = (revision: number | string) => suggest("log", `--rev ${revision} --keys`);
    const printer = new LogPrinter(out, reader, { detail, isEndless: follow === true, keysCommand });
    const limit =
      flags.limit ?? ((follow || out.format === "table") && !selection.hasStart ? defaultLimit : 0);

    if (follow) {
      const entries = reader.follow(limit, {
        onLive: () => {
          pastReader.progress.clear();
          reportOmissions(out, pastReader, reader, selection, false);
          out.remark("waiting for changes; press Ctrl-C to stop");
        },
        onInterrupted: ({ endpoint, message }) =>
          out.notice(`${endpoint} is unavailable: ${message}; retrying`),
      });
      for await (const entry of entries) {
        pastReader.progress.clear();
        await printer.print(entry);
      }
    }

    let count = 0;
    let stoppedAt: number | undefined;
    let isSummarized = false;
    try {
      for await (const entry of reader.newestFirst(limit)) {
        pastReader.progress.clear();
        await printer.print(entry);
        isSummarized ||= detail === "summary" && totalOf(entry) > entry.changes.length;
        if (++count !== limit) continue;
        if (entry.revision > Math.max(period.from, 2)) stoppedAt = entry.revision;
        break;
      }
    } finally {
      pastReader.progress.clear();
    }
    const start = reader.gaps.find(({ isStart }) => isStart);
    await printer.end({
      more: stoppedAt !== undefined,
      compactRevision: start === undefined ? null : start.to + 1,
      gaps: reader.gaps.filter((gap) => gap !== start).map(({ from, to }) => ({ from, to })),
    });
    if (stoppedAt !== undefined) out.remark(`stopped at revision ${stoppedAt}; add --limit 0 to list all`);
    if (isSummarized && out.format === "simple") out.notice(`To list all keys: ${keysCommand("REV")}`);
    reportOmissions(out, pastReader, reader, selection, count === 0 && selection.hasStart);
    if (count === 0) out.remark("no changes found");
    else if (selection.hasStart && stoppedAt === undefined)
      out.remark("if all of these are the mistake, run revert with the same arguments");
    else out.remark(`to undo a revision: ${suggest("revert REV")}`);
  }

  protected override async dispose(): Promise<void> {
    this.#reader?.close();
    await super.dispose();
  }
}

function assertFollowable({ revisions, keys }: Selection): void {
  if (revisions?.to !== undefined)
    throw new UsageError(
      "--follow cannot stop at a revision",
      `use --rev ${revisions.from}.., or omit --follow`,
    );
  if (keys.ranges.length > 1)
    throw new UsageError(
      "--follow takes one prefix",
      "specify a common prefix, and select the keys with --match",
    );
}

/** Says which changes the list lacks. Throws if the history has a gap, or if `isStartNeeded` and its start is missing. */
function reportOmissions(
  out: Output,
  pastReader: PastReader,
  { gaps }: LogReader,
  { unstampedCount }: Selection,
  isStartNeeded: boolean,
): void {
  if (unstampedCount > 0)
    out.notice(`Left out ${countText(unstampedCount, "change")} without a recorded author or time.`);
  if (gaps.some(({ isStart }) => !isStart || isStartNeeded)) throw gapError(gaps);
  if (gaps.length > 0 && out.format !== "json") pastReader.reportStart(gaps[0]!);
}
