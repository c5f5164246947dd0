/** Implements `metastore doctor`, which examines a cluster and prints each problem with its fix. */

import { Flags } from "@oclif/core";
import type { ArchiveCheck } from "../cli/archive/index.ts";
import { identityFlags, openBackup } from "../cli/archive/store/index.ts";
import {
  commandLines,
  diagnose,
  exitCodeOf,
  reportRecord,
  reportText,
  type Source,
} from "../cli/doctor/index.ts";
import { type ArchiveLocation, resolveCluster } from "../cli/framework/contexts/selection.ts";
import {
  CommandError,
  ConnectedCommand,
  ExitWith,
  exitCode,
  type Output,
  restartWithHeap,
} from "../cli/framework/index.ts";
import { UsageError } from "../lib/errors.ts";
import { NodeFs } from "../lib/fs/fs.ts";

/** Maximum line width of the `metastore doctor` report on a terminal, in columns. Longer lines are hard to read. */
const columnsMax = 100;

export default class Doctor extends ConnectedCommand {
  static override summary = "Find problems in the cluster, and print how to fix them.";
  static override description =
    `Checks first that all endpoints belong to one cluster and timeline. Then checks the quorum and fault tolerance, members that are down or lagging, alarms, the storage quota, compaction, the change log, that an archiver or backups exist, the heap, fsync latency, clocks, certificates, versions, the hashes of the members' data, and authentication. Prints the most severe finding first, and then the checks that could not run. Works with etcd too.

If the context or --archive names an archive, it checks that the archive is readable, intact, fresh and without gaps, that it belongs to this cluster alone, and that the secret key decrypts it.

Without a quorum, it compares the members that respond with the archive, --data-dir and --snapshot, names the newest data, and prints the commands that recover from it.

It changes nothing, and --timeout limits the examination of the running members. If you set it, it also limits the check of the archive. To compare the hashes, each member reads all of its data, which needs a longer --timeout for a large database. Suggested commands repeat your connection flags, but never a password.

Exits with code 4 if the cluster is unreachable or has no quorum, with code 9 if there is another critical finding or a warning or if the quorum could not be checked, and with code 5 if the credentials are rejected. Notices and other checks that could not run do not affect the exit code.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 --timeout 1m",
    "<%= config.bin %> <%= command.id %> -o json | jq -e '.healthy and .complete'",
    "<%= config.bin %> <%= command.id %> --data-dir n1.metastore --archive s3://bucket/prod",
  ];
  static override flags = {
    "data-dir": Flags.string({
      description: "Data directory of a stopped member, or a copy of it. Can be repeated.",
      helpValue: "<dir>",
      multiple: true,
    }),
    archive: Flags.string({
      description: "The cluster's archive: a directory or s3://BUCKET/PATH. Default: that of the context.",
      helpValue: "<url>",
    }),
    snapshot: Flags.string({
      description: "The cluster's newest backup: a file or an s3:// URL.",
      helpValue: "<file>",
    }),
    ...identityFlags,
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Doctor);
    const out = this.outputFor(flags);
    const { archive: location } = await resolveCluster(flags, process.env);
    const { directories, snapshots } = await this.#readLocalSources(flags, out, location !== undefined);
    const connected = await this.connect(flags);
    // Listing a large archive can take longer than the default timeout, so only a chosen one limits it.
    const archiveTimeoutMs = connected.isTimeoutSet ? connected.timeoutMs : undefined;
    const archive =
      location && new (await import("../cli/archive/index.ts")).ArchiveCheck(location, archiveTimeoutMs);
    const sources = archiveSources(location, archive, flags.archive === undefined).then((archives) => [
      ...directories,
      ...archives,
      ...snapshots,
    ]);
    // `diagnose` awaits the sources once it has examined the members.
    sources.catch(() => undefined);
    const commands = await commandLines(this.flagsForHint()!, process.env);
    const report = await diagnose(connected, commands, sources, archive);
    if (this.isOver) return;
    const columns = out.isTerminal ? Math.min(process.stdout.columns || columnsMax, columnsMax) : undefined;
    if (out.isJson) await out.json(reportRecord(report));
    else await out.bytes(reportText(report, out.isColored, columns));
    const code = exitCodeOf(report);
    if (code !== exitCode.ok) throw new ExitWith(code);
  }

  /** Throws if a source cannot be read, because a comparison without it could name older data as the newest. */
  async #readLocalSources(
    flags: Record<"data-dir" | "identity", string[] | undefined> & { snapshot: string | undefined },
    out: Output,
    hasArchive: boolean,
  ): Promise<Record<"directories" | "snapshots", Source[]>> {
    const { snapshot, identity } = flags;
    const [directories, snapshots]: [Source[], Source[]] = [[], []];
    for (const location of flags["data-dir"] ?? []) {
      const server = await import("../server/index.ts");
      restartWithHeap(this.config, server.largerHeapBytes());
      const member = await server.describeStoppedMember(new NodeFs(), location);
      // A restored member that has not started has a new log, whose positions say nothing about the old timeline.
      const position = member.timelineId === "" && { term: 0, index: 0 };
      directories.push({ ...member, ...position, kind: "directory", location });
    }
    if (snapshot !== undefined) {
      const server = await import("../server/index.ts");
      const open = async (keyFiles?: string[]) => ({
        keyFiles,
        backup: await openBackup(server.BackupFile, snapshot, { identity: keyFiles, out }),
      });
      // If there is an archive, --identity may be meant only for that, so a backup that needs no key is accepted.
      const { backup, keyFiles } = await open(hasArchive ? undefined : identity).catch((error: unknown) => {
        if (hasArchive && identity && error instanceof UsageError) return open(identity);
        throw error;
      });
      const { clusterId, timelines, revision, note, term, index, members } = await server
        .inspectBackup(backup)
        .finally(() => backup.close());
      const end = { clusterId, timelines, revision, timeMs: note?.takenAtMs, term, index };
      snapshots.push({ ...end, kind: "snapshot", location: snapshot, members, keyFiles });
    }
    return { directories, snapshots };
  }
}

/**
 * Returns the archive as a source, if there is one. If a default archive cannot be read, its own check reports that.
 * One that `--archive` names is required, like the other sources.
 */
async function archiveSources(
  location: ArchiveLocation | undefined,
  check: ArchiveCheck | undefined,
  isDefault: boolean,
): Promise<Source[]> {
  if (location === undefined || check === undefined) return [];
  try {
    return [{ ...(await archiveSource(location, check)), isDefault }];
  } catch (error) {
    if (isDefault) return [];
    if (!check.hasTimedOut) throw error;
    throw new CommandError(
      "DEADLINE_EXCEEDED",
      exitCode.unavailable,
      `${location.url} was not read in time`,
      "increase --timeout",
    );
  }
}

async function archiveSource({ url, identity }: ArchiveLocation, check: ArchiveCheck): Promise<Source> {
  const { ancestryOf, newestPoint, unreadableChainError } = await import("../cli/archive/index.ts");
  const catalog = await check.catalog;
  const unreadable = unreadableChainError(catalog);
  if (unreadable !== undefined) throw unreadable;
  const point = newestPoint(catalog);
  if (point === undefined) {
    const hint = "Correct --archive, or leave it out.";
    throw new CommandError("NOT_FOUND", exitCode.notFound, `${url} contains nothing to restore`, hint);
  }
  // A restore includes the entries after the last checkpoint.
  const index = catalog.chains.find(({ id }) => id === point.chainId)!.restorable!.lastIndex;
  const keyFiles = identity.length > 0 ? identity : ["key.txt"];
  const timelines = ancestryOf(catalog, point.timeline);
  return { ...point, timelines, index, kind: "archive", location: url, members: [], keyFiles };
}
