/** Implements `metastore user remove`, which deletes a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand, noteFlag } from "../../cli/framework/index.ts";
import { assertNoPasswordIn } from "../../cli/framework/input/user-name.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import { optionalYesFlag, shouldAsk } from "../../cli/framework/terminal/confirm.ts";
import { confirmRemoval } from "../../cli/framework/terminal/confirm-removal.ts";

export default class UserRemove extends ConnectedCommand {
  static override summary = "Remove a user.";
  static override description =
    "On a terminal, shows the user's roles, and asks first. The command prints how to undo the removal.";
  static override hiddenAliases = ["user:delete"];
  static override examples = ["<%= config.bin %> <%= command.id %> alice"];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
  };
  static override flags = { yes: optionalYesFlag, message: noteFlag };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserRemove);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    await assertNoPasswordIn(args.name, connected);
    const { auth } = connected.client;
    if (shouldAsk(connected, flags.yes)) {
      const roles = await auth.userGet(args.name);
      await confirmRemoval("user", args.name, [`Roles: ${roles.join(", ") || "none"}`]);
    }
    await operation.begin(connected, auth.userDelete(args.name));
    await operation.report({ user: args.name, removed: true }, `user ${args.name} removed`);
  }
}
