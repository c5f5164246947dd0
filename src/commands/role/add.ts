/** Implements `metastore role add`, which creates a role with no permissions. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../tools/cli/index.ts";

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
    const { client } = await this.connect(flags);
    await client.auth.roleAdd(args.role);
    if (out.isJson) await out.json({ role: args.role, added: true });
    else await out.line(`role ${args.role} added`);
  }
}
