/**
 * Formats the status of the cluster and its members as a table or as JSON, for `cluster status --once` and
 * `cluster status --watch`.
 */

import type { ClusterModel, MemberModel } from "../../monitor/index.ts";
import {
  formatLogSize,
  formatMs,
  formatReach,
  formatSize,
  quantileOf,
  undoReachOf,
} from "../../monitor/index.ts";
import { textWidth } from "../framework/output/width.ts";

export const statusColumns = [
  "NAME",
  "ID",
  "ENDPOINT",
  "ROLE",
  "HEALTH",
  "TERM",
  "INDEX",
  "APPLIED",
  "LAG",
  "DB SIZE",
  "IN USE",
  "UNDO",
  "CHANGE LOG",
  "FSYNC P99",
  "METASTORE",
  "ETCD API",
  "CLUSTER",
  "LEVEL",
] as const;

type Column = (typeof statusColumns)[number];

/** The columns that a terminal shows first. They fit 80 columns. */
const mainColumns: readonly Column[] = [
  "NAME",
  "ROLE",
  "HEALTH",
  "LAG",
  "DB SIZE",
  "FSYNC P99",
  "UNDO",
  "LEVEL",
];
/** The other columns, in the order in which a wider terminal gains them. */
const furtherColumns: readonly Column[] = [
  "ENDPOINT",
  "METASTORE",
  "ID",
  "IN USE",
  "CHANGE LOG",
  "TERM",
  "INDEX",
  "APPLIED",
  "ETCD API",
  "CLUSTER",
];
const COLUMN_GAP = 2;
const NAME_WIDTH_MIN = 8;

/** Returns the table for a terminal: the main columns, and as many others as fit. Long names lose their start. */
export function fittedStatusTable(
  model: ClusterModel,
  widthMax: number,
): { headers: Column[]; rows: string[][] } {
  // A member that has not started has its ID as its name.
  const full = model.members.map((member) => statusRow(member, model).with(0, member.name));
  const cellsOf = (column: Column): string[] => full.map((row) => row[statusColumns.indexOf(column)]!);
  const widthOf = (columns: readonly Column[]): number =>
    columns.reduce(
      (sum, column) => sum + COLUMN_GAP + Math.max(column.length, ...cellsOf(column).map(textWidth)),
      -COLUMN_GAP,
    );
  const headers = [...mainColumns];
  for (const column of furtherColumns) {
    if (widthOf([...headers, column]) > widthMax) break;
    headers.push(column);
  }
  const nameWidth = Math.max(widthMax - widthOf(headers.slice(1)) - COLUMN_GAP, NAME_WIDTH_MIN);
  const rows = full.map((row) => {
    const [name = "", ...cells] = headers.map((column) => row[statusColumns.indexOf(column)]!);
    // The names of members usually differ at the end.
    return [name.length > nameWidth ? `…${name.slice(1 - nameWidth)}` : name, ...cells];
  });
  return { headers, rows };
}

/**
 * Returns whether the member responds, knows a leader and reports no errors. A slow or lagging member still
 * counts as healthy.
 */
export function isHealthy(member: MemberModel): boolean {
  return healthOf(member) === "ok";
}

/** Returns "ok" if the member is healthy, or else a short description of its problem, such as "no leader". */
function healthOf({ status, isCurrent, state, alarms }: MemberModel): string {
  if (state === "notStarted") return "not started";
  if (status === undefined || !isCurrent) return "unreachable";
  if (status.leaderId === undefined) return "no leader";
  if (alarms.length > 0) return alarms.join(",");
  return status.errors.length > 0 ? status.errors.join(",") : "ok";
}

/**
 * Returns the 99th percentile of a member's fsync latency, in milliseconds. It covers the whole time since
 * the member started, because a one-off report reads the metrics only once.
 */
