/** Implements `metastore quota remove`, which removes the limits of a prefix. */

import {
  ConnectedCommand,
  impliedPrefixFlag,
  keyArgument,
  keyText,
  toJsonField,
} from "../../cli/framework/index.ts";
import { leaveOutOfBatch } from "../../cli/framework/output/undo-hint.ts";

export default class QuotaRemove extends ConnectedCommand {
  static override summary = "Remove the quota of a prefix.";
  static override description =
    "The keys are not changed. If authentication is enabled, this requires the root role.";
  static override examples = ["<%= config.bin %> <%= command.id %> team-a/"];
  static override args = {
    prefix: keyArgument({ required: true, description: "The prefix, as quota list prints it." }),
  };
  static override flags = { prefix: impliedPrefixFlag };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(QuotaRemove);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    await client.quotas.remove(Buffer.concat([Buffer.from(client.prefix), args.prefix]));
    leaveOutOfBatch("the changes to quotas");
    if (out.isJson) await out.json({ ...toJsonField("prefix", args.prefix), removed: true });
    else await out.line(`removed the quota of ${keyText(args.prefix)}`);
  }
}
