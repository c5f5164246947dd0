/** Implements `metastore auth enable`, which turns authentication on for the cluster. */

import { Flags } from "@oclif/core";
import { type Connected, ConnectedCommand, ExplainedError, type Output } from "../../cli/framework/index.ts";
import { leaveOutOfBatch } from "../../cli/framework/output/undo-hint.ts";
import type { MetaStoreError } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class AuthEnable extends ConnectedCommand {
  static override summary = "Enable authentication.";
  static override description =
    `A user named root with the root role must exist first: use --create-root, or run "metastore user add root:PASSWORD" and "metastore user grant root root". The permissions of other users come from their roles. Users and roles that anyone added while authentication was disabled stay valid, so review them afterwards. To create a cluster with authentication enabled, use "metastore serve --initial-admin".

With --create-root, the command can be run any number of times. If authentication is already enabled, it changes nothing, and exits with code 5 unless root has the given password.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --create-root --user root --password-file root.txt",
  ];
  static override flags = {
    "create-root": Flags.boolean({
      description:
        "First create the user root, with the root role and the password given for --user root. While authentication is disabled, this replaces an existing root user.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(AuthEnable);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    if (flags["create-root"]) await enableWithRoot(connected, out);
    else await connected.client.auth.enable();
    leaveOutOfBatch("the enabling of authentication");
    if (out.isJson) await out.json({ enabled: true });
    else await out.line("authentication is enabled");
  }
}

async function enableWithRoot(connected: Connected, out: Output): Promise<void> {
  const { name, password } = connected.options.user ?? {};
  if (name !== "root" || typeof password !== "string" || password === "") {
    throw new UsageError(
      "--create-root needs the user root and a password that is not empty",
      "add --user root and --password-file, or set METASTORE_USER=root and METASTORE_PASSWORD",
    );
  }
  const { auth } = connected.client;
  try {
    // A client authenticates before its first call, so reading the status also verifies the password.
    if ((await auth.status()).isEnabled) return;
    // A password change would have no effect on a user that was created without a password. Unlike a password change,
    // the deletion is also rejected if another client has just enabled authentication.
    if ((await auth.userList()).includes(name)) {
      await auth.userDelete(name);
      out.notice("replacing the existing user root");
    }
    await auth.userAdd(name, password);
    await auth.userGrantRole(name, "root");
    await auth.enable();
  } catch (error) {
    if ((error as MetaStoreError).etcdCode !== "authFailed") throw error;
    throw new ExplainedError(error as MetaStoreError, {
      message: "authentication is already enabled, and root has a different password",
      hint: `give the current password, or first change it with "${commandText("user password", "root")}"`,
    });
  }
}
