/** Implements `metastore user remove`, which deletes a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand, noteFlag } from "../../tools/cli/index.ts";
import { optionalYesFlag, shouldAsk } from "../../tools/cli/terminal/confirm.ts";
import { confirmRemoval, undoRemovalText } from "../../tools/cli/terminal/confirm-removal.ts";

export default class UserRemove extends ConnectedCommand {
  static override summary = "Remove a user.";
  static override description =
    "On a terminal, shows the user's roles, and asks first. undo --auth undoes the removal.";
  static override hiddenAliases = ["user:delete"];
  static override examples = ["<%= config.bin %> <%= command.id %> alice"];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
  };
  static override flags = { yes: optionalYesFlag, message: noteFlag };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserRemove);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const { auth } = connected.client;
    if (shouldAsk(connected, flags.yes)) {
      const roles = await auth.userGet(args.name);
      await confirmRemoval("user", args.name, [`Roles: ${roles.join(", ") || "none"}`]);
    }
    await auth.userDelete(args.name);
    if (out.isJson) await out.json({ user: args.name, removed: true });
    else await out.line(`user ${args.name} removed`);
    out.remark(undoRemovalText("user", args.name));
  }
}
