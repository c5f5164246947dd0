/**
 * Implements `metastore member promote`, which turns a learner (a non-voting member) into a voting member.
 */

import { MemberChangeCommand, memberArg } from "../../cli/cluster/index.ts";

export default class MemberPromote extends MemberChangeCommand {
  static override summary = "Promote a learner to a voting member.";
  static override description =
    'Fails until the learner has nearly caught up with the leader. Use "metastore cluster status" to see the learner\'s lag.';
  static override examples = ["<%= config.bin %> <%= command.id %> n4"];
  static override args = { member: memberArg };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberPromote);
    await this.change(flags, args.member, "promoted in", (cluster, { id }) => cluster.memberPromote(id));
  }
}
