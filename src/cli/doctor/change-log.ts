/** The check of `metastore doctor` for change logs that reach back less far than their retention. */

import type { MetaStoreError } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { failureText, formatAge, formatSize, undoReachOf } from "../../monitor/index.ts";
import { quotedKey } from "../framework/output/escape.ts";
import { type Deadline, type Examination, isDenied, type LiveMember } from "./examination.ts";
import type { Finding } from "./finding.ts";

/** Reports each member whose log has gaps, or has reached its size limit. `checkCompaction` reports missing metrics. */
export async function checkChangeLog({ live, deadline }: Examination): Promise<Finding[]> {
  const usages = await Promise.all(live.map((member) => usageText(member, deadline)));
  return live.flatMap((member, index) => [
    ...spaceFindings(member),
    ...gapFindings(member, live),
    ...sizeFindings(member, live, usages[index]),
  ]);
}

function spaceFindings({ label, metrics }: LiveMember): Finding[] {
  // The limit is also 0 if the log is off, and until the member has looked at its disk.
  if (!metrics?.undoImpaired || metrics.changeLogLimitBytes !== 0) return [];
  return [
    {
      id: "change-log-no-space",
      member: label,
      message: `The disk of member ${label} has no space for the change log, so the changes that a compaction removes cannot be undone.`,
      fix: [{ text: `Free space on the disk of ${label}, or enlarge it.` }],
    },
  ];
}

function memberReachingFurther(member: LiveMember, live: readonly LiveMember[]): LiveMember | undefined {
  const oldestOf = (each: LiveMember) => each.metrics?.undoOldestRevision ?? Number.POSITIVE_INFINITY;
  return live.find((other) => oldestOf(other) < oldestOf(member));
}

function gapFindings(member: LiveMember, live: readonly LiveMember[]): Finding[] {
  const { label, metrics } = member;
  // `sizeFindings` reports the gap that the size limit has caused.
  if (!metrics?.changeLogGaps || metrics.changeLogGaps === metrics.changeLogCutShort) return [];
  const better = memberReachingFurther(member, live);
  const recovery =
    better === undefined
      ? 'No member that responds reaches back further. To undo a change in or before a gap, use "export" with an archive or a backup, and then "import".'
      : `Member ${better.label} reaches back further, and ${label} fetches missing changes from its peers. Meanwhile, run an undo with --endpoints ${better.endpoint}.`;
  return [
    {
      id: "change-log-gap",
      member: label,
      message: `The change log of member ${label} has ${countText(metrics.changeLogGaps, "gap")}. ${reachText(member)}`,
      fix: [
        {
          text: `Check that the disk of ${label} works and has free space. The member has logged the cause.`,
        },
        { text: recovery },
      ],
    },
  ];
}

/**
 * Returns a sentence with a leading space that names the keys that take the most space, or says why they are unknown. Returns
 * nothing if the log is not full.
 */
async function usageText({ client, metrics }: LiveMember, { timeoutMs }: Deadline): Promise<string> {
  if (!metrics?.changeLogCutShort && !metrics?.changeLogThinnedVersions) return "";
  try {
    const items = (await client.maintenance.changeLogUsage({ timeoutMs })).map(
      ({ prefix, sizeBytes }) => `${quotedKey(toBytes(prefix))} (about ${formatSize(sizeBytes)})`,
    );
    return items.length === 0 ? "" : ` The most space is taken by ${items.join(", ")}.`;
  } catch (error) {
    return ` The keys that take the most space could not be read: ${usageFailureText(error as MetaStoreError)}.`;
  }
}

function usageFailureText(error: MetaStoreError): string {
  if (isDenied(error)) return "that needs a user with the root role";
  return error.code === "DEADLINE_EXCEEDED" ? "the request timed out; raise --timeout" : failureText(error);
}

function sizeFindings(member: LiveMember, live: readonly LiveMember[], usage = ""): Finding[] {
  const { label, metrics } = member;
  if (!metrics?.changeLogCutShort && !metrics?.changeLogThinnedVersions) return [];
  const better = memberReachingFurther(member, live);
  const limit = formatSize(metrics.changeLogLimitBytes ?? 0);
  if (!metrics.changeLogCutShort) {
    const values = countText(metrics.changeLogThinnedVersions ?? 0, "short-lived value");
    const message = `The change log of member ${label} has thinned ${values} to stay within its size limit of ${limit}. ${reachText(member)}${usage}`;
    const text =
      "If a job writes in a loop by mistake, stop it. To keep more values, raise --change-log-max-size.";
    return [{ id: "change-log-thinned", member: label, message, fix: [{ text }] }];
  }
  const retention = formatAge(1_000 * (metrics.changeLogRetentionSeconds ?? 0));
  return [
    {
      id: "change-log-cut-short",
      member: label,
      message: `The change log of member ${label} has reached its size limit of ${limit}, and has deleted changes before their retention of ${retention} ended. ${reachText(member)}${usage}`,
      fix: [
        {
          text: "To keep more, raise --change-log-max-size, and free disk space if the disk is nearly full.",
        },
        {
          text: "Alternatively, leave out busy prefixes with --change-log-exclude, or accept a shorter --change-log-retention.",
        },
        ...(better ? [{ text: `To undo an older change, use --endpoints ${better.endpoint}.` }] : []),
      ],
    },
  ];
}

function reachText({ metrics }: LiveMember): string {
  const { revision = 0, timeMs } = undoReachOf([metrics]) ?? {};
  const age = timeMs === undefined ? "" : `, which covers the last ${formatAge(Date.now() - timeMs)}`;
  return `The member has every change after revision ${revision}${age}.`;
}
