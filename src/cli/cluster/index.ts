/** The logic of the commands that show and change the members of a cluster, and of those that restore a member. */

export { joinInstructions } from "./join-instructions.ts";
export { type FoundLeader, findLeader } from "./leader.ts";
export { MemberChangeCommand, memberArg } from "./member-command.ts";
export { checkMembers, type MemberHealth } from "./member-health.ts";
export {
  assertUnusedName,
  findMember,
  hasStarted,
  memberLabel,
  parsePeerUrls,
  toMemberRecord,
} from "./members.ts";
export {
  alarmRecord,
  alarmText,
  type SnapshotSummary,
  snapshotLine,
  snapshotRecord,
  snapshotRows,
} from "./snapshot-summary.ts";
export { requireSteady, retryFor, waitFlag } from "./waiting.ts";
