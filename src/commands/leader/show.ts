/** Implements `metastore leader show`, which shows the cluster's current leader. */

import { findLeader, memberLabel, toMemberRecord } from "../../cli/cluster/index.ts";
import { ConnectedCommand, hexId } from "../../cli/framework/index.ts";

export default class LeaderShow extends ConnectedCommand {
  static override summary = "Show the current leader.";
  static override description = "Exits with code 4 if there is no leader.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json | jq -r .leader.clientUrls[0]",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(LeaderShow);
    const out = this.outputFor(flags);
    const { leader, term } = await findLeader(await this.connect(flags));
    if (out.isJson) await out.json({ leader: toMemberRecord(leader), term });
    else if (out.format === "table") {
      await out.table(
        ["NAME", "ID", "CLIENT URLS", "TERM"],
        [[leader.name || "-", hexId(leader.id), leader.clientUrls.join(",") || "-", String(term)]],
      );
    } else await out.line(memberLabel(leader));
  }
}
