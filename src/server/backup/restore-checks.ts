/**
 * Catches a configuration mistake after a restore from backup: starting a member with a different member list
 * than the one it was restored with.
 */

import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { comparableUrl, type InitialMember, type InitialMembers } from "../config/index.ts";

/**
 * Checks, at the first start after a restore, that the server's flags list the same members as the restore
 * command did. Throws UsageError if they do not. A mismatch would otherwise show up much later, as
 * unreachable peers or a split cluster. The check is skipped if both lists have only one member.
 */
export function assertRestoredMembers(
  initial: InitialMembers,
  memberId: bigint,
  restored: readonly Member[],
): void {
  if (initial.members.length === 1 && restored.length === 1) return;
  const self = restored.find(({ id }) => id === memberId);
  const isSame = urlsOf(initial.members) === urlsOf(restored);
  if (isSame && self !== undefined && urlsOf([initial.self]) === urlsOf([self])) return;
  const restoredUrls = restored.map(({ peerUrls }) => peerUrls.join(",")).join("; ");
  throw new UsageError(
    `the data directory was restored for the member at ${self?.peerUrls.join(",") ?? "(none)"} in a cluster of ` +
      `${restoredUrls}, but the flags describe the member at ${initial.self.peerUrls.join(",")} in a cluster of ` +
      `${initial.members.map(({ peerUrls }) => peerUrls.join(",")).join("; ")}`,
    "Start with the same --name, --initial-cluster and --initial-advertise-peer-urls as the restore, or " +
      "set --data-dir to the directory that was restored for this member. To let empty members join a " +
      "member that was restored alone, start all of them with --rejoin.",
  );
}

function urlsOf(members: readonly Pick<InitialMember, "peerUrls">[]): string {
  return members
    .map(({ peerUrls }) => peerUrls.map(comparableUrl).sort().join(","))
    .sort()
    .join("\n");
}
