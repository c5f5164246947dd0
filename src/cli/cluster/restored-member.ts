/** The flags and the output that `snapshot restore` and `archive restore --data-dir` share. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { Flags } from "@oclif/core";
import { clientFlagsAmong } from "../../lib/client-flags.ts";
import { commandText, type Word } from "../../lib/text/command-text.ts";
import { decodeText } from "../../lib/text/decode-text.ts";
import { countText, hexId } from "../../lib/text/format.ts";
import { formatAge } from "../../monitor/index.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";
import { type AlarmSummary, alarmRecord, alarmText, type SnapshotSummary } from "./snapshot-summary.ts";

/** The flags of `serve` that describe the restored member. */
export const restoredMemberFlags = {
  name: Flags.string({ description: 'Name of this member. Default: "default".', helpValue: "<name>" }),
  "initial-advertise-peer-urls": Flags.string({
    description: "Peer URLs of this member. Default: http://localhost:2380.",
    helpValue: "<url,...>",
  }),
  storage: Flags.string({
    description: "Storage engine of this member. Default: memory.",
    options: ["memory", "rocksdb"],
  }),
};

export const ifEmptyFlag = Flags.boolean({
  description:
    "Restore only if --data-dir contains no member. Otherwise change nothing, and exit with code 0.",
  dependsOn: ["data-dir"],
});

interface ListedMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** The result of a restore, as the server returns it. */
interface RestoreSummary {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly engine: string;
  readonly self: ListedMember;
  readonly members: readonly ListedMember[];
  readonly revision: number;
  readonly compactRevision: number;
  readonly isJumpPending: boolean;
  readonly undoReach: { readonly revision: number; readonly timeMs: number | undefined } | undefined;
  readonly clearedAlarms: readonly AlarmSummary[];
  readonly backup: SnapshotSummary;
  readonly configFile: { readonly path: string; readonly dataDir: string } | undefined;
  readonly warnings: readonly string[];
}

/** Returns the input of the server's configuration: the environment, and the values of the flags that `definitions` has. */
export function serveInputOf(values: object, definitions: object) {
  const given = Object.entries(values).filter(([name]) => name in definitions);
  return {
    flags: Object.fromEntries(given) as Record<string, string>,
    env: process.env,
    readFile: (path: string) => decodeText(readFileSync(path), path),
  };
}

/** Prints that `--if-empty` has prevented a restore. */
export async function printNotRestored(out: Output, dataDir: string, warning?: string): Promise<void> {
  if (warning !== undefined) out.notice(warning);
  if (out.isJson) await out.json({ dataDir, restored: false });
  else await out.line(`Nothing was restored, because ${dataDir} already contains a member`);
}

/**
 * Prints the result of a restore.
 * @param source - Further fields of the JSON record.
 * @param reachAdvice - The line that follows the one about how far back undo reaches.
 */
export async function printRestored(
  out: Output,
  dataDir: string,
  restored: RestoreSummary,
  source: JsonRecord,
  reachAdvice?: string,
): Promise<void> {
  const { self, members, memberId, clusterId, revision, compactRevision, backup, configFile } = restored;
  const command = startCommand(dataDir, restored);
  const takenAt = backup.note && new Date(backup.note.takenAtMs);
  const { undoReach } = restored;
  const reachTime = undoReach?.timeMs ? new Date(undoReach.timeMs) : undefined;
  for (const warning of restored.warnings) out.notice(warning);
  if (configFile === undefined && command.includes("https://"))
    out.notice("the member uses TLS, so start it with the cluster's certificate flags");
  if (configFile !== undefined && resolve(configFile.dataDir) !== resolve(dataDir))
    out.notice(`before starting the member, set this in ${configFile.path}: data-dir: ${dataDir}`);
  for (const alarm of restored.clearedAlarms) out.notice(`cleared the snapshot's alarm ${alarmText(alarm)}`);
  if (out.isJson) {
    await out.json({
      dataDir,
      restored: true,
      ...source,
      clusterId: hexId(clusterId),
      memberId: hexId(memberId),
      name: self.name,
      members,
      revision,
      compactRevision,
      isJumpPending: restored.isJumpPending,
      takenAt: takenAt?.toISOString() ?? null,
      undoReach: undoReach ? { revision: undoReach.revision, time: reachTime?.toISOString() ?? null } : null,
      keys: backup.keys,
      leases: backup.leases,
      clearedAlarms: restored.clearedAlarms.map(alarmRecord),
      command,
    });
    return;
  }
  await out.line(
    `Restored revision ${revision} with ${countText(backup.keys, "key")} into ${dataDir}: member ${self.name} ` +
      `(${hexId(memberId)}) of the new cluster ${hexId(clusterId)}`,
  );
  if (takenAt !== undefined) await out.line(`The data is from ${ageText(takenAt)}`);
  if (restored.isJumpPending)
    await out.line("The revision jumps ahead when the cluster starts, so clients must read their keys again");
  await out.line(
    undoReach === undefined
      ? "Undo reaches no change from before this restore"
      : `Undo reaches back to revision ${undoReach.revision}${reachTime ? `, from ${ageText(reachTime)}` : ""}`,
  );
  if (reachAdvice !== undefined) await out.line(reachAdvice);
  const start =
    members.length === 1 && self.name !== "default"
      ? `Start all members, including ${self.name}, with their usual settings and --rejoin. The others need empty data directories.\nIf ${self.name} is the only member, start it with:`
      : "Start it with:";
  await out.line(`\n${start}\n${command}`);
}

function ageText(time: Date): string {
  return `${time.toISOString()}, ${formatAge(Date.now() - time.getTime())} ago`;
}

/**
 * Returns the `metastore serve` command line that starts a member restored from a backup. If the member has a
 * config file, the command only names that file.
 */
function startCommand(
  dataDir: string,
  { self, members, engine, configFile, backup }: RestoreSummary,
): string {
  if (configFile !== undefined) return commandText("serve", ["--config-file", configFile.path]);
  const words: Word[] = [["--data-dir", dataDir]];
  if (engine !== "memory") words.push(["--storage", engine]);
  // With the defaults, a member that was given a name or an address would serve without them, and without TLS.
  if (members.length > 1 || self.name !== "default" || self.peerUrls.join() !== "http://localhost:2380") {
    const all = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
    words.push(
      ["--name", self.name],
      ["--initial-advertise-peer-urls", self.peerUrls.join(",")],
      ["--initial-cluster", all.join(",")],
      ...clientFlagsAmong(
        members,
        members.findIndex(({ name }) => name === self.name),
        backup.members,
      ),
    );
  }
  return commandText("serve", ...words);
}
