/** Implements `metastore lease keep-alive`, which keeps renewing a lease until the command is interrupted. */

import { Args, Flags } from "@oclif/core";
import {
  ConnectedCommand,
  hexId,
  type Output,
  parseLeaseId,
  writeTerminalInBackground,
} from "../../cli/framework/index.ts";
import type { LeaseKeepAlive as KeepAlive } from "../../client/index.ts";

export default class LeaseKeepAlive extends ConnectedCommand {
  static override summary = "Keep a lease alive until interrupted.";
  static override description =
    "Renews the lease three times per TTL and prints a line for each renewal. Exits with code 3 if the lease expires or is revoked.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> 694d5765fc71500b",
    "<%= config.bin %> <%= command.id %> 694d5765fc71500b --once",
  ];
  static override args = {
    id: Args.string({ required: true, ignoreStdin: true, description: "Lease id, in hexadecimal." }),
  };
  static override flags = {
    once: Flags.boolean({ description: "Renew the lease once and exit." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(LeaseKeepAlive);
    const out = this.outputFor(flags);
    const id = parseLeaseId(args.id);
    const { client } = await this.connect(flags);
    // The process that reads the output may be the lease's owner, so stop renewing when it exits.
    if (!flags.once) await this.exitWhenPipeCloses();
    writeTerminalInBackground();
    // The first renewal checks, within --timeout, that a server is reachable and the lease exists.
    await printRenewal(out, id, await client.leases.keepAliveOnce(id));
    if (flags.once) return;
    const keepAlive = client.leases.keepAlive(id, {
      onRetry: (error) =>
        out.notice(`lost the connection to ${error.endpoint}: ${error.message}; reconnecting`),
    });
    await printUntilLost(out, keepAlive);
  }
}

function printUntilLost(out: Output, keepAlive: KeepAlive): Promise<never> {
  let isFirst = true;
  return new Promise((_, reject) => {
    keepAlive.on("lost", reject);
    keepAlive.on("renewed", (ttl) => {
      // The keep-alive starts with an immediate renewal. Skip it, because a renewal was just printed.
      if (!isFirst) printRenewal(out, keepAlive.id, ttl).catch(reject);
      isFirst = false;
    });
  });
}

async function printRenewal(out: Output, id: bigint, ttl: number): Promise<void> {
  if (out.isJson) await out.json({ id: hexId(id), ttl });
  else await out.line(`lease ${hexId(id)} keepalived with TTL(${ttl})`);
}
