/** Implements `metastore role remove`, which deletes a role and revokes it from all users. */

import { Args } from "@oclif/core";
import { ConnectedCommand, noteFlag } from "../../cli/framework/index.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import { optionalYesFlag, shouldAsk } from "../../cli/framework/terminal/confirm.ts";
import { confirmRemoval } from "../../cli/framework/terminal/confirm-removal.ts";
import { permissionText } from "../../codec/index.ts";

export default class RoleRemove extends ConnectedCommand {
  static override summary = "Remove a role and revoke it from all users.";
  static override description =
    "On a terminal, shows the role's permissions and users, and asks first. The command prints how to undo the removal.";
  static override hiddenAliases = ["role:delete"];
  static override examples = ["<%= config.bin %> <%= command.id %> editor"];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };
  static override flags = { yes: optionalYesFlag, message: noteFlag };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RoleRemove);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    const { auth } = connected.client;
    if (shouldAsk(connected, flags.yes)) {
      const permissions = (await auth.roleGet(args.role)).map(
        (each) => `Permission: ${permissionText(each)}`,
      );
      const users: string[] = [];
      for (const user of await auth.userList())
        if ((await auth.userGet(user)).includes(args.role)) users.push(user);
      await confirmRemoval("role", args.role, [...permissions, `Users: ${users.join(", ") || "none"}`]);
    }
    await operation.begin(connected, auth.roleDelete(args.role));
    await operation.report({ role: args.role, removed: true }, `role ${args.role} removed`);
  }
}
