/** Implements `metastore snapshot save`, which writes a backup of a running or stopped member. */

import { tmpdir } from "node:os";
import { Args, Flags } from "@oclif/core";
import {
  type Encryption,
  type EncryptionFlagValues,
  encodeStream,
  encryptionFlags,
  encryptionOf,
  type Location,
  openStore,
  parseLocation,
  StoredBackups,
  splitLocation,
} from "../../cli/archive/store/index.ts";
import { snapshotLine, snapshotRecord, snapshotRows } from "../../cli/cluster/index.ts";
import { ConnectedCommand, formatSize, type Output, restartWithHeap } from "../../cli/framework/index.ts";
import type { MetaStoreError, SnapshotDownload } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import {
  type BackupReport,
  backupOfStopped,
  checkDigest,
  largerHeapBytes,
  type RotationResult,
  saveAndRotate,
  saveBackup,
  saveValidated,
  uploadAndRotate,
} from "../../server/index.ts";

const progressIntervalMs = 200;

export default class SnapshotSave extends ConnectedCommand {
  static override summary = "Save a snapshot (backup) from a running or stopped member.";
  static override description =
    `The member keeps serving reads and writes. The snapshot is its state at one revision: all keys with their history, leases and members. It can be taken even if the cluster has lost its quorum, also with a password. FILE appears only once the snapshot is complete, verified and synced to disk; an existing file is replaced then, and kept if anything fails. The file is an etcd database, so etcdutl snapshot restore can also restore it.

The --endpoints are tried in random order, and the snapshot is taken from the first that is up to date and has no CORRUPT alarm. If none can confirm that with a quorum, it is taken from one that responds, with a warning. --timeout limits the wait for each chunk of data. If FILE is -, the snapshot goes to stdout; verify it at the other end of the pipe with metastore snapshot status -.

With --dir instead of FILE, the snapshot is saved in that directory as metastore-SEQUENCE-TIME.snap. --keep then removes the files with such a name that have the lowest sequence numbers, but only after the new snapshot is verified and synced to disk. Corrupt snapshots do not count, so it verifies the checksums of the local ones that it keeps, and the sizes of those in S3. Snapshots with writes that the cluster has lost since, for example in a restore, are kept together with all earlier ones, with a warning. Only one process at a time can save to a directory. Use a separate directory for each cluster, because etcd's snapshots contain no cluster id.

FILE and --dir can be s3:// URLs, which use the AWS_* variables and require --encrypt-to or --plaintext. With --encrypt-to, the snapshot is compressed with gzip and encrypted with age. In both cases it is first verified in a temporary file, which is next to a local destination and otherwise in TMPDIR, and names in --dir also contain the cluster id, the revision, the timeline, the size, and the hash of an encrypted file.

With --data-dir, the snapshot is made from the data directory of a stopped member, such as the last survivor of a cluster that has lost its quorum. It includes every entry in that member's log. The directory is not modified, and may be a copy or on a read-only file system. For RocksDB, unencrypted temporary files are written next to FILE or in --dir, but in TMPDIR for stdout, S3 and --encrypt-to.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap",
    "<%= config.bin %> <%= command.id %> backup-$(date +%F).snap --endpoints 10.0.0.2:2379 -o json",
    "<%= config.bin %> <%= command.id %> --dir backups --keep 48",
    "<%= config.bin %> <%= command.id %> s3://bucket/backup.snap.gz.age --encrypt-to age1...",
    "<%= config.bin %> <%= command.id %> --dir s3://bucket/backups --keep 48 --encrypt-to age1...",
    "<%= config.bin %> <%= command.id %> - | gzip > backup.snap.gz",
    "<%= config.bin %> <%= command.id %> rescued.snap --data-dir n1.metastore",
  ];
  static override args = {
    file: Args.string({
      ignoreStdin: true,
      description:
        "File or s3:// URL to write (- for stdout). An existing file is replaced. Required without --dir.",
    }),
  };

  static override flags = {
    dir: Flags.string({
      description:
        "Save in this directory or under this s3:// URL, with a generated name. A directory is created if necessary.",
      helpValue: "<dir>",
    }),
    keep: Flags.integer({
      description: "Number of snapshots to keep in --dir, including the new one. By default, all are kept.",
      helpValue: "<count>",
      min: 1,
      dependsOn: ["dir"],
    }),
    ...encryptionFlags,
    "data-dir": Flags.string({
      description: "Read from the data directory of a stopped member instead of --endpoints.",
      helpValue: "<dir>",
      exclusive: ["endpoints"],
    }),
    "wal-dir": Flags.string({
      description: "Separate WAL directory of the member. Default: the one that the member last used.",
      helpValue: "<dir>",
      dependsOn: ["data-dir"],
    }),
  };

  readonly #abort = new AbortController();
  #saving: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotSave);
    const out = this.outputFor(flags);
    const { dir, keep } = flags;
    const target = targetOf(args.file, dir);
    const location = parseLocation(target);
    const isStdout = args.file === "-";
    if (isStdout && out.isTerminal) {
      throw new UsageError(
        "cannot write a binary snapshot to a terminal",
        "specify a file, or redirect stdout",
      );
    }
    this.exitsOnBrokenPipe = isStdout;
    const { signal } = this.#abort;
    const dataDir = flags["data-dir"];
    if (dataDir !== undefined) restartWithHeap(this.config, largerHeapBytes());
    const fs = new NodeFs();
    const destination = await destinationOf(location, { ...flags, isStdout }, out);
    let source: Source;
    if (dataDir === undefined) {
      const { client, timeoutMs } = await this.connect(flags);
      const download = client.maintenance.snapshot({ timeoutMs, signal });
      source = {
        bytes: download,
        name: () => download.endpoint,
        progress: () => progressOf(download),
        mayBeStale: () => !download.isCurrent,
        reportSaved: () => client.maintenance.reportBackupSaved({ timeoutMs, signal }),
      };
    } else {
      // A temporary RocksDB is not encrypted, so it must stay out of a destination that is trusted only with ciphertext.
      const scratchParent = destination.encryption.kind === "age" ? tmpdir() : destination.scratchDirectory;
      const bytes = backupOfStopped(fs, dataDir, scratchParent, flags["wal-dir"]);
      source = { bytes, name: () => dataDir, progress: () => undefined };
    }
    const { encryption, store, key, scratchDirectory } = destination;
    const isEncrypted = encryption.kind === "age";
    const blocks = withProgress(source, out, isStdout && !isEncrypted, signal);
    const piped = { name: dataDir ?? "the member", blocks, signal };
    if (isStdout) {
      const name = `the snapshot from ${source.name()}`;
      const writing = isEncrypted
        ? saveValidated(fs, scratchDirectory, piped, async (valid, report) => {
            for await (const bytes of encodeStream(valid, encryption)) await out.bytes(bytes);
            return report;
          })
        : checkDigest(blocks, name);
      const whole = await writing.finally(() => out.progress(undefined));
      const sha256 = whole.sha256.toString("hex");
      out.notice(`snapshot of ${source.name()}: size ${formatSize(whole.sizeBytes)}, sha256 ${sha256}`);
      if (source.mayBeStale?.()) out.notice(staleWarning(source));
      return;
    }
    const rotation = { keep, now: new Date(), signal };
    const alone = (report: BackupReport) => ({
      file: target,
      report,
      removed: undefined,
      protectedFiles: [],
      corruptFiles: [],
    });
    let saving: Promise<RotationResult | ReturnType<typeof alone>>;
    if (dir === undefined && store === undefined) {
      saving = saveBackup(fs, location.path, blocks, signal).then(alone);
    } else if (dir === undefined && store !== undefined) {
      saving = saveValidated(fs, scratchDirectory, piped, async (valid, report) => {
        await store.replace(key, isEncrypted ? encodeStream(valid, encryption) : valid, signal);
        return alone(report);
      });
    } else if (store !== undefined && location.bucket !== undefined) {
      saving = uploadAndRotate(fs, blocks, { ...rotation, store });
    } else {
      saving = saveAndRotate(fs, blocks, { ...rotation, directory: location.path, store });
    }
    this.#saving = saving.catch(() => undefined);
    const { file, report, removed, protectedFiles, corruptFiles } = await saving.finally(() =>
      out.progress(undefined),
    );
    if (source.mayBeStale?.()) out.notice(staleWarning(source));
    else {
      await source.reportSaved?.().catch((error: MetaStoreError) => {
        // etcd does not have this RPC.
        if (error.code === "UNIMPLEMENTED") return;
        out.notice(
          `warning: the snapshot is saved, but reporting it to the cluster failed, so the alert MetaStoreBackupStale does not count it: ${error.message}`,
        );
      });
    }
    if (protectedFiles.length > 0) {
      out.notice(
        `warning: --keep does not remove ${protectedFiles.at(-1)} or earlier snapshots (${protectedFiles.length} in total), because that file is unreadable or may have writes that the cluster no longer has. Once you do not need them, move or delete those files.`,
      );
    }
    for (const path of corruptFiles)
      out.notice(
        `warning: ${path} is corrupt, so --keep does not count it. Check its storage, and delete the file.`,
      );
    const from = source.name();
    if (out.isJson) {
      const origin = dataDir === undefined ? { endpoint: from } : { dataDir };
      await out.json({ file, ...origin, ...snapshotRecord(report), ...(removed && { removed }) });
    } else if (out.format === "table") {
      const removedRows = (removed ?? []).map((path) => ["removed", path]);
      await out.table(["SNAPSHOT", file], [["from", from], ...snapshotRows(report), ...removedRows]);
    } else {
      await out.line(`Snapshot saved at ${file}`);
      await out.line(snapshotLine(report));
      for (const path of removed ?? []) await out.line(`Removed ${path}`);
    }
  }

  /** Aborts a save in progress and waits until its temporary file has been removed. */
  protected override async dispose(): Promise<void> {
    this.#abort.abort();
    await this.#saving;
    await super.dispose();
  }
}

/**
 * Returns the file or the directory in which to save the snapshot. Throws UsageError unless exactly one of them is
 * given and its name is not empty.
 */
function targetOf(file: string | undefined, dir: string | undefined): string {
  const hint = "specify a file, - for stdout, or a directory with --dir";
  if (file !== undefined && dir !== undefined)
    throw new UsageError("FILE and --dir cannot be combined", hint);
  if (file?.endsWith("/") && file.startsWith("s3:"))
    throw new UsageError("the S3 URL ends with a slash", hint);
  const target = file ?? dir;
  if (target === undefined) throw new UsageError("no destination for the snapshot was given", hint);
  if (target === "")
    throw new UsageError(`the ${dir === undefined ? "file" : "directory"} name is empty`, hint);
  return target;
}

interface Destination {
  readonly encryption: Encryption;
  /** The directory or bucket to write through. It is undefined for a plain local file, and unused for stdout. */
  readonly store: StoredBackups | undefined;
  /** The name of FILE in `store`. */
  readonly key: string;
  readonly scratchDirectory: string;
}

/** Validates the encryption flags and the S3 settings. Only a local destination may be plaintext without `--plaintext`. */
async function destinationOf(
  location: Location,
  flags: EncryptionFlagValues & { readonly dir: string | undefined; readonly isStdout: boolean },
  out: Output,
): Promise<Destination> {
  const isLocal = location.bucket === undefined;
  const { folder, key } = flags.dir === undefined ? splitLocation(location) : { folder: location, key: "" };
  const scratchDirectory = isLocal && !flags.isStdout ? folder.path : tmpdir();
  if (isLocal && flags["encrypt-to"] === undefined)
    return { encryption: { kind: "plaintext" }, store: undefined, key, scratchDirectory };
  const encryption = await encryptionOf(flags);
  // As for a plain file, the directory of FILE must exist. Rotation creates --dir.
  const store = new StoredBackups(await openStore(folder, { access: "read" }), encryption, out);
  return { encryption, store, key, scratchDirectory };
}

interface Source {
  readonly bytes: AsyncIterable<Uint8Array>;
  /**
   * Returns where the snapshot comes from: a server address or a data directory. Until the download starts,
   * the address may change, because several servers may be tried.
   */
  readonly name: () => string;
  readonly progress: () => string | undefined;
  /** Undefined for a data directory, which the user has chosen. */
  readonly mayBeStale?: () => boolean;
  /** Tells the cluster that the snapshot is stored. Undefined for a data directory. */
  readonly reportSaved?: () => Promise<void>;
}

function staleWarning({ name }: Source): string {
  return `warning: the snapshot may lack acknowledged writes, because ${name()} could not confirm with a quorum that it is up to date. If the cluster has a quorum, save again from one of its voting members.`;
}

function progressOf({ receivedBytes, remainingBytes = 0 }: SnapshotDownload): string {
  return `${formatSize(receivedBytes)} received, about ${formatSize(remainingBytes)} remaining`;
}

/**
 * Yields the chunks of a snapshot unchanged while showing the progress. If `isStdout` is set, also writes
 * each chunk to stdout.
 */
async function* withProgress(
  source: Source,
  out: Output,
  isStdout: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let lastProgressMs = 0;
  for await (const bytes of source.bytes) {
    signal.throwIfAborted();
    if (isStdout) await out.bytes(bytes);
    const nowMs = performance.now();
    const progress = nowMs - lastProgressMs >= progressIntervalMs ? source.progress() : undefined;
    if (progress !== undefined) {
      lastProgressMs = nowMs;
      out.progress(progress);
    }
    yield bytes;
  }
}
