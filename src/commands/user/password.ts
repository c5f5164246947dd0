/** Implements `metastore user password`, which changes a user's password. */

import { Args } from "@oclif/core";
import {
  type Connected,
  ConnectedCommand,
  newPasswordFlags,
  newPasswordOf,
  type Output,
} from "../../cli/framework/index.ts";
import { assertNoPasswordIn } from "../../cli/framework/input/user-name.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import type { MetaStoreError } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class UserPassword extends ConnectedCommand {
  static override summary = "Change a user's password.";
  static override description =
    "On a terminal, the command asks for the new password. Clients that authenticated with the old password must authenticate again. A user that was created without a password cannot get one.";
  static override hiddenAliases = ["user:passwd"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> alice",
    "<%= config.bin %> <%= command.id %> alice --new-password-file alice.txt",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "User name." }),
  };
  static override flags = newPasswordFlags;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(UserPassword);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    await assertNoPasswordIn(args.name, connected);
    const { name } = args;
    const password = await newPasswordOf(name, flags["new-password-file"]);
    await operation.begin(connected, connected.client.auth.userChangePassword(name, password));
    await assertHasPassword(connected, { name, password }, out);
    await operation.report({ user: name, changed: true }, `password of ${name} changed`);
  }
}

/**
 * Logs in with the new password. Like etcd, the server accepts a change for a user without a password and ignores it, and
 * only a login reveals that.
 */
async function assertHasPassword(
  { library, options }: Connected,
  user: { name: string; password: string },
  out: Output,
): Promise<void> {
  const client = library.connect({ ...options, user });
  let obstacle = "authentication is disabled";
  try {
    if ((await client.auth.status()).isEnabled) return;
  } catch (error) {
    const { etcdCode, message } = error as MetaStoreError;
    // The login has succeeded, but the user may not read the status.
    if (etcdCode === "permissionDenied") return;
    if (message.includes("password was given for no password user")) {
      throw new UsageError(
        `the user ${JSON.stringify(user.name)} was created without a password and cannot get one`,
        `to log in with a password, add another user with "${commandText("user add")}"; to lock this user out, use "${commandText("cert revoke")}"`,
      );
    }
    obstacle = message;
  } finally {
    client.destroy();
  }
  out.notice(
    `cannot test the new password (${obstacle}); a user that was created without one still has none`,
  );
}
