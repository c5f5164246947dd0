/** Implements `metastore user password`, which changes a user's password. */

import { Args } from "@oclif/core";
import { ConnectedCommand, newPasswordFlags, newPasswordOf } from "../../cli/index.ts";

export default class UserPassword extends ConnectedCommand {
  static override summary = "Change a user's password.";
  static override description =
    "On a terminal, the command asks for the new password. Clients that authenticated with the old password must authenticate again.";
  static override hiddenAliases = ["user:passwd"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> alice",
    "<%= config.bin %> <%= command.id %> alice --new-password-file alice.txt",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name, or name:password." }),
  };
  static override flags = newPasswordFlags;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserPassword);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const { name, password } = await newPasswordOf(args.name, flags["new-password-file"]);
    await client.auth.userChangePassword(name, password ?? "");
    if (out.isJson) await out.json({ user: name, changed: true });
    else await out.line(`password of ${name} changed`);
  }
}
