/** The coloured labels with which the dashboard shows a member's Raft role and its health. */

import type { MemberModel, MemberRole } from "../../../monitor/index.ts";
import type { Segment } from "../styled-line.ts";

/**
 * The label of each member role. Every label includes a word, so the role can be understood without its
 * symbol or colour.
 */
const roles: Record<MemberRole, Segment> = {
  leader: { text: "● leader", tone: "accent" },
  follower: { text: "○ follower" },
  learner: { text: "◌ learner" },
  candidate: { text: "◇ candidate", tone: "warning" },
  unknown: { text: "✖ unknown", tone: "dim" },
};

export function roleLabel({ role }: MemberModel): Segment {
  return roles[role];
}

export function stateLabel(member: MemberModel): Segment {
  switch (member.state) {
    case "healthy":
      return { text: "healthy", tone: "good" };
    case "slow":
      return { text: "SLOW", tone: "warning" };
    case "catchingUp":
      return { text: "catching up", tone: "accent" };
    case "noLeader":
      return { text: "no leader", tone: "bad" };
    case "alarm":
      return { text: member.alarms[0] ?? "alarm", tone: "bad" };
    case "late":
      return { text: "slow to respond", tone: "warning" };
    case "unreachable":
      return { text: "unreachable", tone: "bad" };
    case "notStarted":
      return { text: "not started", tone: "dim" };
  }
}
