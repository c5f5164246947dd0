/** Implements `metastore log`, which lists the revisions that changed the keys under a prefix. */

import { Flags, type Interfaces } from "@oclif/core";
import { currentRevision, parseRevisionRange } from "../cli/history/points.ts";
import {
  CommandError,
  ConnectedCommand,
  countText,
  exitCode,
  impliedPrefixFlag,
  keyText,
  type Output,
  parseWholeNumber,
  prefixArg,
  shellWord,
  timeFlag,
  timeHelp,
  withProgramName,
} from "../cli/index.ts";
import { LogPrinter, LogReader } from "../cli/log/index.ts";
import { Progress } from "../cli/terminal/progress.ts";
import type { KeyTarget, Namespace, TimeCompactedError } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

/** Number of past revisions that are listed on a terminal or with --follow, if no flag says how far back to go. */
const defaultLimit = 20;

type LogFlags = Interfaces.InferredFlags<typeof Log.flags>;

export default class Log extends ConnectedCommand {
  static override summary = "List who changed the keys under a prefix, newest first.";
  static override description =
    `Shows each revision with its time, author and note, and the keys under PREFIX that it created, changed or deleted. A revision that changed many keys is summarized. To undo a revision, use revert.

Revisions that changed only keys with a lease, such as locks and heartbeats, are left out unless --leased is given. A message on stderr counts them. Another message says where the history ends if the store has been compacted.

In a pipe, prints one REVISION<TAB>TIME<TAB>AUTHOR<TAB>NOTE<TAB>CHANGES line per revision, or per key with --keys. A missing field is "-". etcd records no times, authors or notes, so select its revisions with --rev or --limit.

In JSON, the field omitted counts the keys that a record leaves out. With --keys or --patch, they follow in further records of the same revision.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --since 1h",
    "<%= config.bin %> <%= command.id %> config/ --deleted --by alice",
    "<%= config.bin %> <%= command.id %> config/ --rev 4711 --patch",
    "<%= config.bin %> <%= command.id %> --follow -o jsonl",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    since: timeFlag({ description: `List the revisions from this time on. ${timeHelp}`, exclusive: ["rev"] }),
    at: timeFlag({
      description: "List the revisions up to this time.",
      aliases: ["until"],
      exclusive: ["rev", "follow"],
    }),
    rev: Flags.string({
      description: "List only revision A, the revisions from A to B inclusive, or with A.. those from A on.",
      helpValue: "<A[..B]>",
    }),
    limit: Flags.custom<number>({
      char: "n",
      description: `Maximum number of past revisions to list, or 0 for all. Default: ${defaultLimit} on a terminal and with --follow, unless --since or --rev is given.`,
      helpValue: "<revisions>",
      parse: async (text) => parseWholeNumber(text, "--limit"),
    })(),
    by: Flags.string({
      description: "List only the revisions of this user, certificate name or address.",
      helpValue: "<author>",
      aliases: ["author"],
    }),
    deleted: Flags.boolean({ description: "List only the revisions that deleted a key." }),
    leased: Flags.boolean({ description: "Also list the revisions that changed only keys with a lease." }),
    keys: Flags.boolean({ description: "Print every changed key.", exclusive: ["patch"] }),
    patch: Flags.boolean({ char: "p", description: "Print a unified diff of every changed key." }),
    follow: Flags.boolean({
      char: "f",
      description: "List the revisions oldest first, and keep printing new ones.",
    }),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Log);
    const out = this.outputFor(flags);
    const range = parseRange(flags);
    const { client, library } = await this.connect(flags, { responseBytesMax: limits.bulkResponseBytesMax });
    await this.exitWhenPipeCloses();
    const target = library.prefix(args.prefix ?? "");
    const detail = flags.patch ? "patch" : flags.keys ? "keys" : "summary";
    const filters = { by: flags.by, isDeletionRequired: flags.deleted, hasLeased: flags.leased };
    const openReader = (): LogReader => new LogReader(client, { target, detail, ...filters });
    const reader = openReader();
    const { from, to } = await selectRevisions(client, target, reader, flags, range);
    const prefixWord = args.prefix?.length ? ` ${shellWord(keyText(args.prefix))}` : "";
    const suggest = (words: string, more = ""): string =>
      withProgramName(this.hintFor(`metastore ${words}${prefixWord}${more}`));
    const leased = flags.leased ? " --leased" : "";
    const keysCommand = (revision: number | string) => suggest("log", ` --rev ${revision} --keys${leased}`);
    const printer = new LogPrinter(out, reader, { detail, isEndless: flags.follow === true, keysCommand });
    const isPaged = (flags.follow || out.format === "table") && !flags.since && range === undefined;
    const limit = flags.limit ?? (isPaged ? defaultLimit : 0);

    if (flags.follow) {
      const start = limit === 0 ? from : await startOfLast(openReader(), limit, from, to);
      const entries = reader.follow(start, {
        onLive: () => {
          reportGaps(out, reader);
          out.remark("waiting for changes; press Ctrl-C to stop");
        },
        onInterrupted: ({ endpoint, message }) =>
          out.notice(`${endpoint} is unavailable: ${message}; retrying`),
      });
      for await (const entry of entries) await printer.print(entry);
    }

    let count = 0;
    let stoppedAt: number | undefined;
    let isSummarized = false;
    const progress = new Progress(out, "searching", { unit: "revisions" });
    try {
      for await (const entry of reader.newestFirst(from, to, (revisions) => progress.advance(revisions))) {
        progress.clear();
        await printer.print(entry);
        isSummarized ||= detail === "summary" && entry.summary.omitted > 0;
        if (++count !== limit) continue;
        if (entry.summary.revision > Math.max(from, 2)) stoppedAt = entry.summary.revision;
        break;
      }
    } finally {
      progress.clear();
    }
    await printer.end({
      more: stoppedAt !== undefined,
      leasedRevisions: reader.leasedCount,
      compactRevision: reader.compactRevision ?? null,
    });
    if (count === 0) out.remark("no changes found");
    if (stoppedAt !== undefined) out.remark(`stopped at revision ${stoppedAt}; add --limit 0 to list all`);
    if (out.format !== "json") reportGaps(out, reader);
    if (isSummarized && out.format === "simple") out.notice(`To list all keys: ${keysCommand("REV")}`);
    if (count > 0) out.remark(`to undo a revision: ${suggest("revert REV")}`);
  }
}

interface RevisionRange {
  readonly from: number;
  readonly to: number | undefined;
}

function parseRange({ rev, follow }: LogFlags): RevisionRange | undefined {
  if (rev === undefined) return undefined;
  const { from, to } = parseRevisionRange(rev, "--rev");
  if (to !== undefined && follow)
    throw new UsageError("--follow cannot stop at a revision", `use --rev ${from}.., or omit --follow`);
  if (to !== undefined && to < from)
    throw new UsageError(`--rev ${rev} ends before it starts`, `use --rev ${to}..${from}`);
  return { from, to: rev.includes("..") || follow ? to : from };
}

/** Returns the first and the last revision that the flags select. */
async function selectRevisions(
  store: Namespace,
  target: KeyTarget,
  reader: LogReader,
  flags: LogFlags,
  range: RevisionRange | undefined,
): Promise<{ from: number; to: number }> {
  const current = await currentRevision(store, target);
  const unsupported = (["since", "at", "by"] as const).find((name) => flags[name] !== undefined);
  if (unsupported !== undefined && !(await reader.stamps.isSupported())) {
    throw new CommandError(
      "UNIMPLEMENTED",
      exitCode.runtime,
      `cannot use --${unsupported}: the server does not record times and authors, because it is etcd`,
      `select revisions with --rev A..B or --limit N instead; the current revision is ${current}`,
    );
  }
  if (range !== undefined && range.from > current && !flags.follow) {
    throw new UsageError(
      `revision ${range.from} does not exist yet`,
      `specify revision ${current} or an earlier one`,
    );
  }
  const last = flags.at ? await store.revisionAt(flags.at) : (range?.to ?? current);
  const first = flags.since ? await firstRevisionSince(store, flags.since) : (range?.from ?? 1);
  return { from: first, to: Math.min(last, current) };
}

/** Returns the first revision that was committed at or after `time`, or 1 if the history starts later. */
function firstRevisionSince(store: Namespace, time: Date): Promise<number> {
  return store.revisionAt(new Date(Math.max(time.getTime() - 1, 1))).then(
    (revision) => revision + 1,
    (error: TimeCompactedError) => {
      if (error.name !== "TimeCompactedError") throw error;
      return 1;
    },
  );
}

/** Returns the revision from which on there are at most `limit` selected revisions. */
async function startOfLast(reader: LogReader, limit: number, from: number, to: number): Promise<number> {
  let count = 0;
  for await (const { summary } of reader.newestFirst(from, to))
    if (++count === limit) return summary.revision;
  return from;
}

/** Says which revisions the list lacks. */
function reportGaps(out: Output, { leasedCount, anonymousCount, compactRevision }: LogReader): void {
  if (leasedCount > 0) {
    const revisions = countText(leasedCount, "revision");
    out.notice(`Left out ${revisions} that changed only keys with a lease; add --leased to list them.`);
  }
  if (anonymousCount > 0)
    out.notice(`Left out ${countText(anonymousCount, "revision")} without a recorded author.`);
  if (compactRevision !== undefined)
    out.notice(`The history before revision ${compactRevision} has been compacted.`);
}
