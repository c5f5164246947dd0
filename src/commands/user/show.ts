/** Implements `metastore user show`, which lists the roles of a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand, toLine } from "../../cli/framework/index.ts";
import { assertNoPasswordIn } from "../../cli/framework/input/user-name.ts";

export default class UserShow extends ConnectedCommand {
  static override summary = "List the roles of a user.";
  static override description = "Users without the root role can view only themselves.";
  static override hiddenAliases = ["user:get"];
  static override examples = ["<%= config.bin %> <%= command.id %> alice"];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserShow);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    await assertNoPasswordIn(args.name, connected);
    const { client } = connected;
    const roles = await client.auth.userGet(args.name);
    if (out.isJson) await out.json({ user: args.name, roles });
    else for (const role of roles) await out.line(toLine(Buffer.from(role)));
    if (roles.length === 0) out.remark("no roles");
  }
}
