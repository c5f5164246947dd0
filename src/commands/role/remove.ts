/** Implements `metastore role remove`, which deletes a role and revokes it from all users. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../cli/index.ts";

export default class RoleRemove extends ConnectedCommand {
  static override summary = "Remove a role and revoke it from all users.";
  static override hiddenAliases = ["role:delete"];
  static override examples = ["<%= config.bin %> <%= command.id %> editor"];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RoleRemove);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    await client.auth.roleDelete(args.role);
    if (out.isJson) await out.json({ role: args.role, removed: true });
    else await out.line(`role ${args.role} removed`);
  }
}
