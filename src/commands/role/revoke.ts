/** Implements `metastore role revoke`, which removes a permission from a role. */

import { Args } from "@oclif/core";
import {
  ConnectedCommand,
  ExplainedError,
  keyArg,
  keyArgument,
  targetFlags,
  toTarget,
} from "../../cli/framework/index.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import type { MetaStoreError } from "../../client/index.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class RoleRevoke extends ConnectedCommand {
  static override summary = "Revoke a permission from a role.";
  static override description = "Specify the key or range exactly as it was granted.";
  static override hiddenAliases = ["role:revoke-permission"];
  static override examples = ["<%= config.bin %> <%= command.id %> editor config/ --prefix"];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
    key: keyArg,
    rangeEnd: keyArgument({ description: "End of the key range (exclusive)." }),
  };
  static override flags = targetFlags;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RoleRevoke);
    const out = this.outputFor(flags);
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    const { client, library } = connected;
    const target = toTarget(library, args.key, args.rangeEnd, flags);
    await operation
      .begin(connected, client.auth.roleRevokePermission(args.role, target))
      .catch((error: MetaStoreError) => {
        if (error.etcdCode !== "permissionNotGranted") throw error;
        const hint = `name the keys as they were granted, with --prefix for a prefix; see "${commandText("role show", args.role)}"`;
        throw new ExplainedError(error, { hint });
      });
    await operation.report({ role: args.role, revoked: true }, `permission revoked from role ${args.role}`);
  }
}
