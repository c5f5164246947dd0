/** Detects events, such as a leader change, by comparing the cluster's state at two consecutive polls. */

import { countText } from "../../lib/text/format.ts";
import type { ClusterEvent } from "./cluster-event.ts";
import type { ClusterModel } from "./cluster-model.ts";
import { formatAge } from "./format.ts";
import type { MemberModel } from "./member-model.ts";

type EventText = Omit<ClusterEvent, "wallMs">;
/**
 * The cluster's state as the dashboard shows it, without the event list. Events are detected by comparing two
 * such states.
 */
export type ModelWithoutEvents = Omit<ClusterModel, "events">;

/**
 * Returns the events, such as a leader change, that happened between two polls of the cluster. For the first
 * successful poll, the events describe the initial state.
 */
export function eventsBetween(
  previous: ModelWithoutEvents | undefined,
  next: ModelWithoutEvents,
): ClusterEvent[] {
  const found = previous?.respondedAtMs === undefined ? initialEvents(next) : changes(previous, next);
  return found.map((event) => ({ ...event, wallMs: next.wallMs }));
}

function initialEvents(model: ModelWithoutEvents): EventText[] {
  if (model.respondedAtMs === undefined) return [];
  const leader = model.members.find((member) => member.id === model.leaderId);
  const { length } = model.members;
  const leaderText =
    leader === undefined ? "no leader" : `${leader.name} is the leader in term ${model.term}`;
  const seen: EventText = {
    member: undefined,
    text: `watching ${countText(length, "member")}; ${leaderText}`,
    tone: "dim",
  };
  return [seen, ...model.members.flatMap((member) => (isFine(member) ? [] : stateEvents(member)))];
}

function isFine({ state }: MemberModel): boolean {
  return state === "healthy" || state === "notStarted";
}

function changes(previous: ModelWithoutEvents, next: ModelWithoutEvents): EventText[] {
  const before = new Map(previous.members.map((member) => [member.id, member]));
  const after = new Set(next.members.map(({ id }) => id));
  const events: EventText[] = [];
  for (const member of next.members) {
    const known = before.get(member.id);
    if (known === undefined) {
      events.push({
        member: member.name,
        text: member.isLearner ? "was added as a learner" : "was added",
        tone: "accent",
      });
      if (!isFine(member)) events.push(...stateEvents(member));
    } else events.push(...members(known, member, next));
  }
  for (const { id, name } of previous.members) {
    if (!after.has(id)) events.push({ member: name, text: "was removed", tone: "warning" });
  }
  return [...events, ...leaderChanges(previous, next), ...alarmChanges(previous, next)];
}

function members(known: MemberModel, member: MemberModel, next: ModelWithoutEvents): EventText[] {
  const events: EventText[] = [];
  if (known.isLearner && !member.isLearner) {
    events.push({ member: member.name, text: "was promoted to voter", tone: "good" });
  }
  if (known.status?.version !== undefined && member.status !== undefined) {
    const { version } = member.status;
    if (version !== known.status.version) {
      events.push({ member: member.name, text: `now runs version ${version}`, tone: "accent" });
    }
  }
  if (known.state === member.state) return events;
  const lasted = formatAge(next.atMs - known.stateSinceMs);
  if (known.state === "unreachable" && member.state !== "late") {
    events.push({ member: member.name, text: `is back after ${lasted}`, tone: "good" });
    if (!isFine(member)) events.push(...stateEvents(member));
  } else if (known.state === "notStarted") {
    events.push({ member: member.name, text: "has started", tone: "good" });
  } else if (member.state === "healthy") {
    events.push(...recoveryEvents(known, member, lasted));
  } else events.push(...stateEvents(member));
  return events;
}

function recoveryEvents({ state }: MemberModel, { name }: MemberModel, lasted: string): EventText[] {
  if (state === "slow") return [{ member: name, text: `recovered; was slow for ${lasted}`, tone: "good" }];
  if (state === "late") return [{ member: name, text: `is responding again after ${lasted}`, tone: "good" }];
  if (state === "catchingUp") return [{ member: name, text: `caught up in ${lasted}`, tone: "good" }];
  // A new leader or a cleared alarm is reported once for the cluster, not for each member.
  return [];
}

function stateEvents(member: MemberModel): EventText[] {
  const { name, state } = member;
  switch (state) {
    case "late":
      return [{ member: name, text: "is slow to respond", tone: "warning" }];
    case "unreachable":
      return [{ member: name, text: `is unreachable: ${member.failure ?? "no response"}`, tone: "bad" }];
    case "slow":
      return [{ member: name, text: `is slow: ${slowReason(member)}`, tone: "warning" }];
    case "catchingUp":
      return [{ member: name, text: "is catching up", tone: "accent" }];
    case "notStarted":
      return [{ member: name, text: "has not started yet", tone: "dim" }];
    default:
      return [];
  }
}

function slowReason({ fsyncP99Ms, responseMs, lag }: MemberModel): string {
  const parts: string[] = [];
  if (fsyncP99Ms !== undefined) parts.push(`fsync p99 ${Math.round(fsyncP99Ms)} ms`);
  if (responseMs !== undefined) parts.push(`response ${Math.round(responseMs)} ms`);
  if (lag !== undefined) parts.push(`${lag} ${lag === 1 ? "entry" : "entries"} behind`);
  return parts.join(", ");
}

function leaderChanges(previous: ModelWithoutEvents, next: ModelWithoutEvents): EventText[] {
  if (next.leaderId === previous.leaderId && next.term === previous.term) return [];
  const name = (id: string): string => {
    const member = [...next.members, ...previous.members].find((candidate) => candidate.id === id);
    return member?.name ?? id;
  };
  if (next.leaderId === undefined) {
    // An unreachable cluster may still have a leader that this host cannot see.
    if (previous.leaderId === undefined || next.failure !== undefined) return [];
    return [{ member: undefined, text: `no leader (was ${name(previous.leaderId)})`, tone: "bad" }];
  }
  if (next.leaderId !== previous.leaderId) {
    const was =
      previous.lastLeaderId === undefined || previous.lastLeaderId === next.leaderId
        ? ""
        : ` (was ${name(previous.lastLeaderId)})`;
    const text = `${previous.leaderId === undefined && was === "" ? "is the leader" : "became leader"}, term ${next.term}${was}`;
    return [{ member: name(next.leaderId), text, tone: "accent" }];
  }
  return [{ member: name(next.leaderId), text: `was re-elected, term ${next.term}`, tone: "accent" }];
}

function alarmChanges(previous: ModelWithoutEvents, next: ModelWithoutEvents): EventText[] {
  const raised = next.alarms.filter((alarm) => !previous.alarms.includes(alarm));
  // If no member responds, there is no evidence that an alarm has been cleared.
  const cleared =
    next.failure !== undefined ? [] : previous.alarms.filter((alarm) => !next.alarms.includes(alarm));
  return [
    ...raised.map((alarm): EventText => ({ member: undefined, text: `alarm raised: ${alarm}`, tone: "bad" })),
    ...cleared.map(
      (alarm): EventText => ({ member: undefined, text: `alarm cleared: ${alarm}`, tone: "good" }),
    ),
  ];
}
