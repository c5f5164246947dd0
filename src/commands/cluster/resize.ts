/** Implements `metastore cluster resize`, which prepares a cluster for a rolling restart or a change of size. */

import { Args, Flags } from "@oclif/core";
import {
  type Connected,
  ConnectedCommand,
  checkMembers,
  ExplainedError,
  type MemberHealth,
  memberLabel,
  type Output,
  planResize,
  type ResizePlan,
  requireSteady,
  retryFor,
  toMemberRecord,
  waitFlag,
  withNewClient,
} from "../../cli/index.ts";
import type { Member } from "../../client/index.ts";

const WAIT_MS_DEFAULT = 30_000;

export default class ClusterResize extends ConnectedCommand {
  static override summary = "Check the members that stay, and remove the others.";
  static override description =
    `Run it before a rolling restart or a change of size. The members must be named PREFIX-0, PREFIX-1 and so on, like the pods of a StatefulSet. Those numbered SIZE or higher are removed one at a time, even if they are down. The command never adds members. If it is interrupted, run it again.

Exits with code 9 before it removes a member if one that stays is unhealthy, a learner or missing. Members are checked at their advertised addresses, with the schemes of --endpoints. While TLS is being added, list the endpoint with both https:// and http://.`;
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
        "For repairs: succeed even if members that stay are unhealthy. A removal that would end the quorum is still rejected.",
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
      // The member is recorded first, because a removal whose response is lost may still be applied.
      removed.set(next.member.id, next.member);
      await remove(next, current, connected);
      if (!out.isJson) await out.line(`removed ${memberLabel(next.member)}`);
      return undefined;
    };
    const { steady: steadyMs, wait: waitMs = WAIT_MS_DEFAULT } = flags;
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
        hint: 'the cluster requires authentication; add --user and --password-file. To return to a deployment without credentials, first run "metastore auth disable" as root',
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
