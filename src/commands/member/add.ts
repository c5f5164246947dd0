/** Implements `metastore member add`, which adds a member to the cluster and prints how to start it. */

import { Args, Flags } from "@oclif/core";
import {
  assertUnusedName,
  joinInstructions,
  parsePeerUrls,
  toMemberRecord,
} from "../../cli/cluster/index.ts";
import { ConnectedCommand, hexId } from "../../cli/framework/index.ts";
import { UsageError } from "../../lib/errors.ts";

export default class MemberAdd extends ConnectedCommand {
  static override summary = "Add a member to the cluster.";
  static override description =
    `Prints how to start the new member, both as the ETCD_ environment variables that etcdctl prints and as a command line. Start it promptly, because a voting member counts toward the quorum as soon as it is added. It is safer to use --learner: a learner receives the data first, and votes only after it is promoted.

If the cluster has a single voting member, the new member always joins as a learner, so that the cluster stays available even if the new member is unreachable. Without --learner, it is promoted automatically.

Add one member at a time, and only to a healthy cluster. By default, the servers reject unsafe changes.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> n4 --peer-urls http://10.0.0.4:2380 --learner",
    "<%= config.bin %> <%= command.id %> n4 --peer-urls http://10.0.0.4:2380 -o json | jq -r .command",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "Name of the new member." }),
  };
  static override flags = {
    "peer-urls": Flags.string({
      required: true,
      description: "Comma-separated URLs at which the other members can reach the new member.",
      helpValue: "<http://host:port,...>",
    }),
    learner: Flags.boolean({
      description: "Add the member as a learner, which does not vote until it is promoted.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberAdd);
    const out = this.outputFor(flags);
    if (args.name === "")
      throw new UsageError("the member name is empty", "specify a name for the new member");
    const peerUrls = parsePeerUrls(flags["peer-urls"]);
    const { client } = await this.connect(flags);
    const { members } = await client.cluster.memberList({ serializable: true });
    // A member that lags may still list one that was just removed.
    if (members.some(({ name }) => name === args.name))
      assertUnusedName((await client.cluster.memberList()).members, args.name);
    const added = await client.cluster.memberAdd(peerUrls, { learner: flags.learner });
    const { environment, command, note } = joinInstructions(added, args.name);
    // Prefer the entry in the member list, which shows whether the member is currently a learner.
    const member = added.members.find(({ id }) => id === added.member.id) ?? added.member;
    if (out.isJson) {
      await out.json({
        clusterId: hexId(added.header.clusterId),
        member: toMemberRecord(member),
        members: added.members.map(toMemberRecord),
        environment,
        command,
      });
      return;
    }
    const manner = flags.learner ? " as learner" : "";
    const isPendingVoter = member.isLearner && !flags.learner;
    await out.line(
      `Member ${hexId(added.member.id)} added${manner} to cluster ${hexId(added.header.clusterId)}`,
    );
    if (isPendingVoter)
      await out.line("The member joins as a learner and is promoted automatically once it has caught up.");
    const variables = Object.entries(environment).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
    await out.line(`\n${variables.join("\n")}\n\nStart it with:\n${command}`);
    out.notice(note);
  }
}
