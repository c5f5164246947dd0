/** Implements `metastore member list`, which lists the members of the cluster. */

import { Flags } from "@oclif/core";
import { hasStarted, toMemberRecord } from "../../cli/cluster/index.ts";
import { ConnectedCommand, countText, hexId, toLine } from "../../cli/framework/index.ts";
import type { Member } from "../../client/index.ts";

export default class MemberList extends ConnectedCommand {
  static override summary = "List the members of the cluster.";
  static override description =
    `In a pipe, prints one line per member in etcdctl's format: id, started or unstarted, name, peer URLs, client URLs, and whether it is a learner.

An unstarted member has been added but has never run. It counts toward the quorum unless it is a learner.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o jsonl | jq -r 'select(.started|not).id'",
    "<%= config.bin %> <%= command.id %> --serializable --endpoints 10.0.0.1:2379",
  ];
  static override flags = {
    serializable: Flags.boolean({
      description:
        "Read from the contacted member's local state, which works without a leader but may be stale.",
    }),
    consistency: Flags.string({
      hidden: true,
      options: ["l", "s"],
      description: "Read consistency as in etcdctl: l (linearizable) or s (serializable).",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(MemberList);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const { members, header } = await client.cluster.memberList({
      serializable: flags.serializable || flags.consistency === "s",
    });
    switch (out.format) {
      case "json":
        await out.json({ clusterId: hexId(header.clusterId), members: members.map(toMemberRecord) });
        break;
      case "jsonl":
        for (const member of members) await out.json(toMemberRecord(member));
        break;
      case "table":
        await out.table(
          ["ID", "STATUS", "NAME", "PEER URLS", "CLIENT URLS", "LEARNER"],
          members.map((member) => cells(member).map((cell) => cell || "-")),
        );
        break;
      case "simple":
        for (const member of members) await out.line(cells(member).join(", "));
        break;
    }
    out.remark(`${countText(members.length, "member")}, cluster ${hexId(header.clusterId)}`);
  }
}

function cells(member: Member): string[] {
  return [
    hexId(member.id),
    hasStarted(member) ? "started" : "unstarted",
    toLine(Buffer.from(member.name)),
    member.peerUrls.join(","),
    member.clientUrls.join(","),
    String(member.isLearner),
  ];
}
