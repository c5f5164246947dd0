/** Implements `metastore role show`, which lists the permissions of a role. */

import { Args } from "@oclif/core";
import { ConnectedCommand, toJsonField } from "../../cli/framework/index.ts";
import { permissionText } from "../../codec/index.ts";

export default class RoleShow extends ConnectedCommand {
  static override summary = "List the permissions of a role.";
  static override description =
    "Prints one permission per line: the type (read, write or readWrite), the first key and, for a prefix or a range, which other keys it covers. Users without the root role can view only their own roles.";
  static override hiddenAliases = ["role:get"];
  static override examples = ["<%= config.bin %> <%= command.id %> editor"];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(RoleShow);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const permissions = await client.auth.roleGet(args.role);
    if (out.isJson) {
      const shown = permissions.map(({ type, key, rangeEnd }) => ({
        type,
        ...toJsonField("key", key),
        ...(rangeEnd.length === 0 ? {} : toJsonField("rangeEnd", rangeEnd)),
      }));
      await out.json({ role: args.role, permissions: shown });
      return;
    }
    for (const permission of permissions) await out.line(permissionText(permission));
    if (permissions.length === 0) out.remark("no permissions");
  }
}
