/** The table of members in the cluster view. */

import {
  type ClusterModel,
  formatAge,
  formatCount,
  formatMs,
  formatSize,
  highFsyncMs,
  type MemberModel,
  type MemberState,
} from "../../monitor/model/index.ts";
import { Badge, Table, type Tone } from "../components/index.ts";

/** Formats a value, or returns a dash if the value is unknown. */
export function orDash(value: number | undefined, format: (value: number) => string): string {
  return value === undefined ? "–" : format(value);
}

const stateLabels: Record<MemberState, readonly [string, Tone]> = {
  healthy: ["Healthy", "good"],
  slow: ["Slow", "warning"],
  catchingUp: ["Catching up", "accent"],
  noLeader: ["No leader", "bad"],
  alarm: ["Alarm", "bad"],
  late: ["Slow to respond", "warning"],
  unreachable: ["Unreachable", "bad"],
  notStarted: ["Not started", "neutral"],
};

const numberColumns = ["Lag", "Applied index", "Size", "Fsync p99", "Response"];

/** Lists the members. `ownId` is the id of the member that serves this page. */
export function MemberTable({ model, ownId }: { readonly model: ClusterModel; readonly ownId: string }) {
  return (
    <Table label="Status of each member">
      <thead>
        <tr>
          <th>Name</th>
          <th>Status</th>
          <th>Role</th>
          {numberColumns.map((title) => (
            <th key={title} class="number">
              {title}
            </th>
          ))}
          <th class="member-endpoint">Endpoint</th>
          <th>Version</th>
        </tr>
      </thead>
      <tbody>
        {model.members.map((member) => (
          <MemberRow key={member.id} member={member} isOwn={member.id === ownId} nowMs={model.atMs} />
        ))}
      </tbody>
    </Table>
  );
}

interface RowProps {
  readonly member: MemberModel;
  readonly isOwn: boolean;
  readonly nowMs: number;
}

function MemberRow({ member, isOwn, nowMs }: RowProps) {
  const { role, fsyncP99Ms } = member;
  const [state, tone] = stateLabels[member.state];
  const status = member.isCurrent ? member.status : undefined;
  const detail = detailOf(member, nowMs);
  return (
    <tr>
      <th scope="row">
        <strong>{member.name}</strong>
        {isOwn && <span class="muted small"> this member</span>}
        <div class="member-id muted mono">{member.id}</div>
      </th>
      <td>
        <Badge tone={tone} hasDot>
          {state}
        </Badge>
        {detail && <div class="muted small">{detail}</div>}
      </td>
      <td class={role === "leader" ? "member-leader capitalized" : "capitalized"}>
        {role === "unknown" ? "–" : role}
      </td>
      <td class="number">{orDash(member.lag, formatCount)}</td>
      <td class="number">{orDash(status?.applied, formatCount)}</td>
      <td class="number">{orDash(status?.dbSizeBytes, formatSize)}</td>
      <td class={(fsyncP99Ms ?? 0) >= highFsyncMs ? "number is-high" : "number"}>
        {orDash(fsyncP99Ms, formatMs)}
      </td>
      <td class="number">{orDash(member.responseMs, formatMs)}</td>
      <td class="member-endpoint">
        <span class="mono">{member.endpoint}</span>
      </td>
      <td>{member.metastoreVersion ?? "–"}</td>
    </tr>
  );
}

/** Returns the line below a member's status, such as the reason why it is unreachable. */
function detailOf({ state, failure, stateSinceMs, progress, alarms }: MemberModel, nowMs: number) {
  if (state === "unreachable") return `${failure ?? "no response"}, ${formatAge(nowMs - stateSinceMs)}`;
  if (state === "alarm") return [...new Set(alarms)].join(", ");
  if (progress === undefined) return undefined;
  const left = progress.leftMs === undefined ? "" : `, ${formatAge(progress.leftMs)} left`;
  return `${Math.floor(progress.share * 100)} %${left}`;
}
