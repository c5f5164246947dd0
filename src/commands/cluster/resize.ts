/** Implements `metastore cluster resize`, which prepares a cluster for a rolling restart or a change of size. */

import { Args, Flags } from "@oclif/core";
import { waitForHandover } from "../../cli/cluster/history-handover.ts";
import {
  checkMembers,
  hasStarted,
  type MemberHealth,
  memberLabel,
  requireSteady,
  retryFor,
  toMemberRecord,
  waitFlag,
} from "../../cli/cluster/index.ts";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  ExplainedError,
  exitCode,
  hexId,
  type Output,
  withNewClient,
} from "../../cli/framework/index.ts";
import type { Member } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

const WAIT_MS_DEFAULT = 30_000;

export default class ClusterResize extends ConnectedCommand {
  static override summary = "Check the members that stay, and remove the others.";
  static override description =
    `Run it before a rolling restart or a change of size. The members must be named PREFIX-0, PREFIX-1 and so on, like the pods of a StatefulSet. Those numbered SIZE or higher are removed one at a time, even if they are down. The command never adds members. If it is interrupted, run it again.

Exits with code 9 before it removes a member if one that stays is unhealthy, a learner or missing, or if those that stay have not copied the history for undo within --wait. Members are checked at their advertised addresses, with the schemes of --endpoints. While TLS is being added, list the endpoint with both https:// and http://.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> 3",
    "<%= config.bin %> <%= command.id %> 3 --check --wait 0",
  ];
  static override args = {
    size: Args.integer({
      required: true,
      ignoreStdin: true,
      min: 1,
      description: "Intended number of members.",
    }),
  };
  static override flags = {
    check: Flags.boolean({ description: "Show which members would be removed, and change nothing." }),
    "except-last": Flags.boolean({
      description:
        "Succeed if only the member numbered SIZE-1 is unhealthy and none is removed. Use it if that member restarts first, as in a StatefulSet.",
    }),
    force: Flags.boolean({
      description:
        "For repairs: succeed even if members that stay are unhealthy or lack history for undo. A removal that would end the quorum is still rejected.",
    }),
    "if-reachable": Flags.boolean({
      description:
        "With --force, also succeed if the member list cannot be read. Do not use it to shrink a cluster, because no member is removed in that case.",
      dependsOn: ["force"],
    }),
    steady: waitFlag({
      description:
        "First require that no member's health changes for this long. Use it if a rolling restart may be in progress. Default: 0.",
      exclusive: ["force"],
    }),
    wait: waitFlag({ description: "How long to wait for healthy members before each step. Default: 30s." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ClusterResize);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const removed = new Map<bigint, Member>();
    let plan: ResizePlan | undefined;
    let hasMemberList = false;
    let isHandedOver = false;
    const { steady: steadyMs, wait: waitMs = WAIT_MS_DEFAULT } = flags;
    const check = async (): Promise<ResizePlan> => {
      const members = await checkMembers(connected);
      hasMemberList = true;
      return planResize(members, args.size, flags.force, flags["except-last"]);
    };
    /** Checks the members again and removes the next one. Returns the plan once there is nothing left to do. */
    const step = async (): Promise<ResizePlan | undefined> => {
      const current = await check();
      const [next] = current.leaving;
      if (next === undefined || flags.check) return current;
      if (!isHandedOver && current.leaving.some(isHealthy)) {
        await handOver(current, connected, out, { waitMs, isForced: flags.force });
        isHandedOver = true;
        // The members' health may have changed during the wait.
        return undefined;
      }
      // The member is recorded first, because a removal whose response is lost may still be applied.
      removed.set(next.member.id, next.member);
      await remove(next, current, connected);
      if (!out.isJson) await out.line(`removed ${memberLabel(next.member)}`);
      return undefined;
    };
    try {
      if (steadyMs)
        await retryFor(waitMs, connected, () => requireSteady(steadyMs, () => check().then(healthText)));
      while (plan === undefined) plan = await retryFor(waitMs, connected, step);
    } catch (error) {
      if (!(error instanceof connected.library.MetaStoreError)) throw error;
      if (flags["if-reachable"] && !hasMemberList) {
        out.notice(
          `no member was checked or removed, because the member list cannot be read: ${error.message}`,
        );
        if (out.isJson) await out.json({ checked: false });
        return;
      }
      if (error.etcdCode !== "userEmpty") throw error;
      throw new ExplainedError(error, {
        hint: `the cluster requires authentication; add --user and --password-file. To return to a deployment without credentials, first run "${commandText("auth disable")}" as root`,
      });
    }
    await report(out, plan, [...removed.values()]);
  }
}

function healthText({ staying, leaving }: ResizePlan): string {
  return [...staying, ...leaving]
    .map(({ member, problem }) => `${memberLabel(member)} ${problem === undefined ? "healthy" : "unhealthy"}`)
    .join(", ");
}

/** Waits until a member that stays has the history for undo. Throws CommandError if none has it in time, unless forced. */
async function handOver(
  plan: ResizePlan,
  connected: Connected,
  out: Output,
  { waitMs, isForced }: { waitMs: number; isForced: boolean },
): Promise<void> {
  const leaving = plan.leaving.map(({ member }) => member);
  const members = [...plan.staying, ...plan.leaving].filter(isHealthy).map(({ member }) => member);
  const loss = await waitForHandover(connected, { members, leaving }, out, waitMs);
  if (loss === undefined) return;
  if (isForced) return out.notice(`dropping ${loss}`);
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.partial,
    `no member was removed, because that would drop ${loss}`,
    "the members copy it in the background, so retry later. To drop it, add --force (with the Helm chart, set the value force)",
  );
}

/** Removes a member through the members that stay. If the leader is to leave too, one of them takes over first. */
async function remove({ member }: MemberHealth, plan: ResizePlan, connected: Connected): Promise<void> {
  const healthy = plan.staying.filter(({ problem }) => problem === undefined);
  const leader = plan.leaving.find(({ check }) => check?.isLeader)?.check;
  const [successor] = healthy;
  if (leader !== undefined && successor !== undefined) {
    await withNewClient(
      connected,
      ({ maintenance }) => maintenance.moveLeader(successor.member.id, { endpointIndex: 0 }),
      [leader.url],
    );
  }
  const urls = healthy.map(({ check }) => check!.url);
  await withNewClient(
    connected,
    ({ cluster }) => cluster.memberRemove(member.id),
    urls.length > 0 ? urls : undefined,
  );
}

async function report(out: Output, plan: ResizePlan, removed: readonly Member[]): Promise<void> {
  const { staying, leaving, problems } = plan;
  if (out.isJson) {
    await out.json({
      checked: true,
      staying: staying.map(({ member }) => toMemberRecord(member)),
      leaving: leaving.map(({ member }) => toMemberRecord(member)),
      removed: removed.map(toMemberRecord),
      problems,
    });
    return;
  }
  for (const problem of problems) out.notice(`ignored as requested: ${problem}`);
  for (const { member } of leaving) await out.line(`would remove ${memberLabel(member)}`);
  const healthy = staying.filter(({ problem }) => problem === undefined);
  await out.line(
    `healthy members that stay: ${healthy.map(({ member }) => member.name).join(", ") || "none"}`,
  );
}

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
      ? `start or repair these members, and retry; "${commandText("doctor")}" shows how. If this change is the repair, add --force (with the Helm chart, set the value force)`
      : `start or repair these members before removing others, or keep the current size; "${commandText("doctor")}" shows how`,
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
    `if it should leave, run "${commandText("member remove", hexId(member.id))}"`,
  );
}
