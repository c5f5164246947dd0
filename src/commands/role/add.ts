/** Implements `metastore role add`, which creates a role with no permissions. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../cli/framework/index.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";

export default class RoleAdd extends ConnectedCommand {
  static override summary = "Add a role.";
  static override description = 'A new role has no permissions. Grant some with "metastore role grant".';
  static override examples = ["<%= config.bin %> <%= command.id %> editor"];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RoleAdd);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    const { client } = connected;
    await operation.begin(connected, client.auth.roleAdd(args.role));
    await operation.report({ role: args.role, added: true }, `role ${args.role} added`);
  }
}
