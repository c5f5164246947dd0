/**
 * The replicated state machine. It applies the log deterministically to keys, leases, alarms, users and
 * members. See DESIGN.md.
 */

export * from "../storage/cluster-version.ts";
export type { Authorizer } from "./authorizer.ts";
export * from "./command.ts";
export * from "./command-codec.ts";
export type { AppliedSequences, DedupVerdict } from "./command-dedup.ts";
export { type ApplyResults, commandKinds, needsStamp, specOf } from "./commands/command-table.ts";
export * from "./commit-times.ts";
export * from "./decode-entry.ts";
export * from "./member-change.ts";
export { hasStarted, type Membership, type MembershipState } from "./membership.ts";
export { assertStorableQuotas, assertValidQuota } from "./quotas.ts";
export * from "./recovered-membership.ts";
export { authorKind, isStorable, type Origin, serverOrigin, toAuthor } from "./stamps.ts";
export * from "./state-chunk.ts";
export * from "./state-machine.ts";
