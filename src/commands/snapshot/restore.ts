/**
 * Implements `metastore snapshot restore`, which creates a data directory for a member of a new cluster from
 * a backup.
 */

import { Args, Flags } from "@oclif/core";
import { filesBeside, filesIn, identityFlags, openBackup } from "../../cli/archive/store/index.ts";
import {
  ifEmptyFlag,
  printNotRestored,
  printRestored,
  restoredMemberFlags,
  serveInputOf,
} from "../../cli/cluster/restored-member.ts";
import { BaseCommand, wholeNumberFlag } from "../../cli/framework/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";

const memberFlags = {
  ...restoredMemberFlags,
  "initial-cluster": Flags.string({
    description: "All members of the new cluster, as NAME=URL,... Default: this member only.",
    helpValue: "<name=url,...>",
  }),
  "initial-cluster-token": Flags.string({
    description:
      "Text from which, together with the snapshot, the new cluster id and member ids are derived. Use the same text for all members.",
    helpValue: "<text>",
  }),
  id: Flags.string({ description: "Position of this member in --cluster, starting at 1.", helpValue: "<n>" }),
  cluster: Flags.string({
    description:
      "Comma-separated peer URLs of all members, in --id order. An alternative to --initial-cluster.",
    helpValue: "<url,...>",
  }),
};

export default class SnapshotRestore extends BaseCommand {
  static override summary = "Create a member's data directory for a new cluster from a snapshot.";
  static override description =
    `The restored member belongs to a new cluster with new ids, and never joins the cluster that the snapshot came from. Keys and leases are restored; a lease from a MetaStore snapshot keeps the time that it had left when the snapshot was taken. Alarms are cleared. The versions in a MetaStore snapshot keep their authors, times and notes, and can be listed and undone. Those are only the changes since the last compaction, and the command prints how far back they reach. An archive keeps more. Repeat any compact --forget from after the snapshot.

To restore a cluster of several members, restore the same file once per member with the same MetaStore version. Give each member its own --name and the same --initial-cluster, then start them all. The member flags and their environment variables are those of serve. To recover a single member of a running cluster, use member remove and member add instead.

Members that run with serve --rejoin need only one restore: restore one member without --initial-cluster, and the others join it.

FILE is a snapshot from metastore snapshot save or etcdctl snapshot save. A directory or an S3 path that snapshot save --dir has written to stands for its last snapshot, unless an earlier one has a higher revision. Snapshots of etcd are supported, including their users and roles. The whole file is verified before anything is created; a snapshot that is encrypted or comes from S3 or stdin is first copied to the temporary directory (TMPDIR). The data directory must not contain a member. If a restore is interrupted, no server will start from the incomplete directory; run the restore again.

A key whose lease is missing from the snapshot is restored without a lease, with a warning. Further warnings report data that exceeds the storage quota that serve would use on this host, a newer snapshot next to FILE, and a stopped member with newer data next to --data-dir or in the config file's data-dir.

Clients may have seen revisions newer than the snapshot. When the restored cluster starts, its revision therefore jumps above those of all earlier clusters, and earlier revisions count as compacted in etcd's API. Old watches fail, and clients list their keys again. With --bump-revision 0, revisions continue from the snapshot's revision, and earlier ones stay readable.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir restored.metastore",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir n1.metastore --name n1 --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380 --initial-advertise-peer-urls http://10.0.0.1:2380",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir as-it-was.metastore --bump-revision 0",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir on-disk.metastore --storage rocksdb",
    "<%= config.bin %> <%= command.id %> backups --data-dir restored.metastore --if-empty",
    "gunzip < backup.snap.gz | <%= config.bin %> <%= command.id %> - --data-dir restored.metastore",
    "<%= config.bin %> <%= command.id %> s3://bucket/backup.snap.gz.age --identity key.txt --data-dir restored.metastore",
  ];
  static override args = {
    file: Args.string({
      required: true,
      ignoreStdin: true,
      description: "Snapshot file, directory of snapshots, or s3:// URL of either (- for stdin).",
    }),
  };
  static override flags = {
    "data-dir": Flags.string({
      required: true,
      description: "Data directory to create. It must not contain a member.",
      helpValue: "<dir>",
    }),
    "if-empty": ifEmptyFlag,
    ...identityFlags,
    ...memberFlags,
    "bump-revision": wholeNumberFlag(
      "Advance the revision by at least this amount. The cluster chooses a safe revision anyway, unless the amount is 0, which keeps the revisions. Use the same amount for all members.",
      "<count>",
    ),
    "skip-hash-check": Flags.boolean({
      description:
        "Accept a file with a missing or wrong SHA-256 checksum, such as member/snap/db from a stopped etcd.",
    }),
    "mark-compacted": Flags.boolean({
      description:
        "Mark all revisions before the new one as compacted. This is always done unless --bump-revision is 0.",
    }),
  };

  readonly #abort = new AbortController();
  #restoring: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotRestore);
    const out = this.outputFor(flags);
    const bumpRevision = flags["bump-revision"];
    if (bumpRevision === 0 && flags["mark-compacted"])
      throw new UsageError(
        "--mark-compacted cannot be used with --bump-revision 0",
        "omit one of the two flags",
      );
    const server = await import("../../server/index.ts");
    const { signal } = this.#abort;
    const dataDir = flags["data-dir"];
    const destination = { fs: new NodeFs(), dataDir, input: serveInputOf(flags, memberFlags) };
    if (flags["if-empty"] && (await server.DataDir.holdsMember(destination.fs, dataDir)))
      return await printNotRestored(out, dataDir, await server.otherEngineWarning(destination));
    const files = await filesIn(args.file, signal);
    const file = files ? await server.newestBackup(destination.fs, args.file, files) : args.file;
    if (files) out.notice(`the newest snapshot is ${file}`);
    const skipsHashCheck = flags["skip-hash-check"] === true;
    const others = await server.findBackups(destination.fs, files ? [] : await filesBeside(file, signal));
    const revisionKnown = Math.max(0, ...others.map(({ at }) => at.revision));
    const restoring = openBackup(server.BackupFile, file, { identity: flags.identity, out, signal }).then(
      (backup) =>
        server
          .restoreSnapshot({ ...destination, backup, bumpRevision, revisionKnown, skipsHashCheck })
          .finally(() => backup.close()),
    );
    this.#restoring = restoring.catch(() => undefined);
    const restored = await restoring;
    const warning = server.newerBackupWarning(others, restored.backup);
    if (warning !== undefined) out.notice(warning);
    const reachAdvice = `A snapshot lacks the changes before its last compaction. An archive keeps more: see "${commandText("archive restore", ["--help"])}"`;
    await printRestored(out, dataDir, restored, { file }, reachAdvice);
  }

  /** Aborts a restore in progress and waits for its cleanup. */
  protected override async dispose(): Promise<void> {
    this.#abort.abort();
    await this.#restoring;
  }
}
