/** The panel of the terminal dashboard that opens when the user selects a member and presses Enter. */

import type { MemberModel, MemberStatus } from "../../../monitor/index.ts";
import { formatAge, formatCount, formatMs, formatSize, sparkline } from "../../../monitor/index.ts";
import { type Segment, type StyledLine, textWidth, toWidth, wrapLine } from "../styled-line.ts";
import { roleLabel, stateLabel } from "./member-labels.ts";

const labelWidth = 14;

/** Renders the details view of one member. */
export function detailLines(member: MemberModel, nowMs: number, width: number): StyledLine[] {
  const { status } = member;
  const field = (label: string, ...value: Segment[]): StyledLine => [
    { text: toWidth(label, labelWidth), tone: "dim" },
    ...value,
  ];
  const text = (value: string): Segment => ({ text: value });
  const lines: StyledLine[] = [
    field("name", text(member.name)),
    field("id", text(member.id)),
    field("role", roleLabel(member)),
    field(
      "state",
      stateLabel(member),
      text(` for ${formatAge(nowMs - member.stateSinceMs)}`),
      ...(member.failure === undefined ? [] : [text(`: ${member.failure}`)]),
    ),
    ...(status?.errors ?? []).map((error) => field("error", { text: error, tone: "bad" })),
    field("endpoint", text(member.endpoint)),
    field("client URLs", text(member.clientUrls.join(", ") || "-")),
    field("peer URLs", text(member.peerUrls.join(", ") || "-")),
  ];
  if (status !== undefined) {
    lines.push(
      field("version", text(versionsOf(status, member.metastoreVersion))),
      field("term", text(`${status.term}, leader ${status.leaderId ?? "unknown"}`)),
      field("log", text(`index ${formatCount(status.index)}, applied ${formatCount(status.applied)}`)),
      field("revision", text(formatCount(status.revision))),
      field("database", text(`${formatSize(status.dbSizeBytes)}, in use ${formatSize(status.inUseBytes)}`)),
    );
  }
  lines.push(field("fsync p99", text(member.fsyncP99Ms === undefined ? "-" : formatMs(member.fsyncP99Ms))));
  const chart = (label: string, now: string, trend: readonly (number | undefined)[]): StyledLine => {
    const head = `${toWidth(now, 9)} `;
    return field(label, text(head), {
      text: sparkline(trend, Math.max(0, width - labelWidth - textWidth(head))),
      tone: "accent",
    });
  };
  lines.push(
    chart("lag", member.lag === undefined ? "-" : formatCount(member.lag), member.lagTrend),
    chart(
      "response time",
      member.responseMs === undefined ? "-" : formatMs(member.responseMs),
      member.responseTrend,
    ),
  );
  return lines.flatMap((line) => wrapLine(line, width, labelWidth));
}

/** Formats the member's versions, adding the cluster version if it differs, as it does during an upgrade. */
function versionsOf({ version, clusterVersion }: MemberStatus, metastoreVersion: string | undefined): string {
  const own = metastoreVersion === undefined ? version : `MetaStore ${metastoreVersion}, etcd API ${version}`;
  const isSame = clusterVersion === "" || clusterVersion === version;
  return isSame ? own : `${own}, cluster ${clusterVersion}`;
}
