/** Implements `metastore role grant`, which gives a role access to a key or a range of keys. */

import { Args } from "@oclif/core";
import {
  ConnectedCommand,
  keyArg,
  keyArgument,
  keyText,
  noticePrefix,
  type TargetFlags,
  targetFlags,
  toTarget,
} from "../../cli/framework/index.ts";
import { AuthOperation } from "../../cli/framework/output/auth-undo-hint.ts";
import type { PermissionType } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class RoleGrant extends ConnectedCommand {
  static override summary = "Grant a role access to a key or a range of keys.";
  static override description =
    'To grant all keys, use "" --from-key. An empty prefix is rejected, because an unset variable gives one.';
  static override hiddenAliases = ["role:grant-permission"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> editor readwrite config/ --prefix",
    "<%= config.bin %> <%= command.id %> viewer read a z",
    '<%= config.bin %> <%= command.id %> auditor read "" --from-key',
  ];
  static override args = {
    role: Args.string({ required: true, ignoreStdin: true, description: "Role name." }),
    type: Args.string({
      required: true,
      ignoreStdin: true,
      options: ["read", "write", "readwrite"],
      description: "Type of access to grant.",
    }),
    key: keyArg,
    rangeEnd: keyArgument({ description: "End of the key range (exclusive)." }),
  };
  static override flags = targetFlags;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(RoleGrant);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    // An unset shell variable must not grant every key.
    if (args.key.length === 0 && !flags["from-key"])
      throw new UsageError(
        flags.prefix ? "the prefix is empty, which would grant access to every key" : "the key is empty",
        `to grant all keys, run: ${commandText("role grant", args.role, args.type, "", ["--from-key"])}`,
      );
    const operation = new AuthOperation(this, out);
    const connected = await this.connectToWrite(flags, operation.options);
    const { client, library } = connected;
    const target = toTarget(library, args.key, args.rangeEnd, flags);
    const type = args.type === "readwrite" ? "readWrite" : (args.type as PermissionType);
    await operation.begin(connected, client.auth.roleGrantPermission(args.role, type, target));
    await operation.report({ role: args.role, type, granted: true }, grantedText(args, verbs[type], flags));
    const use = { name: "role grant", key: args.key, parsed, leadingArgs: [args.role, args.type] } as const;
    if (target === args.key) await noticePrefix(connected, out, use);
  }
}

const verbs: Readonly<Record<PermissionType, string>> = {
  read: "read",
  write: "write",
  readWrite: "read and write",
};

function grantedText(
  { role, key, rangeEnd }: { role: string; key: Buffer; rangeEnd?: Buffer | undefined },
  access: string,
  flags: TargetFlags,
): string {
  const first = keyText(key);
  if (key.length === 0) return `role ${role} may ${access} every key`;
  if (flags.prefix) return `role ${role} may ${access} every key that starts with ${first}`;
  if (flags["from-key"]) return `role ${role} may ${access} every key from ${first} onward`;
  if (rangeEnd?.length) return `role ${role} may ${access} the keys from ${first} up to ${keyText(rangeEnd)}`;
  return `role ${role} may ${access} ${first}`;
}
