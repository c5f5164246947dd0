/** Implements `metastore auth disable`, which turns authentication off for the cluster. */

import { ConnectedCommand } from "../../cli/framework/index.ts";
import { leaveOutOfBatch } from "../../cli/framework/output/undo-hint.ts";

export default class AuthDisable extends ConnectedCommand {
  static override summary = "Disable authentication.";
  static override description =
    "Users, roles and permissions are kept. Existing tokens become invalid, and stay invalid if authentication is enabled again.";
  static override examples = ["<%= config.bin %> <%= command.id %> --user root"];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AuthDisable);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    await client.auth.disable();
    leaveOutOfBatch("the disabling of authentication");
    if (out.isJson) await out.json({ enabled: false });
    else await out.line("authentication is disabled");
  }
}
