/** Implements `metastore quota set`, which limits what may be stored under a prefix. */

import { Flags } from "@oclif/core";
import {
  ConnectedCommand,
  impliedPrefixFlag,
  keyArgument,
  keyText,
  parseSize,
  toJsonField,
  wholeNumberFlag,
} from "../../cli/framework/index.ts";
import { leaveOutOfBatch } from "../../cli/framework/output/undo-hint.ts";
import { amountText, quotaResources } from "../../lib/api/quota.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

const sizeFlag = Flags.custom<number>({
  helpValue: "<size>",
  parse: async (text, _context, { name }) => parseSize(text, `--${name}`),
});

export default class QuotaSet extends ConnectedCommand {
  static override summary = "Limit the keys, bytes and history under a prefix.";
  static override description =
    `Replaces all earlier limits of the prefix. It must not overlap another prefix that has a quota. If authentication is enabled, this requires the root role.

A write that would exceed a limit is rejected. Deletes always succeed, no alarm is raised, and other prefixes are not affected. Concurrent writes through several members can exceed a limit by a tenth for each member.

Each version of a key counts as the size of its key, value and note, plus 256 bytes. Only --max-history stops a client that fills the store by rewriting a key.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> team-a/ --max-keys 100000 --max-bytes 100MiB --max-history 400MiB",
    "<%= config.bin %> <%= command.id %> /registry/events/ --max-bytes 500MB",
  ];
  static override args = {
    prefix: keyArgument({ required: true, description: "Start of the keys, usually ending with a slash." }),
  };
  static override flags = {
    prefix: impliedPrefixFlag,
    "max-keys": wholeNumberFlag("Maximum number of keys.", "<count>"),
    "max-bytes": sizeFlag({
      description:
        "Maximum size of the current keys and values, such as 100MiB. Existing keys may grow to 110% of it.",
    }),
    "max-history": sizeFlag({ description: "Maximum size of all puts since the last compaction." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(QuotaSet);
    const out = this.outputFor(flags);
    const limits = {
      maxKeys: flags["max-keys"],
      maxLiveBytes: flags["max-bytes"],
      maxHistoryBytes: flags["max-history"],
    };
    const limited = quotaResources.filter(({ max }) => limits[max] !== undefined);
    if (limited.length === 0)
      throw new UsageError("the quota has no limit", "add --max-keys, --max-bytes or --max-history");
    for (const { max, flag } of limited)
      if (limits[max] === 0)
        throw new UsageError(`${flag} must be greater than 0`, "omit the flag for no limit");
    const { client } = await this.connect(flags);
    const prefix = Buffer.concat([Buffer.from(client.prefix), args.prefix]);
    const previous = await client.quotas.set(prefix, limits);
    const texts = limited.map(
      (resource) => `${resource.flag} ${amountText(resource, limits[resource.max]!)}`,
    );
    leaveOutOfBatch("the changes to quotas");
    if (out.isJson) await out.json({ ...toJsonField("prefix", args.prefix), ...limits });
    else await out.line(`set the quota of ${keyText(args.prefix)}: ${texts.join(", ")}`);
    for (const { max, flag } of quotaResources)
      if (limits[max] === undefined && previous?.[max] !== undefined)
        out.notice(`The earlier limit ${flag} ${previous[max]} no longer applies.`);
    // The quota is set, so a failure to read it back must not fail the command.
    const list = await client.quotas.list().catch(() => undefined);
    const usage = list?.quotas.find((quota) => quota.prefix.equals(prefix))?.usage;
    for (const resource of limited)
      if (usage !== undefined && usage[resource.used] > limits[resource.max]!)
        out.notice(
          `The prefix already exceeds ${resource.flag} with ${amountText(resource, usage[resource.used])}. Writes that add to it are rejected.`,
        );
    if (limits.maxHistoryBytes !== undefined && list?.isCompactionAutomatic === false)
      out.notice(
        `The members do not compact on a schedule, so at --max-history all puts are rejected until you raise the limit or run "${commandText("compact", "now")}". Start the members with --auto-compaction-retention.`,
      );
  }
}
