/** Implements `metastore diff`, which compares the keys under a prefix at two revisions. */

import { Flags } from "@oclif/core";
import {
  ConnectedCommand,
  changesFlag,
  impliedPrefixFlag,
  keyText,
  prefixArg,
  timeFlag,
  timeHelp,
  untilFlag,
} from "../cli/framework/index.ts";
import { parseRevisionRange } from "../cli/framework/input/points.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { byText, revisionText } from "../cli/framework/output/stamp-text.ts";
import { ProgressLine } from "../cli/framework/terminal/progress.ts";
import {
  differenceRecord,
  differencesOf,
  diffText,
  ErasedKeys,
  isErased,
  type KeyDifference,
  type LastChange,
  PastStore,
  type Point,
  readKeys,
  reportLateTimes,
  withLastChanges,
} from "../cli/past/index.ts";
import { SpillFile } from "../cli/plans/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

export default class Diff extends ConnectedCommand {
  static override summary = "Show how the keys under a prefix have changed.";
  static override description =
    `Compares two states and prints a unified diff of each key whose value or lease differs, after a line with the author of its last change. Changes between the two states that cancel out are not shown. Kubernetes objects are compared as YAML, without their status and with Secrets masked. Exits with code 0 whether or not there are differences, and with code 8 if a state is older than the change log. If "compact --forget" has erased a value that the comparison needs, that key is named instead of compared, and the exit code is 6.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --since 1h",
    "<%= config.bin %> <%= command.id %> config/ --rev 100..200",
    "<%= config.bin %> <%= command.id %> --rev 100 --keys",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    rev: Flags.string({
      description: "Compare revision A with revision B, or with the present if B is omitted.",
      helpValue: "<A[..B]>",
      exclusive: ["since"],
    }),
    since: timeFlag({ description: `Compare with the state at this time. ${timeHelp}` }),
    until: untilFlag({
      description: "Compare up to and including this time, instead of up to the present.",
      exclusive: ["rev"],
    }),
    changes: changesFlag,
    keys: Flags.boolean({ description: "Print only ADDED, CHANGED or REMOVED and the key." }),
  };

  protected override exitsOnBrokenPipe = true;
  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;
  #spillFile: SpillFile | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Diff);
    const out = this.outputFor(flags);
    const revisions = flags.rev === undefined ? undefined : parseRevisionRange(flags.rev, "--rev");
    if (flags.since === undefined && revisions === undefined)
      throw new UsageError(
        "diff needs an earlier revision or time to compare with",
        "add --rev 100..200 or --since 1h",
      );
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    const range = connected.library.prefix(args.prefix ?? "");
    const progress = new ProgressLine(out, "reading");
    const store = await PastStore.open(connected, progress);
    await reportLateTimes(out, store, flags.since, flags.until);
    const read = (point: Point) => readKeys(store, range, point, { acceptsErased: true });
    const before = await read({ rev: revisions?.from, at: flags.since, mayPrecedeCluster: true });
    const after = await read({ rev: revisions?.to, at: flags.until });
    const [from, to] = [before.revision, after.revision];
    const printer = new ListPrinter(out, "changes");
    const counts = { added: 0, changed: 0, removed: 0 };
    const erased = new ErasedKeys();
    const print = async (each: KeyDifference, last?: LastChange): Promise<void> => {
      if (isErased(each.before) || isErased(each.after)) return erased.add(each.key);
      counts[each.type] += 1;
      if (out.isTerminal) progress.clear();
      if (out.isJson || flags.keys) {
        const cells = [each.type.toUpperCase(), keyText(each.key), byText(last ?? {})];
        return printer.add(
          { ...differenceRecord(each, flags.keys), ...last },
          cells.filter(Boolean).join("\t"),
        );
      }
      const heading = last?.authorKind ? `Last change: ${revisionText(last.revision, last)}\n` : "";
      await out.bytes(heading + (await diffText(each, { from, to, isColored: out.isColored })));
    };
    const comparison = { range, before, after };
    const spillFile = () => (this.#spillFile ??= new SpillFile());
    try {
      // Scripts split the lines of --keys, so those have no author.
      const hasAuthors = (!flags.keys || out.format !== "simple") && (await store.stamps.isSupported());
      if (hasAuthors)
        for await (const [each, last] of withLastChanges(store, comparison, spillFile))
          await print(each, last);
      else for await (const each of differencesOf(comparison)) await print(each);
    } finally {
      progress.clear();
    }
    await printer.end({ fromRevision: from, toRevision: to, counts, ...erased.fields });
    out.remark(
      `${counts.added} added, ${counts.changed} changed, ${counts.removed} removed · rev ${from}..${to}`,
    );
    erased.assertNone(out, "the diff is incomplete");
  }

  protected override async dispose(): Promise<void> {
    this.#spillFile?.close();
    await super.dispose();
  }
}
