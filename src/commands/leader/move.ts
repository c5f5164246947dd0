/** Implements `metastore leader move`, which transfers Raft leadership to another voting member. */

import {
  type FoundLeader,
  findLeader,
  findMember,
  memberArg,
  memberLabel,
  toMemberRecord,
} from "../../cli/cluster/index.ts";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  exitCode,
  hexId,
} from "../../cli/framework/index.ts";
import type { Member } from "../../client/index.ts";

export default class LeaderMove extends ConnectedCommand {
  static override summary = "Transfer leadership to another voting member.";
  static override description =
    "The command finds the leader itself, so --endpoints can list any member. Writes are briefly delayed during the transfer, but none is lost.";
  static override hiddenAliases = ["move-leader"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> n2",
    "<%= config.bin %> <%= command.id %> 9cdbedab9482b298",
  ];
  static override args = { member: memberArg };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(LeaderMove);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const found = await findLeader(connected);
    const target = findMember(found.members, args.member);
    if (target.id !== found.leader.id) await move(connected, found, target);
    if (out.isJson) {
      await out.json({ from: toMemberRecord(found.leader), to: toMemberRecord(target) });
    } else if (target.id === found.leader.id) {
      await out.line(`${memberLabel(target)} is already the leader`);
    } else {
      await out.line(`Leadership transferred from ${hexId(found.leader.id)} to ${hexId(target.id)}`);
    }
  }
}

/**
 * Asks the leader to transfer leadership to `target`. Connects to the leader's advertised client URLs if the
 * leader is not among the user's endpoints.
 */
async function move(
  { client, library, options }: Connected,
  found: FoundLeader,
  target: Member,
): Promise<void> {
  const { leader, endpointIndex } = found;
  if (endpointIndex !== undefined) return client.maintenance.moveLeader(target.id, { endpointIndex });
  if (leader.clientUrls.length === 0) {
    throw new CommandError(
      "UNAVAILABLE",
      exitCode.unavailable,
      `the leader ${memberLabel(leader)} has not advertised a client URL`,
      "add the leader's address to --endpoints",
    );
  }
  const leaderClient = library.connect({ ...options, endpoints: leader.clientUrls });
  try {
    await leaderClient.maintenance.moveLeader(target.id);
  } finally {
    leaderClient.destroy();
  }
}
