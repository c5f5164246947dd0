/** Implements `metastore auth status`, which shows whether authentication is enabled. */

import { ConnectedCommand } from "../../cli/framework/index.ts";

export default class AuthStatus extends ConnectedCommand {
  static override summary = "Show whether authentication is enabled.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AuthStatus);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const { isEnabled, revision } = await client.auth.status();
    if (out.isJson) await out.json({ enabled: isEnabled, revision });
    else await out.line(`authentication is ${isEnabled ? "enabled" : "disabled"}`);
  }
}
