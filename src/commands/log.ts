/** Implements `metastore log`, which lists the change sets or the revisions that changed the keys under a prefix. */

import { Flags } from "@oclif/core";
import { ConnectedCommand, keyArgument, type Output, parseWholeNumber } from "../cli/framework/index.ts";
import { ProgressLine } from "../cli/framework/terminal/progress.ts";
import {
  assertSupports,
  excludedReporter,
  omissionFields,
  PastStore,
  reportLatePeriod,
  reportOmissions,
  reportRecorder,
} from "../cli/past/index.ts";
import { selectionFlags } from "../cli/undo/flags.ts";
import {
  caveatLines,
  findAuthSets,
  LogPrinter,
  LogReader,
  logAuth,
  noAuthSets,
  parseChoice,
  printChangeSets,
} from "../cli/undo/index.ts";
import type { Gap } from "../history/change-files/index.ts";
import { keySetOf } from "../history/index.ts";
import type { ByteString } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { commandText } from "../lib/text/command-text.ts";
import { countText } from "../lib/text/format.ts";
import {
  ChangeSetReader,
  commandFor,
  type Filter,
  findPeriodEdges,
  type Selection,
  selectAll,
  selectChoice,
} from "../undo/index.ts";

/** Number of entries that are listed on a terminal or with --follow, if no flag says how far back to go. */
const DEFAULT_LIMIT = 20;

/** What every form of the list needs. */
interface Listing {
  readonly out: Output;
  readonly store: PastStore;
  readonly progress: ProgressLine;
  readonly onExcluded: (prefix: ByteString) => void;
  readonly selection: Selection;
  /** Maximum number of entries, or 0 for all. */
  readonly limit: number;
}

interface Listed {
  readonly count: number;
  readonly gaps: readonly Gap[];
  readonly unstampedCount: number;
}

