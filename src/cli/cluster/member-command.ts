/** Shared code of `member remove`, `member promote` and `member update`. */

import { Args } from "@oclif/core";
import type { Member, MemberList } from "../../client/index.ts";
import { hexId } from "../../lib/text/format.ts";
import { ConnectedCommand } from "../framework/base-command.ts";
import type { Connected } from "../framework/connected.ts";
import type { ConnectionFlagValues, OutputFlagValues } from "../framework/flags.ts";
import type { Output } from "../framework/output/output.ts";
import { findMember, toMemberRecord } from "./members.ts";

export const memberArg = Args.string({
  required: true,
  ignoreStdin: true,
  description: "Member name or hexadecimal id.",
});

/** Base class of commands that change one member and print a confirmation. */
export abstract class MemberChangeCommand extends ConnectedCommand {
  /**
   * Looks up a cluster member, calls `change` to remove, promote or update it, and prints a confirmation.
   *
   * @param text - The member's name or id, as given by the user.
   * @param participle - The words for the confirmation, such as "removed from" in "Member 1 removed from
   *   cluster 2".
   */
  protected async change(
    flags: ConnectionFlagValues & OutputFlagValues,
    text: string,
    participle: string,
    change: (
      cluster: Connected["client"]["cluster"],
      member: Member,
      context: { connected: Connected; members: readonly Member[]; out: Output },
    ) => Promise<MemberList>,
  ): Promise<void> {
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const { client } = connected;
    const { members } = await client.cluster.memberList();
    const member = findMember(members, text);
    const changed = await change(client.cluster, member, { connected, members, out });
    const clusterId = hexId(changed.header.clusterId);
    if (out.isJson) {
      const now = changed.members.find(({ id }) => id === member.id) ?? member;
      await out.json({
        clusterId,
        member: toMemberRecord(now),
        members: changed.members.map(toMemberRecord),
      });
      return;
    }
    await out.line(`Member ${hexId(member.id)} ${participle} cluster ${clusterId}`);
  }
}
