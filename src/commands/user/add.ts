/** Implements `metastore user add`, which creates a user. */

import { Args, Flags } from "@oclif/core";
import { ConnectedCommand, newPasswordFlags, newPasswordOf } from "../../cli/index.ts";

export default class UserAdd extends ConnectedCommand {
  static override summary = "Add a user.";
  static override description =
    "A user without a password authenticates with a client certificate whose common name is the user name. This requires servers that run with --client-cert-auth.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> alice --new-password-file alice.txt",
    "<%= config.bin %> <%= command.id %> alice:secret",
    "<%= config.bin %> <%= command.id %> server-7 --no-password",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name, or name:password." }),
  };
  static override flags = {
    ...newPasswordFlags,
    "no-password": Flags.boolean({
      description: "Create the user without a password, for certificate authentication only.",
      exclusive: ["new-password-file"],
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserAdd);
    const out = this.outputFor(flags);
    const { name, password } = await newPasswordOf(
      args.name,
      flags["new-password-file"],
      flags["no-password"],
    );
    const { client } = await this.connect(flags);
    await client.auth.userAdd(name, password);
    if (out.isJson) await out.json({ user: name, added: true });
    else await out.line(`user ${name} added`);
  }
}
