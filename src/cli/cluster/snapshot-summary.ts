/** Formats the summary of a snapshot file for the `snapshot` commands. */

import type { Member } from "../../client/index.ts";
import { alarmType } from "../../codec/index.ts";
import { formatSize, hexId } from "../../lib/text/format.ts";
import { describeTimeline, type TimelineRecord } from "../../lib/timeline.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import { toMemberRecord } from "./members.ts";

/** Summary of a snapshot file, as returned by the server's snapshot reader. */
export interface SnapshotSummary {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly records: number;
  readonly leases: number;
  readonly sizeBytes: number;
  readonly sha256: Buffer;
  /** Id of the cluster that the snapshot was taken from. This and `memberId` are 0n if unknown. */
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The timeline of the snapshot and its ancestors, newest first. Empty for a snapshot of etcd. */
  readonly timelines: readonly TimelineRecord[];
  readonly index: number;
  readonly term: number;
  readonly members: readonly Member[];
  readonly alarms: readonly AlarmSummary[];
  /** The etcd storage version that the snapshot file records, or "" if it records none. */
  readonly storageVersion: string;
  readonly note: { readonly productVersion: string; readonly takenAtMs: number } | undefined;
}

export interface AlarmSummary {
  readonly memberId: bigint;
  readonly alarm: number;
}

/** Formats the summary as one line, starting with the five values that `etcdutl snapshot status` prints. */
export function snapshotLine(summary: SnapshotSummary): string {
  return [
    `hash ${toHash(summary)}`,
    `revision ${summary.revision}`,
    `keys ${summary.keys}`,
    `size ${formatSize(summary.sizeBytes)}`,
    `version ${summary.storageVersion || "-"}`,
    `cluster ${knownId(summary.clusterId) ?? "-"}`,
    `member ${knownId(summary.memberId) ?? "-"}`,
    `log index ${summary.index}`,
    `log term ${summary.term}`,
    `timeline ${timelineText(summary)}`,
  ].join(", ");
}

/** Formats the summary as table rows of label and value. */
export function snapshotRows(summary: SnapshotSummary): string[][] {
  const { note, alarms, members } = summary;
  const rows = [
    ["hash", toHash(summary)],
    ["revision", String(summary.revision)],
    ["compacted at", summary.compactRevision < 0 ? "-" : String(summary.compactRevision)],
    ["keys", String(summary.keys)],
    ["key versions", String(summary.records)],
    ["leases", String(summary.leases)],
    ["size", formatSize(summary.sizeBytes)],
    ["version", summary.storageVersion || "-"],
    ["taken", note === undefined ? "-" : toTime(note.takenAtMs)],
    ["cluster", knownId(summary.clusterId) ?? "-"],
    ["timeline", timelineText(summary)],
    ["member", knownId(summary.memberId) ?? "-"],
    ["log index, term", `${summary.index}, ${summary.term}`],
    ["members", members.map(({ id, name }) => name || hexId(id)).join(", ")],
    ["sha256", summary.sha256.toString("hex")],
  ];
  return alarms.length === 0 ? rows : [...rows, ["alarms", alarms.map(alarmText).join(", ")]];
}

/**
 * Converts the summary to a JSON record: etcdutl's fields under the same names, followed by MetaStore's own.
 */
export function snapshotRecord(summary: SnapshotSummary): JsonRecord {
  const { note } = summary;
  return {
    hash: summary.hash,
    revision: summary.revision,
    totalKey: summary.keys,
    totalSize: summary.sizeBytes,
    version: summary.storageVersion,
    compactRevision: summary.compactRevision,
    records: summary.records,
    leases: summary.leases,
    sha256: summary.sha256.toString("hex"),
    clusterId: knownId(summary.clusterId),
    memberId: knownId(summary.memberId),
    timelineId: summary.timelines[0]?.id ?? null,
    timelines: summary.timelines.map(({ timeMs, ...record }) => ({ ...record, time: toTime(timeMs) })),
    index: summary.index,
    term: summary.term,
    takenAt: note === undefined ? null : toTime(note.takenAtMs),
    productVersion: note?.productVersion ?? null,
    members: summary.members.map(toMemberRecord),
    alarms: summary.alarms.map(alarmRecord),
  };
}

export function alarmRecord({ memberId, alarm }: AlarmSummary): JsonRecord {
  return { memberId: hexId(memberId), type: alarmName(alarm) };
}

/** Formats an alarm, for example as "NOSPACE on member 8e9e05c52164694d". */
export function alarmText({ memberId, alarm }: AlarmSummary): string {
  return `${alarmName(alarm)} on member ${hexId(memberId)}`;
}

function alarmName(alarm: number): string {
  if (alarm === alarmType.noSpace) return "NOSPACE";
  return alarm === alarmType.corrupt ? "CORRUPT" : String(alarm);
}

function timelineText({ timelines: [timeline] }: SnapshotSummary): string {
  return timeline === undefined ? "-" : describeTimeline(timeline);
}

function knownId(id: bigint): string | null {
  return id === 0n ? null : hexId(id);
}

function toHash({ hash }: SnapshotSummary): string {
  return hash.toString(16).padStart(8, "0");
}

function toTime(wallMs: number): string {
  return new Date(wallMs).toISOString();
}
