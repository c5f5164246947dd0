/** Implements `metastore snapshot status`, which verifies a backup file and prints a summary of it. */

import { Args } from "@oclif/core";
import { identityFlags, openBackup } from "../../cli/archive/store/index.ts";
import { snapshotLine, snapshotRecord, snapshotRows } from "../../cli/cluster/index.ts";
import { BaseCommand } from "../../cli/framework/index.ts";

export default class SnapshotStatus extends BaseCommand {
  static override summary = "Verify a snapshot file and show its summary.";
  static override description =
    `Reads and verifies the whole file, which can be a MetaStore or etcd snapshot. Exits with code 74 if the file is corrupt. Does not contact a server. The summary names the snapshot's timeline, and the revision at which a restore or a forced recovery forked it from its parent.

In a pipe, prints one line of names and values; -o json has more fields. The hash covers the keys and their history. Snapshots at the same revision have the same hash on every member, unless a compaction ran between them or during one of them.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap",
    "<%= config.bin %> <%= command.id %> backup.snap -o json | jq .revision",
    "gunzip < backup.snap.gz | <%= config.bin %> <%= command.id %> -",
    "<%= config.bin %> <%= command.id %> s3://bucket/backup.snap.gz.age --identity key.txt",
  ];
  static override args = {
    file: Args.string({
      required: true,
      ignoreStdin: true,
      description: "Snapshot file or s3:// URL (- for stdin).",
    }),
  };
  static override flags = identityFlags;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotStatus);
    const out = this.outputFor(flags);
    const server = await import("../../server/index.ts");
    const backup = await openBackup(server.BackupFile, args.file, { identity: flags.identity, out });
    const report = await server.inspectBackup(backup).finally(() => backup.close());
    if (out.isJson) await out.json(snapshotRecord(report));
    else if (out.format === "table") await out.table(["SNAPSHOT", args.file], snapshotRows(report));
    else await out.line(snapshotLine(report));
  }
}
