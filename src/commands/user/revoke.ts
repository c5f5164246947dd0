/** Implements `metastore user revoke`, which takes a role away from a user. */

import { Args } from "@oclif/core";
import { ConnectedCommand } from "../../cli/framework/index.ts";
import { assertNoPasswordIn } from "../../cli/framework/input/user-name.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";

export default class UserRevoke extends ConnectedCommand {
  static override summary = "Revoke a role from a user.";
  static override hiddenAliases = ["user:revoke-role"];
  static override examples = ["<%= config.bin %> <%= command.id %> alice editor"];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserRevoke);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    await assertNoPasswordIn(args.name, connected);
    const { client } = connected;
    await operation.begin(connected, client.auth.userRevokeRole(args.name, args.role));
    await operation.report(
      { user: args.name, role: args.role, revoked: true },
      `role ${args.role} revoked from user ${args.name}`,
    );
  }
}
