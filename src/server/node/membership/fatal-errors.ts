import type { Member } from "../../../codec/index.ts";
import { UsageError } from "../../../lib/errors.ts";
import type { StopReason } from "../peer-network.ts";

/** Why a member must not go on, as its operator reads it, and what to type. */

interface StartedMember {
  readonly id: bigint;
  /** Empty: it is not known. */
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** Returns the error with which `member` exits for the given reason. */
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
  return new UsageError(
    "the member has been permanently removed from the cluster",
    "To bring the host back: move the data directory away, metastore member add, and start with " +
      "--initial-cluster-state=existing. If another member was started with --force-new-cluster though most of them were there, " +
      "this has the data to keep: stop that one, and start this again with the rest.",
  );
}

/** It has served, and comes back without its data: it has forgotten what it promised, and must be replaced. */
export function dataLostError(member: StartedMember): UsageError {
  return new UsageError(
    bootstrappedText(member),
    `Name its --data-dir. If the data is lost: ${replaceInstructions(member)} To begin the whole cluster anew, stop all members first and ` +
      "leave none of their data directories.",
  );
}

/** The same of one that has served alone since, or whose address was that of a member of another cluster with the same ids. */
export function supersededError(member: StartedMember): UsageError {
  return new UsageError(
    bootstrappedText(member),
    `If the data is lost: ${replaceInstructions(member)} If what the directory holds now is to be kept instead, stop the members that know ` +
      "this one, and start it once with --force-new-cluster.",
  );
}

function bootstrappedText({ id }: StartedMember): string {
  return `member ${hex(id)} has already been bootstrapped, and the data directory does not hold its data`;
}

function replaceInstructions({ id, name, peerUrls }: StartedMember): string {
  return (
    `move this --data-dir away, then metastore member replace ${hex(id)} --name ${name || "NAME"} --peer-urls ` +
    `${peerUrls.join(",")}, which prints how to start the new one.`
  );
}

/** Most members form another cluster that has the same ids: the same flags or the same backup have begun it. */
export function otherClusterError(others: readonly Member[]): UsageError {
  return new UsageError(
    "the data directory is from another cluster than the one that most members form " +
      `(${others.map(({ peerUrls }) => peerUrls.join(",")).join("; ")}): that was begun anew, or restored again, ` +
      "without this member's data",
    "Move this --data-dir away and start again with the same flags, or restore it from the same backup as the others. " +
      "If this is the data to keep, stop all members and do so with theirs.",
  );
}

/** The data directory is a copy, or was copied and the copy has gone on. */
function duplicateProcessError(memberId: bigint, peer: bigint): UsageError {
  return new UsageError(
    `another process runs as this member, ${hex(memberId)}: the member ${hex(peer)} is connected with it`,
    "A member runs once. What the other one has acknowledged is not in this data directory: delete it, and for a further " +
      "member use metastore member add. If this one is to stay, stop the other, and replace the member: metastore member " +
      "replace.",
  );
}

function hex(id: bigint): string {
  return id.toString(16);
}
