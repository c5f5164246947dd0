/** Implements `metastore alarm list`, which lists the cluster's active alarms. */

import { ConnectedCommand, printAlarms } from "../../cli/framework/index.ts";

export default class AlarmList extends ConnectedCommand {
  static override summary = "List active alarms.";
  static override description =
    "NOSPACE means that a member exceeded its storage quota, and the whole cluster rejects writes that add data. CORRUPT means that the members' data is inconsistent. In a pipe, prints one ALARM<TAB>MEMBER line per alarm, and nothing if there are no alarms.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json | jq -e '.alarms == []'",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AlarmList);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const alarms = await client.maintenance.alarms();
    await printAlarms(out, alarms);
    if (alarms.length === 0) out.remark("no active alarms");
  }
}
