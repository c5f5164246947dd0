/** Implements `metastore snapshot ls`, which lists the keys in a backup file without contacting a server. */

import { Args } from "@oclif/core";
import { identityFlags, openBackup } from "../../cli/archive/store/index.ts";
import {
  BaseCommand,
  countText,
  hexId,
  impliedPrefixFlag,
  type JsonRecord,
  keyText,
  prefixArg,
  toPutRecord,
} from "../../cli/framework/index.ts";
import { fromBytes, toBytes } from "../../lib/bytes.ts";
import type { ListedKey } from "../../server/index.ts";

export default class SnapshotLs extends BaseCommand {
  static override summary = "List the keys in a snapshot file.";
  static override description =
    `Lists the keys that exist at the snapshot's revision, in byte order. Accepts MetaStore and etcd snapshots, and does not contact a server. The whole file is verified before any key is printed. Exits with code 74 if the file is corrupt.

In a pipe, prints one key per line, escaped as by ls. With -o json or -o jsonl, prints the same records as get, without values. A prefix that matches no keys is not an error.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> backup.snap",
    "<%= config.bin %> <%= command.id %> backup.snap config/ -o jsonl | jq .modRevision",
    "gunzip < backup.snap.gz | <%= config.bin %> <%= command.id %> -",
    "<%= config.bin %> <%= command.id %> s3://bucket/backup.snap.gz.age --identity key.txt",
  ];
  static override args = {
    file: Args.string({
      required: true,
      ignoreStdin: true,
      description: "Snapshot file or s3:// URL (- for stdin).",
    }),
    prefix: prefixArg,
  };
  static override flags = { prefix: impliedPrefixFlag, ...identityFlags };

  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(SnapshotLs);
    const out = this.outputFor(flags);
    const server = await import("../../server/index.ts");
    const backup = await openBackup(server.BackupFile, args.file, { identity: flags.identity, out });
    const { revision, keys } = await server
      .listBackup(backup, fromBytes(args.prefix ?? Buffer.alloc(0)))
      .finally(() => backup.close());
    if (out.format === "json")
      await out.json({ revision, count: keys.length, more: false, kvs: keys.map(toRecord) });
    else if (out.format === "jsonl") for (const each of keys) await out.record(toRecord(each));
    else if (out.format === "table") await out.table(["KEY", "REV", "VERSION", "LEASE"], keys.map(toRow));
    else for (const { key } of keys) await out.line(keyText(toBytes(key)));
    out.remark(`${countText(keys.length, "key")} · rev ${revision}`);
  }
}

function toRecord(listed: ListedKey): JsonRecord {
  const kv = { ...listed, revision: listed.modRevision, key: toBytes(listed.key), value: Buffer.alloc(0) };
  return toPutRecord(kv, { isKeysOnly: true });
}

function toRow({ key, modRevision, version, lease }: ListedKey): string[] {
  return [keyText(toBytes(key)), String(modRevision), String(version), lease === 0n ? "-" : hexId(lease)];
}
