/** Implements `metastore alarm disarm`, which clears the cluster's active alarms. */

import { ConnectedCommand, printAlarms } from "../../cli/framework/index.ts";
import type { Alarm } from "../../client/index.ts";

export default class AlarmDisarm extends ConnectedCommand {
  static override summary = "Clear all alarms and print the ones that were active.";
  static override description =
    "A NOSPACE alarm normally clears itself a few seconds after 10% of the quota is free. Use this command if the servers run with --quota-auto-clear=false. Free some space first, or the next write raises the alarm again.";
  static override examples = ["<%= config.bin %> <%= command.id %>"];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AlarmDisarm);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const disarmed: Alarm[] = [];
    for (const { memberId, type } of await client.maintenance.alarms()) {
      // Skip alarm types that this client does not know, which a newer server may report.
      if (type !== "noSpace" && type !== "corrupt") continue;
      disarmed.push(...(await client.maintenance.disarm({ memberId, type })));
    }
    await printAlarms(out, disarmed);
    if (disarmed.length === 0) out.remark("no active alarms");
  }
}
