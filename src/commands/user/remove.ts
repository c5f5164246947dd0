/** Implements `metastore user remove`, which deletes a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../cli/index.ts";

export default class UserRemove extends ConnectedCommand {
  static override summary = "Remove a user.";
  static override hiddenAliases = ["user:delete"];
  static override examples = ["<%= config.bin %> <%= command.id %> alice"];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserRemove);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    await client.auth.userDelete(args.name);
    if (out.isJson) await out.json({ user: args.name, removed: true });
    else await out.line(`user ${args.name} removed`);
  }
}
