/** Implements `metastore quota list`, which shows the quotas per prefix and their usage. */

import {
  ConnectedCommand,
  countText,
  type JsonRecord,
  keyText,
  toJsonField,
} from "../../cli/framework/index.ts";
import type { Quota } from "../../client/index.ts";
import { quotaResources, usageText } from "../../lib/api/quota.ts";

export default class QuotaList extends ConnectedCommand {
  static override summary = "List the quotas per prefix and their usage.";
  static override description =
    `Shows the quotas of the prefixes under which you may read every key. In a context with a namespace, only those inside the namespace are shown. The usage is unknown while the member counts it, after "quota set" and after a restart.

In a pipe, each line is KEYS, MAX KEYS, BYTES, MAX BYTES, HISTORY, MAX HISTORY and PREFIX, separated by tabs. A dash means no limit or an unknown usage.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o jsonl | jq 'select(.maxKeys and .keys > 0.8 * .maxKeys)'",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(QuotaList);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const namespace = Buffer.from(client.prefix);
    const quotas = (await client.quotas.list()).quotas
      .filter(({ prefix }) => prefix.subarray(0, namespace.length).equals(namespace))
      .map((quota) => ({ ...quota, prefix: quota.prefix.subarray(namespace.length) }));
    switch (out.format) {
      case "json":
        await out.json({ quotas: quotas.map(toRecord) });
        break;
      case "jsonl":
        for (const quota of quotas) await out.json(toRecord(quota));
        break;
      case "table":
        if (quotas.length > 0) await out.table(["PREFIX", "KEYS", "BYTES", "HISTORY"], quotas.map(toCells));
        break;
      case "simple":
        for (const quota of quotas) {
          const numbers = quotaResources.flatMap(({ used, max }) => [
            quota.usage?.[used] ?? "-",
            quota[max] ?? "-",
          ]);
          await out.line([...numbers, keyText(quota.prefix)].join("\t"));
        }
        break;
    }
    out.remark(countText(quotas.length, "quota"));
  }
}

function toRecord({ prefix, usage, ...limits }: Quota): JsonRecord {
  return { ...toJsonField("prefix", prefix), counting: usage === undefined, ...usage, ...limits };
}

function toCells(quota: Quota): string[] {
  return [
    keyText(quota.prefix),
    ...quotaResources.map((resource) =>
      usageText(resource, quota.usage?.[resource.used], quota[resource.max]),
    ),
  ];
}
