/** Implements `metastore lease show`, which shows a lease's remaining time and its keys. */

import { Args, Flags } from "@oclif/core";
import {
  CommandError,
  ConnectedCommand,
  exitCode,
  hexId,
  keyText,
  parseLeaseId,
  toJsonField,
} from "../../cli/framework/index.ts";
import { commandText } from "../../lib/text/command-text.ts";

export default class LeaseShow extends ConnectedCommand {
  static override summary = "Show a lease's remaining time and its keys.";
  static override description = "Exits with code 3 if the lease does not exist.";
  static override hiddenAliases = ["lease:timetolive"];
  static override examples = ["<%= config.bin %> <%= command.id %> 694d5765fc71500b --keys"];
  static override args = {
    id: Args.string({ required: true, ignoreStdin: true, description: "Lease id, in hexadecimal." }),
  };
  static override flags = {
    keys: Flags.boolean({ description: "Also print the keys attached to the lease." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(LeaseShow);
    const out = this.outputFor(flags);
    const id = parseLeaseId(args.id);
    const { client } = await this.connect(flags);
    const lease = await client.leases.timeToLive(id, { keys: flags.keys });
    if (lease === undefined) {
      throw new CommandError(
        "NOT_FOUND",
        exitCode.notFound,
        `lease ${hexId(id)} does not exist`,
        commandText("lease list"),
      );
    }
    if (out.isJson) {
      await out.json({
        id: hexId(id),
        ttl: lease.ttl,
        grantedTtl: lease.grantedTtl,
        ...(flags.keys ? { keys: lease.keys.map((key) => toJsonField("key", key)) } : {}),
      });
      return;
    }
    await out.line(`lease ${hexId(id)} granted with TTL(${lease.grantedTtl}s), remaining(${lease.ttl}s)`);
    for (const key of lease.keys) await out.line(keyText(key));
  }
}
