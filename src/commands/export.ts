/** Implements `metastore export`, which writes the keys under a prefix to stdout, a file or a directory. */

import { Flags } from "@oclif/core";
import { resolveCluster } from "../cli/framework/contexts/selection.ts";
import type { ConnectionFlagValues, OutputFlagValues } from "../cli/framework/flags.ts";
import {
  CommandError,
  ConnectedCommand,
  changesFlag,
  countText,
  exitCode,
  impliedPrefixFlag,
  pointFlags,
  prefixArg,
} from "../cli/framework/index.ts";
import { patternFlags } from "../cli/framework/input/keys.ts";
import { escapeControls, quotedKey } from "../cli/framework/output/escape.ts";
import type { KeyMessage } from "../cli/framework/output/key-json.ts";
import { listText, type Pages } from "../cli/framework/output/list-text.ts";
import type { Output } from "../cli/framework/output/output.ts";
import { readAhead } from "../cli/framework/output/read-ahead.ts";
import { withProgress } from "../cli/framework/terminal/progress.ts";
import {
  ErasedKeys,
  isCompacted,
  isErased,
  PastStore,
  readKeys,
  reportLateTimes,
} from "../cli/past/index.ts";
import { namespaceOf, SpillFile } from "../cli/plans/index.ts";
import {
  BACKUP_ID,
  BackupKeys,
  type BackupRecord,
  directoryTraits,
  type ExportFilter,
  type ExportPoint,
  formatOfFile,
  loadFormat,
  namespacedPoint,
  replaceFile,
  type TextFormat,
  textFormats,
  writeDirectory,
} from "../cli/transfer/index.ts";
import { KeyRange, KeyValue } from "../client/index.ts";
import { type KeySet, keySetOf } from "../history/index.ts";
import { fromBytes, toBytes } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { commandText } from "../lib/text/command-text.ts";
import type { TimelineRecord } from "../lib/timeline.ts";

