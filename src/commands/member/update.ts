/** Implements `metastore member update`, which changes a member's peer URLs. */

import { Flags } from "@oclif/core";
import { MemberChangeCommand, memberArg, parsePeerUrls } from "../../cli/cluster/index.ts";

export default class MemberUpdate extends MemberChangeCommand {
  static override summary = "Change a member's peer URLs.";
  static override description =
    "Run this before moving the member. The other members start using the new URLs immediately. Then restart the member with the new address in --listen-peer-urls.";
  static override examples = ["<%= config.bin %> <%= command.id %> n4 --peer-urls http://10.0.0.14:2380"];
  static override args = { member: memberArg };
  static override flags = {
    "peer-urls": Flags.string({
      required: true,
      description: "Comma-separated new URLs at which the other members can reach the member.",
      helpValue: "<http://host:port,...>",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberUpdate);
    const peerUrls = parsePeerUrls(flags["peer-urls"]);
    await this.change(flags, args.member, "updated in", (cluster, { id }) =>
      cluster.memberUpdate(id, peerUrls),
    );
  }
}
