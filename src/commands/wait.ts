/** Implements `metastore wait`, which waits until a key exists, has a value or is absent. */

import { Flags } from "@oclif/core";
import { ConnectedCommand, keyArg, parseDuration, toPutRecord } from "../cli/index.ts";
import { waitForKey } from "../cli/scripting/index.ts";
import { UsageError } from "../lib/errors.ts";

export default class Wait extends ConnectedCommand {
  static override summary = "Wait until a key exists, has a value or is absent.";
  static override description =
    `Exits with code 0 as soon as the condition holds, which may be immediately, and with code 4 if --timeout passes first. Keeps trying while the cluster is unreachable.

Prints nothing by default. With -o json, prints the revision at which the condition held, and the key if it exists.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /ready --value yes --timeout 30s && echo go",
    "<%= config.bin %> <%= command.id %> /maintenance --absent",
    "<%= config.bin %> <%= command.id %> /services/db -o json",
  ];
  static override args = { key: keyArg };
  static override flags = {
    value: Flags.string({
      description: "Wait until the key has exactly this value.",
      helpValue: "<value>",
      exclusive: ["absent"],
    }),
    absent: Flags.boolean({ description: "Wait until the key does not exist." }),
    timeout: Flags.string({
      description: "Maximum time to wait, such as 30s or 5m. Default: no limit.",
      helpValue: "<duration>",
      aliases: ["command-timeout"],
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Wait);
    const out = this.outputFor(flags);
    if (args.key === "") throw new UsageError("the key is empty", "specify the key to wait for");
    const timeoutMs = flags.timeout === undefined ? undefined : parseDuration(flags.timeout);
    if (timeoutMs === 0)
      throw new UsageError("--timeout must be greater than zero", "omit --timeout to wait without a limit");
    // Requests keep their usual timeout, so that an unresponsive member does not use up the whole wait.
    const connected = await this.connect({ ...flags, timeout: undefined });
    const condition = { key: args.key, value: flags.value, isAbsent: flags.absent };
    const { kv, revision } = await waitForKey(connected, condition, timeoutMs, out);
    if (out.isJson) await out.json({ revision, kvs: kv === undefined ? [] : [toPutRecord(kv)] });
  }
}
