/** Implements `metastore auth enable`, which turns authentication on for the cluster. */

import { ConnectedCommand } from "../../cli/index.ts";

export default class AuthEnable extends ConnectedCommand {
  static override summary = "Enable authentication.";
  static override description =
    'A user named root with the root role must exist first: run "metastore user add root:PASSWORD" and "metastore user grant root root". The permissions of other users come from their roles.';
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --user root --password-file root.txt",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AuthEnable);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    await client.auth.enable();
    if (out.isJson) await out.json({ enabled: true });
    else await out.line("authentication is enabled");
  }
}
