/** Implements `metastore archive restore`, which turns a point of an archive into an ordinary backup or a data directory. */

import { access, constants, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  chainSource,
  chooseChain,
  collectErasures,
  findTimeline,
  highestRevision,
  newerDataWarnings,
  pointText,
  type RestorableChain,
  readCatalog,
  spoolWarning,
  type Target,
} from "../../cli/archive/index.ts";
import { identitiesOf, identityFlags, openStore } from "../../cli/archive/store/index.ts";
import { snapshotLine, snapshotRecord, snapshotRows } from "../../cli/cluster/index.ts";
import {
  ifEmptyFlag,
  printNotRestored,
  printRestored,
  restoredMemberFlags,
  serveInputOf,
} from "../../cli/cluster/restored-member.ts";
import { outputFlags } from "../../cli/framework/flags.ts";
import { BaseCommand, restartWithHeap, timeFlag, wholeNumberFlag } from "../../cli/framework/index.ts";
import { type Output, outputFormats } from "../../cli/framework/output/output.ts";
import { byteProgress } from "../../cli/framework/terminal/progress.ts";
import { SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { formatAge } from "../../monitor/index.ts";
import type { ReplayPoint } from "../../server/index.ts";

interface SourceFlags {
  readonly identity: string[] | undefined;
  readonly at: Date | undefined;
  readonly rev: number | undefined;
  readonly chain: string | undefined;
  readonly "data-dir": string | undefined;
}

/** A point of an archive that has been replayed and stored. */
interface Replayed<Stored> {
  readonly chain: string;
  readonly point: ReplayPoint;
  /** The highest revision in the archive. It is determined only for a data directory, and is 0 otherwise. */
  readonly revisionKnown: number;
  readonly stored: Stored;
}

export default class ArchiveRestore extends BaseCommand {
  static override summary = "Restore a point of an archive to a snapshot file or a data directory.";
  static override description =
    `With --output, the result is an ordinary snapshot with keys, history, leases, users and quotas. Start a cluster from it with snapshot restore, or read keys from it with export --snapshot. Without --at or --rev, the latest point of the newest timeline is restored. If another timeline was in use at the same time, you must choose with --chain. A warning names any newer data in the archive, or in the archiver's spool on this host.

With --data-dir, the result is the data directory of a new cluster with one member, which others can join with serve --rejoin. The member flags and their environment variables are those of serve. When the member starts, its revision jumps past every earlier one, as described in snapshot restore. Temporary files are written to TMPDIR. If the restore is interrupted, run it again before you start the member.

With --at, no write is included that reached the leader after that time. Writes from the last second before it can be missing. Leases and users change without a revision, so --rev gives them as they were directly after the write that created the revision, or at the start of the chain if that is later.

The result keeps every change since the base of the chain, so log and undo work after the restore. It leaves out the old values that a compact --forget in the archive covers, even a later one.

The file appears only once it is complete, verified and synced to disk; an existing file is replaced then, and kept if anything fails. It is not encrypted, and only its owner can read it. More than 64 MiB of data is replayed in a temporary directory next to the file if RocksDB is installed, and otherwise in memory.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --output backup.snap",
    '<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --at "2026-12-24 09:30" --output backup.snap',
    "<%= config.bin %> <%= command.id %> /mnt/archive --identity key.txt --rev 4711 --output backup.snap -o json",
    "<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --data-dir n1.metastore --name n1 --initial-advertise-peer-urls http://10.0.0.1:2380",
  ];
  static override args = {
    url: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The archive: a directory or s3://BUCKET/PATH.",
    }),
  };
  static override flags = {
    output: Flags.string({
      description: "Snapshot file to write. An existing file is replaced.",
      helpValue: "<file>",
      exclusive: ["data-dir", ...Object.keys(restoredMemberFlags)],
    }),
    "data-dir": Flags.string({
      description: "Data directory to create instead of a snapshot file. It must be empty or not exist.",
      helpValue: "<dir>",
    }),
    "if-empty": ifEmptyFlag,
    ...restoredMemberFlags,
    ...identityFlags,
    at: timeFlag({
      description:
        "Restore the state at this time: 20m, '20m ago', RFC 3339, or '2026-12-24 09:30' in this host's time zone.",
      exclusive: ["rev"],
    }),
    rev: wholeNumberFlag("Restore the state at this revision.", "<revision>"),
    chain: Flags.string({
      description:
        "Restore from this chain, as listed by archive status. Needed if several timelines can be meant.",
      helpValue: "<id>",
    }),
    // In this command --output names the file, so the format has only its other names.
    "write-out": { ...outputFlags.output, aliases: [] },
    json: { ...outputFlags.json, description: "Same as -o json." },
  };

  readonly #abort = new AbortController();
  #restoring: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ArchiveRestore);
    const out = this.outputFor({ ...flags, output: flags["write-out"] });
    const dataDir = flags["data-dir"];
    if (dataDir !== undefined) return await this.#restoreMember(args.url, dataDir, flags, out);
    if (flags.output !== undefined) return await this.#restoreFile(args.url, flags.output, flags, out);
    throw new UsageError(
      "no destination for the restore was given",
      "specify a snapshot file with --output, or a data directory with --data-dir",
    );
  }

  async #restoreMember(
    url: string,
    dataDir: string,
    flags: SourceFlags & { readonly "if-empty": boolean },
    out: Output,
  ): Promise<void> {
    const server = await import("../../server/index.ts");
    restartWithHeap(this.config, server.largerHeapBytes());
    const { signal } = this.#abort;
    const destination = { fs: new NodeFs(), dataDir, input: serveInputOf(flags, restoredMemberFlags) };
    if (flags["if-empty"] && (await server.DataDir.holdsMember(destination.fs, dataDir)))
      return await printNotRestored(out, dataDir, await server.otherEngineWarning(destination));
    const { members } = await server.membersToRestore(destination);
    // Separate restores could reach different points, and their members would then not form one cluster.
    if (members.length > 1) {
      throw new UsageError(
        `--data-dir restores a cluster of one member, but the initial cluster lists ${members.length}`,
        `Describe only this member, with --name and --initial-advertise-peer-urls, and start all members with --rejoin. Or restore with --output, and run "${commandText("snapshot restore")}" for each member.`,
      );
    }
    const replayed = await this.#replay(url, flags, out, tmpdir(), (blocks) =>
      server.BackupFile.ofPipe(destination.fs, tmpdir(), { name: url, blocks, signal }),
    );
    const { chain, point, revisionKnown, stored: backup } = replayed;
    const restoring = server
      .restoreSnapshot({ ...destination, backup, revisionKnown, skipsHashCheck: false })
      .finally(() => backup.close());
    this.#restoring = restoring.catch(() => undefined);
    const restored = await restoring;
    if (!out.isJson) await out.line(`Replayed chain ${chain} up to ${pointText(point)}`);
    await printRestored(out, dataDir, restored, { chain, time: new Date(point.timeMs).toISOString() });
  }

  async #restoreFile(url: string, file: string, flags: SourceFlags, out: Output): Promise<void> {
    const server = await import("../../server/index.ts");
    await assertWritable(file);
    restartWithHeap(this.config, server.largerHeapBytes());
    const replayed = await this.#replay(url, flags, out, dirname(file), (blocks) =>
      server.saveBackup(new NodeFs(), file, blocks, this.#abort.signal),
    );
    const { chain, point, stored: report } = replayed;
    if (out.isJson) {
      const time = new Date(point.timeMs).toISOString();
      await out.json({ file, chain, time, ...snapshotRecord(report) });
      return;
    }
    const age = formatAge(Date.now() - point.timeMs);
    await out.line(`Restored ${pointText(point)} (${age} ago) from chain ${chain} to ${file}`);
    if (out.format === "table") await out.table(["SNAPSHOT", file], snapshotRows(report));
    else await out.line(snapshotLine(report));
    await out.line(`To read keys: ${commandText("export", ["--snapshot", file], "PREFIX")}`);
    await out.line(`To start a cluster: ${commandText("snapshot restore", file, ["--data-dir", "DIR"])}`);
  }

  /** Replays the archive up to the point that the flags select, and passes a backup of that state to `save`. */
  async #replay<Stored>(
    url: string,
    flags: SourceFlags,
    out: Output,
    scratchParent: string,
    save: (blocks: AsyncIterable<Uint8Array>) => Promise<Stored>,
  ): Promise<Replayed<Stored>> {
    const server = await import("../../server/index.ts");
    const { signal } = this.#abort;
    const identities = await identitiesOf(flags);
    const store = await openStore(url, { access: "read" });
    const catalog = await readCatalog(store, { signal });
    const choice = chooseChain(catalog, targetOf(flags), flags.chain);
    const { chain, target } = choice;
    const onIgnored = (revision: number, reason: string): void =>
      out.notice(`warning: ignored revision ${revision}, which only the name of an object states: ${reason}`);
    const revisionKnown =
      flags["data-dir"] === undefined
        ? 0
        : await highestRevision(catalog, { store, identities, signal }, onIgnored);
    const onProgress = byteProgress(out, "replaying");
    const source = chainSource({ store, chain, identities, signal, onProgress });
    const scratch = { clock: new SystemClock(), scratchParent, signal };
    const onWarning = (text: string): void => out.notice(`warning: ${text}`);
    const erasuresOf = (other: RestorableChain) =>
      server.findErasures(() => chainSource({ store, chain: other, identities, signal }), scratch);
    signal.throwIfAborted();
    const replaying = collectErasures(catalog, choice, erasuresOf, onWarning).then((erasures) =>
      server.replayArchive(
        { ...scratch, source, target, history: { scratchParent, erasures, onWarning } },
        async ({ point, backup }) => ({
          point,
          stored: await save(counted(backup(), byteProgress(out, "writing the snapshot"))),
        }),
      ),
    );
    this.#restoring = replaying.catch(() => undefined);
    const { point, stored } = await replaying.finally(() => out.progress(undefined));
    for (const warning of newerDataWarnings(catalog, chain, point)) out.notice(`warning: ${warning}`);
    const { spoolPath } = source.manifest();
    const spooled =
      spoolPath && (await spoolWarning(new NodeFs(), spoolPath, findTimeline(catalog, chain.timeline.id)!));
    if (spooled) out.notice(`warning: ${spooled}`);
    return { chain: chain.id, point, revisionKnown, stored };
  }

  /** Aborts a restore in progress and waits until its temporary files have been removed. */
  protected override async dispose(): Promise<void> {
    this.#abort.abort();
    await this.#restoring;
  }
}

function targetOf({ at, rev }: SourceFlags): Target {
  if (at !== undefined) return { kind: "time", timeMs: at.getTime() };
  // As in get, revision 0 is the present.
  return rev ? { kind: "revision", revision: rev } : { kind: "latest" };
}

async function* counted(
  blocks: AsyncIterable<Uint8Array>,
  onProgress: (doneBytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let doneBytes = 0;
  for await (const block of blocks) {
    doneBytes += block.length;
    onProgress(doneBytes);
    yield block;
  }
}

/** Rejects an unusable file name before the replay, which can take long. */
async function assertWritable(file: string): Promise<void> {
  const found = await stat(file).catch(() => undefined);
  if (found?.isFile() === false || ["", "-", ...outputFormats].includes(file) || /^s3:\/\//i.test(file)) {
    throw new UsageError(
      `--output must name a local file, but it is ${JSON.stringify(file)}`,
      "use --output backup.snap for the snapshot, and -o json for the format of the result",
    );
  }
  await access(`${dirname(file)}/`, constants.W_OK).catch((error: Error) => {
    throw new UsageError(
      `cannot create ${file}: ${error.message}`,
      "check that the directory exists and that this user can write to it",
    );
  });
}
