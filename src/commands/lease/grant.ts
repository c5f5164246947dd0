/** Implements `metastore lease grant`, which creates a lease with a TTL. */

import { Args } from "@oclif/core";
import { ConnectedCommand, hexId, parseDuration } from "../../cli/framework/index.ts";
import { UsageError } from "../../lib/errors.ts";

export default class LeaseGrant extends ConnectedCommand {
  static override summary = "Create a lease.";
  static override description =
    'Keys attached to the lease with "put --lease" are deleted when the lease expires or is revoked. If the requested TTL is shorter than the minimum that the server allows, the lease gets that minimum. The output shows the granted TTL.';
  static override examples = [
    "<%= config.bin %> <%= command.id %> 60",
    "<%= config.bin %> <%= command.id %> 5m -o json",
  ];
  static override args = {
    ttl: Args.string({
      required: true,
      ignoreStdin: true,
      description: "Time to live, in seconds or as a duration such as 5m.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(LeaseGrant);
    const out = this.outputFor(flags);
    const ttlMs = parseDuration(args.ttl);
    if (ttlMs < 1_000 || ttlMs % 1_000 !== 0) {
      throw new UsageError(`invalid TTL ${args.ttl}`, "use a whole number of seconds, at least 1s");
    }
    const { client } = await this.connect(flags);
    const lease = await client.leases.grant(ttlMs / 1_000);
    if (out.isJson) await out.json({ id: hexId(lease.id), ttl: lease.ttl, revision: lease.header.revision });
    else await out.line(`lease ${hexId(lease.id)} granted with TTL(${lease.ttl}s)`);
  }
}