function fsyncP99Ms({ id }: MemberModel, model: ClusterModel): number | undefined {
  const histogram = model.trends.get(id)?.metrics?.fsync;
  const seconds = histogram === undefined ? undefined : quantileOf(histogram, 0.99);
  return seconds === undefined ? undefined : seconds * 1_000;
}

/** Returns the status of the cluster and its members as an object for JSON output. */
export function statusRecord(model: ClusterModel): Record<string, unknown> {
  return {
    ...(model.clusterId === undefined ? {} : { clusterId: model.clusterId }),
    ...(model.timeline === undefined ? {} : { timeline: model.timeline }),
    health: model.health,
    leader: model.leaderId ?? null,
    term: model.term,
    revision: model.revision,
    voters: model.voters,
    votersReady: model.votersReady,
    learners: model.learners,
    alarms: model.alarms,
    ...(model.failure === undefined ? {} : { error: model.failure }),
    ...(model.endpointErrors.length === 0 ? {} : { endpointErrors: model.endpointErrors }),
    members: model.members.map((member) => memberRecord(member, model)),
  };
}

function memberRecord(member: MemberModel, model: ClusterModel): Record<string, unknown> {
  const { status, isCurrent, failure } = member;
  const fsyncMs = fsyncP99Ms(member, model);
  const undo = undoReachOf([model.trends.get(member.id)?.metrics]);
  const clusterLevel = model.trends.get(member.id)?.metrics?.clusterLevel;
  return {
    name: member.name === member.id ? "" : member.name,
    id: member.id,
    endpoint: member.endpoint,
    role: roleText(member),
    healthy: isHealthy(member),
    health: healthOf(member),
    ...(failure === undefined ? {} : { error: failure }),
    ...(status === undefined || !isCurrent
      ? {}
      : {
          leader: status.leaderId ?? "0",
          term: status.term,
          index: status.index,
          applied: status.applied,
          lag: member.lag,
          dbSizeBytes: status.dbSizeBytes,
          dbSizeInUseBytes: status.inUseBytes,
          quotaBytes: status.quotaBytes,
          ...(undo && { undoOldestRevision: undo.revision }),
          ...(undo?.timeMs && { undoOldestTime: new Date(undo.timeMs).toISOString() }),
          ...(undo?.logBytes !== undefined && { changeLogBytes: undo.logBytes }),
          ...(fsyncMs === undefined ? {} : { fsyncP99Ms: Math.round(fsyncMs * 1_000) / 1_000 }),
          ...(member.metastoreVersion === undefined ? {} : { metastoreVersion: member.metastoreVersion }),
          version: status.version,
          clusterVersion: status.clusterVersion,
          ...(clusterLevel === undefined ? {} : { clusterLevel }),
        }),
  };
}

/** Returns a member's table row, with one cell for each of `statusColumns`. */
export function statusRow(member: MemberModel, model: ClusterModel): string[] {
  const { status, isCurrent } = member;
  const identity = [
    member.name === member.id ? "-" : member.name,
    member.id,
    member.endpoint,
    roleText(member),
    healthOf(member),
  ];
  if (status === undefined || !isCurrent) {
    return [...identity, ...Array.from({ length: statusColumns.length - identity.length }, () => "-")];
  }
  const fsyncMs = fsyncP99Ms(member, model);
  const undo = undoReachOf([model.trends.get(member.id)?.metrics]);
  return [
    ...identity,
    String(status.term),
    String(status.index),
    String(status.applied),
    String(member.lag ?? "-"),
    formatSize(status.dbSizeBytes),
    formatSize(status.inUseBytes),
    ...(undo === undefined ? ["-", "-"] : [formatReach(undo, model.wallMs), formatLogSize(undo)]),
    fsyncMs === undefined ? "-" : formatMs(fsyncMs),
    member.metastoreVersion ?? "-",
    status.version,
    status.clusterVersion || "-",
    String(model.trends.get(member.id)?.metrics?.clusterLevel ?? "-"),
  ];
}

function roleText({ role }: MemberModel): string {
  return role === "unknown" ? "-" : role;
}