export default class Export extends ConnectedCommand {
  static override summary = "Write the keys under a prefix, at one revision, in a form that import reads.";
  static override description =
    `The default format, jsonl, has one record per key and can represent any bytes. json and yaml map each key to its value. env, properties and --dir name each key by its part after the prefix. The export fails if its format cannot represent a key or value. An env file means the same to a shell and to Node, so it cannot hold a carriage return, or an apostrophe together with text that is special in double quotes.

All formats record the cluster, its timeline and the revision, so that an import into the same cluster skips the keys that have changed since. Only jsonl records leases, so the other formats leave out the keys that have one. An export also records --match and --exclude, so that its import does not prune the keys that they leave out.

With --plain, the output has only keys and values, so equal data gives equal bytes. Keys with a lease are left out. In the env format, the keys are named and checked as by run, so db/host becomes DB_HOST.

With --rev or --at, a compacted state is read from the change log, or on etcd from a recorder's directory. A still older one is read from the archive of the context, and is imported like a backup. A key whose value has been erased is left out: the export is then marked as incomplete, or fails with --plain, and the exit code is 6. With --archive, no server is contacted. With --snapshot, the keys come from a backup of MetaStore or etcd, and no server is contacted. The whole backup is verified before anything is written, and the selected keys are sorted in TMPDIR. Importing the result creates the missing keys, and skips those that differ unless you add --force.

If there is no key to export, nothing is written and the exit code is 3. If the export fails, stdout is empty or ends with a syntax error, --file is left unchanged, and --dir is unchanged or contains a file named %incomplete. Import also detects an export that was cut off. An export has no history, leases or users; for a backup, use snapshot save.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ > config.jsonl",
    "<%= config.bin %> <%= command.id %> config/ --file config.yaml",
    "<%= config.bin %> <%= command.id %> config/app/ --plain --file app.env",
    "<%= config.bin %> <%= command.id %> config/ --exclude '*/password' --file config.yaml",
    "<%= config.bin %> <%= command.id %> config/ --dir config",
    "<%= config.bin %> <%= command.id %> config/ --at 20m --file before.jsonl",
    "<%= config.bin %> <%= command.id %> config/ --at 60d --archive s3://bucket/prod --identity key.txt",
    "<%= config.bin %> <%= command.id %> --snapshot backup.snap config/ | <%= config.bin %> import -",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    format: Flags.option({
      options: textFormats,
      description:
        "Format of the export. Default: chosen by the extension of --file or a name such as .env.production, or by the flag --output (not its variables) when writing to stdout; otherwise jsonl.",
    })(),
    file: Flags.string({
      char: "f",
      description:
        "Write to this file instead of stdout. A new file has mode 0600. An existing one is replaced atomically, keeps its owner, group and mode, and is not touched if its bytes would not change.",
      helpValue: "<file>",
    }),
    dir: Flags.string({
      description:
        "Write one file per key into this new or empty directory. PREFIX must be empty or end with a slash.",
      helpValue: "<directory>",
      exclusive: ["file", "format"],
    }),
    plain: Flags.boolean({
      description:
        "Write only keys and values, for programs to read. An import cannot tell what has changed since.",
    }),
    ...patternFlags,
    ...pointFlags("Export the keys as they were"),
    changes: { ...changesFlag, exclusive: ["snapshot", "archive"] },
    snapshot: Flags.string({
      description: "Read from this backup instead of a server: a file, an s3:// URL, or - for stdin.",
      helpValue: "<file>",
      exclusive: ["archive"],
    }),
    archive: Flags.string({
      description:
        "Read from this archive instead of a server: a directory or s3://BUCKET/PATH. An archive in METASTORE_ARCHIVE is read only for a state that the server no longer has.",
      helpValue: "<url>",
    }),
    identity: Flags.string({
      description:
        "Decrypt with the secret key in this file. Can be repeated. Env: METASTORE_IDENTITY, for an archive.",
      helpValue: "<file>",
      multiple: true,
      multipleNonGreedy: true,
    }),
    "skip-hash-check": Flags.boolean({
      description:
        "Accept a backup with a missing or wrong SHA-256 checksum, such as member/snap/db from a stopped etcd.",
      dependsOn: ["snapshot"],
    }),
  };

  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;
  #spillFile: SpillFile | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Export);
    const out = this.outputFor(flags);
    const file = flags.file === "-" ? undefined : flags.file;
    const isStdout = file === undefined && flags.dir === undefined;
    this.exitsOnBrokenPipe = isStdout;
    const prefix = args.prefix ?? Buffer.alloc(0);
    const formatName = formatFor(flags, file);
    const format = await loadFormat(formatName);
    const plainLayout = flags.plain ? format.plainLayout(fromBytes(prefix)) : undefined;
    const keepsLeased = !flags.plain && (flags.dir === undefined ? format : directoryTraits).recordsLeases;
    const filter = filterOf(prefix, flags);
    const selected = keySetOf({ ...filter, prefixes: prefix.length > 0 ? [fromBytes(prefix)] : [] });
    const { snapshot } = flags;
    if (
      (snapshot ?? flags.archive) === undefined &&
      flags.identity !== undefined &&
      !flags.rev &&
      flags.at === undefined
    )
      throw new UsageError(
        "--identity requires --snapshot, --archive, --rev or --at",
        "specify the backup or the past state to read",
      );
    const source =
      snapshot === undefined
        ? await this.#readServer(flags, prefix, selected, out)
        : await this.#readBackup(snapshot, flags, prefix, out);
    const point = { ...source.point, filter };
    let count = 0;
    let leased = 0;
    const erased = new ErasedKeys();
    const assertComplete = (advice?: string): void =>
      count === 0
        ? erased.assertNone(out, "the export has no keys, so no file was written")
        : erased.assertNone(out, "the export is incomplete", advice);
    await withProgress(out, "exporting", async (progress) => {
      progress.total = source.count;
      async function* pages(): AsyncGenerator<readonly KeyMessage[]> {
        for await (const page of source.pages) {
          const wanted =
            filter === undefined ? page : page.filter(({ message }) => selected.has(message.key));
          const lasting = keepsLeased ? wanted : wanted.filter(({ lease }) => lease === 0n);
          if (flags.plain) assertNotErased(lasting);
          const kept = erased.without(lasting);
          count += kept.length;
          leased += wanted.length - lasting.length;
          yield kept.map(({ message }) => message);
          if (!(isStdout && out.isTerminal)) progress.advance(page.length);
        }
        // This leaves the directory with its mark of an unfinished export.
        if (flags.dir !== undefined) assertComplete();
      }
      // A backup has a page for each key, and no server to wait for.
      const kvs = snapshot !== undefined || (isStdout && out.isTerminal) ? pages() : readAhead(pages());
      if (flags.dir !== undefined)
        return writeDirectory(flags.dir, prefix, asBuffers(kvs), flags.plain ? undefined : point);
      const layout =
        plainLayout ??
        format.layout({ prefix: fromBytes(prefix), point, isIncomplete: () => erased.count > 0 });
      const chunks = listText(kvs, layout);
      return file === undefined ? exportToStdout(out, chunks, formatName) : replaceFile(file, chunks);
    });
    if (count === 0) assertComplete();
    if (count === 0) throw nothingToExport(prefix, filter, leased, snapshot);
    if (leased > 0) out.notice(`Left out ${countText(leased, "key")} with a lease; ${LEASE_HINT}.`);
    if (out.isJson && !isStdout)
      await out.json({ revision: point.revision, count, ...(leased > 0 && { leased }), ...erased.fields });
    assertComplete("to import the other keys, add --partial to the import");
    out.remark(`exported ${countText(count, "key")} · rev ${point.revision}`);
  }

  async #readServer(
    flags: SourceFlags,
    prefix: Buffer,
    selected: KeySet,
    out: Output,
  ): Promise<ExportSource> {
    const { archive: location, namespace = "" } = await resolveCluster(flags, process.env);
    const readArchive = async (timelines?: readonly TimelineRecord[]): Promise<ExportSource> => {
      const { readArchivedKeys } = await import("../cli/transfer/archived-keys.ts");
      const options = { location: location!, namespace, prefix, point: flags, timelines, out };
      const { revision, kvs } = await readArchivedKeys(options);
      return { point: { clusterId: BACKUP_ID, revision }, count: kvs.length, pages: [kvs] };
    };
    if (flags.archive !== undefined) return await readArchive();
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    const { client } = connected;
    // The present needs no recorder, whose directory this user may not be able to read.
    const store = await PastStore.open(flags.rev || flags.at ? connected : { client });
    await reportLateTimes(out, store, flags.at);
    // A user who may read only what the patterns select must not be asked for more.
    const [first, ...others] = selected.ranges.map(({ key, rangeEnd }) => new KeyRange(key, rangeEnd));
    const keys = await readKeys(store, first!, flags, { acceptsErased: true }).catch((error) => {
      if (location === undefined || !isCompacted(error)) throw error;
    });
    if (keys === undefined) return await readArchive(await client.maintenance.timelines());
    const { revision, count, origin, pages } = keys;
    const point = namespacedPoint({ ...origin, revision }, namespaceOf(connected));
    async function* exported(): AsyncGenerator<readonly KeyValue[]> {
      yield* pages;
      for (const range of others)
        yield* (await readKeys(store, range, { rev: revision }, { acceptsErased: true })).pages;
    }
    return { point, count: others.length === 0 ? count : undefined, pages: exported() };
  }

  /** Reads and verifies the whole backup before it returns, so that a damaged one causes no output. */
  async #readBackup(
    location: string,
    flags: SourceFlags,
    prefix: Buffer,
    out: Output,
  ): Promise<ExportSource> {
    if (flags.at !== undefined) {
      throw new UsageError(
        "--at cannot be used with --snapshot",
        "use --rev, or read that time from the archive with --archive instead of --snapshot",
      );
    }
    const { namespace = "" } = await resolveCluster(flags, process.env);
    const { openBackup } = await import("../cli/archive/store/index.ts");
    const server = await import("../server/index.ts");
    this.#spillFile = new SpillFile({ isEncrypted: true });
    const keys = new BackupKeys(this.#spillFile, { namespace, prefix, revision: flags.rev || undefined });
    const backup = await openBackup(server.BackupFile, location, { identity: flags.identity, out });
    const report = await withProgress(out, "verifying", (progress) => {
      const onRecord = (record: BackupRecord): void => {
        keys.add(record);
        progress.advance();
      };
      return server.inspectBackup(backup, onRecord, flags["skip-hash-check"]);
    }).finally(() => backup.close());
    const revision = flags.rev || report.revision;
    assertContains(report, revision);
    const pages = Iterator.from(keys).map((kv) => [new KeyValue(kv)]);
    return { point: { clusterId: BACKUP_ID, revision }, count: undefined, pages };
  }

  protected override async dispose(): Promise<void> {
    this.#spillFile?.close();
    await super.dispose();
  }
}

interface SourceFlags extends ConnectionFlagValues {
  readonly rev: number | undefined;
  readonly at: Date | undefined;
  readonly identity: readonly string[] | undefined;
  readonly archive: string | undefined;
  readonly "skip-hash-check": boolean;
}

/** The keys that an export reads, in ascending order. */
interface ExportSource {
  readonly point: ExportPoint;
  /** Number of keys in all pages, if it is known. */
  readonly count: number | undefined;
  readonly pages: Pages<KeyValue>;
}

/** @throws CommandError (exit code 6) for an erased value, because a plain export cannot say that it lacks one. */
function assertNotErased(kvs: readonly KeyValue[]): void {
  const kv = kvs.find(isErased);
  if (kv === undefined) return;
  throw new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `cannot export key ${quotedKey(kv.key)}: "compact --forget" has erased its earlier value`,
    "leave the key out with --exclude, or omit --plain for an export that is marked as incomplete",
  );
}

async function* asBuffers(pages: Pages<KeyMessage>): AsyncGenerator<{ key: Buffer; value: Buffer }> {
  for await (const page of pages)
    for (const { key, value } of page) yield { key: toBytes(key), value: toBytes(value) };
}

function filterOf(
  prefix: Buffer,
  {
    match = [],
    exclude = [],
  }: { readonly match?: Buffer[] | undefined; readonly exclude?: Buffer[] | undefined },
): ExportFilter | undefined {
  if (match.length === 0 && exclude.length === 0) return undefined;
  return { prefix: fromBytes(prefix), match: match.map(fromBytes), exclude: exclude.map(fromBytes) };
}

function assertContains(backup: { revision: number; compactRevision: number }, revision: number): void {
  const oldest = Math.max(1, backup.compactRevision);
  if (revision >= oldest && revision <= backup.revision) return;
  const message = `the backup does not contain revision ${revision}`;
  const hint = `specify a revision from ${oldest} to ${backup.revision}, or use another backup`;
  throw revision < oldest
    ? new CommandError("OUT_OF_RANGE", exitCode.compacted, message, hint)
    : new CommandError("OUT_OF_RANGE", exitCode.runtime, message, hint);
}

const LEASE_HINT = "only --format jsonl records leases, and not with --plain";

/** Chooses the format. It ignores the environment, which must not take the keys with a lease out of a pipeline. */
function formatFor(
  flags: OutputFlagValues & { readonly format?: TextFormat | undefined },
  file: string | undefined,
): TextFormat {
  const output = flags.json ? "json" : flags.output;
  const implied = file === undefined ? textFormats.find((name) => name === output) : formatOfFile(file);
  return flags.format ?? implied ?? "jsonl";
}

function nothingToExport(
  prefix: Buffer,
  filter: ExportFilter | undefined,
  leased: number,
  snapshot: string | undefined,
): CommandError {
  const withPrefix = prefix.length > 0 ? ` with the prefix ${quotedKey(prefix)}` : "";
  const scope = filter === undefined ? withPrefix : `${withPrefix} that the patterns select`;
  const listHint = `list the keys with "${snapshot === undefined ? commandText("ls") : commandText("snapshot ls", "FILE")}"`;
  const [problem, hint] =
    leased > 0
      ? [`every key${scope} has a lease`, LEASE_HINT]
      : [
          `there is no key${scope}`,
          filter ? `a pattern must match the whole key, including its prefix; ${listHint}` : listHint,
        ];
  return new CommandError("NOT_FOUND", exitCode.notFound, `nothing was exported: ${problem}`, hint);
}

/**
 * Returns the line that `export` appends to its output when it fails. The line is a syntax error, so the output cannot be
 * mistaken for a complete export. An unclosed quote is valid only in a properties file, where an incomplete \u is not.
 */
function failureLine(format: TextFormat): string {
  return `\n"the export failed, and this output is incomplete${format === "properties" ? " \\u" : ""}\n`;
}

/** Writes the export to stdout. If the export fails and stdout is not a terminal, appends {@link failureLine}. */
export async function exportToStdout(
  out: Output,
  chunks: AsyncIterable<string>,
  format: TextFormat,
): Promise<void> {
  try {
    for await (const chunk of chunks) await out.bytes(out.isTerminal ? escapeControls(chunk) : chunk);
  } catch (error) {
    await out.bytes(out.isTerminal ? "\n" : failureLine(format));
    throw error;
  }
}
