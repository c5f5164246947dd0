/** Safety checks that `metastore member replace` runs before it changes the membership. */

import type { Member } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { memberLabel } from "./members.ts";

/**
 * Returns the learner that an interrupted run of `metastore member replace` has already added. Returns
 * undefined if the member being replaced is still in the cluster, or if no learner has the replacement's peer
 * URLs.
 * @param text - The name or id of the member being replaced.
 */
export function findReplacement(
  members: readonly Member[],
  text: string,
  peerUrls: readonly string[],
): Member | undefined {
  const id = text.toLowerCase().replace(/^0x/, "");
  const exists = members.some((member) => member.name === text || member.id.toString(16) === id);
  return exists ? undefined : members.find((member) => member.isLearner && haveSameUrls(member, peerUrls));
}

/** The name and peer URLs of the new member that `member replace` adds. */
interface Successor {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Checks that a member can be replaced now. The old member is removed before the new one is added, so the
 * remaining members must form a quorum.
 * @param isRunning - Returns whether a member responds to requests.
 * @throws CommandError if the cluster has no quorum or would lose it.
 * @throws UsageError if another member is a learner or uses one of the new peer URLs, or if the replacement
 *   appears to have been done already.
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
      `${memberLabel(owner)} already uses one of these peer URLs`,
      "give the new member an unused address, or the address of the member that it replaces",
    );
  }
  const learner = others.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    throw new UsageError(
      `${memberLabel(learner)} is still a learner`,
      `run "metastore member promote ${learner.id.toString(16)}" or "metastore member remove ${learner.id.toString(16)}", then retry`,
    );
  }
  if (haveSameUrls(old, peerUrls) && isRunning(old)) assertNotAlreadyReplaced(old, name);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const left = others.filter(({ isLearner }) => !isLearner);
  if (left.length === 0) {
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.runtime,
      `cannot replace ${memberLabel(old)}: it is the only voting member`,
      `run "metastore member add NAME --peer-urls URL --learner", start and promote the new member, then run "metastore member remove ${old.id.toString(16)}"`,
    );
  }
  assertQuorum(voters, isRunning, "now");
  assertQuorum(left, isRunning, `without ${memberLabel(old)}`);
}

/**
 * Guards against running `metastore member replace` twice by accident. Throws UsageError if the member to be
 * removed appears to be the one that the first run added. Call this only if that member is already running at
 * the peer URLs given for the replacement.
 */
function assertNotAlreadyReplaced(old: Member, name: string): void {
  const id = old.id.toString(16);
  if (old.isLearner) {
    throw new UsageError(
      `${memberLabel(old)} is a learner that is already running at the address given in --peer-urls`,
      `to finish an interrupted replacement, run "metastore member promote ${id}"; to replace this learner, stop it first`,
    );
  }
  if (old.name !== name) return;
  throw new UsageError(
    `${memberLabel(old)} is already running at the address given in --peer-urls`,
    'if an earlier "member replace" added this member, there is nothing left to do; to replace the member again, stop it first',
  );
}

function assertQuorum(voters: readonly Member[], isRunning: (member: Member) => boolean, when: string): void {
  const needed = Math.floor(voters.length / 2) + 1;
  const missing = voters.filter((member) => !isRunning(member));
  const running = voters.length - missing.length;
  if (running >= needed) return;
  const names = missing.map(memberLabel).join(", ");
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.runtime,
    `no quorum ${when}: ${needed} of ${voters.length} voting members are needed, but ${running} ${running === 1 ? "is" : "are"} reachable`,
    `start ${names} first, or add their client URLs to --endpoints. If a majority is permanently lost, run "metastore serve --force-new-cluster" on a surviving member`,
  );
}

function haveSameUrls({ peerUrls }: Member, others: readonly string[]): boolean {
  return peerUrls.length === others.length && peerUrls.every((url) => others.includes(url));
}
