import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { Args, Flags } from "@oclif/core";
import {
  alarmRecord,
  alarmText,
  BaseCommand,
  countText,
  programName,
  shellFlag,
  shellWord,
  takeStdin,
  toHexId,
  wholeNumberFlag,
} from "../../cli/index.ts";
import { clientFlagsAmong } from "../../lib/client-flags.ts";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import type { RestoredMember } from "../../server/index.ts";

/** More than a busy cluster writes in weeks: nothing that clients have seen after the backup has a revision as high. */
const revisionsLeftOut = 1_000_000_000;

const memberFlags = {
  name: Flags.string({ description: "Name of this member; default unless set", helpValue: "<name>" }),
  "initial-cluster": Flags.string({
    description: "All members of the new cluster as NAME=URL,...; NAME alone when not given",
    helpValue: "<name=url,...>",
  }),
  "initial-advertise-peer-urls": Flags.string({
    description: "Peer URLs of this member; http://localhost:2380 unless set",
    helpValue: "<url,...>",
  }),
  "initial-cluster-token": Flags.string({
    description: "Goes into the ids, beside what tells the backup apart. The same for all members",
    helpValue: "<text>",
  }),
  storage: Flags.string({
    description: "Storage engine of this member; memory unless set",
    options: ["memory", "rocksdb"],
  }),
  id: Flags.string({ description: "Number of this member in --cluster, from 1", helpValue: "<n>" }),
  cluster: Flags.string({
    description: "Peer URLs of all members, in place of --initial-cluster; the n-th is that of member n",
    helpValue: "<url,...>",
  }),
};

