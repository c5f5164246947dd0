/** Implements `metastore user add`, which creates a user. */

import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  keyFlag,
  keyText,
  newPasswordFlags,
  newPasswordOf,
} from "../../cli/framework/index.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import { UsageError } from "../../lib/errors.ts";
import { parseUser } from "../../lib/settings.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class UserAdd extends ConnectedCommand {
  static override summary = "Add a user.";
  static override description =
    "On a terminal, the command asks for the password. A user without a password authenticates with a client certificate whose common name is the user name. This requires servers that run with --client-cert-auth.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> alice",
    "<%= config.bin %> <%= command.id %> alice --new-password-file alice.txt",
    "<%= config.bin %> <%= command.id %> webapp --no-password --prefix webapp/",
  ];
  static override args = {
    name: Args.string({
      required: true,
      ignoreStdin: true,
      description:
        "User name, or name:password. With --new-password-file or --no-password, a colon is part of the name.",
    }),
  };
  static override flags = {
    ...newPasswordFlags,
    "no-password": Flags.boolean({
      description: "Create the user without a password, for certificate authentication only.",
      exclusive: ["new-password-file"],
    }),
    prefix: keyFlag({
      description:
        "Let the user read and write the keys with this prefix, through a new role that has the user's name.",
      helpValue: "<prefix>",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserAdd);
    const out = this.outputFor(flags);
    const { prefix } = flags;
    if (prefix?.length === 0)
      throw new UsageError(
        "--prefix is empty, which would give the user access to every key",
        `name a prefix, or grant all keys to a role: ${commandText("role grant", "ROLE", "readwrite", "", ["--from-key"])}`,
      );
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    const { client, library } = connected;
    const { "new-password-file": file, "no-password": hasNone } = flags;
    const { name, password: inline } = parseUser(args.name, hasNone || file !== undefined);
    const password = hasNone ? undefined : await newPasswordOf(name, file, inline);
    // An existing role may allow more than the prefix, and the role root allows everything even if it does not exist.
    if (prefix !== undefined && ["root", ...(await client.auth.roleList())].includes(name))
      throw new UsageError(
        `cannot use --prefix: the role ${name} already exists`,
        `leave out --prefix and run "${commandText("user grant")}", or first run "${commandText("role remove")}"`,
      );
    await operation.begin(connected, client.auth.userAdd(name, password));
    if (prefix !== undefined) {
      await client.auth.roleAdd(name);
      await client.auth.roleGrantPermission(name, "readWrite", library.prefix(prefix));
      await client.auth.userGrantRole(name, name);
    }
    const roleLines = prefix
      ? [`role ${name} may read and write every key that starts with ${keyText(prefix)}`]
      : [];
    await operation.report(
      { user: name, added: true, ...(prefix && { role: name }) },
      `user ${name} added`,
      ...roleLines,
    );
  }
}
