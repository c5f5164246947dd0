/**
 * Decides which members `cluster resize` removes, and whether that is safe. Members are numbered from 0 like the pods
 * of a StatefulSet, and those with the highest numbers leave.
 */

import type { Member } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { hexId } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import type { MemberHealth } from "./member-health.ts";
import { hasStarted, memberLabel } from "./members.ts";

export interface ResizePlan {
  readonly staying: readonly MemberHealth[];
  /** The members to remove, in an order that keeps the quorum at every step. */
  readonly leaving: readonly MemberHealth[];
  /** What is wrong with the members that stay. Empty unless the caller accepts it. */
  readonly problems: readonly string[];
}

interface NumberedMember extends MemberHealth {
  readonly prefix: string;
  readonly number: number;
}

/**
 * Plans the change to `size` members.
 *
 * @param isForced - Accepts unhealthy members among those that stay, unless a removal would then be unsafe.
 * @param isLastExcepted - Accepts that the voter with the last number is unhealthy, if no member leaves. A StatefulSet
 *   restarts that member first, and restarts no other until it is ready.
 * @throws CommandError if a member that stays is unhealthy, a learner or missing.
 * @throws UsageError if the members are not named PREFIX-NUMBER.
 */
export function planResize(
  members: readonly MemberHealth[],
  size: number,
  isForced: boolean,
  isLastExcepted = false,
): ResizePlan {
  const numbered = members.map(withNumber).sort((a, b) => a.number - b.number);
  const { prefix } = numbered[0]!;
  const foreign = numbered.find((each) => each.prefix !== prefix);
  if (foreign !== undefined) throw unnumberedError(foreign.member, prefix);
  const staying = numbered.filter(({ number }) => number < size);
  // Removing a member that does not count toward the quorum can only make the remaining removals safer.
  const leaving = numbered
    .filter(({ number }) => number >= size)
    .sort((a, b) => Number(isHealthy(a)) - Number(isHealthy(b)) || b.number - a.number);
  const missing = missingNumbers(numbered, size);
  const problems = [
    ...staying.flatMap(({ member, problem }) => (problem ? [`${memberLabel(member)} ${problem}`] : [])),
    ...missing.map((number) => `${prefix}-${number} is not a member`),
  ];
  const voters = staying.filter(({ member }) => !member.isLearner);
  const hasQuorum = 2 * voters.filter(isHealthy).length > voters.length;
  const canForce = leaving.every(({ member }) => member.isLearner) || (hasQuorum && missing.length === 0);
  const isOnlyLastDown =
    problems.length === 1 && voters.some((each) => each.number === size - 1 && !isHealthy(each));
  const isExcepted = isLastExcepted && isOnlyLastDown && hasQuorum && leaving.length === 0;
  if (problems.length === 0 || isExcepted || (isForced && canForce)) return { staying, leaving, problems };
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.partial,
    `the cluster is not ready to run with ${size} ${size === 1 ? "member" : "members"}: ${problems.join("; ")}`,
    canForce
      ? 'start or repair these members, and retry; "metastore doctor" shows how. If this change is the repair, add --force (with the Helm chart, set the value force)'
      : 'start or repair these members before removing others, or keep the current size; "metastore doctor" shows how',
  );
}

function isHealthy({ problem }: MemberHealth): boolean {
  return problem === undefined;
}

/**
 * Returns the numbers below `size` that should have a member but do not. Numbers above the highest member are left
 * out, because a cluster that is about to grow lacks them too. The exception is the third member of a cluster of two,
 * which would lose its quorum in a rolling restart.
 */
function missingNumbers(members: readonly NumberedMember[], size: number): number[] {
  const numbers = members.map(({ number }) => number);
  const expected = Math.max(Math.max(...numbers) + 1, members.length === 2 ? 3 : 0);
  return [...Array(Math.min(size, expected)).keys()].filter((number) => !numbers.includes(number));
}

/** Takes the number from the member's name. A member that has never started has only the host name in its peer URL. */
function withNumber(health: MemberHealth): NumberedMember {
  const { member } = health;
  const name = hasStarted(member) ? member.name : /\/\/([^.:]*)/.exec(member.peerUrls[0] ?? "")?.[1];
  const match = /^(.+)-(\d+)$/.exec(name ?? "");
  if (match === null) throw unnumberedError(member, "PREFIX");
  return { ...health, prefix: match[1]!, number: Number(match[2]) };
}

function unnumberedError(member: Member, prefix: string): UsageError {
  return new UsageError(
    `cannot determine whether member ${memberLabel(member)} at ${member.peerUrls.join(",")} stays: it is not named ${prefix}-NUMBER`,
    `if it should leave, run "metastore member remove ${hexId(member.id)}"`,
  );
}
