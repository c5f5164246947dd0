/** Implements `metastore lease revoke`, which ends a lease and deletes the keys attached to it. */

import { Args, Flags } from "@oclif/core";
import {
  type Connected,
  ConnectedCommand,
  hexId,
  noteFlag,
  parseLeaseId,
} from "../../cli/framework/index.ts";
import { confirm, optionalYesFlag, shouldAsk } from "../../cli/framework/terminal/confirm.ts";
import { confirmDeletion } from "../../cli/framework/terminal/confirm-deletion.ts";
import type { MetaStoreError } from "../../client/index.ts";

export default class LeaseRevoke extends ConnectedCommand {
  static override summary = "Revoke a lease and delete its keys.";
  static override description =
    "On a terminal, revoking a lease with several keys asks first. A lease that has already expired or been revoked is not an error unless --must-exist is set.";
  static override examples = ["<%= config.bin %> <%= command.id %> 694d5765fc71500b"];
  static override args = {
    id: Args.string({ required: true, ignoreStdin: true, description: "Lease id, in hexadecimal." }),
  };

  static override flags = {
    "must-exist": Flags.boolean({ description: "Exit with code 3 if the lease does not exist." }),
    yes: optionalYesFlag,
    message: noteFlag,
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(LeaseRevoke);
    const out = this.outputFor(flags);
    const id = parseLeaseId(args.id);
    const connected = await this.connectToWrite(flags);
    if (shouldAsk(connected, flags.yes)) await confirmRevocation(connected, id);
    const header = await connected.client.leases.revoke(id).catch((error: MetaStoreError) => {
      if (error.etcdCode !== "leaseNotFound" || flags["must-exist"]) throw error;
      return undefined;
    });
    const isRevoked = header !== undefined;
    if (out.isJson) {
      await out.json({
        id: hexId(id),
        revoked: isRevoked,
        ...(isRevoked ? { revision: header.revision } : {}),
      });
    } else await out.line(`lease ${hexId(id)} ${isRevoked ? "revoked" : "already expired or revoked"}`);
  }
}

async function confirmRevocation({ client }: Connected, id: bigint): Promise<void> {
  const action = `revoke lease ${hexId(id)} and delete`;
  const lease = await client.leases.timeToLive(id, { keys: true }).catch((error: MetaStoreError) => {
    // The user may not read the keys, or they do not fit in a response.
    if (error.code !== "PERMISSION_DENIED" && error.code !== "RESOURCE_EXHAUSTED") throw error;
    return confirm({ action: `${action} its keys`, yes: false });
  });
  if (lease) await confirmDeletion(lease.keys, lease.keys.length, action);
}
