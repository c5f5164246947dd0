/**
 * The errors with which a member exits when it must no longer take part in its cluster. Each one explains the
 * cause and tells the operator how to recover.
 */

import type { Member } from "../../../codec/index.ts";
import { MemberRemovedError, UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { StopReason } from "../peer-network.ts";

/** Identifies the local member in the error message that it prints when it has to exit. */

interface StartedMember {
  readonly id: bigint;
  /** The member's name, or an empty string if it is unknown. */
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Returns the fatal error to show to the operator when this member must exit, for example because it was removed from
 * the cluster or has lost its data.
 */
export function stopError(
  reason: Exclude<StopReason, { kind: "suspended" }>,
  member: StartedMember,
): UsageError {
  switch (reason.kind) {
    case "removed":
      return removedError();
    case "dataLost":
      return dataLostError(member);
    case "superseded":
      return supersededError(member);
    case "otherCluster":
      return otherClusterError(reason.members);
    case "duplicateProcess":
      return duplicateProcessError(member.id, reason.peer);
  }
}

export function removedError(): UsageError {
  return new MemberRemovedError(
    "the member has been permanently removed from the cluster",
    `To add this host again: move the data directory aside, run "${commandText("member add")}", and start with --initial-cluster-state=existing. With --rejoin, moving the directory aside is enough. If another member was started with --force-new-cluster by mistake, while a majority was still available, keep this data directory, stop that member, and restart this member and the others.`,
  );
}

/**
 * Returns the error for a member that was part of the cluster before and starts without its data. It has lost
 * its votes and acknowledged entries, so it must be replaced.
 */
export function dataLostError(member: StartedMember): UsageError {
  return new UsageError(
    bootstrappedText(member),
    `Check that --data-dir points to this member's data. ${replaceInstructions(member)} If a majority has lost its data, start a member that still has it with --force-new-cluster. To discard all data and bootstrap the whole cluster again, stop all members first and remove all of their data directories.`,
  );
}

/**
 * Returns the error for a member that lost its data and restarted as a new single-member cluster, while its
 * original cluster still exists. The error also occurs if a new member reuses the address and ids of a member
 * of another cluster.
 */
export function supersededError(member: StartedMember): UsageError {
  return new UsageError(
    bootstrappedText(member),
    `${replaceInstructions(member)} To keep the data directory's current contents instead, stop all other members of the original cluster, then start this member once with --force-new-cluster.`,
  );
}

function bootstrappedText({ id }: StartedMember): string {
  return `member ${hexId(id)} has already been bootstrapped, and the data directory does not hold its data`;
}

function replaceInstructions({ id, name, peerUrls }: StartedMember): string {
  return `If the data is lost: move this --data-dir aside, then run "${commandText("member replace", hexId(id), ["--name", name || "NAME"], ["--peer-urls", peerUrls.join(",")])}", which prints how to start the new member.`;
}

/**
 * Returns the error for a member whose peers have formed a new cluster without it. This happens if a majority
 * of the voters were bootstrapped again with the same flags, or restored again from the same backup.
 */
export function otherClusterError(others: readonly Member[]): UsageError {
  return new UsageError(
    `data directory belongs to a different cluster: a majority of the voting members (${others.map(({ peerUrls }) => peerUrls.join(",")).join("; ")}) were bootstrapped or restored again without this member`,
    "To join the other members, move this member's --data-dir aside and restart with the same flags, or restore the backup that they used. To keep this member's data instead, stop all members and move the other members' data directories aside.",
  );
}

/**
 * Returns the error for a member whose id is in use by another live process. This happens if a data directory
 * was copied and both copies were started.
 */
function duplicateProcessError(memberId: bigint, peer: bigint): UsageError {
  return new UsageError(
    `another process runs as this member (id ${hexId(memberId)}): peer ${hexId(peer)} reports that it is connected to that process`,
    `Only one process may run as a member. This data directory lacks the writes that the other process has acknowledged: delete it, and run "${commandText("member add")}" if you need another member. To keep this host instead, stop the other process and run "${commandText("member replace")}".`,
  );
}