export default class SnapshotRestore extends BaseCommand {
  static override summary = "Make the data directory of a new cluster's member from a backup.";
  static override description =
    `The member belongs to a new cluster, with new ids: it never joins the one that the backup is from. Keys and leases are those of the backup; a lease has what it had left when the backup was taken. Alarms are gone.

Several members: restore the same file once for each, by one version of MetaStore, with its --name and the same --initial-cluster and --bump-revision, and start all of them. The flags are those of serve, and come from the environment as there. A single member of a cluster that runs is not brought back by this: member remove, then member add.

FILE is what metastore snapshot save or etcdctl snapshot save has made, also from a real etcd, with its users and roles. The whole backup is checked before anything is made; from stdin it waits in the folder for temporary files (TMPDIR) for that. The directory must be new or empty. A restore that is broken off leaves a directory from which no server starts; run it again.

A key whose lease is missing from the backup is restored without a lease, with a warning. Another warning is printed if the data exceeds the storage quota that serve would use on this host.

Clients may have seen revisions later than the backup, and would take new ones for those. So a restore leaves out ${revisionsLeftOut} of them, and those before count as compacted: watches of them end, and clients list anew. Where clients have used a restored cluster, and it is replaced by a backup from before that restore, leave out more than then. With --bump-revision 0 revisions go on from that of the backup, and its history can be read.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir restored.metastore",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir n1.metastore --name n1 --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380 --initial-advertise-peer-urls http://10.0.0.1:2380",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir d2 --id 2 --cluster http://10.0.0.1:2380,http://10.0.0.2:2380,http://10.0.0.3:2380",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir as-it-was.metastore --bump-revision 0",
    "<%= config.bin %> <%= command.id %> backup.snap --data-dir on-disk.metastore --storage rocksdb",
    "gunzip < backup.snap.gz | <%= config.bin %> <%= command.id %> - --data-dir restored.metastore",
  ];
  static override args = {
    file: Args.string({ required: true, ignoreStdin: true, description: "A backup; - is stdin" }),
  };
  static override flags = {
    "data-dir": Flags.string({
      required: true,
      description: "The directory to make; it must not exist, or be empty",
      helpValue: "<dir>",
    }),
    ...memberFlags,
    "bump-revision": wholeNumberFlag(
      `How many revisions to leave out; ${revisionsLeftOut} unless set. 0 keeps the history`,
      "<count>",
    ),
    "skip-hash-check": Flags.boolean({
      description:
        "Accept a file whose SHA-256 is missing or wrong, such as member/snap/db of a stopped etcd",
    }),
    "mark-compacted": Flags.boolean({
      description:
        "Count what is before the new revision as compacted: so it is wherever revisions are left out",
    }),
  };

  readonly #ending = new AbortController();
  #restoring: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotRestore);
    const out = this.outputFor(flags);
    const bumpRevision = flags["bump-revision"] ?? revisionsLeftOut;
    if (bumpRevision === 0 && flags["mark-compacted"])
      throw new UsageError(
        "--mark-compacted leaves no key at the revision of the backup",
        "leave one of both out",
      );
    const server = await import("../../server/index.ts");
    const fs = new NodeFs();
    const { signal } = this.#ending;
    const given = Object.entries(flags).filter(([name]) => name in memberFlags);
    const restoring = server.BackupFile.named(fs, args.file, takeStdin, signal).then((backup) =>
      server
        .restoreSnapshot({
          ...{ fs, backup, bumpRevision },
          skipsHashCheck: flags["skip-hash-check"] === true,
          dataDir: flags["data-dir"],
          input: {
            flags: Object.fromEntries(given) as Record<string, string>,
            env: process.env,
            readFile: (path) => readFileSync(path, "utf8"),
          },
        })
        .finally(() => backup.close()),
    );
    this.#restoring = restoring.catch(() => undefined);
    const restored = await restoring;
    const command = startCommand(flags["data-dir"], restored);
    for (const warning of restored.warnings) out.notice(warning);
    const { configFile } = restored;
    if (configFile !== undefined && resolve(configFile.dataDir) !== resolve(flags["data-dir"])) {
      out.notice(`before the start write into ${configFile.path}: data-dir: ${flags["data-dir"]}`);
    }
    for (const alarm of restored.clearedAlarms) {
      out.notice(`the new cluster does not have the alarm ${alarmText(alarm)}`);
    }
    const { self, members, memberId, clusterId, revision, compactRevision, backup } = restored;
    if (out.isJson) {
      await out.json({
        dataDir: flags["data-dir"],
        clusterId: toHexId(clusterId),
        memberId: toHexId(memberId),
        name: self.name,
        members,
        revision,
        compactRevision,
        keys: backup.keys,
        leases: backup.leases,
        clearedAlarms: restored.clearedAlarms.map(alarmRecord),
        command,
      });
      return;
    }
    await out.line(
      `Restored revision ${revision} with ${countText(backup.keys, "key")} into ${flags["data-dir"]}: member ${self.name} ` +
        `(${toHexId(memberId)}) of the new cluster ${toHexId(clusterId)}`,
    );
    await out.line(`\nStart it with:\n${command}`);
  }

  /** Interrupted, it leaves nothing behind. */
  protected override async dispose(): Promise<void> {
    this.#ending.abort();
    await this.#restoring;
  }
}

/** What the member is to be started with: its file of settings, if it has one; a lone one needs its directory alone. */
function startCommand(dataDir: string, { self, members, engine, configFile }: RestoredMember): string {
  if (configFile !== undefined) return `${programName()} serve --config-file ${shellWord(configFile.path)}`;
  const words = [`${programName()} serve`, `--data-dir ${shellWord(dataDir)}`];
  if (engine !== "memory") words.push(`--storage ${engine}`);
  if (members.length > 1) {
    const all = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
    words.push(
      `--name ${shellWord(self.name)}`,
      `--initial-advertise-peer-urls ${shellWord(self.peerUrls.join(","))}`,
      `--initial-cluster ${shellWord(all.join(","))}`,
      ...clientFlagsAmong(
        members,
        members.findIndex(({ name }) => name === self.name),
      ).map(shellFlag),
    );
  }
  return words.join(" ");
}
