import type { Member } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { memberLabel } from "./members.ts";

/** The learner that an earlier try has added in place of the member `text`, which is none any more. */
export function findReplacement(
  members: readonly Member[],
  text: string,
  peerUrls: readonly string[],
): Member | undefined {
  const id = text.toLowerCase().replace(/^0x/, "");
  const isThere = members.some((member) => member.name === text || member.id.toString(16) === id);
  return isThere ? undefined : members.find((member) => member.isLearner && haveSameUrls(member, peerUrls));
}

/** What is to come in the place of another member. */
interface Successor {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Whether a member may be replaced now: it is removed before the new one is added, so the others must do without it.
 * `isRunning`: whether a member answers.
 *
 * @throws CommandError with the arithmetic when the quorum would be lost, or is; UsageError when the new member could not
 *   be added afterwards
 */
export function assertReplaceable(
  members: readonly Member[],
  old: Member,
  { name, peerUrls }: Successor,
  isRunning: (member: Member) => boolean,
): void {
  const others = members.filter(({ id }) => id !== old.id);
  const owner = others.find((member) => member.peerUrls.some((url) => peerUrls.includes(url)));
  if (owner !== undefined) {
    throw new UsageError(
      `${memberLabel(owner)} has one of these peer URLs`,
      "give the new member an address of its own; it may be that of the member that it replaces",
    );
  }
  const learner = others.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    throw new UsageError(
      `${memberLabel(learner)} is still a learner`,
      `metastore member promote ${learner.id.toString(16)}, or metastore member remove ${learner.id.toString(16)}, then again`,
    );
  }
  if (haveSameUrls(old, peerUrls) && isRunning(old)) refuseSuccessor(old, name);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const left = others.filter(({ isLearner }) => !isLearner);
  if (left.length === 0) {
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.runtime,
      `${memberLabel(old)} is the only voting member: without it there is no cluster`,
      "metastore member add NAME --peer-urls URL --learner, start and promote that one, then metastore member remove " +
        old.id.toString(16),
    );
  }
  refuseWithout(voters, isRunning, "now");
  refuseWithout(left, isRunning, `without ${memberLabel(old)}`);
}

/** Who runs a replacement again would remove the new member: `old`, which runs where that is to be, may be it. */
function refuseSuccessor(old: Member, name: string): void {
  const id = old.id.toString(16);
  if (old.isLearner) {
    throw new UsageError(
      `${memberLabel(old)} is a learner that runs at this address already`,
      `metastore member promote ${id} gives it its vote, where a replacement was interrupted; to replace it, stop it first`,
    );
  }
  if (old.name !== name) return;
  throw new UsageError(
    `${memberLabel(old)} runs at this address already`,
    "where it has replaced another member, it is done; to replace this one, stop it first",
  );
}

function refuseWithout(
  voters: readonly Member[],
  isRunning: (member: Member) => boolean,
  when: string,
): void {
  const needed = Math.floor(voters.length / 2) + 1;
  const missing = voters.filter((member) => !isRunning(member));
  const running = voters.length - missing.length;
  if (running >= needed) return;
  const names = missing.map(memberLabel).join(", ");
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.runtime,
    `${when} the cluster has ${voters.length} voting members, needs ${needed} of them, and ${running} ` +
      `${running === 1 ? "answers" : "answer"}: there would be no quorum`,
    `start ${names} first, or name in --endpoints where they answer. If the majority is lost for good: metastore serve ` +
      "--force-new-cluster on one that is left",
  );
}

function haveSameUrls({ peerUrls }: Member, others: readonly string[]): boolean {
  return peerUrls.length === others.length && peerUrls.every((url) => others.includes(url));
}
