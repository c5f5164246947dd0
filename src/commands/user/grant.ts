/** Implements `metastore user grant`, which gives a role to a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../cli/framework/index.ts";
import { assertNoPasswordIn } from "../../cli/framework/input/user-name.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";

export default class UserGrant extends ConnectedCommand {
  static override summary = "Grant a role to a user.";
  static override hiddenAliases = ["user:grant-role"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> alice editor",
    "<%= config.bin %> <%= command.id %> root root",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserGrant);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    await assertNoPasswordIn(args.name, connected);
    const { client } = connected;
    await operation.begin(connected, client.auth.userGrantRole(args.name, args.role));
    await operation.report(
      { user: args.name, role: args.role, granted: true },
      `role ${args.role} granted to user ${args.name}`,
    );
  }
}
