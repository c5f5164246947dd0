/** Implements `metastore member remove`, which permanently removes a member from the cluster. */

import { confirmHandover, dropHistoryFlag } from "../../cli/cluster/history-handover.ts";
import { MemberChangeCommand, memberArg } from "../../cli/cluster/index.ts";

export default class MemberRemove extends MemberChangeCommand {
  static override summary = "Permanently remove a member from the cluster.";
  static override description =
    "The removed member shuts down, and its id is never reused. To use the host again, empty its data directory and add it as a new member. By default, the removal is rejected if the remaining members could not form a quorum.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> n4",
    "<%= config.bin %> <%= command.id %> f47d65768e3e6222",
  ];
  static override args = { member: memberArg };
  static override flags = { yes: dropHistoryFlag };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberRemove);
    await this.change(flags, args.member, "removed from", async (cluster, member, context) => {
      const { connected, members, out } = context;
      await confirmHandover(connected, { members, leaving: [member] }, out, flags.yes);
      return await cluster.memberRemove(member.id);
    });
  }
}