export default class Log extends ConnectedCommand {
  static override summary = "List who changed the keys under a prefix, newest first.";
  static override description =
    `Lists change sets, such as a deploy: a recorded operation, or else the changes that one author made with one note, with pauses of at most 10 seconds. Deleting a key that such a set has written starts a new set. Busy keys, such as heartbeats, are folded into one line; name such a key to list its versions. Puts that change nothing are left out, and so is what programs do with their own leases, such as locks. So are Kubernetes' changes of status, and its pods, leases, events and routine cleanup unless a prefix or pattern names their resource. The deletion of a Kubernetes object is one set with what it took along, and any other change by Kubernetes is a set of its own. To undo a set, pass its ID to undo. With --keys, --patch or --follow, the command lists every revision instead.

On a terminal, the root role also sees the changes to users and roles among the sets, unless a prefix, --match, --rev or a namespace selects keys. A script gets them with --auth, or in the field authSets of -o json.

Compacted changes are read from the change log, which by default reaches back 30 days. A message on stderr says where the history starts. The exit code is 8 if the change log has a gap, or if nothing was found because the selected changes are too old.

In a pipe, prints one ID<TAB>TIME<TAB>AUTHOR<TAB>NOTE<TAB>CHANGES line per set, or with --keys one line per key that starts with its revision. With --auth, the ID is the last field. A missing field is "-". etcd records no times, authors or notes, so each of its revisions is a set; select them with --rev or --limit.

In JSON, the field omitted counts the keys that the record of a revision leaves out. With --keys or --patch, they follow in further records of the same revision.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --since 2d --by deploy",
    "<%= config.bin %> <%= command.id %> config/ --deleted --by alice",
    '<%= config.bin %> <%= command.id %> --match "*/db/password"',
    "<%= config.bin %> <%= command.id %> 4711+139.k3j9x --patch",
    "<%= config.bin %> <%= command.id %> --auth --since 2d",
    "<%= config.bin %> <%= command.id %> --follow -o jsonl",
  ];
  static override args = {
    prefix: keyArgument({
      multiple: true,
      description:
        "Start of the keys, usually ending with a slash. Can be repeated. Default: all keys that you may read. IDs or revisions can precede the prefixes.",
    }),
  };
  static override flags = {
    ...selectionFlags,
    limit: Flags.custom<number>({
      char: "n",
      description: `Maximum number of sets or past revisions to list, or 0 for all. Default: ${DEFAULT_LIMIT} on a terminal and with --follow, unless --since, --rev or an ID is given.`,
      helpValue: "<count>",
      parse: async (text) => parseWholeNumber(text, "--limit"),
    })(),
    keys: Flags.boolean({ description: "List every revision, with its changed keys.", exclusive: ["patch"] }),
    patch: Flags.boolean({
      char: "p",
      description:
        "List every revision, with a unified diff of each changed key. Kubernetes objects are shown as YAML, with Secrets masked. Their routine changes are left out, except with --follow or a single revision.",
    }),
    follow: Flags.boolean({
      char: "f",
      description: "List the revisions oldest first, and keep printing new ones.",
      exclusive: ["until"],
    }),
  };

  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;

  #reader: LogReader | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Log);
    const out = this.outputFor(flags);
    const { follow } = flags;
    const choice = parseChoice(args.prefix ?? [], flags, "log");
    const { filter } = choice;
    if (follow) assertFollowable(filter, keySetOf(filter));
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    await this.exitWhenPipeCloses();
    if (flags.auth || choice.authIds.length > 0) return logAuth(connected.client, choice, out, flags.limit);

    const progress = new ProgressLine(out, "reading");
    const store = await PastStore.open(connected, progress);
    await assertSupports(store, filter);
    await reportRecorder(out, store);
    await reportLatePeriod(out, store, filter);
    const selection = await (follow ? selectAll(store, filter) : selectChoice(store, choice));
    const edges = await findPeriodEdges(store, choice, "log").finally(() => progress.clear());
    // A heartbeat is at the edge of nearly every period.
    for (const edge of edges)
      if (!edge.isIncluded && edge.sets.length > 0) for (const line of caveatLines(edge)) out.notice(line);
    const limit = flags.limit ?? defaultLimitOf(selection, follow || out.format === "table");
    const onExcluded = excludedReporter(out, progress, store, selection.filter);
    const listing = { out, store, progress, onExcluded, selection, limit };
    const detail = detailOf(flags);
    if (follow) return this.#follow(listing, detail ?? "summary");
    const listed = detail
      ? this.#listRevisions(listing, detail)
      : this.#listSets(
          listing,
          flags.limit === undefined,
          choice.ids.length > 0 || Boolean(connected.options.namespace),
        );
    this.#conclude(listing, await listed.finally(() => progress.clear()), detail === undefined);
  }

  async #listSets(listing: Listing, isDefaultLimit: boolean, isKeysOnly: boolean): Promise<Listed> {
    const { out, store, progress, onExcluded, selection, limit } = listing;
    const reader = new ChangeSetReader(store, selection);
    const auth = isKeysOnly ? Promise.resolve(noAuthSets) : findAuthSets(store, selection);
    const listLimits = { sets: limit || Number.POSITIVE_INFINITY, isOneScreen: isDefaultLimit && limit > 0 };
    const listed = await printChangeSets(out, reader, progress, listLimits, auth);
    await reader.close();
    for (const prefix of reader.missing.excluded) onExcluded(prefix);
    return { ...listed, unstampedCount: reader.unstampedCount };
  }

  async #listRevisions(listing: Listing, detail: "keys" | "patch"): Promise<Listed> {
    const { out, store, progress, onExcluded, selection, limit } = listing;
    const reader = new LogReader(store, { selection, detail, onExcluded, foldsRoutine: detail === "patch" });
    this.#reader = reader;
    const printer = this.#printerFor(listing, reader, detail, false);
    let count = 0;
    let stoppedAt: number | undefined;
    for await (const entry of reader.newestFirst(limit)) {
      progress.clear();
      await printer.print(entry);
      if (++count !== limit) continue;
      if (entry.revision > Math.max(selection.query.from, 2)) stoppedAt = entry.revision;
      break;
    }
    progress.clear();
    const folded = reader.foldedCount;
    await printer.end({
      more: stoppedAt !== undefined,
      ...(folded > 0 && { folded }),
      ...omissionFields(reader.gaps),
    });
    if (folded > 0 && !out.isJson)
      out.notice(
        `Left out ${countText(folded, "change")} to Kubernetes' pods, status and other routine data; --keys lists them, and "log REV --patch" shows one.`,
      );
    if (stoppedAt !== undefined) out.remark(`stopped at revision ${stoppedAt}; add --limit 0 to list all`);
    return { count, gaps: reader.gaps, unstampedCount: reader.unstampedCount };
  }

  async #follow(listing: Listing, detail: "summary" | "keys" | "patch"): Promise<void> {
    const { out, store, progress, onExcluded, selection, limit } = listing;
    assertFollowable(selection.filter, selection.query.keys);
    const reader = new LogReader(store, { selection, detail, onExcluded });
    this.#reader = reader;
    const printer = this.#printerFor(listing, reader, detail, true);
    const entries = reader.follow(limit, {
      onLive: () => {
        progress.clear();
        reportOmissions(out, reader.gaps, reader.unstampedCount, false);
        out.remark("waiting for changes; press Ctrl-C to stop");
      },
      onInterrupted: ({ endpoint, message }) =>
        out.notice(`${endpoint} is unavailable: ${message}; retrying`),
    });
    for await (const entry of entries) {
      progress.clear();
      await printer.print(entry);
    }
  }

  #printerFor(
    { out, selection }: Listing,
    reader: LogReader,
    detail: "summary" | "keys" | "patch",
    isEndless: boolean,
  ): LogPrinter {
    const keysCommand = (revision: number) =>
      commandText(...commandFor(selection.filter, "log", String(revision)), ["--keys"]);
    return new LogPrinter(out, reader, { detail, isEndless, keysCommand });
  }

  /** Says what the list lacks, and how to go on from it. */
  #conclude({ out, selection }: Listing, { count, gaps, unstampedCount }: Listed, hasSets: boolean): void {
    reportOmissions(out, gaps, unstampedCount, count === 0 && selection.hasStart);
    if (count === 0) out.remark("no changes found");
    else if (hasSets) {
      out.remark(`to see the values of a set: ${commandText("log", "ID", ["--patch"])}`);
      out.remark(`to undo a set: ${commandText("undo", "ID")}`);
    } else if (selection.hasStart)
      out.remark("if all of these are the mistake, run undo --all with the same IDs, prefixes and filters");
    else out.remark(`to undo a revision: ${commandText(...commandFor(selection.filter, "undo", "REV"))}`);
  }

  protected override async dispose(): Promise<void> {
    this.#reader?.close();
    await super.dispose();
  }
}

/** Returns how much of each revision to print, or undefined if the flags ask for none. */
function detailOf({
  patch,
  keys,
}: {
  readonly patch: boolean;
  readonly keys: boolean;
}): "keys" | "patch" | undefined {
  if (patch) return "patch";
  return keys ? "keys" : undefined;
}

function defaultLimitOf({ hasStart }: Selection, isWatchedByPerson: boolean): number {
  return isWatchedByPerson && !hasStart ? DEFAULT_LIMIT : 0;
}

function assertFollowable({ revisions }: Filter, keys: Selection["query"]["keys"]): void {
  if (revisions?.to !== undefined)
    throw new UsageError(
      "--follow cannot stop at a revision",
      `use --rev ${revisions.from}.., or omit --follow`,
    );
  if (keys.ranges.length > 1)
    throw new UsageError(
      "--follow takes one prefix",
      "specify a common prefix that you may read, and select the keys with --match",
    );
}
