import { Args } from "@oclif/core";
import { BaseCommand, snapshotLine, snapshotRecord, snapshotRows, takeStdin } from "../../cli/index.ts";
import { NodeFs } from "../../lib/fs/fs.ts";

export default class SnapshotStatus extends BaseCommand {
  static override summary = "Check a backup and show what it holds.";
  static override description =
    `Reads all of it, ours or that of an etcd, and checks it: one wrong bit ends with exit code 74. No server is asked.

In a pipe it is one line of names and values; -o json has more. The hash is that of the keys and their history: backups at the same revision have the same, whichever members they are from, unless one of them was compacting.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap",
    "<%= config.bin %> <%= command.id %> backup.snap -o json | jq .revision",
    "gunzip < backup.snap.gz | <%= config.bin %> <%= command.id %> -",
  ];
  static override args = {
    file: Args.string({ required: true, ignoreStdin: true, description: "A backup; - is stdin" }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotStatus);
    const out = this.outputFor(flags);
    const server = await import("../../server/index.ts");
    const backup = await server.BackupFile.named(new NodeFs(), args.file, takeStdin);
    const report = await server.inspectBackup(backup).finally(() => backup.close());
    if (out.isJson) await out.json(snapshotRecord(report));
    else if (out.format === "table") await out.table(["SNAPSHOT", args.file], snapshotRows(report));
    else await out.line(snapshotLine(report));
  }
}
