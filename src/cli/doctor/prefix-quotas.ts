/** The check of `metastore doctor` for the quotas per prefix. */

import type { MetaStoreError, Quota } from "../../client/index.ts";
import { quotaResources, quotaWarningRatio, usageText } from "../../lib/api/quota.ts";
import { keyText } from "../framework/output/escape.ts";
import type { CommandLines } from "./command-lines.ts";
import type { Examination } from "./examination.ts";
import { type Finding, listText, type Outcome } from "./finding.ts";

/** Reports each prefix that is near a limit. It sees only the prefixes that the user may read. */
export async function checkPrefixQuotas({
  live,
  hasQuorum,
  deadline,
  commands,
}: Examination): Promise<Outcome[]> {
  if (!(await hasQuorum))
    return [{ notChecked: "the quotas per prefix cannot be read without a confirmed quorum" }];
  try {
    const { quotas } = await Promise.any(
      live.map(({ client }) => client.quotas.list({ timeoutMs: deadline.timeoutMs })),
    );
    return quotas.flatMap((quota) => outcomesOf(quota, commands));
  } catch (error) {
    const [{ code, message }] = (error as AggregateError).errors as [MetaStoreError];
    return code === "UNIMPLEMENTED"
      ? []
      : [{ notChecked: `the quotas per prefix could not be read: ${message}` }];
  }
}

function outcomesOf(quota: Quota, commands: CommandLines): Outcome[] {
  const { usage } = quota;
  const prefix = keyText(quota.prefix);
  if (usage === undefined) return [{ notChecked: `the usage of ${prefix} is still being counted` }];
  const high = quotaResources.filter(
    ({ used, max }) => usage[used] >= quotaWarningRatio * (quota[max] ?? Infinity),
  );
  if (high.length === 0) return [];
  const texts = high.map((each) => `${usageText(each, usage[each.used], quota[each.max])} for ${each.flag}`);
  const isHistory = high.some(({ name }) => name === "history");
  const finding: Finding = {
    id: "prefix-quota-high",
    message: `The prefix ${prefix} uses ${listText(texts)}. At 100%, writes that add to it are rejected.`,
    fix: [
      {
        text: `Find out what takes the space. Then raise the limit with "quota set", or ${isHistory ? "compact the history" : "delete keys"}.`,
        command: commands.connected(["du", ...(isHistory ? [["--history"] as const] : []), quota.prefix]),
      },
    ],
  };
  return [finding];
}
