import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  formatSize,
  type Output,
  snapshotLine,
  snapshotRecord,
  snapshotRows,
} from "../../cli/index.ts";
import type { SnapshotDownload } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";

const progressIntervalMs = 200;

export default class SnapshotSave extends ConnectedCommand {
  static override summary = "Save a backup of all keys from a live member, or from a stopped one.";
  static override description =
    `The member goes on serving, reads and writes. The backup is its state at one revision: all keys with their history, leases, members; a member that has lost its quorum gives one too. FILE gets its name when every byte is there, checked and on the disk; a backup that has the name already is replaced then, and stays when anything fails. It is a database file of etcd: etcdutl snapshot restore makes an etcd of it.

- writes to stdout: end the pipe with a check, metastore snapshot status -. The first of the --endpoints that answers is asked. --timeout is the longest wait for the next bytes.

--data-dir saves from the directory of a member that does not run, such as the last one of a cluster that has lost its quorum. All that its log holds is in the backup, and the directory stays as it is. It may be a copy, or on a read-only file system. For RocksDB, temporary files are written next to FILE, or in TMPDIR if FILE is -.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap",
    "<%= config.bin %> <%= command.id %> backup-$(date +%F).snap --endpoints 10.0.0.2:2379 -o json",
    "<%= config.bin %> <%= command.id %> - | gzip > backup.snap.gz",
    "<%= config.bin %> <%= command.id %> rescued.snap --data-dir n1.metastore",
  ];
  static override args = {
    file: Args.string({
      required: true,
      ignoreStdin: true,
      description: "File to write, replaced when it exists; - is stdout",
    }),
  };

  static override flags = {
    "data-dir": Flags.string({
      description: "Data directory of a member that does not run, in place of --endpoints",
      helpValue: "<dir>",
      exclusive: ["endpoints"],
    }),
  };

  readonly #ending = new AbortController();
  #saving: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotSave);
    const out = this.outputFor(flags);
    if (args.file === "")
      throw new UsageError("the name of the file is empty", "name one to write, or - for stdout");
    const isStdout = args.file === "-";
    if (isStdout && out.isTerminal) {
      throw new UsageError("a snapshot is no text for a terminal", "name a file, or pipe it somewhere");
    }
    this.exitsOnBrokenPipe = isStdout;
    const server = await import("../../server/index.ts");
    const { signal } = this.#ending;
    const dataDir = flags["data-dir"];
    const fs = new NodeFs();
    let source: Source;
    if (dataDir === undefined) {
      const { client, timeoutMs } = await this.connect(flags);
      const download = client.maintenance.snapshot({ timeoutMs, signal });
      source = { bytes: download, name: () => download.endpoint, progress: () => progressOf(download) };
    } else {
      const bytes = server.backupOfStopped(fs, dataDir, isStdout ? tmpdir() : dirname(args.file));
      source = { bytes, name: () => dataDir, progress: () => undefined };
    }
    const blocks = observed(source, out, isStdout, signal);
    if (isStdout) {
      const name = `the snapshot from ${source.name()}`;
      const whole = await server.checkDigest(blocks, name).finally(() => out.progress(undefined));
      const sha256 = whole.sha256.toString("hex");
      out.notice(`snapshot of ${source.name()}: size ${formatSize(whole.sizeBytes)}, sha256 ${sha256}`);
      return;
    }
    const saving = server.saveBackup(fs, args.file, blocks, signal);
    this.#saving = saving.catch(() => undefined);
    const report = await saving.finally(() => out.progress(undefined));
    const from = source.name();
    if (out.isJson) {
      const origin = dataDir === undefined ? { endpoint: from } : { dataDir };
      await out.json({ file: args.file, ...origin, ...snapshotRecord(report) });
    } else if (out.format === "table") {
      await out.table(["SNAPSHOT", args.file], [["from", from], ...snapshotRows(report)]);
    } else {
      await out.line(`Snapshot saved at ${args.file}`);
      await out.line(snapshotLine(report));
    }
  }

  /** Interrupted, it leaves no draft behind. */
  protected override async dispose(): Promise<void> {
    this.#ending.abort();
    await this.#saving;
    await super.dispose();
  }
}

interface Source {
  readonly bytes: AsyncIterable<Uint8Array>;
  /** Known when it has begun. */
  readonly name: () => string;
  readonly progress: () => string | undefined;
}

function progressOf({ receivedBytes, remainingBytes = 0 }: SnapshotDownload): string {
  return `${formatSize(receivedBytes)} received, about ${formatSize(remainingBytes)} to come`;
}

/** The bytes as they come, told of on the way, and written to stdout when that is where they go. */
async function* observed(
  source: Source,
  out: Output,
  isStdout: boolean,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let toldMs = 0;
  for await (const bytes of source.bytes) {
    signal.throwIfAborted();
    if (isStdout) await out.bytes(bytes);
    const nowMs = performance.now();
    const progress = nowMs - toldMs >= progressIntervalMs ? source.progress() : undefined;
    if (progress !== undefined) {
      toldMs = nowMs;
      out.progress(progress);
    }
    yield bytes;
  }
}
