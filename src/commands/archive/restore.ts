/** Implements `metastore archive restore`, which turns a point of an archive into an ordinary backup. */

import { access, constants, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  chainSource,
  chooseChain,
  highestRevision,
  pointText,
  readCatalog,
  type Target,
} from "../../archive/index.ts";
import { identitiesOf, identityFlags, openStore } from "../../archive/store/index.ts";
import { outputFlags } from "../../cli/flags.ts";
import {
  BaseCommand,
  defaultRevisionBump,
  localTimeFlag,
  programName,
  restartWithHeap,
  shellWord,
  snapshotLine,
  snapshotRecord,
  snapshotRows,
  wholeNumberFlag,
} from "../../cli/index.ts";
import { outputFormats } from "../../cli/output/output.ts";
import { byteProgress } from "../../cli/terminal/progress.ts";
import { SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";

export default class ArchiveRestore extends BaseCommand {
  static override summary = "Restore a point of an archive to a snapshot file.";
  static override description =
    `The result is an ordinary snapshot with keys, history, leases, users and quotas. Start a cluster from it with snapshot restore, or read keys from it with export --snapshot. No cluster is contacted. Without --at or --rev, the latest point is restored.

With --at, no write is included that reached the leader after that time. Writes from the last second before it can be missing. Leases and users change without a revision, so --rev gives them as they were directly after the write that created the revision, or at the start of the chain if that is later.

The file appears only once it is complete, verified and synced to disk; an existing file is replaced then, and kept if anything fails. It is not encrypted, and only its owner can read it. More than 64 MiB of data is replayed in a temporary directory next to the file if RocksDB is installed, and otherwise in memory.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --output backup.snap",
    '<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --at "2026-12-24 09:30" --output backup.snap',
    "<%= config.bin %> <%= command.id %> /mnt/archive --identity key.txt --rev 4711 --output backup.snap -o json",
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
      required: true,
      description: "Snapshot file to write. An existing file is replaced.",
      helpValue: "<file>",
    }),
    ...identityFlags,
    at: localTimeFlag({
      description:
        "Restore the state at this time: 20m, '20m ago', RFC 3339, or '2026-12-24 09:30' in this host's time zone.",
      exclusive: ["rev"],
    }),
    rev: wholeNumberFlag("Restore the state at this revision.", "<revision>"),
    chain: Flags.string({
      description:
        "Restore from this chain, as listed by archive status. Needed if several histories contain the point.",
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
    const file: string = flags.output;
    const server = await import("../../server/index.ts");
    await assertWritable(file);
    restartWithHeap(this.config, server.largerHeapBytes());
    const { signal } = this.#abort;
    const identities = await identitiesOf(flags);
    const store = await openStore(args.url, { access: "read" });
    const catalog = await readCatalog(store, { signal });
    const choice = chooseChain(catalog, targetOf(flags), flags.chain);
    for (const warning of choice.warnings) out.notice(`warning: ${warning}`);
    const { chain, target } = choice;
    let bumpWarning: string | undefined;
    const revisionMax = await highestRevision(catalog, { store, identities, signal }, (revision, reason) => {
      bumpWarning = `warning: the suggested --bump-revision ignores revision ${revision}, which only the name of an object states: ${reason}`;
    });
    const fs = new NodeFs();
    const onProgress = byteProgress(out, "replaying");
    const source = chainSource({ store, chain, identities, signal, onProgress });
    const options = { clock: new SystemClock(), scratchParent: dirname(file), signal, source, target };
    signal.throwIfAborted();
    const restoring = server.replayArchive(options, async ({ point, backup }) => ({
      point,
      report: await server.saveBackup(
        fs,
        file,
        counted(backup(), byteProgress(out, "writing the snapshot")),
        signal,
      ),
    }));
    this.#restoring = restoring.catch(() => undefined);
    const { point, report } = await restoring.finally(() => out.progress(undefined));
    if (bumpWarning !== undefined) out.notice(bumpWarning);
    // The default allows for the writes that the archive lacks.
    const bumpRevision = Math.max(revisionMax, point.revision) + defaultRevisionBump;
    if (out.isJson) {
      const time = new Date(point.timeMs).toISOString();
      await out.json({ file, chain: chain.id, time, bumpRevision, ...snapshotRecord(report) });
      return;
    }
    await out.line(`Restored ${pointText(point)} from chain ${chain.id} to ${file}`);
    if (out.format === "table") await out.table(["SNAPSHOT", file], snapshotRows(report));
    else await out.line(snapshotLine(report));
    const path = shellWord(file);
    await out.line(`To read keys: ${programName()} export --snapshot ${path} PREFIX --prefix`);
    await out.line(
      `To start a cluster: ${programName()} snapshot restore ${path} --data-dir DIR --bump-revision ${bumpRevision}`,
    );
  }

  /** Aborts a restore in progress and waits until its temporary files have been removed. */
  protected override async dispose(): Promise<void> {
    this.#abort.abort();
    await this.#restoring;
  }
}

function targetOf({
  at,
  rev,
}: {
  readonly at?: Date | undefined;
  readonly rev?: number | undefined;
}): Target {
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
